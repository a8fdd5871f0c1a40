package containment

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/proc"
	"hacluster/resources"
)

// standbyInterval is how old the list of listening sockets may be while the service is stopped. All services share
// the list, so an idle node reads it about every 10 seconds.
const standbyInterval = 9 * time.Second

// searchDelayAfterStop is how long after a stop or a crash no search for unmanaged instances delays the next start.
const searchDelayAfterStop = 2 * time.Second

// Guard wraps the driver of an exclusive service. Its Status reports processes outside the driver's reach, and its
// Stop and Kill succeed only when those that a start left behind are gone.
type Guard struct {
	driver     resources.Driver
	finder     finder
	holdsLease func() bool

	mu    sync.Mutex
	state state
}

// state is what a Guard remembers about the current run. systemd forgets a unit's run as soon as it has stopped, and
// a kill has no time to query systemd first.
type state struct {
	calls       int    // starts, stops and kills in progress
	version     uint64 // changes when such a call begins or ends, which invalidates concurrent observations
	active      bool   // the service was started or seen running, and has not been found stopped since
	boundary    resources.Boundary
	verified    bool      // a process inside the boundary listens on a probed port
	seenRunning bool      // the run was seen running, which includes a container in Spec.Cgroup
	escape      *escape   // nil if none was found
	launched    time.Time // when the start of a unit began; zero once the unit was seen running
	aborted     time.Time // when that start was first stopped or killed
	stopped     time.Time // when the previous run was found stopped
}

// NewGuard returns the guard for a driver. leased reports whether this node holds the lease for the service's group.
func NewGuard(driver resources.Driver, s Service, holdsLease func() bool) *Guard {
	return &Guard{driver: driver, finder: finder{service: s}, holdsLease: holdsLease}
}

// update changes the state and returns a copy of the result.
func (g *Guard) update(change func(*state)) state {
	g.mu.Lock()
	defer g.mu.Unlock()
	change(&g.state)
	return g.state
}

func (g *Guard) snapshot() state { return g.update(func(*state) {}) }

func (s *state) beginCall() { s.calls++; s.version++ }
func (s *state) endCall()   { s.calls--; s.version++ }

func (s *state) forgetRun() { *s = state{calls: s.calls, version: s.version, stopped: time.Now()} }

// Start starts the service. The following Status calls verify it, because a service may open its port much later.
func (g *Guard) Start(ctx context.Context, epoch uint64) error {
	g.update(func(s *state) {
		s.beginCall()
		s.active = true
		s.verified, s.seenRunning = false, false
		s.boundary = resources.Boundary{Began: clock.Now()}
		if g.finder.service.Spec.Unit != "" && !g.finder.service.Spec.IsScripted() {
			s.launched, s.aborted = s.boundary.Began, time.Time{}
		}
	})
	err := g.driver.Start(ctx, epoch)
	g.update((*state).endCall)
	if err == nil || ctx.Err() != nil || g.finder.service.Spec.IsScripted() {
		return err
	}
	// systemd fails a start if the PID file names a process outside the unit, but does not report that as the cause.
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if st, _ := g.Status(ctx); st.Escaped {
		return fmt.Errorf("%s (%w)", st.Detail, err)
	}
	return err
}

// Status returns the driver's status, corrected by what runs outside the boundary.
func (g *Guard) Status(ctx context.Context) (resources.Status, error) {
	version := g.snapshot().version
	st, err := g.driver.Status(ctx)
	if err != nil {
		return st, err
	}
	s := g.update(func(s *state) {
		if s.version == version {
			s.observe(st)
		}
	})
	if s.version == version && s.needsVerification(st) {
		s = g.verify(ctx, s, st)
	}
	if s.escape != nil {
		return resources.Status{Failed: true, Leftovers: true, Escaped: true, Ineligible: st.Ineligible,
			Detail: s.escape.violation(g.finder.service.Spec).Error()}, nil
	}
	idle := !s.active && s.calls == 0 && isStopped(st)
	if idle && time.Since(s.stopped) >= searchDelayAfterStop {
		if v := g.findUnmanaged(ctx, st); v != nil && v.portTaken.IsZero() {
			st.Unmanaged = v.Error()
		} else if v != nil {
			st.PortTaken = v.portTaken
		}
	}
	return st, nil
}

