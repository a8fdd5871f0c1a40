// This file is the driver of a unit that several groups use. One of them has the resource that starts and
// stops it; for the others this driver only looks, so that their addresses are where the unit runs.

package driver

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"hacluster/internal/clock"
	"hacluster/resources"
)

// unit never starts or stops anything.
type unit struct {
	name     string
	real     resources.Driver // of the unit; only asked
	released atomic.Bool      // the group was told to stop using it, and has not been told to start since
}

// every is how often a start asks whether the unit runs.
const every = 100 * time.Millisecond

// On returns the constructor of the driver over that of units.
func On(open resources.NewDriver) resources.NewDriver {
	return func(s resources.Spec, log *slog.Logger) (resources.Driver, error) {
		d, err := open(s, log)
		if err != nil {
			return nil, err
		}
		return &unit{name: s.Unit, real: d}, nil
	}
}

// Start waits until the other resource has started the unit.
func (u *unit) Start(ctx context.Context, _ uint64) error {
	u.released.Store(false)
	for {
		if st, err := u.real.Status(ctx); err == nil && st.Running {
			return nil
		}
		if !clock.Sleep(ctx, every) {
			return fmt.Errorf("waiting until the resource that runs %s has started it: %w", u.name, ctx.Err())
		}
	}
}

// Stop and Kill leave the unit to the others.
func (u *unit) Stop(ctx context.Context, _ uint64) error { return u.Kill(ctx) }

func (u *unit) Kill(context.Context) error {
	u.released.Store(true)
	return nil
}

func (u *unit) Status(ctx context.Context) (resources.Status, error) {
	if u.released.Load() {
		return resources.Status{Detail: "not used by this group"}, nil
	}
	st, err := u.real.Status(ctx)
	st.Leftovers, st.ManualStop, st.Restarting = false, false, false // for the resource that runs it
	st.Freeze = resources.FreezeState{}
	return st, err
}

// Watch implements resources.Watcher.
func (u *unit) Watch(ctx context.Context, wake func()) error {
	if w, ok := u.real.(resources.Watcher); ok {
		return w.Watch(ctx, wake)
	}
	<-ctx.Done()
	return nil
}
