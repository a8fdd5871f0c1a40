package systemd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/proc"
	"hacluster/resources"
)

// containerPollInterval is how often a start checks whether its container exists.
const containerPollInterval = 50 * time.Millisecond

// slice returns the cgroup of the unit's containers. It is the zero value for an ordinary unit.
func (d *Driver) slice() proc.Slice { return proc.Slice(d.spec.Cgroup) }

// acceptsCgroupParent reports whether the command of ExecStart= has the option --cgroup-parent.
func (l unitLaunch) acceptsCgroupParent() bool {
	return slices.Contains([]string{"docker run", "podman run", "nerdctl run"}, l.Delegate)
}

// containerObstacle returns why the cgroup of a resource cannot be used with its unit, and what to do. It recognizes only
// what is certain before a start. addContainerStatus verifies the rest.
func (p unitProps) containerObstacle() (cause, remedy string) {
	cgroup := string(p.Containers)
	if p.Slice == cgroup {
		return fmt.Sprintf("unit %s itself runs in cgroup %s, so had cannot verify that the container does", p.ID, cgroup),
			"remove Slice= from the unit"
	}
	if c, _ := p.Containers.Contents(); c.Foreign != "" {
		return fmt.Sprintf("cgroup %s also contains %s", cgroup, c.Foreign), "use a slice for this resource only"
	}
	if !p.Launch.acceptsCgroupParent() {
		return "", ""
	}
	words := strings.FieldsFunc(p.Launch.Command, func(r rune) bool { return strings.ContainsRune(" =\"'/;\n\t", r) })
	hasVariable := strings.Contains(p.Launch.Command, "$")
	if hasVariable || slices.Contains(words, cgroup) {
		return "", ""
	}
	return fmt.Sprintf("unit %s does not start its container in cgroup %s, so had cannot kill the container", p.ID, cgroup),
		fmt.Sprintf("add --cgroup-parent=%s to `%s` in the unit, and run `systemctl daemon-reload`", cgroup, p.Launch.Delegate)
}

// addContainerStatus corrects the status of an active unit whose cgroup contains no container. Such a unit does not count
// as running: its container does not exist yet, has exited, or runs where had cannot kill it.
func (d *Driver) addContainerStatus(p unitProps, st *resources.Status) error {
	if p.Containers == "" || !st.Running {
		return nil
	}
	c, err := p.Containers.Contents()
	if err != nil {
		return err
	}
	if len(c.Containers) > 0 {
		d.runWithContainer.Store(p.RunStart)
		return nil
	}
	st.Running = false
	st.Boundary.NoContainer = true
	st.Detail = fmt.Sprintf("the unit is active, but no container runs in cgroup %s", p.Containers)
	if p.SubState == "exited" || d.runWithContainer.Load() == p.RunStart {
		st.Failed, st.Leftovers = true, true
	} else {
		st.Pending = true
	}
	return nil
}

// waitForContainer completes a start. systemd considers the unit active as soon as the client of the runtime runs.
func (d *Driver) waitForContainer(ctx context.Context) error {
	if d.slice() == "" {
		return nil
	}
	for {
		if st, err := d.Status(ctx); err == nil && st.Running {
			return nil
		} else if err == nil && !st.Pending {
			return fmt.Errorf("%w: %s (see: journalctl -u %s)", errJobFailed, st.Detail, d.unit)
		}
		if !clock.Sleep(ctx, containerPollInterval) {
			return fmt.Errorf("no container has started in cgroup %s; check that the container is created with "+
				"--cgroup-parent=%[1]s: %w", d.slice(), ctx.Err())
		}
	}
}
