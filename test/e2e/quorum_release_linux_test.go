//go:build release

package e2e

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"hacluster/internal/api"
	"hacluster/raft/votes"
)

// logCommand logs and returns the output of a command. It ignores the exit code, which only reflects the
// cluster's health.
func (d quorumDrill) logCommand(node string, args ...string) string {
	out, _ := d.Shell(d.ctx, node, args...)
	d.t.Logf("%s: %v\n%s", node, args, out)
	return out
}

// expectBootGuardHolds checks that a node does not start the service, even after the boot guard's usual wait.
func (d quorumDrill) expectBootGuardHolds(node string) {
	d.t.Helper()
	time.Sleep(votes.GuardWait + 5*time.Second)
	d.expectNoStartSinceBoot(node)
}

func (d quorumDrill) expectNoStartSinceBoot(node string) {
	d.t.Helper()
	if d.runCommand(node, "systemctl", "show", "--value", "--property=ExecMainStartTimestampMonotonic", TomcatUnit) != "0" {
		d.t.Fatalf("S2: %s has started the exclusive service", node)
	}
}

func (d quorumDrill) waitAgentRefusesToRun(node string) {
	d.t.Helper()
	d.must(d.waitUntil(d.ctx, "had has stopped on "+node, func() (bool, string) {
		out, _ := d.Shell(d.ctx, node, "systemctl", "show", "--value", "--property=ExecMainStatus", AgentUnit)
		return out == "78", out
	}))
}

// forceQuorum confirms on the standby that the owner is off, and returns the command with which the owner
// rejoins.
func (d quorumDrill) forceQuorum(standby string) []string {
	d.t.Helper()
	d.must(d.waitUntil(d.ctx, "the standby has no leader", func() (bool, string) {
		st, err := d.statusOf(d.ctx, standby)
		return err == nil && st.Leader == "", st.Leader
	}))
	d.logCommand(standby, "hactl", "status")
	out := d.runCommand(standby, "hactl", "quorum", "force", "--lost", OtherMember(standby), "--yes-i-know")
	d.must(d.waitUntil(d.ctx, "the standby runs the service", func() (bool, string) { return d.hasServiceProcess(standby), "" }))
	return append(strings.Fields(regexp.MustCompile(`hactl node rejoin --token \S+`).FindString(out)), "--yes")
}

func newTwoNodeFixture(t *testing.T) (d quorumDrill, owner, standby string) {
	d, owner, standby = newQuorumFixture(t, Options{Timing: "lan"})
	d.runCommand("witness", "systemctl", "disable", "--now", AgentUnit)
	d.runCommand(owner, "hactl", "node", "remove", "witness")
	d.waitOnlyVoter(owner)
	return d, owner, standby
}

func TestDynamicQuorumWithDefaultTiming(t *testing.T) {
	d, owner, standby := newQuorumFixture(t, Options{Timing: "standard"})
	d.expectNoClientImpact(owner, func() {
		d.must(d.Lab.Node("witness").PowerCut())
		d.runCommand(standby, "systemctl", "restart", AgentUnit)
		d.waitForStatus("a restart of the agent has changed no vote", func(st api.Status) bool {
			return !st.Stale && st.Quorum.Voters == 3 && st.Quorum.Alive == 2
		})
		d.logCommand(owner, "hactl", "status")
		d.rebootSlowly(standby)
		d.waitOnlyVoter(owner)
		returned := time.Now()
		d.must(d.PowerOn("witness"))
		d.waitForStatus("the witness responds", func(st api.Status) bool { return st.Quorum.Pending != "" })
		d.logCommand(owner, "hactl", "status")
		d.runCommand("tomcat1", "hactl", "apply", "--wait", "/root/cluster.toml")
		st, err := d.Status(d.ctx)
		d.must(err)
		if took := time.Since(returned); st.Quorum.Alive != 3 || took < votes.RestoreAfter {
			t.Errorf("apply --wait returned %s after the boot of the witness with %+v", took, st.Quorum)
		}
	})
}

