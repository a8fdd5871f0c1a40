//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// fakeApt has an update that restarts the agent and the service, as the scripts of packages do.
const fakeApt = `#!/bin/sh
case "$*" in
*--simulate) echo Inst tomcat10 ;;
*upgrade) systemctl restart had; systemctl restart ` + TomcatUnit + ` || true ;;
esac
`

// The unit of examples/patch-night starts on the owner first, and the cold group must still move only once.
func TestPatchUnitsRebootAllNodes(t *testing.T) {
	t.Parallel()
	c, ctx := startSystemdTestCluster(t, Options{Timing: "standard", Service: "test", Cold: true, SlowWaits: true})
	must := func(err error) {
		t.Helper()
		if err != nil {
			events, _ := c.Hactl(ctx, Nodes[0], "events")
			t.Fatalf("%v\n%s", err, events)
		}
	}
	before, err := c.Status(ctx)
	must(err)
	owner := before.Groups[0].Owner

	example := filepath.Join(moduleRoot(), "examples", "patch-night", "had-patch")
	boots := map[string]int{}
	for _, node := range []string{owner, OtherMember(owner), "witness"} {
		s := c.System(node)
		boots[node], s.RebootDelay = s.Boots(), firmwareDelay
		must(errors.Join(s.CopyIn(example, "/usr/local/sbin/had-patch"),
			s.CopyIn(example+".service", "/etc/systemd/system/had-patch.service"),
			s.CopyIn(example+".timer", "/etc/systemd/system/had-patch.timer"),
			s.WriteFile("/usr/local/sbin/apt-get", []byte(fakeApt), 0o755)))
		_, err := c.Shell(ctx, node, "systemctl", "start", "--no-block", "had-patch.timer", "had-patch.service")
		must(err)
	}
	for _, node := range []string{OtherMember(owner), owner, "witness"} {
		must(c.waitUntil(ctx, node+" reboots", func() (bool, string) { return c.System(node).Boots() > boots[node], "not yet" }))
		must(c.System(node).WaitBooted(ctx, boots[node]+1))
		out, _ := c.Shell(ctx, node, "journalctl", "--unit=had-patch", "--output=cat")
		t.Logf("%s:\n%s", node, out)
		if _, rest, _ := strings.Cut(out, "running apt-get"); strings.Contains(rest, "waiting for the end of a patch") {
			t.Errorf("%s ran its command before the members had finished", node)
		}
	}
	must(c.waitRollingDone(ctx))
	must(c.WaitReady(ctx))

	after, err := c.Status(ctx)
	must(err)
	if moves := after.Groups[0].Epoch - before.Groups[0].Epoch; moves != 1 {
		must(fmt.Errorf("the group moved %d times", moves))
	}
}
