package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/timefmt"

	"github.com/urfave/cli/v2"

	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/forecast"
)

// simulateCmd implements `hactl simulate`.
type simulateCmd struct {
	env    *env
	Events []string
	File   string // A cluster.toml to simulate instead of the running cluster.
	Start  time.Duration
}

func simulateCommand(e *env) *cli.Command {
	return &cli.Command{Name: "simulate", Usage: "Predict how the cluster would react to a failure",
		ArgsUsage: "EVENT...",
		Description: forecast.Grammar + "\n\n" +
			"The command changes nothing. It runs the decision logic of the agent on the current state of the " +
			"cluster, and shows typical durations. A resource that dies can be restarted, and a resource " +
			"that breaks cannot. A Java service that stalls keeps running, but all of its threads wait. Put each event in quotes, or separate the events with commas.",
		UsageText: `hactl simulate "tomcat1 dies"` + "\n" + `hactl simulate --file cluster.toml "tomcat hangs"`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "file",
				Usage: "Simulate a new cluster with the configuration in `FILE` instead of the running cluster"},
			&cli.DurationFlag{Name: "start", Usage: "Assume that a service takes `DURATION` to start"},
		},
		Action: func(c *cli.Context) error {
			if !c.Args().Present() {
				return usagef(helpHint(c), "\"simulate\" needs an event, for example: hactl simulate \"leader dies\"")
			}
			events := c.Args().Slice()
			if !slices.ContainsFunc(events, func(s string) bool { return strings.Contains(s, " ") }) {
				events = []string{strings.Join(events, " ")} // A single event was typed without quotes.
			}
			return (&simulateCmd{env: e, Events: events, File: c.String("file"), Start: c.Duration("start")}).run(c.Context)
		}}
}

func (cmd *simulateCmd) run(ctx context.Context) error {
	cluster, err := cmd.loadCluster(ctx)
	if err != nil {
		return err
	}
	cluster.StartDuration = cmd.Start
	events, err := cluster.ParseEvents(cmd.Events)
	if err != nil {
		return err
	}
	r := cluster.Simulate(events)
	if cmd.env.JSON {
		return cmd.env.printJSON(r)
	}
	cmd.printResult(r)
	return nil
}

// maxSimulationRows limits the number of steps and groups that are printed.
const maxSimulationRows = 40

func (cmd *simulateCmd) printResult(r forecast.Result) {
	for _, s := range r.Steps[:min(maxSimulationRows, len(r.Steps))] {
		cmd.printStep(s)
	}
	starts := false
	t := table{head: []string{"GROUP", "FROM", "TO", "DOWNTIME"}}
	for _, g := range r.Groups[:min(maxSimulationRows, len(r.Groups))] {
		to := g.Owner
		if g.Down {
			to = ""
		}
		t.add(g.Group, cmp.Or(g.From, "-"), cmp.Or(to, "-"), describeDowntime(g))
		starts = starts || g.Starts
	}
	cmd.env.printf("\n")
	if len(r.Groups) > 0 {
		cmd.env.printTable(t)
	} else {
		cmd.env.printf("No group moves, and no virtual IP has downtime.\n")
	}
	if starts {
		cmd.env.printItem("Note", "To include the startup time of the service, use --start.")
	}
	if len(r.Steps) > maxSimulationRows || len(r.Groups) > maxSimulationRows {
		cmd.env.printItem("Note", fmt.Sprintf("The output is truncated. Use -o json to see all %s and %s.", pluralize(len(r.Steps), "step"),
			pluralize(len(r.Groups), "group")))
	}
	for _, n := range r.Notes {
		cmd.env.printItem("Note", n.Explain(nil))
	}
}

func (cmd *simulateCmd) loadCluster(ctx context.Context) (forecast.Cluster, error) {
	if cmd.File == "" {
		return cmd.env.fetchForecastInput(ctx)
	}
	c, err := loadClusterFile(cmd.File, lease.Filter)
	if err != nil {
		return forecast.Cluster{}, err
	}
	return forecast.FromConfig(c, cmd.env.Now()), nil
}

// fetchForecastInput returns a model of the running cluster.
func (e *env) fetchForecastInput(ctx context.Context) (forecast.Cluster, error) {
	return callAgent(ctx, e, defaultTimeout, func(c *api.Client, ctx context.Context) (forecast.Cluster, error) {
		view, err := c.View(ctx)
		if err != nil {
			return forecast.Cluster{}, err
		}
		f, err := c.Config(ctx)
		if err != nil {
			return forecast.Cluster{}, err
		}
		history, err := c.Events(ctx, 0)
		if err != nil {
			return forecast.Cluster{}, err
		}
		return forecast.FromAPI(view, f, history)
	})
}

func (cmd *simulateCmd) printStep(s forecast.Step) {
	text, why := s.Message.Format(cmd.env.formatTime), s.Why.Format(cmd.env.formatTime)
	if remedy := s.Why.Remedy(nil, nil); remedy != "" {
		why = s.Why.Explain(cmd.env.formatTime)
	}
	if s.Event != nil {
		text, why = api.EventCode(*s.Event)+" "+eventSubject(*s.Event), cmd.env.describeEvent(*s.Event).Format(cmd.env.formatTime)
	}
	if s.Repeats > 0 {
		text += fmt.Sprintf(" (repeated %s)", pluralize(s.Repeats, "more time"))
	}
	cmd.env.printf("%7s  %s\n", timefmt.Duration(s.At), cmd.env.colorize(bold, wrap(text, 9, 9)))
	if why != "" {
		cmd.env.printf("         %s\n", wrap(why, 9, 9))
	}
}

// describeDowntime describes the simulated impact on a group's clients.
func describeDowntime(g forecast.Outcome) string {
	switch {
	case g.Down:
		return "the group stays down"
	case g.Outage == 0:
		return "none"
	case g.Starts:
		return fmt.Sprintf("about %s, plus the startup time of the service", timefmt.Duration(g.Outage))
	}
	return fmt.Sprintf("about %s", timefmt.Duration(g.Outage))
}
