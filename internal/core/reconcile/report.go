package reconcile

import (
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// RecentlyHeldPeriod is how long after its last use a virtual IP counts as free without duplicate address detection.
const RecentlyHeldPeriod = time.Minute

// buildReport returns the group's report for the leader. It must run after the actions have been planned.
func (p *groupPlanner) buildReport() cluster.GroupReport {
	report := cluster.GroupReport{
		Released:     p.local.Released[p.group.Name],
		Resources:    map[string]cluster.ResourceReport{},
		Ready:        p.isStandbyReady(),
		Dependencies: p.local.Dependencies[p.group.Name],
		Archives:     p.local.Archives[p.group.Name],
	}
	for _, res := range p.group.Resources {
		snap := p.snapshots[res.Name]
		report.Resources[res.Name] = p.resourceReport(res, snap)
		report.Holding = report.Holding || isHeld(res, snap)
		report.StaleConfig = report.StaleConfig || snap.Outdated
		report.VIPNotHeld = report.VIPNotHeld || p.needsConflictCheck(res, snap)
		if p.state.LacksProven(res.Name, snap.Proven) {
			if report.Proven == nil {
				report.Proven = map[string][]string{}
			}
			report.Proven[res.Name] = snap.Proven
		}
		p.reportObstacles(&report, res, snap)
	}
	if p.owns {
		report.Epoch = p.state.Epoch
	}
	if order := p.state.RestartOrder; order.Node == p.local.Node {
		report.RestartOrder = order.Number
	}
	report.Confirmation = p.buildConfirmation()
	p.reportSteady(&report)
	p.reportReadiness(&report)
	return report
}

// isHeld reports whether an owner-only resource may be present on this node, which prevents the release of its group.
func isHeld(res cluster.ResourcePolicy, snap Resource) bool {
	if res.RunOn != cluster.RunOnOwner {
		return false
	}
	//safeguard:promise-during-start
	if snap.Running || snap.Action != "" {
		return true
	}
	return snap.State != cluster.StateOffline && snap.State != cluster.StateFailed
}

// isStandbyReady reports whether all required resources that run on every node are ready for clients here.
func (p *groupPlanner) isStandbyReady() bool {
	for _, res := range p.group.Resources {
		if res.RunOn != cluster.RunOnEveryNode || p.state.OfflineResources[res.Name] || p.group.IsOptional(res) {
			continue
		}
		if snap := p.snapshots[res.Name]; snap.State != cluster.StateOnline || !snap.Ready {
			return false
		}
	}
	return true
}

func (p *groupPlanner) resourceReport(res cluster.ResourcePolicy, snap Resource) cluster.ResourceReport {
	report := cluster.ResourceReport{
		State:         snap.State,
		Health:        snap.Health,
		Detail:        snap.Detail,
		Finding:       snap.Finding,
		Symptom:       snap.Symptom,
		Doubt:         snap.Doubt,
		FailedProbes:  snap.FailedProbes,
		SuspectProbes: snap.SuspectProbes,
		SessionError:  snap.SessionError,
		FailedParts:   snap.FailedParts,
		Redeploying:   snap.Redeploying,

		AwaitedDependency:  snap.AwaitedDependency,
		ApplicationMissing: snap.ApplicationMissing,
		Deploying:          snap.Deploying,
		OverdueAfter:       snap.OverdueAfter,
		HasNewApplication:  snap.HasNewApplication,
		LostApplications:   snap.LostApplications,
		FailsToDecrypt:     snap.FailsToDecrypt,
		CertificateExpiry:  snap.CertificateExpiry,

		HasWorked:       snap.HasWorked,
		StoppedManually: snap.StoppedManually,
		Since:           snap.SinceWall,
		Next:            p.nextActions[res.Name],
		Restarts:        p.countRecentRestarts(res, snap),

		UnconfirmedProbes:   snap.UnconfirmedProbes,
		FailsSinceStart:     snap.FailsSinceStart,
		RestartedExternally: snap.RestartedExternally,
	}
	switch snap.State {
	case cluster.StateFailed, cluster.StateOffline, cluster.StateInitializing:
		if p.isWanted(res) {
			report.Ineligible = snap.Ineligible
			report.Restart = p.restartStatus(res, snap)
		}
		report.MayStillRun = snap.State == cluster.StateFailed && !res.MonitorOnly && (snap.Running || snap.Action != "")
	}
	if !snap.MayMigrateUntil.IsZero() {
		report.MayMigrateUntil = snap.SinceWall.Add(snap.MayMigrateUntil.Sub(snap.Since))
	}
	if !snap.WaitsUntil.IsZero() {
		report.WaitsUntil = snap.SinceWall.Add(snap.WaitsUntil.Sub(snap.Since))
	}
	if p.state.Recovery.Trial.From == p.local.Node {
		for _, name := range snap.Deployed {
			report.DeployedApplications = append(report.DeployedApplications, catalog.ValidText(name))
		}
	}
	if p.isUnmanagedOnStandby(snap) {
		report.Detail = catalog.Quote(snap.Unmanaged)
	}
	return report
}

// reportObstacles adds the reasons why a resource keeps the group from running on this node.
func (p *groupPlanner) reportObstacles(report *cluster.GroupReport, res cluster.ResourcePolicy, snap Resource) {
	if report.StoppedManually == "" && p.isStoppedByAdmin(res, snap) {
		report.StoppedManually = res.Name
		report.Restarting = snap.Restarting || p.state.ManualRestart.IsStopping(res.Name, p.local.Node)
	}
	if !snap.Blocked.IsZero() && snap.Running { // A resource that has exited in the meantime blocks nothing.
		report.Blocked = cluster.Obstacle{Resource: res.Name, Why: snap.Blocked}
	}
	//safeguard:unmanaged-standby-ready
	if p.isUnmanagedOnStandby(snap) {
		report.Blocked = cluster.Obstacle{Resource: res.Name, Why: catalog.Quote(snap.Unmanaged)}
	}
	requiredOnOwner := res.RunOn == cluster.RunOnOwner && res.RestartAction != cluster.RestartNone
	if requiredOnOwner && snap.Ineligible != "" && report.Ineligible.IsZero() {
		report.Ineligible = cluster.Obstacle{Resource: res.Name, Why: catalog.Quote(snap.Ineligible)}
		report.VIPInUse = snap.AddressConflict
	}
	if !snap.PortTaken.IsZero() && p.isStandby() {
		report.Ineligible, report.VIPInUse = cluster.Obstacle{Resource: res.Name, Why: snap.PortTaken}, false
	}
}

// isStoppedByAdmin reports whether an administrator keeps a resource that the group needs offline on this node only.
func (p *groupPlanner) isStoppedByAdmin(res cluster.ResourcePolicy, snap Resource) bool {
	if !p.state.Needs(p.group, res) {
		return false
	}
	if p.state.IsResourceOffline(res.Name, p.local.Node) {
		return true
	}
	return snap.StoppedManually && (p.owns || res.RunOn == cluster.RunOnEveryNode)
}

// isUnmanagedOnStandby reports whether this node is a standby on which an exclusive service runs outside the cluster's
// control.
func (p *groupPlanner) isUnmanagedOnStandby(snap Resource) bool {
	return snap.Unmanaged != "" && p.isStandby()
}

// isStandby reports whether this node may own the group, but does not.
func (p *groupPlanner) isStandby() bool {
	return p.state.Owner != p.local.Node && p.group.IsPossibleOwner(p.local.Node)
}

// needsConflictCheck reports whether the next owner must probe the network before it uses a virtual IP (RFC 5227). That
// is the case if this node owns the group but has not held the address recently, or has seen another machine use it.
func (p *groupPlanner) needsConflictCheck(res cluster.ResourcePolicy, snap Resource) bool {
	if !res.Address || p.state.Owner != p.local.Node || p.state.OfflineResources[res.Name] {
		return false
	}
	switch snap.State {
	case cluster.StateOnline, cluster.StateInitializing, cluster.StateUnknown:
		return false
	}
	return snap.AddressConflict || p.now.Sub(snap.LastHeld) > RecentlyHeldPeriod
}

// reportSteady sets report.Steady if all wanted resources of an owned group have been online for cluster.SteadyAfter.
// Otherwise it schedules a pass for when they may have been.
func (p *groupPlanner) reportSteady(report *cluster.GroupReport) {
	if !p.owns {
		return
	}
	report.Steady = true
	for _, res := range p.group.Resources {
		if !p.isWanted(res) || !p.group.IsWantedOnline(p.state, res.Name) || res.RestartAction == cluster.RestartNone {
			continue
		}
		snap := p.snapshots[res.Name]
		steadyAt := snap.Since.Add(cluster.SteadyAfter)
		if snap.State != cluster.StateOnline || steadyAt.After(p.now) {
			report.Steady = false
			p.wakeAt(steadyAt)
		}
	}
}

// restartStatus returns what this node does about a wanted resource that is not running. It schedules a pass for when
// time alone changes that.
func (p *groupPlanner) restartStatus(res cluster.ResourcePolicy, snap Resource) cluster.RestartStatus {
	if snap.State != cluster.StateFailed {
		if snap.Ineligible != "" && snap.State == cluster.StateOffline && snap.Action == "" {
			return cluster.RestartIneligible
		}
		return ""
	}
	p.wakeWhenRestartExpires(res, snap)

	// A brief loss of an interface is no reason to start the service on another node.
	graceEnd := snap.FailedAt.Add(res.RestartDelay)
	switch hold := p.dependencyHold(res, snap); {
	case p.isInMaintenance(res.Name):
		return cluster.RestartSuppressed
	case snap.Ineligible != "" && graceEnd.After(p.now):
		p.wakeAt(graceEnd)
	case snap.Ineligible != "":
		return cluster.RestartIneligible
	case hold != "":
		return hold
	case !p.isRestartAllowed(res, snap):
		return cluster.RestartExhausted
	}
	return cluster.RestartPending
}
