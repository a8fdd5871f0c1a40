package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/forecast"
)

// timingCmd implements `hactl timing`.
type timingCmd struct {
	env     *env
	Profile string // The default is the cluster's profile.
	Layer   string // "gate" (the default) or "address". It needs Profile or File.
	File    string // A cluster.toml to use instead of the current configuration.

	Start, Stop time.Duration
}

func timingCommand(e *env) *cli.Command {
	return &cli.Command{Name: "timing", Usage: "Show the timing settings and the expected downtime per failure",
		Description: "With --profile or --file, the command does not need a running cluster.\n\n" +
			"The downtime is what `hactl simulate` predicts for each group in the current state of the cluster. For a " +
			"cold standby that has never taken over, use --start to include the start time of your service.",
		UsageText: "hactl timing\nhactl timing --profile lan --start 40s",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "profile",
				Usage: "Use the timing profile `NAME`: fast, lan or standard (default: the profile of the cluster)"},
			&cli.StringFlag{Name: "file", Usage: "Use the configuration in `FILE` (default: the current configuration)"},
			&cli.StringFlag{Name: "lease-enforcement",
				Usage: "Assume the lease enforcement `METHOD`: address or gate. Requires --profile or --file (default: " +
					"gate)"},
			&cli.DurationFlag{Name: "start", Usage: "Assume that the service takes `DURATION` to start on a cold standby"},
			&cli.DurationFlag{Name: "stop",
				Usage: "Assume that the service takes `DURATION` to stop before a switchover to a cold standby"},
		},
		Action: withoutArgs(func(c *cli.Context) error {
			return (&timingCmd{env: e, Profile: c.String("profile"), Layer: c.String("lease-enforcement"), File: c.String("file"),
				Start: c.Duration("start"), Stop: c.Duration("stop")}).run(c.Context)
		})}
}

func (cmd *timingCmd) run(ctx context.Context) error {
	c, slower, err := cmd.loadCluster(ctx)
	if err != nil {
		return err
	}
	c.StartDuration, c.StopDuration = cmd.Start, cmd.Stop
	r := c.PredictTiming()
	r.Slower = slower
	if cmd.env.JSON {
		return cmd.env.printJSON(r)
	}
	cmd.printReport(r)
	return nil
}

func (cmd *timingCmd) printReport(r forecast.TimingReport) {
	t := r.Timing
	cmd.env.printf("%s %s\n", cmd.env.colorize(bold, "Timing profile:"), t.Profile)
	cmd.env.printf("%s %s\n", cmd.env.colorize(bold, "Split-brain protection:"), describeLeaseEnforcement(t.Layer))
	cmd.env.printf("%s %s\n\n", cmd.env.colorize(bold, "Tolerated pause:"), toleratedPauses(t))
	cmd.env.printTable(timingTable(t))
	cmd.env.printf("\n")

	outages := table{head: []string{"GROUP", "SCENARIO", "TYPICAL", "WORST", "DETAIL"}}
	for _, o := range r.Outages {
		typical, worst, detail := formatEstimate(o.Typical), formatEstimate(o.Worst), ""
		switch {
		case o.Down:
			typical, worst, detail = "-", "-", "the group stays down"
		case o.Starts:
			detail = "plus the startup time (use --start)"
		}
		outages.add(o.Group, string(o.Scenario), typical, worst, detail)
	}
	cmd.env.printTable(outages)

	cmd.env.printf("\n")
	cmd.env.printParagraph("The table shows the downtime for clients when the owner loses power, a service crashes, a " +
		"service hangs, or you move the group. In a stall, Tomcat runs, but all of its threads wait and do not continue. On " +
		"Windows, a stall counts as a hang. To see the steps, run `hactl simulate`. The worst case allows " +
		"for a leader election and for a failure just after a check. One limit is guaranteed: no node takes over from an " +
		"unreachable node earlier than " + formatEstimate(r.TakeoverWait) + " after that node's last heartbeat.")
	for _, note := range r.Notes {
		cmd.env.printItem("Note", note.Explain(nil))
	}
	for _, node := range slices.Sorted(maps.Keys(r.Slower)) {
		cmd.env.printf("%s\n", wrap(fmt.Sprintf("Node %s does not use the nftables filter, so failover from that node "+
			"starts after %s instead of %s.", node,
			formatEstimate(r.Slower[node]), formatEstimate(t.TakeoverWait(0))), 0, 0))
	}
}

// toleratedPauses describes guarantee L4 for a timing.
func toleratedPauses(t lease.Timing) string {
	if t.PauseTolerance() == 0 {
		return "none (even a short pause can cause a failover)"
	}
	return fmt.Sprintf("up to %s without a failover or restart (with default probes)", t.PauseTolerance())
}

