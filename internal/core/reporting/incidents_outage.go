package reporting

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/scheduler"
)

const (
	// catchUpTime is how long a starting agent may take to report on a group that was just assigned to it.
	catchUpTime = 5 * time.Second
	// slowStopAlertDelay is how long a switchover may wait for a service to stop before that counts as an outage.
	slowStopAlertDelay = 30 * time.Second
	// configEffectTime is how soon after a configuration change a group must have become unavailable for the change to be blamed.
	configEffectTime = 15 * time.Second
	// reprobeTime is how long the probes of a restarted agent may take to confirm that an outage continues.
	reprobeTime = time.Minute
	// An outage is recorded without the check of the dependencies if that check is not requested within
	// dependencyRequestWait of the first symptom, or has no result within dependencyResultWait.
	dependencyRequestWait, dependencyResultWait = 30 * time.Second, 3 * time.Second
	// reconnectPeriod is how long after the return of a dependency the errors of a service are still blamed on it.
	reconnectPeriod = time.Minute
)

// downtime describes why a group is down now.
type downtime struct {
	since     time.Time // zero if unknown
	cause     catalog.Message
	notBefore time.Time // see incident.Finding
	isCertain bool      // see incident.Finding
}

// inspectOutage finds out whether a group is down, or has been down while no leader could see it.
func (ins *inspector) inspectOutage(g *cluster.GroupPolicy, gs cluster.GroupState, a cluster.Assessment) {
	key := groupKey(catalog.GroupDown, g.Name)
	ins.markOutageNotified(g, gs)
	ended, ongoing := ins.unrecordedOutages(g, gs)
	current, isDown := ins.currentDowntime(g, gs, a, ongoing)
	ins.recordPlannedOutage(g, gs, a, current, isDown)
	if !isDown && (a.Availability == cluster.Unknown || ins.awaitsProbesOfNewAgent(g, gs)) {
		ins.keep(key)
		ins.keep(groupKey(catalog.GroupDownInMaintenance, g.Name))
		return
	}
	if !isDown && len(ended) == 0 {
		ins.noteRecovery(key, a)
		return
	}
	if ins.open[key] == nil && len(ended) == 0 && ins.awaitsDependencyCheck(g, gs, current) {
		return
	}

	f := newFinding(key, current.cause)
	f.IsCertain = current.isCertain || slices.ContainsFunc(ended, cluster.Outage.BeganWithFailure)
	resource := a.Resource
	for _, o := range ended {
		f.Periods = append(f.Periods, o.Period)
	}
	if isDown {
		f.Periods = append(f.Periods, incident.Period{From: cmp.Or(current.since, ins.snap.View.Wall)})
		f.Since = current.since
	} else {
		f.End = ended[len(ended)-1].To
	}
	if len(ended) > 0 {
		f.Since = ended[0].From
	}
	if !isDown {
		last := ended[incident.IndexOfLatestOutage(f.Periods)]
		f.Cause, resource = ins.outageCause(gs, last), last.Resource
	}
	if in := ins.open[key]; in == nil {
		f.NotBefore = current.notBefore
	} else if in.IsActive() && incident.IndexOfLatestOutage(f.Periods) == 0 {
		f.Cause = ins.continuedCause(g, gs, a, in, f)
	}
	f.Args = ins.outageArgs(g, gs, a, f)
	if isDown {
		maps.Copy(f.Args, catalog.NewArgs("overdue_on", ins.findOverdueNode(g, a)))
		maps.Copy(f.Args, ins.startArgs(g, gs, a, ongoing))
		if f.Args["starting"] == "" && a.Node == gs.Owner {
			maps.Copy(f.Args, ins.rescueArgs(g, gs, a.Resource))
		}
		if a.Availability == cluster.Down && cluster.FindDoubt(*g, gs, ins.snap.Report(a.Node, g.Name)) != "" {
			maps.Copy(f.Args, catalog.DoubtArgs())
		}
		f = ins.withLockWarning(g, gs, f)
	}
	if in := ins.open[key]; !isDown && in != nil && in.Args.HasDoubt() {
		maps.Copy(f.Args, catalog.DoubtArgs())
	}
	isExpected := ins.isOutageExpected(g, gs, resource)
	if isExpected && isDown {
		ins.inspectSuppressedRecovery(g, gs, a, f)
	}
	f.Muted = isExpected || ins.snap.View.Nodes[gs.Owner].Report.SentQuorumAlert
	if blocked := ins.snap.Report(gs.Owner, g.Name).Blocked; !blocked.IsZero() {
		f.CoveredBy = []incident.Key{resourceKey(catalog.ResourceBlocked, g.Name, blocked.Resource, gs.Owner)}
	}
	ins.add(ins.withNextStep(f))
}

