//go:build release

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"hacluster/test/lab"
)

func (c *Cluster) servicePIDs(t *testing.T) map[string]int {
	t.Helper()
	pids := map[string]int{}
	for _, name := range members {
		if err := c.signalService(name, func(_ *lab.Node, pid int) error {
			pids[name] = pid
			return nil
		}); err != nil {
			t.Error(err)
		}
	}
	return pids
}

// expectNoOutage checks that no gap between responses was longer than a switchover takes on a busy machine.
func (c *Cluster) expectNoOutage(t *testing.T, what string, since time.Time) {
	t.Helper()
	r, err := c.Client.Report(since)
	t.Logf("%s: longest gap %s, %d failed", what, r.Gap.Round(time.Millisecond), r.Failed)
	if err != nil || r.Gap > time.Second {
		t.Errorf("%s: clients noticed it: %s (%v)", what, r, err)
	}
}

// An administrator changes limits, drains a node while the standby is still starting, and resumes it.
func TestRoutineOperationsCauseNoOutage(t *testing.T) {
	t.Parallel()
	c, ctx := startTestCluster(t, Options{})
	owner, err := c.Owner(ctx)
	if err != nil {
		t.Fatal(err)
	}
	other := OtherMember(owner)

	pids := c.servicePIDs(t)
	since := c.Client.Mark()
	c.expectHactlSucceeds(ctx, t, "apply", "--wait", c.writeEditedConfig(t, "command = [", "restart_threshold = 5\nrestart_delay = \"400ms\"\n"+
		"pending_timeout = \"2m\"\nkill_timeout = \"2s\"\ndeadlock_timeout = \"20s\"\nhung_timeout = \"20s\"\ncommand = ["))
	if now := c.servicePIDs(t); now[owner] != pids[owner] || now[other] != pids[other] {
		t.Errorf("limits restarted the service: %v -> %v", pids, now)
	}
	c.expectNoOutage(t, "a change of limits", since)

	const start = 5 * time.Second
	c.setStartDelay(t, start.String())
	if err := c.Lab.Node(other).PowerCut(); err != nil {
		t.Fatal(err)
	}
	if err := c.PowerOn(other); err != nil {
		t.Fatal(err)
	}
	if err := c.waitUntil(ctx, other+" is up", func() (bool, string) {
		st, err := c.Status(ctx)
		if err != nil {
			return false, err.Error()
		}
		n, err := st.FindNode(other)
		return err == nil && n.State == "up", n.State
	}); err != nil {
		t.Fatal(err)
	}
	since = c.Client.Mark()
	if output := c.expectHactlSucceeds(ctx, t, "node", "drain", owner); !strings.Contains(output,
		"until a standby is ready: resource service on "+other) {
		t.Errorf("it does not say what it waits for: %s", output)
	}
	c.expectHactlSucceeds(ctx, t, "node", "drain", owner, "--wait")
	if now, err := c.Owner(ctx); err != nil || now != other {
		t.Errorf("%s owns the group after the drain of %s (%v)", now, owner, err)
	}
	c.expectNoOutage(t, "a drain while the standby started", since)

	if err := c.signalService(owner, (*lab.Node).Kill9); err != nil {
		t.Fatal(err)
	}
	c.expectHactlSucceeds(ctx, t, "node", "resume", owner, "--wait")
	if err := c.WaitReady(ctx); err != nil {
		t.Error(err)
	}
	since = c.Client.Mark()
	if err := c.signalService(owner, (*lab.Node).Kill9); err != nil {
		t.Fatal(err)
	}
	c.expectHactlSucceeds(ctx, t, "group", "move", Group, "--wait")
	c.expectNoOutage(t, "a move while the standby started", since)

	home, err := c.Owner(ctx)
	if err != nil {
		t.Fatal(err)
	}
	c.expectHactlSucceeds(ctx, t, "node", "drain", home, "--wait")
	c.expectHactlSucceeds(ctx, t, "node", "resume", home, "--failback", "immediate")
	if now, err := c.Owner(ctx); err != nil || now != home {
		t.Errorf("%s owns the group after %s was drained and took it back (%v)", now, home, err)
	}
}

