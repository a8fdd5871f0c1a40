package reconcile

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// rejectedStopTimeout replaces pending_timeout for the stop of a version that has never worked. The fault that makes such a
// version fail often blocks its stop too, and clients wait for the previous version meanwhile.
const rejectedStopTimeout = 10 * time.Second

// killIfRejected kills a stopping service that delays the rollback of a deployment, and reports whether it did.
func (p *groupPlanner) killIfRejected(res cluster.ResourcePolicy, snap Resource) bool {
	// No client waits for the stop of a hot service.
	if res.RunOn != cluster.RunOnOwner || !snap.StopsWithoutSuccess || !p.hasRejectedFiles(res.Name) {
		return false
	}

	// An application without a probe may have users.
	if slices.Contains(p.local.SavesSessions[p.group.Name], res.Name) {
		return false
	}

	if deadline := snap.Since.Add(rejectedStopTimeout); deadline.After(p.now) {
		p.wakeAt(deadline)
		return false
	}
	reason := catalog.New(catalog.ActionRejectedVersion, "timeout", rejectedStopTimeout)
	p.addAction(res, Action{Kind: ActKill, Reason: reason, Step: cluster.StepKill})
	return true
}

// hasRejectedFiles reports whether a rollback has yet to restore the files of a resource on this node. That is never the
// case with --no-rollback, where a service that fails its probes may be migrating a database.
func (p *groupPlanner) hasRejectedFiles(resource string) bool {
	if p.rolling == nil || p.rolling.Deployment == nil {
		return false
	}
	d := p.rolling.Deployment
	if !d.IsRollingBack() || d.Group != p.group.Name || !slices.Contains(d.StoppedResources(), resource) {
		return false
	}

	return slices.ContainsFunc(p.rolling.Turns, func(turn cluster.RollingTurn) bool {
		isRestored := turn.Step == cluster.RollingResuming || turn.Step == cluster.RollingDone
		return turn.Node == p.local.Node && !isRestored
	})
}
