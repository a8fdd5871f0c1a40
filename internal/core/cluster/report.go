package cluster

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

// Report is a node's description of its own condition. It travels with the heartbeats and is not replicated.
type Report struct {
	Node    string `json:"node"`
	ID      string `json:"id"`
	Version string `json:"version"`
	// Format is the highest format of the Raft log that the node can read.
	Format Format `json:"format,omitempty"`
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
	// Rebooting means that the machine of a leaving node starts again by itself.
	Rebooting bool `json:"rebooting,omitempty"`

	// Abilities is empty for a witness.
	Abilities Abilities `json:"abilities,omitempty"`
	// Bound is the longer lease that a node without the filter uses, so that address lifetimes can enforce it. It is
	// 0 if the node uses the cluster's timing.
	Bound time.Duration `json:"bound_ns,omitempty"`
	// Layers names the mechanisms that enforce the lease, for display.
	Layers string `json:"layers,omitempty"`

	Groups  map[string]GroupReport `json:"groups,omitempty"`
	Install InstallReport          `json:"install,omitzero"`
	Patch   PatchReport            `json:"patch,omitzero"`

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
	// LinkLosses lists the latest periods in which a link of this node had no carrier.
	LinkLosses []Pause `json:"link_losses,omitempty"`
	// Conditions lists what is wrong on this node now. The leader turns them into incidents. No placement decision
	// depends on them.
	Conditions []incident.Condition `json:"conditions,omitempty"`
	// SentQuorumAlert means that the node has notified the receivers that it lost quorum, and has not yet notified them
	// of the end. The leader then sends no second alert for the same outage.
	SentQuorumAlert bool `json:"sent_quorum_alert,omitempty"`
}

// ExpiresInTime reports whether the node gives up its VIPs in time in a cluster whose timing relies on the filter.
func (r Report) ExpiresInTime() bool { return r.Abilities.Has(AbilityFilter) || r.Bound > 0 }

// Leaderless is a period in which a node knew no leader, and which was long enough for leases to expire. The times come
// from the node's wall clock and are used for reporting only.
type Leaderless struct {
	Since    time.Time `json:"since,omitzero"`
	Until    time.Time `json:"until,omitzero"`
	Rebooted bool      `json:"rebooted,omitempty"` // whether the machine booted during the period
}

// SteadyAfter is how long a group must be online before its earlier failures no longer count.
const SteadyAfter = 10 * time.Second

// GroupReport is the part of a Report that describes one group.
type GroupReport struct {
	// Holding means that at least one owner-only resource is not verified to be offline on the node.
	Holding bool `json:"holding,omitempty"`
	// Released is the latest epoch for which the node holds nothing and will never act again.
	Released uint64 `json:"released,omitempty"`
	// Ready means that all wanted hot standby resources are online and work, or that there are none. While their
	// probes have no result, the last one counts.
	Ready bool `json:"ready,omitempty"`
	// Steady means that all resources that should run on the node have been online for SteadyAfter.
	Steady bool `json:"steady,omitempty"`

	// Epoch and RestartOrder show which decisions the report reflects. Epoch is set by the owner, and RestartOrder by the
	// node that the group's latest order names.
	Epoch        uint64           `json:"epoch,omitempty"`
	RestartOrder uint64           `json:"restart_order,omitempty"`
	Dependencies DependencyReport `json:"dependencies,omitzero"`
	Confirmation Confirmation     `json:"confirmation,omitzero"`
	// Files is zero if the group has no compared files.
	Files    FileReport    `json:"files,omitzero"`
	Archives ArchiveReport `json:"archives,omitzero"`
	// Mirror is zero if the group has no mirrored directories.
	Mirror MirrorReport `json:"mirror,omitzero"`
	// HasNewClients means that machines outside the cluster have recently connected to a virtual IP on the owner.
	HasNewClients bool `json:"has_new_clients,omitempty"`
	// Held counts the connections that wait on the node, and those that have waited since its agent started.
	Held HeldConnections `json:"held,omitzero"`
	// Sessions follows from the configuration of the group's Tomcats on this node.
	Sessions Sessions `json:"sessions,omitempty"`
	// SessionsLost explains why the owner has started Tomcat in this epoch without the sessions that were saved.
	SessionsLost string `json:"sessions_lost,omitempty"`
	// SessionsNeedSelftest means that saved sessions would move if `had selftest` had passed on this Windows node.
	SessionsNeedSelftest bool `json:"sessions_need_selftest,omitempty"`
	// Absence is set while a Tomcat on this standby may lack replicated sessions.
	Absence Absence `json:"absence,omitzero"`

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
	// Move is the node's measurement of the latest move to it, for display.
	Move MeasuredMove `json:"move,omitzero"`
}

