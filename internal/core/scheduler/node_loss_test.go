package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

const coldPair = "nodes n1 n2 w:witness\ngroup job preferred=n1\nresource job app exclusive\nconfig\nrun 2s\n"

func TestSuppressedTakeoverIsOutageWithoutNotification(t *testing.T) {
	w := newFakeCluster(t)
	w.play(coldPair + "maintenance on node:n1\npower n1 off\nrun 15s")
	if in, found := w.state.Incidents.Latest(groupKey(catalog.GroupDown, "job")); !found || !in.IsActive() || !w.state.IsGroupDown("job") {
		t.Errorf("no outage is recorded:\n%s", strings.Join(w.out, "\n"))
	}
	w.play("power n1 on\nrun 30s")
	if got := notifications(w.state); got != "" || len(w.state.Incidents.Open) > 0 {
		t.Errorf("notifications %q, open %+v", got, w.state.Incidents.Open)
	}
}

// A group whose last node was removed will not come back by itself, so its alert does not wait for a reboot.
func TestOutageAfterOwnerRemovalIsNotDelayed(t *testing.T) {
	w := newFakeCluster(t)
	w.play(coldPair + "pause n2")
	w.mustApply(cluster.Proposal{Command: cluster.RemoveNode{Node: "n1", Force: true}})
	w.play("power n1 off\nrun 10s")
	if got := notifications(w.state); got != "+group-down" {
		t.Errorf("got %q:\n%s", got, strings.Join(w.out, "\n"))
	}
}

// An agent on a hanging disk can disappear and return again and again.
func TestFlappingNodeAlertsAreDamped(t *testing.T) {
	w := newFakeCluster(t)
	const flap = "power n2 off\nrun 10s\npower n2 on\nrun 5s\n"
	w.play(coldPair + strings.Repeat(flap, 4))
	if got := notifications(w.state); got != "+node-down -node-down" {
		t.Errorf("got %q", got)
	}
	w.play("power n2 off\nrun 70s")
	if got := notifications(w.state); got != "+node-down -node-down +node-down" {
		t.Errorf("when the node stays down: got %q", got)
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
