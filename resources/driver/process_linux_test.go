//go:build integration

// These tests need root. Without a cgroup or CAP_SYS_PTRACE, the driver refuses to confirm a kill whenever an unrelated
// process hides its environment, so the results would depend on what else runs on the machine.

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
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/testutil"
	"hacluster/resources"
	"hacluster/resources/drivertest"
)

func (d *processDriver) logText() string {
	b, _ := os.ReadFile(d.stateFile(".log"))
	return string(b)
}

// waitForLogLine waits until the program has written a line that begins with word, and returns the rest of
// that line.
func (d *processDriver) waitForLogLine(t *testing.T, word string) string {
	t.Helper()
	rest := ""
	testutil.Eventually(t, "log line "+word, func() bool {
		for line := range strings.Lines(d.logText()) {
			if r, ok := strings.CutPrefix(line, word); ok && strings.HasSuffix(r, "\n") {
				rest = strings.TrimSpace(r)
				return true
			}
		}
		return false
	})
	return rest
}

func TestProcessLifecycle(t *testing.T) {
	d := newTestProcess(t, "graceful", nil)
	drivertest.WantStatus(t, d, false, false)
	drivertest.MustStart(t, d)
	d.waitForLogLine(t, "ready")
	pid := drivertest.WantStatus(t, d, true, false).PID
	st, err := proc.ReadStat(pid)
	if err != nil || st.Session != pid {
		t.Fatalf("session: got %+v, %v, want its own", st, err)
	}
	drivertest.MustStart(t, d)
	if again := drivertest.WantStatus(t, d, true, false).PID; again != pid {
		t.Fatalf("a second Start: got pid %d, want %d adopted", again, pid)
	}
	if err := d.Stop(context.Background(), 8); err != nil {
		t.Fatal(err)
	}
	d.waitForLogLine(t, "got terminated")
	drivertest.WantStatus(t, d, false, false)
	if drivertest.Alive(pid) {
		t.Fatal("alive after Stop")
	}
	if left, _ := filepath.Glob(d.stateFile(".pid*")); len(left) > 0 {
		t.Fatalf("left behind: %v", left)
	}
	if err := errors.Join(d.Stop(context.Background(), 8), d.Kill(context.Background())); err != nil {
		t.Fatalf("stopping what is stopped: %v", err)
	}
}

func TestProcessStopSignalIsConfigurable(t *testing.T) {
	d := newTestProcess(t, "graceful", func(s *resources.Spec) { s.StopSignal = "usr1" })
	drivertest.MustStart(t, d)
	d.waitForLogLine(t, "ready")
	if err := d.Stop(context.Background(), 8); err != nil {
		t.Fatal(err)
	}
	d.waitForLogLine(t, "got user defined signal 1")
	_, err := New(resources.Spec{Name: "x", Kind: resources.KindProcess, Command: []string{"x"}, StateDir: "/x",
		StopSignal: "SIGNOPE"}, nil)
	drivertest.WantError(t, err, nil, `stop_signal "SIGNOPE" is not a valid signal name`)
}

func TestProcessIsKilledAfterStopTimeout(t *testing.T) {
	d := newTestProcess(t, "ignore-term", nil)
	drivertest.MustStart(t, d)
	d.waitForLogLine(t, "ready")
	pid := drivertest.WantStatus(t, d, true, false).PID
	began := time.Now()
	if err := d.Stop(drivertest.Context(t, 300*time.Millisecond), 8); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(began); took < 300*time.Millisecond || took > time.Minute {
		t.Fatalf("Stop took %v, want the bound of 300 ms and the kill", took)
	}
	if drivertest.Alive(pid) {
		t.Fatal("alive after Stop")
	}
}

func TestProcessCanceledStopKillsNothing(t *testing.T) {
	d := newTestProcess(t, "ignore-term", nil)
	drivertest.MustStart(t, d)
	d.waitForLogLine(t, "ready")
	ctx, cancel := context.WithCancel(context.Background())
	time.AfterFunc(100*time.Millisecond, cancel)
	drivertest.WantError(t, d.Stop(ctx, 8), context.Canceled, "stopping app")
	drivertest.WantStatus(t, d, true, false)
}

