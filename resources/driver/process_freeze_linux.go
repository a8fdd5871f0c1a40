package driver

import (
	"context"
	"errors"
	"slices"
	"time"

	"hacluster/internal/base/proc"
	"hacluster/resources"
)

// Freeze implements resources.Freezer. It fails for a program that has no cgroup.
func (d *processDriver) Freeze(ctx context.Context, leaseEnd time.Time) error {
	f, err := d.freezer()
	if err != nil {
		return err
	}
	return f.Freeze(ctx, leaseEnd)
}

// Thaw implements resources.Freezer.
func (d *processDriver) Thaw(ctx context.Context, leaseEnd time.Time) error {
	f, err := d.freezer()
	if err != nil {
		return err
	}
	return resources.ThawCgroup(ctx, f, leaseEnd)
}

// freezer returns the freezer of a program that was started completely and is still in its cgroup.
func (d *processDriver) freezer() (proc.Freezer, error) {
	obs, err := d.observe()
	if err != nil {
		return proc.Freezer{}, err
	}
	if !obs.alive || obs.record.PID == 0 {
		return proc.Freezer{}, errors.New("the program is not running")
	}
	if !slices.Contains(obs.members, obs.main) {
		return proc.Freezer{}, errors.New("the program has left its cgroup")
	}
	return proc.FreezerOf(obs.record.Cgroup), nil
}

// freezeState reads from the kernel whether the processes of a start are frozen.
func freezeState(r pidRecord) (resources.FreezeState, error) {
	return resources.CgroupFreezeState(proc.FreezerOf(r.Cgroup))
}
