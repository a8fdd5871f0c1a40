package address

import (
	"context"

	"golang.org/x/time/rate"
)

// NewAddRate returns the limit on how fast a node adds addresses: 10 immediately, then 50 per second. Each address costs
// several milliseconds of CPU time at a high priority, so adding many without a break would starve the running
// services on a machine with one processor. Removals are never delayed.
func NewAddRate() *rate.Limiter { return rate.NewLimiter(50, 10) }

// NewSetupRate returns the lower limit for the addresses of new groups: 10 immediately, then 8 per second. With the status
// queries and reports that each address causes, NewAddRate can still occupy a whole processor. That is acceptable in a
// failover, but no client waits for a new group.
func NewSetupRate() *rate.Limiter { return rate.NewLimiter(8, 10) }

// maxConcurrentChanges is how many VIPs of a node may be added or removed at the same time.
//
//safeguard:addresses-in-a-crowd
const maxConcurrentChanges = 4

// Limiter is a semaphore that limits how many VIPs are added or removed concurrently. These changes share
// locks and a thread with renewals. Without a limit, removing 200 VIPs blocked renewals for three quarters of
// the time it took. A nil Limiter imposes no limit.
type Limiter chan struct{}

// NewLimiter returns the Limiter that all VIPs of a node share.
func NewLimiter() Limiter { return make(Limiter, maxConcurrentChanges) }

// acquire waits for a slot. If it returns nil, the caller must call release.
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

func (l Limiter) isFull() bool { return l != nil && len(l) == cap(l) }

func (l Limiter) release() {
	if l != nil {
		<-l
	}
}
