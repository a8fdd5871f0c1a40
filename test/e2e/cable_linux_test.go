//go:build release

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/cluster"
)

// The client network is unplugged at the owner, the standby and the leader, while a second network connects
// the nodes. The owner must release the group without waiting for its lease, and its peers must learn which
// address is unusable (S1, L1, L2).
func TestCarrierLossOnClientNetwork(t *testing.T) {
	beside(t)
	r := newFixture(t, Options{Networks: 2})
	for round := range 2 { // The second round moves the group back.
		r.mustBeReady()
		owner, err := r.Owner(r.ctx)
		r.must(err)
		r.must(r.waitSteady(r.ctx, time.Now()))
		seq, since, n := r.lastEventSeq(), r.Client.Mark(), r.Lab.Node(owner)
		r.must(n.CableOut(0))
		r.eventually("the other node answers", func() (bool, string) {
			return r.Client.AnsweredBy(OtherMember(owner), since), r.describeGroup(r.ctx)
		})
		r.must(r.waitSteady(r.ctx, time.Now()))
		out, err := r.measureOutcome(r.ctx, Outcome{From: owner}, since)
		r.must(err)
		t.Logf("round %d: %s -> %s, outage %s, %d failed", round, owner, out.To, out.Outage, out.Failed)
		if out.To != OtherMember(owner) || out.Violation() != "" {
			t.Errorf("owner %s -> %s, %s", owner, out.To, out.Violation())
		}
		moves := r.ownerChangesSince(seq)
		if len(moves) != 1 || moves[0].Kind != string(cluster.CmdReleased) ||
			moves[0].Reason.Rule != cluster.RuleFailover || moves[0].Reason.Cause != cluster.CauseIneligible {
			t.Errorf("round %d: %+v, want one move that the owner itself asked for, because of the carrier", round, moves)
		}
		word := fmt.Sprintf("msg=\"links of another node\" node=%s out=[%s]", owner, n.Addr(0))
		r.eventually("the others know", func() (bool, string) { return strings.Contains(r.agentLog("witness"), word), word })
		r.must(n.CableIn(0))
	}
	r.mustBeReady()
	r.checkNoMoveToUnpluggedStandby()
	owner, leader := r.waitDistinctOwnerAndLeader()
	r.must(r.waitSteady(r.ctx, time.Now()))
	seq, since := r.lastEventSeq(), r.Client.Mark()
	r.must(r.Lab.Node(leader).CableOut(0))
	r.must(r.sleepPastTakeover(r.ctx))
	out, err := r.measureOutcome(r.ctx, Outcome{From: owner}, since)
	r.must(err)
	t.Logf("the leader %s: outage %s, %d failed", leader, out.Outage, out.Failed)
	if moves := r.ownerChangesSince(seq); out.To != owner || out.Failed != 0 || out.Violation() != "" || len(moves) != 0 {
		t.Errorf("owner %s -> %s, %d failed, %s, moves %+v", owner, out.To, out.Failed, out.Violation(), moves)
	}
	r.must(r.Lab.Node(leader).CableIn(0))
}

// checkNoMoveToUnpluggedStandby checks that a switchover is refused while the standby has no carrier on the
// client network.
func (r *fixture) checkNoMoveToUnpluggedStandby() {
	owner, err := r.Owner(r.ctx)
	r.must(err)
	standby, why := OtherMember(owner), "interface eth0 has no carrier"
	n, seq := r.Lab.Node(standby), r.lastEventSeq()
	r.must(n.CableOut(0))
	r.eventually("the status says so", func() (bool, string) {
		st, err := r.Status(r.ctx)
		return err == nil && slices.ContainsFunc(st.Warnings, func(w string) bool { return strings.Contains(w, why) }),
			fmt.Sprint(st.Warnings)
	})
	r.expectRefusal(why, owner, "group", "move", Group, "--to", standby)
	r.expectRefusal(why, owner, "group", "move", Group)
	if moves := r.ownerChangesSince(seq); len(moves) != 0 {
		r.t.Errorf("moves %+v to a node without a cable", moves)
	}
	r.must(n.CableIn(0))
	r.mustBeReady()
	_, err = r.Hactl(r.ctx, "witness", "group", "move", Group, "--to", standby)
	r.must(err)
}

// ownerChangesSince returns the events after the given sequence number that changed the owner of the main
// group.
func (r *fixture) ownerChangesSince(since uint64) []cluster.Event {
	return slices.DeleteFunc(r.events("witness"), func(e cluster.Event) bool {
		return e.Seq <= since || !e.ChangesOwner() || e.Group != Group
	})
}
