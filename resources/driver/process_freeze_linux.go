package driver

import (
	"context"
	"errors"
	"slices"
	"time"

	"hacluster/internal/proc"
	"hacluster/resources"
)

// Freeze implements resources.Freezer. It fails for a program that has no cgroup.
func (d *process) Freeze(ctx context.Context, leaseEnd time.Time) error {
	f, err := d.freezer()
	if err != nil {
		return err
	}
	return f.Freeze(ctx, leaseEnd)
}

// Thaw implements resources.Freezer.
func (d *process) Thaw(ctx context.Context, leaseEnd time.Time) error {
	f, err := d.freezer()
	if err != nil {
		return err
	}
	return resources.ThawCgroup(ctx, f, leaseEnd)
}

// freezer returns the freezer of a program that was started completely and is still in its cgroup.
func (d *process) freezer() (proc.Freezer, error) {
	f, err := d.look()
	if err != nil {
		return proc.Freezer{}, err
	}
	if !f.alive || f.rec.PID == 0 {
		return proc.Freezer{}, errors.New("the program is not running")
	}
	if !slices.Contains(f.members, f.main) {
		return proc.Freezer{}, errors.New("the program has left its cgroup")
	}
	return proc.FreezerOf(f.rec.Cgroup), nil
}

// freezeState reads from the kernel whether the processes of a start are frozen.
func freezeState(r Record) (resources.FreezeState, error) {
	return resources.CgroupFreezeState(proc.FreezerOf(r.Cgroup))
}
