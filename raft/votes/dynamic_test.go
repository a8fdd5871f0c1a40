package votes

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// viewOf returns a healthy cluster that a leads. Each letter is a node, and w is a witness.
func viewOf(nodes, voters, owner string) View {
	v := View{Self: "a", MayChange: true, Lease: 12 * time.Second}
	v.State.Nodes = map[string]cluster.NodeState{}
	v.State.Voters.Names = strings.Split(voters, "")
	v.State.Policy.Groups = []cluster.GroupPolicy{{Name: "batch", Priority: 1}, {Name: "web", Priority: 2}}
	v.State.Groups = map[string]cluster.GroupState{"batch": {Owner: "a"}, "web": {Owner: owner}}
	for name := range strings.SplitSeq(nodes, "") {
		role, voter := cluster.RoleMember, strings.Contains(voters, name)
		if name == "w" {
			role = cluster.RoleWitness
		}
		v.State.Nodes[name] = cluster.NodeState{ID: name, Role: role, Demoted: !voter}
		v.Nodes = append(v.Nodes, Node{Responding: time.Hour,
			Slot: Slot{Name: name, Voter: voter, Witness: name == "w", Steady: true, CaughtUp: true}})
	}
	return v
}

func TestDynamicQuorum(t *testing.T) {
	const a, b, w = 0, 1, 2
	type change func(*View)
	silent := func(i int, d time.Duration) change {
		return func(v *View) { v.Nodes[i].Responding, v.Nodes[i].Steady, v.Nodes[i].HeartbeatAge = 0, false, d }
	}
	down := func(i int) change { return silent(i, time.Hour) }
	stops := func(i int) change {
		return func(v *View) { v.Nodes[i].Shutdown, v.Nodes[i].Waited = Waiting, time.Second }
	}
	restarts := func(i int) change { return func(v *View) { v.Nodes[i].Exiting = true } }
	justBack := func(i int) change { return func(v *View) { v.Nodes[i].Responding = RestoreAfter - 1 } }
	tooSoon := func(v *View) { v.MayChange = false }
	check := func(name string, v View, want Plan, changes ...change) {
		t.Helper()
		for _, apply := range changes {
			apply(&v)
		}
		got := Decide(v)
		if got.Promote != want.Promote || got.Demote != want.Demote || got.Transfer != want.Transfer ||
			!slices.Equal(got.Dismiss, want.Dismiss) {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
	three := func() View { return viewOf("abw", "abw", "a") }
	dismiss := func(names ...string) Plan { return Plan{Dismiss: names} }

	check("a crash changes no vote", three(), Plan{}, down(w))
	check("a restart changes no vote", three(), Plan{}, down(w), restarts(b))
	check("a shutdown waits for a restart", three(), Plan{}, restarts(w), stops(b))
	check("shutdown in a healthy cluster", three(), dismiss("b"), stops(b))
	check("the witness may just have crashed", three(), Plan{}, stops(b),
		func(v *View) { v.Nodes[w].HeartbeatAge = time.Second })
	check("the absent witness goes first", three(), Plan{Demote: "w"}, down(w), stops(b))
	check("the absent member goes first", three(), Plan{Demote: "b"}, down(b), stops(w))
	check("a dismissed node counts as absent", three(), Plan{Demote: "b"}, stops(w),
		func(v *View) { v.Nodes[b].Shutdown = Dismissed })
	check("rule 8", three(), Plan{}, down(w), stops(b), tooSoon)
	check("the leadership moves during the wait", three(), Plan{Transfer: "b"}, down(w), stops(a), tooSoon)
	check("both members stop", three(), dismiss("a", "b"), stops(a), stops(b))
	check("turned off", three(), dismiss("b"), down(w), stops(b), func(v *View) { v.State.Policy.StaticQuorum = true })
	check("three members", viewOf("abc", "abc", "a"), dismiss("b"), down(2), stops(b))

	check("second step", viewOf("abw", "ab", "a"), Plan{Demote: "b"}, down(w), stops(b))
	check("the leader never demotes itself", viewOf("abw", "ab", "b"), Plan{Transfer: "b"}, down(w), stops(a))
	check("done", viewOf("abw", "a", "a"), dismiss("b"), down(w), stops(b))
	check("not committed", viewOf("abw", "ab", "a"), Plan{}, stops(b), func(v *View) { v.Nodes[b].Voter = false })

	check("one voter is better than two", viewOf("abw", "a", "a"), Plan{}, down(w))
	check("the member is not back for a minute", viewOf("abw", "a", "a"), Plan{}, justBack(b))
	check("the witness is not back for a minute", viewOf("abw", "a", "a"), Plan{}, justBack(w))
	check("the member is restored first", viewOf("abw", "a", "a"), Plan{Promote: "b"})
	check("then the witness", viewOf("abw", "ab", "a"), Plan{Promote: "w"})
	check("a new witness does not wait", viewOf("abw", "a", "a"), Plan{Promote: "b"}, justBack(w),
		func(v *View) { v.State.Nodes["w"] = cluster.NodeState{Role: cluster.RoleWitness} })

	check("the witness is rejoining", viewOf("abw", "ab", "a"), Plan{}, func(v *View) { v.Nodes = v.Nodes[:w] })
	check("no witness", viewOf("ab", "ab", "a"), Plan{Demote: "b"})
	check("the vote follows the highest priority", viewOf("ab", "a", "b"), Plan{Promote: "b"})
	check("the leadership follows", viewOf("ab", "ab", "b"), Plan{Transfer: "b"})
	check("a silent owner gets no vote", viewOf("ab", "a", "b"), Plan{}, silent(b, 3*time.Second))
	check("the only voter waits for a pause", viewOf("ab", "a", "b"), Plan{}, stops(a), silent(b, 3*time.Second))
	check("the last node stops", viewOf("ab", "a", "a"), dismiss("a"), stops(a), down(b))

	store := cluster.WitnessStore{ID: "s1"}
	withStore := func(voters string, onA, onB cluster.WitnessReport) View {
		members, storeVotes := strings.CutSuffix(voters, "s")
		v := viewOf("ab", members, "a")
		v.State.WitnessStore, v.Nodes[a].Store, v.Nodes[b].Store = &store, onA, onB
		if storeVotes {
			v.WitnessStore = store.Voter()
			v.State.Voters.Names = append(v.State.Voters.Names, store.Voter())
		}
		return v
	}
	var (
		unknown = cluster.WitnessReport{}
		fails   = cluster.WitnessReport{Failing: true}
		free    = cluster.WitnessReport{Reachable: true, Usable: true}
		taken   = cluster.WitnessReport{Reachable: true}
		casts   = cluster.WitnessReport{Reachable: true, Usable: true, InUse: true}
	)
	static := func(v *View) { v.State.Policy.StaticQuorum = true }
	check("a failed store changes no vote", withStore("abs", fails, fails), Plan{})
	check("the witness vote is not cast yet", withStore("abs", free, fails), Plan{}, stops(b))
	check("the witness vote is cast", withStore("abs", casts, fails), dismiss("b"), stops(b))
	check("the holder releases the vote", withStore("abs", taken, casts), Plan{}, stops(b))
	check("the other member is paused", withStore("abs", free, free), Plan{}, stops(a), silent(b, 10*time.Second))
	check("the other member is down", withStore("abs", free, free), dismiss("a"), stops(a), down(b))
	check("the failed store goes first", withStore("abs", fails, free), Plan{Demote: store.Voter()}, stops(b))
	check("a store without a vote does not help", withStore("ab", casts, taken), Plan{Demote: "b"}, stops(b))
	check("the store has not responded yet", withStore("ab", free, unknown), Plan{})
	check("the store is still unavailable", withStore("a", free, fails), Plan{})
	check("the member returns before the store", withStore("a", free, free), Plan{Promote: "b"})
	check("then the store", withStore("ab", free, free), Plan{Promote: store.Voter()})
	check("a member rejoins", withStore("as", casts, fails), Plan{Promote: "b"})
	check("turned off, with a failed store", withStore("abs", fails, fails), Plan{}, stops(b), static)
	check("turned off, with the witness vote", withStore("abs", casts, taken), dismiss("b"), stops(b), static)
}

func TestBootGuard(t *testing.T) {
	start := time.Unix(1000, 0)
	var g Guard
	for _, step := range []struct {
		at       time.Duration
		activity bool
		want     bool
	}{{0, false, false}, {GuardWait - 1, false, false}, {GuardWait, true, false},
		{2*GuardWait - 1, false, false}, {2 * GuardWait, false, true}} {
		if got := g.Observe(step.activity, start.Add(step.at)); got != step.want {
			t.Errorf("%+v: got %v", step, got)
		}
	}
}
