package scheduler

import (
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// newCaughtUpLeader returns the leader n1, and a state in which n2 owns a group and may be fenced.
func newCaughtUpLeader(t *testing.T) (*Leader, cluster.State, time.Time) {
	t.Helper()
	now := time.Unix(1000, 0)
	l := NewLeader("n1", ProductReporter)
	if out := l.Step(Leading{Term: 7}, now); !out.Barrier {
		t.Fatal("it does not ask what was decided before")
	}
	l.Step(CaughtUp{Term: 7}, now)
	st := cluster.State{Index: 9, Policy: cluster.Policy{SuspectAfter: time.Second,
		Fencing: cluster.FencingPolicy{Action: cluster.FenceOff, Nodes: []string{"n2"}},
		Groups:  []cluster.GroupPolicy{{Name: "web", Resources: []cluster.ResourcePolicy{{Name: "app", Exclusive: true}}}}},
		Nodes: map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}, "n2": {Role: cluster.RoleMember},
			"n3": {Role: cluster.RoleWitness}},
		Groups: map[string]cluster.GroupState{"web": {Owner: "n2", Epoch: 4, Phase: cluster.PhaseOwned}}}
	st.Voters.Names = []string{"n1", "n2", "n3"}
	return l, st, now
}

// observationsAt returns heartbeats that arrived from n2 at the time at, and from the other nodes now.
func observationsAt(at, now time.Time) Observations {
	var expired []string
	if at.Before(now) {
		expired = []string{"n2"}
	}
	return Observations{Nodes: map[string]Heartbeat{"n1": {At: now, Process: "p1", Expired: expired},
		"n2": {At: at, Process: "p2"}, "n3": {At: now, Process: "p3", Expired: expired}}}
}

func TestLeaderDecidesOnlyAfterBarrier(t *testing.T) {
	now := time.Unix(1000, 0)
	l := NewLeader("n1", ProductReporter)
	for _, c := range []struct {
		name    string
		event   Event
		barrier bool
		leads   bool
	}{
		{"another node leads", Leading{}, false, false},
		{"it is elected", Leading{Term: 2}, true, false},
		{"it asks once", Leading{Term: 2}, false, false},
		{"an answer for an earlier term", CaughtUp{Term: 1}, false, false},
		{"it knows all", CaughtUp{Term: 2}, false, true},
		{"it goes on leading", Leading{Term: 2}, false, true},
		{"a proposal is lost", OutcomeUnknown{}, false, false},
		{"it asks again", Leading{Term: 2}, true, false},
		{"another proposal is lost meanwhile", OutcomeUnknown{}, false, false},
		{"the answer says nothing of that one", CaughtUp{Term: 2}, false, false},
		{"it asks again for that", Leading{Term: 2}, true, false},
		{"now it knows all", CaughtUp{Term: 2}, false, true},
		{"it is elected again before it noticed that it was not", Leading{Term: 4}, true, false},
		{"and leads", CaughtUp{Term: 4}, false, true},
		{"no longer", Leading{}, false, false},
	} {
		if out := l.Step(c.event, now); out.Barrier != c.barrier || !l.Since().IsZero() != c.leads {
			t.Errorf("%s: asks %v, leads %v", c.name, out.Barrier, !l.Since().IsZero())
		}
	}
	_, st, _ := newCaughtUpLeader(t)
	if out := l.Step(Evaluate{st, observationsAt(now, now)}, now.Add(time.Hour)); len(out.Commands) > 0 || out.Record != nil {
		t.Errorf("it decides and does not lead: %+v", out)
	}
}

func TestDecisionsAreBoundToTheirTerm(t *testing.T) {
	l, st, now := newCaughtUpLeader(t)
	st.Groups["web"] = cluster.GroupState{Phase: cluster.PhaseUnowned}
	out := l.Step(Evaluate{st, observationsAt(now, now)}, now.Add(time.Minute))
	for _, c := range out.Commands {
		if c.Term != 7 {
			t.Errorf("%s is bound to term %d", c.Kind(), c.Term)
		}
	}
	if len(out.Commands) == 0 {
		t.Error("nothing was decided")
	}
}

