package drivertest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"hacluster/internal/base/proc"
	"hacluster/resources"
)

// Log returns a logger that writes to the test's output.
func Log(t *testing.T) *slog.Logger { return slog.New(slog.NewTextHandler(t.Output(), nil)) }

// Median sorts d in place and returns its median.
func Median(d []time.Duration) time.Duration {
	slices.Sort(d)
	return d[len(d)/2]
}

// Alive reports whether a process exists and is not a zombie.
func Alive(pid int) bool {
	st, err := proc.ReadStat(pid)
	return err == nil && !st.Dead()
}

// Watch runs the driver's Watch method until the test finishes. The channel receives the time of each wake
// call.
func Watch(t *testing.T, d resources.Driver) <-chan time.Time {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	wakes, done := make(chan time.Time, 1000), make(chan error, 1)
	go func() { done <- d.(resources.Watcher).Watch(ctx, func() { wakes <- time.Now() }) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Watch: %v", err)
		}
	})
	return wakes
}

// DrainWakes discards wake calls until none has arrived for 200 ms.
func DrainWakes(wakes <-chan time.Time) {
	for {
		select {
		case <-wakes:
		case <-time.After(200 * time.Millisecond):
			return
		}
	}
}

// WantStatus returns the driver's status. It fails the test unless Running and Failed have the given values.
func WantStatus(t *testing.T, d resources.Driver, running, failed bool) resources.Status {
	t.Helper()
	st, err := d.Status(context.Background())
	if err != nil {
		t.Fatalf("Status: %v", err)
	}
	if st.Running != running || st.Failed != failed {
		t.Fatalf("Status: got %+v, want running %v, failed %v", st, running, failed)
	}
	return st
}

// MustStart starts the resource in epoch 7 and fails the test on an error.
func MustStart(t *testing.T, d resources.Driver) {
	t.Helper()
	if err := d.Start(context.Background(), 7); err != nil {
		t.Fatalf("Start: %v", err)
	}
}

// Context returns a context that expires after d or when the test finishes.
func Context(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

// WantError fails the test unless err contains text and wraps want. A nil want matches any error.
func WantError(t *testing.T, err, want error, text string) {
	t.Helper()
	wrapsWant := want == nil || errors.Is(err, want)
	if err == nil || !wrapsWant || !strings.Contains(err.Error(), text) {
		t.Fatalf("error: got %v, want one that is %v and says %q", err, want, text)
	}
}

// Atoi parses a decimal number and fails the test on an error.
func Atoi(t *testing.T, s string) int {
	t.Helper()
	n, err := strconv.Atoi(s)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// NeedSystemd skips the test unless it runs in a lab node (`labctl inside`). Such tests stop D-Bus and reload
// systemd, which must not happen on a developer's machine.
func NeedSystemd(t *testing.T) {
	t.Helper()
	if manager, _ := os.ReadFile("/run/systemd/container"); string(manager) != "lab\n" {
		t.Skip("needs a systemd node of the lab")
	}
}

// Shell runs a shell command and returns its trimmed output. It fails the test if the command fails.
func Shell(t *testing.T, cmd string) string {
	t.Helper()
	c := exec.Command("sh", "-c", cmd)
	c.Dir = "/"
	out, err := c.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", cmd, err, out)
	}
	return strings.TrimSpace(string(out))
}

// InstallUnit installs a unit for the duration of the test and returns its driver and name. service is the
// content of the [Service] section, in which %D stands for a temporary directory and %U for the unit's name.
func InstallUnit(t *testing.T, newDriver resources.NewDriver, service string) (resources.Driver, string) {
	t.Helper()
	NeedSystemd(t)
	dir := t.TempDir()
	unit := fmt.Sprintf("had-test-%d-%d.service", os.Getpid(), time.Now().UnixNano())
	fill := strings.NewReplacer("%D", dir, "%U", unit).Replace
	file := filepath.Join("/etc/systemd/system", unit)
	text := fill("[Service]\n" + service + "\n[Install]\nWantedBy=multi-user.target\n")
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	// A daemon-reload is slow, and is needed neither here nor in the cleanup: systemd loads a new unit on demand, and
	// the name is never used again.
	d, err := newDriver(resources.Spec{Group: "g", Name: "u", Kind: resources.KindSystemd,
		Unit:        strings.TrimSuffix(unit, ".service"),
		KillTimeout: 10 * time.Second}, Log(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		dropIns := filepath.Join("/run/systemd/system", unit+".d")
		enabledLink := filepath.Join("/etc/systemd/system/multi-user.target.wants", unit)
		err := errors.Join(d.Kill(context.Background()), os.Remove(file), os.RemoveAll(dropIns), os.RemoveAll(enabledLink))
		Shell(t, "systemctl reset-failed 2>/dev/null || true")
		if err != nil {
			t.Errorf("cleaning up: %v", err)
		}
	})
	return d, unit
}

// Run runs the tests of a package and returns the exit code. It fails if goroutines remain after closeBus.
func Run(m *testing.M, closeBus func()) int {
	code := m.Run()
	closeBus()
	if err := goleak.Find(); err != nil && code == 0 {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return code
}

// wakeTimeout only keeps a failing test from hanging.
const wakeTimeout = 30 * time.Second

func waitForWake(t *testing.T, wakes <-chan time.Time) {
	t.Helper()
	select {
	case <-wakes:
	case <-time.After(wakeTimeout):
		t.Fatal("the driver did not call wake")
	}
}

// WaitForFailure checks the status after each wake call, as the agent does, until the service is reported as failed.
func WaitForFailure(t *testing.T, d resources.Driver, wakes <-chan time.Time) {
	t.Helper()
	for {
		waitForWake(t, wakes)
		st, err := d.Status(context.Background())
		if err != nil {
			t.Fatalf("Status: %v", err)
		}
		if st.Failed && !st.Running {
			return
		}
	}
}

// KillAndExpectWake kills the main process and waits for the next wake call. That call must already show the failure, or
// the agent would go back to sleep.
func KillAndExpectWake(t *testing.T, d resources.Driver, wakes <-chan time.Time) {
	t.Helper()
	main, err := proc.Identify(WantStatus(t, d, true, false).PID)
	if err != nil {
		t.Fatal(err)
	}
	exit, err := proc.WatchExit(main)
	if err != nil {
		t.Fatal(err)
	}
	defer exit.Stop()
	if err := main.Signal(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	<-exit.Done()
	waitForWake(t, wakes)
	WantStatus(t, d, false, true)
}
