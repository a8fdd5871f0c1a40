//go:build integration || windows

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

	"hacluster/internal/base/clock"
	"hacluster/internal/base/testutil"
	"hacluster/internal/guard/supervisor/deadline"
	"hacluster/resources"
	"hacluster/resources/driver"
	"hacluster/vip"
)

// TestMain lets the test binary act as the executor, the agent, the supervisor or the service, depending on
// its environment. The children of the agent come first, because they may inherit the variables of the agent.
func TestMain(m *testing.M) {
	if os.Getenv("SUPERVISOR_TEST_CHILD") != "" {
		recordEvent(os.Getenv("SUPERVISOR_TEST_DIR"), "hangs")
	}
	if os.Getenv("SUPERVISOR_TEST_SERVICE") != "" || os.Getenv("SUPERVISOR_TEST_CHILD") != "" {
		signal.Ignore(syscall.SIGTERM)
		time.Sleep(5 * time.Minute) // Exit eventually, even if the test fails to clean up.
		os.Exit(0)
	}
	if os.Getenv("SUPERVISOR_TEST_EXECUTOR") != "" && len(os.Args) > 1 && os.Args[1] == "execute" {
		if err := RunExecutor(os.Stdin, slog.New(slog.NewTextHandler(os.Stderr, nil))); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	if behavior := os.Getenv("SUPERVISOR_TEST_AGENT"); behavior != "" {
		os.Exit(runFakeAgent(behavior))
	}
	if os.Getenv("SUPERVISOR_TEST_PARENT") != "" {
		os.Exit(runSupervisor())
	}
	os.Exit(m.Run())
}

// serviceSpec describes a service that ignores SIGTERM, so a graceful stop would take its whole budget.
func serviceSpec(dir string) resources.Spec {
	return resources.Spec{Group: "g", Name: "svc", Kind: resources.KindProcess,
		Command: []string{os.Args[0]}, Env: map[string]string{"SUPERVISOR_TEST_SERVICE": "1"}, StateDir: dir,
		PendingTimeout: time.Minute, KillTimeout: 5 * time.Second}
}

// leaseVariable replaces testLease in the fake agent.
const leaseVariable = "SUPERVISOR_TEST_LEASE"

// handoverLease is for tests in which a successor must start before the lease expires.
const handoverLease = 6 * time.Second

// runFakeAgent starts an exclusive service, acquires a short lease, and then acts as behavior specifies.
func runFakeAgent(behavior string) int {
	dir := os.Getenv("SUPERVISOR_TEST_DIR")
	lease, err := time.ParseDuration(os.Getenv(leaseVariable))
	if err != nil {
		lease = testLease
	}
	client, err := Connect(nil)
	if err != nil || client == nil {
		fmt.Fprintln(os.Stderr, "no line", err)
		return 1
	}
	recordEvent(dir, "started")
	if FollowsStoreFailure() {
		recordEvent(dir, "warned")
	}
	if behavior == "finds no store" {
		return 74
	}
	// A restarted agent holds nothing.
	if _, err := os.Stat(filepath.Join(dir, "once")); err == nil && behavior != "renews" {
		client.Ready()
		if behavior == "knows nothing" {
			client.SetKillList(nil)
			client.SetDeadline(time.Time{})
		}
		for {
			client.Alive()
			time.Sleep(50 * time.Millisecond)
		}
	}
	os.WriteFile(filepath.Join(dir, "once"), nil, 0o600)
	client.SetKillList([]resources.Spec{serviceSpec(dir)})
	drv, err := driver.New(serviceSpec(dir), slog.New(slog.DiscardHandler))
	if err == nil {
		err = drv.Start(context.Background(), 1)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	client.SetDeadline(clock.Now().Add(lease)) // Only now, so that a slow start does not use up the lease.
	client.Ready()
	recordEvent(dir, "holds")
	switch behavior {
	case "dies":
		return 3
	case "dies while it starts a child": // The child inherits the agent's connection and output.
		child := exec.Command(os.Args[0])
		child.Env = append(os.Environ(), "SUPERVISOR_TEST_CHILD=1")
		child.Stdout, child.Stderr = os.Stdout, os.Stderr
		passConn(child, client.conn)
		if err := child.Start(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		return 3
	case "breaks":
		return 74
	case "exits permanently":
		return 78
	case "ends with a lease unreported": // The latest lease is in the file, but was not sent to the supervisor.
		now := clock.Now()
		leaseFile, _ := OpenLeaseFile(filepath.Join(dir, "lease"), now, time.Minute)
		leaseFile.Write(now.Add(time.Minute))
		leaseFile.Close()
		return 78
	case "stalls": // The agent responds, but never renews its lease.
		for {
			client.Alive()
			time.Sleep(50 * time.Millisecond)
		}
	case "renews":
		for i := 0; ; i++ {
			client.SetDeadline(clock.Now().Add(lease))
			select {
			case <-client.Gone():
				recordEvent(dir, "orphaned")
				return 0
			case <-time.After(50 * time.Millisecond):
			}
		}
	}
	freeze(os.Getpid()) // The remaining behavior is "freezes".
	return 4
}

func recordEvent(dir, what string) {
	f, err := os.OpenFile(filepath.Join(dir, "notes"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err == nil {
		fmt.Fprintf(f, "%s %d\n", what, os.Getpid())
		f.Close()
	}
}

func runSupervisor() int {
	os.Setenv("SUPERVISOR_TEST_AGENT", os.Getenv("SUPERVISOR_TEST_PARENT"))
	os.Unsetenv("SUPERVISOR_TEST_PARENT")
	os.Setenv("SUPERVISOR_TEST_EXECUTOR", "1")
	s := &Supervisor{AgentCommand: []string{os.Args[0]}, Restarts: deadline.RestartPolicy{FatalCodes: []int{78}, StoreFailureCode: 74, CanRestartSupervisor: true},
		ExecutorCommand: []string{os.Args[0], "execute"}, LeaseFile: filepath.Join(os.Getenv("SUPERVISOR_TEST_DIR"), "lease"),
		// forces a pipe, as on Windows
		Log: slog.New(slog.NewTextHandler(os.Stderr, nil)), Stderr: struct{ io.Writer }{os.Stderr}}
	s.OnAgentGone = func() { recordEvent(os.Getenv("SUPERVISOR_TEST_DIR"), "agent-gone") }
	code, err := s.Run(context.Background())
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	return code
}

// startSupervisor starts a supervisor process whose fake agent has the given behavior.
func startSupervisor(t *testing.T, behavior string) (dir string, parent *exec.Cmd) {
	t.Helper()
	dir = t.TempDir()
	return dir, startSupervisorIn(t, dir, behavior)
}

// startSupervisorIn is like startSupervisor, but uses an existing runtime directory.
func startSupervisorIn(t *testing.T, dir, behavior string) (parent *exec.Cmd) {
	t.Helper()
	parent = exec.Command(os.Args[0])
	isolate(t, parent)
	parent.Env = append(os.Environ(), "SUPERVISOR_TEST_PARENT="+behavior, "SUPERVISOR_TEST_DIR="+dir)
	if err := parent.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		parent.Process.Kill()
		parent.Wait()
		for _, line := range readEvents(dir) { // Kill the agents that outlived the supervisor.
			if pid, err := strconv.Atoi(line[1]); err == nil && runsTestBinary(pid) {
				kill(pid)
			}
		}
		drv, err := driver.New(serviceSpec(dir), slog.New(slog.DiscardHandler))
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

func readEvents(dir string) [][]string {
	text, _ := os.ReadFile(filepath.Join(dir, "notes"))
	var out [][]string
	for _, l := range strings.Split(strings.TrimSpace(string(text)), "\n") {
		if f := strings.Fields(l); len(f) == 2 {
			out = append(out, f)
		}
	}
	return out
}

func countEvents(dir, what string) int {
	n := 0
	for _, f := range readEvents(dir) {
		if f[0] == what {
			n++
		}
	}
	return n
}

func isServiceRunning(t *testing.T, dir string) bool {
	t.Helper()
	drv, err := driver.New(serviceSpec(dir), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	st, err := drv.Status(t.Context())
	return err == nil && st.Running
}

// expectNoEarlyKill fails the test if the service is gone although a lease acquired after began cannot have expired.
func expectNoEarlyKill(t *testing.T, dir string, began time.Time) {
	t.Helper()
	if !isServiceRunning(t, dir) && time.Since(began) < testLease {
		t.Fatal("the service ended before the lease")
	}
}

// S2: exclusive services are killed when the lease expires, whatever happens to the agent.
func TestExclusiveServiceIsKilledAtLeaseExpiry(t *testing.T) {
	for _, behavior := range []string{"dies", "freezes", "stalls"} {
		t.Run(behavior, func(t *testing.T) {
			began := time.Now()
			dir, _ := startSupervisor(t, behavior)
			testutil.Eventually(t, "the agent holds the service", func() bool { return countEvents(dir, "holds") == 1 })
			expectNoEarlyKill(t, dir, began)
			took := testutil.EventuallyWithin(t, testLease+2*time.Second, "the service is gone", func() bool { return !isServiceRunning(t, dir) })
			t.Logf("gone %s after the agent held it (lease %s)", took.Round(time.Millisecond), testLease)
		})
	}
}

// S2: removing a VIP can wait for a kernel lock for seconds.
func TestKillDoesNotWaitForVIPRemoval(t *testing.T) {
	dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
	drv, err := driver.New(serviceSpec(dir), log)
	if err == nil {
		err = drv.Start(t.Context(), 1)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = drv.Kill(context.Background()) })
	defer func(real func() ([]vip.Held, error)) { removeAllVIPs = real }(removeAllVIPs)
	removeAllVIPs = func() ([]vip.Held, error) {
		testutil.Eventually(t, "the service is gone", func() bool { return !isServiceRunning(t, dir) })
		return nil, nil
	}
	if gone, _ := (&Supervisor{Log: log}).release(deadline.Task{Kill: []resources.Spec{serviceSpec(dir)},
		Until: clock.Now()}); !gone {
		t.Error("the release is not proven")
	}
}

// S2: a supervisor that exits before the lease expires leaves an executor behind.
func TestExecutorEnforcesDeadlineAfterSupervisorExit(t *testing.T) {
	began := time.Now()
	dir, parent := startSupervisor(t, "exits permanently")
	if err := parent.Wait(); err == nil {
		t.Fatal("the supervisor did not end with the agent's code")
	}
	expectNoEarlyKill(t, dir, began)
	took := testutil.EventuallyWithin(t, testLease+2*time.Second, "the service is gone", func() bool { return !isServiceRunning(t, dir) })
	t.Logf("gone %s after the supervisor", took.Round(time.Millisecond))
}

// S2: if the executor mistook the exited agent's last lease for a successor's, nothing would ever stop the
// service.
func TestExecutorIgnoresLeaseOfExitedAgent(t *testing.T) {
	dir, parent := startSupervisor(t, "ends with a lease unreported")
	if err := parent.Wait(); err == nil {
		t.Fatal("the supervisor did not end with the agent's code")
	}
	testutil.EventuallyWithin(t, testLease+2*time.Second, "the service is gone", func() bool { return !isServiceRunning(t, dir) })
}

func TestExecutorYieldsToSuccessor(t *testing.T) {
	t.Setenv(leaseVariable, handoverLease.String())
	dir, parent := startSupervisor(t, "exits permanently")
	if err := parent.Wait(); err == nil {
		t.Fatal("the supervisor did not end with the agent's code")
	}
	now := clock.Now()
	leaseFile, _ := OpenLeaseFile(filepath.Join(dir, "lease"), now, time.Minute)
	leaseFile.Write(now.Add(time.Minute))
	leaseFile.Close()
	for end := time.Now().Add(handoverLease + time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if !isServiceRunning(t, dir) {
			t.Fatal("the executor ended what a successor holds")
		}
	}
}

// L3: a crashed agent is restarted immediately, and its services keep running.
func TestDeadAgentIsStartedAgain(t *testing.T) {
	t.Setenv(leaseVariable, "1m")
	dir, _ := startSupervisor(t, "dies")
	testutil.Eventually(t, "a second agent", func() bool { return countEvents(dir, "started") == 2 })
	if !isServiceRunning(t, dir) {
		t.Error("the service was ended with the agent")
	}
	if countEvents(dir, "agent-gone") == 0 {
		t.Error("OnAgentGone was not called")
	}
}

// L3: starting a program from a network disk hangs while the disk is unreachable. During that time the child
// shares the agent's open files, including the connection to the supervisor and the output.
func TestAnAgentIsStartedAgainAlthoughAChildHangs(t *testing.T) {
	dir, _ := startSupervisor(t, "dies while it starts a child")
	testutil.Eventually(t, "a second agent",
		func() bool { return countEvents(dir, "started") == 2 && countEvents(dir, "hangs") == 1 })
}

func TestStoreFailureIsPassedToNextAgent(t *testing.T) {
	dir, _ := startSupervisor(t, "breaks")
	testutil.Eventually(t, "a second agent",
		func() bool { return countEvents(dir, "started") == 2 && countEvents(dir, "warned") == 1 })
	other, _ := startSupervisor(t, "dies")
	testutil.Eventually(t, "a second agent", func() bool { return countEvents(other, "started") == 2 })
	if countEvents(other, "warned") != 0 {
		t.Error("an agent was told of a broken store after an ordinary death")
	}
}

// A systemd unit has its own mount namespace, in which a disk that was read-only at the start stays
// read-only.
func TestSupervisorExitsAfterRepeatedStoreFailures(t *testing.T) {
	dir, parent := startSupervisor(t, "finds no store")
	var exit *exec.ExitError
	if err := parent.Wait(); !errors.As(err, &exit) || exit.ExitCode() != 74 || countEvents(dir, "started") != 3 {
		t.Errorf("it ended with %v after %d starts", err, countEvents(dir, "started"))
	}
	warned := countEvents(dir, "warned")
	startSupervisorIn(t, dir, "finds no store")
	testutil.Eventually(t, "the first agent of the next one",
		func() bool { return countEvents(dir, "started") == 4 })
	testutil.Eventually(t, "it is told of the store", func() bool { return countEvents(dir, "warned") == warned+1 })
}

func TestHungAgentIsRestarted(t *testing.T) {
	dir, _ := startSupervisor(t, "freezes")
	testutil.Eventually(t, "a second agent", func() bool { return countEvents(dir, "started") == 2 })
}

// This test also checks that a deadline never fires while the lease is renewed.
func TestAgentDetectsSupervisorDeath(t *testing.T) {
	dir, parent := startSupervisor(t, "renews")
	testutil.Eventually(t, "the agent holds the service", func() bool { return countEvents(dir, "holds") == 1 })
	deadline := time.Now().Add(2 * testLease)
	for time.Now().Before(deadline) {
		if !isServiceRunning(t, dir) {
			t.Fatal("the service ended under a renewed lease")
		}
		time.Sleep(20 * time.Millisecond)
	}
	if err := parent.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "the agent knows", func() bool { return countEvents(dir, "orphaned") == 1 })
}

func TestTheSupervisorReportsItsKill(t *testing.T) {
	defer func(real func() ([]vip.Held, error)) { removeAllVIPs = real }(removeAllVIPs)
	removeAllVIPs = func() ([]vip.Held, error) { return nil, nil }
	s := &Supervisor{Log: slog.New(slog.DiscardHandler)}
	s.runTask(deadline.Task{Release: true, Kill: []resources.Spec{serviceSpec(t.TempDir())}, Until: clock.Now()}, nil,
		make(chan struct{}, 1))
	if len(s.actions) != 1 || !s.actions[0].Killed {
		t.Errorf("%+v", s.actions)
	}
}

// killBoth kills a supervisor and its agent simultaneously.
func killBoth(t *testing.T, dir string, parent int) {
	t.Helper()
	pids := []int{parent}
	for _, n := range readEvents(dir) {
		if pid, err := strconv.Atoi(n[1]); err == nil && n[0] == "started" && runsTestBinary(pid) {
			pids = append(pids, pid)
		}
	}
	if len(pids) != 2 {
		t.Fatalf("one agent is expected: %v", pids)
	}
	for _, do := range []func(int) error{freeze, kill} { // Freeze first, so that neither notices the other's death.
		for _, pid := range pids {
			if err := do(pid); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func processID(t *testing.T, dir string) int {
	t.Helper()
	drv, err := driver.New(serviceSpec(dir), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	st, err := drv.Status(t.Context())
	if err != nil || !st.Running {
		t.Fatalf("%+v, %v", st, err)
	}
	return st.PID
}

// S2: agent and supervisor are killed together. The next agent has no lease and does not know what is
// running.
func TestNewSupervisorEnforcesInheritedDeadline(t *testing.T) {
	for _, behavior := range []string{"says nothing", "knows nothing"} {
		t.Run(behavior, func(t *testing.T) {
			began := time.Now()
			dir, parent := startSupervisor(t, "renews")
			testutil.Eventually(t, "the agent holds the service", func() bool { return countEvents(dir, "holds") == 1 })
			killBoth(t, dir, parent.Process.Pid)
			parent.Wait()
			expectNoEarlyKill(t, dir, began)
			startSupervisorIn(t, dir, behavior)
			took := testutil.EventuallyWithin(t, testLease+2*time.Second, "the service is gone", func() bool { return !isServiceRunning(t, dir) })
			t.Logf("gone %s after both were killed (lease %s)", took.Round(time.Millisecond), testLease)
		})
	}
}

// L3: the service keeps running if the next agent acquires a lease in time.
func TestNewLeaseKeepsInheritedService(t *testing.T) {
	t.Setenv(leaseVariable, handoverLease.String())
	dir, parent := startSupervisor(t, "renews")
	testutil.Eventually(t, "the agent holds the service", func() bool { return countEvents(dir, "holds") == 1 })
	before := processID(t, dir)
	killBoth(t, dir, parent.Process.Pid)
	parent.Wait()
	startSupervisorIn(t, dir, "renews")
	testutil.Eventually(t, "the second agent holds the service",
		func() bool { return countEvents(dir, "holds") == 2 })
	for end := time.Now().Add(handoverLease + time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if after := processID(t, dir); after != before {
			t.Fatalf("process %d runs, or none, and not %d: the deadline of the killed ones ended it", after, before)
		}
	}
}

// A real supervisor process is paused past its deadline while its agent keeps renewing the lease.
func TestResumedSupervisorKeepsRenewedService(t *testing.T) {
	dir, parent := startSupervisor(t, "renews")
	testutil.Eventually(t, "the agent holds the service", func() bool { return countEvents(dir, "holds") == 1 })
	before := processID(t, dir)
	for range 3 {
		if err := freeze(parent.Process.Pid); err != nil {
			t.Fatal(err)
		}
		time.Sleep(testLease + 400*time.Millisecond) // The pause outlasts the lease.
		if err := thaw(parent.Process.Pid); err != nil {
			t.Fatal(err)
		}
		for end := time.Now().Add(200 * time.Millisecond); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
			if after := processID(t, dir); after != before {
				t.Fatalf("process %d runs and not %d", after, before)
			}
		}
	}
}
