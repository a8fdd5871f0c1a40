package reconcile

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// Reconciler decides one pass of a node's reconcile loop, and holds everything that the loop remembers between passes.
// The agent, the simulator and the forecast all use it in the same way:
//
//  1. Call Configure if the configuration has changed.
//  2. For each of Instances, pass the result of View to its Machine, and set Instance.Observed.
//  3. Call Reconcile.
//  4. If Result.Repeat is set, close and open the listed instances and return to step 2.
//  5. Arm the supervisor for Result.Holding, and only then perform the actions of Result.Plan.
//  6. Start and kill announce commands so that they match Plan.Announcements, and start Plan.DependencyAttempts.
//  7. Keep new requests away from the services in Plan.Finishing, and from no others. Hold connections as Plan.Holds says.
//  8. Make the mirrored directories do what Plan.Mirrors says.
//
// A Reconciler lives as long as one agent process. It does no I/O, reads no clock and is not safe for concurrent use.
type Reconciler struct {
	node string

	pending    *Configuration // passed to Configure but not applied yet
	configured bool           // at least one configuration has been applied

	active   []*Instance // managed by PlanGroups; sorted by key
	retiring []*Instance // changed or removed by a configuration, and not confirmed stopped yet
	waiting  []*Instance // configured, but not opened until a retiring instance has stopped

	// These maps are keyed by group name.
	released map[string]uint64 // the latest epoch that this process has released
	tenures  map[string]Tenure
	meters   map[string]*outageMeter // for the groups that this node owns

	announcements map[string]*announceSchedule // by group, for the owned groups that have an announce command
	announceRuns  uint64                       // the latest AnnounceRun.ID

	dependencies       map[ExternalDependency]dependencySchedule
	dependencyAttempts uint64 // the latest DependencyAttempt.ID

	storedRequests map[string]storedRequest // by group
	failedStarts   map[string]bool          // see Local

	hasCaughtUp bool // an earlier pass had an up-to-date state
}

// Input is what a pass needs besides the observations of the instances. The fields that also exist in Local are
// described there.
type Input struct {
	State          cluster.State
	Stale          bool
	Leaving        bool
	Leased         map[string]time.Time
	Cleared        map[string]time.Time
	InheritedLease time.Time
	FilterEnforced bool
	Archives       map[string]cluster.ArchiveReport
	SavesSessions  map[string][]string
	Finishes       map[Key]FinishState
	Holds          map[Key]HoldState

	// UsesFilter is true if leases rely on the nftables filter. Unlike FilterEnforced, it stays true while the agent restores the
	// filter, after its own start or after a flush.
	UsesFilter bool
	// SavedTenures holds, by group, the tenures that earlier agent processes saved since the node booted.
	SavedTenures map[string]Tenure
	// Announcements holds, by group, the results of the runs that earlier plans have listed.
	Announcements map[string]AnnounceResult
	// DependencyResults holds the result of the latest attempt that has finished for each external dependency.
	DependencyResults map[ExternalDependency]DependencyResult
	// Mirrors holds, by path, the condition of each mirrored directory whose record the caller has tried to read.
	Mirrors map[string]cluster.DirectoryReport
	// BootID changes with each boot of the machine.
	BootID string
	// MemberReturns increases whenever another member is reachable again after its lease could have expired.
	MemberReturns uint64
	// LogWriteTime is how long this node's latest write to the Raft log took.
	LogWriteTime time.Duration
	// Wall is the wall-clock time. It appears in the report and affects no decision.
	Wall time.Time
}

// Result is the outcome of one call of Reconcile.
type Result struct {
	// Repeat is true if the set of instances has changed. The caller must carry out Renamed, Close and Open, in this
	// order, and call Reconcile again with fresh input. The other fields are empty: opening drivers takes time, and
	// actions must not rest on a lease that was read before that.
	Repeat  bool
	Renamed []Rename
	Close   []*Instance
	Open    []*Instance

	// Local is the view of the node from which Plan was made. It is valid until the next pass.
	Local Local
	Plan  Plan
	// Holding is true for each group that has an owner-only resource which runs here, may run here or is about to start.
	Holding map[string]bool
	// NewTenures holds the groups for which this process has just got its first lease of the current epoch. The caller
	// saves their tenures.
	NewTenures map[string]bool
}

