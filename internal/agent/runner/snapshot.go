package runner

import (
	"reflect"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/reconcile"
)

// picture is all that the act loop uses of a resource. While it is unchanged, another round would do the same.
type picture struct {
	local   reconcile.Resource
	grace   time.Time // when its verdict may change by time alone
	lingers bool
}

// informer is a driver that knows the causes that keep its resource from this node.
type informer interface {
	// Inform adds these causes.
	Inform(reconcile.Resource) reconcile.Resource
	// Overcome reports, once, that the cause of the resource's failure is gone.
	Overcome() bool
}

// Snapshot is this resource's part of the node's report.
func (r *Runner) Snapshot() reconcile.Resource {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.snapshotLocked()
}

// snapshotLocked is Local; the caller holds mu.
func (r *Runner) snapshotLocked() reconcile.Resource {
	return r.completeSnapshot(r.machine.TakeSnapshot(r.Clock()))
}

// completeSnapshot adds what the machine does not know: the driver's findings, the diagnostics and the wall-clock time.
// The caller holds mu.
func (r *Runner) completeSnapshot(lr reconcile.Resource) reconcile.Resource {
	if i, ok := r.Driver.(informer); ok {
		lr = i.Inform(lr)
	}
	if lr.State == cluster.StateFailed || lr.Unhealthy != "" {
		lr.Detail = r.examination.explain(lr.Detail)
	}
	wall := time.Now().Round(0).Add(lr.Since.Sub(r.Clock())) // by the clock as it is: it may have been set since
	if !lr.Since.Equal(r.shown.since) || wall.Sub(r.shown.wall).Abs() > time.Second {
		r.shown = shown{lr.Since, wall}
	}
	lr.SinceWall = r.shown.wall
	return lr
}

// picture is the current one. The caller holds mu.
func (r *Runner) picture() picture {
	return picture{local: r.snapshotLocked(), grace: r.machine.NextHealthChange(), lingers: r.Lingers()}
}

// applyView passes what the replicated state says about the resource to its machine.
func (r *Runner) applyView(view reconcile.ClusterView) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if driver, ok := r.Driver.(informer); ok && r.machine.IsSettled() {
		view.CauseResolved = driver.Overcome()
	}
	if view.CauseResolved {
		r.Log.Info("what kept the resource away is gone")
	}
	r.advance(view)
}

// observeForPass returns the resource's input for a pass of the reconcile loop. Only later changes wake the loop again.
func (r *Runner) observeForPass() reconcile.Observation {
	r.mu.Lock()
	defer r.mu.Unlock()
	observation := r.machine.Observe(r.Clock())
	observation.Resource = r.completeSnapshot(observation.Resource)
	observation.Lingers = r.Lingers()
	r.gathered = picture{local: observation.Resource, grace: observation.NextHealthChange, lingers: observation.Lingers}
	return observation
}

// wakeForNews wakes the act loop if there is anything that it has not seen. An unchanged resource wakes nobody: a
// hundred of them that are asked every few seconds, and probed several times a second, cost a round each.
func (r *Runner) wakeForNews() {
	r.mu.Lock()
	//safeguard:news-unseen
	news := !reflect.DeepEqual(r.picture(), r.gathered)
	r.mu.Unlock()
	if news {
		r.Wake()
	}
}
