package driver

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/resources"
)

// sharedDriver observes a unit that a resource of another group manages, so that the virtual IPs of its own
// group stay where the unit runs. It never starts or stops the unit.
type sharedDriver struct {
	name     string
	unit     resources.Driver // used only for Status and Watch
	released atomic.Bool      // set by Stop and Kill, cleared by Start
}

// sharedPollInterval is how often Start checks whether the unit is running.
const sharedPollInterval = 100 * time.Millisecond

// wrapShared turns the constructor of a unit's driver into the constructor of a sharedDriver.
func wrapShared(open resources.NewDriver) resources.NewDriver {
	return func(s resources.Spec, log *slog.Logger) (resources.Driver, error) {
		d, err := open(s, log)
		if err != nil {
			return nil, err
		}
		return &sharedDriver{name: s.Unit, unit: d}, nil
	}
}

// Start waits until the other resource has started the unit.
func (d *sharedDriver) Start(ctx context.Context, _ uint64) error {
	d.released.Store(false)
	for {
		if st, err := d.unit.Status(ctx); err == nil && st.Running {
			return nil
		}
		if !clock.Sleep(ctx, sharedPollInterval) {
			return fmt.Errorf("waiting for the resource that manages %s to start it: %w", d.name, ctx.Err())
		}
	}
}

// Stop, like Kill, only records that this group no longer uses the unit.
func (d *sharedDriver) Stop(ctx context.Context, _ uint64) error { return d.Kill(ctx) }

func (d *sharedDriver) Kill(context.Context) error {
	d.released.Store(true)
	return nil
}

func (d *sharedDriver) Status(ctx context.Context) (resources.Status, error) {
	if d.released.Load() {
		return resources.Status{Detail: "not used by this group"}, nil
	}
	st, err := d.unit.Status(ctx)
	st.Leftovers, st.ManualStop, st.Restarting = false, false, false // These concern the resource that manages the unit.
	st.Freeze = resources.FreezeState{}
	return st, err
}

// Watch implements resources.Watcher.
func (d *sharedDriver) Watch(ctx context.Context, wake func()) error {
	if w, ok := d.unit.(resources.Watcher); ok {
		return w.Watch(ctx, wake)
	}
	<-ctx.Done()
	return nil
}
