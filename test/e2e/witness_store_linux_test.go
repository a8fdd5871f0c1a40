//go:build release

package e2e

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/witnessstore/storetest"
	"hacluster/test/lab"
)

// The tests in this file run two members with a witness store, the minimal configuration and the default timing.

// storeFixture is a cluster that sends its notifications to the test.
type storeFixture struct {
	*fixture
	receiver *webhookReceiver
	// holder and other are the members that were the owner and the standby at the start.
	holder, other string
}

func newStoreFixture(t *testing.T, o Options) *storeFixture {
	t.Helper()
	o.Service, o.Minimal, o.WitnessStore, o.SlowWaits = "test", true, true, true
	f := &storeFixture{fixture: newSystemdFixture(t, o)}
	f.receiver = &webhookReceiver{f: f.fixture, addr: net.JoinHostPort(f.Lab.Client().Addr(0).String(), "9000")}
	f.receiver.start()
	t.Cleanup(func() {
		f.receiver.stop()
		for _, m := range f.receiver.messages() {
			t.Logf("notification:\n%s", m.Text)
		}
	})
	config, err := f.systemdConfig()
	f.must(err)
	f.applyOnTomcat2(config + fmt.Sprintf("\n[[notify]]\nname = \"ops\"\ntype = \"webhook\"\nurl = \"http://%s/\"\n", f.receiver.addr))
	f.mustBeReady()
	f.holder = f.owner()
	f.other = OtherMember(f.holder)
	return f
}

func (in *webhookReceiver) messages() []webhookMessage {
	in.mu.Lock()
	defer in.mu.Unlock()
	return slices.Clone(in.received)
}

// waitNotification waits for the alert or the resolution of an incident.
func (f *storeFixture) waitNotification(code catalog.Code, resolved bool) {
	f.t.Helper()
	f.eventually(fmt.Sprintf("%s is notified (resolved: %v)", code, resolved), func() (bool, string) {
		messages := f.receiver.messages()
		matches := func(m webhookMessage) bool { return m.Code == code && m.Resolved == resolved }
		return slices.ContainsFunc(messages, matches), fmt.Sprint(len(messages), " other notifications")
	})
}

// expectOnlyNotifications fails the test if a notification was sent about any other incident than the given ones.
func (f *storeFixture) expectOnlyNotifications(allowed ...catalog.Code) {
	f.t.Helper()
	for _, m := range f.receiver.messages() {
		if m.Code != "" && !slices.Contains(allowed, m.Code) {
			f.t.Errorf("unexpected notification about %s", m.Code)
		}
	}
}

// waitCause waits until the status of a node has an incident with a cause, and logs the output of hactl status.
func (f *storeFixture) waitCause(node string, code, cause catalog.Code) {
	f.t.Helper()
	f.eventually(fmt.Sprintf("%s reports %s because of %s", node, code, cause), func() (bool, string) {
		st, err := f.statusOf(f.ctx, node)
		in, _ := st.FindIncident(code)
		return in.CauseCode == cause, fmt.Sprint(st.Incidents, err)
	})
	f.logCommand(node, "hactl", "status")
}

// waitHolder waits until a member leads alone, with the witness vote and the group, and reports the other one as down.
func (f *storeFixture) waitHolder(node string) {
	f.t.Helper()
	f.waitForStatus(node+" serves with the witness vote", func(st api.Status) bool {
		g := MainGroup(st)
		isOnline := !st.Stale && g.Owner == node && g.State == api.GroupOnline
		return isOnline && st.Quorum.Witness.Holder == node && st.HasIncident(catalog.NodeDown)
	})
	f.logCommand(node, "hactl", "status")
}

// expectNoFalseAlarm polls the status of a node until the other member has been down for long enough that the node
// leads alone. Until then, the status must not suggest that the cluster needs a forced quorum.
func (f *storeFixture) expectNoFalseAlarm(node string) {
	f.t.Helper()
	logged := false
	f.eventually(node+" leads with the witness vote", func() (bool, string) {
		st, err := f.statusOf(f.ctx, node)
		f.must(err)
		for _, in := range st.Incidents {
			if in.Code == catalog.QuorumLost || strings.Contains(in.Remedy, "force-quorum") {
				f.t.Fatalf("%s reports %s: %s %s", node, in.Code, in.Cause, in.Remedy)
			}
		}
		if !logged && st.HasIncident(catalog.WitnessVotePending) {
			logged = true
			f.logCommand(node, "hactl", "status")
		}
		return !st.Stale && st.Quorum.Witness.Holder == node, st.Quorum.Summary()
	})
}

// measureOutage runs the steps, and returns the longest gap between two responses until requests succeed again.
func (f *fixture) measureOutage(steps func()) time.Duration {
	f.t.Helper()
	f.must(f.waitSteady(f.ctx, time.Now()))
	since := f.Client.Mark()
	steps()
	f.must(f.waitSteady(f.ctx, time.Now()))
	report, err := f.Client.Report(since)
	f.must(err)
	f.expectNoSplitBrain(since)
	return report.Gap.Round(time.Millisecond)
}

