package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/reconcile"
	"hacluster/resources"
)

const (
	statusTimeout   = 10 * time.Second // one question to the OS
	deadlockTimeout = 30 * time.Second // WSFC DeadlockTimeout, where the resource has none of its own
	// leaseLook is the time between two checks of the lease while a script is being ended.
	leaseLook = 100 * time.Millisecond

	callsMost = 20 // of one driver and kind that have not returned: each may hold a thread and a process
)

var errStuck = errors.New("the call does not return; abandoned")

// calls are the calls of a driver. Each is bounded, and returns even if the driver does not.
type calls struct {
	*Config
	workers *sync.WaitGroup
	// Each kind has its own limit: questions that hang in a file system must not keep a kill from being tried.
	starts, stops, kills, asks pending
}

// pending has a token for each call that has not returned.
type pending chan struct{}

func newCalls(c *Config, workers *sync.WaitGroup) calls {
	return calls{Config: c, workers: workers, starts: make(pending, callsMost), stops: make(pending, callsMost),
		kills: make(pending, callsMost), asks: make(pending, callsMost)}
}

// make makes a call that the machine has asked for.
func (c calls) make(ctx context.Context, call reconcile.Call) error {
	switch {
	case call.Kind == reconcile.ActStart:
		return c.start(ctx, call.Epoch)
	case call.Kind == reconcile.ActStop:
		return c.stop(ctx, call.Epoch)
	case call.Kind == reconcile.ActFreeze:
		return resources.Freeze(ctx, c.guarded(), call.LeaseEnd, c.Resource.StopBudget)
	case call.Kind == reconcile.ActThaw:
		return c.thaw(ctx, call.LeaseEnd)
	case call.AfterFailedStop && c.Resource.Spec.Scripted():
		return c.kill(ctx, c.Resource.StopBudget)
	}
	return c.kill(ctx, c.killLimit())
}

// start may take longer than pending_timeout if the driver bounds it itself (resources.Calls): by the progress that the
// service shows, or by the time that an OCF agent advises.
func (c calls) start(ctx context.Context, epoch uint64) error {
	limit := c.Resource.PendingTimeout
	if c.Resource.Spec.Kind.Type().Calls.TimesOutStart {
		limit *= resources.ProgressFactor
	}
	return c.starts.call(ctx, limit, c.deadlock(), func(ctx context.Context) error { return c.guarded().Start(ctx, epoch) })
}

func (c calls) stop(ctx context.Context, epoch uint64) error {
	limit := c.Resource.PendingTimeout
	if c.Resource.Spec.Kind.Type().Calls.TimesOutStop {
		limit *= resources.ProgressFactor
	}
	return c.stops.call(ctx, limit, c.deadlock(), func(ctx context.Context) error { return c.guarded().Stop(ctx, epoch) })
}

func (c calls) thaw(ctx context.Context, leaseEnd time.Time) error {
	f, ok := c.guarded().(resources.Freezer)
	if !ok {
		return errors.ErrUnsupported
	}
	return c.starts.call(ctx, statusTimeout, c.deadlock(), func(ctx context.Context) error { return f.Thaw(ctx, leaseEnd) })
}

// status asks the OS.
func (c calls) status(ctx context.Context) (st resources.Status, err error) {
	answered := make(chan resources.Status, 1) // an abandoned call may still answer
	limit := cmp.Or(c.Resource.Spec.Kind.Type().Calls.StatusTimeout, statusTimeout)
	err = c.asks.call(ctx, limit, deadlockTimeout, func(ctx context.Context) error {
		st, err := c.guarded().Status(ctx)
		answered <- st
		return err
	})
	if err == nil {
		st = <-answered
	}
	// What it depends on may mount its programs.
	if s := c.Resource.Spec; c.Resource.DependsOn != nil && (s.Scripted() || len(s.Programs()) > 0) {
		st.Ineligible = ""
	}
	return st, err
}

// killLimit bounds a kill while the lease is in force. A script has nothing harder than its stop command, which needs
// as long as in an orderly stop. The same holds for an OCF agent whose resource is no process, such as a mount.
func (c calls) killLimit() time.Duration {
	if c.Resource.Spec.Scripted() {
		return c.Resource.PendingTimeout
	}
	return max(c.Resource.StopBudget, slowEnd)
}

// slowEnd is how long a killed process may take to end before a human is called: the kernel frees a large heap first.
const slowEnd = 5 * time.Second

// kill takes at most limit, and ends at the latest the stop budget after the end of the lease.
func (c calls) kill(ctx context.Context, limit time.Duration) error {
	budget := max(c.Resource.StopBudget, time.Second)
	if limit > budget {
		var done context.CancelFunc
		ctx, done = c.whileLeased(ctx, budget)
		defer done()
	}
	return c.kills.call(ctx, max(limit, budget), c.deadlock(), c.guarded().Kill)
}

// whileLeased returns a context that ends grace after this node's lease for the group. A resource that needs no lease
// has no such end.
func (c calls) whileLeased(ctx context.Context, grace time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	if c.Resource.RunOn != cluster.RunOnOwner {
		return ctx, cancel
	}
	c.workers.Go(func() {
		defer cancel()
		for c.HoldsLease() {
			if !clock.Sleep(ctx, leaseLook) {
				return
			}
		}
		clock.Sleep(ctx, grace)
	})
	return ctx, cancel
}

// deadlock is how long after its bound a call is abandoned.
func (c calls) deadlock() time.Duration {
	if c.Resource.DeadlockTimeout > 0 {
		return c.Resource.DeadlockTimeout
	}
	return deadlockTimeout
}

// call is callOrAbandon, but refuses at once while callsMost earlier calls have not returned.
func (p pending) call(ctx context.Context, limit, deadlock time.Duration, fn func(context.Context) error) error {
	select {
	case p <- struct{}{}:
	default:
		return fmt.Errorf("%w, like %d others", errStuck, callsMost)
	}
	return callOrAbandon(ctx, limit, deadlock, func(ctx context.Context) error {
		defer func() { <-p }()
		return fn(ctx)
	})
}

// bounded runs fn with a time limit and returns even if fn does not, deadlockTimeout after its context has ended.
func bounded(ctx context.Context, limit time.Duration, fn func(context.Context) error) error {
	return callOrAbandon(ctx, limit, deadlockTimeout, fn)
}

// callOrAbandon runs fn with a time limit. If fn has not returned deadlock after its context has ended, it is left
// behind, and the error wraps errStuck.
func callOrAbandon(ctx context.Context, limit, deadlock time.Duration, fn func(context.Context) error) error {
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
	case <-time.After(deadlock):
		return fmt.Errorf("%w after %s", errStuck, limit+deadlock)
	}
}
