package agent

import (
	"context"
	"log/slog"
	"time"

	"hacluster/internal/clock"
)

// waker wakes the act loop.
type waker struct {
	wakeups chan struct{} // for a whole round

	ctx          context.Context // of the node
	log          *slog.Logger
	leaseChanged chan struct{} // the end of the lease has changed
	alarm        *clock.Alarm  // rings at the end of the lease, also when the machine was asleep then
}

// newWaker comes first of all: every part with news for the act loop rings it.
func newWaker(ctx context.Context, log *slog.Logger) (*waker, error) {
	b := &waker{wakeups: make(chan struct{}, 1), ctx: ctx, log: log, leaseChanged: make(chan struct{}, 1)}
	var err error
	b.alarm, err = clock.NewAlarm(b.Wake)
	return b, err
}

// Wake wakes the act loop. It does not wait.
func (b *waker) Wake() {
	clock.Wake(b.wakeups)
}

// LeaseChanged handles another end of the lease.
func (b *waker) LeaseChanged(until time.Time) {
	//safeguard:alarm-unset
	if err := b.alarm.Set(until); err != nil && b.ctx.Err() == nil {
		b.log.Warn("setting the alarm for the end of the lease", "err", err)
	}
	clock.Wake(b.leaseChanged)
}

// Close ends the alarm.
func (b *waker) Close() error { return b.alarm.Close() }
