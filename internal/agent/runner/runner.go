// Package runner runs the resources of one node. A Runner asks the operating system and the probes about one resource
// and calls its driver; a Set holds a Runner for each resource of the configuration in force. It decides nothing:
// package placement decides what to do, and resource.Machine what that means for the driver.
package runner

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"hacluster/internal/backoff"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/reconcile"
	"hacluster/internal/text"
	"hacluster/resources"
	"hacluster/resources/containment"
	"hacluster/resources/driver"
)

const (
	statusEvery   = 5 * time.Second // safety net under the events of the operating system
	startingEvery = 250 * time.Millisecond
)

// Config of a Runner. Everything is required unless its comment has a "nil".
type Config struct {
	Group          string
	Resource       config.Resource
	Driver         resources.Driver
	PossibleOwner  bool // this node may own the group
	Log            *slog.Logger
	Clock          clock.Clock
	Wake           func()             // of the act loop: something has changed
	HoldsLease     func() bool        // this node holds the lease for the group
	Record         func(cluster.Step) // writes to the cluster's history; nil: nothing is written
	ProbeObservers []ProbeObserver    // nil: nobody counts
	Host           string             // of this node, for probes that ask it at its own address
	Examiner       Examiner           // nil: nobody finds out why it does not serve

	Spec       resources.Spec // by which the supervisor kills it
	ConfigText string         // of the configuration that Resource is from
	kept       kept

	containment *containment.Guard // nil unless the resource is an exclusive service
}

// Runner is one resource on this node. Everything that may block runs in its own goroutines, so a hung driver stalls
// only its own resource.
type Runner struct {
	Config
	calls calls
	kick  chan struct{} // ask the OS again

	ctx     context.Context
	cancel  context.CancelFunc
	workers sync.WaitGroup

	mu          sync.Mutex
	machine     *reconcile.Machine
	acting      context.Context // of the driver calls since the last cancellation
	abort       context.CancelFunc
	probes      probes
	shown       shown
	gathered    picture  // as the act loop saw it last
	warnings    []string // about settings of this node, for administrators
	examination examination

	standbyKilled time.Time // when recordKill last recorded the kill of a standby; guarded by mu
}

// shown is the last change of the resource's state.
type shown struct {
	since time.Time
	wall  time.Time // the same by wall clock
}

// New starts to observe a resource.
func New(c Config) *Runner {
	c.Log = c.Log.With("group", c.Group, "resource", c.Resource.Name)
	r := &Runner{Config: c, kick: make(chan struct{}, 1)}
	r.machine = reconcile.NewMachine(reconcile.MachineConfig{Policy: c.Resource.ResourcePolicy, Probes: c.Resource.Probes,
		HungTimeout: c.Resource.HungTimeout, Outage: c.kept.outage, Needed: c.kept.needed, LogHint: logOf(c.Spec),
		ResumeHint: fmt.Sprintf("hactl resource online %s takes it back, and so does %s",
			c.Resource.Name, text.StartCommand(c.Resource.Spec.Unit))})
	r.calls = newCalls(&r.Config, &r.workers)
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.acting, r.abort = context.WithCancel(r.ctx)
	r.workers.Go(r.observe)
	if w, ok := c.Driver.(resources.Watcher); ok {
		r.workers.Go(func() { r.watch(w) })
	}
	if c.PossibleOwner {
		r.workers.Go(r.guard)
	}
	return r
}

// logOf returns where an administrator of this node reads what a resource has written; empty: nowhere.
func logOf(s resources.Spec) string {
	if s.Kind.Type().UsesJournal {
		return text.TailLogCommand(s.Unit)
	}
	return driver.LogFile(s)
}

// Close ends the goroutines; the resource goes on running.
func (r *Runner) Close() {
	r.cancel()
	r.workers.Wait()
	if c, ok := r.Driver.(io.Closer); ok {
		c.Close()
	}
}

// Refresh has the OS asked again soon.
func (r *Runner) Refresh() {
	clock.Wake(r.kick)
}

// watch keeps the driver's event stream open.
func (r *Runner) watch(w resources.Watcher) {
	delays := backoff.Policy{Initial: 100 * time.Millisecond, Max: 10 * time.Second}
	for wait := delays.Initial; r.ctx.Err() == nil; wait = delays.Next(wait) {
		err := w.Watch(r.ctx, r.event)
		if r.ctx.Err() != nil {
			return
		}
		r.Log.Warn("watching resource ended; asking at intervals until it works again", "err", err)
		clock.Sleep(r.ctx, wait)
	}
}

func (r *Runner) event() {
	r.Refresh()
	r.mu.Lock()
	r.advance(reconcile.StatusChanged{})
	prober := r.probes.prober
	r.mu.Unlock()
	if prober != nil {
		prober.CheckNow()
	}
}

// observe asks the OS at each event and, at long intervals, without one.
func (r *Runner) observe() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-r.ctx.Done():
			return
		case <-r.kick:
		case <-timer.C:
		}
		r.refresh()
		timer.Reset(r.pace())
	}
}

// pace is when to ask next. While the resource starts, its probes run at once, whatever their interval: clients wait.
func (r *Runner) pace() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch calls := r.Resource.Spec.Kind.Type().Calls; {
	case r.probes.prober != nil && r.machine.IsStarting(r.Clock()):
	case calls.RunningInterval > 0 && r.machine.IsRunning():
		return calls.RunningInterval
	case calls.RunningInterval > 0:
		return calls.StoppedInterval
	default:
		return nextLook(r.Resource.ResourcePolicy.Address)
	}
	r.probes.prober.CheckNow()
	return startingEvery
}

// nextLook is when to ask the operating system without an event. All addresses of a node are due at the same instants,
// so one list of the kernel answers for all of them.
func nextLook(address bool) time.Duration {
	if !address {
		return statusEvery
	}
	return statusEvery - time.Duration(time.Now().UnixNano()%int64(statusEvery))
}

// refresh asks the OS once.
func (r *Runner) refresh() {
	r.mu.Lock()
	number := r.machine.NextQuery()
	r.mu.Unlock()
	r.question(number)
}

// question asks the OS, and gives the answer to the machine.
func (r *Runner) question(number uint64) {
	st, err := r.calls.status(r.ctx)
	if r.ctx.Err() == nil {
		r.step(reconcile.StatusReceived{Query: number, Status: st, Err: err})
	}
}

// lingerer is a driver that can leave something behind that is not the resource: an address while connections finish.
type lingerer interface{ Lingers() bool }

// Lingers reports that something of the resource is here that serves nobody and must go.
func (r *Runner) Lingers() bool {
	l, ok := r.Driver.(lingerer)
	return ok && l.Lingers()
}
