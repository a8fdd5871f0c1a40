// This file waits for a time, or for the end of a context, and wakes loops that wait.

package clock

import (
	"context"
	"time"
)

// Sleep waits for d. It returns early, and false, when ctx ends.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// Wake tells the loop that reads from a channel with room for one that it has something to do. It never waits: a loop
// that has been told already looks at everything anyway.
func Wake(loop chan<- struct{}) {
	select {
	case loop <- struct{}{}:
	default:
	}
}