// awaitsProbesOfNewAgent reports whether an outage only seems to have ended, because the owner's agent has restarted. That
// agent has no record of the outage, and its probes need several checks to find the service unhealthy again.
func (ins *inspector) awaitsProbesOfNewAgent(g *cluster.GroupPolicy, gs cluster.GroupState) bool {
	in, report := ins.active(groupKey(catalog.GroupDown, g.Name)), ins.snap.Report(gs.Owner, g.Name)
	if in == nil || gs.Offline || in.Args["owner"] != gs.Owner || len(report.Outages) > 0 {
		return false
	}

	isUnconfirmed := slices.ContainsFunc(g.Resources, func(res cluster.ResourcePolicy) bool {
		r := report.Resources[res.Name]
		return r.State == cluster.StateOnline && !g.IsOptional(res) && (r.Health == cluster.HealthUnknown || len(r.SuspectProbes) > 0)
	})
	type reprobeTimer struct{ group string }
	return isUnconfirmed && !ins.hasPassed(ins.snap.ObservedSince(reprobeTimer{g.Name}), reprobeTime)
}

// awaitsDependencyCheck reports whether the owner is about to find out if its service fails because of a dependency. The
// first event and the alert should name that cause.
func (ins *inspector) awaitsDependencyCheck(g *cluster.GroupPolicy, gs cluster.GroupState, current downtime) bool {
	if !isUnexplainedError(current.cause) || len(g.ExternalDependencies()) == 0 {
		return false
	}
	requested, result := gs.Recovery.DependencyCheck, ins.snap.Report(gs.Owner, g.Name).Dependencies
	if requested.IsZero() {
		return !ins.hasPassed(current.since, dependencyRequestWait)
	}
	reachesAll := result.Check.Equal(requested) && len(result.Unreachable) == 0
	return !reachesAll && !ins.hasPassed(requested, dependencyResultWait)
}

func isUnexplainedError(cause catalog.Message) bool {
	return cause.Code == catalog.CauseResourceErrors || cause.Code == catalog.CauseUnhealthyEverywhere
}

// continuedCause chooses between the recorded cause of an outage and what its finding shows now.
func (ins *inspector) continuedCause(g *cluster.GroupPolicy, gs cluster.GroupState, a cluster.Assessment,
	in *incident.Incident, f incident.Finding) catalog.Message {
	recorded := in.Cause
	isRestart := f.Cause.Code == catalog.CauseRestartedExternally

	switch recorded.Code {
	case catalog.CauseStartOverdue, catalog.CauseMayBeMigrating:
		// If the service has come up after all, the history needs the failure that made the start necessary.
		starts := []catalog.Code{catalog.CauseRestartedExternally, catalog.CauseResourceRestarting, catalog.CauseStoppedManually}
		if !f.End.IsZero() && !slices.Contains(starts, f.Cause.Code) {
			return f.Cause
		}
	case catalog.WaitReboot, catalog.WaitRebootForCopy:
		if f.Cause.Code != recorded.Code { // The wait has ended, so its remedy no longer applies.
			recorded = catalog.New(catalog.CauseOwnerRebooted, "node", recorded.Args["node"])
		}
	case catalog.CauseStoppedManually, catalog.CauseResourceRestarting:
		// Only the start shows that the stop was the first half of a restart.
		if isRestart {
			return f.Cause
		}
	case catalog.DependencyDown, catalog.DependencyCutOff, catalog.DependencyReturned:
		// The members and the service notice at different times that a dependency is back.
		if hasRecoveredInPlace := !f.End.IsZero() && gs.Since.Before(in.Since); hasRecoveredInPlace && len(gs.Recovery.Unreachable) > 0 {
			return catalog.New(catalog.DependencyReturned, "at", f.End).With(recorded.Details...)
		}
		if ins.mayBeReturning(in, f.Cause) {
			return recorded
		}
		if at := gs.Recovery.ReturnedAt; at.After(in.Since) && len(gs.Recovery.Unreachable) == 0 {
			recorded = catalog.New(catalog.DependencyReturned, "at", at).With(recorded.Details...)
			if isUnexplainedError(f.Cause) && !ins.hasPassed(at, reconnectPeriod) {
				return recorded
			}
		}
	}

	if f.Cause.Code == catalog.CauseMayBeMigrating {
		return f.Cause
	}
	if f.Cause.Code == catalog.CauseStartOverdue && len(gs.Recovery.Unreachable) == 0 {
		return f.Cause
	}

	// A start that is not overdue is only the consequence of the failure. So is the stop of the other resources.
	isStart := isRestart || a.Availability == cluster.Starting && ins.stranded[g.Name].IsZero()
	isStop := f.Cause.Code == catalog.CauseResourceNotRunning && recorded.Code == catalog.CauseResourceFailed
	if isStart || isStop || !f.End.IsZero() {
		return recorded
	}
	return f.Cause
}

