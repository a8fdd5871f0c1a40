package reconcile

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// idleDependentTimeout is how long a retiring instance waits for a dependent that is not being stopped. The dependent
// may no longer need the resource, or may itself be waiting because the new configuration reverses the dependency.
const idleDependentTimeout = time.Second

// retirement orders the stop of a retiring instance after the stops of its dependents. A file system, for example,
// cannot be unmounted while a service uses it.
type retirement struct {
	// dependents are the resources that needed the instance in its own configuration, under their old and new keys.
	dependents []Key
	// idleSince is since when a dependent has been running while nothing in its group was stopping, or zero.
	idleSince time.Time
}

// retire adds an instance to r.retiring and records its dependents. The caller removes it from r.active afterwards.
func (r *Reconciler) retire(old *Instance, renames map[Key]Key) {
	old.retirement = &retirement{}
	r.retiring = append(r.retiring, old)
	if old.Policy.Address {
		return // A virtual IP waits for nothing, because another group may be about to get it.
	}
	isAnotherResource := func(name string) bool { return name != old.Key.Resource }
	for _, inst := range r.active {
		if inst.Key.Group != old.Key.Group || inst.StaysWithGroup || inst.Policy.DependsOn.IsSatisfied(isAnotherResource) {
			continue
		}
		old.retirement.dependents = append(old.retirement.dependents, inst.Key)
		if newKey, ok := renames[inst.Key]; ok {
			old.retirement.dependents = append(old.retirement.dependents, newKey)
		}
	}
}

// closeStopped drops the retiring instances of which the operating system reports that nothing is left.
func (r *Reconciler) closeStopped(result *Result) {
	var remaining []*Instance
	for _, old := range r.retiring {
		if !old.Observed.isGone() {
			remaining = append(remaining, old)
			continue
		}
		result.Close = append(result.Close, old)
		result.Repeat = true
	}
	r.retiring = remaining
}

func (o *Observation) isGone() bool {
	switch o.Resource.State {
	case cluster.StateOffline:
		return !o.Lingers
	case cluster.StateFailed:
		return !o.Resource.Running
	}
	return false
}

// stopRetiring puts the actions for the retiring instances at the front of the plan. They are stopped gracefully, but
// a virtual IP or an exclusive service is killed when the lease has expired, because another node may start it (S1, S2).
func (r *Reconciler) stopRetiring(plan *Plan, in *Input, now time.Time) {
	var actions []Action
	for _, old := range r.retiring {
		current := old.Observed.Resource.Action
		if current == "" || current == ActStart {
			wait := r.awaitDependents(old.retirement, plan, in, now)
			if !wait {
				actions = append(actions, old.retireAction(ActStop, catalog.ActionRetired))
				old.Observed.Resource.Action = ActStop // Its dependencies must already wait for this stop.
			}
		}
		//safeguard:retired-outlives-lease
		hasLease := in.Leased[old.Key.Group].After(now) || in.InheritedLease.After(now)
		if !hasLease && current != ActKill && requiresLease(old.Policy) {
			actions = append(actions, old.retireAction(ActKill, catalog.ActionRetiredNoLease))
		}
	}
	plan.Actions = slices.Insert(plan.Actions, 0, actions...)
}

// requiresLease reports whether the resource must never run on two nodes at the same time.
func requiresLease(res cluster.ResourcePolicy) bool {
	return res.RunOn == cluster.RunOnOwner && (res.Address || res.Exclusive)
}

func (inst *Instance) retireAction(kind ActionKind, reason catalog.Code) Action {
	return Action{Kind: kind, Group: inst.Key.Group, Resource: inst.Key.Resource, Reason: catalog.New(reason),
		retiring: inst}
}

// awaitDependents updates the idle timer of a retirement and returns true if the stop still has to wait.
func (r *Reconciler) awaitDependents(ret *retirement, plan *Plan, in *Input, now time.Time) bool {
	var dependentRuns, groupIsBusy bool
	for _, inst := range r.Instances() {
		if !slices.ContainsFunc(ret.dependents, func(key Key) bool { return key.Group == inst.Key.Group }) {
			continue
		}
		observed := &inst.Observed.Resource
		if observed.Running && slices.Contains(ret.dependents, inst.Key) {
			dependentRuns = true
		}
		isStopping := observed.Action == ActStop || observed.Action == ActKill || in.Finishes[inst.Key] == FinishWaiting
		if isStopping || observed.State == cluster.StateInitializing {
			groupIsBusy = true
		}
	}
	if !dependentRuns || groupIsBusy {
		ret.idleSince = time.Time{}
		return dependentRuns
	}
	if ret.idleSince.IsZero() {
		ret.idleSince = now
	}
	deadline := ret.idleSince.Add(idleDependentTimeout)
	plan.wakeAt(deadline, now)
	return now.Before(deadline)
}
