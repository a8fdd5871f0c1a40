package driver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/windows"

	"hacluster/resources"
)

// modeVar makes the test binary act as a service instead of running tests. Its value selects the behavior.
const modeVar = "HAD_TEST_MODE"

func TestMain(m *testing.M) {
	switch mode := os.Getenv(modeVar); mode {
	case "":
		// Like a real service, the test needs to have no console in order to send Ctrl+C to its children.
		windows.NewLazySystemDLL("kernel32.dll").NewProc("FreeConsole").Call()
		os.Exit(m.Run())
	case "graceful":
		asked := make(chan os.Signal, 1)
		signal.Notify(asked, os.Interrupt)
		fmt.Println("ready")
		fmt.Println("got", <-asked)
		os.Exit(0)
	case "orphans": // Exit and leave a child behind.
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), modeVar+"=wait")
		if err := cmd.Start(); err != nil {
			panic(err)
		}
		os.Exit(0)
	case "agent": // Start a resource and exit.
		if err := newHelperDriver(os.Args[1], "wait").Start(context.Background(), 1); err != nil {
			panic(err)
		}
		os.Exit(0)
	}
	time.Sleep(5 * time.Minute)
}

// newHelperDriver returns a driver that runs this test binary in a helper mode.
func newHelperDriver(dir, mode string) *processDriver {
	d, err := New(resources.Spec{Group: "g", Name: "app", Kind: resources.KindProcess, Command: []string{os.Args[0]},
		StateDir: dir, Env: map[string]string{modeVar: mode}, PendingTimeout: 10 * time.Second,
		KillTimeout: 10 * time.Second}, slog.New(slog.DiscardHandler))
	if err != nil {
		panic(err)
	}
	return d.(*processDriver)
}

func newTestProcess(t *testing.T, mode string) *processDriver {
	d := newHelperDriver(t.TempDir(), mode)
	t.Cleanup(func() {
		if err := d.Kill(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return d
}

// waitForStatus polls the driver until ok accepts its status.
func waitForStatus(t *testing.T, d resources.Driver, what string, ok func(resources.Status) bool) resources.Status {
	t.Helper()
	for end := time.Now().Add(20 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		st, err := d.Status(t.Context())
		if err == nil && ok(st) {
			return st
		}
		if time.Now().After(end) {
			t.Fatalf("not %s: %+v, %v", what, st, err)
		}
	}
}

func isRunning(st resources.Status) bool { return st.Running }
func isStopped(st resources.Status) bool { return !st.Running && !st.Leftovers }

func TestProcessStopSendsCtrlC(t *testing.T) {
	d := newTestProcess(t, "graceful")
	if err := d.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	first := waitForStatus(t, d, "running", isRunning)
	printed := func() string {
		b, _ := os.ReadFile(d.stateFile(".log"))
		return string(b)
	}
	for end := time.Now().Add(20 * time.Second); !strings.Contains(printed(), "ready"); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("it printed %q", printed())
		}
	}
	if err := d.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	if again := waitForStatus(t, d, "running", isRunning); !again.Equal(first) {
		t.Errorf("it was %+v, and then %+v", first, again)
	}
	if err := errors.Join(d.Stop(t.Context(), 1), d.Stop(t.Context(), 1)); err != nil {
		t.Fatal(err)
	}
	waitForStatus(t, d, "ended", isStopped)
	if text := printed(); !strings.Contains(text, "got interrupt") {
		t.Errorf("it printed %q", text)
	}
}

// S2: a new agent finds the leftovers of a program that has exited.
func TestProcessLeftoversAreKilled(t *testing.T) {
	d := newTestProcess(t, "orphans")
	if err := d.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	next := newHelperDriver(d.spec.StateDir, "orphans")
	if st := waitForStatus(t, next, "ended with something left", func(st resources.Status) bool {
		return st.Failed && st.Leftovers
	}); !strings.Contains(st.Detail, "leftover child processes") {
		t.Errorf("the status is %+v", st)
	}
	if err := next.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	waitForStatus(t, d, "ended", isStopped)
}

func TestProcessOutlivesAgent(t *testing.T) {
	d := newTestProcess(t, "wait")
	cmd := exec.Command(os.Args[0], d.spec.StateDir)
	cmd.Env = append(os.Environ(), modeVar+"=agent")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	waitForStatus(t, d, "running", isRunning)
	ctx, cancel := context.WithCancel(t.Context())
	wakes, done := make(chan struct{}, 100), make(chan error, 1)
	go func() { done <- d.Watch(ctx, func() { wakes <- struct{}{} }) }()
	<-wakes
	r, err := d.pidFile.Read()
	if err != nil {
		t.Fatal(err)
	}
	r.Family().Kill()
	select {
	case <-wakes:
	case <-time.After(10 * time.Second):
		t.Error("its death was not noticed")
	}
	waitForStatus(t, d, "ended", isStopped)
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestScriptLifecycle(t *testing.T) {
	file := filepath.Join(t.TempDir(), "up")
	cmd := func(line string) []string { return []string{"cmd", "/c", line} }
	d, err := New(resources.Spec{Group: "g", Name: "s", Kind: resources.KindScript, Exclusive: true, StateDir: t.TempDir(),
		Start: cmd("echo %HAD_GROUP%> " + file), Stop: cmd("del " + file), Status: cmd("if not exist " + file + " exit 3"),
		PendingTimeout: 20 * time.Second, KillTimeout: 10 * time.Second}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	waitForStatus(t, d, "stopped", isStopped)
	if err := d.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	waitForStatus(t, d, "running", isRunning)
	if b, err := os.ReadFile(file); strings.TrimSpace(string(b)) != "g" {
		t.Errorf("the script has written %q, %v", b, err)
	}
	if err := d.Stop(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	waitForStatus(t, d, "stopped", isStopped)
}

// A hanging command is killed with its children when it times out.
func TestHangingScriptIsKilled(t *testing.T) {
	hang := []string{"cmd", "/c", os.Args[0]}
	d, err := New(resources.Spec{Group: "g", Name: "s", Kind: resources.KindScript, Exclusive: true, StateDir: t.TempDir(),
		Start: hang, Stop: hang, Status: hang, Env: map[string]string{modeVar: "wait"}, KillTimeout: time.Second},
		slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	if err := d.Kill(t.Context()); err == nil || !strings.Contains(err.Error(), "did not finish in time") {
		t.Errorf("the kill said: %v", err)
	}
	if took := time.Since(began); took > 10*time.Second {
		t.Errorf("the kill took %v", took)
	}
}
