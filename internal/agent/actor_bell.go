package agent

import (
	"context"
	"log/slog"
	"time"

	"hacluster/internal/clock"
)

// Bell wakes the act loop.
type Bell struct {
	Rings chan struct{} // for a whole round

	ctx     context.Context // of the node
	log     *slog.Logger
	renewed chan struct{} // the end of the lease has changed
	alarm   *clock.Alarm  // rings at the end of the lease, also when the machine was asleep then
}

// NewBell comes first of all: every part with news for the act loop rings it.
func NewBell(ctx context.Context, log *slog.Logger) (*Bell, error) {
	b := &Bell{Rings: make(chan struct{}, 1), ctx: ctx, log: log, renewed: make(chan struct{}, 1)}
	var err error
	b.alarm, err = clock.NewAlarm(b.Ring)
	return b, err
}

// Ring wakes the act loop. It does not wait.
func (b *Bell) Ring() {
	clock.Wake(b.Rings)
}

// Renewed handles another end of the lease.
func (b *Bell) Renewed(until time.Time) {
	//safeguard:alarm-unset
	if err := b.alarm.Set(until); err != nil && b.ctx.Err() == nil {
		b.log.Warn("setting the alarm for the end of the lease", "err", err)
	}
	clock.Wake(b.renewed)
}

// Close ends the alarm.
func (b *Bell) Close() error { return b.alarm.Close() }
