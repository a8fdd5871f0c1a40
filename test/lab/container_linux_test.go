//go:build release

package lab

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/testutil"
)

// newContainerLab creates a lab, or skips the test without the privileges for containers.
func newContainerLab(t *testing.T) *Lab {
	t.Helper()
	l := newLab(t, Options{Nodes: []string{"n1", "n2"}})
	if l.record.Cgroup == "" {
		t.Skip("needs real root")
	}
	return l
}

func TestContainerIsolation(t *testing.T) {
	l := newContainerLab(t)
	n := l.Node("n1")
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	marker := n.Path("run", "up")
	c, err := n.StartContainer(ctx, ProcOptions{Name: "boot", Args: []string{"sh", "-c",
		"hostname inside; mount -t tmpfs tmpfs /run; >/run/mine; >" + marker + "; while :; do sleep 100; done"}})
	if err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "the container boots",
		func() bool { _, err := os.Stat(marker); return err == nil })
	out, err := c.Command(ctx, "sh", "-c",
		"hostname; ls /run; cat /proc/1/comm; ls -d /proc/[0-9]* | wc -l; ip -o -4 addr show dev eth0").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	words := strings.Fields(string(out))
	if len(words) < 5 {
		t.Fatalf("unexpected output %q", out)
	}
	if want := []string{"inside", "mine", "sh"}; !slices.Equal(words[:3], want) {
		t.Errorf("host name, content of /run and PID 1 are %q, want %q", words[:3], want)
	}
	if count := words[3]; len(count) > 1 {
		t.Errorf("the container sees %s processes, want fewer than 10", count)
	}
	if !strings.Contains(string(out), n.Addr(0).String()) {
		t.Errorf("the container does not have the node's address: %q", out)
	}
	if name, _ := os.Hostname(); name == "inside" {
		t.Error("the machine took the container's name")
	}
	if len(n.PIDs()) < 2 {
		t.Errorf("the node does not know the container's processes: %v", n.PIDs())
	}
	if err := n.PowerCut(); err != nil {
		t.Fatal(err)
	}
	if left := n.PIDs(); len(left) > 0 {
		t.Errorf("after the power cut: %v", left)
	}
	if out, err := c.Command(ctx, "true").CombinedOutput(); err == nil {
		t.Errorf("the container still takes commands: %s", out)
	}
}

func TestFailedContainerLeavesNoProcesses(t *testing.T) {
	l := newContainerLab(t)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	c, err := l.Node("n1").StartContainer(ctx, ProcOptions{Name: "nothing", Args: []string{"/nonexistent"}})
	if err == nil { // StartContainer saw PID 1 before it failed.
		testutil.Eventually(t, "the container exits", func() bool {
			state, _ := c.Proc.State()
			return state != ""
		})
	}
	if left := l.Node("n1").PIDs(); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}

func TestPowerCutKillsProcessStartedOutside(t *testing.T) {
	l := newContainerLab(t)
	n := l.Node("n1")
	p, err := n.StartOutside(ProcOptions{Name: "outside", Args: []string{"sleep", "1000"}})
	if err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "the process runs", func() bool {
		comm, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", p.PID()))
		return string(comm) == "sleep\n"
	})
	mine, err := netnsID(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	if its, err := netnsID(p.PID()); err != nil || its != mine {
		t.Errorf("the process is in %s (%v), not in this process's %s", its, err, mine)
	}
	if err := n.PowerCut(); err != nil {
		t.Fatal(err)
	}
	if err := unix.Kill(p.PID(), 0); err == nil {
		t.Error("the process survived the power cut")
	}
}
