package agent

import (
	"context"
	"log/slog"
	"time"

	"hacluster/internal/base/clock"
)

// A waker wakes the reconcile loop. Its methods never block.
type waker struct {
	wakeups chan struct{} // requests a full pass

	ctx          context.Context // canceled when the agent stops
	log          *slog.Logger
	leaseChanged chan struct{} // signals that the lease has a new expiry
	alarm        *clock.Alarm  // fires when the lease expires; unlike a Go timer, it counts time in suspend
}

// newWaker must be called before the other components are built: they use it to trigger the reconcile loop.
func newWaker(ctx context.Context, log *slog.Logger) (*waker, error) {
	w := &waker{wakeups: make(chan struct{}, 1), ctx: ctx, log: log, leaseChanged: make(chan struct{}, 1)}
	var err error
	w.alarm, err = clock.NewAlarm(w.Wake)
	return w, err
}

// Wake requests a full pass of the reconcile loop.
func (w *waker) Wake() {
	clock.Wake(w.wakeups)
}

// LeaseChanged signals that the lease now expires at until, and sets the alarm for that time.
func (w *waker) LeaseChanged(until time.Time) {
	//safeguard:alarm-unset
	if err := w.alarm.Set(until); err != nil && w.ctx.Err() == nil {
		w.log.Warn("failed to set the lease expiry timer", "err", err)
	}
	clock.Wake(w.leaseChanged)
}

// Close stops the alarm.
func (w *waker) Close() error { return w.alarm.Close() }
