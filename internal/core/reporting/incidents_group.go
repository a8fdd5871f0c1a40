package reporting

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/scheduler"
)

// inspectGroup finds the problems of a group and its resources.
func (ins *inspector) inspectGroup(g *cluster.GroupPolicy, gs cluster.GroupState) {
	a := cluster.Assess(*g, &ins.snap.State, ins.snap)
	ins.inspectOutage(g, gs, a)
	ins.inspectDeployment(g.Name)
	if gs.Offline {
		ins.addOffline(groupKey(catalog.GroupOffline, g.Name), catalog.Message{})
	} else {
		ins.inspectOwner(g, gs, a)
		ins.inspectDependencies(g, gs, a)
		ins.inspectAnnounce(g, gs)
		ins.inspectVerification(g, gs, a)
		ins.inspectFailovers(g, gs, a)
		ins.inspectRollback(g, gs)
		ins.keepCertificateIncidents(g, gs)
	}
	for _, node := range ins.members {
		if !ins.snap.IsReachable(node) {
			continue
		}
		report := ins.snap.Report(node, g.Name)
		ins.inspectBlocked(g, gs, node, &report)
		if cause := ins.snap.DescribeLongStart(g, node); !cause.IsZero() { // An outage was notified before this was known.
			ins.add(newFinding(groupNodeKey(catalog.StartTakesLong, g.Name, node), cause))
		}
		if !gs.Offline && g.IsPossibleOwner(node) {
			ins.inspectStandby(g, gs, node, &report)
			ins.inspectAbsence(g, node, &report)
			ins.inspectReplication(g, gs, node, &report)
		}
	}
	ins.inspectRedundancy(g, gs, a)
}

// addOffline lists a group or a resource that is offline, with the user who has requested that. The incident keeps the name, because
// it may outlast the event.
func (ins *inspector) addOffline(key incident.Key, cause catalog.Message) {
	var requester string
	if in := ins.active(key); in != nil {
		requester = in.Args["requester"]
	} else {
		for _, e := range slices.Backward(ins.snap.State.Events) {
			if args := e.Reason.Message.Args; e.Reason.Rule == cluster.RuleOffline && e.Reason.Requester() != "" &&
				args["group"] == key.Subject.Group && args["resource"] == key.Subject.Resource {
				requester = e.Reason.Requester()
				break
			}
		}
	}
	if key.Code == catalog.GroupOffline && requester != "" {
		cause = catalog.New(catalog.CauseTakenOffline, "requester", requester)
	}
	ins.add(newFinding(key, cause, "requester", requester))
}

// resourceCause is scheduler.DescribeResource for the current report of a node. If the resource fails in the same way on
// another node, it says so, because the cause is then probably something that both nodes share.
func (ins *inspector) resourceCause(g *cluster.GroupPolicy, node, resource string) catalog.Message {
	// A proxy fails its probes for as long as its backend is starting.
	if cause := ins.snap.DescribeLongStart(g, node); !cause.IsZero() {
		return cause
	}

	r := ins.snap.Report(node, g.Name).Resources[resource]
	cause := scheduler.DescribeResource(resource, node, r)
	dependency := ins.snap.DescribeDependencies(g)

	// An address that had expired before the outage began has its own alert, and is probably not the cause.
	gs := ins.snap.State.Groups[g.Name]
	checked := ins.snap.Report(gs.Owner, g.Name).Dependencies
	beganLater := !gs.Recovery.InOutage() || checked.ExpiresAt.Before(gs.Recovery.Since)
	isOutdated := len(checked.Expired) > 0 && !checked.MayExplainFailure() && beganLater
	if !dependency.IsZero() && (r.Symptom == cluster.SymptomErrors && !isOutdated || r.Symptom == cluster.SymptomNotDeployed) {
		return dependency
	}
	if r.IsStartOverdue() {
		return cause.With(dependency)
	}
	if r.StoppedManually || r.RestartedExternally || r.Redeploying != "" || r.AwaitedDependency != "" || !r.WaitsUntil.IsZero() || r.Doubt != "" {
		return cause
	}

	// The probes of a proxy may notice a redeployment before those of its Tomcat do.
	for _, backend := range g.Resources {
		if report := ins.snap.Report(node, g.Name).Resources[backend.Name]; report.Redeploying != "" && r.Symptom == cluster.SymptomErrors {
			return scheduler.DescribeResource(backend.Name, node, report)
		}
	}

	if len(r.FailedProbes) == 0 || r.Symptom == cluster.SymptomSlow || !dependency.IsZero() {
		return cause.With(dependency) // A service may also hang or exit without its database.
	}
	for _, other := range ins.members {
		report, reachable := ins.snap.CurrentReport(other, g.Name)
		if other != node && reachable && report.Resources[resource].Health == r.Health {
			return catalog.New(catalog.CauseUnhealthyEverywhere, "resource", resource, "node", node, "other", other).With(r.Detail)
		}
	}
	return cause
}

