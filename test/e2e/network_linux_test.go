//go:build release

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// The client network is unplugged at the owner, the standby and the leader, while a second network connects
// the nodes. The owner must release the group without waiting for its lease, and its peers must learn which
// address is unusable (S1, L1, L2).
func TestCarrierLossOnClientNetwork(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Options{Networks: 2})
	for round := range 2 { // The second round moves the group back.
		f.mustBeReady()
		owner, err := f.Owner(f.ctx)
		f.must(err)
		f.must(f.waitSteady(f.ctx, time.Now()))
		n := f.Lab.Node(owner)
		seq := f.lastEventSeq()
		since := f.Client.Mark()
		f.must(n.CableOut(0))
		f.eventually("the other node answers", func() (bool, string) {
			return f.Client.AnsweredBy(OtherMember(owner), since), f.describeGroup(f.ctx)
		})
		f.must(f.waitSteady(f.ctx, time.Now()))
		out, err := f.measureOutcome(f.ctx, Outcome{From: owner}, since)
		f.must(err)
		t.Logf("round %d: %s -> %s, outage %s, %d failed", round, owner, out.To, out.Outage, out.Failed)
		if out.To != OtherMember(owner) || out.Violation() != "" {
			t.Errorf("owner %s -> %s, %s", owner, out.To, out.Violation())
		}
		moves := f.ownerChangesSince(seq)
		if len(moves) != 1 || moves[0].Kind != string(cluster.CmdReleased) ||
			moves[0].Reason.Rule != cluster.RuleFailover || moves[0].Reason.Cause != cluster.CauseIneligible {
			t.Errorf("round %d: %+v, want one move that the owner itself asked for, because of the carrier", round, moves)
		}
		logLine := fmt.Sprintf("msg=\"link state of a peer changed\" node=%s down=[%s]", owner, n.Addr(0))
		f.eventually("the others know", func() (bool, string) { return strings.Contains(f.agentLog("witness"), logLine), logLine })
		f.must(n.CableIn(0))
	}
	f.mustBeReady()
	f.checkNoMoveToUnpluggedStandby()
	owner, leader := f.waitDistinctOwnerAndLeader()
	f.must(f.waitSteady(f.ctx, time.Now()))
	seq, since := f.lastEventSeq(), f.Client.Mark()
	f.must(f.Lab.Node(leader).CableOut(0))
	f.must(f.sleepPastTakeover(f.ctx))
	out, err := f.measureOutcome(f.ctx, Outcome{From: owner}, since)
	f.must(err)
	t.Logf("the leader %s: outage %s, %d failed", leader, out.Outage, out.Failed)
	if moves := f.ownerChangesSince(seq); out.To != owner || out.Failed != 0 || out.Violation() != "" || len(moves) != 0 {
		t.Errorf("owner %s -> %s, %d failed, %s, moves %+v", owner, out.To, out.Failed, out.Violation(), moves)
	}
	f.must(f.Lab.Node(leader).CableIn(0))
}

// checkNoMoveToUnpluggedStandby checks that a switchover is refused while the standby has no carrier on the
// client network.
func (f *fixture) checkNoMoveToUnpluggedStandby() {
	owner, err := f.Owner(f.ctx)
	f.must(err)
	standby := OtherMember(owner)
	why := "interface eth0 has no carrier"
	n := f.Lab.Node(standby)
	seq := f.lastEventSeq()
	f.must(n.CableOut(0))
	f.eventually("the status says so", func() (bool, string) {
		st, err := f.Status(f.ctx)
		in, _ := st.FindIncident(catalog.StandbyFailed)
		return err == nil && strings.Contains(in.Cause, why), fmt.Sprint(st.Incidents)
	})
	f.expectRefusal(why, owner, "group", "move", Group, "--to", standby)
	f.expectRefusal(why, owner, "group", "move", Group)
	if moves := f.ownerChangesSince(seq); len(moves) != 0 {
		f.t.Errorf("moves %+v to a node without a cable", moves)
	}
	f.must(n.CableIn(0))
	f.mustBeReady()
	_, err = f.Hactl(f.ctx, "witness", "group", "move", Group, "--to", standby)
	f.must(err)
}

// ownerChangesSince returns the events after the given sequence number that changed the owner of the main
// group.
func (f *fixture) ownerChangesSince(since uint64) []cluster.Event {
	return slices.DeleteFunc(f.events("witness"), func(e cluster.Event) bool {
		return e.Seq <= since || !e.ChangesOwner() || e.Group != Group
	})
}

// The owner loses its peers on the client network. The cluster must continue over the second network without
// client impact (L2).
func TestRedundantNetworks(t *testing.T) {
	t.Parallel()
	c, ctx := startTestCluster(t, Options{Networks: 2})
	owner, err := c.Owner(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.waitSteady(ctx, time.Now()); err != nil {
		t.Fatal(err)
	}
	since := c.Client.Mark()
	if err := c.Lab.IsolateFromPeers(owner, 0); err != nil {
		t.Fatal(err)
	}
	if err := c.sleepPastTakeover(ctx); err != nil {
		t.Fatal(err)
	}
	if err := c.waitSteady(ctx, time.Now()); err != nil {
		t.Fatal(err)
	}
	out, err := c.measureOutcome(ctx, Outcome{From: owner}, since)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("outage %s, %d failed", out.Outage, out.Failed)
	if out.To != owner || out.Failed != 0 || out.Violation() != "" {
		t.Errorf("owner %s -> %s, %d failed, %s", owner, out.To, out.Failed, out.Violation())
	}
}

// TestLossyNetwork drops a third of the packets between the nodes. Clients of a single server would notice nothing.
func TestLossyNetwork(t *testing.T) {
	c, ctx := startTestCluster(t, Options{Timing: "standard", DefaultProbe: true, RequestInterval: 20 * time.Millisecond})
	since := c.Client.Mark()
	if err := c.Lab.LossBetweenNodes(33); err != nil {
		t.Fatal(err)
	}
	clock.Sleep(ctx, 2*time.Minute)
	report, err := c.Client.Report(since)
	if err != nil {
		t.Fatal(err)
	}
	t.Log(report)
	if report.Failed*50 >= report.OK+report.Failed {
		t.Error("clients lost 2 % of their requests or more")
	}
	if len(report.Nodes) != 1 {
		t.Errorf("the group failed over: responses came from %v", report.Nodes)
	}
	if err := c.Lab.Heal(); err != nil {
		t.Fatal(err)
	}
	if err := c.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
}
