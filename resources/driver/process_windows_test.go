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

// modeVar makes the test binary play a program instead of running tests.
const modeVar = "HAD_TEST_MODE"

func TestMain(m *testing.M) {
	switch mode := os.Getenv(modeVar); mode {
	case "":
		// A service has no console either, and only then it can send Ctrl+C to what it has started.
		windows.NewLazySystemDLL("kernel32.dll").NewProc("FreeConsole").Call()
		os.Exit(m.Run())
	case "polite":
		asked := make(chan os.Signal, 1)
		signal.Notify(asked, os.Interrupt)
		fmt.Println("ready")
		fmt.Println("got", <-asked)
		os.Exit(0)
	case "orphans": // ends, and leaves a program behind
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), modeVar+"=wait")
		if err := cmd.Start(); err != nil {
			panic(err)
		}
		os.Exit(0)
	case "agent": // starts a resource and ends
		if err := open(os.Args[1], "wait").Start(context.Background(), 1); err != nil {
			panic(err)
		}
		os.Exit(0)
	}
	time.Sleep(5 * time.Minute)
}

// open returns the driver of a resource that is this test binary in one of its modes.
func open(dir, mode string) *process {
	d, err := New(resources.Spec{Group: "g", Name: "app", Kind: resources.KindProcess, Command: []string{os.Args[0]},
		StateDir: dir, Env: map[string]string{modeVar: mode}, PendingTimeout: 10 * time.Second,
		StopBudget: 10 * time.Second}, slog.New(slog.DiscardHandler))
	if err != nil {
		panic(err)
	}
	return d.(*process)
}

func played(t *testing.T, mode string) *process {
	d := open(t.TempDir(), mode)
	t.Cleanup(func() {
		if err := d.Kill(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return d
}

// status waits for a state of the resource.
func status(t *testing.T, d resources.Driver, what string, ok func(resources.Status) bool) resources.Status {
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

func running(st resources.Status) bool { return st.Running }
func ended(st resources.Status) bool   { return !st.Running && !st.Leftovers }

func TestAProcessIsAskedToEnd(t *testing.T) {
	d := played(t, "polite")
	if err := d.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	first := status(t, d, "running", running)
	printed := func() string {
		b, _ := os.ReadFile(d.file(".log"))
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
	if again := status(t, d, "running", running); again != first {
		t.Errorf("it was %+v, and then %+v", first, again)
	}
	if err := errors.Join(d.Stop(t.Context(), 1), d.Stop(t.Context(), 1)); err != nil {
		t.Fatal(err)
	}
	status(t, d, "ended", ended)
	if text := printed(); !strings.Contains(text, "got interrupt") {
		t.Errorf("it printed %q", text)
	}
}

// S2: what a program has left behind is found when the program and the agent that started it have ended.
func TestWhatAProcessLeavesBehindIsKilled(t *testing.T) {
	d := played(t, "orphans")
	if err := d.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	next := open(d.spec.StateDir, "orphans")
	if st := status(t, next, "ended with something left", func(st resources.Status) bool {
		return st.Failed && st.Leftovers
	}); !strings.Contains(st.Detail, "of the processes it started are left") {
		t.Errorf("the status is %+v", st)
	}
	if err := next.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	status(t, d, "ended", ended)
}

func TestAProcessOutlivesTheAgent(t *testing.T) {
	d := played(t, "wait")
	cmd := exec.Command(os.Args[0], d.spec.StateDir)
	cmd.Env = append(os.Environ(), modeVar+"=agent")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	status(t, d, "running", running)
	ctx, cancel := context.WithCancel(t.Context())
	wakes, done := make(chan struct{}, 100), make(chan error, 1)
	go func() { done <- d.Watch(ctx, func() { wakes <- struct{}{} }) }()
	<-wakes
	r, err := d.pid.Read()
	if err != nil {
		t.Fatal(err)
	}
	r.Family().Kill()
	select {
	case <-wakes:
	case <-time.After(10 * time.Second):
		t.Error("its death was not noticed")
	}
	status(t, d, "ended", ended)
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestAScriptRuns(t *testing.T) {
	file := filepath.Join(t.TempDir(), "up")
	cmd := func(line string) []string { return []string{"cmd", "/c", line} }
	d, err := New(resources.Spec{Group: "g", Name: "s", Kind: resources.KindScript, Exclusive: true, StateDir: t.TempDir(),
		Start: cmd("echo %HAD_GROUP%> " + file), Stop: cmd("del " + file), Status: cmd("if not exist " + file + " exit 3"),
		PendingTimeout: 20 * time.Second, StopBudget: 10 * time.Second}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	status(t, d, "stopped", ended)
	if err := d.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	status(t, d, "running", running)
	if b, err := os.ReadFile(file); strings.TrimSpace(string(b)) != "g" {
		t.Errorf("the script has written %q, %v", b, err)
	}
	if err := d.Stop(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	status(t, d, "stopped", ended)
}

// A command that hangs ends at its limit, with what it has started.
func TestAScriptThatHangsIsKilled(t *testing.T) {
	hang := []string{"cmd", "/c", os.Args[0]}
	d, err := New(resources.Spec{Group: "g", Name: "s", Kind: resources.KindScript, Exclusive: true, StateDir: t.TempDir(),
		Start: hang, Stop: hang, Status: hang, Env: map[string]string{modeVar: "wait"}, StopBudget: time.Second},
		slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	if err := d.Kill(t.Context()); err == nil || !strings.Contains(err.Error(), "not finished in time") {
		t.Errorf("the kill said: %v", err)
	}
	if took := time.Since(began); took > 10*time.Second {
		t.Errorf("the kill took %v", took)
	}
}
