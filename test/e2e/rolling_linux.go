package e2e

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
)

// rollingTurnFile holds the node for which `hactl rolling run` runs its command, as long as that runs.
const rollingTurnFile = "/root/asked"

// startRollingRun starts `hactl rolling run` on a node. Its command waits until the caller has done the work. It is a service
// there: what a shell of the lab runs in a machine would be stopped by its shutdown, and stay so.
func (c *Cluster) startRollingRun(ctx context.Context, on string, options ...string) error {
	os.Remove(c.rollingTurnPath(on))
	args := append([]string{"systemd-run", "--collect", "--unit=rolling", "hactl", "rolling", "run"}, options...)
	if !slices.Contains(options, "--continue") {
		args = append(args, "--", "sh", "-c", "echo {node} > "+rollingTurnFile+"; while test -e "+rollingTurnFile+"; do sleep 0.1; done")
	}
	_, err := c.Shell(ctx, on, args...)
	return err
}

func (c *Cluster) rollingTurnPath(node string) string {
	return fmt.Sprintf("/proc/%d/root%s", c.System(node).PID(), rollingTurnFile)
}

// waitRollingTurn waits for the next node that is to be worked on.
func (c *Cluster) waitRollingTurn(ctx context.Context, on string) (node string, err error) {
	err = c.waitUntil(ctx, "hactl runs the command for the next node", func() (bool, string) {
		text, err := os.ReadFile(c.rollingTurnPath(on))
		node = strings.TrimSpace(string(text))
		return err == nil && node != "", "not yet"
	})
	return node, err
}

// waitRollingDone waits for the end of the run.
func (c *Cluster) waitRollingDone(ctx context.Context) error {
	return c.waitUntil(ctx, "the end of the rolling run", func() (bool, string) {
		st, err := c.Status(ctx)
		return err == nil && !st.Stale && st.Rolling == nil, fmt.Sprint(st.Rolling, err)
	})
}

// RollingReboot does the work of examples/patch-night: it starts all three machines again by one command, in the order
// that it returns. The hactl that does it runs on the owner, and so ends with it; the cluster takes that node back
// itself.
func (c *Cluster) RollingReboot(ctx context.Context, owner string) (order []string, err error) {
	if err := c.startRollingRun(ctx, owner, "--reboot"); err != nil {
		return nil, err
	}
	for len(order) < len(Nodes) {
		node, err := c.waitRollingTurn(ctx, owner)
		if err != nil {
			return order, err
		}
		order = append(order, node)
		if err := c.reboot(ctx, node, "systemctl", "reboot"); err != nil {
			return order, err
		}
		if node != owner {
			os.Remove(c.rollingTurnPath(owner))
		}
	}
	return order, c.waitRollingDone(ctx)
}
