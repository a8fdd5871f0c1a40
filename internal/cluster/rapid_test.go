package cluster_test

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"hacluster/internal/cluster"
	"hacluster/internal/cluster/clustertest"
)

// drawCommand draws a command that is sometimes right: epochs near the present one, names that mostly exist.
func drawCommand(t *rapid.T, s cluster.State, now time.Time) cluster.Command {
	names := []string{"n1", "n2", "n3", "w", ""}
	groups := []string{"a", "b", "gone"}
	kinds := []cluster.CommandKind{cluster.CmdConfig, cluster.CmdNode, cluster.CmdRemoveNode,
		cluster.CmdReplaceNode, cluster.CmdAdmin, cluster.CmdGroupAdmin, cluster.CmdAssign,
		cluster.CmdAssign, cluster.CmdRelease, cluster.CmdRelease, cluster.CmdReleased, cluster.CmdReleased,
		cluster.CmdKill, cluster.CmdTakeover, cluster.CmdGroupFailed, cluster.CmdGroupWell,
		cluster.CmdRetry, cluster.CmdNodeSeen, cluster.CmdToken, cluster.CmdUseToken, cluster.CmdSettle,
		cluster.CmdProven, cluster.CmdTest, cluster.CmdPlan, cluster.CmdPlan, cluster.CmdPlanned,
		cluster.CmdNote, cluster.CmdInit, cluster.CmdUser, cluster.CmdRemoveUser, "unknown"}
	pick := func(from []string, what string) string { return rapid.SampledFrom(from).Draw(t, what) }
	c := cluster.Command{Kind: rapid.SampledFrom(kinds).Draw(t, "kind"), At: now, Group: pick(groups, "group"),
		Node: pick(names, "node"),
		Observed: cluster.Observed{Counted: rapid.Bool().Draw(t, "counted"), Lost: rapid.Bool().Draw(t, "lost"),
			Failing: pick(names, "failing")},
		Order: cluster.Order{Offline: rapid.Bool().Draw(t, "offline"), Force: rapid.Bool().Draw(t, "force"),
			Admin: rapid.SampledFrom([]cluster.Admin{cluster.AdminUp, cluster.AdminPaused, cluster.AdminDrain,
				"odd"}).Draw(t, "admin")}, ID: pick([]string{"t1", "t2"}, "id"),
		Resource: pick([]string{"", "", "ip", "x"}, "resource")}
	if rapid.Bool().Draw(t, "move") {
		c.Reason.Rule = cluster.RuleMove
	}
	if rapid.Bool().Draw(t, "plan") {
		c.Plan = &cluster.Plan{To: pick(names, "to"), Pin: now.Add(time.Hour)}
		if rapid.Bool().Draw(t, "later") {
			c.Plan.At = clustertest.Wall
		}
	}
	c.Epoch = s.Groups[c.Group].Epoch
	if rapid.IntRange(0, 3).Draw(t, "old") == 0 && c.Epoch > 0 {
		c.Epoch--
	}
	c.RetryAt = now.Add(time.Hour)
	switch c.Kind {
	case cluster.CmdConfig:
		c.Version = s.ConfigVersion
		p := cluster.Policy{}
		for _, g := range []string{"a", "b"} {
			if rapid.IntRange(0, 3).Draw(t, "keep") > 0 {
				p.Groups = append(p.Groups, clustertest.Group(g, clustertest.Resource("ip")))
			}
		}
		c.Policy = &p
	case cluster.CmdNode, cluster.CmdReplaceNode:
		role := cluster.RoleMember
		if c.Node == "w" {
			role = cluster.RoleWitness
		}
		c.NodeInfo = &cluster.NodeState{ID: c.Node + pick([]string{"", "-new"}, "identity"), Role: role}
		if c.Kind == cluster.CmdReplaceNode {
			c.ID = s.Nodes[c.Node].ID
		}
	case cluster.CmdToken:
		c.Token = &cluster.Token{Expires: now.Add(time.Minute)}
	case cluster.CmdUser:
		c.User = &cluster.User{ID: "k", Role: "viewer"}
	case cluster.CmdSettle:
		c.Index = s.Index
	}
	return c
}

// TestAnyCommandsKeepTheInvariants applies random commands: the invariants hold after each, epochs never fall, the
// result depends on nothing but state and command, and the receiver is never changed.
func TestAnyCommandsKeepTheInvariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var s cluster.State
		highest := map[string]uint64{}
		now := clustertest.Wall
		for range rapid.IntRange(1, 60).Draw(t, "commands") {
			now = now.Add(time.Duration(rapid.IntRange(0, 100).Draw(t, "pass")) * time.Second)
			c := drawCommand(t, s, now)
			s.Index++
			before, err := json.Marshal(s)
			if err != nil {
				t.Fatal(err)
			}
			next, res := s.Apply(c)
			again, resAgain := s.Apply(c)
			if !reflect.DeepEqual(next, again) || res != resAgain {
				t.Fatalf("%s gives two results: %+v, %+v", c.Kind, res, resAgain)
			}
			if after, _ := json.Marshal(s); !slices.Equal(before, after) {
				t.Fatalf("%s changed its receiver:\n%s\n%s", c.Kind, before, after)
			}
			if res.Applied == (res.Why != "") || res.Applied && res.Stale {
				t.Fatalf("%s: %+v", c.Kind, res)
			}
			if !res.Applied && !reflect.DeepEqual(next, s) {
				t.Fatalf("%s was not applied and changed the state: %+v", c.Kind, res)
			}
			if err := clustertest.CheckStep(s, next); err != nil {
				t.Fatalf("%s: %v", c.Kind, err)
			}
			if err := next.Check(); err != nil {
				t.Fatalf("%s: %v", c.Kind, err)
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

// TestAStateSurvivesJSON: a snapshot is the state's JSON.
func TestAStateSurvivesJSON(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var s cluster.State
		for range rapid.IntRange(1, 40).Draw(t, "commands") {
			s.Index++
			s, _ = s.Apply(drawCommand(t, s, clustertest.Wall))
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
		c := drawCommand(t, s, clustertest.Wall)
		a, resA := s.Apply(c)
		b, resB := back.Apply(c)
		textA, _ := json.Marshal(a)
		textB, _ := json.Marshal(b)
		if resA != resB || !slices.Equal(textA, textB) {
			t.Fatalf("%s: %+v on the state, %+v on its snapshot", c.Kind, resA, resB)
		}
	})
}