// inspectOwner finds the problems on the owner that are less than an outage.
func (ins *inspector) inspectOwner(g *cluster.GroupPolicy, gs cluster.GroupState, a cluster.Assessment) {
	outage := []incident.Key{groupKey(catalog.GroupDown, g.Name)}
	impaired := groupKey(catalog.GroupImpaired, g.Name)
	if a.Availability == cluster.Unknown {
		ins.keep(impaired)
	}
	report, reachable := ins.snap.CurrentReport(gs.Owner, g.Name)
	for _, res := range g.Resources {
		if gs.OfflineResources[res.Name] {
			ins.addOffline(resourceKey(catalog.ResourceOffline, g.Name, res.Name, ""), catalog.Message{})
		}
		if !gs.OfflineResources[res.Name] && gs.IsResourceOffline(res.Name, gs.Owner) {
			var cause catalog.Message
			if gs.ManualRestart.IsStopping(res.Name, gs.Owner) {
				cause = catalog.New(catalog.NodeHasManualRestart, "resource", res.Name, "node", gs.Owner)
			}
			ins.addOffline(resourceKey(catalog.ResourceOffline, g.Name, res.Name, gs.Owner), cause)
			continue
		}
		r := report.Resources[res.Name]
		if !reachable || !g.IsWantedOnline(gs, res.Name) {
			continue
		}
		availability := r.Assess()
		optionalDown := resourceKey(catalog.OptionalResourceDown, g.Name, res.Name, gs.Owner)
		var f incident.Finding
		switch {
		case r.Symptom == cluster.SymptomUnproven:
			cause := catalog.New(catalog.CauseProbeNeverPassed).With(r.Detail)
			f = newFinding(resourceKey(catalog.ProbeNeverPassed, g.Name, res.Name, gs.Owner), cause)
		case g.IsOptional(res) && availability == cluster.Down:
			f = newFinding(optionalDown, scheduler.DescribeResource(res.Name, gs.Owner, r))
		case g.IsOptional(res) && !availability.IsAvailable():
			ins.keep(optionalDown)
			continue
		case !g.IsOptional(res) && availability == cluster.Impaired && a.Availability == cluster.Impaired && r.Symptom != cluster.SymptomRecovering:
			f = ins.withNextStep(newFinding(impaired, ins.resourceCause(g, gs.Owner, res.Name), "owner", gs.Owner))
			maps.Copy(f.Args, ins.rescueArgs(g, gs, res.Name))
			f.Muted = ins.isOutageExpected(g, gs, res.Name)
		default:
			continue
		}
		f.CoveredBy = outage
		ins.add(f)
	}
	if o, restarted := recentRestart(gs, report); restarted && reachable && a.Availability.IsAvailable() {
		f := newFinding(resourceKey(catalog.ResourceRestarted, g.Name, o.Resource, gs.Owner),
			scheduler.DescribeResource(o.Resource, gs.Owner, o.Symptom))
		f.CoveredBy = outage
		if !ins.recorded(g.Name).Notified.Includes(o.ID) || ins.open[f.Key()] != nil {
			ins.add(f)
		}
	}
}

// recentRestart returns the latest outage if it began with the failure of a resource whose restart has ended it, and
// that resource has not run steadily since.
func recentRestart(gs cluster.GroupState, report cluster.GroupReport) (cluster.Outage, bool) {
	if len(report.Outages) == 0 || report.Steady {
		return cluster.Outage{}, false
	}
	o := report.Outages[len(report.Outages)-1]
	r := report.Resources[o.Resource]
	isSameRun := r.State == cluster.StateOnline && r.Since.Before(o.To.Add(time.Second))
	hadFailed := o.Epoch == gs.Epoch && o.Symptom.State == cluster.StateFailed && !o.AfterMove
	return o, hadFailed && isSameRun && r.Restarts > 0
}