func TestProcessStopAndKillAfterSIGSTOP(t *testing.T) {
	for name, end := range map[string]func(*processDriver) error{
		"Kill": func(d *processDriver) error { return d.Kill(context.Background()) },
		"Stop": func(d *processDriver) error { return d.Stop(context.Background(), 8) },
	} {
		t.Run(name, func(t *testing.T) {
			d := newTestProcess(t, "graceful", nil)
			drivertest.MustStart(t, d)
			d.waitForLogLine(t, "ready")
			pid := drivertest.WantStatus(t, d, true, false).PID
			if err := unix.Kill(pid, unix.SIGSTOP); err != nil {
				t.Fatal(err)
			}
			testutil.Eventually(t, "stopped", func() bool { st, err := proc.ReadStat(pid); return err == nil && st.State == 'T' })
			if err := end(d); err != nil {
				t.Fatal(err)
			}
			if drivertest.Alive(pid) {
				t.Fatal("alive")
			}
		})
	}
}

// withoutCgroup moves a running program out of its cgroup, to simulate a machine without writable cgroups.
func withoutCgroup(t *testing.T, d *processDriver) {
	t.Helper()
	r, err := d.pidFile.Read()
	if err != nil || r == nil {
		t.Fatalf("record: %v, %v", r, err)
	}
	dir := r.Cgroup
	if dir == "" {
		return
	}
	t.Cleanup(func() {
		if err := errors.Join(d.Kill(context.Background()), proc.RemoveCgroup(dir)); err != nil {
			t.Errorf("cleaning up: %v", err)
		}
	})
	procs, err := proc.CgroupProcesses(dir)
	for _, p := range procs {
		to := filepath.Join(filepath.Dir(dir), "cgroup.procs")
		if e := os.WriteFile(to, []byte(strconv.Itoa(p.PID)), 0); !errors.Is(e, syscall.ESRCH) {
			err = errors.Join(err, e)
		}
	}
	r.Cgroup = ""
	if err := errors.Join(err, d.pidFile.Write(*r)); err != nil {
		t.Fatal(err)
	}
}

func TestProcessDetachedGrandchildrenAreKilled(t *testing.T) {
	for _, mode := range []string{"family", "orphans"} {
		for _, cg := range []bool{true, false} {
			for name, end := range map[string]func(*processDriver) error{
				"Kill": func(d *processDriver) error { return d.Kill(context.Background()) },
				"Stop": func(d *processDriver) error { return d.Stop(drivertest.Context(t, 500*time.Millisecond), 8) },
			} {
				t.Run(fmt.Sprintf("%s, cgroup %v, %s", mode, cg, name), func(t *testing.T) {
					d := newTestProcess(t, mode, nil)
					drivertest.MustStart(t, d)
					grandchild := drivertest.Atoi(t, d.waitForLogLine(t, "ignore-term "))
					r, err := d.pidFile.Read()
					if err != nil {
						t.Fatal(err)
					}
					if cg && r.Cgroup == "" {
						t.Skip("needs a writable cgroup version 2 hierarchy")
					}
					if !cg {
						withoutCgroup(t, d)
					}
					testutil.Eventually(t, "the child to end", func() bool {
						return !drivertest.Alive(drivertest.Atoi(t, d.waitForLogLine(t, "child ")))
					})
					if mode == "orphans" {
						testutil.Eventually(t, "main to end", func() bool { return !drivertest.Alive(r.PID) })
						if st := drivertest.WantStatus(t, d, false, true); !st.Leftovers ||
							!strings.Contains(st.Detail, "1 leftover child processes") {
							t.Fatalf("got %+v, want the grandchild in it", st)
						}
					}
					if !drivertest.Alive(grandchild) {
						t.Fatal("the grandchild does not run")
					}
					if err := end(d); err != nil {
						t.Fatal(err)
					}
					if drivertest.Alive(grandchild) {
						t.Fatal("the grandchild is alive")
					}
					if st := drivertest.WantStatus(t, d, false, false); st.Leftovers {
						t.Fatalf("after the kill: got %+v, want nothing left", st)
					}
				})
			}
		}
	}
}

