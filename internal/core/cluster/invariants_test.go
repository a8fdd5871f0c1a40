package cluster_test

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
)

// drawProposal draws a proposal that is often valid: most names exist, and the epoch is usually the current one.
func drawProposal(t *rapid.T, s cluster.State, now time.Time) cluster.Proposal {
	pick := func(label string, from ...string) string { return rapid.SampledFrom(from).Draw(t, label) }
	pickNode := func(label string) string { return pick(label, "n1", "n2", "n3", "w", "") }
	flip := func(label string) bool { return rapid.Bool().Draw(t, label) }
	rarely := func(label string) bool { return rapid.IntRange(0, 3).Draw(t, label) == 0 }

	group := pick("group", "a", "b", "gone")
	resource := pick("resource", "", "", "ip", "x")
	node := pickNode("node")
	id := pick("id", "t1", "t2")
	admin := cluster.Admin(pick("admin", "up", "paused", "drain", "odd"))
	epoch := s.Groups[group].Epoch
	if rarely("old epoch") && epoch > 0 {
		epoch--
	}
	var plan *cluster.Plan
	if flip("plan") {
		plan = &cluster.Plan{To: pickNode("to"), PinUntil: now.Add(time.Hour)}
		if flip("scheduled") {
			plan.At = clustertest.Wall
		}
	}
	var policy cluster.Policy
	for _, name := range []string{"a", "b"} {
		if !rarely("remove group") {
			policy.Groups = append(policy.Groups, clustertest.Group(name, clustertest.Resource("ip")))
		}
	}
	info := &cluster.NodeState{ID: node + pick("identity", "", "-new"), Role: cluster.RoleMember}
	if node == "w" {
		info.Role = cluster.RoleWitness
	}

	frequent := []cluster.Command{
		cluster.Assign{Group: group, Epoch: epoch, To: node, Plan: plan},
		cluster.Release{Group: group, Epoch: epoch, To: node, Plan: plan,
			Counted: flip("counted"), Trial: cluster.Trial{From: pickNode("from")}},
		cluster.ConfirmRelease{Group: group, Epoch: epoch, To: node},
		cluster.SetPlan{Group: group, Node: node, Plan: plan},
	}
	others := []cluster.Command{
		cluster.ApplyConfig{BaseVersion: s.ConfigVersion, Policy: &policy},
		cluster.UpsertNode{Node: node, Info: info},
		cluster.RemoveNode{Node: node, Force: flip("force removal")},
		cluster.ReplaceNode{Node: node, OldID: s.Nodes[node].ID, Info: info},
		cluster.SetNodeAdmin{Node: node, Admin: admin, Force: flip("force drain")},
		cluster.SetGroupAdmin{Group: group, Resource: resource, Node: node, Offline: flip("offline")},
		cluster.Kill{Group: group, Epoch: epoch},
		cluster.Takeover{Group: group, Epoch: epoch, To: node},
		cluster.RecordRecovery{Group: group, Epoch: epoch, Recovery: cluster.Recovery{Since: now, HasRun: true}},
		cluster.OrderRestart{Group: group, Epoch: epoch, Node: pickNode("restart on"), Resources: []string{resource}},
		cluster.SetNodeLost{Node: node, Lost: flip("lost")},
		cluster.CreateToken{ID: id, Token: &cluster.Token{Expires: now.Add(time.Minute)}},
		cluster.UseToken{ID: id, Node: node},
		cluster.RevokeToken{ID: id},
		cluster.Settle{Group: group, Index: s.Index},
		cluster.RecordProven{Group: group, Resource: resource},
		cluster.InjectFailure{Group: group, Epoch: epoch, Resource: resource, Node: node},
		cluster.ResolvePlan{Group: group, Node: node, Plan: plan},
		cluster.RecordEvent{Group: group, Resource: resource, Node: node},
		cluster.InitCluster{ID: id},
		cluster.UpsertUser{Name: id, User: &cluster.User{ID: "k", Role: "viewer"}},
		cluster.RemoveUser{Name: id},
		cluster.UnknownCommand{Name: "unknown"},
	}
	commands := slices.Concat(others, frequent, frequent)
	p := cluster.Proposal{Command: rapid.SampledFrom(commands).Draw(t, "command"), At: now}
	if flip("move") {
		p.Reason.Rule = cluster.RuleMove
	}
	return p
}

// TestRandomCommandsKeepInvariants applies random commands: the invariants hold after each, epochs never fall, the
// result depends on nothing but state and command, and the receiver is never changed.
func TestRandomCommandsKeepInvariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var s cluster.State
		highest := map[string]uint64{}
		now := clustertest.Wall
		for range rapid.IntRange(1, 60).Draw(t, "commands") {
			now = now.Add(time.Duration(rapid.IntRange(0, 100).Draw(t, "pass")) * time.Second)
			c := drawProposal(t, s, now)
			s.Index++
			before, err := json.Marshal(s)
			if err != nil {
				t.Fatal(err)
			}
			next, res := s.Apply(c)
			again, resAgain := s.Apply(c)
			if !reflect.DeepEqual(next, again) || !reflect.DeepEqual(res, resAgain) {
				t.Fatalf("%s gives two results: %+v, %+v", c.Kind(), res, resAgain)
			}
			if after, _ := json.Marshal(s); !slices.Equal(before, after) {
				t.Fatalf("%s changed its receiver:\n%s\n%s", c.Kind(), before, after)
			}
			if res.Applied == (!res.Why.IsZero()) || res.Applied && res.Stale {
				t.Fatalf("%s: %+v", c.Kind(), res)
			}
			if !res.Applied && !reflect.DeepEqual(next, s) {
				t.Fatalf("%s was not applied and changed the state: %+v", c.Kind(), res)
			}
			if err := clustertest.CheckStep(s, next); err != nil {
				t.Fatalf("%s: %v", c.Kind(), err)
			}
			if err := next.Check(); err != nil {
				t.Fatalf("%s: %v", c.Kind(), err)
			}
			for name, g := range next.Groups {
				if g.Epoch < highest[name] {
					t.Fatalf("epoch of %s fell from %d to %d over a removal", name, highest[name], g.Epoch)
				}
				highest[name] = g.Epoch
			}
			s = next
		}
	})
}

// A Raft snapshot is the JSON encoding of the state.
func TestStateSurvivesJSON(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var s cluster.State
		for range rapid.IntRange(1, 40).Draw(t, "commands") {
			s.Index++
			s, _ = s.Apply(drawProposal(t, s, clustertest.Wall))
		}
		text, err := json.Marshal(s)
		if err != nil {
			t.Fatal(err)
		}
		var back cluster.State
		if err := json.Unmarshal(text, &back); err != nil {
			t.Fatal(err)
		}
		if again, _ := json.Marshal(back); !slices.Equal(text, again) {
			t.Fatalf("got\n%s\nwant\n%s", again, text)
		}
		c := drawProposal(t, s, clustertest.Wall)
		a, resA := s.Apply(c)
		b, resB := back.Apply(c)
		textA, _ := json.Marshal(a)
		textB, _ := json.Marshal(b)
		if !reflect.DeepEqual(resA, resB) || !slices.Equal(textA, textB) {
			t.Fatalf("%s: %+v on the state, %+v on its snapshot", c.Kind(), resA, resB)
		}
	})
}
