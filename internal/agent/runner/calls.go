package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
)

const (
	statusTimeout   = 10 * time.Second // limits one status query
	deadlockTimeout = 30 * time.Second // applies unless the resource sets deadlock_timeout; as DeadlockTimeout in WSFC
	// closeTimeout is how long a closing Runner waits for a call that only reads. The lease is not renewed meanwhile (L3).
	closeTimeout = time.Second
	// leaseCheckInterval is how often the lease is checked during a long kill.
	leaseCheckInterval = 100 * time.Millisecond

	maxPendingCalls = 20 // per driver and kind of call; each stuck call may hold a thread and a process
)

var errStuck = errors.New("the operation is stuck and was abandoned")

// driverCalls calls a driver with time limits. Each method returns even if the driver does not.
type driverCalls struct {
	cfg     *Config
	workers *sync.WaitGroup
	// Each kind of call has its own limit, so that status queries that hang in a file system cannot prevent a
	// kill.
	starts, stops, kills, queries callLimiter
	startLimit                    *atomic.Pointer[resources.StartLimit]
}

// callLimiter is a semaphore with one token for each call that has not returned.
type callLimiter chan struct{}

func newDriverCalls(c *Config, workers *sync.WaitGroup) driverCalls {
	return driverCalls{
		cfg:     c,
		workers: workers,
		starts:  make(callLimiter, maxPendingCalls),
		stops:   make(callLimiter, maxPendingCalls),
		kills:   make(callLimiter, maxPendingCalls),
		queries: make(callLimiter, maxPendingCalls),

		startLimit: new(atomic.Pointer[resources.StartLimit]),
	}
}

// limitStart applies reconcile.Machine.StartLimit. It must precede the first call, and does not block.
func (c driverCalls) limitStart(limit resources.StartLimit) {
	c.startLimit.Store(&limit)
	if d, ok := c.cfg.Driver.(resources.StartLimiter); ok {
		d.LimitStart(limit)
	}
}

// execute makes a driver call that the machine has requested.
func (c driverCalls) execute(ctx context.Context, call reconcile.Call) error {
	switch {
	case call.Kind == reconcile.ActStart:
		return c.start(ctx, call.Epoch)
	case call.Kind == reconcile.ActStop:
		return c.stop(ctx, call.Epoch)
	case call.Kind == reconcile.ActFreeze:
		return resources.Freeze(ctx, c.cfg.guardedDriver(), call.LeaseEnd, c.cfg.Resource.KillTimeout)
	case call.Kind == reconcile.ActThaw:
		return c.thaw(ctx, call.LeaseEnd)
	case call.AfterFailedStop && c.cfg.Resource.Spec.IsScripted():
		return c.kill(ctx, c.cfg.Resource.KillTimeout)
	}
	return c.kill(ctx, c.killTimeout())
}