func isStopped(st resources.Status) bool { return !st.Running && !st.Pending && !st.Leftovers }

// observe records the run that a status describes.
func (s *state) observe(st resources.Status) {
	s.active = s.active || !isStopped(st)
	if s.active && st.Boundary.Mark != "" && st.Boundary.Mark != s.boundary.Mark {
		s.boundary, s.verified, s.seenRunning = st.Boundary, false, false
	}
	if s.active && s.boundary.Cgroup == "" { // The unit may have exited before its run was observed.
		s.boundary.Cgroup = st.Boundary.Cgroup
	}
	if s.boundary.Mark == st.Boundary.Mark && st.Boundary.Launcher != 0 { // It is unknown during ExecStartPre=.
		s.boundary.Launcher = st.Boundary.Launcher
	}
	if st.Running {
		s.seenRunning = true
		s.launched = time.Time{}
		s.boundary.Exited = st.Boundary.Exited
	}
}

// findLeftoverSession checks a run that has ended before it was seen running inside its boundary.
func (s state) findLeftoverSession() *escape {
	switch {
	case s.verified:
		return nil
	case !s.launched.IsZero():
		return findSessionBetween(s.launched, s.aborted, s.boundary.Mark)
	}
	return findSessionBetween(s.boundary.Began, s.boundary.Exited, s.boundary.Mark)
}

// findStrayContainer checks a run whose container was never seen in its cgroup. An empty cgroup proves nothing then.
func (g *Guard) findStrayContainer(s state) *escape {
	if s.seenRunning {
		return nil
	}
	return g.finder.findStrayContainer(s.boundary.Began, clock.Now())
}

func (s state) needsVerification(st resources.Status) bool {
	inTransition := s.calls > 0 || st.Pending
	if !s.active || s.escape != nil || inTransition {
		return false
	}
	return !s.verified || !st.Running
}

// verify searches for an escape of the current run, and returns the new state.
func (g *Guard) verify(ctx context.Context, before state, st resources.Status) state {
	st.Boundary = before.boundary
	if before.verified { // The service was contained and has exited. A failover must not wait for a search.
		st.Boundary = resources.Boundary{}
	}
	found, verified := g.finder.findEscape(ctx, st)
	found = cmp.Or(found, g.findStrayContainer(before))
	return g.update(func(s *state) {
		if s.version != before.version || s.escape != nil {
			return
		}
		s.escape, s.verified = found, verified
		if found == nil && isStopped(st) {
			s.forgetRun()
		}
	})
}

// findUnmanaged returns what runs in place of a service that the driver reports as stopped, or nil.
func (g *Guard) findUnmanaged(ctx context.Context, st resources.Status) *Violation {
	v := g.finder.findUnmanaged(ctx, st.Boundary, standbyInterval)
	if v == nil {
		return nil
	}
	// The service may have been started properly since its status was read.
	if again, err := g.driver.Status(ctx); err == nil && !isStopped(again) {
		return nil
	}
	return v
}

// Freeze implements resources.Freezer. It fails if a process could keep running, so that the caller kills the service.
func (g *Guard) Freeze(ctx context.Context, leaseEnd time.Time) error {
	freezer, ok := g.driver.(resources.Freezer)
	if !ok {
		return errors.ErrUnsupported
	}
	if err := freezer.Freeze(ctx, leaseEnd); err != nil {
		return err
	}
	return g.checkFreezable() // A frozen service cannot open another session after this check.
}

