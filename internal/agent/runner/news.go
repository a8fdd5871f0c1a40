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
	lr := r.machine.Snapshot(r.Clock())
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

// gather accepts the cluster's part, and is the resource's part in a round of the act loop, which will not be woken for
// what it has seen. At the returned instant the state may change by time alone.
func (r *Runner) gather(t reconcile.ClusterView) (reconcile.Resource, time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i, ok := r.Driver.(informer); ok && r.machine.IsSettled() && i.Overcome() {
		r.Log.Info("what kept the resource away is gone")
		t.CauseResolved = true
	}
	r.advance(t)
	r.gathered = r.picture() // a later change wakes the loop
	return r.gathered.local, r.gathered.grace
}

// wakeForNews wakes the act loop if there is anything that it has not seen. An unchanged resource wakes nobody: a
// hundred of them that are asked every few seconds, and probed several times a second, cost a round each.
func (r *Runner) wakeForNews() {
	r.mu.Lock()
	//safeguard:news-always
	//safeguard:news-unseen
	news := !reflect.DeepEqual(r.picture(), r.gathered)
	r.mu.Unlock()
	if news {
		r.Wake()
	}
}
