// This file is what tests share that need a network of their own: namespaces of the kernel, and commands in
// them.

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

// isolatedEnv is set in the test process that has a network namespace of its own: there every port is free, the sweep of
// floating addresses can meet none of this machine, and nothing that listens is reached from outside.
const isolatedEnv = "HAD_TEST_OWN_NETWORK"

// IsolateNetwork is the begin of a TestMain: as root it runs the test binary again in a network namespace, and ends with its
// exit code.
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

// RequireIsolatedNetwork skips where a test cannot have a network namespace of its own, or lacks a program.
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

// Run runs a program and returns what it prints; one that fails fails the test.
func Run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// NewNamespace makes a network namespace that ends with the test.
func NewNamespace(t *testing.T, name string) string {
	t.Helper()
	ns := fmt.Sprintf("had-%s%d", name, os.Getpid())
	Run(t, "ip", "netns", "add", ns)
	t.Cleanup(func() { Run(t, "ip", "netns", "del", ns) })
	return ns
}

// InNamespace runs f on a thread in a namespace; the thread ends with it.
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

// NewNamespacePair makes two network namespaces with a cable between them, eth0 at both ends, that end with the test. No two
// tests have one in common: those that mostly wait do so together.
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
