package main

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
	"hacluster/internal/balancer"
	"hacluster/internal/httpd"
)

func balancerCommand(e *env) *cli.Command {
	order := func(name, usage string) *cli.Command {
		return &cli.Command{Name: name, Usage: usage, ArgsUsage: "NODE", Flags: []cli.Flag{waitFlag, e.dryRun()},
			Action: withArg("node", func(c *cli.Context, node string) error {
				return e.order(c.Context, api.BalancerRequest{Node: node, Action: name}, c.Bool("wait"),
					balancedAs(name, node))
			})}
	}
	return &cli.Command{Name: "balancer", Usage: "which nodes the web servers in front send requests to",
		Subcommands: []*cli.Command{
			{Name: "status", Usage: "what each web server does with each member, problems first; exit code 1: there are some",
				Action: withoutArgs(e.balancers)},
			order("drain", "send no new sessions to a node, and after a while no requests"),
			order("disable", "send no requests to a node from now on"),
			order("activate", "send requests to a node again, whoever has ended that"),
		}}
}

// balancerStatus implements `hactl balancer status`.
func (e *env) balancers(c *cli.Context) error {
	st, err := e.status(c.Context)
	switch {
	case err != nil:
		return err
	case st.Stale:
		return api.Errorf(api.CodeNoQuorum, "`hactl status` shows who is missing",
			"only a leader can ask the web servers, and %s knows none", st.Node)
	}
	if e.JSON {
		if st.Balancers == nil {
			st.Balancers = []balancer.Server{}
		}
		err = e.printJSON(st.Balancers)
	} else if len(st.Balancers) == 0 {
		e.printf("No web server has been asked yet. Each [[balancer]] of cluster.toml names some.\n")
	} else {
		e.remarks(st.Balancers, true)
		e.members(st.Balancers)
		e.remarks(st.Balancers, false)
	}
	if err == nil && slices.ContainsFunc(st.Balancers, hasBalancerProblem) {
		return exitError(exitFailed)
	}
	return err
}

func hasBalancerProblem(s balancer.Server) bool {
	return s.Fault || slices.ContainsFunc(s.Members, func(m balancer.Member) bool { return m.Fault })
}

// printBalancerRemarks prints the problems of load balancers and their members if faults is true. Otherwise
// it prints notes about states that an administrator requested.
func (e *env) remarks(all []balancer.Server, faults bool) {
	begun := false
	color, label := yellow, "Note"
	if faults {
		color, label = red, "Problem"
	}
	say := func(what string, r balancer.Trouble) {
		if r.Why == "" || r.Fault != faults {
			return
		}
		if !begun && !faults {
			e.printf("\n")
		}
		begun = true
		e.itemColor(color, label, what+": "+r.Why)
		if r.Advice != "" {
			e.item("", "what to do: "+r.Advice)
		}
	}
	for _, s := range all {
		say(s.URL, s.Trouble)
		for _, m := range s.Members {
			say(fmt.Sprintf("%s in %s of %s", m.Name, m.Balancer, s.URL), m.Trouble)
		}
	}
	if begun && faults {
		e.printf("\n")
	}
}

// printBalancerMembers prints a table for each load balancer.
func (e *env) members(all []balancer.Server) {
	first := true
	for _, s := range all {
		if len(s.Members) == 0 {
			continue
		}
		if !first {
			e.printf("\n")
		}
		first = false
		e.printf("%s %s\n", e.paint(bold, clean(s.Name)), clean(s.URL))
		t := table{head: []string{"NODE", "MEMBER", "OF", "GETS", "STATE", "BUSY"}, shrink: []string{"MEMBER"}}
		for _, m := range s.Members {
			gets := map[httpd.Activation]string{httpd.Active: "requests", httpd.Disabled: "old sessions",
				httpd.Stopped: "nothing"}[m.Activation]
			t.add(cmp.Or(m.Node, "-"), m.Name, m.Balancer, gets, string(m.State), strconv.Itoa(m.Busy))
		}
		e.render(t)
	}
}

// balancerGoal is reached when all load balancers have applied the action to the node.
func balancedAs(order, node string) goal {
	return func(st api.Status) (string, bool, error) {
		if order != "activate" {
			n, err := st.FindNode(node)
			for _, m := range membersOf(st, node) { // The last working member is never taken out of rotation.
				if n.Clients == "" && m.Activation == httpd.Active && m.State != httpd.Error {
					return node + " still gets requests: " + cmp.Or(m.Why, "a web server has not been told yet"), false, err
				}
			}
			return "clients finish on " + node + ": " + cmp.Or(n.Clients, "none is left"), n.Clients == "" && !st.Stale, err
		}
		for _, m := range membersOf(st, node) {
			if m.Activation != httpd.Active {
				return fmt.Sprintf("%s of %s is still %s: %s", m.Name, m.Balancer, m.Activation, m.Why), false, nil
			}
		}
		return node + " gets requests", !st.Stale, nil
	}
}

func membersOf(st api.Status, node string) (out []balancer.Member) {
	for _, s := range st.Balancers {
		for _, m := range s.Members {
			if m.Node == node {
				out = append(out, m)
			}
		}
	}
	return out
}
