package driver

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/proc"
	"hacluster/internal/testutil"
	"hacluster/resources"
	"hacluster/resources/drivertest"
)

// newTestProcess is a resource that is this test binary in one of its modes; nothing of it survives the test.
func newTestProcess(t *testing.T, mode string, change func(*resources.Spec)) *process {
	t.Helper()
	s := resources.Spec{Group: "g", Name: "app", Kind: resources.KindProcess, Command: []string{self(t)},
		StateDir: t.TempDir(),
		Env:      map[string]string{helperVar: mode}, StopBudget: 5 * time.Second}
	if change != nil {
		change(&s)
	}
	d, err := New(s, drivertest.Log(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := d.Kill(context.Background()); err != nil {
			t.Errorf("cleaning up: %v", err)
		}
	})
	return d.(*process)
}

func (d *process) logText() string {
	b, _ := os.ReadFile(d.file(".log"))
	return string(b)
}

// logged waits until the program has written a line that begins with word, and gives the rest of the line.
func (d *process) logged(t *testing.T, word string) string {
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

func TestProcessStartsStopsAndIsAskedOfTheKernel(t *testing.T) {
	d := newTestProcess(t, "polite", nil)
	drivertest.WantStatus(t, d, false, false)
	drivertest.MustStart(t, d)
	d.logged(t, "ready")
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
	d.logged(t, "got terminated")
	drivertest.WantStatus(t, d, false, false)
	if drivertest.Alive(pid) {
		t.Fatal("alive after Stop")
	}
	if left, _ := filepath.Glob(d.file(".pid*")); len(left) > 0 {
		t.Fatalf("left behind: %v", left)
	}
	if err := errors.Join(d.Stop(context.Background(), 8), d.Kill(context.Background())); err != nil {
		t.Fatalf("stopping what is stopped: %v", err)
	}
}

func TestProcessStopSignalIsConfigurable(t *testing.T) {
	d := newTestProcess(t, "polite", func(s *resources.Spec) { s.StopSignal = "usr1" })
	drivertest.MustStart(t, d)
	d.logged(t, "ready")
	if err := d.Stop(context.Background(), 8); err != nil {
		t.Fatal(err)
	}
	d.logged(t, "got user defined signal 1")
	_, err := New(resources.Spec{Name: "x", Kind: resources.KindProcess, Command: []string{"x"}, StateDir: "/x",
		StopSignal: "SIGNOPE"}, nil)
	drivertest.WantError(t, err, nil, `stop_signal "SIGNOPE" is not a signal`)
}

func TestProcessDeafToTheStopSignalIsKilledAtTheBound(t *testing.T) {
	d := newTestProcess(t, "deaf", nil)
	drivertest.MustStart(t, d)
	d.logged(t, "ready")
	pid := drivertest.WantStatus(t, d, true, false).PID
	began := time.Now()
	if err := d.Stop(drivertest.Context(t, 300*time.Millisecond), 8); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(began); took < 300*time.Millisecond || took > 5*time.Second {
		t.Fatalf("Stop took %v, want the bound of 300 ms and the kill", took)
	}
	if drivertest.Alive(pid) {
		t.Fatal("alive after Stop")
	}
}

func TestProcessStopThatIsCancelledKillsNothing(t *testing.T) {
	d := newTestProcess(t, "deaf", nil)
	drivertest.MustStart(t, d)
	d.logged(t, "ready")
	ctx, cancel := context.WithCancel(context.Background())
	time.AfterFunc(100*time.Millisecond, cancel)
	drivertest.WantError(t, d.Stop(ctx, 8), context.Canceled, "stopping app")
	drivertest.WantStatus(t, d, true, false)
}

func TestProcessThatIsStoppedBySignalCanBeStoppedAndKilled(t *testing.T) {
	for name, end := range map[string]func(*process) error{
		"Kill": func(d *process) error { return d.Kill(context.Background()) },
		"Stop": func(d *process) error { return d.Stop(context.Background(), 8) },
	} {
		t.Run(name, func(t *testing.T) {
			d := newTestProcess(t, "polite", nil)
			drivertest.MustStart(t, d)
			d.logged(t, "ready")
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

// withoutCgroup takes the record's cgroup away, as on a machine that gives none.
func withoutCgroup(t *testing.T, d *process) {
	t.Helper()
	r, err := d.pid.Read()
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
		if e := os.WriteFile(to, []byte(strconv.Itoa(p.PID)), 0); !errors.Is(e, syscall.ESRCH) { // else it has ended
			err = errors.Join(err, e)
		}
	}
	r.Cgroup = ""
	if err := errors.Join(err, d.pid.Write(*r)); err != nil {
		t.Fatal(err)
	}
}

func TestProcessGrandchildrenThatForkedAwayAreCaught(t *testing.T) {
	for _, mode := range []string{"family", "orphans"} {
		for _, cg := range []bool{true, false} {
			for name, end := range map[string]func(*process) error{
				"Kill": func(d *process) error { return d.Kill(context.Background()) },
				"Stop": func(d *process) error { return d.Stop(drivertest.Context(t, 500*time.Millisecond), 8) },
			} {
				t.Run(fmt.Sprintf("%s, cgroup %v, %s", mode, cg, name), func(t *testing.T) {
					d := newTestProcess(t, mode, func(s *resources.Spec) { s.StopBudget = 400 * time.Millisecond })
					drivertest.MustStart(t, d)
					grandchild := drivertest.Atoi(t, d.logged(t, "deaf "))
					r, err := d.pid.Read()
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
						return !drivertest.Alive(drivertest.Atoi(t, d.logged(t, "child ")))
					})
					if mode == "orphans" {
						testutil.Eventually(t, "main to end", func() bool { return !drivertest.Alive(r.PID) })
						if st := drivertest.WantStatus(t, d, false, true); !st.Leftovers ||
							!strings.Contains(st.Detail, "1 of the processes it started are left") {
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

func TestProcessStartClearsWhatAnEarlierStartLeft(t *testing.T) {
	d := newTestProcess(t, "orphans", nil)
	drivertest.MustStart(t, d)
	first := drivertest.Atoi(t, d.logged(t, "deaf "))
	testutil.Eventually(t, "main to end", func() bool { st, _ := d.Status(context.Background()); return st.Failed })
	drivertest.MustStart(t, d)
	if drivertest.Alive(first) {
		t.Fatal("two generations run")
	}
}

func TestProcessDeathWakesAtOnce(t *testing.T) {
	for name, adopt := range map[string]bool{"own child": false, "adopted process": true} {
		t.Run(name, func(t *testing.T) {
			var took []time.Duration
			for range 10 {
				d := newTestProcess(t, "wait", nil)
				if adopt {
					startByAgent(t, d)
				} else {
					drivertest.MustStart(t, d)
				}
				wakes := drivertest.Watch(t, d)
				drivertest.DrainWakes(wakes)
				pid := drivertest.WantStatus(t, d, true, false).PID
				began := time.Now()
				if err := unix.Kill(pid, unix.SIGKILL); err != nil {
					t.Fatal(err)
				}
				select {
				case at := <-wakes:
					took = append(took, at.Sub(began))
				case <-time.After(10 * time.Second):
					t.Fatal("no wake after kill -9")
				}
				drivertest.WantStatus(t, d, false, true)
			}
			m := drivertest.Median(took)
			t.Logf("kill -9 to wake: median %v of %v", m, took)
			if m > 20*time.Millisecond {
				t.Errorf("kill -9 to wake: median %v, want under 20 ms", m)
			}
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
		<-wakes
		drivertest.WantStatus(t, d, false, true)
	}
}

// startByAgent lets another process start the resource and end, so that the program is nobody's child.
func startByAgent(t *testing.T, d *process) {
	t.Helper()
	cmd := exec.Command(self(t), d.spec.Name, d.spec.StateDir)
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

// S2: who empties the state directory must not get a second instance, on this node or on the next one.
func TestProcessWhoseRecordWasDeletedIsFoundAgain(t *testing.T) {
	for _, cg := range []bool{true, false} {
		t.Run(fmt.Sprintf("cgroup %v", cg), func(t *testing.T) {
			d := newTestProcess(t, "wait", nil)
			if drivertest.MustStart(t, d); !cg {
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
					d = again.(*process)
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

// The environment of the renamed one still has the former name.
func TestANewProcessDoesNotAdoptTheOneThatHadItsName(t *testing.T) {
	first := newTestProcess(t, "wait", nil)
	drivertest.MustStart(t, first)
	renamed := newTestProcess(t, "wait", func(s *resources.Spec) { s.Name, s.StateDir = "legacy", first.spec.StateDir })
	if err := Rename(first.spec, renamed.spec); err != nil {
		t.Fatal(err)
	}
	drivertest.WantStatus(t, renamed, true, false)
	drivertest.WantStatus(t, newTestProcess(t, "wait", func(s *resources.Spec) { *s = first.spec }), false, false)
}

// Whoever has an account on a standby could keep the service from starting there.
func TestAProcessOfAnotherUserIsNotTakenForTheService(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	for user, want := range map[string]bool{"": false, "nobody": true} {
		d := newTestProcess(t, "wait", func(s *resources.Spec) { s.User = user })
		forged := exec.Command("sleep", "60")
		forged.Env = []string{d.pid.Home(), "HAD_INSTANCE=" + strings.Repeat("0", 32)}
		forged.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
		if err := forged.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { forged.Process.Kill(); forged.Wait() })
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
			r, err := d.pid.Read()
			if err != nil {
				t.Fatal(err)
			}
			r.PID, r.Start = 0, 0 // as it was before the fork
			if err := d.pid.Write(*r); err != nil {
				t.Fatal(err)
			}
			if got := drivertest.WantStatus(t, d, true, false).PID; got != pid {
				t.Fatalf("got pid %d, want %d", got, pid)
			}
			drivertest.MustStart(t, d)
			if r, err = d.pid.Read(); err != nil || r.PID != pid {
				t.Fatalf("record: got %+v, %v, want pid %d", r, err, pid)
			}
		})
	}
}

// A stranger that got the id of a process of ours must never be adopted, waited for or killed.
func TestProcessStrangerWithAReusedPIDIsLeftAlone(t *testing.T) {
	stranger := exec.Command(self(t))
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
	for name, change := range map[string]func(*Record){
		"another start time": func(r *Record) { r.Start-- },
		"another boot":       func(r *Record) { r.Boot = "00000000-0000-0000-0000-000000000000" },
	} {
		t.Run(name, func(t *testing.T) {
			d := newTestProcess(t, "wait", nil)
			r := Record{Group: "g", Resource: "app", Instance: NewInstance(),
				Boot: boot, PID: st.PID, Start: st.Start}
			change(&r)
			if err := d.pid.Write(r); err != nil {
				t.Fatal(err)
			}
			if s, err := d.Status(context.Background()); err != nil || s.Running || s.PID != 0 {
				t.Fatalf("Status: got %+v, %v, want not running", s, err)
			}
			if err := errors.Join(d.Stop(drivertest.Context(t, time.Second), 1), d.Kill(context.Background())); err != nil {
				t.Fatal(err)
			}
			if !drivertest.Alive(st.PID) {
				t.Fatal("a stranger was killed")
			}
		})
	}
}

func TestProcessDoubtfulPIDFileIsRefused(t *testing.T) {
	d := newTestProcess(t, "wait", nil)
	t.Cleanup(func() { os.Remove(d.file(".pid")) }) // before the kill of newTestProcess
	for text, want := range map[string]string{
		"1234\n": "make sure that the program does not run",
		string(Record{Group: "other", Resource: "app",
			Instance: NewInstance()}.Marshal()): `belongs to resource "app" of group "other"`,
	} {
		if err := os.WriteFile(d.file(".pid"), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		_, err := d.Status(context.Background())
		drivertest.WantError(t, err, nil, want)
		drivertest.WantError(t, d.Start(context.Background(), 1), nil, want)
		drivertest.WantError(t, d.Kill(context.Background()), nil, want)
	}
}

func TestProcessEnvironmentIsMinimalAndCarriesTheEpoch(t *testing.T) {
	t.Setenv("HAD_TEST_SECRET", "1")
	d := newTestProcess(t, "env", func(s *resources.Spec) { s.Env["COLOUR"] = "blue" })
	drivertest.MustStart(t, d)
	d.logged(t, "uid")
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
	d.logged(t, "HOME")
	if !strings.Contains(d.logText(), "uid=65534(nobody) gid=65534(nogroup) groups=65534(nogroup)") {
		t.Fatalf("got %s", d.logText())
	}
	bad := newTestProcess(t, "wait", func(s *resources.Spec) { s.User = "no-such-user" })
	drivertest.WantError(t, bad.Start(context.Background(), 1), nil, "no-such-user")
	drivertest.WantStatus(t, bad, false, false)
}

func TestProcessThatCannotBeExecutedSaysSoAndLeavesNothing(t *testing.T) {
	for cmd, want := range map[string]string{
		"no-such-program":      "is not in " + proc.SearchPath,
		"/nonexistent/program": "no such file",
		"/etc/passwd":          "permission denied",
	} {
		d := newTestProcess(t, "wait", func(s *resources.Spec) { s.Command = []string{cmd} })
		drivertest.WantError(t, d.Start(context.Background(), 1), nil, want)
		drivertest.WantStatus(t, d, false, false)
	}
}

func TestProcessStatusSaysHowItEnded(t *testing.T) {
	d := newTestProcess(t, "exit3", nil)
	drivertest.MustStart(t, d)
	testutil.Eventually(t, "exit status 3", func() bool {
		st, err := d.Status(context.Background())
		return err == nil && st.Failed && strings.Contains(st.Detail, "exit status 3")
	})
	r, err := d.pid.Read()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := proc.ReadStat(r.PID); err == nil {
		t.Fatal("left as a zombie")
	}
}

func TestAProcessWithoutItsProgramIsUnfit(t *testing.T) {
	d, err := New(resources.Spec{Group: "g", Name: "p", Kind: resources.KindProcess, StateDir: t.TempDir(),
		Command: []string{"/nonexistent/program"}}, drivertest.Log(t))
	if err != nil {
		t.Fatal(err)
	}
	st, err := d.Status(t.Context())
	if err != nil || st.Running || st.Ineligible != "program /nonexistent/program does not exist" {
		t.Fatalf("%+v, %v", st, err)
	}
}
