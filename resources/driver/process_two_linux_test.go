package driver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"hacluster/internal/proc"
	"hacluster/internal/testutil"
	"hacluster/resources"
	"hacluster/resources/drivertest"
)

// At the end of a lease the agent and the supervisor kill side by side, and the agent may start again at once. No
// start may be left without a record: nothing would ever find it again (S2).
func TestAKillBesideAnotherOneNeverLosesTheNextStart(t *testing.T) {
	s := resources.Spec{Group: "g", Name: "two", Kind: resources.KindProcess, Command: []string{"/bin/sleep", "1000"},
		StateDir:       t.TempDir(),
		PendingTimeout: time.Second, StopBudget: time.Second}
	ctx := context.Background()
	for range 50 {
		agent, err1 := New(s, slog.New(slog.DiscardHandler))
		supervisor, err2 := New(s, slog.New(slog.DiscardHandler))
		if err := errors.Join(err1, err2, agent.Start(ctx, 1)); err != nil {
			t.Fatal(err)
		}
		done := make(chan struct{})
		go func() { defer close(done); _ = supervisor.Kill(ctx) }()
		_, _ = agent.Kill(ctx), agent.Start(ctx, 2) // the supervisor may end that start too
		<-done
		if err := agent.Kill(ctx); err != nil {
			t.Fatal(err)
		}
		if left := marked(t, "HAD_RESOURCE=two"); len(left) > 0 {
			t.Fatalf("processes %v run after a proven kill", left)
		}
	}
}

// marked lists the living processes with a variable in their environment, and kills them.
func marked(t *testing.T, variable string) (pids []int) {
	all, err := proc.List()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range all {
		env, err := os.ReadFile("/proc/" + strconv.Itoa(p.PID) + "/environ")
		if err == nil && !p.Dead() && strings.Contains("\x00"+string(env), "\x00"+variable+"\x00") {
			pids = append(pids, p.PID)
			_ = proc.ID{PID: p.PID, Start: p.Start}.Signal(9)
		}
	}
	return pids
}

// Without a cgroup of its own a daemon is found by its environment, which the kernel shows to whoever may trace it.
// An agent that may not must not say that nothing is left (S2).
func TestWhatHidesItsEnvironmentIsNotCalledGone(t *testing.T) {
	setpriv, err := exec.LookPath("setpriv")
	if os.Getuid() != 0 || err != nil {
		t.Skip("needs root and setpriv")
	}
	d := newTestProcess(t, "", func(s *resources.Spec) {
		s.User, s.Command = "nobody", []string{"/bin/sh", "-c", "sleep 1; setsid sleep 300 & sleep 2"}
	})
	drivertest.MustStart(t, d)
	withoutCgroup(t, d)
	testutil.Eventually(t, "main to end",
		func() bool { st, err := d.Status(context.Background()); return err == nil && st.Failed })
	if st := drivertest.WantStatus(t, d, false, true); !st.Leftovers || strings.Contains(st.Detail, "CAP_SYS_PTRACE") {
		t.Fatalf("with the right to see it: %+v", st)
	}
	for bounds, want := range map[string]string{
		"-sys_ptrace,-perfmon,-sys_admin": "give the agent CAP_SYS_PTRACE", // newer kernels take the other two for it
		"-perfmon,-sys_admin":             "1 of the processes it started are left"} {
		cmd := exec.Command(setpriv, "--bounding-set", bounds, self(t), d.spec.Name, d.spec.StateDir)
		cmd.Env = append(os.Environ(), helperVar+"=status")
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), want) ||
			!strings.Contains(string(out), "Left:true") {
			t.Errorf("bounds %s: got %s, %v, want %q and Left", bounds, out, err, want)
		}
	}
}

// S2: a start that cannot be recorded and cannot be proven ended keeps the record by which the next kill finds it.
func TestAStartThatCannotBeUndoneIsNotForgotten(t *testing.T) {
	d := newTestProcess(t, "wait", nil)
	drivertest.MustStart(t, d)
	pid := drivertest.WantStatus(t, d, true, false).PID
	r, err := d.pid.Read()
	if err != nil || r == nil {
		t.Fatal(r, err)
	}
	// A cgroup that stays populated, as by a process that waits for a disk: a real one may end faster than anybody looks.
	stuck := *r
	stuck.Cgroup = t.TempDir()
	if err := os.WriteFile(filepath.Join(stuck.Cgroup, "cgroup.events"), []byte("populated 1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	d.spec.StopBudget = 20 * time.Millisecond
	drivertest.WantError(t, d.undo(stuck), ErrStillRunning, "")
	d.spec.StopBudget = 5 * time.Second
	if r, err := d.pid.Read(); err != nil || r == nil || r.PID != pid {
		t.Fatalf("the record is gone: %+v, %v", r, err)
	}
	if err := d.undo(*r); err != nil || drivertest.Alive(pid) {
		t.Fatalf("got %v, alive %v", err, drivertest.Alive(pid))
	}
	if r, err := d.pid.Read(); err != nil || r != nil {
		t.Fatalf("the record of what is gone stays: %+v, %v", r, err)
	}
}

// The runner gives a large process longer to end than the stop budget, while its lease lasts.
func TestAKillTakesTheTimeThatItsCallerGivesIt(t *testing.T) {
	d := newTestProcess(t, "wait", nil)
	if err := errors.Join(d.Start(t.Context(), 1), d.takeTurn(t.Context())); err != nil {
		t.Fatal(err)
	}
	usual := d.spec.StopBudget
	d.spec.StopBudget = 20 * time.Millisecond
	defer func() { d.spec.StopBudget = usual }()
	drivertest.WantError(t, d.Kill(t.Context()), context.DeadlineExceeded, "another kill hangs")
	time.AfterFunc(10*d.spec.StopBudget, d.endTurn)
	if err := d.Kill(drivertest.Context(t, 10*time.Second)); err != nil {
		t.Error(err)
	}
}

// L3, as installed: the agent is a unit with KillMode=process, and what it started outlives its restart.
func TestSystemdRestartOfTheAgentKeepsItsProcesses(t *testing.T) {
	drivertest.NeedSystemd(t)
	d := newTestProcess(t, "wait", nil)
	agent, unit := drivertest.InstallUnit(t, New, fmt.Sprintf("KillMode=process\nDelegate=yes\nEnvironment=%s=agent-service\n"+
		"ExecStart=%s %s %s", helperVar, self(t), d.spec.Name, d.spec.StateDir))
	drivertest.MustStart(t, agent)
	testutil.Eventually(t, "the resource", func() bool {
		st, err := d.Status(context.Background())
		return err == nil && st.Running
	})
	pid, first := drivertest.WantStatus(t, d, true, false).PID, drivertest.WantStatus(t, agent, true, false).PID
	for _, how := range []string{"systemctl restart " + unit,
		"systemctl kill --kill-who=main -s KILL " + unit + "; sleep 0.2; systemctl restart " + unit} {
		drivertest.Shell(t, how)
		if now := drivertest.WantStatus(t, agent, true, false).PID; now == first {
			t.Fatalf("%s: the agent was not restarted", how)
		}
		if now := drivertest.WantStatus(t, d, true, false).PID; now != pid || !drivertest.Alive(pid) {
			t.Fatalf("%s: got pid %d, want %d still", how, now, pid)
		}
	}
	if err := d.Kill(context.Background()); err != nil {
		t.Fatal(err)
	}
	if drivertest.Alive(pid) || !drivertest.Alive(drivertest.WantStatus(t, agent, true, false).PID) {
		t.Fatal("want the resource dead and the agent alive")
	}
}
