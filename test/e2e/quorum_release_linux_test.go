//go:build release

package e2e

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
	"hacluster/internal/manage/api"
	"hacluster/raft/votes"
)

// logCommand logs and returns the output of a command. It ignores the exit code, which only reflects the
// cluster's health.
func (f *fixture) logCommand(node string, args ...string) string {
	out, _ := f.Shell(f.ctx, node, args...)
	f.t.Logf("%s: %v\n%s", node, args, out)
	return out
}

// expectBootGuardHolds checks that a node does not start the service, even after the boot guard's usual wait.
func (f *fixture) expectBootGuardHolds(node string) {
	f.t.Helper()
	time.Sleep(votes.GuardWait + 5*time.Second)
	f.expectNoStartSinceBoot(node)
}

func (f *fixture) expectNoStartSinceBoot(node string) {
	f.t.Helper()
	if f.runCommand(node, "systemctl", "show", "--value", "--property=ExecMainStartTimestampMonotonic", TomcatUnit) != "0" {
		f.t.Fatalf("S2: %s has started the exclusive service", node)
	}
}

func (f *fixture) waitAgentRefusesToRun(node string) {
	f.t.Helper()
	f.must(f.waitUntil(f.ctx, "had has stopped on "+node, func() (bool, string) {
		out, _ := f.Shell(f.ctx, node, "systemctl", "show", "--value", "--property=ExecMainStatus", AgentUnit)
		return out == "78", out
	}))
}

// forceQuorum confirms on the standby that the owner is off, and returns the command with which the owner
// rejoins.
func (f *fixture) forceQuorum(standby string) []string {
	f.t.Helper()
	f.must(f.waitUntil(f.ctx, "the standby has no leader", func() (bool, string) {
		st, err := f.statusOf(f.ctx, standby)
		return err == nil && st.Leader == "", st.Leader
	}))
	f.logCommand(standby, "hactl", "status")
	out := f.runCommand(standby, "hactl", "cluster", "force-quorum", "--lost", OtherMember(standby), "--yes")
	f.eventually("the standby runs the service", func() (bool, string) { return f.hasServiceProcess(standby), "" })
	return append(strings.Fields(regexp.MustCompile(`hactl node rejoin --token \S+`).FindString(out)), "--yes")
}

// newTwoNodeFixture starts a cluster and removes its witness, which makes the owner the only voter.
func newTwoNodeFixture(t *testing.T) (f *fixture, owner, standby string) {
	f, owner, standby = newQuorumFixture(t, Options{Timing: "lan"})
	f.runCommand("witness", "systemctl", "disable", "--now", AgentUnit)
	f.runCommand(owner, "hactl", "node", "remove", "witness", "--yes")
	f.waitOnlyVoter(owner)
	return f, owner, standby
}

func TestDynamicQuorumWithDefaultTiming(t *testing.T) {
	f, owner, standby := newQuorumFixture(t, Options{Timing: "standard"})
	f.expectNoClientImpact(owner, func() {
		f.must(f.Lab.Node("witness").PowerCut())
		f.runCommand(standby, "systemctl", "restart", AgentUnit)
		f.waitForStatus("a restart of the agent has changed no vote", func(st api.Status) bool {
			return !st.Stale && st.Quorum.Voters == 3 && st.Quorum.Alive == 2
		})
		f.logCommand(owner, "hactl", "status")
		f.rebootSlowly(standby)
		f.waitOnlyVoter(owner)
		returned := time.Now()
		f.must(f.PowerOn("witness"))
		f.waitForStatus("the witness responds", func(st api.Status) bool { return st.Quorum.Pending != "" })
		f.logCommand(owner, "hactl", "status")
		f.runCommand("tomcat1", "hactl", "apply", "--wait", "/root/cluster.toml")
		st, err := f.Status(f.ctx)
		f.must(err)
		if took := time.Since(returned); st.Quorum.Alive != 3 || took < votes.RestoreAfter {
			t.Errorf("apply --wait returned %s after the boot of the witness with %+v", took, st.Quorum)
		}
	})
}

func TestTwoMembersWithoutWitness(t *testing.T) {
	f, owner, standby := newTwoNodeFixture(t)
	f.runCommand(owner, "hactl", "status") // This exits with 0 only if the cluster is healthy.
	f.logCommand(owner, "hactl", "validate")
	if out, err := f.Shell(f.ctx, standby, "hactl", "cluster", "force-quorum", "--lost", owner, "--yes"); err == nil {
		t.Fatalf("the quorum was forced in a healthy cluster: %s", out)
	}
	onOneDisk := func() bool {
		return strings.Contains(f.runCommand(owner, "hactl", "-o", "json", "token"), "stored_only_on")
	}
	if onOneDisk() {
		t.Error("a change is reported to be on one disk although the standby is up")
	}
	f.expectNoClientImpact(owner, func() {
		f.must(f.Lab.Node(standby).PowerCut())
		if !onOneDisk() {
			t.Error("a change is not reported to be on one disk although the standby is off")
		}
		f.runCommand(owner, "systemctl", "restart", AgentUnit) // The boot guard must not apply.
		f.must(f.Client.WaitSteady(f.ctx, time.Now(), 5*time.Second))
		f.must(f.PowerOn(standby))
		f.waitOnlyVoter(owner)
	})
	f.runCommand(owner, "hactl", "group", "move", Group, "--to", standby, "--wait")
	f.expectNoClientImpact(standby, func() {
		f.must(f.Lab.Node(owner).PowerCut()) // The command has waited for the vote.
		f.must(f.sleepPastTakeover(f.ctx))
		f.must(f.PowerOn(owner))
	})
	f.waitOnlyVoter(standby)
	f.rebootSlowly(standby)
	f.waitOnlyVoter(owner)

	t.Log("the only voter boots, and the other member confirms")
	f.must(f.Lab.Node(owner).PowerCut())
	f.must(f.PowerOn(owner))
	booted := time.Now()
	f.waitOnlyVoter(owner)
	if took := time.Since(booted); took > votes.GuardWait/2 {
		t.Errorf("the only voter waited for %s although the other member is up", took)
	}

	t.Log("the only voter boots alone")
	f.must(f.Lab.Node(standby).PowerCut())
	f.must(f.Lab.Node(owner).PowerCut())
	booted = time.Now()
	f.must(f.PowerOn(owner))
	f.eventually("the only voter runs the service", func() (bool, string) { return f.hasServiceProcess(owner), "" })
	if took := time.Since(booted); took < votes.GuardWait {
		t.Errorf("the only voter started the service after just %s", took)
	}
}

