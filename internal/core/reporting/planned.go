package reporting

import (
	"cmp"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// minPlannedOutage keeps hot switchovers out of the history. Clients only see a short delay in them.
const minPlannedOutage = time.Second

// plannedOutageTimer is the key for Situation.ObservedSince.
type plannedOutageTimer struct{ group string }

// recordPlannedOutage records the time in which a group is unavailable without a failure. That time goes into the
// group's history but is no incident, so it raises no alert. failure and hasFailed are the results of currentDowntime.
func (ins *inspector) recordPlannedOutage(g *cluster.GroupPolicy, gs cluster.GroupState, a cluster.Assessment,
	failure downtime, hasFailed bool) {
	if gs.History.Since.IsZero() {
		if a.Availability.IsAvailable() {
			ins.update.FirstAvailable = append(ins.update.FirstAvailable, g.Name)
		}
		return
	}
	if a.Availability == cluster.Unknown && !hasFailed {
		return
	}

	// A virtual IP that stays online serves nobody while a service that clients need is offline.
	var stopped string
	isStopped := func(r cluster.ResourcePolicy) bool {
		return gs.OfflineResources[r.Name] && !r.Address && !g.IsOptional(r)
	}
	if i := slices.IndexFunc(g.Resources, isStopped); i >= 0 {
		stopped = g.Resources[i].Name
	}
	hasFailed = hasFailed || ins.active(groupKey(catalog.GroupUnreachable, g.Name)) != nil
	isDown := !hasFailed && (!a.Availability.IsAvailable() || stopped != "")

	var outage incident.ListedOutage
	switch ongoing := gs.History.Planned; {
	case isDown && ongoing == nil:
		outage.From = ins.snap.ObservedSince(plannedOutageTimer{g.Name})
		if !ins.hasPassed(outage.From, minPlannedOutage) {
			return
		}
		outage.Planned, outage.Cause = true, ins.plannedCause(g, gs, a, stopped)
	case !isDown && ongoing != nil:
		outage = *ongoing
		outage.To = ins.snap.View.Wall
		if hasFailed {
			outage.To = cmp.Or(failure.since, outage.To) // The incident counts from there.
		}
	default:
		return
	}

	if ins.update.Planned == nil {
		ins.update.Planned = map[string]incident.ListedOutage{}
	}
	ins.update.Planned[g.Name] = outage
}

// plannedCause explains a planned outage that has just begun. stopped is a service that was taken offline, or empty.
func (ins *inspector) plannedCause(g *cluster.GroupPolicy, gs cluster.GroupState, a cluster.Assessment, stopped string) catalog.Message {
	const moveDetectionTime = 5 * time.Second
	hasJustMoved := ins.snap.View.Wall.Sub(gs.Since) < moveDetectionTime

	d := ins.snap.State.RunningDeployment()
	isDeployed := d != nil && d.Group == g.Name
	if isDeployed && d.Sync != nil {
		isDeployed = d.Sync.MovesGroup // Other syncs do not touch the owner.
	}

	switch {
	case gs.Offline:
		return catalog.New(catalog.OutageOffline)
	case ins.snap.State.Rolling.PatchedNode() != "" && ins.snap.State.Rolling.Current() != nil:
		return catalog.New(catalog.OutagePatch, "node", ins.snap.State.Rolling.PatchedNode())
	case isDeployed && d.Reverts != d.IsRollingBack():
		return catalog.New(catalog.OutageRollback, "files", d.FileNames())
	case isDeployed:
		return catalog.New(catalog.OutageDeployment, "task", d.Task(), "files", d.FileNames())
	case gs.Phase != cluster.PhaseOwned:
		return catalog.New(catalog.OutageSwitchover, "node", gs.MoveTo)
	case hasJustMoved && a.Availability == cluster.Starting:
		return catalog.New(catalog.OutageSwitchover, "node", gs.Owner)
	}
	return catalog.New(catalog.OutageStop, "resource", cmp.Or(stopped, a.Resource))
}

// maxPlannedAbsence is how long the turn of a node in a rolling run raises no warning. The hactl of the run may be gone.
const maxPlannedAbsence = 20 * time.Minute

// turnTimer is the key for Situation.ObservedSince.
type turnTimer struct{ node string }

// isInPlannedTurn reports whether a rolling run keeps a node out of service, and is not overdue.
func (ins *inspector) isInPlannedTurn(node string) bool {
	return ins.snap.State.Rolling.IsWorkingOn(node) && !ins.hasPassed(ins.snap.ObservedSince(turnTimer{node}), maxPlannedAbsence)
}

// isRebootingAsPlanned reports whether an unreachable node is expected back, so that its absence is no incident yet.
func (ins *inspector) isRebootingAsPlanned(node string) bool {
	if ins.active(nodeKey(catalog.NodeDown, node)) != nil {
		return false
	}
	if ins.snap.State.Rolling.ExpectsRebootOf(node) {
		return ins.isInPlannedTurn(node)
	}

	// `hactl node patch` cannot request a turn for a witness, so a graceful shutdown is the only sign.
	isWitness := ins.snap.State.Nodes[node].Role == cluster.RoleWitness
	return isWitness && ins.snap.HasAnnouncedShutdown(node) && !ins.hasPassed(lastContact(ins.snap, node), absenceAlertDelay)
}

// manualUpdateTime is how long an administrator may take to stop the service, copy files and start it on each member in turn.
const manualUpdateTime = 5 * time.Minute

// isExpectedDifference reports whether a condition only says that work in progress has not reached all members yet, or
// was undone. Its remedy would copy files in the middle of that work.
func (ins *inspector) isExpectedDifference(c incident.Condition) bool {
	if !isAboutFiles(c.Code) {
		return false
	}

	gs := ins.snap.State.Groups[c.Subject.Group]
	if c.Code == catalog.OwnerOutdated {
		wasRolledBack := gs.Rollback != nil && gs.Rollback.FailedOn == c.Subject.Name // Users have never had those files.
		return wasRolledBack || gs.Trigger == cluster.TriggerManualStop && !ins.hasPassed(gs.Since, manualUpdateTime)
	}
	isUpdating := ins.snap.AwaitsUpdate(c.Subject.Node) || ins.snap.AwaitsUpdate(gs.Owner)
	return isUpdating && !ins.hasPassed(ins.snap.ObservedSince(c.Key()), maxPlannedAbsence)
}