// describeLeaseEnforcement describes how the kernel enforces lease expiry.
func describeLeaseEnforcement(l lease.Layer) string {
	if l == lease.Filter {
		return "nftables"
	}
	return "address lifetime"
}

// loadCluster returns a model of the selected profile, file or running cluster. For slower, see
// forecast.TimingReport.Slower.
func (cmd *timingCmd) loadCluster(ctx context.Context) (c forecast.Cluster, slower map[string]time.Duration, err error) {
	layer := cmp.Or(lease.Layer(cmd.Layer), lease.Filter)
	switch {
	case cmd.Profile != "" && cmd.File != "":
		return c, nil, usagef("use only one of them, because the file sets its own profile", "--profile and --file cannot be combined")
	case cmd.Layer != "" && cmd.Profile == "" && cmd.File == "":
		return c, nil, usagef("add --profile fast, lan or standard, or omit the option to query the cluster",
			"--lease-enforcement requires --profile or --file")
	case cmd.Profile != "":
		t, err := lease.Derive(lease.Profile(cmd.Profile), layer, lease.Overrides{})
		if err != nil {
			return c, nil, usagef("use --profile fast, lan or standard, and --lease-enforcement address or gate", "%v", err)
		}
		c, err = cmd.exampleCluster(t)
		return c, nil, err
	case cmd.File != "":
		parsed, err := loadClusterFile(cmd.File, layer)
		if err != nil {
			return c, nil, err
		}
		return forecast.FromConfig(parsed, cmd.env.Now()), nil, nil
	}

	st, err := cmd.env.fetchStatus(ctx)
	if err != nil {
		return c, nil, err
	}
	slower = map[string]time.Duration{}
	for _, n := range st.Nodes {
		if n.TakeoverWait > st.Timing.TakeoverWait(0) {
			slower[n.Name] = n.TakeoverWait
		}
	}
	if len(st.Groups) > 0 {
		c, err = cmd.env.fetchForecastInput(ctx)
	}

	// A node that knows no configuration can still show its timers.
	if refusal, ok := errors.AsType[*api.Error](err); len(st.Groups) == 0 || ok && refusal.Code == api.CodeRefused {
		c, err = cmd.exampleCluster(st.Timing)
	}
	return c, slower, err
}

// exampleCluster returns a cluster with a hot and a cold group, for a timing without a configuration.
func (cmd *timingCmd) exampleCluster(t lease.Timing) (forecast.Cluster, error) {
	const group = `
[[group]]
name = "%[1]s"
standby = "%[1]s"
preferred_owners = ["n%[2]d"]
resource = [
  { name = "tomcat", type = "tomcat", unit = "%[1]s.service", run_on = "%[3]s", probe = [{ type = "http", url = "http://127.0.0.1:808%[2]d/" }] },
  { name = "vip", type = "address", address = "192.0.2.%[2]d/24" },
]`

	// Each group has its own owner, and a third node leads, so that neither group affects the result of the other.
	text := fmt.Sprintf("name = 'example'\nnodes = ['n1', 'n2', 'n3']\ntiming = %q", t.Profile) +
		fmt.Sprintf(group, "hot", 1, "every-node") + fmt.Sprintf(group, "cold", 2, "owner")
	parsed, err := config.ParseCluster("example", []byte(text), config.Environment{LeaseEnforcement: t.Layer})
	if err != nil {
		return forecast.Cluster{}, err
	}

	parsed.Timing = t
	c := forecast.FromConfig(parsed, cmd.env.Now())
	c.Assumptions = []catalog.Message{catalog.New(catalog.ForecastAssumesExamples)}
	return c, nil
}

func timingTable(t lease.Timing) table {
	type value struct {
		name string
		d    time.Duration
		what string
	}
	all := []value{
		{"heartbeat", t.Heartbeat, "Interval between a node's heartbeats"},
		{"lease", t.Lease, "Lease duration after a quorum acknowledges a heartbeat"},
		{"extended_lease", t.ExtendedLease, "Lease duration with an exclusive service or no spare voter"},
		{"max_lease", t.Longest, "Lease duration while an agent stops gracefully"},
		{"suspect_after", t.Suspect, "Time without heartbeats until a node gets no new groups"},
		{"raft_heartbeat", t.RaftHeartbeat, "A follower starts an election after 1-2 times this value"},
		{"raft_election", t.RaftElection, "A candidate retries after 1-2 times this value"},
		{"raft_leader_lease", t.RaftLease, "Time after which a leader without quorum steps down"},
	}
	values := table{head: []string{"SETTING", "VALUE", "DESCRIPTION"}}
	for _, x := range all {
		values.add(x.name, x.d.String(), x.what)
	}
	return values
}
