package cluster

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/catalog"
	"hacluster/internal/incident"
)

// Report is a node's description of its own condition. It travels with the heartbeats and is not replicated.
type Report struct {
	Node    string `json:"node"`
	ID      string `json:"id"`
	Version string `json:"version"`
	// ConfigVersion is the version of the configuration that the node uses.
	ConfigVersion uint64 `json:"config,omitempty"`
	// DiskFailing means that the disk hangs or refuses writes, so the node stores no log entries.
	DiskFailing bool `json:"disk_failing,omitempty"`
	// SentDiskAlert means that the node has notified all receivers of that failure, so the leader need not.
	SentDiskAlert bool `json:"sent_disk_alert,omitempty"`
	// Retiring means that an owner-only resource of a previous configuration has not stopped yet.
	Retiring bool `json:"retiring,omitempty"`
	// Leaving means that the node is shutting down. With WaitsForStandby, it has time to wait for a ready standby.
	Leaving         bool `json:"leaving,omitempty"`
	WaitsForStandby bool `json:"waits_for_standby,omitempty"`

	Enforcement // embedded to keep the JSON flat

	Groups map[string]GroupReport `json:"groups,omitempty"`

	// Leaderless is set for a short time after a long period without a leader.
	Leaderless Leaderless `json:"leaderless,omitzero"`
	// Witness describes the use of the witness store, if the cluster has one.
	Witness WitnessReport `json:"witness,omitzero"`
	// Steps lists what has happened on the node and is not in the history yet.
	Steps []Step `json:"steps,omitempty"`

	// RecentlyBooted means that the machine booted less than group_wait_delay ago.
	RecentlyBooted bool   `json:"booted,omitempty"`
	BootID         string `json:"boot,omitempty"`

	// UnreachableNodes is the sorted list of nodes to which this node cannot connect, whether or not they are up.
	UnreachableNodes []string `json:"unreachable_nodes,omitempty"`
	// Outside holds, by group, what this node has found by checking the group over the network. See Verify.
	Outside map[string][]Observation `json:"outside,omitempty"`
	// Pauses lists the pauses of other nodes that this node has observed.
	Pauses []Pause `json:"pauses,omitempty"`
	// Conditions lists what is wrong on this node now. The leader turns them into incidents. No placement decision
	// depends on them.
	Conditions []incident.Condition `json:"conditions,omitempty"`
	// SentQuorumAlert means that the node has notified the receivers that it lost quorum, and has not yet notified them
	// of the end. The leader then sends no second alert for the same outage.
	SentQuorumAlert bool `json:"sent_quorum_alert,omitempty"`
}

// Enforcement describes how a node enforces the expiry of its lease.
type Enforcement struct {
	// HasFilter means that the nftables filter works on the node. Otherwise NoFilterReason explains why it does not.
	HasFilter      bool   `json:"has_filter,omitempty"`
	NoFilterReason string `json:"no_filter_reason,omitempty"`
	// Bound is the longer lease that a node without the filter uses, so that address lifetimes can enforce it. It is
	// 0 if the node uses the cluster's timing.
	Bound time.Duration `json:"bound_ns,omitempty"`
	// UnsafeReason, if set, explains why an exclusive resource could keep running after the lease has expired.
	UnsafeReason string `json:"unsafe_reason,omitempty"`
	// Layers names the enforcing mechanisms, for display.
	Layers string `json:"layers,omitempty"`
}

// ExpiresInTime reports whether the node gives up its VIPs in time in a cluster whose timing relies on the filter.
func (e Enforcement) ExpiresInTime() bool { return e.HasFilter || e.Bound > 0 }

// Leaderless is a period in which a node knew no leader, and which was long enough for leases to expire. The times come
// from the node's wall clock and are used for reporting only.
type Leaderless struct {
	Since    time.Time `json:"since,omitzero"`
	Until    time.Time `json:"until,omitzero"`
	Rebooted bool      `json:"rebooted,omitempty"` // whether the machine booted during the period
}

// Fault classifies what is wrong with a group on its owner or on a standby.
type Fault string