// DependencyReport is a member's result for the external dependencies of a group. Every possible owner connects to each
// dependency once whenever Recovery.DependencyCheck has a new value other than zero. It tries again every 5 seconds for
// as long as it cannot connect, also after the outage. The owner also checks every 15 seconds without a request.
type DependencyReport struct {
	// Check is the latest Recovery.DependencyCheck after which the member has tried every dependency.
	Check time.Time `json:"check,omitzero"`
	// Unreachable is the sorted list of the dependencies for which the latest attempt failed, as HOST:PORT or as the
	// path of a shared directory.
	Unreachable []string `json:"unreachable,omitempty"`
	// Expired lists the addresses among them that have been unreachable for SharedCauseWait. The service may have long
	// been using another server, so they no longer explain a failure.
	Expired []string `json:"expired,omitempty"`
	// ExpiresAt is when the last of the addresses expires or has expired. It is on the member's wall clock, and is for display.
	ExpiresAt time.Time `json:"expires_at,omitzero"`
}

// SharedCauseWait is how long a cause outside the owner holds back the recovery of a failing service. It is Tomcat's default
// session timeout, after which there are no sessions left to protect.
const SharedCauseWait = 30 * time.Minute

// MayExplainFailure reports whether a dependency is unreachable and has not expired.
func (r DependencyReport) MayExplainFailure() bool { return len(r.Unreachable) > len(r.Expired) }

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

// ResourceReport describes one resource on one node. Its times come from that node's wall clock and are for display.
type ResourceReport struct {
	State ResourceState `json:"state"`
	// Health is empty unless the resource is running and has probes. See OverallHealth.
	Health  Health  `json:"health,omitempty"`
	Symptom Symptom `json:"symptom,omitempty"`
	Doubt   Doubt   `json:"doubt,omitempty"`
	// FailedProbes lists the deciding probes that are down and have not passed their latest check. SuspectProbes lists the
	// other deciding probes whose latest check has failed or is overdue. Both are sorted.
	FailedProbes  []string `json:"failed_probes,omitempty"`
	SuspectProbes []string `json:"suspect_probes,omitempty"`
	// UnconfirmedProbes lists the probes of an online resource that are down or have not passed since its start, including
	// those that only alert. It omits probes that have never passed on any node.
	UnconfirmedProbes []string `json:"unconfirmed_probes,omitempty"`
	// FailedParts describes the web applications and connectors of a running Tomcat that have failed to start, whether or
	// not a probe requests them. A key is the name of an application, or a port such as ":8443".
	FailedParts map[string]string `json:"failed_parts,omitempty"`
	// LostApplications lists those applications, without their versions, unless a probe shows that they work or only alerts.
	LostApplications []string `json:"lost_applications,omitempty"`
	// DeployedApplications is set on the previous owner while a planned move is on trial. It lists what Tomcat had deployed
	// there, without versions and without the applications that ship with Tomcat.
	DeployedApplications []string `json:"deployed_applications,omitempty"`
	// Redeploying names a web application that a running Tomcat is deploying again or has just deployed, according to its log.
	Redeploying string `json:"redeploying,omitempty"`
	// ApplicationMissing means that Tomcat has undeployed that application, and that its WAR file or directory is gone.
	ApplicationMissing bool `json:"application_missing,omitempty"`
	// Deploying means that Tomcat has not finished its start or a redeployment, according to its log.
	Deploying bool `json:"deploying,omitempty"`
	// OverdueAfter is the time that the start or redeployment in progress has exceeded, or 0. See IsStartOverdue.
	OverdueAfter time.Duration `json:"overdue_after_ns,omitempty"`
	// HasNewApplication means that the start or redeployment in progress loads an application with which the group has not
	// worked yet. It may be migrating a database, so it gets ten times pending_timeout.
	// MayMigrateUntil is the end of that time. It is set once pending_timeout has passed.
	HasNewApplication bool      `json:"has_new_application,omitempty"`
	MayMigrateUntil   time.Time `json:"may_migrate_until,omitzero"`
	// AwaitedDependency is the server for which the request threads wait, according to a recent thread dump.
	AwaitedDependency string `json:"awaited_dependency,omitempty"`
	// WaitsUntil is set for a failing JVM that lives but responds to nothing. If it has not continued by then, its node
	// restarts it.
	WaitsUntil time.Time `json:"waits_until,omitzero"`
	// SessionError is why a running Tomcat has recently failed to load or replicate sessions, according to its log.
	SessionError string `json:"session_error,omitempty"`
	// FailsToDecrypt means that a running Tomcat rejects the replicated sessions of another member, according to its log.
	FailsToDecrypt bool              `json:"fails_to_decrypt,omitempty"`
	Replication    ReplicationReport `json:"replication,omitzero"`
	// CertificateExpiry is when the first of the certificates expires that the probes have received in the latest run.
	CertificateExpiry time.Time `json:"certificate_expiry,omitzero"`
	// FailsSinceStart means that one of FailedProbes has not passed since the latest start. Other applications may work.
	FailsSinceStart bool `json:"fails_since_start,omitempty"`
	// HasWorked means that the service has worked since its latest start, or may have.
	HasWorked bool            `json:"has_worked,omitempty"`
	Detail    catalog.Message `json:"detail,omitzero"`
	Since     time.Time       `json:"since,omitzero"`
	// Finding is a preliminary diagnosis of a service that fails its probes. The complete one follows as a
	// StepHangDiagnostics.
	Finding string `json:"finding,omitempty"`
	// StoppedManually means that the resource was stopped with the operating system's tools.
	StoppedManually bool `json:"stopped_manually,omitempty"`
	// RestartedExternally means that a restart which the cluster did not initiate is in progress.
	RestartedExternally bool `json:"restarted_externally,omitempty"`
	// Next is when a resource in backoff will be restarted, or when a stopping resource will be killed.
	Next time.Time `json:"next,omitzero"`
	// Restarts counts the restarts within restart_period, as of the last check.
	Restarts int `json:"restarts,omitempty"`
	// Restart is set while a wanted resource has failed or cannot be started.
	Restart RestartStatus `json:"restart,omitempty"`
	// MayStillRun means that the resource has failed and is not verified to have stopped.
	MayStillRun bool `json:"may_still_run,omitempty"`
	// Ineligible explains why a wanted resource is not started.
	Ineligible string `json:"ineligible,omitempty"`
}

