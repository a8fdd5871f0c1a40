package reconcile

import (
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// Local is what a node knows about itself. Its maps are keyed by group name.
type Local struct {
	Node string
	// Leaving is true while the agent shuts down and hands its groups over.
	Leaving bool
	// Leased holds the expiry of this node's lease for the group's current epoch. The expiry may be in the past.
	Leased map[string]time.Time
	// Cleared holds, after a takeover, since when no previous owner can hold a lease. The entry is missing until that
	// is known.
	Cleared map[string]time.Time
	// Resources holds the state of each resource, by group and resource name.
	Resources map[string]map[string]Resource
	// Released holds the latest epoch that this process has released.
	Released map[string]uint64
	// FilterEnforced is true if the nftables filter blocks this node's virtual IPs when the lease expires. After the
	// expiry it means that the filter has just been verified.
	FilterEnforced bool
	Tenures        map[string]Tenure
	// InheritedLease is the expiry of the previous agent's lease. It is zero once this process has a lease of its own.
	// Until it passes, owner-only resources are neither started nor stopped.
	InheritedLease time.Time
	// Stale is true while the replicated state may be older than this process. The expiry of a lease is still enforced,
	// but nothing else is started or stopped.
	Stale bool
	// Dependencies holds, by group, the results for the external dependencies.
	Dependencies map[string]cluster.DependencyReport
	// Archives holds the versions of the applications on this node, for the groups that have a cluster.Migration.
	Archives map[string]cluster.ArchiveReport
	// SavesSessions lists the resources whose login sessions may survive only if their graceful stop completes.
	SavesSessions map[string][]string
	// Finishes holds the progress for each web server that an earlier plan has listed in Plan.Finishing.
	Finishes map[Key]FinishState
	// Holds has an entry for each virtual IP on which this node is able to hold connections.
	Holds map[Key]HoldState
	// FailedStarts holds the groups that have not been up since a start failed on this node.
	FailedStarts map[string]bool
}

// Tenure is the period in which a node has held one epoch of a group.
type Tenure struct {
	Epoch uint64
	// Since is when this process got its first lease for the epoch.
	Since time.Time
	// OnNode is earlier than Since if a previous agent on this node held the same epoch.
	OnNode time.Time
}

// UpdateTenures starts a tenure for each leased group whose epoch is not in tenures yet, and returns those groups.
func UpdateTenures(tenures map[string]Tenure, st cluster.State, leased map[string]time.Time,
	now time.Time) (started map[string]bool) {
	// order-free: the loop only fills maps.
	for group := range leased {
		epoch := st.Groups[group].Epoch
		if tenures[group].Epoch == epoch {
			continue
		}
		tenures[group] = Tenure{Epoch: epoch, Since: now, OnNode: now}
		if started == nil {
			started = map[string]bool{}
		}
		started[group] = true
	}
	return started
}

// Resource is a snapshot of one resource on this node. Fields that hold a reason are empty if they do not apply.
type Resource struct {
	State     cluster.ResourceState
	Since     time.Time       // when State last changed
	SinceWall time.Time       // the same instant on the wall clock
	Detail    catalog.Message // explains the state to administrators
	Action    ActionKind      // the action in progress, if any
	Outdated  bool            // the resource keeps the settings of an earlier configuration until its group has left
	HeldPorts []uint16        // see Definition

	// The driver reports these fields.
	Running         bool                  // some part of the resource is running, or that cannot be ruled out
	Changing        bool                  // the resource is starting or stopping
	Freeze          resources.FreezeState // active but not confirmed during a freeze or a thaw
	StoppedManually bool                  // an administrator stopped or is restarting the resource outside the cluster
	Restarting      bool                  // the manual stop is part of a restart
	// RestartedExternally is true from the beginning of a restart that the agent did not initiate until its result.
	RestartedExternally bool
	Redeploying         string // this field and the next two are described in cluster.ResourceReport
	ApplicationMissing  bool
	Deploying           bool
	Blocked             catalog.Message // why a stop or a kill could not be confirmed
	Ineligible          string          // why the resource cannot run on this node at the moment
	Unmanaged           string          // describes a process of an exclusive service that runs although the resource is stopped
	PortTaken           catalog.Message // names another program that listens on the port of a stopped exclusive service

	// These fields are set for virtual IPs only.
	AddressConflict bool      // Ineligible is set because another machine uses the address
	LastHeld        time.Time // when the address was last online here; zero if this process has never held it
	StaysWithGroup  bool      // see Definition

	// The probes determine these fields.
	Health                      cluster.Health // this field and the next nine are described in cluster.ResourceReport
	Symptom                     cluster.Symptom
	Doubt                       cluster.Doubt
	FailedProbes, SuspectProbes []string
	LostApplications            []string
	UnconfirmedProbes           []string
	SessionError                string
	FailsToDecrypt              bool
	CertificateExpiry           time.Time // by the wall clock
	FailedParts                 map[string]string
	HasWorked, FailsSinceStart  bool
	Ready                       bool     // the resource is healthy enough to receive clients
	Proven                      []string // sorted fingerprints of the probes that have passed at least once on some node

	// StopsWithoutSuccess means that the stop in progress ends a run that completed its start but never passed its probes.
	StopsWithoutSuccess bool
	// RestartOrdered means that the leader has ordered a restart, and the service has kept failing its probes since.
	RestartOrdered bool
	// Checks is set for a hot service.
	Checks RequestedChecks
	// AwaitedDependency and OverdueAfter are described in cluster.ResourceReport.
	AwaitedDependency string
	OverdueAfter      time.Duration
	// WaitsUntil is described there too, but is on the boot-time clock.
	WaitsUntil time.Time
	// IsBusy means that the service is slow or works through a queue of requests, so that its probes wait too.
	IsBusy bool
	// Deployed is resources.Status.Deployed of the latest run.
	Deployed []string
	// HasNewApplication and MayMigrateUntil are described in cluster.ResourceReport, but the time is on the boot-time clock.
	// HasUsedLongStart means that the service has failed because that time has run out.
	HasNewApplication, HasUsedLongStart bool
	MayMigrateUntil                     time.Time
	// Finding is a preliminary diagnosis of a service that fails its probes. The caller adds it.
	Finding string

	// FailedCheck is why the resource would probably not work here. For a stopped service, the caller adds the result
	// of resources.StartChecker and the Fingerprint (see cluster.GroupReport).
	FailedCheck catalog.Message
	Fingerprint string
	// HasStartChecks means that the caller makes those checks. StartCheckRequest is then the number of the latest
	// cluster.ConfirmationRequest before the check began, or 0 if there is no result.
	HasStartChecks    bool
	StartCheckRequest uint64

	// These fields describe failures on this node.
	Failure  catalog.Message // why State is StateFailed
	FailedAt time.Time       // time of the latest failure
	Restarts []time.Time     // oldest first
	// FirstSymptom is the first hint of the current problem, such as a failed check. It is zero while the resource works.
	FirstSymptom time.Time
	// IsCutting means that a service which may have clients is being killed, or stopped with Action.SkipsRequests. CutAt is
	// when that last ended, or when such a service last failed.
	IsCutting bool
	CutAt     time.Time
}

// ActionKind is an operation on a resource.
type ActionKind string

const (
	ActStart ActionKind = "start"
	// ActStop stops the resource gracefully. It escalates to a kill after pending_timeout.
	ActStop ActionKind = "stop"
	// ActKill terminates the resource immediately.
	ActKill ActionKind = "kill"
	// ActFreeze escalates to a kill unless the kernel confirms the freeze in time.
	ActFreeze ActionKind = "freeze"
	// ActThaw may be performed only after the supervisor has been armed with Action.LeaseEnd.
	ActThaw ActionKind = "thaw"
)

// Action is an operation to start now. Its goal is always a state that can be read back from the operating system.
type Action struct {
	Kind     ActionKind
	Group    string
	Resource string
	Epoch    uint64
	Reason   catalog.Message
	// Restart marks a start that counts toward restart_threshold.
	Restart bool
	// SkipsRequests marks a stop of a failing or leaving service for which nothing has waited until its requests have finished.
	SkipsRequests bool
	// Step is set if the action is an escalation that must be recorded in the history.
	Step cluster.StepKind
	// LeaseEnd is the expiry of the lease that has ended (ActFreeze) or that permits the action (ActThaw).
	LeaseEnd time.Time

	retiring *Instance // the target if it is a retiring instance; see Reconciler.Target
}

// Plan is what a node has to do and to report now.
type Plan struct {
	Actions []Action
	Report  cluster.Report
	// Released holds, by group, the epochs that this plan releases. They must be in Local.Released from now on.
	Released map[string]uint64
	// Wake is the latest time for the next pass. It is zero if only an event can change the plan.
	Wake time.Time
	// OwnsUnavailable is true if this node owns a group that should be online but is not.
	OwnsUnavailable bool
	// Announcements holds, by group, the runs of announce commands that should be in progress. The caller starts each
	// run once, and kills a run as soon as a plan no longer lists it.
	Announcements map[string]AnnounceRun
	// Finishing lists the web servers from which the caller has to keep new requests away, for as long as plans list them.
	Finishing []Key
	// Holds says, by virtual IP, which connections have to wait. Nothing is held on any other virtual IP.
	Holds map[Key]Hold
	// Mirrors has a task for each mirrored directory of the groups that the node may own.
	Mirrors []MirrorTask
	// DependencyAttempts lists the connects to start now. Their results belong into Input.DependencyResults.
	DependencyAttempts []DependencyAttempt

	announceable map[string]bool // the groups whose announce command may run now
}
