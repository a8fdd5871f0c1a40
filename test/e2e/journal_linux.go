package e2e

import (
	"context"
	"os"
	"regexp"
	"strings"

	"golang.org/x/sys/unix"
)

// Journal returns the log of had.service on a node, across all boots.
func (c *Cluster) Journal(ctx context.Context, node string) (string, error) {
	return c.Shell(ctx, node, "journalctl", "--no-pager", "--output=short-precise", "--unit="+AgentUnit)
}

// permissionError matches the errors that a too strict systemd sandbox causes.
var permissionError = regexp.MustCompile(
	`(?i)operation not permitted|permission denied|read-only file system|address family not supported`)

// permissionErrors returns the lines of the agent's journal that report a denied operation. It omits
// operations that the host itself does not allow, because the unit is not their cause.
func (c *Cluster) permissionErrors(ctx context.Context, node string) ([]string, error) {
	text, err := c.Journal(ctx, node)
	var out []string
	for line := range strings.Lines(text) {
		if strings.Contains(line, "oom_score_adj") && !canAdjustOOMScore() {
			continue
		}
		if strings.Contains(line, "SCHED_RR") && hasRTGroupScheduling() {
			continue
		}
		if permissionError.MatchString(line) {
			out = append(out, strings.TrimSpace(line))
		}
	}
	return out, err
}

// hasRTGroupScheduling reports whether the kernel has CONFIG_RT_GROUP_SCHED. Such a kernel denies real-time
// policies to all services, because systemd gives its cgroups no real-time budget. Distribution kernels do
// not enable it.
func hasRTGroupScheduling() bool {
	_, err := os.Stat("/sys/fs/cgroup/cpu/cpu.rt_runtime_us")
	return err == nil
}

// canAdjustOOMScore reports whether this process, and therefore root on the nodes, has CAP_SYS_RESOURCE.
func canAdjustOOMScore() bool {
	var data [2]unix.CapUserData
	if err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &data[0]); err != nil {
		return false
	}
	return data[0].Effective&(1<<unix.CAP_SYS_RESOURCE) != 0
}
