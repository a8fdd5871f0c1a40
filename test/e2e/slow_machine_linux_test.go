//go:build release

package e2e

import (
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
)

func TestAgentStartsOnASlowDisk(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("strace"); err != nil {
		t.Skip("needs strace:", err)
	}
	f := newFixture(t, Options{Timing: "standard", DefaultProbe: true})
	standby := OtherMember(f.owner())
	agentPID := func() int {
		pid, _ := f.AgentPID(standby) // There is no agent for a moment after the kill.
		return pid
	}
	killed, err := f.AgentPID(standby)
	f.must(err)
	repair := f.delayFsyncOfProcess(f.supervisors[standby].PID(), 2*time.Second)
	f.must(f.Lab.Node(standby).Signal(killed, syscall.SIGKILL))

	took := testutil.EventuallyWithin(t, 50*time.Second, "a new agent responds", func() bool {
		_, err := f.statusOf(f.ctx, standby)
		return err == nil && agentPID() != killed
	})
	t.Logf("the agent started in %s", took)
	started := agentPID()

	time.Sleep(20 * time.Second) // The disk stays slow for more than two hang timeouts.
	repair()
	f.mustBeReady()
	if agentPID() != started {
		t.Error("the agent was replaced after its start")
	}
}

// stopSupervisor makes sure that a long pause triggers systemd's watchdog. Otherwise, the supervisor can wake up before
// systemd and send a keepalive. systemd sends SIGCONT together with the watchdog's signal.
const stopSupervisor = "systemctl kill --kill-whom=main --signal=STOP " + AgentUnit

// The pause triggers systemd's watchdog. Nobody can take over, so the service must continue as on a single server.
func TestLongPauseOfTheOnlyVoterKeepsTheService(t *testing.T) {
	f, owner, _ := newQuorumFixture(t, Options{Timing: "standard"})
	o := findColdOwner(f.ctx, t, f.Cluster)
	f.runCommand("witness", "systemctl", "disable", "--now", AgentUnit)
	f.runCommand(owner, "hactl", "node", "remove", "witness", "--yes")
	f.waitOnlyVoter(owner)
	defer f.logCommand(owner, "journalctl", "--unit", AgentUnit, "--lines=60")

	o.shell(stopSupervisor)
	f.must(f.pause(f.ctx, 80*time.Second, owner))
	resumed := time.Now()
	f.eventually("clients are served", func() (bool, string) { return f.Client.AnsweredBy(owner, resumed), "" })
	t.Logf("clients were served %s after the pause", time.Since(resumed))
	f.expectNoClientImpact(owner, func() {
		f.eventually("systemd has restarted had", func() (bool, string) {
			out := o.shell("systemctl show --property=NRestarts,SubState " + AgentUnit)
			return strings.Contains(out, "NRestarts=1") && strings.Contains(out, "SubState=running"), out
		})
		f.eventually("the executor has exited", func() (bool, string) {
			out := o.shell("pgrep -f 'had [e]xecute' || true")
			return out == "", out
		})
	})
	if pid := o.mainPID(); pid != o.pid {
		t.Errorf("process %s was replaced by %s", o.pid, pid)
	}
}

// The network returns later than the paused owner, and later than TimeoutAbortSec.
func TestLongPauseWithoutQuorumKeepsTheService(t *testing.T) {
	f, owner, _ := newQuorumFixture(t, Options{Timing: "standard"})
	o := findColdOwner(f.ctx, t, f.Cluster)
	o.cutAllLinks()
	o.shell(stopSupervisor)
	f.must(f.pause(f.ctx, 35*time.Second, owner))
	time.Sleep(20 * time.Second)
	expectOutput(f.ctx, t, f.Cluster, owner, "SubState=stop-watchdog", "systemctl", "show", "--property=SubState", AgentUnit)
	o.waitFrozen()
	o.healAndExpectSameProcess()
}

// S2: if both processes of had are frozen until the lease expires, systemd's watchdog causes the service to be killed.
func TestSystemdWatchdogEndsAStoppedHad(t *testing.T) {
	f, owner, standby := newQuorumFixture(t, Options{Timing: "standard"})
	o := findColdOwner(f.ctx, t, f.Cluster)
	defer f.logCommand(owner, "journalctl", "--unit", AgentUnit, "--lines=40")

	o.shell("p=$(systemctl show --property=MainPID --value " + AgentUnit + ") && kill -STOP $p $(pgrep -P $p)")
	t.Logf("the service was killed after %s", o.waitKilled(time.Minute))
	f.eventually("systemd has restarted had", func() (bool, string) {
		out := o.shell("systemctl show --property=NRestarts --value " + AgentUnit)
		return out == "1", out
	})
	f.mustBeReady()
	if f.owner() != standby {
		t.Error("the standby has not taken over")
	}
}

// The README sets the witness before the first configuration, and an administrator needs some time to type the command.
func TestWitnessIsSetBeforeTheFirstConfiguration(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Options{Members: members, NoApply: true})
	time.Sleep(30 * time.Second)
	out, err := f.Hactl(f.ctx, members[0], "witness", "set", t.TempDir(), "--wait")
	t.Log(out)
	f.must(err)

	// The vote must be free now, and it must be released again without a configuration.
	f.must(f.Lab.Node(members[1]).Pause())
	f.eventually("a member holds the witness vote", func() (bool, string) {
		st, err := f.statusOf(f.ctx, members[0])
		return err == nil && st.Quorum.Witness.Holder == members[0], st.Quorum.Summary()
	})
	f.must(f.Lab.Node(members[1]).Resume())
	f.must(f.waitWitnessVoteFree(f.ctx))
}
