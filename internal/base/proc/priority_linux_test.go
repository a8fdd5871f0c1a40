//go:build integration

package proc

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/testutil"
)

// childScheduling starts a process with run and describes its scheduling policy and priority.
func childScheduling(t *testing.T, run func(*exec.Cmd) error) string {
	t.Helper()
	cmd := exec.Command("cat", "/proc/self/stat")
	var out strings.Builder
	cmd.Stdout = &out
	if err := run(cmd); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}
	f := strings.Fields(out.String()[strings.LastIndex(out.String(), ")"):])
	if len(f) < 40 {
		t.Fatalf("/proc/self/stat: %q", out.String())
	}
	// proc_pid_stat(5), fields 41, 40, 19
	return fmt.Sprintf("policy %s, real-time priority %s, nice %s", f[39], f[38], f[17])
}

const (
	realtimeScheduling = "policy 2, real-time priority 1, nice 0"
	normalScheduling   = "policy 0, real-time priority 0, nice 0"
)

func mustRaisePriority(t *testing.T) {
	t.Helper()
	if err := unix.SchedSetAttr(0, &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_RR, Priority: realtimePriority},
		0); err != nil {
		t.Skip("needs the right to a real-time policy: ", err)
	}
	t.Cleanup(func() { // Later tests must not run busy loops with real-time priority.
		normal := &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_NORMAL}
		if err := forEachThread(func(id int) error { return unix.SchedSetAttr(id, normal, 0) }); err != nil {
			t.Error(err)
		}
	})
	if err := RaisePriority(true); err != nil {
		t.Fatal(err)
	}
}

func TestWithNormalPriority(t *testing.T) {
	mustRaisePriority(t)
	if got := childScheduling(t, (*exec.Cmd).Start); got != realtimeScheduling {
		t.Errorf("a plain child of a raised process: %s, want %s", got, realtimeScheduling)
	}
	if got := childScheduling(t, func(c *exec.Cmd) error { return WithNormalPriority(c.Start) }); got != normalScheduling {
		t.Errorf("an ordinary child: %s, want %s", got, normalScheduling)
	}
	// The thread with normal priority must not be reused for later children.
	for range 20 {
		if got := childScheduling(t, (*exec.Cmd).Start); got != realtimeScheduling {
			t.Fatalf("after an ordinary child a plain one: %s", got)
		}
	}
}

// A change of the timing profile can coincide with the start of a service.
func TestRaisePrioritySkipsStartingChild(t *testing.T) {
	mustRaisePriority(t)
	got := childScheduling(t, func(c *exec.Cmd) error {
		return WithNormalPriority(func() error {
			if err := RaisePriority(true); err != nil {
				return err
			}
			return c.Start()
		})
	})
	if got != normalScheduling {
		t.Errorf("got %s, want %s", got, normalScheduling)
	}
}

// Both existing and newly created threads get real-time priority.
func TestRaisePriorityCoversAllThreads(t *testing.T) {
	// RaisePriority skips the threads of WithNormalPriority, which can outlive an earlier test.
	testutil.Eventually(t, "no thread is starting a process", func() bool {
		normalThreads.Lock()
		defer normalThreads.Unlock()
		return len(normalThreads.ids) == 0
	})
	mustRaisePriority(t)
	done := make(chan struct{})
	for range 8 { // These goroutines occupy threads in system calls and cause new threads to start.
		go func() {
			for {
				select {
				case <-done:
					return
				default:
				}
				_ = unix.Nanosleep(&unix.Timespec{Nsec: int64(time.Millisecond)}, nil)
			}
		}()
	}
	defer close(done)
	if err := RaisePriority(true); err != nil {
		t.Fatal(err)
	}
	seen := 0
	if err := forEachThread(func(id int) error {
		a, err := unix.SchedGetAttr(id, 0)
		if err == nil && (a.Policy != unix.SCHED_RR || a.Priority != realtimePriority) {
			err = fmt.Errorf("thread %d: policy %d, priority %d", id, a.Policy, a.Priority)
		}
		seen++
		return err
	}); err != nil || seen < 2 {
		t.Errorf("%d threads, %v", seen, err)
	}
}

// inSessionVar is set when TestAutogroupNiceIsSet runs itself as a child process.
const inSessionVar = "HAD_TEST_SESSION"

// The test runs itself in a new session, because its original session may have no autogroup, for example on a
// CI runner that is a child of init.
func TestAutogroupNiceIsSet(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	if _, err := os.Stat("/proc/self/autogroup"); err != nil {
		t.Skip("needs a kernel that groups processes by session")
	}
	if os.Getenv(inSessionVar) == "" {
		cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
		cmd.Env, cmd.SysProcAttr = append(os.Environ(), inSessionVar+"=1"), &syscall.SysProcAttr{Setsid: true}
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}
	if err := setAutogroupNice(-3); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile("/proc/self/autogroup")
	if err != nil || !strings.HasSuffix(strings.TrimSpace(string(text)), "nice -3") {
		t.Errorf("%q, %v", text, err)
	}
}

// The kernel returns EINVAL both for a missing autogroup and for an invalid nice value, so the test uses the
// latter to simulate the former.
func TestMissingAutogroupIsIgnored(t *testing.T) {
	const none = 99
	if _, err := os.Stat("/proc/self/autogroup"); err != nil {
		t.Skip("needs a kernel that groups processes by session")
	}
	if err := os.WriteFile("/proc/self/autogroup", []byte(strconv.Itoa(none)), 0o644); !errors.Is(err, unix.EINVAL) {
		t.Fatalf("nice value %d: %v", none, err)
	}
	if err := setAutogroupNice(none); err != nil {
		t.Error(err)
	}
}

// Searching a large journal takes seconds of CPU time, which must not delay had or the services.
func TestOutputUsesNormalPriority(t *testing.T) {
	mustRaisePriority(t)
	said := Output(t.Context(), 4096, "cat", "/proc/self/stat")
	if f := strings.Fields(said[strings.LastIndex(said, ")")+1:]); len(f) < 39 || f[38] != "0" { // proc_pid_stat(5), 41
		t.Errorf("its policy is not the ordinary one: %q", said)
	}
	if got := Output(t.Context(), 4, "echo", "abcdef"); got != "def\n" {
		t.Errorf("%q is not the end", got)
	}
}
