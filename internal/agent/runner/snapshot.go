package runner

import (
	"reflect"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
)

// observedState is everything about a resource that affects a pass of the reconcile loop.
type observedState struct {
	snapshot         reconcile.Resource
	nextHealthChange time.Time
	lingers          bool
}

// eligibilityReporter is a driver that detects conditions which keep its resource off this node, such as a
// lost carrier.
type eligibilityReporter interface {
	// AddEligibility returns the snapshot with these conditions added.
	AddEligibility(reconcile.Resource) reconcile.Resource
	// TakeCauseResolved returns true once after the cause of the resource's failure has disappeared.
	TakeCauseResolved() bool
}

// Snapshot returns the current state of the resource.
func (r *Runner) Snapshot() reconcile.Resource {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.completeSnapshot(r.machine.TakeSnapshot(r.cfg.Clock()))
}

// completeSnapshot adds what the machine does not know: the driver's findings, the diagnostics and the wall-clock time.
// The caller holds mu.
func (r *Runner) completeSnapshot(snap reconcile.Resource) reconcile.Resource {
	if driver, ok := r.cfg.Driver.(eligibilityReporter); ok {
		snap = driver.AddEligibility(snap)
	}
	if snap.State == cluster.StateFailed || snap.Health.IsDown() || len(snap.FailedProbes) > 0 {
		snap.Finding = r.examination.finding
	}
	if snap.FailedCheck.IsZero() {
		snap.FailedCheck = r.startCheck.problem
	}
	if r.cfg.Resource.MayBeOnMovingDisk {
		snap.FailedCheck = catalog.Message{} // A standby does not see the files.
	}
	snap.Fingerprint, snap.CertificateExpiry = r.startCheck.fingerprint, r.certificateExpiry
	snap.HasStartChecks = r.cfg.needsStartChecks() && snap.State != cluster.StateOnline
	if r.cfg.needsRunningChecks() {
		snap.HasStartChecks = r.isCheckable()
	}
	snap.StartCheckRequest = r.startCheck.request
	snap.SinceWall = r.stateChange.toWallClock(snap.Since, r.cfg.Clock())
	return snap
}

// stateChange is the time of the resource's latest state change on both clocks.
type stateChange struct{ since, wall time.Time }

// toWallClock converts the time of a state change from the boot-time clock. It keeps returning the same value, so that
// jitter does not look like a change, unless the wall clock has been stepped.
func (c *stateChange) toWallClock(since, now time.Time) time.Time {
	wall := time.Now().Round(0).Add(since.Sub(now))
	if !since.Equal(c.since) || wall.Sub(c.wall).Abs() > time.Second {
		*c = stateChange{since: since, wall: wall}
	}
	return c.wall
}

// applyView passes what the replicated state says about the resource to its machine.
func (r *Runner) applyView(view reconcile.ClusterView) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if driver, ok := r.cfg.Driver.(eligibilityReporter); ok && r.machine.IsSettled() {
		view.CauseResolved = driver.TakeCauseResolved()
	}
	if view.CauseResolved {
		r.cfg.Log.Info("resource can run on this node again")
	}
	if view.Confirmation != r.confirmation {
		r.confirmation = view.Confirmation
		clock.Wake(r.startCheckRequests)
	}
	r.stepLocked(view)
}

// observeForPass returns the resource's input for a pass of the reconcile loop. Only later changes wake the loop again.
func (r *Runner) observeForPass() reconcile.Observation {
	r.mu.Lock()
	defer r.mu.Unlock()
	observation := r.observeLocked()
	r.lastObserved = observedStateOf(observation)
	return observation
}

func (r *Runner) observeLocked() reconcile.Observation {
	observation := r.machine.Observe(r.cfg.Clock())
	observation.Resource = r.completeSnapshot(observation.Resource)
	observation.Lingers = r.IsOrphaned()
	r.updateStartExcerpt(observation.Resource)
	return observation
}

func observedStateOf(o reconcile.Observation) observedState {
	return observedState{snapshot: o.Resource, nextHealthChange: o.NextHealthChange, lingers: o.Lingers}
}

// wakeIfChanged wakes the reconcile loop if the resource has changed since the latest pass. Waking it for
// every status query and probe result would cost hundreds of passes per second on a large node.
func (r *Runner) wakeIfChanged() {
	r.mu.Lock()
	current := observedStateOf(r.observeLocked())
	//safeguard:news-unseen
	changed := !reflect.DeepEqual(current, r.lastObserved)
	r.mu.Unlock()
	if changed {
		r.cfg.Wake()
	}
}