// IsVerifiedStopped reports whether nothing of the resource is running. A failed resource keeps its state after a stop.
func (r ResourceReport) IsVerifiedStopped() bool {
	return r.State == StateOffline || r.State == StateFailed && !r.MayStillRun
}

// IsStartOverdue reports whether a start, or a redeployment whose probes fail, has taken twice as long as the last good
// start, and at least 15 seconds. If no good start is known, the limit is half of pending_timeout.
//
// The result only changes what administrators are told. No restart or move may depend on it, because a slow start may be
// migrating a database.
func (r ResourceReport) IsStartOverdue() bool { return r.OverdueAfter > 0 }

// IsHealthy reports whether the resource is online, and has no probes or passes them without a warning.
func (r ResourceReport) IsHealthy() bool {
	return r.OverallHealth() == HealthHealthy && len(r.SuspectProbes) == 0
}

// Equal reports whether two reports have the same content. It is written out because it runs in every round: with a
// hundred groups, reflect.DeepEqual was the largest consumer of CPU time on an idle node.
func (r Report) Equal(o Report) bool {
	return r.Node == o.Node &&
		r.ID == o.ID &&
		r.Version == o.Version &&
		r.Format == o.Format &&
		r.ConfigVersion == o.ConfigVersion &&
		r.DiskFailing == o.DiskFailing &&
		r.SentDiskAlert == o.SentDiskAlert &&
		r.Retiring == o.Retiring &&
		r.Leaving == o.Leaving &&
		r.WaitsForStandby == o.WaitsForStandby &&
		r.Rebooting == o.Rebooting &&
		slices.Equal(r.Abilities, o.Abilities) &&
		r.Bound == o.Bound &&
		r.Install == o.Install &&
		r.Layers == o.Layers &&
		r.Patch == o.Patch &&
		r.Leaderless == o.Leaderless &&
		r.Witness == o.Witness &&
		r.RecentlyBooted == o.RecentlyBooted &&
		r.BootID == o.BootID &&
		slices.EqualFunc(r.Steps, o.Steps, Step.Equal) &&
		slices.Equal(r.UnreachableNodes, o.UnreachableNodes) &&
		slices.Equal(r.Pauses, o.Pauses) && slices.Equal(r.LinkLosses, o.LinkLosses) &&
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
		r.Epoch == o.Epoch &&
		r.RestartOrder == o.RestartOrder &&
		r.Dependencies.Check.Equal(o.Dependencies.Check) &&
		slices.Equal(r.Dependencies.Unreachable, o.Dependencies.Unreachable) &&
		slices.Equal(r.Dependencies.Expired, o.Dependencies.Expired) &&
		r.Dependencies.ExpiresAt.Equal(o.Dependencies.ExpiresAt) &&
		r.Confirmation.equal(o.Confirmation) &&
		r.Files.Equal(o.Files) &&
		r.Archives.Equal(o.Archives) &&
		r.Mirror.equal(o.Mirror) &&
		r.HasNewClients == o.HasNewClients &&
		r.Held == o.Held &&
		r.Sessions == o.Sessions &&
		r.SessionsLost == o.SessionsLost &&
		r.SessionsNeedSelftest == o.SessionsNeedSelftest &&
		r.Absence == o.Absence &&
		r.StoppedManually == o.StoppedManually &&
		r.Restarting == o.Restarting &&
		r.Blocked.equal(o.Blocked) &&
		r.Ineligible.equal(o.Ineligible) &&
		r.FailedCheck.equal(o.FailedCheck) &&
		r.Fingerprint == o.Fingerprint &&
		r.VIPInUse == o.VIPInUse &&
		r.StaleConfig == o.StaleConfig &&
		r.VIPNotHeld == o.VIPNotHeld &&
		r.Move == o.Move &&
		r.Announce.equal(o.Announce) &&
		slices.EqualFunc(r.Outages, o.Outages, Outage.equal) &&
		maps.EqualFunc(r.Resources, o.Resources, ResourceReport.Equal) &&
		maps.EqualFunc(r.Proven, o.Proven, slices.Equal) &&
		maps.Equal(r.Links, o.Links) &&
		equalDrainReports(r.Drain, o.Drain)
}

