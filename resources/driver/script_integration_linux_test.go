//go:build integration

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

	"hacluster/internal/base/testutil"
	"hacluster/resources"
	"hacluster/resources/drivertest"
)

// checkPID is a status command that checks the process in the PID file.
const checkPID = `grep -qs "^State:.[RSD]" /proc/$(cat %D/pid)/status || exit 3`

func TestScriptRunsAsItsUser(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	d, _ := newTestScript(t, "true", "true", `test "$(id -un) $USER" = "nobody nobody" || exit 3`)
	drivertest.WantStatus(t, d, false, false)
	d.spec.User = "nobody"
	drivertest.WantStatus(t, d, true, false)
}

// A service that exhausts memory must not inherit the agent's protection from the OOM killer.
func TestScriptDoesNotInheritOOMProtection(t *testing.T) {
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
	// Root in a container cannot lower its score. The child therefore really has a raised score, which the
	// script inherits, but reads a lowered score from a bind mount.
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `echo 500 >/proc/$$/oom_score_adj; echo -900 >"$1"
		mount --bind "$1" /proc/$$/oom_score_adj; exec "$0" -test.run "^$2\$"`,
		os.Args[0], filepath.Join(t.TempDir(), "score"), t.Name())
	cmd.Env = append(os.Environ(), inside+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

// Each line of output restarts pending_timeout, up to the limit of the caller.
func TestScriptOutputExtendsStartTimeout(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		start string
		ok    bool
		least time.Duration
		limit time.Duration // pending_timeout
	}{
		"silent": {"sleep 30", false, 0, 600 * time.Millisecond},
		"with progress": {"for i in 1 2 3 4 5 6 7 8 9 10; do echo deploying $i; sleep 0.4; done", true, 4 * time.Second,
			3 * time.Second},
		"without a newline": {"for i in 1 2 3 4 5 6; do printf .; sleep 0.4; done", false, 0, 600 * time.Millisecond},
		"progress no end":   {"while :; do echo more; sleep 0.1; done", false, 7500 * time.Millisecond, 1500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := mustBe[*scriptDriver](t)(newScriptDriver(resources.Spec{Kind: resources.KindScript, Name: "s", StateDir: t.TempDir(),
				Start: []string{"sh", "-c", c.start}, Stop: []string{"true"},
				Status: []string{"true"}, PendingTimeout: c.limit}, drivertest.Log(t)))
			begun := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), 10*c.limit)
			defer cancel()
			err := d.Start(ctx, 1)
			took := time.Since(begun)
			if (err == nil) != c.ok || took < c.least || took > 25*time.Second {
				t.Errorf("took %v, ended with %v", took, err)
			}
			if !c.ok && !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("ended with %v", err)
			}
		})
	}
}