func TestProcessStartKillsLeftovers(t *testing.T) {
	d := newTestProcess(t, "orphans", nil)
	drivertest.MustStart(t, d)
	first := drivertest.Atoi(t, d.waitForLogLine(t, "ignore-term "))
	testutil.Eventually(t, "main to end", func() bool { st, _ := d.Status(context.Background()); return st.Failed })
	drivertest.MustStart(t, d)
	if drivertest.Alive(first) {
		t.Fatal("two generations run")
	}
}

func TestProcessExitWakesWatcher(t *testing.T) {
	for name, adopt := range map[string]bool{"own child": false, "adopted process": true} {
		t.Run(name, func(t *testing.T) {
			d := newTestProcess(t, "wait", nil)
			if adopt {
				startByAgent(t, d)
			} else {
				drivertest.MustStart(t, d)
			}
			wakes := drivertest.Watch(t, d)
			<-wakes // Watch wakes exactly once when it has opened the pidfd.
			drivertest.KillAndExpectWake(t, d, wakes)
		})
	}
}

func TestProcessWatchFollowsTheNextStart(t *testing.T) {
	d := newTestProcess(t, "wait", nil)
	wakes := drivertest.Watch(t, d)
	for range 3 {
		drivertest.DrainWakes(wakes)
		drivertest.MustStart(t, d)
		<-wakes
		drivertest.DrainWakes(wakes)
		if err := unix.Kill(drivertest.WantStatus(t, d, true, false).PID, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		drivertest.WaitForFailure(t, d, wakes)
	}
}

// startByAgent starts the resource from a short-lived process, so that the program is not our child.
func startByAgent(t *testing.T, d *processDriver) {
	t.Helper()
	cmd := exec.Command(testBinary(t), d.spec.Name, d.spec.StateDir)
	cmd.Env = append(os.Environ(), helperVar+"=agent")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("agent: %v: %s", err, out)
	}
}

func TestProcessSurvivesTheAgentAndIsAdopted(t *testing.T) {
	d := newTestProcess(t, "wait", nil)
	startByAgent(t, d)
	pid := drivertest.WantStatus(t, d, true, false).PID
	if st, err := proc.ReadStat(pid); err != nil || st.Parent == os.Getpid() {
		t.Fatalf("got parent %d, %v, want another", st.Parent, err)
	}
	later, err := New(d.spec, drivertest.Log(t))
	if err != nil {
		t.Fatal(err)
	}
	drivertest.MustStart(t, later)
	if got := drivertest.WantStatus(t, later, true, false).PID; got != pid {
		t.Fatalf("got pid %d, want %d adopted", got, pid)
	}
	if err := later.Kill(context.Background()); err != nil {
		t.Fatal(err)
	}
	if drivertest.Alive(pid) {
		t.Fatal("alive after Kill")
	}
	drivertest.WantStatus(t, d, false, false)
}

// S2: deleting the state directory must not lead to a second instance on any node.
func TestProcessDeletedPIDFileIsRestored(t *testing.T) {
	for _, cg := range []bool{true, false} {
		t.Run(fmt.Sprintf("cgroup %v", cg), func(t *testing.T) {
			d := newTestProcess(t, "wait", nil)
			drivertest.MustStart(t, d)
			if !cg {
				withoutCgroup(t, d)
			}
			pid := drivertest.WantStatus(t, d, true, false).PID
			for _, who := range []string{"the agent", "the next agent"} {
				if err := os.RemoveAll(d.spec.StateDir); err != nil {
					t.Fatal(err)
				}
				if who == "the next agent" {
					again, err := New(d.spec, drivertest.Log(t))
					if err != nil {
						t.Fatal(err)
					}
					d = again.(*processDriver)
				}
				if got := drivertest.WantStatus(t, d, true, false).PID; got != pid {
					t.Errorf("%s finds process %d, not %d", who, got, pid)
				}
			}
			if err := d.Kill(t.Context()); err != nil || drivertest.Alive(pid) {
				t.Errorf("not killed: %v", err)
			}
			drivertest.WantStatus(t, d, false, false)
		})
	}
}

