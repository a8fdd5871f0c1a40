package address

import (
	"context"

	"golang.org/x/time/rate"
)

// NewAddRate returns the limit on how fast a node adds addresses: 10 immediately, then 50 per second. Each address costs
// several milliseconds of CPU time at real-time priority, so adding many without a break would starve the running
// services on a machine with one processor. Removals are never delayed.
func NewAddRate() *rate.Limiter { return rate.NewLimiter(50, 10) }

// maxConcurrentChanges is how many addresses of a node are added or removed at the same time.
//
//safeguard:addresses-in-a-crowd
const maxConcurrentChanges = 4

// Limiter bounds how many addresses ask the kernel for changes at once. These changes share locks and one thread with
// the renewal of open addresses: while two hundred addresses were removed together, no renewal got its turn for three
// quarters of that time. nil bounds nothing.
type Limiter chan struct{}

// NewLimiter makes the limiter for all addresses of a node.
func NewLimiter() Limiter { return make(Limiter, maxConcurrentChanges) }

// acquire waits for a turn; after an error there is none.
func (l Limiter) acquire(ctx context.Context) error {
	if l == nil {
		return nil
	}
	select {
	case l <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l Limiter) release() {
	if l != nil {
		<-l
	}
}
