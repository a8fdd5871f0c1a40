package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"hacluster/internal/base/timefmt"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/pki"
)

// tokenCmd implements `hactl token`.
type tokenCmd struct {
	env  *env
	Role cluster.Role
	TTL  time.Duration

	Rejoin string // The node that will rejoin, if any.
}

func tokenCommand(e *env) *cli.Command {
	return &cli.Command{Name: "token", Usage: "Create, list and revoke join tokens",
		Description: "Without a subcommand, creates a token with which one node can join the cluster.",
		UsageText:   "hactl token --role witness --ttl 2d\nhactl token list",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "role", Value: string(cluster.RoleMember),
				Usage: "Create the token for a node with `ROLE`: member or witness"},
			&cli.StringFlag{Name: "rejoin",
				Usage: "Create a token with which `NODE` can rejoin after it has lost its data and its certificate"},
			&cli.DurationFlag{Name: "ttl", Value: time.Hour, Usage: "Time after which the token expires, at most 7d"},
		},
		Subcommands: []*cli.Command{
			prepareTokenCommand(e),
			{Name: "list", Usage: "List the join tokens that have not expired",
				UsageText: "hactl token list",
				Action:    withoutArgs(func(c *cli.Context) error { return e.listTokens(c.Context) })},
			{Name: "revoke", Usage: "Revoke an unused join token", ArgsUsage: "ID",
				Description: "ID is an ID from `hactl token list`, or the complete token.",
				UsageText:   "hactl token revoke 3f9a1c2e77b0",
				Flags:       []cli.Flag{e.dryRunFlag()},
				Action:      withArg("token ID", func(c *cli.Context, id string) error { return e.revokeToken(c.Context, id) })},
		},
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return handleUnknownCommand(c)
			}
			role, err := parseRole(c.String("role"))
			if err != nil {
				return err
			}
			if c.Duration("ttl") <= 0 { // The cluster would replace 0 with its default.
				return usagef("use a duration such as 30m or 2d", "--ttl must be positive, but is %v", c.Duration("ttl"))
			}
			if c.IsSet("rejoin") && c.IsSet("role") {
				return usagef("omit --role, because a node rejoins with its previous role", "--rejoin and --role cannot be "+
					"combined")
			}
			return (&tokenCmd{env: e, Role: role, TTL: c.Duration("ttl"), Rejoin: c.String("rejoin")}).run(c.Context)
		}}
}

func (e *env) listTokens(ctx context.Context) error {
	tokens, err := callAgent(ctx, e, defaultTimeout, (*api.Client).JoinTokens)
	switch {
	case err != nil:
		return err
	case e.JSON:
		return e.printJSON(tokens)
	case len(tokens) == 0:
		e.printf("There are no join tokens. To create one, run `hactl token`.\n")
		return nil
	}
	t := table{head: []string{"ID", "FOR", "EXPIRES", "STATE"}}
	for _, token := range tokens {
		purpose, state := "new "+string(token.Role), "unused"
		if token.Node != "" {
			purpose += " (" + token.Node + ")"
		}
		if token.Rejoin != "" {
			purpose = "rejoin of " + token.Rejoin
		}
		if token.UsedBy != "" {
			state = "used by " + token.UsedBy
		}
		t.add(token.ID, purpose, e.formatTime(token.Expires), state)
	}
	e.printTable(t)
	return nil
}

// revokeToken revokes the token with the given ID. For a complete token it sends only the ID, which is not secret.
func (e *env) revokeToken(ctx context.Context, id string) error {
	if strings.Contains(id, ".") {
		token, err := pki.ParseToken(id)
		if err != nil {
			return usagef("use an ID from `hactl token list`", "%w", err)
		}
		id = token.ID
	}
	return e.submit(ctx, api.RevokeTokenRequest{ID: id}, false, nil)
}

func (cmd *tokenCmd) run(ctx context.Context) error {
	r, err := cmd.env.send(ctx, api.TokenRequest{Role: cmd.Role, TTL: cmd.TTL,
		Rejoin: cmd.Rejoin})
	if err != nil {
		return err
	}
	if cmd.env.JSON {
		return cmd.env.printJSON(r)
	}
	address := "ADDRESS"
	role := cmd.Role
	removed := cmd.Rejoin != ""
	if st, err := cmd.env.fetchStatus(ctx); err == nil {
		if n, err := st.FindNode(cmd.Rejoin); err == nil { // A node rejoins in its previous role.
			role, removed = n.Role, false
		}
		if role == cluster.RoleWitness && st.Node == cmd.Rejoin {
			cmd.TTL = api.WitnessTokenTTL
		}
		address = cmp.Or(joinAddress(st, cmd.Rejoin), address)
	}
	asRole := ""
	if role != cluster.RoleMember {
		asRole = " --role " + string(role)
	} else if removed { // The role of a removed node is unknown.
		asRole = "\nFor a witness, add --role witness to that command."
	}
	cmd.env.printf("%s\n", r.Token)
	if cmd.Rejoin != "" {
		cmd.env.progressf("This token lets node %s rejoin the cluster and is valid for %s.\nKeep it secret: anyone who "+
			"has it can take the place of %[1]s.\nOn %[1]s, stop had and run this command as "+text.AdminAccount+" (replace TOKEN):\n  hactl node rejoin %[3]s --token "+
			"TOKEN\nOr run this command on a new machine that replaces the node:\n  hactl join %[3]s --token "+
			"TOKEN --name %[1]s --address ITS_OWN_ADDRESS%[4]s", cmd.Rejoin,
			timefmt.Setting(cmd.TTL), sanitize(address), asRole)
		return nil
	}
	cmd.env.progressf("This token lets one %s join the cluster and is valid for %s.\nKeep it secret.\nOn the new "+
		"machine, run this command as "+text.AdminAccount+" (replace TOKEN):\n  hactl join %s --token TOKEN --address ITS_OWN_ADDRESS%s", cmd.Role, timefmt.Setting(cmd.TTL), sanitize(address),
		asRole)
	return nil
}

// joinAddress returns the address to suggest for joining, or "". It prefers the responding node unless that is the
// rejoining node, whose agent will be stopped.
func joinAddress(st api.Status, rejoining string) string {
	contact := st.Node
	for _, n := range st.Nodes {
		if contact == rejoining && n.Role == cluster.RoleMember && n.Responds() {
			contact = n.Name
		}
	}
	if n, err := st.FindNode(contact); err == nil && len(n.Addresses) > 0 {
		// Omit the default port, so that the command fits on one line.
		return strings.TrimSuffix(n.Addresses[0], fmt.Sprintf(":%d", config.DefaultNode().Port))
	}
	return ""
}

func parseRole(s string) (cluster.Role, error) {
	switch r := cluster.Role(s); r {
	case cluster.RoleMember, cluster.RoleWitness:
		return r, nil
	}
	return "", usagef("use member for a node that runs groups, or witness for a node that only votes", "unknown "+
		"--role %q", s)
}