func TestTwoMembersWithoutWitness(t *testing.T) {
	d, owner, standby := newTwoNodeFixture(t)
	d.runCommand(owner, "hactl", "status") // This exits with 0 only if the cluster is healthy.
	d.logCommand(owner, "hactl", "validate")
	if out, err := d.Shell(d.ctx, standby, "hactl", "quorum", "force", "--lost", owner, "--yes-i-know"); err == nil {
		t.Fatalf("the quorum was forced in a healthy cluster: %s", out)
	}
	onOneDisk := func() bool {
		return strings.Contains(d.runCommand(owner, "hactl", "-o", "json", "token"), "stored_only_on")
	}
	if onOneDisk() {
		t.Error("a change is reported to be on one disk although the standby is up")
	}
	d.expectNoClientImpact(owner, func() {
		d.must(d.Lab.Node(standby).PowerCut())
		if !onOneDisk() {
			t.Error("a change is not reported to be on one disk although the standby is off")
		}
		d.runCommand(owner, "systemctl", "restart", AgentUnit) // The boot guard must not apply.
		d.must(d.Client.WaitSteady(d.ctx, time.Now(), 5*time.Second))
		d.must(d.PowerOn(standby))
		d.waitOnlyVoter(owner)
	})
	d.runCommand(owner, "hactl", "group", "move", Group, "--to", standby, "--wait")
	d.waitOnlyVoter(standby)
	d.rebootSlowly(standby)
	d.waitOnlyVoter(owner)

	t.Log("the only voter boots, and the other member confirms")
	d.must(d.Lab.Node(owner).PowerCut())
	d.must(d.PowerOn(owner))
	booted := time.Now()
	d.waitOnlyVoter(owner)
	if took := time.Since(booted); took > votes.GuardWait/2 {
		t.Errorf("the only voter waited for %s although the other member is up", took)
	}

	t.Log("the only voter boots alone")
	d.must(d.Lab.Node(standby).PowerCut())
	d.must(d.Lab.Node(owner).PowerCut())
	booted = time.Now()
	d.must(d.PowerOn(owner))
	d.must(d.waitUntil(d.ctx, "the only voter runs the service", func() (bool, string) { return d.hasServiceProcess(owner), "" }))
	if took := time.Since(booted); took < votes.GuardWait {
		t.Errorf("the only voter started the service after just %s", took)
	}
}

func TestOnlyVoterBootsAfterForcedQuorum(t *testing.T) {
	d, owner, standby := newTwoNodeFixture(t)
	d.must(d.Lab.Node(owner).PowerCut())
	rejoin := d.forceQuorum(standby)
	d.expectNoClientImpact(standby, func() {
		t.Log("a firewall separates the members, so only the virtual IP shows that the cluster has continued")
		d.runCommand(standby, "nft", "add table inet apart; add chain inet apart in { type filter hook input priority 0; }; "+
			"add rule inet apart in ip saddr "+d.Lab.Node(owner).Addr(0).String()+" drop")
		d.must(d.PowerOn(owner))
		d.expectBootGuardHolds(owner)
		d.logCommand(owner, "hactl", "status")
		d.runCommand(standby, "nft", "delete table inet apart")
		d.waitAgentRefusesToRun(owner)
		d.expectNoStartSinceBoot(owner)
		d.logCommand(owner, "hactl", "status")
		d.runCommand(owner, rejoin...)
		d.waitOnlyVoter(standby)
	})
}

// The administrator was wrong: the owner was only cut off. It must stop as soon as it reaches the other member.
func TestRunningOnlyVoterStopsAfterForcedQuorum(t *testing.T) {
	d, owner, standby := newTwoNodeFixture(t)
	d.must(d.Lab.Partition(owner, standby))
	d.forceQuorum(standby)
	if !d.hasServiceProcess(owner) {
		t.Fatal("the only voter stopped its service because the standby was unreachable")
	}
	d.must(d.Lab.Heal())
	d.waitAgentRefusesToRun(owner)
	if d.hasServiceProcess(owner) {
		t.Error("S2: the old owner still runs the service")
	}
	if out := d.runCommand(owner, "ip", "-brief", "address"); strings.Contains(out, d.VIP.String()) {
		t.Error("S1: the old owner still has the virtual IP")
	}
	d.must(d.waitSteady(d.ctx, time.Now()))

	t.Log("the old owner remembers that it must rejoin")
	d.must(d.Lab.Partition(owner, standby))
	if _, err := d.Shell(d.ctx, owner, "systemctl", "start", AgentUnit); err == nil {
		t.Error("had starts on the old owner")
	}
}
