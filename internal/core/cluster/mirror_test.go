package cluster_test

import (
	"testing"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
)

// declareMirror completes a command so that it mirrors some directories of the group web, and applies it.
func declareMirror(t *testing.T, s cluster.State, c cluster.ApplyConfig, paths ...string) cluster.State {
	t.Helper()
	g := clustertest.Group("web", clustertest.Resource("ip"))
	g.MirroredData = paths
	c.BaseVersion, c.Policy = s.ConfigVersion, &cluster.Policy{Groups: []cluster.GroupPolicy{g}}
	return clustertest.Apply(t, s, cluster.Proposal{Command: c})
}

// permitted returns a state in which n1 may write to /a, and the record with which it has claimed the epoch.
func permitted(t *testing.T) (cluster.State, cluster.MirrorRecord) {
	s := declareMirror(t, clustertest.State(t), cluster.ApplyConfig{}, "/a")
	claim := cluster.MirrorRecord{Cluster: s.ID, Declaration: s.Index, Kind: cluster.CopyComplete, Position: cluster.MirrorPosition{Stamp: 7}, Claim: 1}
	s = clustertest.Apply(t, s, cluster.Proposal{Command: cluster.Assign{Group: "web", To: "n1"}})
	permit := cluster.PermitWrites{Group: "web", Epoch: 1, BootID: "b", Records: map[string]cluster.MirrorRecord{"/a": claim}}
	return clustertest.Apply(t, s, cluster.Proposal{Command: permit}), claim
}

func TestMirrorPermitTurnsOnlyTheCheckedRecordIntoAHead(t *testing.T) {
	s, claim := permitted(t)
	reverted, foreign := claim, claim
	reverted.Position.Stamp, foreign.Cluster = 3, "other"
	for _, c := range []struct {
		node   string
		stored cluster.MirrorRecord
		want   cluster.CopyKind
	}{{"n1", claim, cluster.CopyHead}, {"n2", claim, cluster.CopyComplete}, {"n1", reverted, cluster.CopyComplete}, {"n1", foreign, ""}} {
		if got := s.ReadMirrorRecord("web", "/a", c.node, c.stored); got.Kind != c.want {
			t.Errorf("%+v on %s is read as %+v", c.stored, c.node, got)
		}
	}
	if gs := s.Groups["web"]; !gs.HasMirrorPermit("n1", "b") || gs.HasMirrorPermit("n1", "next") {
		t.Errorf("the permit %+v must last for exactly one boot", gs.Mirror.Permit)
	}
}

func TestMirrorIsDeclaredAgainOnlyByAnAdministrator(t *testing.T) {
	s, claim := permitted(t)
	apply := func(c cluster.Command) cluster.State { return clustertest.Apply(t, s, cluster.Proposal{Command: c}) }
	for name, c := range map[string]struct {
		next   cluster.State
		source string // empty if the records still count
	}{
		"another directory":         {declareMirror(t, s, cluster.ApplyConfig{}, "/a", "/b"), ""},
		"removed and added":         {declareMirror(t, declareMirror(t, s, cluster.ApplyConfig{}), cluster.ApplyConfig{}, "/a"), "n1"},
		"data loss":                 {apply(cluster.AcceptCopy{Group: "web", Epoch: 1, Node: "n2", Paths: []string{"/a"}}), "n2"},
		"forced with a copy":        {apply(cluster.ForceQuorum{Node: "n2", Incarnation: "x", CompleteCopies: []string{"/a"}}), "n2"},
		"forced without a copy":     {apply(cluster.ForceQuorum{Node: "n2", Incarnation: "x"}), ""},
		"--from for a declared one": {declareMirror(t, s, cluster.ApplyConfig{MirrorSources: map[string]string{"/a": "n2"}}, "/a"), ""},
	} {
		gs := c.next.Groups["web"]
		counts := c.next.ReadMirrorRecord("web", "/a", "n1", claim).IsComplete()
		if counts != (c.source == "") || counts != gs.Mirror.Directories["/a"].IsSeeded || !counts && gs.MirrorSource("/a") != c.source {
			t.Errorf("%s: %+v", name, gs.Mirror)
		}

		// A permit that was decided before must not seed the new declaration.
		_, res := c.next.Apply(cluster.Proposal{Command: cluster.PermitWrites{Group: "web", Epoch: 1, Records: map[string]cluster.MirrorRecord{"/a": claim}}})
		if res.Applied && !counts {
			t.Errorf("%s: an outdated permit is applied", name)
		}
	}
}

func TestMirrorOfARestoredClusterNeedsARunningService(t *testing.T) {
	empty := clustertest.Apply(t, clustertest.State(t), cluster.Proposal{Command: cluster.ApplyConfig{BaseVersion: 1, Policy: &cluster.Policy{}}})
	for _, running := range [][]string{nil, {"n2"}} {
		s := declareMirror(t, empty, cluster.ApplyConfig{Restore: &cluster.Restoration{}, FoundRunningOn: map[string][]string{"web": running}}, "/a")
		gs := s.Groups["web"]
		if isAdopted := !gs.Mirror.Directories["/a"].IsSeeded; isAdopted != (running != nil) || isAdopted && gs.MirrorSource("/a") != "n2" {
			t.Errorf("with the service on %q: %+v", running, gs.Mirror)
		}
	}
}
