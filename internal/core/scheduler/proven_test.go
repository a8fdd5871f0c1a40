package scheduler

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
	"hacluster/internal/core/reconcile"
)

func TestProvenProbeIsRecordedOnce(t *testing.T) {
	s := clustertest.State(t)
	g := s.Policy.Groups[0]
	res := g.Resources[0].Name
	local := reconcile.Local{Node: "n1",
		Resources: map[string]map[string]reconcile.Resource{
			g.Name: {res: {State: cluster.StateOnline, Proven: []string{"http"}}}}}
	heard := clustertest.Wall
	decide := func(config uint64, former bool) []cluster.Proposal {
		r := reconcile.PlanGroups(s.Policy, s, local, clustertest.Wall).Report
		r.ConfigVersion = config
		recorded := r.Groups[g.Name]
		recorded.StaleConfig = former
		r.Groups[g.Name] = recorded
		v := View{Nodes: map[string]Node{"n1": {LastSeen: heard, Report: r}}}
		return slices.DeleteFunc(Decide(s.Policy, s, v, clustertest.Wall).Commands,
			func(c cluster.Proposal) bool { return c.Kind() != cluster.CmdProven })
	}
	if c := decide(s.ConfigVersion-1, false); len(c) > 0 {
		t.Errorf("by another configuration: %+v", c)
	}
	if c := decide(s.ConfigVersion, true); len(c) > 0 {
		t.Errorf("of what runs by former settings: %+v", c)
	}
	heard = clustertest.Wall.Add(-time.Minute)
	if c := decide(s.ConfigVersion, false); len(c) > 0 {
		t.Errorf("of a node that is silent: %+v", c)
	}
	heard = clustertest.Wall
	c := decide(s.ConfigVersion, false)
	if len(c) != 1 {
		t.Fatalf("%d commands, want one", len(c))
	}
	s = clustertest.Apply(t, s, c[0])
	if got := s.Groups[g.Name].Proven; !reflect.DeepEqual(got, map[string][]string{res: {"http"}}) {
		t.Errorf("kept %v", got)
	}
	if c := decide(s.ConfigVersion, false); len(c) > 0 {
		t.Errorf("again: %+v", c)
	}
}

// Old marks are kept only during an upgrade. Otherwise a probe that is changed back must pass again.
func TestMixedVersionsMergeProvenMarks(t *testing.T) {
	for version, want := range map[string][]string{"v1": {"new"}, "v2": {"former", "new"}} {
		s := clustertest.State(t)
		g := s.Policy.Groups[0]
		res := g.Resources[0].Name
		s = clustertest.Apply(t, s, cluster.Proposal{
			Command: cluster.RecordProven{Group: g.Name, Resource: res, Marks: []string{"former"}},
		})
		v := View{Nodes: map[string]Node{
			"n1": {LastSeen: clustertest.Wall, Report: cluster.Report{Version: "v1", ConfigVersion: s.ConfigVersion,
				Groups: map[string]cluster.GroupReport{g.Name: {Proven: map[string][]string{res: {"new"}}}}}},
			"n2": {LastSeen: clustertest.Wall, Report: cluster.Report{Version: version, ConfigVersion: s.ConfigVersion}}}}
		var got []string
		for _, c := range Decide(s.Policy, s, v, clustertest.Wall).Commands {
			if proven, ok := c.Command.(cluster.RecordProven); ok {
				got = append(got, proven.Marks...)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("beside %s the marks become %q, want %q", version, got, want)
		}
	}
}
