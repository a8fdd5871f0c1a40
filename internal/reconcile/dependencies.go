package reconcile

import (
	"slices"

	"hacluster/internal/cluster"
)

// order says when a resource may go, in view of those that need it.
type order struct{ *groupPlanner }

func (r *groupPlanner) order() order { return order{r} }

// dependents are the resources that need this one. A wanted resource with an alternative dependency does not.
func (r order) dependents(res cluster.ResourcePolicy) []cluster.ResourcePolicy {
	return slices.DeleteFunc(slices.Clone(r.g.Resources), func(other cluster.ResourcePolicy) bool {
		return !other.DependsOn.Mentions(res.Name) || r.wanted(other) &&
			other.DependsOn.IsSatisfied(func(dep string) bool { return dep != res.Name && r.maySustain(dep) })
	})
}

// seenRunning reports whether a resource is known to run, to start or to stop.
func (r order) seenRunning(res cluster.ResourcePolicy) bool {
	switch lr := r.local[res.Name]; lr.State {
	case cluster.StateOnline, cluster.StateOnlinePending, cluster.StateOfflinePending:
		return true
	case cluster.StateFailed, cluster.StateUnknown:
		return lr.Running
	}
	return false
}

// dependentsDown reports whether no dependent is seen running. The repair of a failure waits for no more: clients wait.
func (r order) dependentsDown(res cluster.ResourcePolicy) bool {
	return !slices.ContainsFunc(r.dependents(res), r.seenRunning)
}

// unused reports whether a sound resource may be stopped, as a disk that nothing writes to any more. It also waits for
// a dependent that a new agent has not seen yet, and for the dependents of one that has died.
func (r order) unused(res cluster.ResourcePolicy) bool {
	return r.unusedWithin(res, len(r.g.Resources))
}

// unusedWithin is unused; depth ends a cycle, which config refuses.
func (r order) unusedWithin(res cluster.ResourcePolicy, depth int) bool {
	return !slices.ContainsFunc(r.dependents(res), func(other cluster.ResourcePolicy) bool {
		lr := r.local[other.Name]
		awaited := lr.State == cluster.StateInitializing && lr.Detail == "" // its first status has not ended
		if lr.Freeze.Active() {
			return true
		}
		return r.seenRunning(other) || awaited || r.stopsUnseen(other, lr) || depth > 0 && !r.unusedWithin(other, depth-1)
	})
}

// stopsUnseen reports whether the owner has to stop a resource whose status has given this agent no answer. Otherwise a
// move would wait for ever, and untold. A stop that cannot be proven is told, and a fence device can end it.
func (r order) stopsUnseen(res cluster.ResourcePolicy, lr Resource) bool {
	return lr.State == cluster.StateInitializing && lr.Detail != "" && !r.unleased && !r.wanted(res)
}