// startArgs returns the arguments for incident.Description.Progress, or nil if the group is not starting. ongoing is the
// outage that the owner is measuring, or nil.
func (ins *inspector) startArgs(g *cluster.GroupPolicy, gs cluster.GroupState, a cluster.Assessment, ongoing *cluster.Outage) catalog.Args {
	r := ins.snap.Report(a.Node, g.Name).Resources[a.Resource]
	isStarting := r.RestartedExternally || a.Availability == cluster.Starting && !r.StoppedManually
	res, exists := g.Resource(a.Resource)
	if !isStarting || !exists || gs.Phase != cluster.PhaseOwned || !ins.stranded[g.Name].IsZero() {
		return nil
	}

	// The last start was measured from the change of owner, so a start after a move counts from there too.
	since := gs.Since
	if ongoing != nil && (!ongoing.AfterMove || r.Restarts > 0) {
		since = latest(since, r.Since)
	}
	args := catalog.NewArgs("starting", res.Name, "starting_on", a.Node, "starting_since", since)

	// After a restart outside the cluster, the state changes once more when Tomcat has deployed and the probes begin.
	if in := ins.active(groupKey(catalog.GroupDown, g.Name)); in != nil && r.State == cluster.StateUnknown && in.Args["starting_on"] == a.Node {
		args["starting_since"] = in.Args["starting_since"]
	}

	last := ins.snap.State.LastStartDuration(g.Name).Round(time.Second)
	if last > 0 && g.IsColdService(res) {
		maps.Copy(args, catalog.NewArgs("last_start", last))
	}

	record := gs.Recovery
	hasFailedBefore := record.HasPersistentFailure(a.Node) || record.Retries+record.Guesses > 1 || r.Restarts > 1
	repeatsOverdueStart := ins.findOverdueNode(g, a) == a.Node && !r.RestartedExternally // An administrator's restart may be the repair.
	if !hasFailedBefore && !repeatsOverdueStart && !r.IsStartOverdue() && len(record.Unreachable) == 0 {
		args["recovering"] = "true"
	}
	return args
}

// findOverdueNode returns the node on which a start was last overdue during the current outage, or "".
func (ins *inspector) findOverdueNode(g *cluster.GroupPolicy, a cluster.Assessment) string {
	if ins.snap.Report(a.Node, g.Name).Resources[a.Resource].IsStartOverdue() {
		return a.Node
	}
	if in := ins.active(groupKey(catalog.GroupDown, g.Name)); in != nil {
		return in.Args["overdue_on"]
	}
	return ""
}

// markOutageNotified records that the owner's latest outage is part of a notified incident, if it is. That incident can
// be resolved before the restarted resource runs steadily, and the restart must not be notified as another event.
func (ins *inspector) markOutageNotified(g *cluster.GroupPolicy, gs cluster.GroupState) {
	in := ins.open[groupKey(catalog.GroupDown, g.Name)]
	reported := ins.snap.Report(gs.Owner, g.Name).Outages
	if in == nil || !in.Notified || len(reported) == 0 {
		return
	}
	if o := reported[len(reported)-1]; o.Epoch == gs.Epoch && !ins.recorded(g.Name).Notified.Includes(o.ID) {
		ins.markRecorded(g.Name, func(r *cluster.Recorded) { r.Notified = o.ID })
	}
}

