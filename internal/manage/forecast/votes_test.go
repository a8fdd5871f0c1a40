package forecast

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
)

func TestOnlyVoteFollowsTheOwner(t *testing.T) {
	c := testCluster(t)
	delete(c.State.Nodes, "w")
	c.State = c.State.SetVoters(lease.Voters{Index: c.State.Index, Names: []string{"n2"}})
	if r := play(t, c, "n2 is drained", "after 1m n2 dies"); r.outcome("db").Down || r.outcome("db").Owner != "n1" {
		t.Errorf("the loss of the previous only voter stops the service:\n%s", r)
	}
}

// clusterWithNodes returns the test cluster with the default timing. keys holds the lines of cluster.toml that list
// the nodes and the witnesses.
func clusterWithNodes(t *testing.T, keys string) Cluster {
	t.Helper()
	text := `name = "idm"` + "\n" + keys + "\n" + testConfig[strings.Index(testConfig, "[[group]]"):]
	c, err := config.ParseCluster("cluster.toml", []byte(text), config.Environment{LeaseEnforcement: lease.Filter})
	if err != nil {
		t.Fatal(err)
	}
	return FromConfig(c, time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC))
}

func (r Result) hasNote(code catalog.Code) bool {
	return slices.ContainsFunc(r.Notes, func(m catalog.Message) bool { return m.Code == code })
}

func TestFileWithoutWitnessHasNoFailover(t *testing.T) {
	// Group db comes first by name, so its owner n2 is the only voter.
	c := clusterWithNodes(t, `nodes = ["n1", "n2"]`)
	if r := play(t, c, "n2 dies"); !r.outcome("db").Down || !r.hasNote(catalog.ForecastAssumesNoWitness) {
		t.Errorf("the only voter dies:\n%s", r)
	}
	if r := play(t, c, "n1 dies"); r.outcome("db").Outage != 0 || r.outcome("web").Owner != "n2" {
		t.Errorf("the member without a vote dies:\n%s", r)
	}
	c = clusterWithNodes(t, `nodes = ["n1", "n2"]`+"\ndynamic_quorum = false")
	if r := play(t, c, "n1 dies"); !r.outcome("db").Down || !r.outcome("web").Down {
		t.Errorf("one of two voters dies:\n%s", r)
	}
	if r := play(t, clusterWithNodes(t, ""), "n2 dies"); r.outcome("db").Down || !r.hasNote(catalog.ForecastAssumesWitness) {
		t.Errorf("the file lists no nodes:\n%s", r)
	}
}

// clusterWithStore returns two members with a witness store. n1 owns web, and n2 owns db.
func clusterWithStore(t *testing.T) Cluster {
	c := clusterWithNodes(t, `nodes = ["n1", "n2"]`)
	c.Assumptions = nil
	c.State.WitnessStore = &cluster.WitnessStore{ID: "s", Location: cluster.WitnessLocation{Path: "/mnt/witness"}}
	c.State = c.State.SetVoters(lease.Voters{Index: c.State.Index, Names: []string{"n1", "n2", c.State.WitnessStore.Voter()}})
	return c
}

func TestWitnessStore(t *testing.T) {
	withNode := play(t, clusterWithNodes(t, ""), "n1 dies").outcome("web").Outage
	for _, c := range []struct {
		events    string
		wantOwner string // of web; "" if the group is down
		wantNote  catalog.Code
	}{
		{"n1 dies", "n2", ""},
		{"n1 loses its cable", "n2", ""},
		{"n2 dies", "n1", ""},
		{"n2 dies, after 1m n2 returns, after 1m n1 dies", "n2", ""},
		{"n2 dies, after 1m n2 returns, after 5s n1 dies", "", catalog.QuorumWitnessVoteHeld},
		{"n2 dies, after 1m n1 dies, after 1m n1 returns", "n1", ""},
	} {
		r := play(t, clusterWithStore(t), c.events)
		web := r.outcome("web")
		owner := cmp.Or(web.Owner, "n1")
		if web.Down {
			owner = ""
		}
		if owner != c.wantOwner || c.wantNote != "" && !r.hasNote(c.wantNote) {
			t.Errorf("%s: web runs on %q, want %q and the note %q:\n%s", c.events, owner, c.wantOwner, c.wantNote, r)
		}
		if owner == "n2" && web.Outage > withNode+2*time.Second {
			t.Errorf("%s: an outage of %s, and %s with a witness node:\n%s", c.events, web.Outage, withNode, r)
		}
	}
}

func TestForecastStartsWithReportedWitnessStore(t *testing.T) {
	sim := newSimulation(clusterWithStore(t))
	sim.runUntil(time.Minute)
	for _, c := range []struct {
		name     string
		change   func(n1, n2 *api.NodeView)
		wantNote catalog.Code // "" if web fails over
	}{
		{"healthy", func(_, _ *api.NodeView) {}, ""},
		{"store unreachable", func(_, n2 *api.NodeView) { n2.Report.Witness.Reachable = false }, catalog.QuorumWitnessStoreMissing},
		{"holder down", func(n1, n2 *api.NodeView) { n1.LastSeen, n2.Report.Witness.Holder = time.Hour, "n1" },
			catalog.QuorumWitnessVoteHeld},
	} {
		running := sim.initial
		n1, n2 := api.NodeView{Report: sim.nodes["n1"].agent.report}, api.NodeView{Report: sim.nodes["n2"].agent.report}
		c.change(&n1, &n2)
		running.State, running.Nodes = sim.committed, map[string]api.NodeView{"n1": n1, "n2": n2}
		r := play(t, running, "n1 dies")
		if r.outcome("web").Down != (c.wantNote != "") || c.wantNote != "" && !r.hasNote(c.wantNote) {
			t.Errorf("%s: want the note %q:\n%s", c.name, c.wantNote, r)
		}
	}
}
