package supervisor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/supervisor/deadline"
	"hacluster/internal/testutil"
	"hacluster/resources"
	"hacluster/resources/driver"
	"hacluster/vip"
)

// The test binary plays the agent: FENCE_AGENT says how it behaves.
func TestMain(m *testing.M) {
	if os.Getenv("FENCE_EXECUTOR") != "" && len(os.Args) > 1 && os.Args[1] == "execute" {
		if err := Execute(os.Stdin, slog.New(slog.NewTextHandler(os.Stderr, nil))); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	if how := os.Getenv("FENCE_AGENT"); how != "" {
		os.Exit(playAgent(how))
	}
	if os.Getenv("FENCE_PARENT") != "" {
		os.Exit(playParent())
	}
	if os.Getenv("FENCE_CHILD") != "" {
		note(os.Getenv("FENCE_DIR"), "hangs")
	}
	if os.Getenv("FENCE_SERVICE") != "" || os.Getenv("FENCE_CHILD") != "" {
		signal.Ignore(syscall.SIGTERM)
		time.Sleep(5 * time.Minute) // a stray never stays
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// service does not end when it is asked to: a polite stop would take all of its budget.
func service(dir string) resources.Spec {
	return resources.Spec{Group: "g", Name: "svc", Kind: resources.KindProcess,
		Command: []string{os.Args[0]}, Env: map[string]string{"FENCE_SERVICE": "1"}, StateDir: dir,
		PendingTimeout: time.Minute, StopBudget: 5 * time.Second}
}

// playAgent starts an exclusive service under a short lease and then does what it is told.
func playAgent(how string) int {
	dir := os.Getenv("FENCE_DIR")
	line, err := OpenLine(nil)
	if err != nil || line == nil {
		fmt.Fprintln(os.Stderr, "no line", err)
		return 1
	}
	note(dir, "started")
	if AfterBrokenStore() {
		note(dir, "warned")
	}
	if how == "finds no store" {
		return 74
	}
	if _, err := os.Stat(filepath.Join(dir, "once")); err == nil && how != "renews" { // the second life holds nothing
		line.Ready()
		if how == "knows nothing" {
			line.Exclusive(nil)
			line.Deadline(time.Time{})
		}
		for {
			line.Alive()
			time.Sleep(50 * time.Millisecond)
		}
	}
	os.WriteFile(filepath.Join(dir, "once"), nil, 0o600)
	line.Exclusive([]resources.Spec{service(dir)})
	line.Deadline(clock.Now().Add(lease))
	drv, err := driver.New(service(dir), slog.New(slog.DiscardHandler))
	if err == nil {
		err = drv.Start(context.Background(), 1)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	line.Ready()
	note(dir, "holds")
	switch how {
	case "dies":
		return 3
	case "dies while it starts a child": // which still has all that the agent had open
		child := exec.Command(os.Args[0])
		child.Env = append(os.Environ(), "FENCE_AGENT=", "FENCE_CHILD=1")
		child.Stdout, child.Stderr = os.Stdout, os.Stderr
		inherit(child, line.port)
		if err := child.Start(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		return 3
	case "breaks":
		return 74
	case "ends for good":
		return 78
	case "ends with a lease unreported": // its newest lease is written down, and the supervisor was not told
		now := clock.Now()
		will, _ := OpenLeaseFile(filepath.Join(dir, "will"), now, time.Minute)
		will.Leave(now.Add(time.Minute))
		will.Close()
		return 78
	case "stalls": // speaks, but never renews
		for {
			line.Alive()
			time.Sleep(50 * time.Millisecond)
		}
	case "renews":
		for i := 0; ; i++ {
			line.Deadline(clock.Now().Add(lease))
			select {
			case <-line.Gone():
				note(dir, "orphaned")
				return 0
			case <-time.After(50 * time.Millisecond):
			}
		}
	}
	freeze(os.Getpid()) // "freezes"
	return 4
}

func note(dir, what string) {
	f, err := os.OpenFile(filepath.Join(dir, "notes"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err == nil {
		fmt.Fprintf(f, "%s %d\n", what, os.Getpid())
		f.Close()
	}
}

func playParent() int {
	os.Setenv("FENCE_AGENT", os.Getenv("FENCE_PARENT"))
	os.Unsetenv("FENCE_PARENT")
	os.Setenv("FENCE_EXECUTOR", "1")
	d := &Supervisor{Agent: []string{os.Args[0]}, Starts: deadline.Starts{Final: []int{78}, Broken: 74, Renewed: true},
		Executor: []string{os.Args[0], "execute"}, LeaseFile: filepath.Join(os.Getenv("FENCE_DIR"), "will"),
		Log: slog.New(slog.NewTextHandler(os.Stderr, nil)), Stderr: struct{ io.Writer }{os.Stderr}} // a pipe, as on Windows
	code, err := d.Run(context.Background())
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	return code
}

// guarded starts a supervisor with such an agent, in a network namespace of its own: it drops addresses.
func guarded(t *testing.T, how string) (dir string, parent *exec.Cmd) {
	t.Helper()
	dir = t.TempDir()
	return dir, guardedIn(t, dir, how)
}

// guardedIn is guarded on the node whose files are in dir.
func guardedIn(t *testing.T, dir, how string) (parent *exec.Cmd) {
	t.Helper()
	parent = exec.Command(os.Args[0])
	apart(t, parent)
	parent.Env = append(os.Environ(), "FENCE_PARENT="+how, "FENCE_DIR="+dir)
	if err := parent.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		parent.Process.Kill()
		parent.Wait()
		for _, line := range notes(dir) { // agents that outlived it
			if pid, err := strconv.Atoi(line[1]); err == nil && isOurs(pid) {
				kill(pid)
			}
		}
		drv, err := driver.New(service(dir), slog.New(slog.DiscardHandler))
		if err != nil {
			t.Error(err)
			return
		}
		if err := drv.Kill(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return parent
}

func notes(dir string) [][]string {
	text, _ := os.ReadFile(filepath.Join(dir, "notes"))
	var out [][]string
	for _, l := range strings.Split(strings.TrimSpace(string(text)), "\n") {
		if f := strings.Fields(l); len(f) == 2 {
			out = append(out, f)
		}
	}
	return out
}

func noted(dir, what string) int {
	n := 0
	for _, f := range notes(dir) {
		if f[0] == what {
			n++
		}
	}
	return n
}

func running(t *testing.T, dir string) bool {
	t.Helper()
	drv, err := driver.New(service(dir), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	st, err := drv.Status(t.Context())
	return err == nil && st.Running
}

// S2: at the end of the lease what is exclusive is killed, whatever became of the agent.
func TestExclusiveEndsWithTheLease(t *testing.T) {
	for _, how := range []string{"dies", "freezes", "stalls"} {
		t.Run(how, func(t *testing.T) {
			dir, _ := guarded(t, how)
			testutil.EventuallyWithin(t, 10*time.Second, "the agent holds the service", func() bool { return noted(dir, "holds") == 1 })
			if !running(t, dir) {
				t.Fatal("the service ended before the lease")
			}
			took := testutil.EventuallyWithin(t, lease+2*time.Second, "the service is gone", func() bool { return !running(t, dir) })
			t.Logf("gone %s after the agent held it (lease %s)", took.Round(time.Millisecond), lease)
		})
	}
}

// S2: a kill does not wait for an address, whose removal may need a lock that the kernel does not give for seconds.
func TestExclusiveEndsWhileAnAddressCannotBeRemoved(t *testing.T) {
	dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
	drv, err := driver.New(service(dir), log)
	if err == nil {
		err = drv.Start(t.Context(), 1)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = drv.Kill(context.Background()) })
	defer func(real func() ([]vip.Held, error)) { dropAddresses = real }(dropAddresses)
	dropAddresses = func() ([]vip.Held, error) {
		testutil.EventuallyWithin(t, 10*time.Second, "the service is gone", func() bool { return !running(t, dir) })
		return nil, nil
	}
	if gone, _ := (&Supervisor{Log: log}).release(deadline.Task{Kill: []resources.Spec{service(dir)},
		Until: clock.Now()}); !gone {
		t.Error("the release is not proven")
	}
}

// S2: a supervisor that ends before the lease does leaves an executor behind, unless a successor has a later lease.
func TestLeaseIsExecutedAfterTheSupervisorsOwnEnd(t *testing.T) {
	dir, parent := guarded(t, "ends for good")
	if err := parent.Wait(); err == nil {
		t.Fatal("the supervisor did not end with the agent's code")
	}
	if !running(t, dir) {
		t.Fatal("the service ended before the lease")
	}
	took := testutil.EventuallyWithin(t, lease+2*time.Second, "the service is gone", func() bool { return !running(t, dir) })
	t.Logf("gone %s after the supervisor", took.Round(time.Millisecond))
}

// S2: what the ended agent wrote down last is not taken for a successor's lease, or nothing would ever end what it
// held.
func TestTheEndedAgentsOwnLeaseIsNoSuccessors(t *testing.T) {
	dir, parent := guarded(t, "ends with a lease unreported")
	if err := parent.Wait(); err == nil {
		t.Fatal("the supervisor did not end with the agent's code")
	}
	testutil.EventuallyWithin(t, lease+2*time.Second, "the service is gone", func() bool { return !running(t, dir) })
}

func TestSuccessorsLeaseIsNotExecuted(t *testing.T) {
	dir, parent := guarded(t, "ends for good")
	if err := parent.Wait(); err == nil {
		t.Fatal("the supervisor did not end with the agent's code")
	}
	now := clock.Now()
	will, _ := OpenLeaseFile(filepath.Join(dir, "will"), now, time.Minute)
	will.Leave(now.Add(time.Minute))
	will.Close()
	for end := time.Now().Add(2 * lease); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if !running(t, dir) {
			t.Fatal("the executor ended what a successor holds")
		}
	}
}

// L3: an agent that died is started again at once, and what runs is left alone meanwhile.
func TestDeadAgentIsStartedAgain(t *testing.T) {
	dir, _ := guarded(t, "dies")
	took := testutil.EventuallyWithin(t, 10*time.Second, "a second agent", func() bool { return noted(dir, "started") == 2 })
	if !running(t, dir) {
		t.Error("the service was ended with the agent")
	}
	t.Log("started again", took.Round(time.Millisecond))
}

// L3: the start of a program on a network disk can hang for as long as the disk is away. Until then the child has all
// that its parent had open, the line to the supervisor and the output too.
func TestAnAgentIsStartedAgainAlthoughAChildHangs(t *testing.T) {
	dir, _ := guarded(t, "dies while it starts a child")
	testutil.EventuallyWithin(t, 10*time.Second, "a second agent",
		func() bool { return noted(dir, "started") == 2 && noted(dir, "hangs") == 1 })
}

func TestAnAgentIsToldThatTheStoreWasBroken(t *testing.T) {
	dir, _ := guarded(t, "breaks")
	testutil.EventuallyWithin(t, 10*time.Second, "a second agent",
		func() bool { return noted(dir, "started") == 2 && noted(dir, "warned") == 1 })
	other, _ := guarded(t, "dies")
	testutil.EventuallyWithin(t, 10*time.Second, "a second agent", func() bool { return noted(other, "started") == 2 })
	if noted(other, "warned") != 0 {
		t.Error("an agent was told of a broken store after an ordinary death")
	}
}

// A unit of systemd has its own view of the file systems: a disk that was read-only when it began stays so in there.
func TestASupervisorEndsWhereTheStoreStaysBroken(t *testing.T) {
	dir, parent := guarded(t, "finds no store")
	var exit *exec.ExitError
	if err := parent.Wait(); !errors.As(err, &exit) || exit.ExitCode() != 74 || noted(dir, "started") != 3 {
		t.Errorf("it ended with %v after %d starts", err, noted(dir, "started"))
	}
	warned := noted(dir, "warned")
	guardedIn(t, dir, "finds no store")
	testutil.EventuallyWithin(t, 10*time.Second, "the first agent of the next one",
		func() bool { return noted(dir, "started") == 4 })
	testutil.EventuallyWithin(t, time.Second, "it is told of the store", func() bool { return noted(dir, "warned") == warned+1 })
}

func TestFrozenAgentIsKilledAndStartedAgain(t *testing.T) {
	dir, _ := guarded(t, "freezes")
	testutil.EventuallyWithin(t, 15*time.Second, "a second agent", func() bool { return noted(dir, "started") == 2 })
}

// The agent learns of the supervisor's end at once, and a lease that is renewed never fires.
func TestAgentLearnsOfItsParentsEnd(t *testing.T) {
	dir, parent := guarded(t, "renews")
	testutil.EventuallyWithin(t, 10*time.Second, "the agent holds the service", func() bool { return noted(dir, "holds") == 1 })
	deadline := time.Now().Add(2 * lease)
	for time.Now().Before(deadline) {
		if !running(t, dir) {
			t.Fatal("the service ended under a renewed lease")
		}
		time.Sleep(20 * time.Millisecond)
	}
	if err := parent.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	took := testutil.EventuallyWithin(t, 2*time.Second, "the agent knows", func() bool { return noted(dir, "orphaned") == 1 })
	t.Log("known after", took.Round(time.Millisecond))
}

func TestTheSupervisorReportsItsKill(t *testing.T) {
	defer func(real func() ([]vip.Held, error)) { dropAddresses = real }(dropAddresses)
	dropAddresses = func() ([]vip.Held, error) { return nil, nil }
	d := &Supervisor{Log: slog.New(slog.DiscardHandler)}
	d.carryOut(deadline.Task{Release: true, Kill: []resources.Spec{service(t.TempDir())}, Until: clock.Now()}, nil,
		make(chan struct{}, 1))
	if len(d.actions) != 1 || !d.actions[0].Killed {
		t.Errorf("%+v", d.actions)
	}
}
