package main

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"hacluster/internal/base/timefmt"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/resources"
	"hacluster/resources/ocf"
)

func agentsCommand(e *env) *cli.Command {
	return &cli.Command{Name: "agents", Usage: "List the OCF agents on this machine, or describe one OCF agent",
		ArgsUsage: "[AGENT]",
		Description: "The list marks the OCF agents that work only with Pacemaker. With AGENT, the command shows the " +
			"parameters, the timeouts and a resource that you can copy into cluster.toml.",
		UsageText: "hactl resource agents\nhactl resource agents heartbeat:pgsql",
		Action: withOptionalArg("agent", func(c *cli.Context, name string) error {
			if name == "" {
				return e.listOCFAgents()
			}
			return e.showOCFAgent(c.Context, strings.TrimPrefix(name, "ocf:"))
		})}
}

// ocfAgentSummary is one element of the output of `resource agents -o json`.
type ocfAgentSummary struct {
	Agent       string `json:"agent"`
	Summary     string `json:"summary,omitempty"`
	Unsupported string `json:"unsupported_reason,omitempty"` // Why the agent needs Pacemaker, if it does.
}

// listOCFAgents prints the OCF agents that are installed on this machine.
func (e *env) listOCFAgents() error {
	all := []ocfAgentSummary{}
	t := table{head: []string{"AGENT", "DESCRIPTION"}}
	for _, name := range ocf.Names() {
		why, _ := ocf.UnsupportedReason(resources.Agent{Name: name})
		a := ocfAgentSummary{Agent: name, Summary: ocf.Summary(name), Unsupported: why}
		all = append(all, a)
		if why != "" {
			a.Summary = "needs Pacemaker: it " + why
		}
		t.add(a.Agent, a.Summary)
	}
	if e.JSON {
		return e.printJSON(all)
	}
	if len(all) == 0 {
		return usagef("install the package resource-agents", "no OCF agents are installed on this machine")
	}
	e.printTable(t)
	return nil
}

func (e *env) showOCFAgent(ctx context.Context, name string) error {
	m, err := ocf.Load(ctx, name)
	if errors.Is(err, ocf.ErrNotInstalled) {
		names := ocf.Names()
		hint := text.DidYouMean(name, append(names, "heartbeat:"+name))
		if hint == "" || len(names) == 0 {
			hint = "run `hactl resource agents` to list the installed OCF agents. The package resource-agents provides " +
				"the standard agents"
		}
		return usagef(hint, "OCF agent %s is not installed on this machine", name)
	}
	if err != nil {
		return err
	}
	if e.JSON {
		return e.printJSON(m)
	}
	e.printf("%s  %s\n\n%s\n\n", e.colorize(bold, name), sanitize(m.Summary),
		wrap(sanitize(strings.Join(strings.Fields(m.Text), " ")), 0, 0))
	if why, instead := ocf.UnsupportedReason(resources.Agent{Name: name}); why != "" {
		e.printf("%s\n\n", wrap("It "+why+". What to do: "+instead+".", 0, 0))
	}
	t := table{head: []string{"PARAMETER", "TYPE", "DESCRIPTION"}}
	var required []string
	for _, p := range m.Parameters {
		what := p.Summary
		if p.Default != "" {
			what += "; default: " + p.Default
		} else if p.Required {
			what += "; required"
			required = append(required, p.Name+` = "..."`)
		}
		t.add(p.Name, p.Type, what)
	}
	e.printTable(t)
	var times []string
	for _, action := range []string{"start", "stop", "monitor"} {
		if d := m.Timeout(action); d > 0 {
			times = append(times, action+" "+timefmt.Setting(d))
		}
	}
	e.printf("\nTimeouts  %s\n\n[[group.resource]]\nname = \"service\"\ntype = \"ocf\"\nagent = %q\n",
		cmp.Or(strings.Join(times, ", "), "none"), name)
	if len(required) > 0 {
		e.printf("params = { %s }\n", strings.Join(required, ", "))
	}
	return nil
}

// checkLocalOCFAgents checks the OCF resources in c against the agents on this machine. It also returns the
// agents that are not installed and so could not be checked.
func checkLocalOCFAgents(ctx context.Context, c config.Cluster) (faults map[config.ResourceID][]resources.AgentProblem,
	absent []string) {
	faults = map[config.ResourceID][]resources.AgentProblem{}
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if r.Spec.Kind != resources.KindOCF {
				continue
			}
			if !ocf.IsInstalled(r.Spec.Agent.Name) {
				absent = append(absent, r.Spec.Agent.Name)
				continue
			}
			faults[config.ResourceID{Group: g.Name, Resource: r.Name}] = ocf.Check(ctx, r.Spec.Agent)
		}
	}
	return faults, absent
}
