package reconcile

import (
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

const (
	// filteredVIPTimeout is how long a virtual IP stays assigned behind the closed filter after the lease has expired.
	// A node that was only paused and renews its lease within this time keeps its open connections.
	filteredVIPTimeout = time.Second
	// filterCheckInterval is how often the filter is verified during that time.
	filterCheckInterval = 100 * time.Millisecond
)

// PlanGroups returns what a node has to do so that its configured resources match the replicated state. It is
// level-triggered: it keeps no state, and plans an action for as long as the action is neither in progress nor done.
func PlanGroups(policy cluster.Policy, st cluster.State, local Local, now time.Time) Plan {
	plan := Plan{
		Released:     map[string]uint64{},
		announceable: map[string]bool{},
		Report: cluster.Report{
			Node:    local.Node,
			ID:      st.Nodes[local.Node].ID,
			Leaving: local.Leaving,
			Groups:  make(map[string]cluster.GroupReport, len(policy.Groups)),
		},
	}
	for _, group := range policy.Groups {
		state, ok := st.Groups[group.Name]
		if !ok {
			continue
		}
		p := groupPlanner{
			group:       group,
			state:       state,
			node:        st.Nodes[local.Node],
			maintenance: st.Maintenance,
			rolling:     st.Rolling,
			migration:   findMigrationHold(&st, group.Name, &local),
			local:       local,
			snapshots:   local.Resources[group.Name],
			now:         now,
			plan:        &plan,
		}
		p.planGroup()
	}
	return plan
}

// groupPlanner adds one group to a plan.
type groupPlanner struct {
	group       cluster.GroupPolicy
	state       cluster.GroupState
	node        cluster.NodeState
	maintenance cluster.Maintenances
	rolling     *cluster.RollingRun
	migration   migrationHold
	local       Local
	snapshots   map[string]Resource // by resource name
	now         time.Time

	// owns is true if the state assigns the group to this node and this process has not released the epoch.
	owns bool
	// mayAct is true if the node owns the group, has a valid lease, and knows that no previous owner still has one.
	mayAct bool
	// unleased is true if another node may start the group at any moment.
	unleased bool
	// filterClosed is true shortly after the lease has expired, if the filter is blocking the virtual IPs.
	filterClosed bool
	// hasInheritedLease is true while the previous agent's lease covers what runs here. This process does not know yet
	// whether the node still owns the group.
	hasInheritedLease bool
	// exclusiveFrom is when the previous owner's exclusive services have certainly stopped after a takeover.
	exclusiveFrom time.Time

	plan *Plan
	// nextActions holds, by resource, the wall-clock time of a delayed restart or kill, for the report.
	nextActions map[string]time.Time
}

func (p *groupPlanner) planGroup() {
	p.evaluateLease()
	for _, res := range p.group.Resources {
		p.planResource(res, p.snapshots[res.Name])
	}
	p.wakeForRemovedVIPs()
	if p.owns && !p.state.Offline && !p.isGroupOnline() {
		p.plan.OwnsUnavailable = true
	}
	if p.group.Announce.IsSet() {
		p.plan.announceable[p.group.Name] = p.mayAnnounce()
	}

	// The next owner starts as soon as the release is reported, so nothing may be left here (S1, S2).
	report := p.buildReport()
	//safeguard:promise-while-holding
	if p.isOwnerInPhase(cluster.PhaseReleasing) && !report.Holding {
		report.Released = p.state.Epoch
		p.plan.Released[p.group.Name] = p.state.Epoch
	}
	p.plan.Report.Groups[p.group.Name] = report
	p.planHolds(report)
}

// evaluateLease determines what the node may do with the group, and schedules a pass for when that changes.
func (p *groupPlanner) evaluateLease() {
	expiry, leased := p.local.Leased[p.group.Name]
	leaseValid := leased && expiry.After(p.now)
	clearedAt, cleared := p.local.Cleared[p.group.Name]
	takenOver := p.state.TakeoverIndex > 0

	//safeguard:promise-broken
	p.owns = p.isOwnerInPhase(cluster.PhaseOwned)
	//safeguard:act-after-lease
	//safeguard:act-beside-former
	p.mayAct = p.owns && leaseValid && (!takenOver || cleared)
	if p.mayAct && takenOver {
		p.exclusiveFrom = p.group.ExclusiveStoppedBy(clearedAt)
		p.wakeAt(p.exclusiveFrom)
	}

	// In a switchover the next owner waits for this node's report, so a valid lease leaves time for a graceful stop.
	releasing := p.isOwnerInPhase(cluster.PhaseReleasing) && leaseValid
	p.unleased = !p.mayAct && !releasing
	if !p.unleased {
		p.wakeAt(expiry)
	}

	justExpired := leased && !leaseValid && expiry.Add(filteredVIPTimeout).After(p.now)
	p.filterClosed = p.owns && p.local.FilterEnforced && justExpired
	if p.filterClosed {
		p.wakeAt(p.now.Add(filterCheckInterval))
	}

	p.hasInheritedLease = p.local.InheritedLease.After(p.now)
	p.wakeAt(p.local.InheritedLease)
}

// isOwnerInPhase reports whether the group is in the given phase on this node, in an epoch that is not released yet.
func (p *groupPlanner) isOwnerInPhase(phase cluster.Phase) bool {
	return p.state.Owner == p.local.Node && p.state.Phase == phase && p.local.Released[p.group.Name] < p.state.Epoch
}

// isGroupOnline reports whether every resource that the group needs is online here and is not hung.
func (p *groupPlanner) isGroupOnline() bool {
	for _, res := range p.group.Resources {
		takenOffline := p.state.IsResourceOffline(res.Name, p.local.Node) || p.state.OfflineResources[res.Name]
		if takenOffline || res.RestartAction == cluster.RestartNone {
			continue
		}
		if snap := p.snapshots[res.Name]; snap.State != cluster.StateOnline || snap.Health == cluster.HealthDead {
			return false
		}
	}
	return true
}

// isWanted reports whether the resource should be online on this node, regardless of its dependencies.
func (p *groupPlanner) isWanted(res cluster.ResourcePolicy) bool {
	if p.state.Offline || p.state.IsResourceOffline(res.Name, p.local.Node) {
		return false
	}
	if p.rolling.IsStoppedForPatch(p.state, res, p.local.Node) || p.migration.mustStop == res.Name {
		return false
	}
	if res.RunOn == cluster.RunOnEveryNode {
		// An owner that was removed from possible_owners keeps the resource until the group has moved.
		return p.node.Role == cluster.RoleMember && (p.group.IsPossibleOwner(p.local.Node) || p.owns)
	}
	return p.mayAct
}

// canExecute reports whether a wanted resource may be started or thawed now.
func (p *groupPlanner) canExecute(res cluster.ResourcePolicy, snap Resource) bool {
	//safeguard:start-beside-kill
	mayRunElsewhere := res.Exclusive && p.exclusiveFrom.After(p.now)
	hasDependencies := res.DependsOn.IsSatisfied(p.isOnline) || p.isBeingRestored(res, snap) || p.arrivesEarly(res)
	return snap.Action == "" && !mayRunElsewhere && p.migration.allowsStart(res.Name) && hasDependencies
}

func (p *groupPlanner) isInMaintenance(resource string) bool {
	return p.maintenance.Covering(p.group.Name, resource, p.local.Node) != nil
}

// planResource plans at most one action for a resource.
func (p *groupPlanner) planResource(res cluster.ResourcePolicy, snap Resource) {
	switch {
	case snap.Freeze.Active():
		p.planFrozen(res, snap)
	case p.local.Stale && res.RunOn == cluster.RunOnEveryNode:
		// A stale state must not start or stop anything. For owner-only resources the lease already ensures that.
	case p.isWanted(res):
		p.planWanted(res, snap)
	default:
		p.planUnwanted(res, snap)
	}
}

// planWanted starts or restarts a resource, or stops it because it has lost a dependency.
func (p *groupPlanner) planWanted(res cluster.ResourcePolicy, snap Resource) {
	switch snap.State {
	case cluster.StateOffline:
		if !snap.StoppedManually && snap.Ineligible == "" && p.canExecute(res, snap) {
			p.addAction(res, Action{Kind: ActStart, Reason: catalog.New(catalog.ActionWanted)})
		}
	case cluster.StateOnline, cluster.StateOnlinePending:
		lacksDependency := !res.DependsOn.IsSatisfied(p.mayBeOnline) && !p.outlastsDependencies(res)
		if lacksDependency && !p.hasRunningDependent(res) {
			p.stop(res, snap, catalog.New(catalog.ActionDependencyDown))
			return
		}
		if snap.RestartOrdered && snap.Ineligible == "" && !res.MonitorOnly && !p.isInMaintenance(res.Name) {
			p.stop(res, snap, catalog.New(catalog.ActionRestartUnhealthy).With(snap.Detail)) // A later pass starts it again.
		}
	case cluster.StateFailed:
		if !res.MonitorOnly && !p.isInMaintenance(res.Name) {
			p.planRestart(res, snap)
		}
	}
}

// planUnwanted takes a resource offline: gracefully while this node has a lease, and otherwise immediately.
func (p *groupPlanner) planUnwanted(res cluster.ResourcePolicy, snap Resource) {
	switch {
	case isStopped(snap):
	case p.mustStopWithoutStatus(res, snap):
		if !p.isInUse(res) {
			p.stop(res, snap, catalog.New(catalog.ActionUnwantedNoStatus))
		}
	//safeguard:unseen-outlives-lease
	case snap.State == cluster.StateInitializing && !p.mayHaveOutlivedLease(res):
		// Wait for the first status.
	//safeguard:inherited-ignored
	case res.RunOn == cluster.RunOnOwner && p.hasInheritedLease:
		// A restart of the agent must not interrupt the service (L3).
	case res.Address && p.filterClosed:
		// The address is unreachable, so it can safely wait for the next lease.
	case p.predatesCluster(res) && snap.State != cluster.StateFailed:
		if !p.state.IsNew() && !p.isInUse(res) {
			p.stop(res, snap, catalog.New(catalog.ActionPredatesCluster))
		}
	//safeguard:gentle-without-lease
	case p.unleased && requiresLease(res):
		p.freezeOrKill(res, snap)
	case snap.State == cluster.StateFailed:
		p.kill(res, snap, catalog.New(catalog.ActionUnwantedFailed))
	case snap.Action == ActStop && !res.Address:
		if isKilled := p.killIfRejected(res, snap); !isKilled {
			p.planSlowStop(res, snap)
		}
	case p.leavesLast(res) && p.mustStay(res):
	case !p.isInUse(res):
		p.stop(res, snap, catalog.New(catalog.ActionUnwanted))
	case res.Address && res.RunOn == cluster.RunOnOwner && snap.Action == "":
		// Remove the address out of order if needed: clients must not stay connected to a half-stopped service.
		if reason := p.describeBlockedDependent(res); !reason.IsZero() {
			p.addAction(res, Action{Kind: ActStop, Reason: reason, Step: cluster.StepAddress})
		}
	}
}

func isStopped(snap Resource) bool {
	switch snap.State {
	case cluster.StateOffline:
		return true
	case cluster.StateUnknown, cluster.StateFailed:
		return !snap.Running
	}
	return false
}

// mustStopWithoutStatus reports whether the owner has to stop a resource whose status queries have all failed. A
// switchover would otherwise wait forever without any alert. A stop that cannot be confirmed is reported, and fencing
// can resolve it.
func (p *groupPlanner) mustStopWithoutStatus(res cluster.ResourcePolicy, snap Resource) bool {
	statusFailed := snap.State == cluster.StateInitializing && !snap.Detail.IsZero()
	return statusFailed && !p.unleased && !p.isWanted(res)
}

// mayHaveOutlivedLease reports whether an exclusive service may still be running under a lease that has ended. The
// agent cannot wait for the first status then, because a busy system may deliver it too late (S2).
func (p *groupPlanner) mayHaveOutlivedLease(res cluster.ResourcePolicy) bool {
	if !p.unleased || !res.Exclusive {
		return false
	}
	// An agent forgets its predecessor's lease once it has its own, but the group may just have been taken over.
	//safeguard:taken-from-the-former-process
	takenFromThisNode := p.state.TakeoverIndex > 0 && p.node.TakeoverIndex > 0 && !p.predatesCluster(res)
	return takenFromThisNode || p.hadLease()
}

// hadLease reports whether this process or the previous one may have held a lease for the group.
func (p *groupPlanner) hadLease() bool {
	return p.local.Tenures[p.group.Name].Epoch > 0 || !p.local.InheritedLease.IsZero()
}

// predatesCluster reports whether a service that runs here must have been started before the cluster managed it,
// because this node has never owned its group. Such a service is stopped gracefully instead of being killed.
func (p *groupPlanner) predatesCluster(res cluster.ResourcePolicy) bool {
	// The previous agent may have started the service after this state, and it must then end with that lease (S2).
	//safeguard:former-start-is-foreign
	if p.local.Stale && !p.local.InheritedLease.IsZero() {
		return false
	}
	if res.RunOn != cluster.RunOnOwner || res.Address {
		return false
	}
	neverOwned := p.state.Epoch == p.state.InitialEpoch
	hasFirstOwner := p.state.Epoch == p.state.InitialEpoch+1 && p.state.Owner != ""
	return neverOwned || (hasFirstOwner && p.state.Owner != p.local.Node)
}

// planSlowStop handles a service that delays a switchover for longer than its kill timeout. It reports when the stop
// will time out, and kills the service if an administrator has requested that.
func (p *groupPlanner) planSlowStop(res cluster.ResourcePolicy, snap Resource) {
	if p.state.Phase != cluster.PhaseReleasing || p.state.Owner != p.local.Node {
		return
	}
	if budgetEnd := snap.Since.Add(res.KillTimeout); budgetEnd.After(p.now) {
		p.wakeAt(budgetEnd)
		return
	}
	p.reportNextAction(res, snap.SinceWall.Add(res.PendingTimeout))
	if p.state.Kill {
		p.kill(res, snap, catalog.New(catalog.ActionForced))
	}
}

// stop plans a graceful stop. The only action that a stop may interrupt is a start.
func (p *groupPlanner) stop(res cluster.ResourcePolicy, snap Resource, reason catalog.Message) {
	if snap.Action == "" || snap.Action == ActStart {
		skipsRequests := snap.RestartOrdered || p.state.Phase == cluster.PhaseReleasing && !p.isBlockingNewRequests()
		p.addAction(res, Action{Kind: ActStop, Reason: reason, SkipsRequests: skipsRequests})
	}
}

// kill plans a kill unless one is in progress.
func (p *groupPlanner) kill(res cluster.ResourcePolicy, snap Resource, reason catalog.Message) {
	if snap.Action != ActKill {
		p.addAction(res, Action{Kind: ActKill, Reason: reason})
	}
}

// addAction fills in the target and the epoch of an action and adds it to the plan.
func (p *groupPlanner) addAction(res cluster.ResourcePolicy, action Action) {
	action.Group = p.group.Name
	action.Resource = res.Name
	action.Epoch = p.state.Epoch
	p.plan.Actions = append(p.plan.Actions, action)
}

// reportNextAction lets administrators see the wall-clock time at which the resource will be restarted or killed.
func (p *groupPlanner) reportNextAction(res cluster.ResourcePolicy, at time.Time) {
	if p.nextActions == nil {
		p.nextActions = map[string]time.Time{}
	}
	p.nextActions[res.Name] = at
}

// wakeAt schedules another pass for the given time, unless that time has passed.
func (p *groupPlanner) wakeAt(at time.Time) { p.plan.wakeAt(at, p.now) }
