package heartbeat

import (
	"testing"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/lease"
	"hacluster/internal/supervisor"
)

func TestARefusalOfAMemberEndsEveryLease(t *testing.T) {
	b := newBench(t)
	b.commit(cluster.Command{Kind: cluster.CmdNode, Node: "w",
		Admission: cluster.Admission{NodeInfo: &cluster.NodeState{ID: "w", Role: cluster.RoleWitness}}})
	b.inherited.until = b.now.Add(time.Second)
	refusal := Answer{Refusal: &lease.Refusal{Lost: b.st.Index + 1}}
	b.sender.handleAnswer("w", &destination{}, Heartbeat{}, refusal)
	if b.Remaining() == 0 {
		t.Fatal("a witness has revoked the lease")
	}
	b.woken = 0
	b.sender.handleAnswer("b", &destination{}, Heartbeat{}, refusal)
	if b.Remaining() > 0 || b.woken == 0 {
		t.Errorf("%s of the lease remain, the act loop was woken %d times", b.Remaining(), b.woken)
	}
	if b.InheritedExpiry().After(b.now) || supervisor.ReadLeaseFile(b.cfg.LeaseFile).After(b.now) {
		t.Error("the lease is still valid across a restart of the agent")
	}
}

func TestAReturningOwnerIsRefusedAndCountedOnce(t *testing.T) {
	b := newBench(t)
	_, wait := b.owned()
	stale := lease.Heartbeat{Process: "of b", Number: b.number, Bound: b.timing.Lease, Applied: b.st.Index,
		Voters: b.st.Voters.Index}
	b.pass(wait)
	b.takenBy("a")
	before := b.MemberReturns()
	for range 2 {
		stale.Number++
		a, _ := b.HandleHeartbeat(t.Context(), "b", Heartbeat{Heartbeat: stale})
		if a.Refusal == nil || a.Refusal.Lost != b.st.Index {
			t.Errorf("answer: %+v", a)
		}
		if got := b.MemberReturns() - before; got != 1 {
			t.Errorf("%d returns", got)
		}
	}
}