const (
	FaultNone Fault = ""
	// FaultUnhealthy means that a resource runs but fails its probes. See ResourceReport.RestartDue.
	FaultUnhealthy Fault = "unhealthy"
	// FaultFailing means that a resource has failed and may still be restarted.
	FaultFailing Fault = "failing"
	// FaultIneligible means that a known external cause prevents a resource from running. The resource starts
	// automatically when the cause is gone.
	FaultIneligible Fault = "ineligible"
	// FaultGivenUp means that restart_threshold restarts within restart_period did not help.
	FaultGivenUp Fault = "restart-limit"
)

// SteadyAfter is how long a group must be online before its earlier failures no longer count.
const SteadyAfter = 10 * time.Second

// GroupReport is the part of a Report that describes one group.
type GroupReport struct {
	// Holding means that at least one owner-only resource is not verified to be offline on the node.
	Holding bool `json:"holding,omitempty"`
	// Released is the latest epoch for which the node holds nothing and will never act again.
	Released uint64 `json:"released,omitempty"`
	// Ready means that all wanted hot standby resources are online and healthy, or that there are none.
	Ready bool `json:"ready,omitempty"`
	// Steady means that all resources that should run on the node have been online for SteadyAfter.
	Steady bool `json:"steady,omitempty"`

	// Fault is what is wrong with the group on the node.
	Fault Fault `json:"fault,omitempty"`
	// FaultyHotResource names a hot standby resource with a fault, which a move to a ready standby would resolve.
	FaultyHotResource string `json:"faulty_hot_resource,omitempty"`
	// Resource names the resource that causes Fault.
	Resource string `json:"resource,omitempty"`
	// Cause is the cause that all failed resources have in common.
	Cause    Cause             `json:"cause,omitempty"`
	Evidence []catalog.Message `json:"evidence,omitempty"`

	// StoppedManually names a resource that an administrator keeps offline on this node only. With Restarting, the
	// resource is about to run again.
	StoppedManually string `json:"stopped_manually,omitempty"`
	Restarting      bool   `json:"restarting,omitempty"`
	// Blocked describes a stop that cannot be verified and needs an administrator.
	Blocked Obstacle `json:"blocked,omitzero"`
	// Ineligible explains why an owner-only resource could not start on the node now.
	Ineligible Obstacle `json:"ineligible,omitzero"`
	// VIPInUse means that the only reason for Ineligible is that another machine, such as the owner, has the VIP.
	VIPInUse bool `json:"vip_in_use,omitempty"`
	// FailedCheck explains why a resource would probably not work on the node. Unlike Ineligible, it may be mistaken.
	FailedCheck Obstacle `json:"failed_check,omitzero"`
	// Fingerprint changes with the files and the settings of the cold services. It is empty unless they are stopped.
	Fingerprint string `json:"fingerprint,omitempty"`

	// StaleConfig means that a resource still runs with the settings of a previous configuration.
	StaleConfig bool `json:"stale_config,omitempty"`
	// VIPNotHeld means that the node owns the group but has not held one of its VIPs recently.
	VIPNotHeld bool                      `json:"vip_not_held,omitempty"`
	Resources  map[string]ResourceReport `json:"resources,omitempty"`
	// Proven is like GroupState.Proven. It is reported only for resources for which the state lacks a mark.
	Proven map[string][]string `json:"proven,omitempty"`
	// Links describes, by address resource, how other nodes reach this node on the VIP's network. It is set only if
	// the node can forward connections.
	Links map[string]string `json:"links,omitempty"`
	// Drain describes the connections that finish on the node after the group has moved away.
	Drain *DrainReport `json:"drain,omitempty"`
	// Announce is set by the owner of a group that has an announce command.
	Announce AnnounceReport `json:"announce,omitzero"`
	// Outages lists the latest periods of this epoch in which the group was down on its owner, oldest first.
	Outages []Outage `json:"outages,omitempty"`
	// Phases is the node's measurement of the latest change of owner, for display.
	Phases NodeDurations `json:"phases,omitzero"`
}

// HasLocalObstacle reports whether the node could not run the group even if its VIP were free, for example because a
// cable is unplugged or the unit of a cold standby is masked.
func (r GroupReport) HasLocalObstacle() bool { return !r.Ineligible.IsZero() && !r.VIPInUse }