// A changed environment restarts a hot-standby service one node at a time. Settings with which the service
// cannot start must not affect clients.
func TestNewSettingsReachTheOwnerLast(t *testing.T) {
	t.Parallel()
	c, ctx := startTestCluster(t, Options{})
	owner, err := c.Owner(ctx)
	if err != nil {
		t.Fatal(err)
	}
	file := c.writeEditedConfig(t, "command = [", "env = { COLOUR = \"blue\" }\ncommand = [")
	c.setStartDelay(t, "3s")
	pids := c.servicePIDs(t)
	since := c.Client.Mark()
	if output := unwrapLines(c.expectHactlSucceeds(ctx, t, "apply", "--dry-run", file)); !strings.Contains(output,
		"after a switchover to "+OtherMember(owner)) {
		t.Errorf("it does not say what restarts: %s", output)
	}
	c.expectHactlSucceeds(ctx, t, "apply", "--wait", file)
	if now := c.servicePIDs(t); now[owner] == pids[owner] || now[OtherMember(owner)] == pids[OtherMember(owner)] {
		t.Errorf("not every node took the settings up: %v -> %v", pids, now)
	}
	if now, err := c.Owner(ctx); err != nil || now != OtherMember(owner) {
		t.Errorf("%s owns the group (%v)", now, err)
	}
	c.expectNoOutage(t, "a changed environment", since)

	if err := c.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	since = c.Client.Mark()
	if output := c.expectHactlSucceeds(ctx, t, "apply", "--dry-run", "-o", "json", c.writeEditedConfig(t, "nodes = [",
		"timing_override = { raft_heartbeat = \"200ms\" }\nnodes = [")); !strings.Contains(output, "systemctl restart had") {
		t.Errorf("a change of the Raft timers does not mention the restart that it needs: %s", output)
	}

	wrong := c.writeEditedConfig(t, "command = [", "dir = \"/nonexistent\"\ncommand = [")
	out, err := c.Hactl(ctx, "witness", "apply", "--wait", "--timeout", "5s", wrong)
	t.Logf("settings that do not work: %s %v", out, err)
	if err == nil {
		t.Error("they are said to have settled")
	}
	corrected := c.writeEditedConfig(t)
	c.expectHactlSucceeds(ctx, t, "apply", "--wait", corrected)
	if st, err := c.Status(ctx); err != nil || len(st.Groups) != 1 || len(st.Groups[0].Standbys) != 1 ||
		!st.Groups[0].Standbys[0].Ready {
		t.Errorf("apply --wait ended before the standby had recovered: %+v, %v", st.Groups, err)
	}
	c.expectNoOutage(t, "settings that do not work, and their correction", since)
	text, err := os.ReadFile(corrected)
	if err != nil {
		t.Fatal(err)
	}
	if out, err := c.Hactl(ctx, "witness", "config", "export"); err != nil || out != string(text) {
		t.Errorf("hactl config export does not print what was applied: %v\n%s", err, out)
	}

	if err := c.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	since = c.Client.Mark()
	file = c.writeEditedConfig(t, "command = [", "possible_owners = [\""+owner+"\"]\ncommand = [")
	c.setStartDelay(t, "3s")
	if err := c.signalService(owner, (*lab.Node).Kill9); err != nil {
		t.Fatal(err)
	}
	c.expectHactlSucceeds(ctx, t, "apply", "--wait", file)
	if now, err := c.Owner(ctx); err != nil || now != owner {
		t.Errorf("%s owns the group, which only %s may (%v)", now, owner, err)
	}
	c.expectNoOutage(t, "an owner that may be it no longer", since)
}

// With default limits, commands with --wait must return after a drain to a node on which the service has
// failed, a broken configuration, its correction, and taking a failed group offline.
func TestWaitingCommandsReturnAfterFailures(t *testing.T) {
	t.Parallel()
	c, ctx := startTestCluster(t, Options{Cold: true})
	owner, err := c.Owner(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.waitUntil(ctx, "the group has failed over", func() (bool, string) {
		now, err := c.Owner(ctx)
		if err == nil && now == owner {
			err = c.signalService(owner, (*lab.Node).Kill9)
			time.Sleep(time.Second) // Wait for the restart or the failover.
		}
		return now == OtherMember(owner), fmt.Sprint(now, err)
	}); err != nil {
		t.Fatal(err)
	}
	c.expectHactlSucceeds(ctx, t, "node", "drain", OtherMember(owner), "--wait")
	if now, err := c.Owner(ctx); err != nil || now != owner {
		t.Errorf("%s owns the group after the drain (%v)", now, err)
	}
	c.expectHactlSucceeds(ctx, t, "node", "resume", OtherMember(owner), "--wait")

	// Change the VIP and the command too, so that the new group is not treated as a rename.
	another := []string{c.VIP.String(), c.Lab.VIP(1).String(), "command = [", "command = [\"/usr/bin/env\", "}
	without := c.writeEditedConfig(t, append(another, "name = \"web\"", "name = \"www\"")...)
	for _, args := range [][]string{{"apply", "--dry-run", without}, {"apply", without}} {
		if out, err := c.Hactl(ctx, "witness", args...); err == nil || !strings.Contains(err.Error(), "cannot be removed") {
			t.Errorf("%v: %s %v", args, out, err)
		}
	}

	wrong := []string{"command = [", "dir = \"/nonexistent\"\ncommand = ["}
	out, err := c.Hactl(ctx, "witness", "apply", "--yes", "--wait", c.writeEditedConfig(t, wrong...))
	t.Logf("settings that do not work: %s %v", out, err)
	if err == nil || !strings.Contains(err.Error(), "exit status 1:") {
		t.Error("nothing says that the group has failed")
	}
	c.expectHactlSucceeds(ctx, t, "apply", "--wait", c.writeEditedConfig(t))

	c.Hactl(ctx, "witness", "apply", "--yes", "--wait", c.writeEditedConfig(t, wrong...))
	c.expectHactlSucceeds(ctx, t, "group", "offline", Group, "--wait", "--yes")
	if out, err := c.Hactl(ctx, "witness", "status"); err != nil && !strings.Contains(err.Error(), "exit status 1") {
		t.Errorf("a group that is wanted offline is a fault: %s %v", out, err)
	}
	c.expectHactlSucceeds(ctx, t, "apply", "--wait", c.writeEditedConfig(t,
		append(another, "standby = \"cold\"", "standby = \"cold\"\npriority = 0", "name = \"web\"", "name = \"idle\"")...))
	if out, err := c.Hactl(ctx, "witness", "status"); err != nil && !strings.Contains(err.Error(), "exit status 1") {
		t.Errorf("a group that was never started is a fault: %s %v", out, err)
	}
	c.expectHactlSucceeds(ctx, t, "group", "online", "idle", "--wait")
}
