package apply

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
)

// fakeRaft is a Raft with a fixed state.
type fakeRaft cluster.State

func (s fakeRaft) State() cluster.State   { return cluster.State(s) }
func (fakeRaft) Changed() <-chan struct{} { return nil }

// Complaining first that the file's fence agents are not installed would be misleading.
func TestApplyRefusesConfigOfOtherCluster(t *testing.T) {
	var st cluster.State
	st.Cluster = "one"
	l := Leader{Self: &Member{Node: "a"}, Raft: fakeRaft(st)}
	_, err := l.Apply(t.Context(), api.ApplyRequest{Config: "name = \"two\"\n" +
		"[[fence]]\nname = \"strip\"\nagent = \"fence_nowhere\"\nnodes = { b = { plug = \"b\" } }\n"})
	if err == nil || !strings.Contains(err.Error(), `the file is for cluster "two", but this cluster is named "one"`) {
		t.Error(err)
	}
	if refusal, _ := errors.AsType[*api.Error](err); refusal == nil || !slices.Equal(refusal.Lines, []int{1}) {
		t.Errorf("the line of the name is not marked in %#v", err)
	}
}

func TestWarnUnjoinedNodes(t *testing.T) {
	st := cluster.State{Nodes: map[string]cluster.NodeState{"tomcat1": {}, "witness": {}}}
	got := warnUnjoinedNodes(st, config.Cluster{Nodes: []string{"tomcat1", "tomcta2"}, Witnesses: []string{"witness"}})
	if len(got) != 1 || !strings.Contains(got[0], "tomcta2 has not joined the cluster (current nodes: tomcat1, witness)") {
		t.Errorf("%q", got)
	}
}

// A witness node cannot join a cluster that has a witness store.
func TestWarnWitnessNodeWithWitnessStore(t *testing.T) {
	st := cluster.State{WitnessStore: &cluster.WitnessStore{}}
	got := warnUnjoinedNodes(st, config.Cluster{Witnesses: []string{"witness"}})
	if len(got) != 1 || !strings.Contains(got[0], "Remove the `witnesses` line") || strings.Contains(got[0], "hactl join") {
		t.Errorf("%q", got)
	}
}

func TestApplyWarnsAboveTheTestedSize(t *testing.T) {
	for _, c := range []struct{ joined, listed, groups, warnings int }{
		{3, 0, 100, 0}, {3, 0, 101, 1}, {9, 9, 100, 0}, {10, 0, 2, 1}, {3, 10, 2, 1}, {32, 0, 1, 0}, {33, 0, 1, 1},
	} {
		st := cluster.State{Nodes: map[string]cluster.NodeState{}}
		for i := range c.joined {
			st.Nodes[fmt.Sprint("n", i)] = cluster.NodeState{}
		}
		next := config.Cluster{Nodes: make([]string, c.listed), Groups: make([]config.Group, c.groups)}
		if got := warnAboveTestedSize(st, next); len(got) != c.warnings {
			t.Errorf("%+v: got the warnings %q", c, got)
		}
	}
}

// This happens after a downgrade. A comparison with an empty configuration would wrongly predict no outage.
func TestUnparsableCurrentConfigPredictsOutage(t *testing.T) {
	var st cluster.State
	st.ConfigVersion, st.ConfigText = 2, "name = \"lab\"\nof_a_later_version = true\n"
	old, _ := config.ParseApplied(st)
	l := &Leader{Self: &Member{Node: "n1"}}
	lines, outage := l.describeEffects(st, scheduler.View{}, cluster.Proposal{}, old, config.Cluster{Name: "lab"})
	if !outage || len(lines) != 1 {
		t.Errorf("outage: %t, %q", outage, lines)
	}
}

func TestProbeTrialsFollowRenames(t *testing.T) {
	file := func(group, resource string, port int) config.Cluster {
		c, err := config.ParseCluster("cluster.toml", fmt.Appendf(nil, "name = \"lab\"\n[[group]]\nname = %q\n"+
			"[[group.resource]]\nname = %q\ntype = \"systemd\"\nunit = \"app\"\n"+
			"[[group.resource.probe]]\ntype = \"tcp\"\nport = %d\n", group, resource, port), config.Environment{})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	st := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "n1"}}}
	reports := map[string]cluster.Report{"n1": {Groups: map[string]cluster.GroupReport{"web": {
		Resources: map[string]cluster.ResourceReport{"app": {State: cluster.StateOnline}}}}}}
	for _, names := range [][2]string{{"web", "app"}, {"shop", "app"}, {"web", "tomcat"}} {
		if got := findProbeTrials(st, reports, file("web", "app", 80), file(names[0], names[1], 81)); len(got["n1"]) != 1 {
			t.Errorf("as %v: %v", names, got)
		}
	}
}

func TestOnlyANewLeaderLeaseNeedsAnAgentRestart(t *testing.T) {
	current, _ := lease.Derive(lease.LAN, lease.Address, lease.Overrides{})
	for profile, want := range map[lease.Profile]int{lease.Fast: 0, lease.LAN: 0, lease.Standard: 1} {
		next, err := lease.Derive(profile, lease.Filter, lease.Overrides{})
		if got := warnAgentRestart(current, next); err != nil || len(got) != want {
			t.Errorf("%s: got the warnings %q, %v", profile, got, err)
		}
	}
}