// S2: a kill succeeds only if the status command confirms it.
func TestScriptKillRequiresConfirmation(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		stop, status string
		want         error
		text         string
	}{
		"stop works":                        {removeUp, checkUp, nil, ""},
		"stop fails but it is down":         {removeUp + "; exit 1", checkUp, nil, ""},
		"stop claims success, still there":  {"true", checkUp, ErrStillRunning, "still exits with 0. Stop the service manually"},
		"stop hangs, still there":           {"sleep 100", checkUp, ErrStillRunning, "did not finish in time"},
		"stop works, status does not know":  {removeUp, "exit 4", nil, "exit status 4"},
		"stop hangs but it is down already": {removeUp + "; sleep 100", checkUp, nil, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, dir := newTestScript(t, touchUp, c.stop, c.status)
			if err := os.WriteFile(filepath.Join(dir, "up"), nil, 0o644); err != nil {
				t.Fatal(err)
			}
			// After a failed kill, the stop command continues in the background until the service has stopped.
			d.spec.RunDir = t.TempDir()
			t.Cleanup(func() {
				_ = os.Remove(filepath.Join(dir, "up")) // The stop command may have removed it.
				testutil.Eventually(t, "the stop command has ended", func() bool { return !d.stopLock().IsHeld() })
			})
			err := d.Kill(drivertest.Context(t, 1500*time.Millisecond))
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

// S2: a service that stops too slowly must not overlap with the next owner.
func TestScriptKillFallsBackToSIGKILL(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]string{
		"stop waits for the service":       `sleep 100`,
		"stop returns before it has ended": `true`,
		"stop has failed":                  `exit 1`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, _ := newTestScript(t, `setsid sleep 1000 >/dev/null & echo $! > %D/pid`, stop, checkPID)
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

// S2: a process with a cleared environment, as after `su -`, can be reached only by the stop command.
func TestScriptSlowStopContinuesInBackground(t *testing.T) {
	t.Parallel()
	d, dir := newTestScript(t, `setsid env -i sleep 100 >/dev/null & echo $! > %D/pid; until grep -qx sleep /proc/$!/comm; do sleep 0.01; done`,
		`echo $$ >> %D/stops; until test -e %D/go; do sleep 0.05; done; kill $(cat %D/pid); sleep 100`, checkPID)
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
		drivertest.WantError(t, d.Kill(drivertest.Context(t, time.Second)), ErrStillRunning, "did not finish in time")
		if n := stops(); n != 1 {
			t.Errorf("%d stop commands go on", n)
		}
	}
	other, err := New(d.spec, drivertest.Log(t)) // This is the agent's view after a kill by the supervisor.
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

// S2: the processes of a script follow a rename, and do not belong to a new resource with the old name.
func TestRenamedScriptKeepsItsProcesses(t *testing.T) {
	t.Parallel()
	d, _ := newTestScript(t, `setsid sleep 100 >/dev/null & echo $! > %D/pid`, `exit 1`, checkPID)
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

// The caller's deadline limits the stop command. While the lease is valid, it exceeds the kill timeout.
func TestScriptKillUsesCallerDeadline(t *testing.T) {
	t.Parallel()
	d, dir := newTestScript(t, `setsid sleep 100 >/dev/null & echo $! > %D/pid`,
		`sleep 1; `+checkPID+`; touch %D/orderly; kill $(cat %D/pid)`, checkPID)
	d.spec.KillTimeout = 100 * time.Millisecond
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

// The result of a kill depends on the exit code of the status command, and on whether the service is
// exclusive.
func TestScriptKillResultByStatusCode(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		status    string
		stop      string
		exclusive bool
		want      string // part of the error; empty for success
	}{
		"dead, a file is left":           {"exit 1", "true", true, ""},
		"dead, and stop does not work":   {"exit 1", "exit 5", true, "exit status 5"},
		"no answer, exclusive":           {"exit 4", "true", true, "no valid result"},
		"no answer, two do no harm":      {"exit 4", "true", false, ""},
		"it runs on, exclusive":          {"exit 0", "true", true, "set CATALINA_PID"},
		"it runs on, and two do no harm": {"exit 0", "true", false, "still exits with 0"},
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

func TestScriptThatHangsIsKilledAsAGroup(t *testing.T) {
	t.Parallel()
	d, dir := newTestScript(t, `sh -c 'echo $$ > %D/pid; sleep 100' & echo waiting; wait`, removeUp, checkUp)
	began := time.Now()
	err := d.Start(drivertest.Context(t, 2*time.Second), 1)
	drivertest.WantError(t, err, context.DeadlineExceeded, "timed out and was killed: output: waiting")
	if took := time.Since(began); took > 30*time.Second {
		t.Fatalf("took %v", took)
	}
	b, err := os.ReadFile(filepath.Join(dir, "pid"))
	if err != nil {
		t.Fatal(err)
	}
	pid := drivertest.Atoi(t, strings.TrimSpace(string(b)))
	testutil.Eventually(t, "the child to end", func() bool { return !drivertest.Alive(pid) })
}

func TestScriptStartFailsWithoutConfirmation(t *testing.T) {
	t.Parallel()
	d, _ := newTestScript(t, "true", "true", "exit 1")
	drivertest.WantError(t, d.Start(context.Background(), 1), nil, "confirming start: status command reports dead")
	d, _ = newTestScript(t, "true", "true", "exit 3")
	drivertest.WantError(t, d.Start(drivertest.Context(t, 2*time.Second), 1), context.DeadlineExceeded, "status command reports stopped")
}

func TestScriptMayLeaveADaemonWithItsOutputOpen(t *testing.T) {
	t.Parallel()
	d, dir := newTestScript(t, `setsid sleep 100 & echo $! > %D/pid; `+touchUp, `kill $(cat %D/pid); rm %D/up`, checkUp)
	drivertest.MustStart(t, d)
	if err := d.Stop(context.Background(), 8); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "up")); err == nil {
		t.Fatal("still up")
	}
}

// The daemon keeps writing after the start command has exited.
func TestScriptMayLeaveADaemonThatPrints(t *testing.T) {
	t.Parallel()
	d, dir := newTestScript(t,
		`setsid sh -c 'sleep 0.5; echo one; sleep 0.1; echo two; touch %D/printed; exec sleep 100' & echo $! > %D/pid; `+
			touchUp, `kill $(cat %D/pid); rm %D/up`, checkUp)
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

// mustBe returns a function that checks the result of a driver constructor and converts it to type D.
func mustBe[D resources.Driver](t *testing.T) func(resources.Driver, error) D {
	return func(d resources.Driver, err error) D {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return d.(D)
	}
}
