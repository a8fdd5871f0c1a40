package driver

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"hacluster/internal/proc"
	"hacluster/internal/testutil"
	"hacluster/resources"
	"hacluster/resources/drivertest"
)

// newTestScript is a resource whose truth is a file: present means running. %D in a command stands for its folder.
func newTestScript(t *testing.T, start, stop, status string) (*script, string) {
	t.Helper()
	dir := t.TempDir()
	sh := func(cmd string) []string { return []string{"sh", "-c", strings.ReplaceAll(cmd, "%D", dir)} }
	d, err := New(resources.Spec{Exclusive: true, Group: "g", Name: "s",
		Kind: resources.KindScript, StateDir: t.TempDir(), Start: sh(start), Stop: sh(stop), Status: sh(status),
		Env: map[string]string{"COLOUR": "turquoise", "DEBUG": "1"}, StatusInterval: 10 * time.Millisecond},
		drivertest.Log(t))
	if err != nil {
		t.Fatal(err)
	}
	return d.(*script), dir
}

const (
	touchUp  = `echo "$HAD_EPOCH $HAD_GROUP $HAD_RESOURCE $COLOUR" > %D/up`
	removeUp = `rm -f %D/up`
	askUp    = `test -f %D/up || exit 3`
)

func TestScriptStartsAndStopsWithEpochAndConfirmation(t *testing.T) {
	d, dir := newTestScript(t, touchUp, removeUp, askUp)
	drivertest.WantStatus(t, d, false, false)
	drivertest.MustStart(t, d)
	drivertest.WantStatus(t, d, true, false)
	if b, _ := os.ReadFile(filepath.Join(dir, "up")); string(b) != "7 g s turquoise\n" {
		t.Fatalf("environment: got %q", b)
	}
	if err := d.Stop(context.Background(), 8); err != nil {
		t.Fatal(err)
	}
	drivertest.WantStatus(t, d, false, false)
}

func TestScriptStatusCodes(t *testing.T) {
	for code, want := range map[string]struct {
		running, failed bool
		err             string
	}{
		"0": {running: true}, "1": {failed: true}, "2": {failed: true}, "3": {}, "7": {},
		"4":                              {err: "exit status 4: output: who knows"},
		"77":                             {err: "exit status 77"},
		"0; kill -9 $$":                  {err: "killed by SIGKILL"},
		"0; exec /nonexistent/x 2>&1 #'": {err: "exit status 127"},
	} {
		t.Run(code, func(t *testing.T) {
			cmd := "echo who knows; exit " + code
			if rest, ok := strings.CutPrefix(code, "0; "); ok {
				cmd = rest
			}
			d, _ := newTestScript(t, touchUp, removeUp, cmd)
			st, err := d.Status(context.Background())
			if want.err != "" {
				drivertest.WantError(t, err, nil, want.err)
				return
			}
			if err != nil || st.Running != want.running || st.Failed != want.failed {
				t.Fatalf("got %+v, %v, want %+v", st, err, want)
			}
		})
	}
}

func TestScriptThatHangsIsKilledAsAGroup(t *testing.T) {
	d, dir := newTestScript(t, `sh -c 'echo $$ > %D/pid; sleep 100' & echo waiting; wait`, removeUp, askUp)
	began := time.Now()
	err := d.Start(drivertest.Context(t, 500*time.Millisecond), 1)
	drivertest.WantError(t, err, context.DeadlineExceeded, "not finished in time, killed: output: waiting")
	if took := time.Since(began); took > 5*time.Second {
		t.Fatalf("took %v", took)
	}
	b, err := os.ReadFile(filepath.Join(dir, "pid"))
	if err != nil {
		t.Fatal(err)
	}
	pid := drivertest.Atoi(t, strings.TrimSpace(string(b)))
	testutil.Eventually(t, "the child to end", func() bool { return !drivertest.Alive(pid) })
}

