package e2e

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
)

// rollingTurnFile connects a test to `hactl rolling run`. The command of the run writes the current node to
// this file and waits. The test does the work on that node and then removes the file.
const rollingTurnFile = "/root/asked"

// startRollingRun starts `hactl rolling run` on the node on. It uses a transient unit, because a shutdown
// would stop a process that was started from outside the node and never resume it.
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
	return c.hostPath(node, rollingTurnFile)
}

// waitRollingTurn waits until the run that was started on the node on reaches its next node, and returns that
// node.
func (c *Cluster) waitRollingTurn(ctx context.Context, on string) (node string, err error) {
	err = c.waitUntil(ctx, "hactl runs the command for the next node", func() (bool, string) {
		text, err := os.ReadFile(c.rollingTurnPath(on))
		node = strings.TrimSpace(string(text))
		return err == nil && node != "", "not yet"
	})
	return node, err
}

func (c *Cluster) waitRollingDone(ctx context.Context) error {
	return c.waitUntil(ctx, "the end of the rolling run", func() (bool, string) {
		st, err := c.Status(ctx)
		return err == nil && !st.Stale && st.Rolling == nil, fmt.Sprint(st.Rolling, err)
	})
}

// RollingReboot reboots all nodes with `hactl rolling run`, and returns the order of the reboots.
// hactl runs on the owner and exits when the owner reboots, so the cluster has to resume that node by itself.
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
