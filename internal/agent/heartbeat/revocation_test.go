package heartbeat

import (
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/guard/supervisor"
)

func TestMemberRefusalRevokesLease(t *testing.T) {
	f := newFixture(t)
	f.commit(cluster.Proposal{Command: cluster.UpsertNode{Node: "w",
		Info: &cluster.NodeState{ID: "w", Role: cluster.RoleWitness}}})
	f.inherited.until = f.now.Add(time.Second)
	refusal := Answer{Refusal: &lease.Refusal{TakeoverIndex: f.st.Index + 1}}
	f.handleAnswer("w", &destination{}, Heartbeat{}, refusal)
	if f.Remaining() == 0 {
		t.Fatal("a witness has revoked the lease")
	}
	f.woken = 0
	f.handleAnswer("b", &destination{}, Heartbeat{}, refusal)
	if f.Remaining() > 0 || f.woken == 0 {
		t.Errorf("%s of the lease remain, the reconcile loop was woken %d times", f.Remaining(), f.woken)
	}
	if f.InheritedExpiry().After(f.now) || supervisor.ReadLeaseFile(f.cfg.LeaseFile).After(f.now) {
		t.Error("the lease is still valid across a restart of the agent")
	}
}

func TestReturningOwnerIsRefusedAndCountedOnce(t *testing.T) {
	f := newFixture(t)
	_, wait := f.assignToB()
	stale := lease.Heartbeat{Process: "of b", Number: f.number, Bound: f.timing.Lease, Applied: f.st.Index,
		Voters: f.st.Voters.Index}
	f.advance(wait)
	f.takeOver("a")
	before := f.MemberReturnCount()
	for range 2 {
		stale.Number++
		a, _ := f.HandleHeartbeat(t.Context(), "b", Heartbeat{Heartbeat: stale})
		if a.Refusal == nil || a.Refusal.TakeoverIndex != f.st.Index {
			t.Errorf("answer: %+v", a)
		}
		if got := f.MemberReturnCount() - before; got != 1 {
			t.Errorf("%d returns", got)
		}
	}
}
