package systemd

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"hacluster/internal/base/proc"
	"hacluster/resources"
)

// Freeze implements resources.Freezer. It freezes through the kernel first, and only then checks with systemd
// whether the unit may stay frozen. If systemd does not respond, the freeze stands, because a kill could not
// cancel a job either.
func (d *Driver) Freeze(ctx context.Context, leaseEnd time.Time) error {
	dirs, err := proc.ServiceCgroups(d.unit)
	if err != nil {
		return err
	}
	if len(dirs) == 0 { // systemd removes the cgroup of a stopped unit.
		return fmt.Errorf("unit %s has no running processes", d.unit)
	}
	if err := proc.FreezerOf(dirs...).Freeze(ctx, leaseEnd); err != nil {
		return fmt.Errorf("freezing unit %s: %w", d.unit, err)
	}
	// The unit comes first, because its cgroup records when the freeze began.
	if err := d.slice().Freeze(ctx); err != nil {
		return fmt.Errorf("freezing the containers of unit %s: %w", d.unit, err)
	}
	wait := d.spec.KillTimeout
	if end, limited := ctx.Deadline(); limited {
		wait = time.Until(end) / 2
	}
	obstacle := make(chan error, 1)
	go func() { // The request may block beyond its context.
		if _, p, err := d.show(ctx); err == nil {
			obstacle <- p.freezeObstacle()
		}
	}()
	select {
	case err := <-obstacle:
		return err
	case <-time.After(wait):
		return nil
	}
}

// freezeObstacle returns why the unit must not stay frozen, or nil.
func (p unitProps) freezeObstacle() error {
	if !p.status().Running { // systemd could start further processes.
		return fmt.Errorf("unit %s is %s", p.ID, p.ActiveState)
	}
	if p.WatchdogUSec != 0 && p.WatchdogUSec != math.MaxUint64 {
		return fmt.Errorf("unit %s sets WatchdogSec", p.ID)
	}
	// systemd kills the main process wherever it is, but a freeze reaches only the cgroup.
	inside, err := p.inspectCgroup()
	if err != nil {
		return err
	}
	isMain := func(id proc.ID) bool { return id.PID == int(p.MainPID) }
	if p.MainPID != 0 && !slices.ContainsFunc(inside.Procs, isMain) {
		return fmt.Errorf("the main process of unit %s is outside its cgroup", p.ID)
	}
	return nil
}

// Thaw implements resources.Freezer. It does not need systemd.
func (d *Driver) Thaw(ctx context.Context, leaseEnd time.Time) error {
	f, err := d.freezer()
	if err != nil {
		return err
	}
	if err := resources.ThawCgroup(ctx, d.slice(), leaseEnd); err != nil {
		return err
	}
	return resources.ThawCgroup(ctx, f, leaseEnd)
}

// freezer finds the cgroup of the unit without querying systemd.
func (d *Driver) freezer() (proc.Freezer, error) {
	dirs, err := proc.ServiceCgroups(d.unit)
	return proc.FreezerOf(dirs...), err
}

// freezer returns the freezer for the cgroup that systemd reported.
func (p unitProps) freezer() proc.Freezer {
	return proc.FreezerOf(proc.ServiceDirs(p.Cgroup, p.Slice, p.ID)...)
}

func (p unitProps) freezeState() (resources.FreezeState, error) {
	state, err := resources.CgroupFreezeState(p.freezer())
	if state.Confirmed && p.Containers != "" {
		state.Confirmed = p.Containers.IsFrozen()
	}
	return state, err
}

// killFrozen sends SIGKILL to frozen processes. It precedes the stop job, so that nothing that the job does can let
// them execute again. If the unit has a job already, that may be a restart which only waits for these processes to
// exit. The stop job must replace that job first.
func (d *Driver) killFrozen(p unitProps) {
	if p.Job != 0 {
		return
	}
	if err := p.freezer().KillFrozen(); err != nil {
		d.log.Warn("failed to kill the frozen processes before the stop job", "err", err)
	}
}