// A confirmation covers only the agent process that was known when the operation began (S1, S2).
func TestFenceConfirmationAsProof(t *testing.T) {
	for name, c := range map[string]struct {
		recorded, confirmed Heartbeat // the latest heartbeat of n2 at each step
		doubt               bool      // the leader is reset during the operation
		touched, proven     bool
		failed              int
	}{
		"the node stays silent":          {touched: true, proven: true},
		"it speaks before it is touched": {recorded: Heartbeat{At: time.Unix(1003, 0), Process: "p2"}},
		"another process speaks meanwhile": {confirmed: Heartbeat{At: time.Unix(1003, 0), Process: "new"}, touched: true,
			failed: 1},
		"the leadership ends meanwhile": {doubt: true, touched: true},
	} {
		t.Run(name, func(t *testing.T) {
			l, st, now := newCaughtUpLeader(t)
			silent := observationsAt(now, now.Add(2*time.Second))
			now = now.Add(2 * time.Second)
			run := l.Step(Evaluate{st, silent}, now).Record
			if run == nil || run.Node != "n2" || run.Term != 7 || !l.FenceStatuses()["n2"].Running || l.MayYield(now.Add(time.Hour)) {
				t.Fatalf("the silent owner is not fenced: %+v", run)
			}
			for _, h := range []*Heartbeat{&c.recorded, &c.confirmed} {
				if h.Process == "" {
					*h = silent.Nodes["n2"]
				}
			}
			if got := l.Step(FenceRecorded{run.ID, c.recorded}, now).Fence != nil; got != c.touched {
				t.Fatalf("touched: %v", got)
			}
			if c.doubt {
				l.Step(OutcomeUnknown{}, now)
				l.Step(Leading{Term: 7}, now)
				l.Step(CaughtUp{Term: 7}, now)
			}
			if c.touched {
				if out := l.Step(FenceConfirmed{run.ID, c.confirmed, "off"}, now); out.Proven != c.proven ||
					(!out.VoidReason.IsZero()) != (c.failed > 0) {
					t.Errorf("%+v", out)
				}
			}
			l.Step(FenceEnded{ID: run.ID}, now)
			if f := l.FenceStatuses()["n2"]; f.Running || f.ConfirmedAt.IsZero() == c.proven || f.Failures != c.failed {
				t.Errorf("%+v", f)
			}
		})
	}
}

// The backoff is meant for failing devices. Other operations must not delay fencing an unreachable owner
// (S2).
func TestCanceledFenceCausesNoBackoff(t *testing.T) {
	for _, action := range []cluster.FenceAction{cluster.FenceOn, cluster.FenceReboot} {
		l, st, now := newCaughtUpLeader(t)
		silent := observationsAt(now, now.Add(2*time.Second))
		now = now.Add(2 * time.Second)
		run := l.Step(FenceRequested{Request: FenceRequest{Node: "n2", Action: action}}, now).Record
		l.Step(FenceEnded{ID: run.ID, Why: "called off", Canceled: action != cluster.FenceOn}, now)
		if l.Step(Evaluate{st, silent}, now).Record == nil {
			t.Errorf("after %s the silent owner is not fenced: %+v", action, l.FenceStatuses()["n2"])
		}
	}
}

// The target could become the leader and fence this node before its own device has acted (L1).
func TestLeaderDoesNotYieldWhileFencing(t *testing.T) {
	l, st, now := newCaughtUpLeader(t)
	st.Policy.Fencing.Nodes = []string{"n1", "n2"}
	byHand := func(k Observations) bool {
		_, refusal := PlanFence(st.Policy, st, l.View(st, k, now), now, "n1", cluster.FenceOff)
		return refusal.NodeIsLeader
	}
	if !byHand(observationsAt(now, now)) {
		t.Error("it does not make way although it fences nobody")
	}
	then := now
	now = now.Add(2 * time.Second)
	if l.Step(Evaluate{st, observationsAt(then, now)}, now).Record == nil {
		t.Fatal("n2 is not fenced")
	}
	now = now.Add(minYieldInterval)
	k := observationsAt(now, now)
	if byHand(k) {
		t.Error("it makes way for an administrator's order")
	}
	st.Policy.Groups = append(st.Policy.Groups, cluster.GroupPolicy{Name: "db"})
	st.Groups["db"] = cluster.GroupState{Owner: "n1", Epoch: 1, Phase: cluster.PhaseReleasing}
	k.Nodes["n1"] = Heartbeat{At: now, Process: "p1", Report: cluster.Report{Groups: map[string]cluster.GroupReport{
		"db": {Holding: true, Blocked: obstacle("db", "it stays")}}}}
	if out := l.Step(Evaluate{st, k}, now); !out.Yield.IsZero() {
		t.Errorf("it makes way: %s", out.Yield)
	}
}
