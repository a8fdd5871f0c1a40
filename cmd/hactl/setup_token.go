package main

import (
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/timefmt"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/lifecycle"
	"hacluster/internal/peer/pki"
)

// setupTimeout is how long `init` and `join` wait for other machines, which may still be installing their packages.
const setupTimeout = 10 * time.Minute

func prepareTokenCommand(e *env) *cli.Command {
	return &cli.Command{Name: "prepare", Usage: "Create a setup token for a cluster that does not exist yet",
		Description: "Runs on any machine and stores nothing. Pass the setup token to `hactl init` on one member, and to " +
			"`hactl join` on all other nodes. The nodes can start in any order. The token works once for each named node.\n\n" +
			"The command prints one token for the members and another for the witnesses. A witness also accepts the " +
			"token of the members, but it could then join in the place of a member.",
		UsageText: "hactl token prepare --member tomcat1 --member tomcat2 --witness witness",
		Flags: []cli.Flag{
			&cli.StringSliceFlag{Name: "member", Usage: "Allow the node `NAME` as a member. Repeat this option for each member"},
			&cli.StringSliceFlag{Name: "witness", Usage: "Allow the node `NAME` as a witness"},
			&cli.DurationFlag{Name: "ttl", Value: 24 * time.Hour, Usage: "Time after which the token expires, at most 7d"},
		},
		Action: withoutArgs(func(c *cli.Context) error {
			return e.prepareToken(readList(c, "member"), readList(c, "witness"), c.Duration("ttl"))
		})}
}

// preparedTokens is the JSON output of `hactl token prepare`.
type preparedTokens struct {
	MemberToken  string    `json:"member_token"`
	WitnessToken string    `json:"witness_token,omitempty"`
	Expires      time.Time `json:"expires"`
}

func (e *env) prepareToken(members, witnesses []string, ttl time.Duration) error {
	if ttl < time.Second || ttl > api.MaxTokenTTL {
		return usagef("use a duration from 1s to 7d", "invalid --ttl: %s", timefmt.Setting(ttl))
	}
	token, err := pki.NewSetupToken(members, witnesses, e.Now().Add(ttl))
	if err != nil {
		return usagef("name each node once, with --member or --witness", "%w", err)
	}
	if len(token.String()) >= maxSecretSize {
		return usagef("name fewer nodes, and add the others later with `hactl token`",
			"the setup token would be longer than %d bytes", maxSecretSize)
	}
	result := preparedTokens{MemberToken: token.String(), Expires: token.Expires}
	if len(witnesses) > 0 {
		result.WitnessToken = token.ForWitnesses().String()
	}
	if e.JSON {
		return e.printJSON(result)
	}
	e.printf("Setup token for the members:\n%s\n", result.MemberToken)
	if result.WitnessToken != "" {
		e.printf("\nSetup token for the witnesses:\n%s\n", result.WitnessToken)
	}
	e.progressf("\nKeep the tokens secret. They are valid for %s and work once for each node.\n"+
		"On %s, run:\n  hactl init --cluster NAME --address ITS_OWN_ADDRESS --token-file FILE\n"+
		"On each other node, run:\n  hactl join ADDRESS_OF_%s --token-file FILE",
		timefmt.Setting(ttl), members[0], strings.ToUpper(members[0]))
	return nil
}

// parseSetupToken parses a setup token, and checks that this node can use it. The role in the token becomes the default
// of --role.
func parseSetupToken(c *cli.Context, text string) (*pki.SetupToken, error) {
	token, err := pki.ParseSetupToken(text)
	if err != nil {
		return nil, usagef("copy the whole token that `hactl token prepare` printed", "%w", err)
	}
	name, err := parseNodeName(c)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(token.Nodes(), name) {
		return nil, usagef("use --name with one of: "+strings.Join(token.Nodes(), ", "),
			"the setup token does not name this node, %s", name)
	}
	if !token.IsValidFor(name) {
		return nil, usagef("use the setup token for the members", "node %s is a member, but this setup token is for "+
			"the witnesses", name)
	}
	role := lifecycle.RoleInSetupToken(token, name)
	if c.IsSet("role") && c.String("role") != string(role) {
		return nil, usagef("omit --role", "the setup token names node %s as a %s, but --role is %s", name, role, c.String("role"))
	}
	return &token, c.Set("role", string(role))
}

// allRespondGoal waits until the named nodes have joined and their agents are running.
func allRespondGoal(nodes []string) goal {
	return func(st api.Status) (string, bool, error) {
		for _, name := range nodes {
			if node, err := st.FindNode(name); err != nil || !node.Responds() {
				return "node " + name + " has not joined and started had yet", false, nil
			}
		}
		return "all nodes have joined", true, nil
	}
}