func TestOnlyVoterBootsAfterForcedQuorum(t *testing.T) {
	f, owner, standby := newTwoNodeFixture(t)
	f.must(f.Lab.Node(owner).PowerCut())
	rejoin := f.forceQuorum(standby)
	f.expectNoClientImpact(standby, func() {
		t.Log("a firewall separates the members, so only the virtual IP shows that the cluster has continued")
		f.runCommand(standby, "nft", "add table inet apart; add chain inet apart in { type filter hook input priority 0; }; "+
			"add rule inet apart in ip saddr "+f.Lab.Node(owner).Addr(0).String()+" drop")
		f.must(f.PowerOn(owner))
		f.expectBootGuardHolds(owner)
		f.logCommand(owner, "hactl", "status")
		f.runCommand(standby, "nft", "delete table inet apart")
		f.waitAgentRefusesToRun(owner)
		f.expectNoStartSinceBoot(owner)
		f.logCommand(owner, "hactl", "status")
		f.runCommand(owner, rejoin...)
		f.waitOnlyVoter(standby)
	})
}

// The administrator was wrong: the owner was only cut off. It must stop as soon as it reaches the other member.
func TestRunningOnlyVoterStopsAfterForcedQuorum(t *testing.T) {
	f, owner, standby := newTwoNodeFixture(t)
	f.must(f.Lab.Partition(owner, standby))
	f.forceQuorum(standby)
	if !f.hasServiceProcess(owner) {
		t.Fatal("the only voter stopped its service because the standby was unreachable")
	}
	f.must(f.Lab.Heal())
	f.waitAgentRefusesToRun(owner)
	if f.hasServiceProcess(owner) {
		t.Error("S2: the old owner still runs the service")
	}
	if out := f.runCommand(owner, "ip", "-brief", "address"); strings.Contains(out, f.VIP.String()) {
		t.Error("S1: the old owner still has the virtual IP")
	}
	f.must(f.waitSteady(f.ctx, time.Now()))

	t.Log("the old owner remembers that it must rejoin")
	f.must(f.Lab.Partition(owner, standby))
	if _, err := f.Shell(f.ctx, owner, "systemctl", "start", AgentUnit); err == nil {
		t.Error("had starts on the old owner")
	}
}

// A superseded only voter announces the virtual IP when its carrier returns, and stops a moment later.
func TestClientsLeaveASupersededOnlyVoter(t *testing.T) {
	f, owner, standby := newTwoNodeFixture(t)
	old := f.Lab.Node(owner)
	f.must(old.CableOut())
	f.forceQuorum(standby)
	f.must(f.Client.WaitSteady(f.ctx, time.Now(), 5*time.Second)) // Wait out the new owner's first announcements.
	f.must(old.CableIn())
	f.waitAgentRefusesToRun(owner)
	// Which announcement came last is a race, so force the bad outcome.
	f.must(f.Lab.Client().Command(f.ctx, "ip", "neigh", "replace", f.VIP.Addr().String(), "lladdr",
		old.MAC(0).String(), "nud", "reachable", "dev", "eth0").Run())
	stopped := time.Now()
	took := testutil.EventuallyWithin(t, 5*time.Second, "clients reach the new owner", func() bool {
		return f.Client.AnsweredBy(standby, stopped)
	})
	t.Logf("clients were served %s after the old owner had stopped", took)
}

func TestBootGuardExplainsAReinstalledMember(t *testing.T) {
	f, owner, standby := newTwoNodeFixture(t)
	f.runCommand(standby, "systemctl", "stop", AgentUnit)
	f.must(f.Lab.Node(owner).PowerCut())
	// Like a reinstalled member, this accepts connections on the cluster port and fails the TLS handshake.
	f.runCommand(standby, "systemd-run", "--unit=stranger", "/usr/local/bin/testservice", "-name", standby, "-listen", ":7400")
	f.must(f.PowerOn(owner))
	f.expectBootGuardHolds(owner)
	if status := f.logCommand(owner, "hactl", "status"); !strings.Contains(status, "`hactl explain start-blocked`") {
		t.Fatal("the status does not lead to the explanation")
	}
	if !strings.Contains(f.logCommand(owner, "hactl", "explain", "start-blocked"), "reinstalled") {
		t.Fatal("the explanation does not mention a reinstalled member")
	}
	f.runCommand(standby, "systemctl", "stop", "stranger")
	f.eventually("the only voter runs the service", func() (bool, string) { return f.hasServiceProcess(owner), "" })
}
