//go:build integration

package e2e

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// fixture is a Cluster that belongs to one test. Its helpers fail the test instead of returning errors.
type fixture struct {
	*Cluster
	t   *testing.T
	ctx context.Context
}

func newFixture(t *testing.T, o Options) *fixture {
	t.Helper()
	c, ctx := startTestCluster(t, o)
	return &fixture{Cluster: c, t: t, ctx: ctx}
}

func newSystemdFixture(t *testing.T, o Options) *fixture {
	t.Helper()
	c, ctx := startSystemdTestCluster(t, o)
	return &fixture{Cluster: c, t: t, ctx: ctx}
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) mustBeReady() {
	f.t.Helper()
	f.must(f.WaitReady(f.ctx))
}

// eventually polls ok until it returns true. On a timeout, the test fails with the last detail that ok returned.
func (f *fixture) eventually(what string, ok func() (bool, string)) {
	f.t.Helper()
	f.must(f.waitUntil(f.ctx, what, ok))
}

func (f *fixture) waitForStatus(what string, ok func(api.Status) bool) {
	f.t.Helper()
	f.must(f.waitUntil(f.ctx, what, func() (bool, string) {
		st, err := f.Status(f.ctx)
		return err == nil && ok(st), fmt.Sprintf("%v, %+v, %v", err, st.Quorum, st.Incidents)
	}))
}

// runCommand runs a command on a systemd node, and logs and returns its output.
func (f *fixture) runCommand(node string, args ...string) string {
	f.t.Helper()
	out, err := f.Shell(f.ctx, node, args...)
	f.must(err)
	f.t.Logf("%s: %v\n%s", node, args, out)
	return out
}

// runScript runs shell commands on a systemd node and returns their output.
func (f *fixture) runScript(node, commands string) string {
	f.t.Helper()
	out, err := f.Shell(f.ctx, node, "sh", "-c", commands)
	f.must(err)
	return out
}

func (f *fixture) owner() string {
	f.t.Helper()
	owner, err := f.Owner(f.ctx)
	f.must(err)
	return owner
}

// hactlWithNodeConfig runs hactl with the node's had.toml, which commands need when the agent is not running.
func (f *fixture) hactlWithNodeConfig(node string, args ...string) (string, error) {
	return f.Hactl(f.ctx, node, append([]string{"--config", f.Lab.Node(node).Path("etc", "had", "had.toml")}, args...)...)
}

// expectRefusal checks that hactl fails with an error that contains text.
func (f *fixture) expectRefusal(text, node string, args ...string) {
	f.t.Helper()
	_, err := f.hactlWithNodeConfig(node, args...)
	if err == nil || !strings.Contains(err.Error(), text) {
		f.t.Fatalf("hactl %v on %s: got %v, want %q", args, node, err, text)
	}
}

func (f *fixture) dataPath(node string, parts ...string) string {
	return f.Lab.Node(node).Path(append([]string{"var", "lib", "had"}, parts...)...)
}

func (f *fixture) agentLog(node string) string {
	text, err := os.ReadFile(f.Supervisor(node).Log)
	f.must(err)
	return string(text)
}

func (f *fixture) waitAgentExit(node string) {
	f.t.Helper()
	select {
	case <-f.Supervisor(node).Done():
	case <-time.After(20 * time.Second):
		f.t.Fatalf("had on %s has not exited", node)
	}
}

// waitVoters waits until the cluster has n voters and all are alive. It returns how long that took.
func (f *fixture) waitVoters(n int) time.Duration {
	f.t.Helper()
	since := time.Now()
	f.eventually(fmt.Sprint(n, " voters"), func() (bool, string) {
		st, err := f.Status(f.ctx)
		if err != nil || st.Stale {
			return false, fmt.Sprint(err)
		}
		return st.Quorum.Voters == n && st.Quorum.Alive == n, fmt.Sprintf("%+v", st.Quorum)
	})
	return time.Since(since)
}

// waitDistinctOwnerAndLeader waits until the cluster is ready and its owner is not the leader. Both names
// come from the same status, because leadership can change between two queries.
func (f *fixture) waitDistinctOwnerAndLeader() (owner, leader string) {
	f.t.Helper()
	f.mustBeReady()
	f.eventually("the leader is not the owner", func() (bool, string) {
		st, err := f.Status(f.ctx)
		owner, leader = MainGroup(st).Owner, st.Leader
		return err == nil && !st.Stale && owner != "" && leader != "" && owner != leader,
			fmt.Sprintf("%q owns, %q leads, %v", owner, leader, err)
	})
	return owner, leader
}

func (f *fixture) expectNoSplitBrain(since time.Time) {
	f.t.Helper()
	st, err := f.Status(f.ctx)
	f.must(err)
	out, err := f.MeasureSplitBrain(Outcome{Fault: f.t.Name()}, string(st.Timing.Layer), since)
	f.must(err)
	if b := out.Violation(); b != "" {
		f.t.Error(b)
	}
}

func (f *fixture) events(node string) (out []cluster.Event) {
	f.t.Helper()
	f.eventually(node+" returns its events", func() (bool, string) { // A new agent may not be listening yet.
		client := api.NewSocketClient(f.socketPath(node))
		defer client.Close()
		e, err := client.Events(f.ctx, 0)
		out = e
		return err == nil, fmt.Sprint(err)
	})
	return out
}

// expectOutput checks the complete output of a command on a node.
func expectOutput(ctx context.Context, t *testing.T, c *Cluster, node, want string, args ...string) {
	t.Helper()
	got, _ := c.Shell(ctx, node, args...) // systemctl is-enabled exits with 1 for "disabled".
	if got != want {
		t.Errorf("%s on %s: %q, want %q", strings.Join(args, " "), node, got, want)
	}
}

// serviceInvocation returns an identifier that systemd changes each time it starts the service on the node.
func (c *Cluster) serviceInvocation(ctx context.Context, t *testing.T, node string) string {
	t.Helper()
	id, err := c.Shell(ctx, node, "systemctl", "show", "--property=InvocationID", "--value", TomcatUnit)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// unwrapLines replaces each run of white space with one space, so that a search ignores where hactl wrapped its output.
func unwrapLines(text string) string { return strings.Join(strings.Fields(text), " ") }

// watchExclusive samples both members at each interval, and fails the test if the service runs on both (S2). The caller
// must call stop before the test ends.
func watchExclusive(t *testing.T, interval time.Duration, runsOn func(node string) bool) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for ctx.Err() == nil {
			if runsOn(members[0]) && runsOn(members[1]) {
				t.Errorf("the exclusive service ran on both members at %s (S2)", time.Now().Format("15:04:05.000000"))
				return
			}
			time.Sleep(interval)
		}
	})
	return func() {
		cancel()
		watcher.Wait()
	}
}

// powerOffAndWait cuts the power of a node and waits until the status shows the loss.
func (f *fixture) powerOffAndWait(node string) {
	f.must(f.Lab.Node(node).PowerCut())
	f.eventually(node+" is reported lost", func() (bool, string) {
		st, err := f.Status(f.ctx)
		for _, n := range st.Nodes {
			isLost := n.State == "down" || (st.Stale && n.State != "up")
			if n.Name == node && isLost {
				return true, ""
			}
		}
		return false, fmt.Sprint(err)
	})
	time.Sleep(2 * time.Second) // Allow time for the resulting events to be recorded.
}
