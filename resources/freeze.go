package resources

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"
)

// Freezer is implemented by drivers that can suspend a service without ending its processes. A frozen process executes
// nothing, so freezing satisfies guarantee S2 as killing does. Stop and Kill of such a driver never thaw the service.
//
// The agent and the supervisor may call these methods at the same time. Instants are boot time (package clock).
type Freezer interface {
	// Freeze returns nil only when the kernel confirms that every process of the service is frozen. After any error the
	// caller must kill the service. leaseEnd becomes FreezeState.Since, unless the service is frozen already.
	Freeze(ctx context.Context, leaseEnd time.Time) error
	// Thaw lets the service continue. If leaseEnd has passed, it thaws nothing and returns ErrNoLease. A Freeze that
	// begins after leaseEnd and succeeds is never undone, however long the caller of Thaw is paused.
	Thaw(ctx context.Context, leaseEnd time.Time) error
}

// FreezeState is what the kernel reports about a frozen service. The zero value means that no process is frozen.
type FreezeState struct {
	Since     time.Time // expiry of the lease that caused the freeze
	Confirmed bool      // every process is frozen; false during a freeze or a thaw, and after an interrupted one
}

// Active reports whether the service is frozen, in whole or in part.
func (f FreezeState) Active() bool { return !f.Since.IsZero() }

// FreezeBudget is the part of the kill timeout that a freeze may take. The rest is left for the kill that follows a
// failed freeze, because the next owner waits for one kill timeout only.
func FreezeBudget(killTimeout time.Duration) time.Duration { return killTimeout / 2 }

// Freeze freezes the service of any driver. It returns within FreezeBudget even if the driver is blocked in the kernel.
// After an error the caller must kill the service.
func Freeze(ctx context.Context, d Driver, leaseEnd time.Time, killTimeout time.Duration) error {
	f, ok := d.(Freezer)
	if !ok {
		return errors.ErrUnsupported
	}
	ctx, cancel := context.WithTimeout(ctx, FreezeBudget(killTimeout))
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- f.Freeze(ctx, leaseEnd) }()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return fmt.Errorf("waiting %s (half of kill_timeout) for the kernel to freeze the service: %w",
			FreezeBudget(killTimeout), ctx.Err())
	}
}

// MayBeStorage reports whether the resource may provide a file system or a block device. The cluster cannot see what a
// script or an OCF agent does, so these always count.
func (s Spec) MayBeStorage() bool {
	return s.IsScripted() || slices.Contains([]string{".mount", ".automount", ".swap", ".device"}, path.Ext(s.Unit))
}