// inspectFailovers records a new failover, and keeps each one open until the group is available and the previous
// owner is ready again.
func (ins *inspector) inspectFailovers(g *cluster.GroupPolicy, gs cluster.GroupState, a cluster.Assessment) {
	outage := groupKey(catalog.GroupDown, g.Name)
	hasMoved := gs.Phase == cluster.PhaseOwned && gs.LastOwner != "" && gs.LastOwner != gs.Owner
	isFailover := gs.Why.IsFailure() && gs.Why.Cause != cluster.CauseRollback // A rollback has an incident of its own.
	if hasMoved && isFailover && !g.RunsEverywhere() && !gs.RecordedInEpoch().Failover {
		ins.markRecorded(g.Name, func(r *cluster.Recorded) { r.Failover = true })
		lostChanges := slices.DeleteFunc(slices.Clone(gs.Why.Evidence), func(m catalog.Message) bool { return m.Code != catalog.StartsOnRecentCopy })
		f := newFinding(groupNodeKey(catalog.GroupFailedOver, g.Name, gs.LastOwner), failoverCause(gs).With(lostChanges...),
			"from", gs.LastOwner, "to", gs.Owner)
		f.Since = gs.Since
		f.CoveredBy = []incident.Key{outage}
		ins.add(ins.withLockWarning(g, gs, f))
	}
	isUnreachable := ins.isListed(groupKey(catalog.GroupUnreachable, g.Name))
	hasRecovered := !a.Availability.IsUnavailable() && !isUnreachable
	for _, node := range ins.members {
		in := ins.open[groupNodeKey(catalog.GroupFailedOver, g.Name, node)]
		if in == nil || !g.IsPossibleOwner(node) {
			continue
		}
		outageWasNotified := ins.open[outage] != nil && ins.open[outage].Notified
		awaitsNotification := !in.Notified && !outageWasNotified && in.QuietUntil.IsZero()
		if !awaitsNotification && hasRecovered && ins.isConfirmedReady(g, gs, node) {
			continue
		}
		f := incident.Finding{Condition: in.Condition, CoveredBy: []incident.Key{outage}}
		// If the outage was too short for a notification of its own, this one states its length.
		if ended := ins.active(outage); ended != nil && awaitsNotification && a.Availability.IsAvailable() && !isUnreachable {
			f.Args = catalog.NewArgs("from", node, "to", in.Args["to"], "downtime", ended.Downtime.Total(ins.foundEnd(outage)))
		}
		ins.add(ins.withLockWarning(g, gs, f))
	}
}

// failoverCause explains the failure because of which a group has left its previous owner.
func failoverCause(gs cluster.GroupState) catalog.Message {
	switch {
	case gs.Why.Rule == cluster.RuleNodeLost || gs.Why.Rule == cluster.RuleFenced:
		return catalog.New(catalog.CauseOwnerLost, "node", gs.LastOwner)
	case gs.Why.Rule == cluster.RuleFailover && len(gs.Why.Evidence) > 0:
		return gs.Why.Evidence[0]
	}
	return gs.Why.Message
}

// withLockWarning adds a warning to a finding while the previous owner of a group may still have a frozen service. An
// isolated node does not learn of the takeover, so the service keeps its locks until freeze_timeout.
func (ins *inspector) withLockWarning(g *cluster.GroupPolicy, gs cluster.GroupState, f incident.Finding) incident.Finding {
	var timeout time.Duration
	for _, res := range g.Resources {
		timeout = max(timeout, res.FreezeTimeout)
	}
	wasKilled := ins.snap.View.Nodes[gs.LastOwner].Report.Abilities.Lacks(cluster.AbilityFreeze)
	mayBeFrozen := gs.Why.Rule == cluster.RuleNodeLost && !ins.snap.IsReachable(gs.LastOwner) && timeout > 0 && !wasKilled

	f.Args = maps.Clone(f.Args)
	delete(f.Args, "frozen_on")
	delete(f.Args, "freeze_timeout")
	if mayBeFrozen && !ins.hasPassed(gs.Since, timeout) {
		maps.Copy(f.Args, catalog.NewArgs("frozen_on", gs.LastOwner, "freeze_timeout", timeout))
	}
	return f
}

// isConfirmedReady reports whether a node is known to be able to run a group. A restarted agent must first have checked
// every resource. It also does not know that a stop is blocked until it tries one, so a standby that still holds
// owner-only resources is not ready.
func (ins *inspector) isConfirmedReady(g *cluster.GroupPolicy, gs cluster.GroupState, node string) bool {
	r, reachable := ins.snap.CurrentReport(node, g.Name)
	if !reachable || r.HasLocalObstacle() || !r.Blocked.IsZero() {
		return false
	}
	if !ins.snap.Suitability(g, node).HotServicesWork() {
		return false
	}
	isInitializing := slices.ContainsFunc(g.Resources, func(res cluster.ResourcePolicy) bool {
		rr := r.Resources[res.Name]
		return rr.State == cluster.StateInitializing && rr.Detail.IsZero()
	})
	return !isInitializing && (node == gs.Owner || !r.Holding)
}

