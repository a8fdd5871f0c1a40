package main

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/lifecycle"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/pki"
	"hacluster/raft"
)

// fiveNodeSurvivors returns the files of n1 and the reports of its four peers.
func fiveNodeSurvivors() (lifecycle.StoppedNode, []lifecycle.Peer) {
	r := lifecycle.StoppedNode{Identity: identity.Identity{Cluster: "prod", Name: "n1"},
		Store: raft.DiskState{Position: raft.Position{Term: 4, Index: 90, Applied: 88}}}
	r.Store.State = cluster.State{Nodes: map[string]cluster.NodeState{},
		Groups: map[string]cluster.GroupState{"web": {Owner: "n3", Phase: cluster.PhaseOwned}}}
	var others []lifecycle.Peer
	for _, name := range []string{"n1", "n2", "n3", "n4", "n5"} {
		r.Store.Servers = append(r.Store.Servers, raft.Server{Name: name, Voter: true})
		r.Store.State.Nodes[name] = cluster.NodeState{ID: name}
		if name != "n1" {
			others = append(others, lifecycle.Peer{Name: name, Voter: true, Err: errors.New("does not answer")})
		}
	}
	others[0] = lifecycle.Peer{Name: "n2", Voter: true, LiveAddress: "n2:7400",
		Status: &lifecycle.PeerStatus{Log: &api.LogPosition{Term: 4, Index: 89, Applied: 88}}}
	return r, others
}

func TestForceQuorumChecksAndPrompts(t *testing.T) {
	for _, tc := range []struct {
		name, lost, typed, want string
		change                  func(*forceQuorumCmd, []lifecycle.Peer)
	}{
		{name: "all is well considered", lost: "n3,n4,n5", typed: "yes\nyes\nprod\n"},
		{name: "for a script", lost: "n3,n4,n5", change: func(v *forceQuorumCmd, _ []lifecycle.Peer) { v.SkipPrompts = true }},
		{name: "not sure that they are off", lost: "n3,n4,n5", typed: "no\n", want: "nothing was changed"},
		{name: "not sure that the groups are down", lost: "n3,n4,n5", typed: "yes\nperhaps\n", want: "nothing was changed"},
		{name: "another cluster", lost: "n3,n4,n5", typed: "yes\nyes\ntest\n", want: "nothing was changed"},
		{name: "a lost node answers", lost: "n2,n3,n4,n5", want: "cannot declare n2 lost"},
		{name: "something answers at a lost node's address", lost: "n3,n4,n5", want: "cannot declare n5 lost",
			change: func(_ *forceQuorumCmd, o []lifecycle.Peer) { o[3].LiveAddress = "n5:7400" }},
		{name: "a node is forgotten", lost: "n3,n4", want: "n5 is not listed as lost"},
		{name: "another survivor has a longer log", lost: "n3,n4,n5", want: "n2 has newer cluster state",
			change: func(_ *forceQuorumCmd, o []lifecycle.Peer) { o[0].Status.Log.Index = 91 }},
		{name: "another survivor has a later term", lost: "n3,n4,n5", want: "n2 has newer cluster state",
			change: func(_ *forceQuorumCmd, o []lifecycle.Peer) { o[0].Status.Log = &api.LogPosition{Term: 5, Index: 3} }},
		{name: "one without a vote has a longer log", lost: "n3,n4,n5", want: "n2 has newer cluster state",
			change: func(_ *forceQuorumCmd, o []lifecycle.Peer) { o[0].Status.Log.Index, o[0].Voter = 91, false }},
		{name: "and that is accepted", lost: "n3,n4,n5", typed: "yes\nyes\nprod\n",
			change: func(v *forceQuorumCmd, o []lifecycle.Peer) { o[0].Status.Log.Index, v.AllowStale = 91, true }},
		{name: "a majority is there", lost: "n4,n5", want: "no need to force quorum",
			change: func(_ *forceQuorumCmd, o []lifecycle.Peer) { o[1] = o[0]; o[1].Name = "n3" }},
		{name: "somebody leads", lost: "n3,n4,n5", want: "n4 is the leader",
			change: func(_ *forceQuorumCmd, o []lifecycle.Peer) { o[0].Status.Leader = "n4" }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			d := newFixtureWithoutAgent()
			e := d.env()
			e.In, e.Interactive = strings.NewReader(tc.typed), true
			r, others := fiveNodeSurvivors()
			v := &forceQuorumCmd{env: e, Lost: parseNameList(tc.lost)}
			if tc.change != nil {
				tc.change(v, others)
			}
			err := v.confirmSurvey(testContext(t), lifecycle.Survey{Node: r, Peers: others, AllowStale: v.AllowStale})
			if tc.want == "" && err != nil || tc.want != "" && (err == nil || !strings.Contains(err.Error(), tc.want)) {
				t.Fatalf("got %v, want %q\n%s", err, tc.want, d.Out)
			}
			if tc.typed == "yes\nyes\nprod\n" && !strings.Contains(d.Out.String(), "web (on n3)") {
				t.Errorf("the groups of lost nodes are not named:\n%s", d.Out)
			}
		})
	}
}