// NewReconciler returns a Reconciler without any resources for the named node.
func NewReconciler(node string) *Reconciler {
	return &Reconciler{
		node:     node,
		released: map[string]uint64{},
		tenures:  map[string]Tenure{},
		meters:   map[string]*outageMeter{},

		storedRequests: map[string]storedRequest{},
		failedStarts:   map[string]bool{},
	}
}

// View returns what the replicated state says about an instance. It returns false for a retiring instance and while a
// configuration is pending, because the instance's name may then be missing from the state or mean another resource.
func (r *Reconciler) View(inst *Instance, st *cluster.State, stale bool) (ClusterView, bool) {
	if inst.IsRetiring() || r.pending != nil {
		return ClusterView{}, false
	}
	group, resource := inst.Key.Group, inst.Key.Resource
	gs := st.Groups[group]
	isOwner := gs.Owner == r.node
	var lastStart time.Duration
	if inst.Policy.RunOn == cluster.RunOnOwner && inst.Observed.Resource.State == cluster.StateOnlinePending {
		lastStart = st.LastStartDuration(group)
	}
	return ClusterView{
		NotOwner:       !isOwner,
		Unwanted:       !stale && (!isOwner || gs.IsResourceOffline(resource, r.node)),
		OnlineRequests: gs.OnlineRequestCount(resource, r.node),
		Proven:         gs.Proven[resource],
		TestFailure:    gs.InjectedFailureOn(resource, r.node),
		RestartOrder:   gs.RestartOrderFor(resource, r.node),
		Confirmation:   gs.ConfirmationRequest.Number,

		AwaitsDependency: r.awaitsDependency(inst, st) || r.mayAwaitBackend(inst),
		LacksDependency:  r.lacksDependency(inst),
		FailingTimeout:   failingTimeout(inst, st),
		InOutage:         isOwner && gs.Recovery.InOutage(),
		Backends:         r.assessBackends(inst),
		LastStart:        lastStart,
	}, true
}

// Reconcile decides one pass: which instances to replace after a configuration change, which actions to start, which
// epochs to release and what to report. now is the node's boot-time clock.
func (r *Reconciler) Reconcile(in Input, now time.Time) Result {
	result := r.replaceInstances(&in, now)
	if result.Repeat {
		return result
	}
	result.NewTenures = r.startTenures(&in, now)
	dependencies := r.planDependencyChecks(&in, now)
	result.Local = Local{
		Node:           r.node,
		Leaving:        in.Leaving,
		Leased:         in.Leased,
		Cleared:        in.Cleared,
		Resources:      r.snapshots(in.Wall),
		Released:       r.released,
		FilterEnforced: in.FilterEnforced,
		Tenures:        r.tenures,
		InheritedLease: in.InheritedLease,
		Stale:          in.Stale,
		Dependencies:   dependencies.reports,
		Archives:       in.Archives,
		SavesSessions:  in.SavesSessions,
		Finishes:       in.Finishes,
		Holds:          in.Holds,
		FailedStarts:   r.failedStarts,
	}
	r.noteFailedStarts(&in, result.Local.Resources)

	plan := PlanGroups(in.State.Policy, in.State, result.Local, now)
	r.stopRetiring(&plan, &in, now)
	r.finishRequests(&plan, &in, now)
	blockUntilHeld(&plan, &in)
	r.planMirrors(&plan, &in)
	r.confirmReleases(&plan)
	r.addWriteTimes(&plan.Report, in.LogWriteTime)
	dependencies.addTo(&plan, now)
	r.planAnnouncements(&in, &plan, now)
	r.measureOutages(&in, &result.Local, &plan.Report, now)
	for _, inst := range r.active {
		plan.wakeAt(inst.Observed.NextHealthChange, now)
		// After a failover, a standby postpones its restart with new settings for failoverSettleTime.
		if inst.deferred != nil {
			plan.wakeAt(inst.deferred.lastNeeded.Add(failoverSettleTime), now)
		}
	}
	result.Plan = plan
	result.Holding = r.heldGroups(&plan)
	return result
}

