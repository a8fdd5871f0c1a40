package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"hacluster/internal/timefmt"

	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/text"
)

// tokenCmd implements `hactl token`.
type tokenCmd struct {
	env  *env
	Role cluster.Role
	TTL  time.Duration

	Rejoin string // The node that will rejoin, if any.
}

func tokenCommand(e *env) *cli.Command {
	return &cli.Command{Name: "token", Usage: "make a token with which one node can join, or come back",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "role", Value: string(cluster.RoleMember), Usage: "member or witness"},
			&cli.StringFlag{Name: "rejoin", Usage: "for `NODE`, a member that lost its store and its certificate"},
			&cli.DurationFlag{Name: "ttl", Value: time.Hour, Usage: "how long it is good"},
		},
		Action: withoutArgs(func(c *cli.Context) error {
			role, err := parseRole(c.String("role"))
			if err != nil {
				return err
			}
			if c.Duration("ttl") <= 0 { // The cluster would replace 0 with its default.
				return usagef("use a time like 30m", "--ttl %v is not positive", c.Duration("ttl"))
			}
			if c.IsSet("rejoin") && c.IsSet("role") {
				return usagef("leave --role out", "a node comes back in the role it had")
			}
			return (&tokenCmd{env: e, Role: role, TTL: c.Duration("ttl"), Rejoin: c.String("rejoin")}).run(c.Context)
		})}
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
		asRole = "\nFor a witness add --role witness to that."
	}
	cmd.env.printf("%s\n", r.Token)
	if cmd.Rejoin != "" {
		cmd.env.progressf("Good for node %s within %s; whoever has it can take the place of %[1]s, keep it secret.\n"+
			"On %[1]s, with had stopped, as "+text.AdminAccount+", with that token for TOKEN:\n"+
			"  hactl node rejoin %[3]s --token TOKEN\nOr on a new machine that takes its place:\n"+
			"  hactl join %[3]s --token TOKEN --name %[1]s --address ITS_OWN_ADDRESS%[4]s", cmd.Rejoin,
			timefmt.Duration(cmd.TTL), sanitize(address), asRole)
		return nil
	}
	cmd.env.progressf("Good for one %s within %s; whoever has it can join, keep it secret.\n"+
		"On the new machine, as "+text.AdminAccount+", with that token for TOKEN:\n"+
		"  hactl join %s --token TOKEN --address ITS_OWN_ADDRESS%s", cmd.Role, timefmt.Duration(cmd.TTL), sanitize(address),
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
	return "", usagef("a member may own groups, a witness only votes", "--role %q is neither member nor witness", s)
}
