//go:build integration

package e2e

import (
	"testing"
	"time"

	"hacluster/internal/manage/api"
)

// newQuorumFixture starts a cold-standby cluster on systemd nodes for a test of dynamic quorum.
func newQuorumFixture(t *testing.T, o Options) (f *fixture, owner, standby string) {
	t.Helper()
	o.Service, o.Cold, o.Minimal = "test", true, true
	f = newSystemdFixture(t, o)
	owner = f.owner()
	return f, owner, OtherMember(owner)
}

// waitOnlyVoter waits until a member is the only voter and has the group online, and the other member
// responds.
func (f *fixture) waitOnlyVoter(node string) {
	f.t.Helper()
	f.waitForStatus(node+" serves as the only voter", func(st api.Status) bool {
		return !st.Stale && st.Quorum.OnlyVoter == node && MainGroup(st).Owner == node && MainGroup(st).State == api.GroupOnline &&
			st.HasOtherMember(node)
	})
}

// expectNoClientImpact checks that no request fails during the steps, and that the owner's service is not
// restarted.
func (f *fixture) expectNoClientImpact(owner string, steps func()) {
	f.t.Helper()
	f.must(f.waitSteady(f.ctx, time.Now()))
	invocation := func() string { return f.runCommand(owner, "systemctl", "show", "--property=InvocationID", TomcatUnit) }
	before := invocation()
	since := f.Client.Mark()
	steps()
	f.must(f.waitSteady(f.ctx, time.Now()))
	report, err := f.Client.Report(since)
	f.must(err)
	f.t.Logf("%d of %d requests failed", report.Failed, len(f.Client.Requests(since)))
	if restarted := invocation() != before; report.Failed > 0 || restarted {
		f.t.Errorf("%d requests failed; service restarted: %v", report.Failed, restarted)
	}
}

// rebootSlowly reboots a node gracefully, and keeps it off for longer than any lease.
func (f *fixture) rebootSlowly(node string) {
	f.t.Helper()
	st, err := f.Status(f.ctx)
	f.must(err)
	s, started := f.System(node), time.Now()
	s.RebootDelay = st.Timing.Longest + 2*time.Second
	boots := s.Boots()
	s.Exec(f.ctx, "systemctl", "reboot").Run() // The shutdown may kill the command.
	f.must(s.WaitBooted(f.ctx, boots+1))
	f.t.Logf("%s took %s to shut down and boot, and was off for %s", node, time.Since(started)-s.RebootDelay, s.RebootDelay)
}

func TestStandbyRebootsWhileWitnessIsOff(t *testing.T) {
	f, owner, standby := newQuorumFixture(t, Options{Timing: "lan"})
	f.expectNoClientImpact(owner, func() {
		f.must(f.Lab.Node("witness").PowerCut())
		f.rebootSlowly(standby)
	})
	f.waitOnlyVoter(owner)
}