// start gets the total limit if the driver applies its own timeout, which can depend on the service's progress or on the
// advice of an OCF agent. Any other start shows no progress, so it gets the idle limit.
func (c driverCalls) start(ctx context.Context, epoch uint64) error {
	if policy := c.cfg.Resource.ResourcePolicy; c.cfg.BeforeStart != nil && policy.RunOn == cluster.RunOnOwner && !policy.Address {
		c.cfg.BeforeStart(ctx, c.cfg.Spec, epoch)

		// The preparation can take seconds, so the machine's check of the lease is outdated (S2).
		//
		//safeguard:start-after-preparation
		if !c.cfg.holdsLease() {
			return resources.ErrNoLease
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}

	limit := c.startLimit.Load().Idle
	if c.cfg.Resource.Spec.Kind.Type().Calls.TimesOutStart {
		limit = c.startLimit.Load().Total
	}
	return c.starts.call(ctx, limit, c.abandonDelay(), func(ctx context.Context) error {
		return c.cfg.guardedDriver().Start(ctx, epoch)
	})
}

func (c driverCalls) stop(ctx context.Context, epoch uint64) error {
	limit := c.cfg.Resource.PendingTimeout
	if c.cfg.Resource.Spec.Kind.Type().Calls.TimesOutStop {
		limit = c.startLimit.Load().Total
	}
	return c.stops.call(ctx, limit, c.abandonDelay(), func(ctx context.Context) error {
		return c.cfg.guardedDriver().Stop(ctx, epoch)
	})
}

func (c driverCalls) thaw(ctx context.Context, leaseEnd time.Time) error {
	f, ok := c.cfg.guardedDriver().(resources.Freezer)
	if !ok {
		return errors.ErrUnsupported
	}
	return c.starts.call(ctx, statusTimeout, c.abandonDelay(), func(ctx context.Context) error {
		return f.Thaw(ctx, leaseEnd)
	})
}

func (c driverCalls) status(ctx context.Context) (st resources.Status, err error) {
	result := make(chan resources.Status, 1) // An abandoned call may still send its result.
	limit := cmp.Or(c.cfg.Resource.Spec.Kind.Type().Calls.StatusTimeout, statusTimeout)
	err = abandonAtClose(ctx, func() error {
		return c.queries.call(ctx, limit, deadlockTimeout, func(ctx context.Context) error {
			st, err := c.cfg.guardedDriver().Status(ctx)
			result <- st
			return err
		})
	})
	if err == nil {
		st = <-result
	}
	// An ineligible node gets no failover, so MayBeOnMovingDisk is not cautious enough here: any dependency, such as a
	// oneshot service, may still provide a missing program.
	runsPrograms := c.cfg.Resource.Spec.IsScripted() || len(c.cfg.Resource.Spec.Programs()) > 0
	if runsPrograms && c.cfg.Resource.DependsOn != nil {
		st.Ineligible = ""
	}

	if err == nil && c.cfg.GuardShares != nil {
		c.cfg.GuardShares(ctx, c.cfg.Spec, &st)
	}
	return st, err
}

// killTimeout returns the time limit for a kill while the lease is valid. A script has nothing stronger than
// its stop command, which takes as long as in a graceful stop. The same holds for an OCF agent whose resource
// is not a process, such as a mount.
func (c driverCalls) killTimeout() time.Duration {
	if c.cfg.Resource.Spec.IsScripted() {
		return c.cfg.Resource.PendingTimeout
	}
	return max(c.cfg.Resource.KillTimeout, minKillTimeout)
}

// minKillTimeout is how long a killed process may take to exit before it is reported as blocked. The kernel
// needs time to free a large heap.
const minKillTimeout = 5 * time.Second

// kill gives up after limit, or earlier if the kill timeout has passed since the lease expired.
func (c driverCalls) kill(ctx context.Context, limit time.Duration) error {
	budget := max(c.cfg.Resource.KillTimeout, time.Second)
	if limit > budget {
		var done context.CancelFunc
		ctx, done = c.cancelAfterLease(ctx, budget)
		defer done()
	}
	return c.kills.call(ctx, max(limit, budget), c.abandonDelay(), c.cfg.guardedDriver().Kill)
}

// cancelAfterLease returns a context that is canceled grace after the group's lease has expired. That does
// not apply to a resource that needs no lease.
func (c driverCalls) cancelAfterLease(ctx context.Context, grace time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	if c.cfg.Resource.RunOn != cluster.RunOnOwner {
		return ctx, cancel
	}
	c.workers.Go(func() {
		defer cancel()
		for c.cfg.holdsLease() {
			if !clock.Sleep(ctx, leaseCheckInterval) {
				return
			}
		}
		clock.Sleep(ctx, grace)
	})
	return ctx, cancel
}

// abandonDelay returns how long after its time limit a call is abandoned.
func (c driverCalls) abandonDelay() time.Duration {
	if c.cfg.Resource.DeadlockTimeout > 0 {
		return c.cfg.Resource.DeadlockTimeout
	}
	return deadlockTimeout
}

// call is like callOrAbandon, but fails immediately while maxPendingCalls earlier calls have not returned.
func (l callLimiter) call(ctx context.Context, limit, abandonDelay time.Duration, fn func(context.Context) error) error {
	select {
	case l <- struct{}{}:
	default:
		return fmt.Errorf("%w (%d earlier operations are still stuck)", errStuck, maxPendingCalls)
	}
	return callOrAbandon(ctx, limit, abandonDelay, func(ctx context.Context) error {
		defer func() { <-l }()
		return fn(ctx)
	})
}

// callWithTimeout is callOrAbandon with the default delay.
func callWithTimeout(ctx context.Context, limit time.Duration, fn func(context.Context) error) error {
	return callOrAbandon(ctx, limit, deadlockTimeout, fn)
}

// abandonAtClose runs a query that limits its own duration, but waits only for closeTimeout after ctx is canceled.
func abandonAtClose(ctx context.Context, query func() error) error {
	const noLimit = 24 * time.Hour
	return callOrAbandon(ctx, noLimit, closeTimeout, func(context.Context) error { return query() })
}

// callOrAbandon runs fn with a time limit. If fn has not returned abandonDelay after its context was
// canceled, its goroutine is left running and the error wraps errStuck.
func callOrAbandon(ctx context.Context, limit, abandonDelay time.Duration, fn func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- fn(ctx) }()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-result:
		return err
	case <-time.After(abandonDelay):
		return fmt.Errorf("%w after %s", errStuck, limit+abandonDelay)
	}
}