// inspectBlocked finds a resource that cannot be stopped on a reachable node.
func (ins *inspector) inspectBlocked(g *cluster.GroupPolicy, gs cluster.GroupState, node string, r *cluster.GroupReport) {
	if !r.Blocked.IsZero() {
		cause := scheduler.FirstMessage(ins.snap.DescribeBlockingFileServer(g, node),
			catalog.New(catalog.CauseStopNotVerified).With(r.Blocked.Why))
		ins.add(newFinding(resourceKey(catalog.ResourceBlocked, g.Name, r.Blocked.Resource, node), cause))
		return
	}
	// A restarted agent does not know that a stop is blocked until it has tried one.
	if shouldHaveStopped := node != gs.Owner || gs.Phase == cluster.PhaseReleasing; r.Holding && shouldHaveStopped {
		for _, res := range g.Resources {
			ins.keep(resourceKey(catalog.ResourceBlocked, g.Name, res.Name, node))
		}
	}
}

// inspectAbsence finds a reachable standby that may lack replicated sessions.
func (ins *inspector) inspectAbsence(g *cluster.GroupPolicy, node string, r *cluster.GroupReport) {
	if cause := ins.snap.MissedSessions(g.Name, node); !cause.IsZero() {
		ins.add(newFinding(groupNodeKey(catalog.SessionsMissed, g.Name, node), cause, "resource", r.Absence.Resource))
	}
}

// inspectStandby finds out whether a reachable node has failed as a standby. In a group that runs on all nodes, the
// owner is treated like a standby.
func (ins *inspector) inspectStandby(g *cluster.GroupPolicy, gs cluster.GroupState, node string, r *cluster.GroupReport) {
	key := groupNodeKey(catalog.StandbyFailed, g.Name, node)
	var resource string
	var cause catalog.Message
	if isStandby := node != gs.Owner || g.RunsEverywhere(); isStandby {
		resource, cause = ins.failedStandbyResource(g, gs, node, r)
	}

	if cause.Contains(catalog.DependencyCutOff) && ins.active(key) == nil && !ins.hasPassed(ins.snap.ObservedSince(key), dependencyLag) {
		ins.unobserved[key] = true
		return
	}

	if resource == "" {
		// A restart does not end the incident, because the service may fail again before it is ready.
		in := ins.active(key)
		if in == nil || ins.isConfirmedReady(g, gs, node) {
			return
		}
		resource, cause = in.Args["resource"], in.Cause
	}

	f := newFinding(key, cause, "resource", resource)
	f.Muted = ins.snap.State.Maintenance.Covering(g.Name, resource, node) != nil || ins.isBeingDeployed(g.Name, node)
	f.CoveredBy = []incident.Key{
		groupKey(catalog.GroupDown, g.Name),
		groupKey(catalog.GroupImpaired, g.Name),
		groupKey(catalog.GroupUnreachable, g.Name),
		groupNodeKey(catalog.GroupFailedOver, g.Name, node),
		groupNodeKey(catalog.MoveRolledBack, g.Name, node),
		nodeKey(catalog.NodeDown, node),
		resourceKey(catalog.ResourceBlocked, g.Name, resource, node),
		resourceKey(catalog.ProbeNeverPassed, g.Name, resource, gs.Owner),
	}
	if cause.Code == catalog.NodeMissedMigration {
		f.CoveredBy = nil // The other alerts do not say that the group cannot fail over, or how to override that.
	}
	ins.add(f)
}

