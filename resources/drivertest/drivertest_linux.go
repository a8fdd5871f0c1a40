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
	"testing"
	"time"

	"go.uber.org/goleak"

	"hacluster/internal/proc"
	"hacluster/resources"
)

// Log writes to the output of the test.
func Log(t *testing.T) *slog.Logger { return slog.New(slog.NewTextHandler(t.Output(), nil)) }

// Median sorts d and returns its middle.
func Median(d []time.Duration) time.Duration {
	slices.Sort(d)
	return d[len(d)/2]
}

// Alive reports that a process exists and is no zombie.
func Alive(pid int) bool {
	st, err := proc.ReadStat(pid)
	return err == nil && !st.Dead()
}

// Watch watches a resource until the test ends and gives the channel of its wakes.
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

// DrainWakes takes wakes away until none has come for a while.
func DrainWakes(wakes <-chan time.Time) {
	for {
		select {
		case <-wakes:
		case <-time.After(200 * time.Millisecond):
			return
		}
	}
}

// WantStatus returns the status, and ends the test if it is another one.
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

// MustStart starts the resource in epoch 7, or ends the test.
func MustStart(t *testing.T, d resources.Driver) {
	t.Helper()
	if err := d.Start(context.Background(), 7); err != nil {
		t.Fatalf("Start: %v", err)
	}
}

// Context returns a context that ends after d, or with the test.
func Context(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

// WantError ends the test unless err contains text and wraps want; nil stands for any error.
func WantError(t *testing.T, err, want error, text string) {
	t.Helper()
	if err == nil || want != nil && !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
		t.Fatalf("error: got %v, want one that is %v and says %q", err, want, text)
	}
}

// Atoi parses s, or ends the test.
func Atoi(t *testing.T, s string) int {
	t.Helper()
	n, err := strconv.Atoi(s)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// NeedSystemd skips a test outside of a node of the lab (`labctl inside`). These tests stop D-Bus and reload systemd,
// which the machine of a developer must be spared.
func NeedSystemd(t *testing.T) {
	t.Helper()
	if manager, _ := os.ReadFile("/run/systemd/container"); string(manager) != "lab\n" {
		t.Skip("needs a systemd node of the lab")
	}
}

// Shell runs a command and returns its output, or ends the test.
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

// InstallUnit installs a unit until the test ends, and returns its driver and its name. In the lines of the service, %D
// stands for a folder of its own and %U for that name.
func InstallUnit(t *testing.T, open resources.NewDriver,
	service string) (resources.Driver, string) {
	t.Helper()
	NeedSystemd(t)
	dir, unit := t.TempDir(), fmt.Sprintf("had-test-%d-%d.service", os.Getpid(), time.Now().UnixNano())
	fill := strings.NewReplacer("%D", dir, "%U", unit).Replace
	file := filepath.Join("/etc/systemd/system", unit)
	text := fill("[Service]\n" + service + "\n[Install]\nWantedBy=multi-user.target\n")
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	Shell(t, "systemctl daemon-reload")
	d, err := open(resources.Spec{Group: "g", Name: "u", Kind: resources.KindSystemd,
		Unit:       strings.TrimSuffix(unit, ".service"),
		StopBudget: 10 * time.Second}, Log(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		err := errors.Join(d.Kill(context.Background()), d.(resources.Adopter).Disown(context.Background()),
			os.Remove(file))
		Shell(t, "systemctl disable --quiet "+unit+
			" 2>/dev/null; systemctl daemon-reload; systemctl reset-failed 2>/dev/null || true")
		if err != nil {
			t.Errorf("cleaning up: %v", err)
		}
	})
	return d, unit
}

// Run runs the tests of a package and returns their exit code. A goroutine that is left counts as a failure.
func Run(m *testing.M, closeBus func()) int {
	code := m.Run()
	closeBus()
	if err := goleak.Find(); err != nil && code == 0 {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return code
}
