package reporting

import (
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

const (
	// dependencyLag is how much later than another member one may notice that a dependency has failed or returned. Each
	// does so at its own next attempt.
	dependencyLag = 10 * time.Second
	// dependencyAlertDelay covers three more attempts. It also lets probes that notice the failure report it first.
	dependencyAlertDelay = 20 * time.Second
)

// inspectDependencies finds a dependency that the owner lacks although its probes show no outage.
func (ins *inspector) inspectDependencies(g *cluster.GroupPolicy, gs cluster.GroupState, a cluster.Assessment) {
	key := groupKey(catalog.DependencyUnreachable, g.Name)
	in, cause := ins.active(key), ins.snap.DescribeDependencies(g)
	if cause.IsZero() {
		// After a move, the new owner's result is not recorded at once.
		if len(ins.snap.Report(gs.Owner, g.Name).Dependencies.Unreachable) > 0 || gs.Phase != cluster.PhaseOwned {
			ins.keep(key)
		}
		return
	}

	// The incident of an outage names the dependency itself.
	if a.Availability == cluster.Down {
		return
	}
	if !a.Availability.IsAvailable() {
		ins.keep(key)
		return
	}
	if in == nil && !ins.hasPassed(ins.snap.ObservedSince(key), dependencyAlertDelay) {
		return
	}

	if in != nil && ins.mayBeReturning(in, cause) {
		cause = in.Cause
	} else if node := ins.findConnectedStandby(g, gs); node != "" {
		cause = catalog.New(catalog.OnlyOwnerCutOff, "group", g.Name, "owner", gs.Owner, "node", node).With(cause.Details...)
	}
	ins.add(newFinding(key, cause))
}

// findConnectedStandby returns a ready standby that reached all dependencies at the latest request, or "".
func (ins *inspector) findConnectedStandby(g *cluster.GroupPolicy, gs cluster.GroupState) string {
	for _, node := range ins.members {
		checked := ins.snap.Report(node, g.Name).Dependencies
		reachesAll := checked.Check.Equal(gs.Recovery.DependencyCheck) && len(checked.Unreachable) == 0
		if node != gs.Owner && reachesAll && ins.snap.Suitability(g, node).IsReady() {
			return node
		}
	}
	return ""
}

// mayBeReturning reports whether a dependency that was down for all members has only just been reached by one of them.
// The others are not at fault until they have tried again.
func (ins *inspector) mayBeReturning(in *incident.Incident, current catalog.Message) bool {
	if in.Cause.Code != catalog.DependencyDown || current.Code != catalog.DependencyCutOff {
		return false
	}
	type firstReached incident.Key
	return !ins.hasPassed(ins.snap.ObservedSince(firstReached(in.Key())), dependencyLag)
}
