package cluster_test

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
)

var (
	assignN1   = cluster.Proposal{Command: cluster.Assign{Group: "web", To: "n1"}}
	releaseN1  = cluster.Proposal{Command: cluster.Release{Group: "web", Epoch: 1, To: "n2"}}
	takeN2     = cluster.Proposal{Command: cluster.Takeover{Group: "web", Epoch: 1, To: "n2"}}
	offlineWeb = cluster.Proposal{Command: cluster.SetGroupAdmin{Group: "web", Offline: true}}
	testIP     = cluster.Proposal{
		Command: cluster.InjectFailure{Group: "web", Epoch: 1, Resource: "ip", Node: "n1"},
		Reason:  cluster.Reason{Evidence: []catalog.Message{catalog.New(catalog.RequestedBy, "user", "anna")}},
	}
	failedWeb = cluster.Proposal{Command: cluster.OrderRestart{Group: "web", Epoch: 1, Node: "n1", Resources: []string{"ip"},
		Recovery: cluster.Recovery{Retries: 3}}}
)

// TestApply checks the preconditions and effects of the commands. want is a prefix of the formatted result.
func TestApply(t *testing.T) {
	policy := func(groups ...cluster.GroupPolicy) *cluster.Policy { return &cluster.Policy{Groups: groups} }
	web := clustertest.Group("web", clustertest.Resource("ip"))
	for name, c := range map[string]struct {
		before []cluster.Proposal
		c      cluster.Proposal
		want   string
		then   func(s cluster.State) bool
	}{
		"an unknown command is refused": {nil, cluster.Proposal{Command: cluster.UnknownCommand{Name: "dance"}},
			"refused: command-unknown", nil},
		"init happens once": {nil, cluster.Proposal{Command: cluster.InitCluster{ID: "x", Cluster: "c"}},
			"stale: already-initialized", nil},
		"a note makes an event": {nil, cluster.Proposal{
			Command: cluster.RecordEvent{},
			Reason:  cluster.Reason{Message: catalog.Quote("x")},
		},
			"applied",
			func(s cluster.State) bool { return s.Events[len(s.Events)-1].Reason.Message.String() == "x" }},
		"a configuration for another version is stale": {nil,
			cluster.Proposal{Command: cluster.ApplyConfig{BaseVersion: 7, Policy: policy(web)}},
			"stale: config-changed", nil},
		"a configuration without policy is refused": {nil, cluster.Proposal{Command: cluster.ApplyConfig{BaseVersion: 1}},
			"refused: command-incomplete", nil},
		"a configuration replaces the policy": {nil, cluster.Proposal{
			Command: cluster.ApplyConfig{BaseVersion: 1, Policy: policy(web, clustertest.Group("x")), Text: "text"},
		}, "applied", func(s cluster.State) bool {
			return s.ConfigVersion == 2 && s.ConfigText == "text" && s.Groups["x"].Phase == cluster.PhaseUnowned
		}},
		"a configuration brings the kernel lease it was resolved to": {nil,
			cluster.Proposal{Command: cluster.ApplyConfig{BaseVersion: 1, Policy: policy(web), LeaseEnforcement: "gate"}}, "applied",
			func(s cluster.State) bool { return s.LeaseEnforcement == "gate" }},
		"a configuration without a kernel lease clears it": {[]cluster.Proposal{{
			Command: cluster.ApplyConfig{BaseVersion: 1, Policy: policy(web), LeaseEnforcement: "gate"},
		}}, cluster.Proposal{Command: cluster.ApplyConfig{BaseVersion: 2, Policy: policy(web)}}, "applied",
			func(s cluster.State) bool { return s.LeaseEnforcement == "" }},
		"a group of priority 0 begins offline": {nil, cluster.Proposal{
			Command: cluster.ApplyConfig{BaseVersion: 1, Policy: policy(web, cluster.GroupPolicy{Name: "x"})},
		}, "applied",
			func(s cluster.State) bool { return s.Groups["x"].Offline }},
		"an owned group cannot be removed": {[]cluster.Proposal{assignN1},
			cluster.Proposal{Command: cluster.ApplyConfig{BaseVersion: 1, Policy: policy()}},
			"refused: removed-group-running", nil},
		"a resource cannot move to a group with another owner": {[]cluster.Proposal{assignN1, {
			Command: cluster.ApplyConfig{BaseVersion: 1, Policy: policy(web, clustertest.Group("x"))},
		}},
			cluster.Proposal{Command: cluster.ApplyConfig{
				BaseVersion: 2,
				Policy:      policy(web, clustertest.Group("x")),
				Colocated:   [][2]string{{"web", "x"}},
			}}, "stale: groups-separated", nil},
		"a removed group leaves its epoch behind": {[]cluster.Proposal{assignN1, releaseN1,
			{Command: cluster.ConfirmRelease{Group: "web", Epoch: 1}}},
			cluster.Proposal{Command: cluster.ApplyConfig{BaseVersion: 1, Policy: policy()}}, "applied",
			func(s cluster.State) bool { return s.RetiredEpochs["web"] == 1 }},
		"a group that comes back goes on from its epoch": {[]cluster.Proposal{assignN1, releaseN1,
			{Command: cluster.ConfirmRelease{Group: "web", Epoch: 1}}, {
				Command: cluster.ApplyConfig{BaseVersion: 1, Policy: policy()},
			}},
			cluster.Proposal{Command: cluster.ApplyConfig{BaseVersion: 2, Policy: policy(web)}}, "applied",
			func(s cluster.State) bool { return s.Groups["web"].Epoch == 1 && len(s.RetiredEpochs) == 0 }},
		"settling ends the wait for former owners": {[]cluster.Proposal{assignN1, takeN2},
			cluster.Proposal{Command: cluster.Settle{Group: "web", Index: 7}}, "applied",
			func(s cluster.State) bool { return s.Groups["web"].TakeoverIndex == 0 }},
		"settling an earlier takeover is stale": {[]cluster.Proposal{assignN1, takeN2},
			cluster.Proposal{Command: cluster.Settle{Group: "web", Index: 6}}, "stale", nil},
		"a probe that passed is kept": {nil, cluster.Proposal{
			Command: cluster.RecordProven{Group: "web", Resource: "ip", Marks: []string{"a"}},
		},
			"applied", func(s cluster.State) bool { return len(s.Groups["web"].Proven["ip"]) == 1 }},
		"once": {[]cluster.Proposal{{Command: cluster.RecordProven{Group: "web", Resource: "ip", Marks: []string{"a"}}}},
			cluster.Proposal{Command: cluster.RecordProven{Group: "web", Resource: "ip", Marks: []string{"a"}}}, "stale", nil},
		"a passed probe of a removed resource is stale": {nil,
			cluster.Proposal{Command: cluster.RecordProven{Group: "web", Resource: "gone", Marks: []string{"a"}}}, "stale", nil},
		"settling without a takeover is stale": {nil, cluster.Proposal{Command: cluster.Settle{Group: "web", Index: 9}},
			"stale", nil},

		"a node without information is refused": {nil, cluster.Proposal{Command: cluster.UpsertNode{Node: "n3"}},
			"refused: command-incomplete", nil},
		"a node of an unknown role is refused": {nil, cluster.Proposal{
			Command: cluster.UpsertNode{Node: "n3", Info: &cluster.NodeState{Role: "king"}},
		},
			"refused: unknown-role", nil},
		"a name belongs to one identity": {nil, cluster.Proposal{
			Command: cluster.UpsertNode{Node: "n1", Info: &cluster.NodeState{ID: "other", Role: cluster.RoleMember}},
		},
			"refused: node-name-in-use", nil},
		"a role cannot change": {nil, cluster.Proposal{
			Command: cluster.UpsertNode{Node: "n1", Info: &cluster.NodeState{ID: "i1", Role: cluster.RoleWitness}},
		},
			"refused: role-change-refused", nil},
		"an update keeps what others decided": {[]cluster.Proposal{{
			Command: cluster.SetNodeAdmin{Node: "n1", Admin: cluster.AdminDrain},
		}},
			cluster.Proposal{Command: cluster.UpsertNode{
				Node: "n1",
				Info: &cluster.NodeState{ID: "i1", Role: cluster.RoleMember,
					Version: "2"},
			}}, "applied",
			func(s cluster.State) bool {
				return s.Nodes["n1"].Admin == cluster.AdminDrain && s.Nodes["n1"].Version == "2"
			}},
		"a removed identity does not come back": {[]cluster.Proposal{{Command: cluster.RemoveNode{Node: "n1"}}},
			cluster.Proposal{Command: cluster.UpsertNode{Node: "n1", Info: &cluster.NodeState{ID: "i1", Role: cluster.RoleMember}}},
			"refused: identity-revoked", nil},
		"the name of a removed node can be reused": {[]cluster.Proposal{{Command: cluster.RemoveNode{Node: "n1"}}},
			cluster.Proposal{
				Command: cluster.UpsertNode{Node: "n1", Info: &cluster.NodeState{ID: "new", Role: cluster.RoleMember}},
			},
			"applied", nil},
		"an owner is not removed": {[]cluster.Proposal{assignN1},
			cluster.Proposal{Command: cluster.RemoveNode{Node: "n1"}},
			"refused: node-owns-group", nil},
		"an owner is removed by force": {[]cluster.Proposal{assignN1},
			cluster.Proposal{Command: cluster.RemoveNode{Node: "n1", Force: true}},
			"applied", func(s cluster.State) bool {
				return s.Groups["web"].Phase == cluster.PhaseUnowned && s.Groups["web"].Epoch == 1 &&
					s.Groups["web"].LastOwner == "n1"
			}},
		"removing an unknown node is stale": {nil, cluster.Proposal{Command: cluster.RemoveNode{Node: "n9"}}, "stale", nil},
		"pausing an unknown node is refused": {nil, cluster.Proposal{
			Command: cluster.SetNodeAdmin{Node: "n9", Admin: cluster.AdminPaused},
		},
			"refused: no-such-node", nil},
		"an unknown node state is refused": {nil, cluster.Proposal{Command: cluster.SetNodeAdmin{Node: "n1", Admin: "tired"}},
			"refused: unknown-node-state", nil},
		"a node is paused": {nil, cluster.Proposal{Command: cluster.SetNodeAdmin{Node: "n1", Admin: cluster.AdminPaused}},
			"applied",
			func(s cluster.State) bool { return s.Nodes["n1"].Admin == cluster.AdminPaused }},
		"a node is seen lost once": {[]cluster.Proposal{{Command: cluster.SetNodeLost{Node: "n1", Lost: true}}},
			cluster.Proposal{Command: cluster.SetNodeLost{Node: "n1", Lost: true}}, "stale", nil},
		"offline for a group that is not there": {nil, cluster.Proposal{Command: cluster.SetGroupAdmin{Group: "x"}},
			"refused: no-such-group", nil},
		"offline for a resource that is not there": {nil,
			cluster.Proposal{Command: cluster.SetGroupAdmin{Group: "web", Resource: "x"}},
			"refused: no-such-resource", nil},
		"a resource goes offline": {nil, cluster.Proposal{
			Command: cluster.SetGroupAdmin{Group: "web", Resource: "ip", Offline: true},
		}, "applied",
			func(s cluster.State) bool { return s.Groups["web"].OfflineResources["ip"] }},
		"a resource that is removed does not come back offline": {[]cluster.Proposal{
			{Command: cluster.SetGroupAdmin{Group: "web", Resource: "ip", Offline: true}},
			{Command: cluster.SetGroupAdmin{Group: "web", Resource: "ip", Node: "n2", Offline: true}},
			{Command: cluster.ApplyConfig{BaseVersion: 1, Policy: policy(clustertest.Group("web"))}}},
			cluster.Proposal{Command: cluster.ApplyConfig{BaseVersion: 2, Policy: policy(web)}}, "applied",
			func(s cluster.State) bool { return !s.Groups["web"].IsResourceOffline("ip", "n2") }},
		"a resource that is kept stays offline": {[]cluster.Proposal{
			{Command: cluster.SetGroupAdmin{Group: "web", Resource: "ip", Node: "n2", Offline: true}}},
			cluster.Proposal{Command: cluster.ApplyConfig{BaseVersion: 1, Policy: policy(web)}}, "applied",
			func(s cluster.State) bool { return s.Groups["web"].IsResourceOffline("ip", "n2") }},
		"online clears failures": {[]cluster.Proposal{assignN1, failedWeb},
			cluster.Proposal{Command: cluster.SetGroupAdmin{Group: "web"}}, "applied",
			func(s cluster.State) bool {
				g := s.Groups["web"]
				return g.Recovery.Retries == 0
			}},

		"assign gives the next epoch": {nil, assignN1, "applied", func(s cluster.State) bool {
			g := s.Groups["web"]
			return g.Phase == cluster.PhaseOwned && g.Owner == "n1" && g.Epoch == 1
		}},
		"assign for an old epoch is stale": {[]cluster.Proposal{assignN1, releaseN1,
			{Command: cluster.ConfirmRelease{Group: "web", Epoch: 1}}},
			assignN1, "stale: epoch-changed", nil},
		"assign of an owned group is stale": {[]cluster.Proposal{assignN1},
			cluster.Proposal{Command: cluster.Assign{Group: "web", Epoch: 1, To: "n2"}}, "stale: phase-changed", nil},
		"assign to a witness is refused": {nil, cluster.Proposal{Command: cluster.Assign{Group: "web", To: "w"}},
			"refused: node-is-witness", nil},
		"assign to an unknown node is refused": {nil, cluster.Proposal{Command: cluster.Assign{Group: "web", To: "n9"}},
			"refused: no-such-node", nil},
		"assign of an offline group is stale": {[]cluster.Proposal{offlineWeb}, assignN1,
			"stale: group-taken-offline", nil},
		"assign of a group that is gone is stale": {nil, cluster.Proposal{Command: cluster.Assign{Group: "x", To: "n1"}},
			"stale: no-such-group", nil},
		"release keeps owner and epoch": {[]cluster.Proposal{assignN1}, releaseN1, "applied", func(s cluster.State) bool {
			g := s.Groups["web"]
			return g.Phase == cluster.PhaseReleasing && g.Owner == "n1" && g.Epoch == 1 && g.MoveTo == "n2"
		}},
		"release of an unowned group is stale": {nil, cluster.Proposal{Command: cluster.Release{Group: "web"}}, "stale",
			nil},
		"release towards a witness is refused": {[]cluster.Proposal{assignN1},
			cluster.Proposal{Command: cluster.Release{Group: "web", Epoch: 1, To: "w"}}, "refused", nil},
		"a restart order is for one node": {[]cluster.Proposal{assignN1, failedWeb}, failedWeb, "applied",
			func(s cluster.State) bool {
				return s.Groups["web"].RestartOrderFor("ip", "n1") == 2 && s.Groups["web"].RestartOrderFor("ip", "n2") == 0
			}},
		"a restart order ends with its epoch": {[]cluster.Proposal{assignN1, failedWeb},
			cluster.Proposal{Command: cluster.Takeover{Group: "web", Epoch: 1, To: "n2"}}, "applied",
			func(s cluster.State) bool { return s.Groups["web"].RestartOrderFor("ip", "n1") == 0 }},
		"a switchover ends the backoff": {[]cluster.Proposal{assignN1, failedWeb},
			cluster.Proposal{Command: cluster.Release{Group: "web", Epoch: 1, To: "n2", Plan: &cluster.Plan{}}}, "applied",
			func(s cluster.State) bool { return s.Groups["web"].Recovery.Retries == 0 }},
		"a failover is counted and marks the node": {[]cluster.Proposal{assignN1},
			cluster.Proposal{Command: cluster.Release{Group: "web", Epoch: 1, Counted: true, Recovery: &cluster.Recovery{Retries: 1}}}, "applied",
			func(s cluster.State) bool {
				g := s.Groups["web"]
				return len(g.Failovers) == 1 && g.Recovery.Retries == 1
			}},
		"released goes to the next owner": {[]cluster.Proposal{assignN1, releaseN1},
			cluster.Proposal{Command: cluster.ConfirmRelease{Group: "web", Epoch: 1, To: "n2"}}, "applied",
			func(s cluster.State) bool {
				g := s.Groups["web"]
				return g.Owner == "n2" && g.Epoch == 2 && g.LastOwner == "n1" && g.MoveTo == ""
			}},
		"released without next owner is unowned": {[]cluster.Proposal{assignN1, releaseN1},
			cluster.Proposal{Command: cluster.ConfirmRelease{Group: "web", Epoch: 1}}, "applied", func(s cluster.State) bool {
				g := s.Groups["web"]
				return g.Phase == cluster.PhaseUnowned && g.Epoch == 1 && g.LastOwner == "n1"
			}},
		"released while wanted offline is unowned": {[]cluster.Proposal{assignN1, releaseN1, offlineWeb},
			cluster.Proposal{Command: cluster.ConfirmRelease{Group: "web", Epoch: 1, To: "n2"}}, "applied",
			func(s cluster.State) bool { return s.Groups["web"].Phase == cluster.PhaseUnowned }},
		"released of an owned group is stale": {[]cluster.Proposal{assignN1},
			cluster.Proposal{Command: cluster.ConfirmRelease{Group: "web", Epoch: 1, To: "n2"}}, "stale", nil},
		"released for an old epoch is stale": {[]cluster.Proposal{assignN1, releaseN1},
			cluster.Proposal{Command: cluster.ConfirmRelease{Group: "web", Epoch: 0, To: "n2"}}, "stale", nil},
		"released to a witness is refused": {[]cluster.Proposal{assignN1, releaseN1},
			cluster.Proposal{Command: cluster.ConfirmRelease{Group: "web", Epoch: 1, To: "w"}}, "refused", nil},
		"takeover from an owner": {[]cluster.Proposal{assignN1},
			cluster.Proposal{Command: cluster.Takeover{Group: "web", Epoch: 1, To: "n2"}},
			"applied", func(s cluster.State) bool { return s.Groups["web"].Owner == "n2" && s.Groups["web"].Epoch == 2 }},
		"takeover by the owner itself is a new epoch": {[]cluster.Proposal{assignN1},
			cluster.Proposal{Command: cluster.Takeover{Group: "web", Epoch: 1, To: "n1"}}, "applied",
			func(s cluster.State) bool { return s.Groups["web"].Owner == "n1" && s.Groups["web"].Epoch == 2 }},
		"takeover while releasing": {[]cluster.Proposal{assignN1, releaseN1},
			cluster.Proposal{Command: cluster.Takeover{Group: "web", Epoch: 1, To: "n2"}}, "applied",
			func(s cluster.State) bool { return s.Groups["web"].Owner == "n2" && s.Groups["web"].MoveTo == "" }},
		"takeover of an unowned group is stale": {nil,
			cluster.Proposal{Command: cluster.Takeover{Group: "web", To: "n2"}}, "stale", nil},
		"takeover for an old epoch is stale": {[]cluster.Proposal{assignN1},
			cluster.Proposal{Command: cluster.Takeover{Group: "web", Epoch: 0, To: "n2"}}, "stale", nil},
		"takeover by a witness is refused": {[]cluster.Proposal{assignN1},
			cluster.Proposal{Command: cluster.Takeover{Group: "web", Epoch: 1, To: "w"}}, "refused", nil},
		"takeover of an offline group leaves it unowned": {[]cluster.Proposal{assignN1, offlineWeb},
			cluster.Proposal{Command: cluster.Takeover{Group: "web", Epoch: 1, To: "n2"}}, "applied",
			func(s cluster.State) bool { return s.Groups["web"].Phase == cluster.PhaseUnowned }},

		"a token without id is refused": {nil, cluster.Proposal{Command: cluster.CreateToken{}}, "refused", nil},
		"a token is used once": {[]cluster.Proposal{{Command: cluster.CreateToken{ID: "t",
			Token: &cluster.Token{Expires: clustertest.Wall.Add(1)}}},
			{Command: cluster.UseToken{ID: "t", Node: "n3"}}},
			cluster.Proposal{Command: cluster.UseToken{ID: "t", Node: "n4"}},
			"refused: token-used", nil},
		"a token expires": {[]cluster.Proposal{{Command: cluster.CreateToken{ID: "t",
			Token: &cluster.Token{Expires: clustertest.Wall}}}},
			cluster.Proposal{Command: cluster.UseToken{ID: "t", Node: "n4"}}, "refused: token-expired", nil},
		"a token of a clock that was ahead": {[]cluster.Proposal{{Command: cluster.CreateToken{ID: "t",
			Token: &cluster.Token{Created: clustertest.Wall.AddDate(1, 0, 0),
				Expires: clustertest.Wall.AddDate(1, 0, 0).Add(time.Hour)}}}},
			cluster.Proposal{Command: cluster.UseToken{ID: "t", Node: "n4"}}, "refused: token-expired", nil},
		"a token of a clock that is ahead a little": {
			[]cluster.Proposal{{Command: cluster.CreateToken{ID: "t",
				Token: &cluster.Token{Created: clustertest.Wall.Add(time.Minute),
					Expires: clustertest.Wall.Add(time.Hour)}}}},
			cluster.Proposal{Command: cluster.UseToken{ID: "t", Node: "n4"}}, "applied", nil},
		"an unknown token is refused": {nil, cluster.Proposal{Command: cluster.UseToken{ID: "t"}},
			"refused: token-unknown", nil},
		"the token of a node that was removed meanwhile is refused": {nil, cluster.Proposal{
			Command: cluster.CreateToken{ID: "t", Token: &cluster.Token{Rejoin: "gone", Role: cluster.RoleWitness}},
		},
			"refused: no-such-node", nil},
		"a removal ends the tokens of that node": {[]cluster.Proposal{{
			Command: cluster.CreateToken{ID: "t", Token: &cluster.Token{Rejoin: "n2", Role: cluster.RoleMember}},
		}},
			cluster.Proposal{Command: cluster.RemoveNode{Node: "n2"}},
			"applied", func(s cluster.State) bool { return len(s.Tokens) == 0 }},
		"expired tokens go with the next, used ones stay": {[]cluster.Proposal{{
			Command: cluster.CreateToken{ID: "t", Token: &cluster.Token{Expires: clustertest.Wall.Add(1)}},
		},
			{Command: cluster.UseToken{ID: "t", Node: "n3"}},
			{Command: cluster.CreateToken{ID: "old", Token: &cluster.Token{Expires: clustertest.Wall}}}},
			cluster.Proposal{Command: cluster.CreateToken{ID: "u", Token: &cluster.Token{Expires: clustertest.Wall.Add(1)}}},
			"applied", func(s cluster.State) bool { return len(s.Tokens) == 2 && s.Tokens["t"].UsedBy == "n3" }},
		"a test names who ordered it": {[]cluster.Proposal{assignN1}, testIP, "applied",
			func(s cluster.State) bool {
				g := s.Groups["web"]
				want := catalog.New(catalog.FailureInjected).With(testIP.Reason.Evidence...)
				return g.InjectedFailureOn("ip", "n1").Why.Equal(want) && g.InjectedFailureOn("ip", "n2").Event == 0
			}},
		"a group without an owner is not tested": {nil, testIP, "stale: epoch-changed", nil},
		"an unknown resource is not tested": {[]cluster.Proposal{assignN1},
			cluster.Proposal{Command: cluster.InjectFailure{Group: "web", Epoch: 1, Resource: "x", Node: "n1"}},
			"refused: no-such-resource", nil},
	} {
		t.Run(name, func(t *testing.T) {
			s := clustertest.State(t)
			for _, b := range c.before {
				s = clustertest.Apply(t, s, b)
			}
			c.c.At = clustertest.Wall
			s.Index++
			seq := s.Seq
			next, res := s.Apply(c.c)
			if got := clustertest.FormatResult(res); !strings.HasPrefix(got, c.want) {
				t.Fatalf("got %q, want %q", got, c.want)
			}
			if !res.Applied && !reflect.DeepEqual(next, s) {
				t.Error("a command that was not applied changed the state")
			}
			if res.Applied && c.c.Kind() != cluster.CmdSettle && c.c.Kind() != cluster.CmdProven && next.Seq != seq+1 {
				t.Errorf("%d events, want one", next.Seq-seq)
			}
			if c.then != nil && !c.then(next) {
				t.Errorf("not as it should be: %+v", next.Groups["web"])
			}
			if err := next.Check(); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestEventsAreBounded(t *testing.T) {
	s := clustertest.State(t)
	for range cluster.MaxEvents + 10 {
		s = clustertest.Apply(t, s, cluster.Proposal{Command: cluster.RecordEvent{}})
	}
	if len(s.Events) != cluster.MaxEvents || s.Events[len(s.Events)-1].Seq != s.Seq {
		t.Errorf("%d events, the newest %d of %d", len(s.Events), s.Events[len(s.Events)-1].Seq, s.Seq)
	}
}

// TestCheckDetectsViolations breaks each invariant once.
func TestCheckDetectsViolations(t *testing.T) {
	good := clustertest.Apply(t, clustertest.State(t), assignN1)
	set := func(f func(g *cluster.GroupState)) cluster.State {
		g := good.Groups["web"]
		f(&g)
		s := good
		s.Groups = map[string]cluster.GroupState{"web": g}
		return s
	}
	lost := good
	lost.Policy = cluster.Policy{}
	extra := good
	extra.Policy.Groups = append([]cluster.GroupPolicy{clustertest.Group("more")}, good.Policy.Groups...)
	gap := good
	gap.Seq++
	for want, s := range map[string]cluster.State{
		"invariant 2: group web is owned with owner":     set(func(g *cluster.GroupState) { g.Owner = "" }),
		"invariant 3: group web: node n9 is not":         set(func(g *cluster.GroupState) { g.Owner = "n9" }),
		"invariant 3: group web: node w is a witness":    set(func(g *cluster.GroupState) { g.Owner = "w" }),
		"invariant 4: group web has no policy":           lost,
		"invariant 4: group more has no state":           extra,
		"invariant 5: event at 0 has seq 1, not 2":       gap,
		"invariant 6: group web is owned with a move to": set(func(g *cluster.GroupState) { g.MoveTo = "n2" }),
	} {
		if err := s.Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	for want, s := range map[string]cluster.State{
		"epoch of group web fell from 1 to 0":                 set(func(g *cluster.GroupState) { g.Epoch = 0 }),
		"group web went from \"n1\" to \"n2\" within epoch 1": set(func(g *cluster.GroupState) { g.Owner = "n2" }),
		"group web went at epoch 1, kept 0":                   {},
	} {
		if err := clustertest.CheckStep(good, s); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