// An Obstacle is a problem with one resource that keeps a node from running or releasing the resource's group.
type Obstacle struct {
	Resource string          `json:"resource"`
	Why      catalog.Message `json:"why"`
}

// IsZero reports whether there is no obstacle.
func (o Obstacle) IsZero() bool { return o.Resource == "" }

func (o Obstacle) String() string { return o.Resource + ": " + o.Why.String() }

func (o Obstacle) equal(p Obstacle) bool { return o.Resource == p.Resource && o.Why.Equal(p.Why) }

// ResourceState is the state of a resource on one node. The names follow Windows Server Failover Clustering (WSFC).
type ResourceState string

const (
	StateUnknown        ResourceState = "unknown"
	StateInitializing   ResourceState = "initializing"
	StateOffline        ResourceState = "offline"
	StateOnlinePending  ResourceState = "online-pending"
	StateOnline         ResourceState = "online"
	StateOfflinePending ResourceState = "offline-pending"
	StateFailed         ResourceState = "failed"
	// StateFrozen is an exclusive service whose lease has expired. Its processes exist but execute nothing.
	StateFrozen ResourceState = "frozen"
)

// The values of ResourceReport.Health on which decisions depend. Package health produces them.
const (
	HealthUnknown   = "unknown"   // The probes have no result.
	HealthStarting  = "starting"  // The service has not responded yet and still has time to start.
	HealthHealthy   = "healthy"   // The probes pass without a warning.
	HealthFailing   = "failing"   // The latest check failed, but the failure threshold is not reached.
	HealthHung      = "hung"      // The service does not respond.
	HealthUnhealthy = "unhealthy" // The service responds, but too late or incorrectly.
)

// ResourceReport describes one resource on one node. Its times come from that node's wall clock and are for display.
type ResourceReport struct {
	State  ResourceState `json:"state"`
	Health string        `json:"health,omitempty"`
	// WrongResponse means that the resource is unhealthy because of incorrect responses, not only slow ones.
	WrongResponse bool            `json:"wrong_response,omitempty"`
	Detail        catalog.Message `json:"detail,omitzero"`
	Since         time.Time       `json:"since,omitzero"`
	// Finding is a preliminary diagnosis of a service that fails its probes. The complete one follows as a
	// StepHangDiagnostics.
	Finding string `json:"finding,omitempty"`
	// Unproven means that the only probes that fail have never passed on any node, so they may be misconfigured.
	Unproven bool `json:"unproven,omitempty"`
	// Recovering means that the latest checks have passed, but not yet often enough to change Health.
	Recovering bool `json:"recovering,omitempty"`
	// StartFailing means that the service still has time to start, but its probes already show that it does not work.
	StartFailing bool `json:"start_failing,omitempty"`
	// NeverWorked means that the service has responded with errors ever since its start, as after a failed deployment.
	NeverWorked bool `json:"never_worked,omitempty"`
	// RestartDue means that the service has responded with errors for so long that it needs a restart.
	RestartDue bool `json:"restart_due,omitempty"`
	// StartFailed means that the service has failed, or fails its probes, and has not worked since it was started.
	StartFailed bool `json:"start_failed,omitempty"`
	// StoppedManually means that the resource was stopped with the operating system's tools.
	StoppedManually bool `json:"stopped_manually,omitempty"`
	// Next is when a resource in backoff will be restarted, or when a stopping resource will be killed.
	Next time.Time `json:"next,omitzero"`
	// Restarts counts the restarts within restart_period, as of the last check.
	Restarts int `json:"restarts,omitempty"`
	// RestartSuppressed means that the resource has failed and maintenance mode prevents its restart.
	RestartSuppressed bool `json:"restart_suppressed,omitempty"`
	// MayStillRun means that the resource has failed and is not verified to have stopped.
	MayStillRun bool `json:"may_still_run,omitempty"`
	// Ineligible explains why a hot standby resource is not started.
	Ineligible string `json:"ineligible,omitempty"`
}