// The environment of the renamed program still contains the old name.
func TestProcessIsNotAdoptedUnderOldName(t *testing.T) {
	first := newTestProcess(t, "wait", nil)
	drivertest.MustStart(t, first)
	renamed := newTestProcess(t, "wait", func(s *resources.Spec) { s.Name, s.StateDir = "legacy", first.spec.StateDir })
	if err := Rename(first.spec, renamed.spec); err != nil {
		t.Fatal(err)
	}
	drivertest.WantStatus(t, renamed, true, false)
	drivertest.WantStatus(t, newTestProcess(t, "wait", func(s *resources.Spec) { *s = first.spec }), false, false)
}

// Otherwise any user on a standby could keep the service from starting there.
func TestProcessOfOtherUserIsNotAdopted(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	for user, want := range map[string]bool{"": false, "nobody": true} {
		d := newTestProcess(t, "wait", func(s *resources.Spec) { s.User = user })
		forged := exec.Command("sleep", "60")
		forged.Env = []string{d.pidFile.ProgramMark(), "HAD_INSTANCE=" + strings.Repeat("0", 32)}
		forged.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
		if err := forged.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { forged.Process.Kill(); forged.Wait() })
		testutil.Eventually(t, "the environment is visible", func() bool {
			return len(proc.FindMarked(d.pidFile.ProgramMark())) == 1
		})
		st, err := d.Status(t.Context())
		if err != nil || st.Running != want {
			t.Errorf("a resource of user %q: %+v, %v", user, st, err)
		}
	}
}

func TestProcessOfAnInterruptedStartIsAdopted(t *testing.T) {
	for _, cg := range []bool{true, false} {
		t.Run(fmt.Sprintf("cgroup %v", cg), func(t *testing.T) {
			d := newTestProcess(t, "wait", nil)
			drivertest.MustStart(t, d)
			pid := drivertest.WantStatus(t, d, true, false).PID
			if !cg {
				withoutCgroup(t, d)
			}
			r, err := d.pidFile.Read()
			if err != nil {
				t.Fatal(err)
			}
			r.PID, r.Start = 0, 0 // This is the record from before the fork.
			if err := d.pidFile.Write(*r); err != nil {
				t.Fatal(err)
			}
			if got := drivertest.WantStatus(t, d, true, false).PID; got != pid {
				t.Fatalf("got pid %d, want %d", got, pid)
			}
			drivertest.MustStart(t, d)
			if r, err = d.pidFile.Read(); err != nil || r.PID != pid {
				t.Fatalf("record: got %+v, %v, want pid %d", r, err, pid)
			}
		})
	}
}

// An unrelated process that reuses the recorded PID must never be adopted, waited for or killed.
func TestProcessReusedPIDIsIgnored(t *testing.T) {
	stranger := exec.Command(testBinary(t))
	stranger.Env = append(os.Environ(), helperVar+"=wait")
	if err := stranger.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { stranger.Process.Kill(); stranger.Wait() })
	st, err := proc.ReadStat(stranger.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	boot, _ := proc.BootID()
	for name, change := range map[string]func(*pidRecord){
		"another start time": func(r *pidRecord) { r.Start-- },
		"another boot":       func(r *pidRecord) { r.Boot = "00000000-0000-0000-0000-000000000000" },
	} {
		t.Run(name, func(t *testing.T) {
			d := newTestProcess(t, "wait", nil)
			r := pidRecord{Group: "g", Resource: "app", Instance: newInstanceID(),
				Boot: boot, PID: st.PID, Start: st.Start}
			change(&r)
			if err := d.pidFile.Write(r); err != nil {
				t.Fatal(err)
			}
			if s, err := d.Status(context.Background()); err != nil || s.Running || s.PID != 0 {
				t.Fatalf("Status: got %+v, %v, want not running", s, err)
			}
			if err := errors.Join(d.Stop(drivertest.Context(t, 30*time.Second), 1), d.Kill(context.Background())); err != nil {
				t.Fatal(err)
			}
			if !drivertest.Alive(st.PID) {
				t.Fatal("a stranger was killed")
			}
		})
	}
}

