package resources

import (
	"context"
	"errors"
	"time"

	"hacluster/internal/base/proc"
)

// thawer is a proc.Freezer or a proc.Slice.
type thawer interface {
	Thaw(ctx context.Context, deadline time.Time) error
}

// ThawCgroup implements Freezer.Thaw for drivers that freeze a cgroup.
func ThawCgroup(ctx context.Context, cgroup thawer, leaseEnd time.Time) error {
	err := cgroup.Thaw(ctx, leaseEnd)
	if errors.Is(err, proc.ErrThawTooLate) {
		return ErrNoLease
	}
	return err
}

// CgroupFreezeState reads the FreezeState of a cgroup from the kernel.
func CgroupFreezeState(cgroup proc.Freezer) (FreezeState, error) {
	since, confirmed, err := cgroup.State()
	return FreezeState{Since: since, Confirmed: confirmed}, err
}
