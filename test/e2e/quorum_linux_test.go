//go:build integration

package e2e

import (
	"context"
	"fmt"
	"testing"
	"time"

	"hacluster/internal/api"
)

type quorumDrill struct {
	*Cluster
	t   *testing.T
	ctx context.Context
}

func newQuorumFixture(t *testing.T, o Options) (d quorumDrill, owner, standby string) {
	t.Helper()
	o.Service, o.Cold, o.Minimal = "test", true, true
	c, ctx := startSystemdTestCluster(t, o)
	d = quorumDrill{c, t, ctx}
	owner, err := c.Owner(ctx)
	d.must(err)
	return d, owner, OtherMember(owner)
}

func (d quorumDrill) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d quorumDrill) runCommand(node string, args ...string) string {
	d.t.Helper()
	out, err := d.Shell(d.ctx, node, args...)
	d.must(err)
	d.t.Logf("%s: %v\n%s", node, args, out)
	return out
}

func (d quorumDrill) waitForStatus(what string, ok func(api.Status) bool) {
	d.t.Helper()
	d.must(d.waitUntil(d.ctx, what, func() (bool, string) {
		st, err := d.Status(d.ctx)
		return err == nil && ok(st), fmt.Sprintf("%v, %+v, %v", err, st.Quorum, st.Warnings)
	}))
}

// waitOnlyVoter waits until a member is the only voter and has the group online, and the other member
// responds.
func (d quorumDrill) waitOnlyVoter(node string) {
	d.t.Helper()
	d.waitForStatus(node+" serves as the only voter", func(st api.Status) bool {
		return !st.Stale && st.Quorum.OnlyVoter == node && MainGroup(st).Owner == node && MainGroup(st).State == api.GroupOnline &&
			st.HasOtherMember(node)
	})
}

// expectNoClientImpact checks that no request fails during the steps, and that the owner's service is not
// restarted.
func (d quorumDrill) expectNoClientImpact(owner string, steps func()) {
	d.t.Helper()
	d.must(d.waitSteady(d.ctx, time.Now()))
	invocation := func() string { return d.runCommand(owner, "systemctl", "show", "--property=InvocationID", TomcatUnit) }
	before, since := invocation(), d.Client.Mark()
	steps()
	d.must(d.waitSteady(d.ctx, time.Now()))
	report, err := d.Client.Report(since)
	d.must(err)
	d.t.Logf("%d of %d requests failed", report.Failed, len(d.Client.Requests(since)))
	if restarted := invocation() != before; report.Failed > 0 || restarted {
		d.t.Errorf("%d requests failed; service restarted: %v", report.Failed, restarted)
	}
}

// rebootSlowly reboots a node gracefully, and keeps it off for longer than any lease.
func (d quorumDrill) rebootSlowly(node string) {
	d.t.Helper()
	st, err := d.Status(d.ctx)
	d.must(err)
	s, started := d.System(node), time.Now()
	s.RebootDelay = st.Timing.Longest + 2*time.Second
	boots := s.Boots()
	s.Exec(d.ctx, "systemctl", "reboot").Run() // The shutdown may kill the command.
	d.must(s.WaitBooted(d.ctx, boots+1))
	d.t.Logf("%s took %s to shut down and boot, and was off for %s", node, time.Since(started)-s.RebootDelay, s.RebootDelay)
}

func TestStandbyRebootsWhileWitnessIsOff(t *testing.T) {
	d, owner, standby := newQuorumFixture(t, Options{Timing: "lan"})
	d.expectNoClientImpact(owner, func() {
		d.must(d.Lab.Node("witness").PowerCut())
		d.rebootSlowly(standby)
	})
	d.waitOnlyVoter(owner)
}
