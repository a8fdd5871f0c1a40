package main

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/identity"
	"hacluster/raft"
)

// fiveNodeSurvivors returns the files of n1 and the reports of its four peers.
func survivors() (remains, []heard) {
	r := remains{id: identity.Identity{Cluster: "prod", Name: "n1"},
		found: raft.Found{Position: raft.Position{Term: 4, Index: 90, Applied: 88}}}
	r.found.State = cluster.State{Nodes: map[string]cluster.NodeState{},
		Groups: map[string]cluster.GroupState{"web": {Owner: "n3", Phase: cluster.PhaseOwned}}}
	var others []heard
	for _, name := range []string{"n1", "n2", "n3", "n4", "n5"} {
		r.found.Servers = append(r.found.Servers, raft.Server{Name: name, Voter: true})
		r.found.State.Nodes[name] = cluster.NodeState{ID: name}
		if name != "n1" {
			others = append(others, heard{Name: name, Voter: true, Err: errors.New("does not answer")})
		}
	}
	others[0] = heard{Name: "n2", Voter: true, At: "n2:7400",
		Status: &standing{Log: &api.LogPosition{Term: 4, Index: 89, Applied: 88}}}
	return r, others
}

func TestForceAsksWhatACarefulColleagueWouldAsk(t *testing.T) {
	for _, tc := range []struct {
		name, lost, typed, want string
		change                  func(*forceVerb, []heard)
	}{
		{name: "all is well considered", lost: "n3,n4,n5", typed: "yes\nyes\nprod\n"},
		{name: "for a script", lost: "n3,n4,n5", change: func(v *forceVerb, _ []heard) { v.Sure = true }},
		{name: "not sure that they are off", lost: "n3,n4,n5", typed: "no\n", want: "nothing was changed"},
		{name: "not sure that the groups are down", lost: "n3,n4,n5", typed: "yes\nperhaps\n", want: "nothing was changed"},
		{name: "another cluster", lost: "n3,n4,n5", typed: "yes\nyes\ntest\n", want: "nothing was changed"},
		{name: "a lost node answers", lost: "n2,n3,n4,n5", want: "n2 is not gone"},
		{name: "something answers at a lost node's address", lost: "n3,n4,n5", want: "n5 is not gone",
			change: func(_ *forceVerb, o []heard) { o[3].At = "n5:7400" }},
		{name: "a node is forgotten", lost: "n3,n4", want: "n5 is not named as lost"},
		{name: "another survivor has a longer log", lost: "n3,n4,n5", want: "n2 knows more",
			change: func(_ *forceVerb, o []heard) { o[0].Status.Log.Index = 91 }},
		{name: "another survivor has a later term", lost: "n3,n4,n5", want: "n2 knows more",
			change: func(_ *forceVerb, o []heard) { o[0].Status.Log = &api.LogPosition{Term: 5, Index: 3} }},
		{name: "one without a vote has a longer log", lost: "n3,n4,n5", want: "n2 knows more",
			change: func(_ *forceVerb, o []heard) { o[0].Status.Log.Index, o[0].Voter = 91, false }},
		{name: "and that is accepted", lost: "n3,n4,n5", typed: "yes\nyes\nprod\n",
			change: func(v *forceVerb, o []heard) { o[0].Status.Log.Index, v.Behind = 91, true }},
		{name: "a majority is there", lost: "n4,n5", want: "nothing is to be forced",
			change: func(_ *forceVerb, o []heard) { o[1] = o[0]; o[1].Name = "n3" }},
		{name: "somebody leads", lost: "n3,n4,n5", want: "n4 leads",
			change: func(_ *forceVerb, o []heard) { o[0].Status.Leader = "n4" }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			d := lone()
			e := d.env()
			e.In, e.Asks = strings.NewReader(tc.typed), true
			r, others := survivors()
			v := &forceVerb{env: e, Lost: names(tc.lost)}
			if tc.change != nil {
				tc.change(v, others)
			}
			err := v.needed(r, others)
			if err == nil {
				err = v.checkLost(r, others)
			}
			if err == nil {
				err = v.newest(r, others)
			}
			if err == nil {
				err = v.confirm(bounded(t), e.asker(), r)
			}
			if tc.want == "" && err != nil || tc.want != "" && (err == nil || !strings.Contains(err.Error(), tc.want)) {
				t.Fatalf("got %v, want %q\n%s", err, tc.want, d.Out)
			}
			if tc.typed == "yes\nyes\nprod\n" && !strings.Contains(d.Out.String(), "web (on n3)") {
				t.Errorf("the groups of lost nodes are not named:\n%s", d.Out)
			}
		})
	}
}

