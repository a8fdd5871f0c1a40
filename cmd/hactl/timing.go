package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/health"
	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/lease"
	"hacluster/internal/timefmt"
)

// timingCmd implements `hactl timing`.
type timingCmd struct {
	env     *env
	Profile string       // The default is the cluster's profile.
	Layer   string       // "address" (the default) or "gate". It needs Profile or File.
	File    string       // A cluster.toml to use instead of the current configuration.
	Load    api.Workload // Only Start and Stop, which the configuration lacks.
}

func timingCommand(e *env) *cli.Command {
	return &cli.Command{Name: "timing", Usage: "Show the timing settings and the expected downtime per failure",
		Description: "With --profile or --file, the command does not need a running cluster.\n\n" +
			"The downtime is estimated for each group from its probes. For a cold standby, use --start to " +
			"include the start time of your service.",
		UsageText: "hactl timing\nhactl timing --profile lan --start 40s",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "profile",
				Usage: "Use the timing profile `NAME`: fast, lan or standard (default: the profile of the cluster)"},
			&cli.StringFlag{Name: "file", Usage: "Use the configuration in `FILE` (default: the current configuration)"},
			&cli.StringFlag{Name: "lease-enforcement",
				Usage: "Assume the lease enforcement `METHOD`: address or gate. Requires --profile or --file (default: " +
					"address)"},
			&cli.DurationFlag{Name: "start", Usage: "Assume that the service takes `DURATION` to start on a cold standby"},
			&cli.DurationFlag{Name: "stop",
				Usage: "Assume that the service takes `DURATION` to stop before a switchover to a cold standby"},
		},
		Action: withoutArgs(func(c *cli.Context) error {
			return (&timingCmd{env: e, Profile: c.String("profile"), Layer: c.String("lease-enforcement"), File: c.String("file"),
				Load: api.Workload{Start: c.Duration("start"), Stop: c.Duration("stop")}}).run(c.Context)
		})}
}

func (cmd *timingCmd) run(ctx context.Context) error {
	t, groups, slower, err := cmd.loadTiming(ctx)
	if err != nil {
		return err
	}
	r := api.TimingReport{Timing: t, TakeoverWait: t.TakeoverWait(0), PauseTolerance: t.PauseTolerance(),
		Assumptions: describeWorkload(cmd.Load),
		Outages:     api.Outages(t, cmd.Load), Groups: groupTimings(t, groups, cmd.Load), Slower: slower}
	if cmd.env.JSON {
		return cmd.env.printJSON(r)
	}
	cmd.printReport(r)
	cmd.printExplanation(r)
	return nil
}

func (cmd *timingCmd) printReport(r api.TimingReport) {
	t := r.Timing
	cmd.env.printf("%s %s\n", cmd.env.colorize(bold, "Timing profile:"), t.Profile)
	cmd.env.printf("%s %s\n", cmd.env.colorize(bold, "Split-brain protection:"), describeLeaseEnforcement(t.Layer))
	cmd.env.printf("%s %s\n\n", cmd.env.colorize(bold, "Tolerated pause:"), toleratedPauses(t))
	cmd.env.printTable(timingTable(t))
	cmd.env.printf("\n")
	shown := r.Groups
	if len(shown) == 0 {
		shown = []api.GroupTiming{{Assumptions: r.Assumptions, Outages: r.Outages}}
	}
	for _, g := range shown {
		title := "Assumptions: "
		if len(g.Groups) > 0 {
			title = "Group " + strings.Join(g.Groups, ", ") + ": "
		}
		cmd.env.printf("%s\n", wrap(title+g.Assumptions, 0, 2))
		out := table{head: []string{"SCENARIO", "BEST", "TYPICAL", "WORST"}}
		for _, o := range g.Outages {
			out.add(o.Scenario, formatEstimate(o.Best), formatEstimate(o.Typical), formatEstimate(o.Worst))
		}
		cmd.env.printTable(out)
		cmd.env.printf("\n")
	}
}