func TestProcessEnvironmentIsMinimalAndCarriesTheEpoch(t *testing.T) {
	t.Setenv("HAD_TEST_SECRET", "1")
	d := newTestProcess(t, "env", func(s *resources.Spec) { s.Env["COLOUR"] = "blue" })
	drivertest.MustStart(t, d)
	d.waitForLogLine(t, "uid")
	text := d.logText()
	for _, want := range []string{"HAD_GROUP=g\n", "HAD_RESOURCE=app\n", "HAD_EPOCH=7\n", "COLOUR=blue\n",
		"PATH=" + proc.SearchPath + "\n"} {
		if !strings.Contains(text, want) {
			t.Errorf("environment lacks %q: %s", want, text)
		}
	}
	if strings.Contains(text, "SECRET") {
		t.Errorf("the agent's environment leaks: %s", text)
	}
}

func TestProcessRunsAsItsUser(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	d := newTestProcess(t, "", func(s *resources.Spec) {
		s.User, s.Command, s.Env = "nobody", []string{"sh", "-c", "id; echo HOME $HOME; sleep 60"}, nil
	})
	drivertest.MustStart(t, d)
	d.waitForLogLine(t, "HOME")
	if !strings.Contains(d.logText(), "uid=65534(nobody) gid=65534(nogroup) groups=65534(nogroup)") {
		t.Fatalf("got %s", d.logText())
	}
	bad := newTestProcess(t, "wait", func(s *resources.Spec) { s.User = "no-such-user" })
	drivertest.WantError(t, bad.Start(context.Background(), 1), nil, "no-such-user")
	drivertest.WantStatus(t, bad, false, false)
}

func TestProcessStatusReportsExitCode(t *testing.T) {
	d := newTestProcess(t, "exit3", nil)
	drivertest.MustStart(t, d)
	testutil.Eventually(t, "exit status 3", func() bool {
		st, err := d.Status(context.Background())
		return err == nil && st.Failed && strings.Contains(st.Detail, "exit status 3")
	})
	r, err := d.pidFile.Read()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := proc.ReadStat(r.PID); err == nil {
		t.Fatal("left as a zombie")
	}
}

// When a lease expires, the agent and the supervisor kill concurrently, and the agent may restart the program
// immediately. That start must keep its record, or it would run unnoticed (S2).
func TestProcessConcurrentKillKeepsNextRecord(t *testing.T) {
	s := resources.Spec{Group: "g", Name: "two", Kind: resources.KindProcess, Command: []string{"/bin/sleep", "1000"},
		StateDir:       t.TempDir(),
		PendingTimeout: time.Minute, KillTimeout: time.Minute}
	ctx := context.Background()
	for range 50 {
		agent, err1 := New(s, slog.New(slog.DiscardHandler))
		supervisor, err2 := New(s, slog.New(slog.DiscardHandler))
		if err := errors.Join(err1, err2, agent.Start(ctx, 1)); err != nil {
			t.Fatal(err)
		}
		done := make(chan struct{})
		go func() { defer close(done); _ = supervisor.Kill(ctx) }()
		_, _ = agent.Kill(ctx), agent.Start(ctx, 2) // The supervisor may kill this start too.
		<-done
		if err := agent.Kill(ctx); err != nil {
			t.Fatal(err)
		}
		if left := killMarked(t, agent.(*processDriver).pidFile.ProgramMark()); len(left) > 0 {
			t.Fatalf("processes %v run after a proven kill", left)
		}
	}
}