// startTenures records the epochs for which this process holds a lease for the first time, and returns their groups.
// If an earlier process held the same epoch, the node's tenure continues, so that a frozen service can be thawed.
func (r *Reconciler) startTenures(in *Input, now time.Time) map[string]bool {
	started := UpdateTenures(r.tenures, in.State, in.Leased, now)
	// order-free: each group has its own entry.
	for group := range started {
		tenure := r.tenures[group]
		if saved, ok := in.SavedTenures[group]; ok && saved.Epoch == tenure.Epoch {
			tenure.OnNode = saved.OnNode
			r.tenures[group] = tenure
		}
	}
	return started
}

// snapshots returns the state of each configured resource, by group and resource name.
func (r *Reconciler) snapshots(wall time.Time) map[string]map[string]Resource {
	groups := map[string]map[string]Resource{}
	add := func(key Key, snapshot Resource) {
		if groups[key.Group] == nil {
			groups[key.Group] = map[string]Resource{}
		}
		groups[key.Group][key.Resource] = snapshot
	}
	for _, inst := range r.active {
		snapshot := inst.Observed.Resource
		snapshot.Outdated = inst.deferred != nil
		snapshot.StaysWithGroup = inst.StaysWithGroup
		snapshot.HeldPorts = inst.HeldPorts
		add(inst.Key, snapshot)
	}
	// A waiting instance appears to be stopping, so that neither it nor its dependents are started.
	for _, inst := range r.waiting {
		if inst.waitingSince.IsZero() {
			inst.waitingSince = wall
		}
		add(inst.Key, Resource{
			State:     cluster.StateOfflinePending,
			Running:   true,
			SinceWall: inst.waitingSince,
			HeldPorts: inst.HeldPorts,
			Detail:    catalog.New(catalog.AwaitsPredecessor),
		})
	}
	return groups
}

// confirmReleases records the epochs that the plan releases. It withdraws the release of a group that still has
// leftovers on this node, because the next owner starts as soon as the release is reported (S1, S2).
func (r *Reconciler) confirmReleases(plan *Plan) {
	for _, group := range slices.Sorted(maps.Keys(plan.Released)) {
		//safeguard:promise-while-retiring
		if r.hasLeftovers(group) {
			report := plan.Report.Groups[group]
			report.Released = r.released[group]
			report.Holding = true
			plan.Report.Groups[group] = report
			delete(plan.Released, group)
			continue
		}
		r.released[group] = plan.Released[group]
	}
}

// hasLeftovers reports whether the group has something on this node that PlanGroups cannot see: a retiring instance,
// or a virtual IP that is offline but still assigned behind the closed filter.
func (r *Reconciler) hasLeftovers(group string) bool {
	return slices.ContainsFunc(r.Instances(), func(inst *Instance) bool {
		return inst.Key.Group == group && (inst.IsRetiring() || inst.Observed.Lingers)
	})
}

// heldGroups computes Result.Holding. The report covers neither new starts nor retiring instances.
func (r *Reconciler) heldGroups(plan *Plan) map[string]bool {
	held := make(map[string]bool, len(plan.Report.Groups))
	// order-free: the loop only fills a map.
	for group, report := range plan.Report.Groups {
		held[group] = report.Holding
	}
	for _, action := range plan.Actions {
		inst := r.Target(action)
		if action.Kind == ActStart && inst != nil && inst.Policy.RunOn == cluster.RunOnOwner {
			held[action.Group] = true
		}
	}
	for _, inst := range r.retiring {
		if inst.Policy.RunOn == cluster.RunOnOwner {
			held[inst.Key.Group] = true
		}
	}
	return held
}

// Target returns the instance on which an action is to be performed. It returns nil if the action is for a resource
// that has not been opened. The caller drops such an action.
func (r *Reconciler) Target(action Action) *Instance {
	if action.retiring != nil {
		return action.retiring
	}
	return r.findActive(Key{action.Group, action.Resource})
}

// ReleasedEpoch returns the latest epoch of the group that this process has released, or 0.
func (r *Reconciler) ReleasedEpoch(group string) uint64 { return r.released[group] }

// wakeAt makes sure that the next pass runs no later than at, unless that time has passed.
func (p *Plan) wakeAt(at, now time.Time) {
	if at.After(now) && (p.Wake.IsZero() || at.Before(p.Wake)) {
		p.Wake = at
	}
}
