package scheduler

import (
	"testing"

	"hacluster/internal/cluster"
)

// A renamed group keeps its owner and its administrative state (L1).
func TestRenamedGroupKeepsOwner(t *testing.T) {
	w := newFakeCluster(t)
	w.play("nodes n1 n2\ngroup web hot\nresource web tomcat every-node\nresource web ip address after=tomcat\nconfig\n" +
		"run 1s\nmove web n2\nrun 1s\noffline web tomcat")
	before := w.state.Groups["web"]
	p := w.policy
	g := p.Groups[0]
	g.Name, g.Resources = "www", []cluster.ResourcePolicy{g.Resources[0], g.Resources[1]}
	g.Resources[0].Name = "app"
	p.Groups = []cluster.GroupPolicy{g}
	w.mustApply(cluster.Proposal{Command: cluster.ApplyConfig{
		Policy:      &p,
		BaseVersion: w.state.ConfigVersion,
		Renames: []cluster.Rename{{Group: "web", To: "www"},
			{Group: "www", Resource: "tomcat", To: "app"}},
	}})
	after := w.state.Groups["www"]
	if after.Owner != "n2" || after.Phase != cluster.PhaseOwned || after.Epoch != before.Epoch {
		t.Errorf("was %+v, is %+v", before, after)
	}
	if !after.OfflineResources["app"] || after.OfflineResources["tomcat"] {
		t.Errorf("what an administrator took offline: %v", after.OfflineResources)
	}
}

func TestRenamedGroupDoesNotReuseEpochs(t *testing.T) {
	w := newFakeCluster(t)
	w.play("nodes n1 n2\ngroup web\nresource web ip address\nconfig\nrun 1s")
	w.state.RetiredEpochs = map[string]uint64{"www": 7}
	p := w.policy
	g := p.Groups[0]
	g.Name = "www"
	p.Groups = []cluster.GroupPolicy{g}
	w.mustApply(cluster.Proposal{Command: cluster.ApplyConfig{
		Policy:      &p,
		BaseVersion: w.state.ConfigVersion,
		Renames:     []cluster.Rename{{Group: "web", To: "www"}},
	}})
	if g := w.state.Groups["www"]; g.Epoch != 8 || g.Owner != "n1" {
		t.Errorf("%+v", g)
	}
}