// noteRecovery names the node on which a group is available again, for the message about the end of the outage.
func (ins *inspector) noteRecovery(key incident.Key, a cluster.Assessment) {
	in := ins.active(key)
	if in == nil {
		return
	}
	f := newFinding(key, in.Cause, "owner", in.Args["owner"], "recovered_on", a.Node)
	if a.Availability == cluster.Offline {
		f.Args = catalog.NewArgs("owner", in.Args["owner"], "state", a.Availability)
	}
	if in.Args.HasDoubt() {
		maps.Copy(f.Args, catalog.DoubtArgs())
	}
	f.End = ins.snap.View.Wall
	ins.add(f)
}

// unrecordedOutages returns the outages that the owner has measured and that no incident contains yet, and marks those
// that have ended as recorded. Their times are adjusted so that none is in the leader's future.
func (ins *inspector) unrecordedOutages(g *cluster.GroupPolicy, gs cluster.GroupState) (ended []cluster.Outage,
	ongoing *cluster.Outage) {
	reported := ins.snap.Report(gs.Owner, g.Name).Outages
	if len(reported) == 0 || !ins.snap.IsReachable(gs.Owner) {
		return nil, nil
	}
	last := reported[len(reported)-1]
	ahead := max(0, cmp.Or(last.To, last.From).Sub(ins.snap.View.Wall))
	recorded := gs.RecordedInEpoch().Outage
	for _, o := range reported {
		if o.Epoch != gs.Epoch || recorded.Includes(o.ID) {
			continue
		}

		// An agent that gets a group while it catches up with the log assumes that it owned the group before its start.
		if o.AtAgentStart && !gs.Why.IsUnplanned() && gs.Phase == cluster.PhaseOwned && !ins.hasPassed(gs.Since, catchUpTime) {
			ins.markRecorded(g.Name, func(r *cluster.Recorded) { r.Outage = o.ID })
			continue
		}

		o.From = o.From.Add(-ahead)
		if gs.Phase == cluster.PhaseOwned {
			o.From = latest(o.From, earliest(gs.Since, ins.snap.View.Wall)) // This limits the error if the clock is behind.
		}

		// No leader saw the outage begin if quorum was lost. The owner's own time without a leader proves nothing, because
		// its disk may come from a snapshot or from another machine.
		loss := cmp.Or(ins.update.QuorumLoss, &ins.snap.State.QuorumLoss)
		leaderless := ins.snap.View.Nodes[gs.Owner].Report.Leaderless
		if o.AtAgentStart && !leaderless.Since.IsZero() && leaderless.Until.Sub(loss.Until).Abs() < time.Minute {
			o.From = earliest(o.From, latest(loss.Since, leaderless.Since))
		}
		if o.IsOngoing() {
			ongoing = &o
			continue
		}
		if !g.RunsEverywhere() { // Otherwise the other nodes may have handled the requests.
			ins.markRecorded(g.Name, func(r *cluster.Recorded) { r.Outage = o.ID })
			o.To = latest(o.From, o.To.Add(-ahead))
			ended = append(ended, o)
		}
	}
	return ended, ongoing
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

func earliest(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// currentDowntime reports whether a group is down although no administrator has requested that. ongoing is the
// outage that the owner is measuring, or nil.
func (ins *inspector) currentDowntime(g *cluster.GroupPolicy, gs cluster.GroupState, a cluster.Assessment,
	ongoing *cluster.Outage) (downtime, bool) {
	continues := ins.active(groupKey(catalog.GroupDown, g.Name)) != nil
	switch {
	case a.Availability == cluster.Unknown:
		return ins.downtimeOfLostOwner(g, gs)
	case a.Availability.IsAvailable() && ongoing != nil && continues && !g.RunsEverywhere():
		return downtime{cause: ins.outageCause(gs, *ongoing)}, true // The owner has not verified the recovery yet.
	case !a.Availability.IsUnavailable():
		return downtime{}, false
	case gs.Owner == "":
		return ins.downtimeWithoutOwner(g, gs, continues)
	case !ins.snap.IsReachable(a.Node):
		return downtime{cause: catalog.New(catalog.CauseOwnerLost, "node", a.Node)}, true
	case gs.IsStartRefused():
		current := downtime{cause: ins.stranded[g.Name], isCertain: true}
		if ongoing != nil && ongoing.From.Before(ins.snap.View.Wall) {
			current.since = ongoing.From
		}
		return current, true
	}

	current := downtime{cause: ins.resourceCause(g, a.Node, a.Resource)}
	current.isCertain = ongoing != nil && (ongoing.BeganWithFailure() || a.Availability == cluster.Down)
	if a.AwaitsAnnounce {
		current.cause = ins.snap.Report(a.Node, g.Name).Announce.InEpoch(gs.Epoch).Describe(a.Node)
	}
	if ongoing != nil && ongoing.From.Before(ins.snap.View.Wall) && !g.RunsEverywhere() {
		current.since = ongoing.From
	}
	switch {
	case a.AwaitsAnnounce && a.Availability == cluster.Down: // However the outage began, the command now prolongs it.
	case current.cause.Code == catalog.CauseRestartedExternally, current.cause.Code == catalog.CauseStartOverdue:
	case current.cause.Code == catalog.CauseMayBeMigrating:
	case ongoing != nil && (a.Availability == cluster.Starting || ongoing.LeaseExpired):
		current.cause = ins.outageCause(gs, *ongoing)
	}
	switch {
	//safeguard:outage-while-starting
	case ongoing != nil || continues:
		return current, true
	case a.Availability == cluster.Down:
		// The report of a new owner may still describe the time before it got the group.
		return current, ins.hasPassed(gs.Since, time.Second)
	}
	return ins.downtimeOfSlowStop(g, gs)
}

// downtimeOfLostOwner reports whether an unreachable owner has certainly stopped the group. An owner that only this
// leader cannot reach keeps its lease.
func (ins *inspector) downtimeOfLostOwner(g *cluster.GroupPolicy, gs cluster.GroupState) (downtime, bool) {
	hasStopped := ins.snap.IsLeaseExpired(gs.Owner) || ins.snap.IsFenced(gs.Owner)
	if g.RunsEverywhere() || ins.snap.IsReachable(gs.Owner) || !hasStopped {
		return downtime{}, false
	}
	cause := scheduler.FirstMessage(ins.stranded[g.Name], catalog.New(catalog.CauseOwnerLost, "node", gs.Owner))
	return downtime{since: lastContact(ins.snap, gs.Owner), cause: cause, isCertain: true}, true
}

// downtimeWithoutOwner reports whether a group that has no owner counts as down. A normal start is not an outage.
func (ins *inspector) downtimeWithoutOwner(g *cluster.GroupPolicy, gs cluster.GroupState, continues bool) (downtime, bool) {
	why, isStranded := ins.stranded[g.Name]
	current := downtime{since: gs.Since, cause: scheduler.FirstMessage(why, gs.Why.Message)}
	// If the last node of a group reboots, there is nothing to do but wait.
	_, lastOwnerExists := ins.snap.State.Nodes[gs.LastOwner]
	hasReachableStandby := slices.ContainsFunc(ins.members, func(node string) bool {
		return node != gs.LastOwner && g.IsPossibleOwner(node) && ins.snap.IsReachable(node)
	})
	if gs.LastOwner == "" || lastOwnerExists && !hasReachableStandby {
		current.notBefore = gs.Since.Add(absenceAlertDelay)
	}
	return current, isStranded || continues || gs.Why.IsUnplanned()
}

// downtimeOfSlowStop reports whether a switchover has waited too long for a service to stop.
func (ins *inspector) downtimeOfSlowStop(g *cluster.GroupPolicy, gs cluster.GroupState) (downtime, bool) {
	if gs.Phase != cluster.PhaseReleasing || !ins.hasPassed(gs.Since, slowStopAlertDelay) {
		return downtime{}, false
	}
	for _, res := range g.Resources {
		rr := ins.snap.Report(gs.Owner, g.Name).Resources[res.Name]
		isStopping := rr.State == cluster.StateOfflinePending && res.RunOn == cluster.RunOnOwner && !res.Address
		// An owner whose disk hung may have only just begun the stop.
		if isStopping && ins.hasPassed(rr.Since, slowStopAlertDelay) {
			cause := catalog.New(catalog.CauseSlowStop, "resource", res.Name, "node", gs.Owner)
			return downtime{since: gs.Since, cause: cause}, true
		}
	}
	return downtime{}, false
}

// outageCause explains how an outage that the owner has measured began.
func (ins *inspector) outageCause(gs cluster.GroupState, o cluster.Outage) catalog.Message {
	switch {
	case o.LeaseExpired:
		return catalog.New(catalog.CauseLeaseExpired, "node", gs.Owner)
	case o.Symptom.ShowsFailure():
		return scheduler.DescribeResource(o.Resource, gs.Owner, o.Symptom)
	case o.AtAgentStart:
		return catalog.New(catalog.CauseOwnerRestarted, "node", gs.Owner)
	case o.AfterMove && (gs.Why.Cause == cluster.CauseFailing || gs.Why.Cause == cluster.CauseChanged):
		// The evidence of the move is about the previous owner.
		return catalog.New(catalog.CauseStartAfterAttempt, "node", gs.Owner, "previous", gs.LastOwner)
	case gs.Why.IsUnplanned() && o.AfterMove:
		return failoverCause(gs)
	case o.AwaitsAnnounce:
		return catalog.New(catalog.CauseAnnouncePending, "node", gs.Owner)
	}
	return catalog.New(catalog.CauseResourceRestarting, "resource", o.Resource, "node", gs.Owner)
}

// outageArgs returns the arguments of catalog.GroupDown.
func (ins *inspector) outageArgs(g *cluster.GroupPolicy, gs cluster.GroupState, a cluster.Assessment,
	f incident.Finding) catalog.Args {
	var owner string
	if !g.RunsEverywhere() {
		owner = gs.Owner
	}

	// A node that has only taken over is not where the group is down.
	downOn := owner
	if a.Availability != cluster.Down && ins.snap.IsReachable(owner) && !f.Blames(owner) {
		downOn = ""
	}
	if !f.End.IsZero() {
		return catalog.NewArgs("owner", downOn, "recovered_on", owner)
	}

	var maintenance string
	if m := ins.snap.State.Maintenance.Covering(g.Name, a.Resource, ins.snap.MaintenanceNode(gs.Owner)); m != nil {
		maintenance = m.Scope.String()
	}
	began := cmp.Or(f.Since, ins.snap.View.Wall)
	if in := ins.open[f.Key()]; in != nil {
		began = in.Since
	}

	// A rollback restarts the service again, so it is advised only if the group has not worked since the change. The start
	// with the new settings counts as planned until it fails.
	for _, o := range slices.Backward(gs.History.Outages) {
		if o.Planned && o.From.Before(began) && began.Sub(o.To) <= time.Second {
			began = o.From
		}
	}
	if planned := gs.History.Planned; planned != nil {
		began = earliest(began, planned.From)
	}
	var configChanged time.Time
	sinceChange := began.Sub(ins.snap.State.ConfigAt)
	unrelated := []catalog.Code{catalog.CauseStoppedManually, catalog.CauseRestartedExternally, catalog.CauseLeaseExpired,
		catalog.CauseOwnerLost, catalog.CauseOwnerRestarted, catalog.DependencyDown, catalog.DependencyReturned,
		catalog.CauseRedeployment, catalog.CauseRedeploymentOverdue, catalog.CauseApplicationMissing}
	hasWorked := ins.snap.Report(a.Node, g.Name).Resources[a.Resource].HasWorked
	hasFailed := a.Resource != "" && !hasWorked && !slices.Contains(unrelated, f.Cause.Code)
	if gs.Reconfigured && hasFailed && 0 <= sinceChange && sinceChange < configEffectTime {
		configChanged = ins.snap.State.ConfigAt
	}
	return catalog.NewArgs("owner", downOn, "maintenance", maintenance, "config_changed", configChanged)
}

// isOutageExpected reports whether maintenance mode covers the resource on every node that should handle requests. An
// administrator who works on one node of a group that runs everywhere needs to know when the last other node fails.
func (ins *inspector) isOutageExpected(g *cluster.GroupPolicy, gs cluster.GroupState, resource string) bool {
	maintenance := ins.snap.State.Maintenance
	if len(maintenance) == 0 {
		return false
	}
	if !g.RunsEverywhere() {
		return maintenance.Covering(g.Name, resource, ins.snap.MaintenanceNode(cmp.Or(gs.Owner, gs.LastOwner))) != nil
	}
	return !slices.ContainsFunc(ins.members, func(node string) bool {
		shouldServe := g.IsPossibleOwner(node) && ins.snap.State.Nodes[node].Admin != cluster.AdminDrain
		return shouldServe && maintenance.Covering(g.Name, resource, node) == nil
	})
}
