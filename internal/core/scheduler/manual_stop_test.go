package scheduler

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
)

// After a manual stop on the owner, the group moves only to a ready hot standby, and no failure is counted.
func TestManualStopSwitchesOverToReadyStandby(t *testing.T) {
	for name, c := range map[string]struct {
		standby cluster.Standby
		other   cluster.GroupReport
		want    string
		text    string
		restart bool
	}{
		"a ready standby": {cluster.StandbyHot, cluster.GroupReport{Ready: true}, "n2",
			"move-after-manual-stop(group=web to=n2)[node-has-manual-stop(node=n1 resource=tomcat)]", false},
		"a restart": {cluster.StandbyHot, cluster.GroupReport{Ready: true}, "n2",
			"move-after-manual-stop(group=web to=n2)[node-has-manual-restart(node=n1 resource=tomcat)]", true},
		"a restart without one": {cluster.StandbyHot, cluster.GroupReport{}, "",
			"wait-manual-stop(group=web)[node-has-manual-restart(node=n1 resource=tomcat)]", true},
		"none is ready": {cluster.StandbyHot, cluster.GroupReport{}, "",
			"wait-manual-stop(group=web)[node-has-manual-stop(node=n1 resource=tomcat)]", false},
		"it was stopped there too": {cluster.StandbyHot, cluster.GroupReport{Ready: true,
			StoppedManually: "tomcat"}, "",
			"wait-manual-stop", false},
		"a cold standby": {cluster.StandbyCold, cluster.GroupReport{}, "", "wait-manual-stop", false},
	} {
		t.Run(name, func(t *testing.T) {
			fx := newFixture(t)
			fx.editPolicy(func(g *cluster.GroupPolicy) {
				g.Standby, g.PossibleOwners = c.standby, []string{"n1", "n2"}
				if c.standby == cluster.StandbyHot {
					g.Resources[0].RunOn = cluster.RunOnEveryNode
				}
			})
			fx.ownedByN1()
			fx.report("n1", cluster.GroupReport{Holding: true,
				StoppedManually: "tomcat", Restarting: c.restart})
			fx.report("n2", c.other)
			d := fx.decide()
			if c.want == "" {
				if len(d.Commands) > 0 || !strings.Contains(formatNotes(d.Notes), c.text) {
					t.Fatalf("commands %+v, notes %v, want none and %q", d.Commands, d.Notes, c.text)
				}
				return
			}
			if len(d.Commands) != 1 || d.Commands[0].Kind() != cluster.CmdRelease || d.Commands[0].Node() != c.want ||
				d.Commands[0].Command.(cluster.Release).Counted {
				t.Fatalf("got %+v, want a release to %s that does not count", d.Commands, c.want)
			}
			if got := formatMessage(d.Commands[0].Reason.Message); got != c.text {
				t.Errorf("reason %q, want %q", got, c.text)
			}
			fx.state = clustertest.Apply(t, fx.state, d.Commands[0])
			if g := fx.state.Groups["web"]; len(g.Failovers)+len(g.Recovery.Failures) > 0 {
				t.Errorf("it counts as a failure: %+v", g)
			}
		})
	}
}

// A masked unit must be unmasked before it can be brought online.
func TestManualStopReasonMentionsMask(t *testing.T) {
	detail := catalog.New(catalog.ManuallyStopped, "resource", "tomcat", "obstacle", "the unit is masked")
	got := describeManualStop("n1", cluster.GroupReport{StoppedManually: "tomcat",
		Resources: map[string]cluster.ResourceReport{"tomcat": {Detail: detail}}})
	if got.Code != catalog.NodeHasManualStop || got.Args["obstacle"] != "the unit is masked" {
		t.Errorf("got %s", formatMessage(got))
	}
}