func TestWitnessStoreReplacesDeadOwner(t *testing.T) {
	t.Parallel()
	var withNode, withStore time.Duration
	t.Run("node", func(t *testing.T) {
		f := newSystemdFixture(t, Options{Service: "test", Minimal: true})
		withNode = f.measureOutage(func() { f.must(f.Lab.Node(f.owner()).PowerCut()) })
	})
	t.Run("store", func(t *testing.T) {
		f := newStoreFixture(t, Options{})
		withStore = f.measureOutage(func() {
			f.must(f.Lab.Node(f.holder).PowerCut())
			f.expectNoFalseAlarm(f.other)
		})
		f.waitHolder(f.other)
		f.expectNoClientImpact(f.other, func() {
			f.waitNotification(catalog.GroupFailedOver, false)
			f.must(f.PowerOn(f.holder))
			f.mustBeReady()

			t.Log("the standby dies")
			f.must(f.Lab.Node(f.holder).PowerCut())
			f.expectNoFalseAlarm(f.other)
			f.waitHolder(f.other)
		})
		f.expectOnlyNotifications(catalog.GroupFailedOver, catalog.GroupDown, catalog.NodeDown)
	})
	t.Logf("FIGURE a dead owner caused an outage of %s with a witness node, and of %s with a witness store", withNode, withStore)
	if withNode > 0 && withStore > withNode+2*time.Second {
		t.Error("the witness store is more than 2 s slower")
	}
}

func TestLostWitnessStoreCostsNoRequest(t *testing.T) {
	t.Parallel()
	f := newStoreFixture(t, Options{Cold: true})
	f.expectNoClientImpact(f.holder, func() {
		f.setStoreFault(storetest.Fault{Hang: true}, members...)
		f.waitNotification(catalog.WitnessStoreUnavailable, false)
		f.waitCause(f.holder, catalog.WitnessStoreUnavailable, catalog.WitnessRequestFailed)
		st, err := f.Status(f.ctx)
		f.must(err)
		if st.Health != api.HealthDegraded || !st.CrashLosesQuorum(f.holder) || !st.CrashLosesQuorum(f.other) {
			t.Errorf("the status hides that quorum needs both members: %s, %+v", st.Health, st.Quorum)
		}
		f.setStoreFault(storetest.Fault{}, members...)
		f.mustBeReady()
		f.waitNotification(catalog.WitnessStoreUnavailable, true)
	})
	f.expectOnlyNotifications(catalog.WitnessStoreUnavailable)
}

func TestWitnessStoreKeepsOwnerInPartition(t *testing.T) {
	t.Parallel()
	f := newStoreFixture(t, Options{Cold: true})
	since := time.Now()
	f.expectNoClientImpact(f.holder, func() {
		f.must(f.Lab.Partition(f.holder, f.other))
		f.expectNoFalseAlarm(f.holder)
		f.waitHolder(f.holder)
		f.waitCause(f.other, catalog.QuorumLost, catalog.QuorumWitnessVoteHeld)

		t.Log("the holder keeps the vote without the store")
		f.setStoreFault(storetest.Fault{Unreachable: true}, f.holder)
		f.must(f.sleepPastTakeover(f.ctx))
		f.logCommand(f.holder, "hactl", "status")
		f.setStoreFault(storetest.Fault{}, f.holder)
		f.must(f.Lab.Heal())
		f.mustBeReady()
	})
	f.expectNoStartSinceBoot(f.other)
	f.expectNoSplitBrain(since)
	f.expectOnlyNotifications(catalog.NodeDown)
}

// TestWitnessStoreToleratesPauses checks L4.
func TestWitnessStoreToleratesPauses(t *testing.T) {
	t.Parallel()
	const pause = 10 * time.Second
	f := newStoreFixture(t, Options{Cold: true})
	invocation := f.serviceInvocation(f.ctx, t, f.holder)
	// After a pause the client may need another second to resolve the address again, as it would with a single server.
	const likeSingleServer = pause + time.Second + outageMargin
	for _, tc := range []struct {
		name       string
		nodes      []string
		begin, end func(*lab.Node) error
		limit      time.Duration
	}{
		{"owner paused", []string{f.holder}, (*lab.Node).Pause, (*lab.Node).Resume, likeSingleServer},
		{"standby paused", []string{f.other}, (*lab.Node).Pause, (*lab.Node).Resume, outageMargin},
		{"both paused", members, (*lab.Node).Pause, (*lab.Node).Resume, likeSingleServer},
		{"switch silent", Nodes, func(n *lab.Node) error { return n.Silence() },
			func(n *lab.Node) error { return n.Unsilence() }, likeSingleServer},
	} {
		outage := f.measureOutage(func() {
			f.must(f.disrupt(f.ctx, pause, tc.nodes, tc.begin, tc.end))
			f.must(f.sleepPastTakeover(f.ctx))
			f.mustBeReady()
		})
		t.Logf("FIGURE %s for %s: outage %s", tc.name, pause, outage)
		if outage > tc.limit {
			t.Errorf("%s: outage of %s, want at most %s", tc.name, outage, tc.limit)
		}
		if f.owner() != f.holder || f.serviceInvocation(f.ctx, t, f.holder) != invocation {
			t.Fatalf("%s: the service was moved or restarted", tc.name)
		}
	}
	f.expectNoStartSinceBoot(f.other)
	f.expectOnlyNotifications()
}