func TestScriptMayLeaveADaemonWithItsOutputOpen(t *testing.T) {
	d, dir := newTestScript(t, `setsid sleep 100 & echo $! > %D/pid; `+touchUp, `kill $(cat %D/pid); rm %D/up`, askUp)
	drivertest.MustStart(t, d)
	if err := d.Stop(context.Background(), 8); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "up")); err == nil {
		t.Fatal("still up")
	}
}

// The daemon goes on printing long after the command has ended.
func TestScriptMayLeaveADaemonThatPrints(t *testing.T) {
	d, dir := newTestScript(t,
		`setsid sh -c 'sleep 0.5; echo one; sleep 0.1; echo two; touch %D/printed; exec sleep 100' & echo $! > %D/pid; `+
			touchUp, `kill $(cat %D/pid); rm %D/up`, askUp)
	drivertest.MustStart(t, d)
	testutil.Eventually(t, "the daemon to have printed", func() bool {
		_, err := os.Stat(filepath.Join(dir, "printed"))
		return err == nil
	})
	if b, err := os.ReadFile(d.logFile()); err != nil || string(b) != "one\ntwo\n" {
		t.Errorf("the log has %q, %v", b, err)
	}
	if err := d.Stop(context.Background(), 8); err != nil {
		t.Fatal(err)
	}
}

func TestScriptErrorCarriesTheEndOfItsOutput(t *testing.T) {
	d, _ := newTestScript(t,
		`i=0; while [ $i -lt 3000 ]; do echo "line $i"; i=$((i+1)); done; echo no such disk >&2; exit 5`, removeUp, askUp)
	err := d.Start(context.Background(), 1)
	drivertest.WantError(t, err, nil, "line 2999 no such disk")
	if n := len(err.Error()); n > proc.TailLimit+200 {
		t.Fatalf("error has %d bytes", n)
	}
}

func TestScriptStartThatStatusDenies(t *testing.T) {
	d, _ := newTestScript(t, "true", "true", "exit 1")
	drivertest.WantError(t, d.Start(context.Background(), 1), nil, "confirming start: status says: status: dead")
	d, _ = newTestScript(t, "true", "true", "exit 3")
	drivertest.WantError(t, d.Start(drivertest.Context(t, 2*time.Second), 1), context.DeadlineExceeded, "status: stopped")
}

// S2: what cannot be shown to be down is never reported as killed.
func TestScriptKillBelievesOnlyStatus(t *testing.T) {
	for name, c := range map[string]struct {
		stop, status string
		want         error
		text         string
	}{
		"stop works":                        {removeUp, askUp, nil, ""},
		"stop fails but it is down":         {removeUp + "; exit 1", askUp, nil, ""},
		"stop claims success, still there":  {"true", askUp, ErrStillRunning, "still says 0; end it by hand"},
		"stop hangs, still there":           {"sleep 100", askUp, ErrStillRunning, "not finished in time"},
		"stop works, status does not know":  {removeUp, "exit 4", nil, "exit status 4"},
		"stop hangs but it is down already": {removeUp + "; sleep 100", askUp, nil, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, dir := newTestScript(t, touchUp, c.stop, c.status)
			if err := os.WriteFile(filepath.Join(dir, "up"), nil, 0o644); err != nil {
				t.Fatal(err)
			}
			err := d.Kill(drivertest.Context(t, 300*time.Millisecond))
			if c.text == "" {
				if err != nil {
					t.Fatal(err)
				}
				return
			}
			drivertest.WantError(t, err, c.want, c.text)
		})
	}
}

// S2: a service that ends more slowly than its node may still run it does not go on beside the next one.
func TestScriptKillEndsWhatStopDoesNot(t *testing.T) {
	const alive = `grep -qs "^State:.[RSD]" /proc/$(cat %D/pid)/status || exit 3`
	for name, stop := range map[string]string{
		"stop waits for the service":       `sleep 100`,
		"stop returns before it has ended": `true`,
		"stop has failed":                  `exit 1`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, _ := newTestScript(t, `setsid sleep 1000 >/dev/null & echo $! > %D/pid`, stop, alive)
			if err := d.Start(drivertest.Context(t, 10*time.Second), 1); err != nil {
				t.Fatal(err)
			}
			if err := d.Kill(drivertest.Context(t, time.Second)); err != nil {
				t.Fatal(err)
			}
			if st, err := d.Status(t.Context()); err != nil || st.Running {
				t.Errorf("after the kill: %+v, %v", st, err)
			}
		})
	}
}

