package clock

import (
	"context"
	"time"
)

// Sleep waits until d has elapsed or ctx is done. It returns false if ctx is done.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// Wake signals a loop through a channel of capacity 1. It never blocks: if a signal is already pending, the
// loop will see the latest state anyway.
func Wake(loop chan<- struct{}) {
	select {
	case loop <- struct{}{}:
	default:
	}
}