// IsHealthy reports whether the resource is online, and has no probes or passes them without a warning.
func (r ResourceReport) IsHealthy() bool {
	return r.State == StateOnline && (r.Health == "" || r.Health == HealthHealthy)
}

// Equal reports whether two reports have the same content. It is written out because it runs in every round: with a
// hundred groups, reflect.DeepEqual was the largest consumer of CPU time on an idle node.
func (r Report) Equal(o Report) bool {
	return r.Node == o.Node &&
		r.ID == o.ID &&
		r.Version == o.Version &&
		r.ConfigVersion == o.ConfigVersion &&
		r.DiskFailing == o.DiskFailing &&
		r.SentDiskAlert == o.SentDiskAlert &&
		r.Retiring == o.Retiring &&
		r.Leaving == o.Leaving &&
		r.WaitsForStandby == o.WaitsForStandby &&
		r.Enforcement == o.Enforcement &&
		r.Leaderless == o.Leaderless &&
		r.Witness == o.Witness &&
		r.RecentlyBooted == o.RecentlyBooted &&
		r.BootID == o.BootID &&
		slices.EqualFunc(r.Steps, o.Steps, Step.Equal) &&
		slices.Equal(r.UnreachableNodes, o.UnreachableNodes) &&
		slices.Equal(r.Pauses, o.Pauses) &&
		slices.EqualFunc(r.Conditions, o.Conditions, incident.Condition.Equal) &&
		r.SentQuorumAlert == o.SentQuorumAlert &&
		maps.EqualFunc(r.Outside, o.Outside, slices.Equal) &&
		maps.EqualFunc(r.Groups, o.Groups, GroupReport.equal)
}

func (r GroupReport) equal(o GroupReport) bool {
	return r.Holding == o.Holding &&
		r.Released == o.Released &&
		r.Ready == o.Ready &&
		r.Steady == o.Steady &&
		r.Fault == o.Fault &&
		r.FaultyHotResource == o.FaultyHotResource &&
		r.Resource == o.Resource &&
		r.Cause == o.Cause &&
		r.StoppedManually == o.StoppedManually &&
		r.Restarting == o.Restarting &&
		r.Blocked.equal(o.Blocked) &&
		r.Ineligible.equal(o.Ineligible) &&
		r.FailedCheck.equal(o.FailedCheck) &&
		r.Fingerprint == o.Fingerprint &&
		r.VIPInUse == o.VIPInUse &&
		r.StaleConfig == o.StaleConfig &&
		r.VIPNotHeld == o.VIPNotHeld &&
		r.Phases == o.Phases &&
		r.Announce.equal(o.Announce) &&
		slices.EqualFunc(r.Outages, o.Outages, Outage.equal) &&
		slices.EqualFunc(r.Evidence, o.Evidence, catalog.Message.Equal) &&
		maps.EqualFunc(r.Resources, o.Resources, ResourceReport.Equal) &&
		maps.EqualFunc(r.Proven, o.Proven, slices.Equal) &&
		maps.Equal(r.Links, o.Links) &&
		equalDrainReports(r.Drain, o.Drain)
}

// Equal reports whether two reports have the same content.
func (r ResourceReport) Equal(o ResourceReport) bool {
	return r.State == o.State &&
		r.Health == o.Health &&
		r.WrongResponse == o.WrongResponse &&
		r.Detail.Equal(o.Detail) &&
		r.Since.Equal(o.Since) &&
		r.Finding == o.Finding &&
		r.Unproven == o.Unproven &&
		r.StoppedManually == o.StoppedManually &&
		r.Next.Equal(o.Next) &&
		r.Restarts == o.Restarts &&
		r.RestartSuppressed == o.RestartSuppressed &&
		r.MayStillRun == o.MayStillRun &&
		r.Ineligible == o.Ineligible &&
		r.NeverWorked == o.NeverWorked &&
		r.RestartDue == o.RestartDue &&
		r.StartFailed == o.StartFailed &&
		r.Recovering == o.Recovering &&
		r.StartFailing == o.StartFailing
}

func equalDrainReports(a, b *DrainReport) bool {
	if a == nil || b == nil {
		return a == b
	}
	return *a == *b
}
