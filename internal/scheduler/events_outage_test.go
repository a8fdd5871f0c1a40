package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/cluster/clustertest"
)

func TestOutageIsResolvedOnAnyOwner(t *testing.T) {
	down := cluster.Step{Group: "web", Resource: "tomcat", Kind: cluster.StepDown, Why: catalog.Quote("it was stopped by hand"),
		For: 8 * time.Second}
	probe := cluster.Step{Group: "web", Resource: "tomcat", Kind: cluster.StepProbeNeverPassed, Why: catalog.Quote("it has never passed")}
	online := cluster.ResourceReport{State: cluster.StateOnline, Health: "healthy"}
	failing := cluster.ResourceReport{State: cluster.StateOnline, Health: cluster.HealthFailing}
	unhealthy := cluster.ResourceReport{State: cluster.StateOnline, Health: cluster.HealthUnhealthy}
	for name, c := range map[string]struct {
		step   cluster.Step
		moved  bool
		now    cluster.ResourceReport // the owner's report
		steady bool
		want   string
	}{
		"another node serves":              {down, true, online, true, "group web is served again, by n2"},
		"it only has the group":            {down, true, online, false, ""},
		"its agent was replaced meanwhile": {down, false, online, true, "group web is served again, by n1"},
		"a probe was corrected":            {probe, false, online, true, "the probes of group web pass on n1"},
		"a probe still fails":              {probe, false, unhealthy, true, ""},
		"its probes cannot be asked": {down, false, cluster.ResourceReport{State: cluster.StateOnline,
			Health: "unknown"}, true, ""},
		"nor can those of the next owner": {down, true, cluster.ResourceReport{State: cluster.StateOnline,
			Health: "unknown"}, true, "group web is served again, by n2"},
		"a slow probe still runs": {down, false, failing, true, ""},
	} {
		fx := newFixture(t)
		fx.ownedByN1()
		fx.state.Events = nil
		fx.state = clustertest.Apply(t, fx.state, cluster.Proposal{
			Command: cluster.RecordEvent{Group: "web", Node: "n1"},
			At:      fx.view.Wall.Add(-5 * time.Second),
			Reason:  c.step.Reason("n1"),
		})
		owner := "n1"
		if c.moved {
			owner = "n2"
			r := cluster.Proposal{
				Command: cluster.Release{Group: "web", Epoch: fx.state.Groups["web"].Epoch, To: "n2"},
				Reason:  cluster.Reason{Rule: cluster.RuleMove, Cause: cluster.CauseManualStop},
			}
			fx.state = clustertest.Apply(t, fx.state, r)
			r.Command = cluster.ConfirmRelease{Group: "web", Epoch: r.Epoch(), To: "n2"}
			fx.state = clustertest.Apply(t, fx.state, r)
		}
		rs := map[string]cluster.ResourceReport{}
		for _, res := range fx.state.Policy.Groups[0].Resources {
			rs[res.Name] = c.now
		}
		fx.report(owner, cluster.GroupReport{Holding: true, Ready: true, Steady: c.steady, Resources: rs})
		var got []string
		for range 2 { // The second pass must not repeat the event.
			for _, cmd := range fx.decide().Commands {
				if cmd.Reason.Cause == cluster.CauseServed {
					got = append(got, cmd.Reason.Message.String())
					fx.state = clustertest.Apply(t, fx.state, cmd)
				}
			}
		}
		if strings.Join(got, "; ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// Probes run locally, so only other nodes can detect a firewall that blocks clients.
func TestUnreachableVIPIsRecorded(t *testing.T) {
	for name, c := range map[string]struct {
		steady    bool
		unreached []string // the nodes that the reporting node cannot reach
		unfit     string   // why the reporting node is ineligible
		want      string
	}{
		"a firewall":                    {true, nil, "", "kept-out n1, observed n1"},
		"the service is not well":       {false, nil, "", ""},
		"the network in between fails":  {true, []string{"n1"}, "", ""},
		"the cable of who tries is out": {true, nil, "vip: interface eth1 has no carrier", ""},
	} {
		fx := newFixture(t)
		fx.ownedByN1()
		rs := map[string]cluster.ResourceReport{}
		for _, res := range fx.state.Policy.Groups[0].Resources {
			rs[res.Name] = cluster.ResourceReport{State: cluster.StateOnline, Health: "healthy"}
		}
		fx.report("n1", cluster.GroupReport{Holding: true, Steady: c.steady, Resources: rs})
		var got []string
		for _, at := range []string{"10.0.0.5:80", "10.0.0.5:80", "", ""} { // Repeated reports must not repeat the event.
			n := fx.view.Nodes["n2"]
			n.Report.UnreachableNodes, n.Report.UnreachableVIPs = c.unreached, nil
			n.Report.Groups = map[string]cluster.GroupReport{"web": {Ineligible: cluster.Obstacle{Resource: c.unfit}}}
			if at != "" {
				n.Report.UnreachableVIPs = map[string]string{"web": at}
			}
			fx.view.Nodes["n2"] = n
			for _, cmd := range fx.decide().Commands {
				if cmd.Reason.Cause == cluster.CauseDown || cmd.Reason.Cause == cluster.CauseServed {
					got = append(got, string(cmd.Reason.Rule)+" "+cmd.Node())
					fx.state = clustertest.Apply(t, fx.state, cmd)
					cmd.Reason.Message = catalog.Quote("n3 as well") // A variant may be proposed before the first is applied.
					if _, res := fx.state.Apply(cmd); cmd.Reason.Rule == cluster.RuleVIPUnreachable && !res.Stale {
						t.Errorf("%s: it is told twice", name)
					}
				}
			}
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// An announced restart raises an alert only if the node does not return.
func TestGracefulRestartIsNotNodeLoss(t *testing.T) {
	for name, c := range map[string]struct {
		ending, leaving bool
		want            string // the causes of the recorded events, in order
	}{
		"it restarts":  {true, false, "stopped, away, ready"},
		"it stops":     {false, true, "stopped, away, ready"},
		"it is killed": {false, false, "lost, ready"},
	} {
		fx := newFixture(t)
		n := fx.view.Nodes["n2"]
		n.Report.Leaving = c.leaving
		fx.view.Nodes["n2"], fx.view.ShuttingDown = n, map[string]bool{"n2": c.ending}
		var got []string
		look := func(d time.Duration, back bool) {
			fx.now, fx.view.Wall = fx.now.Add(d), fx.view.Wall.Add(d)
			for name, v := range fx.view.Nodes {
				if name != "n2" || back {
					v.LastSeen = fx.now
					fx.view.Nodes[name] = v
				}
			}
			for range 2 {
				for _, cmd := range fx.decide().Commands {
					if cmd.Node() == "n2" && cmd.Group() == "" {
						fx.state = clustertest.Apply(t, fx.state, cmd)
						got = append(got, cmp.Or(string(cmd.Reason.Cause), "lost"))
					}
				}
			}
		}
		for range 4 {
			look(3*time.Second, false)
		}
		look(time.Minute, false)
		look(time.Second, true)
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: %v, want %s", name, got, c.want)
		}
	}
}

func TestUnreachableVIPAlertDoesNotHideOutage(t *testing.T) {
	w := newFakeCluster(t)
	w.play(`nodes n1 n2 w:witness
group job preferred=n1
resource job app exclusive
config
run 1s`)
	w.mustApply(cluster.Proposal{
		Command: cluster.RecordEvent{Group: "job", Node: "n1"},
		Reason:  cluster.Reason{Rule: cluster.RuleVIPUnreachable, Cause: cluster.CauseDown},
	})
	w.play(`pause n2
power n1 off
run 5s`)
	if recorded := strings.Join(w.out, "\n"); !strings.Contains(recorded, "group job is down") {
		t.Errorf("nobody is told:\n%s", recorded)
	}
}

// An outage concerns the clients of a group, whereas a step concerns one resource.
func TestOnlyRequiredResourcesAffectOutage(t *testing.T) {
	well := cluster.ResourceReport{State: cluster.StateOnline}
	dead := cluster.ResourceReport{State: cluster.StateFailed}
	for name, c := range map[string]struct {
		resource string
		kind     cluster.StepKind
		second   cluster.ResourceReport
		want     cluster.Impact
	}{
		"a service is down":                  {"tomcat", cluster.StepDown, well, cluster.ImpactOutage},
		"a side resource is down":            {"logs", cluster.StepDown, well, cluster.ImpactNone},
		"a side resource is back":            {"logs", cluster.StepRecovered, well, cluster.ImpactNone},
		"the first of two services is back":  {"tomcat", cluster.StepRecovered, dead, cluster.ImpactNone},
		"the second of two services is back": {"tomcat", cluster.StepRecovered, well, cluster.ImpactResolved},
	} {
		fx := newFixture(t)
		fx.ownedByN1()
		g := &fx.state.Policy.Groups[0]
		g.Resources = append(g.Resources, cluster.ResourcePolicy{Name: "httpd", RunOn: cluster.RunOnOwner},
			cluster.ResourcePolicy{Name: "logs", RunOn: cluster.RunOnOwner})
		g.Resources[len(g.Resources)-1].RestartAction = cluster.RestartNone
		fx.state = clustertest.Apply(t, fx.state, cluster.Proposal{
			Command: cluster.RecordEvent{Group: "web", Node: "n1"},
			Reason:  cluster.Step{Resource: "httpd", Kind: cluster.StepDown}.Reason("n1"),
		})
		fx.report("n1", cluster.GroupReport{Holding: true,
			Resources: map[string]cluster.ResourceReport{"tomcat": well, "httpd": c.second, "logs": dead}})
		n := fx.view.Nodes["n1"]
		n.Report.Steps = []cluster.Step{{Group: "web", Resource: c.resource, Kind: c.kind}}
		fx.view.Nodes["n1"] = n
		var got []cluster.Impact
		for range 2 { // The second pass must not repeat the event.
			for _, cmd := range fx.decide().Commands {
				if cmd.Reason.Rule == cluster.RuleEscalation {
					fx.state = clustertest.Apply(t, fx.state, cmd)
					got = append(got, fx.state.Events[len(fx.state.Events)-1].Impact())
				}
			}
		}
		if len(got) != 1 || got[0] != c.want {
			t.Errorf("%s: signs %v, want %v", name, got, c.want)
		}
	}
}

// Maintenance mode suppresses notifications, so a problem that outlasts it must be recorded again.
func TestNodeLossIsReportedAfterMaintenance(t *testing.T) {
	w := newFakeCluster(t)
	w.play(`nodes n1 n2 w:witness
group job preferred=n1
resource job app exclusive
config
run 1s`)
	scope := cluster.Scope{Node: "n2"}
	w.mustApply(cluster.Proposal{Command: cluster.StartMaintenance{Maintenance: &cluster.Maintenance{Scope: scope}}})
	w.play("power n2 off\nrun 70s")
	w.mustApply(cluster.Proposal{Command: cluster.EndMaintenance{Scope: scope}})
	w.play("run 5s")
	var got []string
	for _, e := range w.state.Events {
		if e.Reason.Cause == cluster.CauseStillDown {
			got = append(got, fmt.Sprint(e.InMaintenance, " ", e.Node))
		}
	}
	if fmt.Sprint(got) != "[false n2]" {
		t.Errorf("told %q:\n%s", got, strings.Join(w.out, "\n"))
	}
}

func TestOutageIsReportedAfterMaintenance(t *testing.T) {
	w := newFakeCluster(t)
	w.play("nodes n1 n2 w:witness\ngroup job preferred=n1\nresource job app exclusive\nconfig\nrun 1s\npause n2")
	scope := cluster.Scope{Group: "job"}
	w.mustApply(cluster.Proposal{Command: cluster.StartMaintenance{Maintenance: &cluster.Maintenance{Scope: scope}}})
	w.play("power n1 off\nrun 5s")
	w.mustApply(cluster.Proposal{Command: cluster.EndMaintenance{Scope: scope}})
	w.play("run 5s")
	var muted []bool
	for _, e := range w.state.Events {
		if e.Reason.Cause == cluster.CauseDown {
			muted = append(muted, e.InMaintenance)
		}
	}
	if fmt.Sprint(muted) != "[true false]" {
		t.Errorf("in maintenance: %v\n%s", muted, strings.Join(w.out, "\n"))
	}
}

// A drain or a reboot may be unattended.
func TestSlowStopIsOutage(t *testing.T) {
	for name, c := range map[string]struct {
		lasted  time.Duration
		where   cluster.RunOn
		offline bool
		events  int
	}{
		"it hangs":            {30 * time.Second, cluster.RunOnOwner, false, 1},
		"it takes its time":   {29 * time.Second, cluster.RunOnOwner, false, 0},
		"it is taken offline": {time.Minute, cluster.RunOnOwner, true, 0},
		"it does not move":    {time.Minute, cluster.RunOnEveryNode, false, 0},
	} {
		fx := newStandbyFixture(t)
		fx.editPolicy(func(g *cluster.GroupPolicy) { g.Resources[0].RunOn = c.where })
		gs := fx.state.Groups["web"]
		gs.Phase, gs.MoveTo, gs.Offline, gs.Since = cluster.PhaseReleasing, "n2", c.offline, fx.view.Wall.Add(-c.lasted)
		fx.state.Groups["web"] = gs
		fx.report("n1", cluster.GroupReport{Holding: true, Resources: map[string]cluster.ResourceReport{
			"tomcat": {State: cluster.StateOfflinePending}}})
		recorded := slices.DeleteFunc(fx.settle(), func(e cluster.Event) bool { return e.Impact() != cluster.ImpactOutage })
		if len(recorded) != c.events {
			t.Errorf("%s: %+v", name, recorded)
		}
	}
}

// The owner's disk hung, so it has only just learned of the move.
func TestRecentStopIsNotOutage(t *testing.T) {
	fx := newStandbyFixture(t)
	fx.editPolicy(func(g *cluster.GroupPolicy) { g.Resources[0].RunOn = cluster.RunOnOwner })
	fx.editGroup(func(gs *cluster.GroupState) {
		gs.Phase, gs.MoveTo, gs.Since = cluster.PhaseReleasing, "n2", fx.view.Wall.Add(-time.Minute)
	})
	fx.report("n1", cluster.GroupReport{Holding: true, Resources: map[string]cluster.ResourceReport{
		"tomcat": {State: cluster.StateOfflinePending, Since: fx.view.Wall.Add(-time.Second)}}})
	recorded := fx.settle()
	if slices.ContainsFunc(recorded, func(e cluster.Event) bool { return e.Impact() != cluster.ImpactNone }) {
		t.Errorf("%+v", recorded)
	}
}

func TestSuppressedTakeoverIsRecordedAsOutage(t *testing.T) {
	w := newFakeCluster(t)
	w.play("nodes n1 n2 w:witness\ngroup job preferred=n1\nresource job app exclusive\nconfig\nrun 2s\n" +
		"maintenance on node:n1\npower n1 off\nrun 15s\npower n1 on\nrun 30s")
	var got []string
	for _, e := range w.state.Events {
		if e.Impact() != cluster.ImpactNone {
			got = append(got, fmt.Sprint(e.InMaintenance, ": ", e.Reason.Message.String()))
		}
	}
	if want := []string{"true: group job is down: its owner n1 is lost, and node n1 is in maintenance",
		"true: group job is served again, by n1"}; !slices.Equal(got, want) {
		t.Errorf("%q\n%s", got, strings.Join(w.out, "\n"))
	}
}

func TestJoiningNodeIgnoresHeartbeatOfPredecessor(t *testing.T) {
	for silent, want := range map[time.Duration]bool{time.Minute: false, 3 * time.Second: true} {
		fx := newFixture(t)
		fx.state.Voters.Names = []string{"n1", "n2", "n3"}
		fx.editNode("w", func(n *cluster.NodeState) { n.Joined = fx.view.Wall.Add(-5 * time.Second) })
		fx.setSilent("w", silent)
		lost := slices.ContainsFunc(fx.decide().Commands, func(c cluster.Proposal) bool {
			seen, _ := c.Command.(cluster.SetNodeLost)
			return seen.Lost
		})
		if lost != want {
			t.Errorf("admitted 5 s ago, and silent for %s: lost is %t", silent, lost)
		}
	}
}

func TestOutageAfterOwnerRemovalIsNotDelayed(t *testing.T) {
	w := newFakeCluster(t)
	w.play("nodes n1 n2 w:witness\ngroup job preferred=n1\nresource job app exclusive\nconfig\nrun 1s\npause n2")
	w.mustApply(cluster.Proposal{Command: cluster.RemoveNode{Node: "n1", Force: true}})
	w.play("power n1 off\nrun 5s")
	if u := w.state.OpenIncidents()["job"]; u.Impact() != cluster.ImpactOutage {
		t.Errorf("nobody is told:\n%s", strings.Join(w.out, "\n"))
	}
}

// An agent on a hanging disk can disappear and return every few seconds.
func TestFlappingNodeAlertsAreDamped(t *testing.T) {
	w := newFakeCluster(t)
	w.play("nodes n1 n2 w:witness\ngroup job preferred=n1\nresource job app exclusive\nconfig\nrun 1s")
	const flap = "power n2 off\nrun 5s\npower n2 on\nrun 5s\n"
	w.play(strings.Repeat(flap, 4) + "power n2 off\nrun 70s\npower n2 on\nrun 10m\n" + flap)
	var got []string
	for _, e := range w.state.Events {
		if e.Node == "n2" && (e.Kind == string(cluster.CmdNodeSeen) && e.Reason.Cause != cluster.CauseReady ||
			e.Reason.Cause == cluster.CauseStillDown) {
			got = append(got, cmp.Or(string(e.Reason.Cause), "lost"))
		}
	}
	if fmt.Sprint(got) != "[lost lost again again again away lost]" {
		t.Errorf("got %v", got)
	}
}