// failedStandbyResource returns the resource that keeps a node from being a standby, or the zero Message. A resource
// that is starting or was stopped recently does not count.
func (ins *inspector) failedStandbyResource(g *cluster.GroupPolicy, gs cluster.GroupState, node string,
	r *cluster.GroupReport) (resource string, cause catalog.Message) {
	// In a running deployment, a member has the previous version until its turn.
	if resource, cause := ins.snap.MissedMigration(g.Name, node); resource != "" && ins.snap.State.RunningDeployment() == nil {
		return resource, cause
	}

	for _, res := range g.Resources {
		if res.RunOn != cluster.RunOnEveryNode || gs.IsResourceOffline(res.Name, node) || g.IsOptional(res) {
			continue
		}
		rr := r.Resources[res.Name]
		var failed bool
		if rr.StoppedManually || rr.Ineligible != "" {
			failed = ins.hasPassed(rr.Since, absenceAlertDelay) // The service may be stopped or masked for a patch.
		} else {
			failed = rr.Assess() == cluster.Down || rr.Assess() == cluster.Impaired && (len(rr.FailedProbes) > 0 || !r.Ready)
		}
		if failed {
			return res.Name, scheduler.DescribeResource(res.Name, node, rr)
		}
	}
	if r.HasLocalObstacle() {
		obstacle := r.Ineligible
		return obstacle.Resource, catalog.New(catalog.CauseCannotStart, "resource", obstacle.Resource, "node", node).With(obstacle.Why)
	}
	return ins.snap.FailedCheck(g, node)
}

// inspectRedundancy finds a group that has no ready standby for a reason that no other incident explains.
func (ins *inspector) inspectRedundancy(g *cluster.GroupPolicy, gs cluster.GroupState, a cluster.Assessment) {
	key := groupKey(catalog.NoStandby, g.Name)
	if gs.Offline {
		return
	}
	if d := ins.snap.State.RunningDeployment(); d != nil && d.Group == g.Name {
		ins.keep(key) // Each member is out of service in turn. A deployment that does not end has an incident of its own.
		return
	}
	if gs.Phase != cluster.PhaseOwned || !a.Availability.IsAvailable() {
		// If the standby has taken over after all, the reason why it could not is outdated.
		isAboutOwner := func(reason catalog.Message) bool { return gs.Owner != "" && reason.Args["node"] == gs.Owner }
		if in := ins.active(key); in != nil && !slices.ContainsFunc(in.Cause.Details, isAboutOwner) {
			ins.keep(key)
		}
		return
	}
	var reasons []catalog.Message
	var failed []string
	for _, node := range ins.members {
		if node == gs.Owner || !g.IsPossibleOwner(node) {
			continue
		}
		if !ins.snap.IsReachable(node) {
			ins.keep(key) // The node is either paused briefly or about to be reported as down.
			continue
		}
		standby := ins.snap.Suitability(g, node)
		if standby.IsReady() {
			delete(ins.unobserved, key)
			return
		}
		if ins.isInPlannedTurn(node) {
			ins.keep(key)
			continue
		}
		isExplained := ins.isListed(groupNodeKey(catalog.StandbyFailed, g.Name, node)) ||
			ins.isListed(groupNodeKey(catalog.GroupFailedOver, g.Name, node)) || !ins.snap.Report(node, g.Name).Blocked.IsZero()
		const maxReasons = 3
		if !isExplained && len(reasons) < maxReasons {
			reasons = append(reasons, standby.Why)
		}
		if isExplained {
			failed = append(failed, node)
		}
	}
	if len(reasons) > 0 {
		ins.add(newFinding(key, catalog.New(catalog.CauseNoReadyStandby).With(reasons...)))
	} else if in := ins.active(key); in != nil && len(failed) > 0 {
		// A more specific incident takes over. The resolution must not read as if the group had a standby again.
		f := newFinding(key, in.Cause, "failed", failed)
		f.End = ins.snap.View.Wall
		ins.add(f)
	}
}

// keepCertificateIncidents keeps a stopped service from looking like a renewed certificate. The incident of a node on which
// the service does not run ends when the owner serves a valid certificate.
func (ins *inspector) keepCertificateIncidents(g *cluster.GroupPolicy, gs cluster.GroupState) {
	isAboutCertificate := func(c incident.Condition) bool {
		return c.Subject.Group == g.Name && (c.Code == catalog.ServiceCertificateExpires || c.Code == catalog.ServiceCertificateExpired)
	}
	for i := range ins.snap.State.Incidents.Open {
		in := &ins.snap.State.Incidents.Open[i]
		if !isAboutCertificate(in.Condition) || !slices.Contains(ins.members, in.Subject.Node) {
			continue
		}
		worksOn := func(node string) bool {
			return ins.snap.Report(node, g.Name).Resources[in.Subject.Resource].OverallHealth().Works()
		}
		isRenewed := worksOn(gs.Owner) && !slices.ContainsFunc(ins.snap.View.Nodes[gs.Owner].Report.Conditions, isAboutCertificate)
		if _, exists := g.Resource(in.Subject.Resource); exists && !worksOn(in.Subject.Node) && !isRenewed {
			ins.keep(in.Key())
		}
	}
}