// A request for one node does not count on other nodes.
func TestOnlineRequestsAreCountedPerNode(t *testing.T) {
	fx := newFixture(t)
	order := func(resource, node string, offline bool) (uint64, uint64) {
		fx.state = clustertest.Apply(t, fx.state, cluster.Proposal{
			Command: cluster.SetGroupAdmin{Group: "web", Resource: resource, Node: node, Offline: offline},
			At:      clustertest.Wall.Add(time.Second),
		})
		return fx.state.Groups["web"].OnlineRequestCount("tomcat", "n1"), fx.state.Groups["web"].OnlineRequestCount("tomcat", "n2")
	}
	for i, c := range []struct {
		resource, node string
		offline        bool
		n1, n2         uint64
	}{{"tomcat", "n1", false, 1, 0}, {"tomcat", "", false, 2, 1}, {"ip", "", false, 2, 1}, {"", "", false, 3, 2},
		{"tomcat", "n1", true, 3, 2}} {
		if n1, n2 := order(c.resource, c.node, c.offline); n1 != c.n1 || n2 != c.n2 {
			t.Errorf("order %d: got %d and %d, want %d and %d", i, n1, n2, c.n1, c.n2)
		}
	}
	order("tomcat", "", true)
	if _, res := fx.state.Apply(cluster.Proposal{
		Command: cluster.SetGroupAdmin{Group: "web", Resource: "tomcat", Node: "n1"},
		At:      clustertest.Wall,
	}); res.Applied || res.Why.Code != catalog.OfflineOnAllNodes {
		t.Errorf("online on one node while offline on all: %+v", res)
	}
}

func TestRemovingNodeClearsItsRequests(t *testing.T) {
	w := newFakeCluster(t)
	w.play(`nodes n1 n2 n3
group web preferred=n1
resource web db exclusive
config
run 1s
offline web db n2
offline web db n3
online web db n2
offline web db n2`)
	w.mustApply(cluster.Proposal{Command: cluster.RemoveNode{Node: "n2"}})
	if g := w.state.Groups["web"]; g.IsResourceOffline("db", "n2") || g.OnlineRequestCount("db", "n2") != 0 {
		t.Errorf("another machine of that name would keep db offline: %v %v", g.OfflineResources, g.OnlineRequests)
	} else if !g.IsResourceOffline("db", "n3") {
		t.Error("forgotten for another node as well")
	}
}

// Stopping the service is a normal part of maintenance.
func TestManualStopInMaintenanceDoesNotMove(t *testing.T) {
	for _, scope := range []cluster.Scope{{}, {Group: "web"}, {Node: "n1"}, {Group: "web", Resource: "tomcat"}} {
		fx := newFixture(t)
		fx.editPolicy(func(g *cluster.GroupPolicy) {
			g.Standby, g.Resources[0].RunOn = cluster.StandbyHot, cluster.RunOnEveryNode
		})
		fx.ownedByN1()
		fx.report("n1", cluster.GroupReport{Holding: true, StoppedManually: "tomcat"})
		fx.report("n2", cluster.GroupReport{Ready: true})
		fx.state.Maintenance = cluster.Maintenances{{Scope: scope, Since: clustertest.Wall}}
		for _, c := range fx.decide().Commands {
			if c.Kind() != cluster.CmdNote {
				t.Errorf("%s is in maintenance, and the group moves: %+v", scope, c)
			}
		}
	}
}

// The migration procedure depends on this. While a whole group is offline, no node reports a single resource
// as stopped.
func TestOfflineRequestAppliesBeforeNodeReportsIt(t *testing.T) {
	fx := newFixture(t)
	fx.editPolicy(func(g *cluster.GroupPolicy) {
		g.Standby, g.Resources[0].RunOn = cluster.StandbyHot, cluster.RunOnEveryNode
		g.PreferredOwners = []string{"n2", "n1"}
	})
	fx.state, _ = fx.state.Apply(cluster.Proposal{
		Command: cluster.SetGroupAdmin{Group: "web", Resource: "tomcat", Node: "n2", Offline: true},
		At:      clustertest.Wall,
	})
	if d := fx.decide(); len(d.Commands) != 1 || d.Commands[0].Kind() != cluster.CmdAssign || d.Commands[0].Node() != "n1" {
		t.Errorf("commands %+v, notes %v", d.Commands, d.Notes)
	}
}
