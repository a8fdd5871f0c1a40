package reconcile

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// vipRestoreTimeout is how long dependents keep running after their virtual IP has disappeared. Programs such as
// systemd-networkd remove addresses that they do not know. The agent restores the address within milliseconds, whereas
// restarting a service takes much longer.
const vipRestoreTimeout = time.Second

// isOnline reports whether the named resource and its dependencies are online and will stay online. A dependent may
// start only then.
func (p *groupPlanner) isOnline(name string) bool {
	return p.isChainUp(name, len(p.group.Resources), func(snap Resource) bool { return snap.State == cluster.StateOnline })
}

// mayBeOnline is like isOnline, but also accepts a resource that is frozen, is being restored, or has an unknown state,
// as after a restart of the agent. That is enough for a dependent to keep running.
func (p *groupPlanner) mayBeOnline(name string) bool {
	return p.isChainUp(name, len(p.group.Resources), func(snap Resource) bool {
		switch snap.State {
		case cluster.StateOnline, cluster.StateInitializing, cluster.StateUnknown, cluster.StateFrozen, "":
			return true
		}
		return restoreDeadline(snap).After(p.now)
	})
}

// restoreDeadline returns until when dependents tolerate a missing virtual IP. It is zero for any other resource.
func restoreDeadline(snap Resource) time.Time {
	missing := snap.State == cluster.StateOffline || snap.State == cluster.StateOnlinePending
	if !missing || snap.LastHeld.IsZero() {
		return time.Time{}
	}
	return snap.LastHeld.Add(vipRestoreTimeout)
}

// wakeForRemovedVIPs schedules a pass for when the dependents of a missing virtual IP have to stop.
func (p *groupPlanner) wakeForRemovedVIPs() {
	for _, res := range p.group.Resources {
		if p.isWanted(res) || p.hasInheritedLease {
			p.wakeAt(restoreDeadline(p.snapshots[res.Name]))
		}
	}
}

// isChainUp reports whether the named resource and, recursively, its dependencies satisfy isUp. maxDepth guards against
// a cycle, although a valid configuration has none.
func (p *groupPlanner) isChainUp(name string, maxDepth int, isUp func(Resource) bool) bool {
	res, ok := p.group.Resource(name)
	if !ok || maxDepth <= 0 {
		return false
	}
	// A resource that is about to stop counts as down. Otherwise it would wait forever for its dependents to stop.
	if !p.isWanted(res) && !p.hasInheritedLease {
		return false
	}
	// Work on a resource in maintenance mode must not affect its dependents.
	snap := p.snapshots[name]
	downForMaintenance := (snap.State == cluster.StateFailed || snap.StoppedManually) && p.isInMaintenance(name)
	if !isUp(snap) && !downForMaintenance {
		return false
	}
	return res.DependsOn.IsSatisfied(func(dep string) bool { return p.isChainUp(dep, maxDepth-1, isUp) })
}

// outlastsDependencies reports whether res is a virtual IP that stays although its dependencies may be down. A single
// server keeps its address too: its other services remain reachable, and `certbot renew --standalone` relies on that.
// The address still leaves with the group, with the lease, and when an administrator takes a dependency offline.
func (p *groupPlanner) outlastsDependencies(res cluster.ResourcePolicy) bool {
	if !res.Address || !p.isWanted(res) || !p.group.IsWantedOnline(p.state, res.Name) {
		return false
	}
	if p.snapshots[res.Name].StaysWithGroup {
		return res.DependsOn.IsSatisfied(func(name string) bool { return !p.state.IsTakenOffline(name, p.local.Node) })
	}

	// A depends_on in the configuration yields only to a stop or a restart with the system's tools.
	return slices.ContainsFunc(p.group.Resources, func(service cluster.ResourcePolicy) bool {
		snap := p.snapshots[service.Name]
		isManual := snap.StoppedManually || snap.RestartedExternally
		return isManual && p.isWanted(service) && p.state.Needs(p.group, service)
	})
}

// isBeingRestored reports whether res is a virtual IP that has arrived in this epoch and has only just disappeared. It
// does not wait for its services again.
func (p *groupPlanner) isBeingRestored(res cluster.ResourcePolicy, snap Resource) bool {
	if !snap.StaysWithGroup || !restoreDeadline(snap).After(p.now) {
		return false
	}
	tenure := p.local.Tenures[p.group.Name]
	return tenure.Epoch == p.state.Epoch && snap.LastHeld.After(tenure.Since) && p.outlastsDependencies(res)
}

// dependents returns the resources that need res. It omits a wanted resource that can rely on an alternative.
func (p *groupPlanner) dependents(res cluster.ResourcePolicy) []cluster.ResourcePolicy {
	isAlternative := func(name string) bool { return name != res.Name && p.mayBeOnline(name) }
	var dependents []cluster.ResourcePolicy
	for _, other := range p.group.Resources {
		if !other.DependsOn.Mentions(res.Name) || p.outlastsDependencies(other) || p.leavesLast(other) {
			continue
		}
		if p.isWanted(other) && other.DependsOn.IsSatisfied(isAlternative) {
			continue
		}
		dependents = append(dependents, other)
	}
	return dependents
}

// isKnownToRun reports whether a resource has been observed running, starting or stopping.
func (p *groupPlanner) isKnownToRun(res cluster.ResourcePolicy) bool {
	switch snap := p.snapshots[res.Name]; snap.State {
	case cluster.StateOnline, cluster.StateOnlinePending, cluster.StateOfflinePending:
		return true
	case cluster.StateFailed, cluster.StateUnknown:
		return snap.Running
	}
	return false
}

// hasRunningDependent reports whether a direct dependent is known to run. Recovery from a failure uses this check
// instead of the stricter isInUse, because clients are waiting.
func (p *groupPlanner) hasRunningDependent(res cluster.ResourcePolicy) bool {
	return slices.ContainsFunc(p.dependents(res), p.isKnownToRun)
}

// isInUse reports whether a direct or indirect dependent may still be using res, for example by writing to a disk.
func (p *groupPlanner) isInUse(res cluster.ResourcePolicy) bool {
	return p.isInUseWithin(res, len(p.group.Resources))
}

// isInUseWithin implements isInUse. maxDepth guards against a cycle.
func (p *groupPlanner) isInUseWithin(res cluster.ResourcePolicy, maxDepth int) bool {
	for _, dependent := range p.dependents(res) {
		snap := p.snapshots[dependent.Name]
		if snap.Freeze.Active() || p.isKnownToRun(dependent) {
			return true
		}
		if awaitsFirstStatus(snap) || p.mustStopWithoutStatus(dependent, snap) {
			return true
		}
		if maxDepth > 0 && p.isInUseWithin(dependent, maxDepth-1) {
			return true
		}
	}
	return false
}

// awaitsFirstStatus reports whether the first status query of a resource has neither returned nor failed.
func awaitsFirstStatus(snap Resource) bool {
	return snap.State == cluster.StateInitializing && snap.Detail.IsZero()
}

// describeBlockedDependent names a dependent of res whose stop could not be confirmed. It returns the zero Message if
// there is none.
func (p *groupPlanner) describeBlockedDependent(res cluster.ResourcePolicy) catalog.Message {
	for _, other := range p.group.Resources {
		if snap := p.snapshots[other.Name]; !snap.Blocked.IsZero() && other.DependsOn.Mentions(res.Name) {
			return catalog.New(catalog.ActionDependentBlocked, "resource", other.Name).With(snap.Blocked)
		}
	}
	return catalog.Message{}
}
