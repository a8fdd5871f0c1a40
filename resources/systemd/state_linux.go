package systemd

import (
	"context"
	"fmt"
	"os"
	"path"
	"slices"
	"time"

	"hacluster/internal/base/proc"
	"hacluster/internal/base/servicefs"
	"hacluster/resources"
)

// State is a snapshot of a unit, for a driver that derives the status itself.
type State struct{ props unitProps }

// State queries systemd. After an error it returns the zero State.
func (d *Driver) State(ctx context.Context) (State, error) {
	_, p, err := d.show(ctx)
	return State{p}, err
}

// StartTime returns when the run in s started, by the boot-time clock, or zero if that is unknown.
func (d *Driver) StartTime(s State) time.Time { return d.runs.startTime(s.props) }

// Starting reports whether the unit was activating.
func (s State) Starting() bool { return s.props.ActiveState == "activating" }

// IsOneshot reports whether the unit only runs a command, and has no process afterwards.
func (s State) IsOneshot() bool { return s.props.Type == "oneshot" }

// User returns the account with which systemd starts the unit.
func (s State) User() servicefs.User {
	return servicefs.User{Name: s.props.Start.User, Groups: s.props.Start.Groups}
}

// PIDFile returns the value of PIDFile=, or "".
func (s State) PIDFile() string { return s.props.Launch.PIDFile }

// Processes lists the processes that are currently in the unit's cgroup.
func (s State) Processes() ([]proc.ID, error) {
	left, err := s.props.inspectCgroup()
	return left.Procs, err
}

// Leftovers describes what still runs of a unit.
type Leftovers struct {
	state     string    // systemd's state, or "" if the unit is inactive or failed
	Procs     []proc.ID // live processes in the unit's cgroup
	populated bool      // whether the cgroup is not empty, which includes exiting processes
}

// None reports whether systemd and the kernel agree that nothing runs.
func (l Leftovers) None() bool { return l.state == "" && len(l.Procs) == 0 && !l.populated }

// onlyExiting reports whether all that remains are processes that are already exiting.
func (l Leftovers) onlyExiting() bool { return l.state == "" && len(l.Procs) == 0 && l.populated }

// err returns an error that wraps proc.ErrStillRunning and describes the leftovers, or nil if there are none.
func (l Leftovers) err() error {
	if l.None() {
		return nil
	}
	what := "unit is " + l.state
	if l.state == "" {
		what = "a process is still exiting"
		if len(l.Procs) > 0 {
			what = fmt.Sprintf("unit has stopped, but %d of its processes are still running, including PID %d "+
				"(check KillMode= in the unit)",
				len(l.Procs), l.Procs[0].PID)
		}
	}
	return fmt.Errorf("%s: %w", what, proc.ErrStillRunning)
}

// Leftovers combines the state from systemd with the processes from the kernel. systemd alone is not enough,
// because it forgets the cgroup of a stopped unit even if processes remain in it (KillMode=process).
func (d *Driver) Leftovers(ctx context.Context) (Leftovers, error) {
	_, p, err := d.show(ctx)
	if err != nil {
		return Leftovers{}, err
	}
	r, err := p.inspectCgroup()
	if !p.isStopped() {
		r.state = p.status().Detail
	}
	return r, err
}

// inspectCgroup lists the processes in the current or previous cgroup of the unit, and in its containers. It leaves the
// state empty.
func (p unitProps) inspectCgroup() (Leftovers, error) {
	var r Leftovers
	slice, err := p.Containers.Contents()
	if err != nil {
		return r, err
	}
	for _, dir := range append(proc.ServiceDirs(p.Cgroup, p.Slice, p.ID), slice.Containers...) {
		procs, err := proc.CgroupProcesses(dir)
		if err != nil {
			return r, err
		}
		empty, err := proc.CgroupEmpty(dir)
		if err != nil {
			return r, err
		}
		for _, q := range procs { // A process appears once in each hierarchy.
			if !slices.Contains(r.Procs, q) {
				r.Procs = append(r.Procs, q)
			}
		}
		r.populated = r.populated || !empty
	}
	return r, nil
}

// UnitState returns the ActiveState, SubState and LoadState properties of a unit. The error wraps
// ErrNoSystemd if systemd is unreachable.
func UnitState(ctx context.Context, unit string) (active, sub, load string, err error) {
	conn, err := Connect(ctx)
	if err != nil {
		return "", "", "", err
	}
	var state [3]string
	for i, name := range [...]string{"ActiveState", "SubState", "LoadState"} {
		err := retryOnNoReply(ctx, func() error {
			p, err := conn.GetUnitPropertyContext(ctx, unit, name)
			if err == nil {
				state[i], _ = p.Value.Value().(string)
			}
			return err
		})
		if err != nil {
			return "", "", "", fmt.Errorf("querying property %s of unit %s: %w", name, unit, err)
		}
	}
	return state[0], state[1], state[2], nil
}

// IsUnitMissing reports whether a unit is not installed. If so, it also returns the installed units of the
// same type.
func IsUnitMissing(ctx context.Context, unit string) (missing bool, installed []string, err error) {
	unit = resources.UnitName(unit)
	_, p, err := showUnit(ctx, unit)
	if err != nil || p.LoadState != "not-found" {
		return false, nil, err
	}
	return true, listUnitFiles(path.Ext(unit)), nil
}

// unitDirectories are the directories in which packages, administrators and generators install units (systemd.unit(5)).
var unitDirectories = []string{"/etc/systemd/system", "/run/systemd/system", "/run/systemd/generator",
	"/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system", "/run/systemd/generator.late"}

// listUnitFiles returns the names of the unit files with an extension. It reads the directories itself: systemd's
// ListUnitFiles also determines whether each unit is enabled, which takes seconds on a busy machine.
func listUnitFiles(extension string) (names []string) {
	for _, directory := range unitDirectories {
		entries, _ := os.ReadDir(directory) // Some of the directories do not exist.
		for _, entry := range entries {
			if path.Ext(entry.Name()) == extension {
				names = append(names, entry.Name())
			}
		}
	}
	return names
}

// UnitActivity reports whether a unit is running (including starting) or stopping. Both are false if systemd
// does not respond.
func UnitActivity(ctx context.Context, unit string) (running, stopping bool) {
	_, p, err := showUnit(ctx, resources.UnitName(unit))
	if err != nil {
		return false, false
	}
	running = slices.Contains([]string{"active", "activating", "reloading", "refreshing"}, p.ActiveState)
	return running, p.ActiveState == "deactivating"
}

// UnitDependencies lists the units that systemd starts together with unit. It is empty if systemd does not
// respond.
func UnitDependencies(ctx context.Context, unit string) []string {
	_, p, _ := showUnit(ctx, resources.UnitName(unit))
	return slices.Concat(p.Requires, p.Wants, p.BindsTo)
}