// printExplanation prints how the estimates are computed, and their limits.
func (cmd *timingCmd) printExplanation(r api.TimingReport) {
	t := r.Timing
	explained := r.Outages
	wait := formatEstimate(r.TakeoverWait)
	if i := slices.IndexFunc(r.Groups,
		func(g api.GroupTiming) bool { return g.Outages[1].Scenario == api.FaultSharedLoss }); i >= 0 {
		explained = slices.Insert(slices.Clone(explained), 1, r.Groups[i].Outages[1])
		extended := t
		extended.Lease = t.ExtendedLease
		wait += " (" + formatEstimate(extended.TakeoverWait(0)) + " if the node also runs an exclusive service)"
	}
	for _, o := range explained {
		cmd.env.printf("%-13s  %s\n", o.Scenario, wrap(o.Explanation, 15, 15))
	}
	text := "The tables show the estimated downtime for clients on a lightly loaded LAN. One limit is guaranteed: no " +
		"node takes over from an unreachable node earlier than " + wait + " after that node's last heartbeat."
	if len(r.Groups) == 0 {
		text += " To get estimates for the probes of your groups, run `hactl timing --file cluster.toml`."
	}
	cmd.env.printf("\n%s\n", wrap(text, 0, 0))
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

// loadTiming returns the timing of the selected profile, file or running cluster, and its groups. For slower,
// see api.TimingReport.Slower.
func (cmd *timingCmd) loadTiming(ctx context.Context) (t lease.Timing, groups []config.Group,
	slower map[string]time.Duration, err error) {
	switch {
	case cmd.Profile != "" && cmd.File != "":
		return t, nil, nil, usagef("use only one of them, because the file sets its own profile", "--profile and --file cannot be combined")
	case cmd.Layer != "" && cmd.Profile == "" && cmd.File == "":
		return t, nil, nil, usagef("add --profile fast, lan or standard, or omit the option to query the cluster",
			"--lease-enforcement requires --profile or --file")
	case cmd.Profile != "":
		t, err = lease.Derive(lease.Profile(cmd.Profile), lease.Layer(cmd.Layer), lease.Overrides{})
		if err != nil {
			return t, nil, nil, usagef("use --profile fast, lan or standard, and --lease-enforcement address or gate", "%v", err)
		}
		return t, nil, nil, nil
	case cmd.File != "":
		c, err := loadClusterFile(cmd.File, lease.Layer(cmd.Layer))
		return c.Timing, c.Groups, nil, err
	}
	st, err := cmd.env.fetchStatus(ctx)
	if err != nil {
		return t, nil, nil, err
	}
	slower = map[string]time.Duration{}
	for _, n := range st.Nodes {
		if n.TakeoverWait > st.Timing.TakeoverWait(0) {
			slower[n.Name] = n.TakeoverWait
		}
	}
	f, err := callAgent(ctx, cmd.env, defaultTimeout, (*api.Client).Config)
	if err != nil || f.Version == 0 {
		return st.Timing, nil, slower, err
	}
	parsed, err := config.ParseCluster("cluster.toml", []byte(f.Text), config.Environment{AlreadyApplied: true})
	return st.Timing, parsed.Groups, slower, err
}

// describeWorkload describes the workload that the flags specify.
func describeWorkload(l api.Workload) string {
	if l.Start+l.Stop == 0 {
		return api.DefaultAssumptions
	}
	return fmt.Sprintf("a cold standby that starts in %s, with the default hung_timeout of 30s", l.Start)
}

// groupTimings estimates the downtime of each group from its probes. Groups with the same description share
// an entry.
func groupTimings(t lease.Timing, groups []config.Group, given api.Workload) (out []api.GroupTiming) {
	for _, g := range groups {
		l, assumes, detectsHang := groupWorkload(g, given)
		if i := slices.IndexFunc(out, func(o api.GroupTiming) bool { return o.Assumptions == assumes }); i >= 0 {
			out[i].Groups = append(out[i].Groups, g.Name)
			continue
		}
		outages := slices.DeleteFunc(api.Outages(t, l), func(o api.Outage) bool {
			return !detectsHang && o.Scenario == api.FaultHang
		})
		if l.KillTimeout == 0 && t.ExtendedLease > t.Lease && slices.ContainsFunc(groups, hasExclusiveService) {
			outages = slices.Insert(outages, 1, api.SharedLoss(t, l))
		}
		out = append(out, api.GroupTiming{Groups: []string{g.Name}, Assumptions: assumes, Outages: outages})
	}
	return out
}

// hasExclusiveService reports whether the group has a service that may run on only one node at a time.
func hasExclusiveService(g config.Group) bool {
	return slices.ContainsFunc(g.Resources, func(r config.Resource) bool {
		return r.Exclusive && !r.ResourcePolicy.Address
	})
}

// groupWorkload derives a group's workload from its configuration and describes it. given supplies the start
// and stop times.
func groupWorkload(g config.Group, given api.Workload) (l api.Workload, assumes string, detectsHang bool) {
	var slowest time.Duration // The longest time to detect a hang.
	assumes = "hot standby, without a probe that detects a hang"
	for _, r := range g.Resources {
		if r.ResourcePolicy.Address {
			continue
		}
		if r.RunOn == cluster.RunOnOwner {
			l.Cold = true
			l.Hung = max(l.Hung, r.HungTimeout)
			if r.Exclusive {
				l.KillTimeout = max(l.KillTimeout, r.KillTimeout)
			}
		}
		// The fastest probe of a service detects its hang, and the slowest service determines the estimate.
		probes := slices.DeleteFunc(slices.Clone(r.Probes), func(p health.Spec) bool { return !p.DetectsHang() })
		if len(probes) == 0 {
			continue
		}
		p := slices.MinFunc(probes, func(a, b health.Spec) int {
			return cmp.Compare(a.HangDetectionTime(), b.HangDetectionTime())
		})
		if took := p.HangDetectionTime(); took > slowest {
			slowest = took
			l.Interval, l.Timeout, l.Fall = p.Interval, p.Timeout, p.Fall
			l.FailureDelay = p.FailureDelay
			assumes = fmt.Sprintf("hot standby. Probe %s of resource %s detects a hang (interval %s, failure threshold "+
				"%d, timeout %s)",
				p.Name, r.Name, p.Interval, p.Fall, p.Timeout)
		}
	}
	if !l.Cold {
		return l, assumes, slowest > 0
	}
	l.Start, l.Stop = given.Start, given.Stop
	assumes = "cold standby that starts in " + l.Start.String()
	if l.Start == 0 {
		assumes = "cold standby (use --start to include the startup time of the service)"
	}
	if slowest > 0 {
		assumes += fmt.Sprintf(". A hung service is restarted after %s (hung_timeout)", l.Hung)
	}
	if slowest > 0 && g.FailingTimeout > 0 {
		assumes += fmt.Sprintf(". If only its applications fail or hang, the group moves after %s (failing_timeout)",
			timefmt.Setting(g.FailingTimeout))
	}
	return l, assumes, slowest > 0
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
