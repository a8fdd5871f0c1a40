//go:build integration

package e2e

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
)

// coldOwner is the node that runs the exclusive service at the start of a scenario.
type coldOwner struct {
	t    *testing.T
	ctx  context.Context
	c    *Cluster
	name string
	pid  string // Process ID of the service at the start.
}

func findColdOwner(ctx context.Context, t *testing.T, c *Cluster) *coldOwner {
	t.Helper()
	o := &coldOwner{t: t, ctx: ctx, c: c}
	o.must(c.WaitReady(ctx))
	name, err := c.Owner(ctx)
	o.must(err)
	o.name = name
	o.pid = o.mainPID()
	return o
}

func (o *coldOwner) must(err error) {
	o.t.Helper()
	if err != nil {
		o.t.Fatal(err)
	}
}

func (o *coldOwner) shell(command string) string {
	o.t.Helper()
	out, err := o.c.Shell(o.ctx, o.name, "sh", "-c", command)
	o.must(err)
	return out
}

func (o *coldOwner) mainPID() string {
	return o.shell("systemctl show --property=MainPID --value " + TomcatUnit)
}

func (o *coldOwner) path(inside string) string {
	return o.c.hostPath(o.name, inside)
}

// isFrozen reports whether the kernel shows all processes of the service as frozen.
func (o *coldOwner) isFrozen() bool {
	unit := o.path("/sys/fs/cgroup/system.slice/" + TomcatUnit)
	outside, _ := os.ReadFile(unit + "/cgroup.procs")
	files, _ := filepath.Glob(unit + "/*/cgroup.events")
	if len(files) != 1 || len(outside) > 0 {
		return false
	}
	events, _ := os.ReadFile(files[0])
	return string(events) == "populated 1\nfrozen 1\n"
}

func (o *coldOwner) waitFrozen() {
	o.t.Helper()
	testutil.EventuallyWithin(o.t, time.Minute, "the service is frozen", o.isFrozen)
}

// cutAllLinks leaves no two nodes connected, as a switch outage does.
func (o *coldOwner) cutAllLinks() {
	o.must(errors.Join(o.c.Lab.IsolateFromPeers(Nodes[0]), o.c.Lab.IsolateFromPeers(Nodes[1])))
}

// healAndExpectSameProcess ends the outage and checks that the service continues.
func (o *coldOwner) healAndExpectSameProcess() {
	o.t.Helper()
	o.must(o.c.Lab.Heal())
	healed := time.Now()
	took := testutil.EventuallyWithin(o.t, time.Minute, "clients reach the old owner", func() bool {
		return o.c.Client.AnsweredBy(o.name, healed)
	})
	o.t.Logf("clients were served %s after the end of the outage", took.Round(time.Millisecond))
	o.must(o.c.WaitReady(o.ctx))
	if pid := o.mainPID(); pid != o.pid {
		o.t.Fatalf("process %s was replaced by %s", o.pid, pid)
	}
}

func TestSystemdFreezeKeepsTheProcess(t *testing.T) {
	t.Parallel()
	c, ctx := startSystemdTestCluster(t, Options{Timing: "lan", Cold: true, Minimal: true, Service: "test"})
	o := findColdOwner(ctx, t, c)
	o.cutAllLinks()
	o.waitFrozen()
	var status string
	defer func() { t.Log(status) }()
	testutil.EventuallyWithin(t, 30*time.Second, "the status shows the frozen service", func() bool {
		status, _ = c.Shell(ctx, o.name, "hactl", "status") // The exit code reports the missing quorum.
		return strings.Contains(status, "frozen")
	})
	o.healAndExpectSameProcess()
	testutil.Eventually(t, "an event reports the freeze", func() bool {
		return strings.Contains(o.shell("hactl events -o json"), "continues without a restart")
	})
	t.Log(o.shell("hactl events"))
	if strings.Contains(o.shell("hactl events -o json"), "supervisor-acted") {
		t.Error("an event blames the agent, which was working")
	}
}