// killMarked kills the processes that have a variable in their environment, and returns their PIDs.
func killMarked(t *testing.T, variable string) (pids []int) {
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

// Without a cgroup, a daemon is found by its environment, and reading that requires ptrace permission. An
// agent without it must not report that nothing is left (S2).
func TestProcessWithUnreadableEnvironmentIsLeftover(t *testing.T) {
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
		"-sys_ptrace,-perfmon,-sys_admin": "give the agent CAP_SYS_PTRACE", // Newer kernels accept any of the three.
		"-perfmon,-sys_admin":             "1 leftover child processes"} {
		cmd := exec.Command(setpriv, "--bounding-set", bounds, testBinary(t), d.spec.Name, d.spec.StateDir)
		cmd.Env = append(os.Environ(), helperVar+"=status")
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), want) ||
			!strings.Contains(string(out), "Leftovers:true") {
			t.Errorf("bounds %s: got %s, %v, want %q and Leftovers", bounds, out, err, want)
		}
	}
}

// S2: if an aborted launch cannot be confirmed as killed, its record must remain for the next kill.
func TestProcessFailedAbortKeepsRecord(t *testing.T) {
	d := newTestProcess(t, "wait", nil)
	drivertest.MustStart(t, d)
	pid := drivertest.WantStatus(t, d, true, false).PID
	r, err := d.pidFile.Read()
	if err != nil || r == nil {
		t.Fatal(r, err)
	}
	// A fake cgroup stays populated, as if a process were blocked on disk I/O.
	stuck := *r
	stuck.Cgroup = t.TempDir()
	if err := os.WriteFile(filepath.Join(stuck.Cgroup, "cgroup.events"), []byte("populated 1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	d.spec.KillTimeout = 20 * time.Millisecond
	drivertest.WantError(t, d.abortLaunch(stuck), ErrStillRunning, "")
	d.spec.KillTimeout = 5 * time.Second
	if r, err := d.pidFile.Read(); err != nil || r == nil || r.PID != pid {
		t.Fatalf("the record is gone: %+v, %v", r, err)
	}
	if err := d.abortLaunch(*r); err != nil || drivertest.Alive(pid) {
		t.Fatalf("got %v, alive %v", err, drivertest.Alive(pid))
	}
	if r, err := d.pidFile.Read(); err != nil || r != nil {
		t.Fatalf("the record of what is gone stays: %+v, %v", r, err)
	}
}

// While the lease is valid, the runner allows a large process more time to exit than the kill timeout.
func TestProcessKillUsesCallerDeadline(t *testing.T) {
	d := newTestProcess(t, "wait", nil)
	if err := errors.Join(d.Start(t.Context(), 1), d.lockOps(t.Context())); err != nil {
		t.Fatal(err)
	}
	usual := d.spec.KillTimeout
	d.spec.KillTimeout = 20 * time.Millisecond
	defer func() { d.spec.KillTimeout = usual }()
	drivertest.WantError(t, d.Kill(t.Context()), context.DeadlineExceeded, "another kill to finish")
	time.AfterFunc(10*d.spec.KillTimeout, d.unlockOps)
	if err := d.Kill(drivertest.Context(t, 10*time.Second)); err != nil {
		t.Error(err)
	}
}

// A new agent must learn the start time of an adopted program to within one clock tick.
func TestProcessReportsStartTime(t *testing.T) {
	d := newTestProcess(t, "graceful", nil)
	if st := drivertest.WantStatus(t, d, false, false); !st.Since.IsZero() {
		t.Errorf("not started: since %v", st.Since)
	}
	before := clock.Now()
	drivertest.MustStart(t, d)
	after := clock.Now()
	first := drivertest.WantStatus(t, d, true, false)
	if tick := time.Second / proc.UserHZ; first.Since.Before(before.Add(-tick)) || first.Since.After(after) {
		t.Errorf("since %v before now, want between %v and %v", clock.Now().Sub(first.Since), after.Sub(before),
			time.Duration(0))
	}
	next, err := newProcessDriver(d.spec, d.log)
	if err != nil {
		t.Fatal(err)
	}
	if st, err := next.Status(context.Background()); err != nil || !st.Since.Equal(first.Since) || st.PID != first.PID {
		t.Errorf("asked by the next agent: %+v, %v, want %+v", st, err, first)
	}
}