// Equal reports whether two reports have the same content.
func (r ResourceReport) Equal(o ResourceReport) bool {
	return r.State == o.State &&
		r.Health == o.Health &&
		r.Symptom == o.Symptom &&
		r.Doubt == o.Doubt &&
		slices.Equal(r.LostApplications, o.LostApplications) &&
		slices.Equal(r.DeployedApplications, o.DeployedApplications) &&
		r.HasNewApplication == o.HasNewApplication &&
		r.MayMigrateUntil.Equal(o.MayMigrateUntil) &&
		slices.Equal(r.FailedProbes, o.FailedProbes) &&
		slices.Equal(r.SuspectProbes, o.SuspectProbes) &&
		slices.Equal(r.UnconfirmedProbes, o.UnconfirmedProbes) &&
		maps.Equal(r.FailedParts, o.FailedParts) &&
		r.Detail.Equal(o.Detail) &&
		r.Since.Equal(o.Since) &&
		r.AwaitedDependency == o.AwaitedDependency &&
		r.WaitsUntil.Equal(o.WaitsUntil) &&
		r.Finding == o.Finding &&
		r.SessionError == o.SessionError &&
		r.FailsToDecrypt == o.FailsToDecrypt &&
		r.Replication.equal(o.Replication) &&
		r.CertificateExpiry.Equal(o.CertificateExpiry) &&
		r.Redeploying == o.Redeploying &&
		r.ApplicationMissing == o.ApplicationMissing &&
		r.Deploying == o.Deploying &&
		r.OverdueAfter == o.OverdueAfter &&
		r.StoppedManually == o.StoppedManually &&
		r.RestartedExternally == o.RestartedExternally &&
		r.Next.Equal(o.Next) &&
		r.Restarts == o.Restarts &&
		r.FailsSinceStart == o.FailsSinceStart &&
		r.Restart == o.Restart &&
		r.MayStillRun == o.MayStillRun &&
		r.Ineligible == o.Ineligible &&
		r.HasWorked == o.HasWorked
}

func equalDrainReports(a, b *DrainReport) bool {
	if a == nil || b == nil {
		return a == b
	}
	return *a == *b
}