// Thaw implements resources.Freezer.
func (g *Guard) Thaw(ctx context.Context, leaseEnd time.Time) error {
	freezer, ok := g.driver.(resources.Freezer)
	if !ok {
		return errors.ErrUnsupported
	}
	return freezer.Thaw(ctx, leaseEnd)
}

// checkFreezable returns an error if freezing the cgroup could leave a process of the service running.
func (g *Guard) checkFreezable() error {
	s := g.snapshot()
	if s.escape != nil {
		return s.escape.violation(g.finder.service.Spec)
	}
	if mayHaveSession(s.boundary, s.verified) {
		return errors.New("the service may have processes in a login session")
	}
	return nil
}

// Stop stops the service, and then kills its escaped processes.
func (g *Guard) Stop(ctx context.Context, epoch uint64) error {
	g.update((*state).beginCall)
	defer g.update((*state).endCall)
	if err := g.driver.Stop(ctx, epoch); err != nil {
		return err
	}
	return g.finishRun(ctx, nil)
}

// Kill kills the service and its escaped processes. It fails while a process runs that may be the service but must
// not be killed, so that no other node starts the service.
func (g *Guard) Kill(ctx context.Context) error {
	s := g.update((*state).beginCall)
	defer g.update((*state).endCall)
	if stray := g.findStrayContainer(s); s.escape == nil && stray != nil {
		s = g.update(func(s *state) { s.escape = stray })
	}
	if s.escape == nil || len(s.escape.unproven) == 0 {
		return g.finishRun(ctx, g.driver.Kill(ctx))
	}
	ctx, cancel := g.finder.service.Spec.KillContext(ctx)
	defer cancel()
	g.tryStop(ctx)
	driverErr := g.driver.Kill(ctx)
	for { // The process may still exit, or identify itself as the service by opening its port.
		err := g.finishRun(ctx, driverErr)
		if err == nil || driverErr != nil {
			return err
		}
		if !clock.Sleep(ctx, 100*time.Millisecond) {
			return err
		}
	}
}

// tryStop gives half of the remaining time to the service's own stop command, which is the only way to reach a
// container outside the boundary. It gives up when the lease expires.
func (g *Guard) tryStop(ctx context.Context) {
	deadline, _ := ctx.Deadline()
	if !g.holdsLease() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Until(deadline)/2)
	defer cancel()
	go func() {
		defer cancel()
		_ = g.driver.Stop(ctx, 0) // The kill that follows decides the result.
	}()
	for g.holdsLease() {
		if !clock.Sleep(ctx, 20*time.Millisecond) {
			return
		}
	}
}

// finishRun kills the escaped processes, and forgets the run if nothing is left. driverErr is the driver's result.
func (g *Guard) finishRun(ctx context.Context, driverErr error) error {
	s := g.update(func(s *state) { s.aborted = cmp.Or(s.aborted, clock.Now()) })
	var known escape
	if s.escape != nil {
		known = *s.escape
	}
	if err := errors.Join(driverErr, g.finder.killEscaped(ctx, s.boundary, known.killable)); err != nil {
		return err
	}
	// The search is repeated, because a known process may have forked the service and exited.
	if !slices.ContainsFunc(known.unproven, mayBeAlive) {
		if left := cmp.Or(s.findLeftoverSession(), g.findStrayContainer(s)); left != nil {
			known = *left
			g.update(func(s *state) { s.escape = left })
		}
	}
	//safeguard:escaped-counts-as-stopped
	if slices.ContainsFunc(known.unproven, mayBeAlive) {
		return fmt.Errorf("%w: %w", proc.ErrStillRunning, known.violation(g.finder.service.Spec))
	}
	g.update(func(s *state) {
		s.escape = nil
		if s.calls == 1 { // Otherwise an interrupted start is still in progress, and the kill will be repeated.
			s.forgetRun()
		}
	})
	return nil
}

func mayBeAlive(p proc.ID) bool {
	alive, err := p.Alive()
	return alive || err != nil
}