func TestForceShowsWhatTheNodesHave(t *testing.T) {
	d := lone()
	r, others := survivors()
	r.found.State.Events = []cluster.Event{{Time: noon, Reason: cluster.Reason{Text: "the lease of n3 has expired"}}}
	others[3].At = "n5:7400"
	(&forceVerb{env: d.env()}).show(r, others)
	golden(t, "quorum-force", d.Out.String())
}

func TestForceNeedsAStateThatKnowsThisNode(t *testing.T) {
	for _, c := range []struct {
		id            string
		votes, behind bool
		ok            bool
	}{{"n1", true, false, true}, {"n1", false, false, false}, {"n1", false, true, true}, {"rejoined", true, true, false}} {
		r, _ := survivors()
		r.id.NodeID, r.found.Servers[0].Voter = c.id, c.votes
		if err := (&forceVerb{Behind: c.behind}).current(r); (err == nil) != c.ok {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// The saved peer list may be newer than the log, and no node can send the missing entries anymore.
func TestAForcedNodeWaitsForNoEntry(t *testing.T) {
	r := remains{id: identity.Identity{Cluster: "prod", Name: "n1"}}
	r.node.DataDir = t.TempDir()
	dir, nodes := r.node.DataDir, map[string]cluster.NodeState{"n1": {ID: "n1", Role: cluster.RoleMember}}
	admission := cluster.Proposal{Command: cluster.UpsertNode{Node: "n1", Info: new(nodes["n1"])}}
	err := errors.Join(raft.Bootstrap(dir, "n1"), raft.Recover(dir, filepath.Join(dir, "empty"), "n1", admission),
		identity.SavePeers(dir, identity.Peers{Index: 90, Nodes: nodes}))
	if err != nil {
		t.Fatal(err)
	}
	if r.found, err = raft.Look(dir); err != nil {
		t.Fatal(err)
	}
	if _, err := (&forceVerb{env: lone().env()}).force(r); err != nil {
		t.Fatal(err)
	}
	found, err := raft.Look(dir)
	kept, unread := identity.LoadPeers(dir)
	if err := errors.Join(err, unread); err != nil || kept.Index > found.State.Index || len(kept.Nodes) != 1 {
		t.Errorf("the state is of entry %d, and the node keeps %+v: %v", found.State.Index, kept, err)
	}
}

// A compromised witness could register a survivor's SSH port as its address and so never appear to be lost.
func TestOnlyItsCertificateShowsThatAWitnessIsThere(t *testing.T) {
	f := found(t)
	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	other := web.Listener.Addr().String()
	for _, c := range []struct {
		name, node, addr string
		witness, refuses bool
		there, tells     bool
	}{
		{name: "a witness", node: "n1", addr: f.addr, witness: true, there: true, tells: true},
		{name: "a witness that refuses this node", node: "n1", addr: f.addr, witness: true, refuses: true, there: true},
		{name: "another program for a witness", node: "n3", addr: other, witness: true},
		{name: "another node for a witness", node: "n3", addr: f.addr, witness: true},
		{name: "another program for a member", node: "n2", addr: other, there: true},
		{name: "another node for a member", node: "n2", addr: f.addr, there: true},
	} {
		f.refuses.Store(c.refuses)
		h := heard{Name: c.node, Witness: c.witness}
		h.hear(bounded(t), f.cred, c.addr)
		if (h.At != "") != c.there || (h.Status != nil) != c.tells {
			t.Errorf("%s: %+v", c.name, h)
		}
	}
}