// Each reboot begins as soon as the previous member is a ready standby again. The member that shuts down then still
// holds the witness vote, and must release it first.
func TestWitnessStoreSurvivesRebootsBackToBack(t *testing.T) {
	t.Parallel()
	f := newStoreFixture(t, Options{})
	rebootAndWait := func(node string) {
		f.rebootSlowly(node)
		f.waitOnlineOn(OtherMember(node), true)
		f.logCommand(node, "hactl", "status")
	}
	f.expectNoClientImpact(f.holder, func() { rebootAndWait(f.other) })
	for _, owner := range []string{f.holder, f.other} {
		outage := f.measureOutage(func() { rebootAndWait(owner) })
		t.Logf("FIGURE the reboot of the owner %s caused an outage of %s", owner, outage)
		if outage > outageMargin {
			t.Errorf("the reboot of %s caused an outage of %s, want at most %s", owner, outage, outageMargin)
		}
	}
	f.mustBeReady()
	f.expectOnlyNotifications()
}

func TestForcedQuorumAfterWitnessVoteHolderDied(t *testing.T) {
	t.Parallel()
	f := newStoreFixture(t, Options{Cold: true})
	since := time.Now()
	f.runCommand(f.other, "systemctl", "stop", AgentUnit)
	f.must(f.Lab.Node(f.holder).PowerCut())
	f.runCommand(f.other, "systemctl", "start", AgentUnit)
	f.waitCause(f.other, catalog.QuorumLost, catalog.QuorumWitnessVoteHeld)
	f.expectNoStartSinceBoot(f.other)
	rejoin := f.forceQuorum(f.other)

	f.expectNoClientImpact(f.other, func() {
		f.logCommand(f.other, "hactl", "status")
		t.Log("the previous holder boots, and reaches only the store")
		f.must(f.Lab.Partition(f.holder, f.other))
		f.must(f.PowerOn(f.holder))
		f.waitCause(f.holder, catalog.QuorumLost, catalog.WitnessRecordForeign)
		f.must(f.sleepPastTakeover(f.ctx))
		f.must(f.Lab.Heal())
		f.eventually("the previous holder reports that it must rejoin", func() (bool, string) {
			st, err := f.statusOf(f.ctx, f.holder)
			return st.HasIncident(catalog.NodeRejected), fmt.Sprint(st.Incidents, err)
		})
		f.expectNoStartSinceBoot(f.holder)
		f.runCommand(f.holder, rejoin...)
		f.mustBeReady()
	})
	f.logCommand(f.other, "hactl", "status")
	outage := f.measureOutage(func() { f.must(f.Lab.Node(f.other).PowerCut()) })
	t.Logf("FIGURE the failover to the rejoined member caused an outage of %s", outage)
	f.waitHolder(f.holder)
	f.expectNoSplitBrain(since)
}

// The member on which quorum was forced cannot write that into the store, so only the boot guard stops the old holder.
func TestForcedQuorumWithoutWitnessStore(t *testing.T) {
	t.Parallel()
	f := newStoreFixture(t, Options{Cold: true})
	since := time.Now()
	f.setStoreFault(storetest.Fault{Hang: true}, f.other)
	f.must(f.Lab.Node(f.holder).PowerCut())
	f.forceQuorum(f.other)

	f.must(f.PowerOn(f.holder))
	f.eventually("the previous owner reports that it must rejoin", func() (bool, string) {
		st, err := f.statusOf(f.ctx, f.holder)
		return st.HasIncident(catalog.NodeRejected), fmt.Sprint(st.Incidents, err)
	})
	f.must(f.sleepPastTakeover(f.ctx))
	st, err := f.statusOf(f.ctx, f.holder)
	f.must(err)
	if st.Leader != "" || st.Quorum.Witness.Holder != "" {
		t.Errorf("the previous owner has the leader %q, and %q holds the witness vote", st.Leader, st.Quorum.Witness.Holder)
	}
	f.expectNoStartSinceBoot(f.holder)
	f.expectNoSplitBrain(since)
}

func TestVotesReturnAfterRebootWithoutWitnessStore(t *testing.T) {
	t.Parallel()
	f := newStoreFixture(t, Options{Cold: true})
	f.expectNoClientImpact(f.holder, func() {
		f.setStoreFault(storetest.Fault{Hang: true}, members...)
		f.rebootSlowly(f.other)
		f.waitOnlyVoter(f.holder)
		f.logCommand(f.holder, "hactl", "status")
		f.setStoreFault(storetest.Fault{}, members...)
		f.must(f.waitWitnessVoteFree(f.ctx))
	})
	f.must(f.Lab.Node(f.holder).PowerCut())
	f.waitHolder(f.other)
}
