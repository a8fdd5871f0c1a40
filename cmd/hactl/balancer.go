package main

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/urfave/cli/v2"

	"hacluster/internal/app/balancer"
	"hacluster/internal/app/httpd"
	"hacluster/internal/manage/api"
)

func balancerCommand(e *env) *cli.Command {
	subcommand := func(name, usage string, flags ...cli.Flag) *cli.Command {
		return &cli.Command{Name: name, Usage: usage, ArgsUsage: "NODE", Flags: append(flags, waitFlag, e.dryRunFlag()),
			UsageText: "hactl balancer " + name + " tomcat2 --wait",
			Action: withArg("node", func(c *cli.Context, node string) error {
				req := api.BalancerRequest{Node: node, Action: name, AllowOlder: c.Bool("allow-older")}
				return e.submit(c.Context, req, c.Bool("wait"), balancerGoal(name, node))
			})}
	}
	return &cli.Command{Name: "balancer", Usage: "Control which nodes receive requests from Apache",
		Description: "These commands need a [[balancer]] table in cluster.toml, and do not move any group. The last " +
			"available member is never taken out of rotation. `hactl node drain`, `hactl node pause` and " +
			"`hactl rolling run` update the balancers automatically.",
		UsageText: "hactl balancer status\nhactl balancer drain tomcat2 --wait",
		Subcommands: []*cli.Command{
			{Name: "status", Usage: "Show the state of each member in each load balancer",
				Description: "Problems are listed first. The exit code is 1 if there is a problem.",
				UsageText:   "hactl balancer status",
				Action:      withoutArgs(e.balancerStatus)},
			subcommand("drain", "Stop sending new sessions to a node, and later all requests", allowOlderFlag()),
			subcommand("disable", "Stop sending requests to a node immediately", allowOlderFlag()),
			subcommand("activate", "Send requests to a drained or disabled node again"),
		}}
}

// balancerStatus implements `hactl balancer status`.
func (e *env) balancerStatus(c *cli.Context) error {
	st, err := e.fetchStatus(c.Context)
	switch {
	case err != nil:
		return err
	case st.Stale:
		return api.Errorf(api.CodeNoQuorum, "run `hactl status` to see which nodes are down",
			"the load balancer status is unavailable, because %s cannot reach a leader", st.Node)
	}
	if e.JSON {
		if st.Balancers == nil {
			st.Balancers = []balancer.Server{}
		}
		err = e.printJSON(st.Balancers)
	} else if len(st.Balancers) == 0 {
		e.printf("No load balancer status is available. To manage a load balancer, add a\n[[balancer]] table to cluster.toml.\n")
	} else {
		e.printBalancerRemarks(st.Balancers, true)
		e.printBalancerMembers(st.Balancers)
		e.printBalancerRemarks(st.Balancers, false)
	}
	if err == nil && slices.ContainsFunc(st.Balancers, hasBalancerProblem) {
		return exitError(exitFailed)
	}
	return err
}

func hasBalancerProblem(s balancer.Server) bool {
	return s.NeedsAttention || slices.ContainsFunc(s.Members, func(m balancer.Member) bool { return m.NeedsAttention })
}

// printBalancerRemarks prints the problems of load balancers and their members if faults is true. Otherwise
// it prints notes about states that an administrator requested.
func (e *env) printBalancerRemarks(all []balancer.Server, faults bool) {
	started := false
	color, label := yellow, "Note"
	if faults {
		color, label = red, "Problem"
	}
	say := func(what string, r balancer.Problem) {
		if r.Why == "" || r.NeedsAttention != faults {
			return
		}
		if !started && !faults {
			e.printf("\n")
		}
		started = true
		e.printColoredItem(color, label, what+": "+r.Why)
		if r.Advice != "" {
			e.printItem("", "what to do: "+r.Advice)
		}
	}
	for _, s := range all {
		say(s.URL, s.Problem)
		for _, m := range s.Members {
			say(fmt.Sprintf("member %s of balancer %s at %s", m.Name, m.Balancer, s.URL), m.Problem)
		}
	}
	if started && faults {
		e.printf("\n")
	}
}

// printBalancerMembers prints a table for each load balancer.
func (e *env) printBalancerMembers(all []balancer.Server) {
	first := true
	for _, s := range all {
		if len(s.Members) == 0 {
			continue
		}
		if !first {
			e.printf("\n")
		}
		first = false
		e.printf("%s %s\n", e.colorize(bold, sanitize(s.Name)), sanitize(s.URL))
		t := table{head: []string{"NODE", "MEMBER", "BALANCER", "RECEIVES", "STATE", "BUSY"}, shrink: []string{"MEMBER"}}
		for _, m := range s.Members {
			gets := map[httpd.Activation]string{httpd.Active: "all requests", httpd.Disabled: "existing sessions",
				httpd.Stopped: "nothing"}[m.Activation]
			if m.Spare && m.IsInRotation() {
				gets = "failover requests"
			}
			t.add(cmp.Or(m.Node, "-"), m.Name, m.Balancer, gets, string(m.State), strconv.Itoa(m.Busy))
		}
		e.printTable(t)
	}
}

// balancerGoal is reached when all load balancers have applied the action to the node.
func balancerGoal(action, node string) goal {
	return func(st api.Status) (string, bool, error) {
		if action != "activate" {
			n, err := st.FindNode(node)
			for _, m := range balancerMembersOf(st, node) { // The last working member is never taken out of rotation.
				if n.Clients == "" && m.Activation == httpd.Active && m.State != httpd.Error {
					return node + " still receives requests: " + cmp.Or(m.Why, "a web server has not been updated yet"), false, err
				}
			}
			if n.Clients != "" {
				return "waiting for clients to finish on " + node + ": " + n.Clients, false, err
			}
			return node + " has no remaining clients", !st.Stale, err
		}
		for _, m := range balancerMembersOf(st, node) {
			if !m.IsInRotation() {
				return fmt.Sprintf("member %s of balancer %s is still %s: %s", m.Name, m.Balancer, m.Activation, m.Why), false, nil
			}
		}
		return node + " receives requests", !st.Stale, nil
	}
}

func balancerMembersOf(st api.Status, node string) (out []balancer.Member) {
	for _, s := range st.Balancers {
		for _, m := range s.Members {
			if m.Node == node {
				out = append(out, m)
			}
		}
	}
	return out
}