// S2: no kill finds a process with another environment, as after `su -`. Only the stop command ends it.
func TestASlowStopGoesOnWhereNoKillFindsTheService(t *testing.T) {
	const alive = `grep -qs "^State:.[RSD]" /proc/$(cat %D/pid)/status || exit 3`
	d, dir := newTestScript(t, `setsid env -i sleep 100 >/dev/null & echo $! > %D/pid`,
		`echo $$ >> %D/stops; until test -e %D/go; do sleep 0.05; done; kill $(cat %D/pid); sleep 100`, alive)
	d.spec.RunDir = t.TempDir()
	if err := d.Start(drivertest.Context(t, 10*time.Second), 1); err != nil {
		t.Fatal(err)
	}
	stops := func() (running int) {
		text, _ := os.ReadFile(filepath.Join(dir, "stops"))
		for _, pid := range strings.Fields(string(text)) {
			if _, err := os.Stat("/proc/" + pid); err == nil {
				running++
			}
		}
		return running
	}
	for range 2 {
		drivertest.WantError(t, d.Kill(drivertest.Context(t, time.Second)), ErrStillRunning, "not finished in time")
		if n := stops(); n != 1 {
			t.Errorf("%d stop commands go on", n)
		}
	}
	other, err := New(d.spec, drivertest.Log(t)) // as that of the agent, when the supervisor has killed
	if err != nil {
		t.Fatal(err)
	}
	if st, err := other.Status(t.Context()); err != nil || st.Running || !st.Leftovers {
		t.Errorf("a service that is about to be stopped could be adopted: %+v, %v", st, err)
	}
	if err := os.WriteFile(filepath.Join(dir, "go"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	testutil.EventuallySucceeds(t, "the service has ended, and then its stop command", func() error {
		if st, err := d.Status(t.Context()); err != nil || st.Running || st.Leftovers || stops() != 0 {
			return fmt.Errorf("%+v, %v, %d stop commands", st, err, stops())
		}
		return nil
	})
}

// S2: the processes of a script belong to it under a new name, and not to the next resource of its former name.
func TestARenamedScriptKeepsItsProcesses(t *testing.T) {
	const alive = `grep -qs "^State:.[RSD]" /proc/$(cat %D/pid)/status || exit 3`
	d, _ := newTestScript(t, `setsid sleep 100 >/dev/null & echo $! > %D/pid`, `exit 1`, alive)
	d.spec.RunDir = t.TempDir()
	if err := d.Start(drivertest.Context(t, 10*time.Second), 1); err != nil {
		t.Fatal(err)
	}
	spec := d.spec
	spec.Name = "legacy"
	if err := Rename(d.spec, spec); err != nil {
		t.Fatal(err)
	}
	if err := d.Kill(drivertest.Context(t, time.Second)); err == nil {
		t.Fatal("the next resource of the former name has killed the service")
	}
	renamed, err := New(spec, drivertest.Log(t))
	if err != nil {
		t.Fatal(err)
	}
	if err := renamed.Kill(drivertest.Context(t, time.Second)); err != nil {
		t.Error(err)
	}
}

// Who kills says how long the stop command may take: while the lease lives that is more than the stop budget.
func TestScriptKillHasTheTimeOfItsCaller(t *testing.T) {
	const alive = `grep -qs "^State:.[RSD]" /proc/$(cat %D/pid)/status || exit 3`
	d, dir := newTestScript(t, `setsid sleep 100 >/dev/null & echo $! > %D/pid`,
		`sleep 1; `+alive+`; touch %D/orderly; kill $(cat %D/pid)`, alive)
	d.spec.StopBudget = 100 * time.Millisecond
	for _, ctx := range []context.Context{context.Background(), drivertest.Context(t, 20*time.Second)} {
		if err := errors.Join(d.Start(drivertest.Context(t, 10*time.Second), 1), d.Kill(ctx)); err != nil {
			t.Fatal(err)
		}
		_, long := ctx.Deadline()
		if _, err := os.Stat(filepath.Join(dir, "orderly")); (err == nil) != long {
			t.Errorf("the caller gives time: %v; the service lived to be stopped in order: %v", long, err == nil)
		}
	}
}

func TestScriptWatchWakesOnlyAtChanges(t *testing.T) {
	d, dir := newTestScript(t, touchUp, removeUp, askUp)
	wakes := drivertest.Watch(t, d)
	<-wakes // the first answer
	select {
	case <-wakes:
		t.Fatal("a wake without a change")
	case <-time.After(100 * time.Millisecond):
	}
	if err := os.WriteFile(filepath.Join(dir, "up"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	select {
	case <-wakes:
	case <-time.After(10 * time.Second):
		t.Fatal("no wake")
	}
}

// pending_timeout begins anew with each line that a start command prints, and not for ever.
func TestAScriptThatPrintsProgressMayTakeLonger(t *testing.T) {
	for name, c := range map[string]struct {
		start string
		ok    bool
		least time.Duration
		limit time.Duration // pending_timeout
	}{
		"silent": {"sleep 30", false, 0, 600 * time.Millisecond},
		"with progress": {"for i in 1 2 3 4 5 6 7 8 9 10; do echo deploying $i; sleep 0.4; done", true, 4 * time.Second,
			3 * time.Second},
		"without a newline": {"for i in 1 2 3 4 5 6; do printf .; sleep 0.2; done", false, 0, 600 * time.Millisecond},
		"progress no end":   {"while :; do echo more; sleep 0.1; done", false, 3 * time.Second, 600 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := opened[*script](t)(newScript(resources.Spec{Kind: resources.KindScript, Name: "s", StateDir: t.TempDir(),
				Start: []string{"sh", "-c", c.start}, Stop: []string{"true"},
				Status: []string{"true"}, PendingTimeout: c.limit}, drivertest.Log(t)))
			begun := time.Now()
			err := d.Start(t.Context(), 1)
			took := time.Since(begun)
			if (err == nil) != c.ok || took < c.least || took > 10*time.Second {
				t.Errorf("took %v, ended with %v", took, err)
			}
			if !c.ok && !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("ended with %v", err)
			}
		})
	}
}

// What a status command says after the stop command, by its exit code, and what that is worth.
func TestScriptStopsByTheWordOfStatus(t *testing.T) {
	for name, c := range map[string]struct {
		status    string
		stop      string
		exclusive bool
		want      string // of the error; empty: stopped
	}{
		"dead, a file is left":           {"exit 1", "true", true, ""},
		"dead, and stop does not work":   {"exit 1", "exit 5", true, "exit status 5"},
		"no answer, exclusive":           {"exit 4", "true", true, "no answer"},
		"no answer, two do no harm":      {"exit 4", "true", false, ""},
		"it runs on, exclusive":          {"exit 0", "true", true, "catalina.sh needs CATALINA_PID"},
		"it runs on, and two do no harm": {"exit 0", "true", false, "still says 0"},
		"stopped, in the words of LSB":   {"exit 3", "true", true, ""},
		"stopped, in the words of OCF":   {"exit 7", "true", true, ""},
		"secrets of the environment hide, and numbers do not": {"exit 1", "echo 11:10 the password is $COLOUR; exit 5", true,
			"11:10 the password is $COLOUR"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, _ := newTestScript(t, "true", c.stop, c.status)
			d.spec.Exclusive = c.exclusive
			err := d.Kill(drivertest.Context(t, 2*time.Second))
			if c.want != "" {
				drivertest.WantError(t, err, nil, c.want)
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if st, err := d.Status(t.Context()); err != nil || st.Running || c.exclusive && (st.Leftovers || st.Failed) {
				t.Errorf("afterwards: %+v, %v, want it stopped", st, err)
			}
		})
	}
}

func TestScriptRunsAsItsUser(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	d, _ := newTestScript(t, "true", "true", `test "$(id -un) $USER" = "nobody nobody" || exit 3`)
	drivertest.WantStatus(t, d, false, false)
	d.spec.User = "nobody"
	drivertest.WantStatus(t, d, true, false)
}

// L1: a node without the programs of a script cannot take its group, and gives it back: a start that executed nothing
// leaves nothing that a kill must prove gone.
func TestAScriptWithoutItsProgramIsStoppedAndUnfit(t *testing.T) {
	job, run := filepath.Join(t.TempDir(), "job"), t.TempDir()
	spec := resources.Spec{Exclusive: true, Group: "g", Name: "s", Kind: resources.KindScript, StateDir: t.TempDir(),
		RunDir: run, Start: []string{job, "start"}, Stop: []string{job, "stop"}, Status: []string{job, "status"}}
	open := func() resources.Driver {
		d, err := New(spec, drivertest.Log(t))
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	absent := func(why string) {
		t.Helper()
		d := open()
		st, err := d.Status(t.Context())
		if err != nil || st.Running || st.Leftovers || !strings.Contains(st.Ineligible, why) || !strings.Contains(st.Ineligible, job) {
			t.Fatalf("status: %+v, %v, want unfit: %s", st, err, why)
		}
		drivertest.WantError(t, d.Start(t.Context(), 1), nil, why)
		if err := errors.Join(d.Stop(t.Context(), 1), d.Kill(t.Context())); err != nil {
			t.Fatal(err)
		}
	}
	absent("does not exist")
	program := "#!/bin/sh\ncase $1 in start) touch up;; stop) rm -f up;; status) test -f up || exit 3;; esac\n"
	spec.Dir = t.TempDir()
	if err := os.WriteFile(job, []byte(program), 0o644); err != nil {
		t.Fatal(err)
	}
	absent("is not executable")
	if err := os.Chmod(job, 0o755); err != nil {
		t.Fatal(err)
	}
	drivertest.MustStart(t, open())
	if err := os.Rename(job, job+".away"); err != nil {
		t.Fatal(err)
	}
	// S2: what was started may run, also for the next agent and the supervisor.
	if st, err := open().Status(t.Context()); err == nil {
		t.Fatalf("a started service without its status command: %+v", st)
	}
	drivertest.WantError(t, open().Kill(t.Context()), nil, job+": no such file or directory; put it back")
	if err := os.Rename(job+".away", job); err != nil {
		t.Fatal(err)
	}
	if err := open().Stop(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(job); err != nil {
		t.Fatal(err)
	}
	absent("does not exist") // it has been seen stopped
}

// What a script starts may use up the memory, and must then be killed before anything else.
func TestAScriptLosesTheProtectionOfTheAgentWhenMemoryRunsOut(t *testing.T) {
	const inside = "HAD_TEST_PROTECTED"
	if os.Getenv(inside) != "" {
		d, _ := newTestScript(t, touchUp, removeUp, `until grep -qx 0 /proc/$$/oom_score_adj; do sleep 0.01; done`)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if st, err := d.Status(ctx); err != nil || !st.Running {
			t.Errorf("the script keeps the score of the agent: %+v, %v", st, err)
		}
		return
	}
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	// Root in a container may not lower its score. So this agent passes on a raised one, and reads a lowered one.
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `echo 500 >/proc/$$/oom_score_adj; echo -900 >"$1"
		mount --bind "$1" /proc/$$/oom_score_adj; exec "$0" -test.run "^$2\$"`,
		os.Args[0], filepath.Join(t.TempDir(), "score"), t.Name())
	cmd.Env = append(os.Environ(), inside+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
