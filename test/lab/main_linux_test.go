//go:build release

package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// holderEnv makes the test binary run holdLab instead of the tests.
const holderEnv = "HAD_LAB_TEST_HOLDER"

var serviceBin string // path of the test service, which is built on first use

func TestMain(m *testing.M) { os.Exit(testMain(m)) }

func testMain(m *testing.M) int {
	code, done, err := Reexec()
	if done {
		return code
	}
	if err != nil && !errors.Is(err, ErrNotPermitted) {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	if os.Getenv(holderEnv) != "" {
		return holdLab()
	}
	dir, err := os.MkdirTemp("", "had-lab-test-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	serviceBin = filepath.Join(dir, "testservice")
	return m.Run()
}

// newLab creates a lab, or skips the test if that is not permitted. After the test it checks that Close
// leaves nothing behind.
func newLab(t *testing.T, o Options) *Lab {
	t.Helper()
	if o.Nodes == nil {
		o.Nodes = []string{"n1", "n2", "n3"}
	}
	l, err := New(t.Context(), o)
	if errors.Is(err, ErrNotPermitted) {
		t.Skip("needs root or user namespaces: ", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Errorf("closing the lab: %v", err)
		}
		for _, ns := range l.record.NetNS {
			if _, err := os.Lstat(filepath.Join(netnsDir, ns)); err == nil {
				t.Errorf("network namespace %s is left", ns)
			}
		}
		if l.record.Cgroup != "" {
			if _, err := os.Stat(l.record.Cgroup); err == nil {
				t.Errorf("cgroup %s is left", l.record.Cgroup)
			}
		}
	})
	return l
}

// startService runs the test service on a node.
func startService(t *testing.T, n *Node, args ...string) *Proc {
	t.Helper()
	if _, err := os.Stat(serviceBin); err != nil {
		if _, err := exec.LookPath("go"); err != nil {
			t.Skip("needs the go tool: ", err)
		}
		if _, err := os.ReadDir("../cmd/testservice"); err != nil { // This makes the test cache depend on these files.
			t.Fatal(err)
		}
		if err := Build(t.Context(), filepath.Dir(serviceBin), TestService); err != nil {
			t.Fatal(err)
		}
	}
	p, err := n.Start(ProcOptions{Name: "service",
		Args: append([]string{serviceBin, "-name", n.Name, "-ajp", ":8009"}, args...)})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// assertHoldsFor fails the test if cond becomes false within limit.
func assertHoldsFor(t *testing.T, limit time.Duration, what string, cond func() bool) {
	t.Helper()
	for deadline := time.Now().Add(limit); time.Now().Before(deadline); time.Sleep(2 * time.Millisecond) {
		if !cond() {
			t.Fatalf("%s: the condition became false", what)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