func TestForceQuorumWithWitnessStore(t *testing.T) {
	for _, c := range []struct {
		name, typed, wantError string
		hasPartner, yes        bool
	}{
		{name: "alone", typed: "prod\n"},
		{name: "alone in a script", yes: true},
		{name: "alone and not confirmed", typed: "no\n", wantError: "nothing was changed"},
		{name: "with a lost partner", hasPartner: true, typed: "n2\nyes\nprod\n"},
		{name: "a script must name the partner", hasPartner: true, yes: true, wantError: "--yes requires --lost"},
	} {
		t.Run(c.name, func(t *testing.T) {
			store := cluster.WitnessStore{ID: "s1"}
			local := lifecycle.StoppedNode{Identity: identity.Identity{Cluster: "prod", Name: "n1", NodeID: "n1"}, Credentials: new(pki.Credentials)}
			local.Store.State = cluster.State{Nodes: map[string]cluster.NodeState{"n1": {ID: "n1"}}, WitnessStore: &store}
			local.Store.Servers = []raft.Server{{Name: "n1", Voter: true}, {Name: store.Voter(), Voter: true}}
			if c.hasPartner {
				local.Store.State.Nodes["n2"] = cluster.NodeState{ID: "n2"}
				local.Store.Servers = append(local.Store.Servers, raft.Server{Name: "n2", Voter: true})
			}
			d := newFixtureWithoutAgent()
			cmd := &forceQuorumCmd{env: d.env(), SkipPrompts: c.yes}
			cmd.env.In, cmd.env.Interactive = strings.NewReader(c.typed), true
			survey, err := lifecycle.SurveyCluster(testContext(t), local, false)
			if err != nil {
				t.Fatal(err)
			}
			err = cmd.confirmSurvey(testContext(t), survey)
			if (err == nil) != (c.wantError == "") || err != nil && !strings.Contains(err.Error(), c.wantError) {
				t.Fatalf("got %v, want %q\n%s", err, c.wantError, d.Out)
			}
			if err := cmd.printNextSteps(testContext(t), local, "/DIR", false); err != nil {
				t.Fatal(err)
			}
			if strings.Contains(d.Out.String()+d.Err.String(), store.Voter()) {
				t.Errorf("the witness store is listed as a node:\n%s%s", d.Out, d.Err)
			}
			if c.name == "alone" {
				checkGolden(t, "quorum-force-alone", d.Out.String()+d.Err.String())
			}
		})
	}
}

func TestForceQuorumShowsLogPositions(t *testing.T) {
	d := newFixtureWithoutAgent()
	r, others := fiveNodeSurvivors()
	r.Store.State.Events = []cluster.Event{{Time: noon, Reason: cluster.Reason{Message: catalog.Quote("the lease of n3 has expired")}}}
	others[3].LiveAddress = "n5:7400"
	(&forceQuorumCmd{env: d.env()}).printNodeLogs(r, others)
	checkGolden(t, "quorum-force", d.Out.String())
}

func TestForceQuorumRequiresNodeInState(t *testing.T) {
	for _, c := range []struct {
		id            string
		votes, behind bool
		ok            bool
	}{{"n1", true, false, true}, {"n1", false, false, false}, {"n1", false, true, true}, {"rejoined", true, true, false}} {
		r, _ := fiveNodeSurvivors()
		r.Identity.NodeID, r.Store.Servers[0].Voter = c.id, c.votes
		r.Credentials = new(pki.Credentials)
		if _, err := lifecycle.SurveyCluster(t.Context(), r, c.behind); (err == nil) != c.ok {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// A compromised witness could register a survivor's SSH port as its address and so never appear to be lost.
func TestWitnessIsLiveOnlyWithCertificate(t *testing.T) {
	f := startFirstNode(t)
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
		peer := cluster.NodeState{Role: cluster.RoleMember, Addresses: []string{c.addr}}
		if c.witness {
			peer.Role = cluster.RoleWitness
		}
		local := lifecycle.StoppedNode{Identity: identity.Identity{Name: "survivor"}, Credentials: f.cred}
		local.Store.State.Nodes = map[string]cluster.NodeState{c.node: peer}
		survey, err := lifecycle.SurveyCluster(testContext(t), local, true)
		if err != nil {
			t.Fatal(err)
		}
		h := survey.Peers[0]
		if (h.LiveAddress != "") != c.there || (h.Status != nil) != c.tells {
			t.Errorf("%s: %+v", c.name, h)
		}
	}
}

func TestInterruptedForceQuorumCommitsNothing(t *testing.T) {
	local, _ := fiveNodeSurvivors()
	local.Identity.NodeID, local.Credentials, local.Config.DataDir = "n1", new(pki.Credentials), t.TempDir()
	cmd := &forceQuorumCmd{env: newFixtureWithoutAgent().env(), Lost: []string{"n2", "n3", "n4", "n5"}}
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	if err := cmd.commit(ctx, local); !errors.Is(err, errNoAnswer) {
		t.Errorf("got %v", err)
	}
}
