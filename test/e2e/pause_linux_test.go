//go:build integration

package e2e

import (
	"context"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
	"hacluster/internal/core/cluster"
)

// The owner is paused for longer than its lease, and longer than the supervisor waits for a silent agent.
func TestOwnerPauseIsRecordedAndExplained(t *testing.T) {
	t.Parallel()
	c, ctx := startTestCluster(t, Options{Timing: "lan", Cold: true, DefaultProbe: true})
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	owner, err := c.Owner(ctx)
	check(err)
	agent, err := c.AgentPID(owner)
	check(err)
	check(c.Client.WaitSteady(ctx, time.Now(), 2*time.Second))
	check(c.Lab.Node(owner).Pause())
	paused := time.Now()
	time.Sleep(8500 * time.Millisecond)
	check(c.Lab.Node(owner).Resume())
	length := time.Since(paused)

	checkPauseIsExplained(ctx, t, c, OtherMember(owner), owner, length)
	if now, err := c.AgentPID(owner); now != agent {
		t.Errorf("the supervisor has replaced the paused agent (%v)", err)
	}
	check(c.RestartAgent(OtherMember(owner)))
	checkPauseIsExplained(ctx, t, c, OtherMember(owner), owner, length)
	out, _ := c.Hactl(ctx, owner, "validate")
	if !strings.Contains(unwrapLines(out), `Set timing = "standard"`) {
		t.Error("validate does not recommend the standard profile")
	}
	t.Log(out)
}

// checkPauseIsExplained checks the record of a pause that caused a failover, and what hactl why prints on another node.
func checkPauseIsExplained(ctx context.Context, t *testing.T, c *Cluster, on, node string, length time.Duration) {
	t.Helper()
	var why string
	var pauses []cluster.Pause
	defer func() { t.Logf("pauses: %v\n%s", pauses, why) }()
	testutil.EventuallyWithin(t, 30*time.Second, "the pause is recorded with its length", func() bool {
		st, _ := c.Status(ctx)
		n, _ := st.FindNode(node)
		pauses = n.Pauses
		for _, p := range pauses {
			if (p.Length - length).Abs() < time.Second {
				return true
			}
		}
		return false
	})
	testutil.EventuallyWithin(t, 30*time.Second, "hactl why names the pause and the kill", func() bool {
		why, _ = c.Hactl(ctx, on, "why", Group)
		text := unwrapLines(why)
		return strings.Contains(text, node+" was paused for ") && strings.Contains(text, "service on "+node+" was killed")
	})
}
