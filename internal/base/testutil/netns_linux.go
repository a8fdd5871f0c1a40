package testutil

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// isolatedEnv is the environment variable that marks a test process with its own network namespace. In that
// namespace all ports are free and unreachable from outside, and removing stale VIPs cannot affect the host.
const isolatedEnv = "HAD_TEST_OWN_NETWORK"

// IsolateNetwork must be called at the start of TestMain. As root, it runs the test binary again in a new
// network namespace and exits with that process's exit code. For other users it does nothing.
func IsolateNetwork() {
	if os.Getenv(isolatedEnv) == "" && os.Geteuid() == 0 {
		os.Exit(reexecInNamespace())
	}
	if os.Getenv(isolatedEnv) != "" {
		if out, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
			fmt.Fprintf(os.Stderr, "bringing lo up: %v\n%s", err, out)
			os.Exit(1)
		}
	}
}

func reexecInNamespace() int {
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Args[0] = os.Args[0]
	cmd.Env = append(os.Environ(), isolatedEnv+"=1")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	var exit *exec.ExitError
	switch err := cmd.Run(); {
	case errors.As(err, &exit):
		return max(1, exit.ExitCode())
	case err != nil:
		fmt.Fprintln(os.Stderr, "running the tests in a network namespace:", err)
		return 1
	}
	return 0
}

// RequireIsolatedNetwork skips the test unless IsolateNetwork has taken effect and all the programs are
// installed.
func RequireIsolatedNetwork(t *testing.T, programs ...string) {
	t.Helper()
	if os.Getenv(isolatedEnv) == "" {
		t.Skip("needs root")
	}
	for _, p := range programs {
		if _, err := exec.LookPath(p); err != nil {
			t.Skip("needs " + p)
		}
	}
}

// Run runs a program and returns its combined output. It fails the test if the program fails.
func Run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// NewNamespace creates a network namespace for the duration of the test and returns its full name.
func NewNamespace(t *testing.T, name string) string {
	t.Helper()
	ns := fmt.Sprintf("had-%s%d", name, os.Getpid())
	Run(t, "ip", "netns", "add", ns)
	t.Cleanup(func() { Run(t, "ip", "netns", "del", ns) })
	return ns
}

// InNamespace runs f on a dedicated thread in the network namespace ns. The thread exits afterwards.
func InNamespace(ns string, f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		fd, err := unix.Open("/run/netns/"+ns, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err == nil {
			err = unix.Setns(fd, unix.CLONE_NEWNET)
			unix.Close(fd)
		}
		if err == nil {
			err = f()
		}
		done <- err
	}()
	return <-done
}

var pairCount atomic.Int32

// NewNamespacePair creates two network namespaces for the duration of the test and connects them with a veth
// pair that is named eth0 on both sides. The namespaces have unique names, so tests can run in parallel.
func NewNamespacePair(t *testing.T) (here, other string) {
	t.Helper()
	n := pairCount.Add(1)
	here, other = NewNamespace(t, fmt.Sprintf("here%d-", n)), NewNamespace(t, fmt.Sprintf("other%d-", n))
	Run(t, "ip", "-n", here, "link", "add", "eth0", "type", "veth", "peer", "name", "eth0", "netns", other)
	for _, ns := range []string{here, other} {
		Run(t, "ip", "-n", ns, "link", "set", "eth0", "up")
	}
	return here, other
}
