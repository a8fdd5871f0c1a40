package api

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/app/balancer"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/lease"
)

// Status is the response to GET /v1/status.
//
// docs/reference/json-output.md is generated from the field comments in this file. To update it, run `go
// test ./test/arch -rewrite`.
type Status struct {
	Cluster string        `json:"cluster"`          // The name of the cluster.
	Profile lease.Profile `json:"profile"`          // The timing profile: fast, lan or standard.
	Timing  lease.Timing  `json:"timing,omitzero"`  // The current timing settings, in nanoseconds.
	Health  Health        `json:"health"`           // One of healthy, degraded or down.
	Quorum  Quorum        `json:"quorum"`           // The voters and the failures that can be tolerated.
	Leader  string        `json:"leader,omitempty"` // The current leader. Absent if unknown.
	Node    string        `json:"node"`             // The node that responded.
	Stale   bool          `json:"stale"`            // True if the node responded without reaching a leader.
	At      time.Time     `json:"at"`               // The time on the responding node.
	Config  uint64        `json:"config"`           // The version of the current configuration.
	Nodes   []NodeStatus  `json:"nodes"`            // All nodes, sorted by name.
	Groups  []GroupStatus `json:"groups"`           // All groups, sorted by name.
	// The problems that exist now, the most severe first.
	Incidents []incident.Description `json:"incidents"`
	// The nodes, groups and resources that are in maintenance mode.
	Maintenance cluster.Maintenances `json:"maintenance,omitempty"`
	Rolling     *RollingStatus       `json:"rolling,omitempty"`    // The rolling run in progress.
	Balancers   []balancer.Server    `json:"balancers,omitempty"`  // The load balancers in front of the cluster.
	LastEvent   *cluster.Event       `json:"last_event,omitempty"` // The latest event.
	// The oldest minor version that can read the cluster state, such as 2.3.
	MinVersion string `json:"min_version,omitempty"`
	// The position of the responding node's Raft log. Present only without a leader.
	Log *LogPosition `json:"log,omitempty"`
}

// RollingStatus is the progress of a rolling run.
type RollingStatus struct {
	cluster.RollingRun
	WaitingFor string `json:"waiting_for,omitempty"` // What the current node is waiting for.
	// Set if the current node cannot be drained, because users would get older files.
	OlderFiles catalog.Message `json:"older_files,omitzero"`
}

// LogPosition identifies the last entry in a node's Raft log. After quorum is lost permanently, the survivor
// with the highest term, and then the highest index, has the most complete log.
type LogPosition struct {
	Term    uint64 `json:"term"`
	Index   uint64 `json:"index"`
	Applied uint64 `json:"applied"`
}

// Health summarizes a Status. It determines whether `hactl status` exits with 0, 1 or 2.
type Health string

const (
	HealthOK       Health = "healthy"
	HealthDegraded Health = "degraded"
	HealthDown     Health = "down" // A group is down, or there is no quorum.
)

// Quorum describes the voters and the failures that the cluster can tolerate.
type Quorum struct {
	Voters      int    `json:"voters"`      // The number of voting nodes.
	Alive       int    `json:"alive"`       // The number of voters that respond.
	Needed      int    `json:"needed"`      // The number of voters that quorum requires.
	Description string `json:"description"` // A summary such as "one more voter may fail".
	// Voters that respond but accept no connections, have a failing disk or are being fenced.
	Unreliable []string `json:"unreliable_voters,omitempty"`
	// When the responding node last had a leader. Present only without a leader.
	LeaderlessSince time.Time `json:"leaderless_since,omitzero"`

	Dynamic        bool   `json:"dynamic,omitempty"`         // True if dynamic quorum is on and there are two members.
	OnlyVoter      string `json:"only_voter,omitempty"`      // The voter, if only one of several nodes votes.
	Pending        string `json:"pending,omitempty"`         // A description of the voter change in progress.
	FaultTolerance string `json:"fault_tolerance,omitempty"` // A description of the failures that can be tolerated now.

	// The file share or cloud storage that provides the third vote. Present only if one is set.
	Witness *WitnessStatus `json:"witness_store,omitempty"`
}

// WitnessStatus describes the witness store of a cluster with two members.
type WitnessStatus struct {
	Location    string   `json:"location"`               // The path or the URL of the store.
	Voter       bool     `json:"voter"`                  // True if the store has a vote, which it gets shortly after it was set.
	Holder      string   `json:"holder,omitempty"`       // The member that holds the witness vote. Absent while the vote is free.
	ReachableBy []string `json:"reachable_by,omitempty"` // The members whose latest request to the store has succeeded.
	UsableBy    []string `json:"usable_by,omitempty"`    // The members that could cast the witness vote now.
}

// Summary describes the witness store in one line.
func (w WitnessStatus) Summary() string {
	var state string
	switch {
	case !w.Voter:
		state = "waiting for its vote"
	case w.Holder != "":
		state = w.Holder + " holds the witness vote"
	case len(w.ReachableBy) == 0:
		state = "no member can use the witness vote"
	case slices.ContainsFunc(w.ReachableBy, func(member string) bool { return !slices.Contains(w.UsableBy, member) }):
		state = "not every member can use the witness vote yet"
	default:
		state = "the witness vote is free"
	}
	reachable := "unavailable"
	if len(w.ReachableBy) > 0 {
		reachable = "reachable from " + strings.Join(w.ReachableBy, " and ")
	}
	return fmt.Sprintf("%s (%s; %s)", w.Location, reachable, state)
}

// hasOther reports whether a list of members has another one than node.
func hasOther(members []string, node string) bool {
	return slices.ContainsFunc(members, func(name string) bool { return name != node })
}

// NodeStatus is the status of one node.
type NodeStatus struct {
	Name        string        `json:"name"`                        // The name of the node.
	Role        cluster.Role  `json:"role"`                        // Either member or witness.
	State       string        `json:"state"`                       // One of up, down, paused, joining, or unknown (no leader).
	Flags       []string      `json:"flags,omitempty"`             // Details such as draining, drained, isolated or leaving.
	Leader      bool          `json:"leader"`                      // True if the node is the leader.
	Voter       bool          `json:"voter"`                       // True if the node has a vote.
	Version     string        `json:"version,omitempty"`           // The version of the node's agent.
	Addresses   []string      `json:"addresses"`                   // The node's addresses as host:port, preferred first.
	LastSeen    time.Duration `json:"last_seen_ns"`                // The age of the last heartbeat. Negative if there was none.
	Lease       time.Duration `json:"lease_ns"`                    // The minimum time left on the lease, or 0 without one.
	Groups      []string      `json:"groups,omitempty"`            // The groups that the node owns.
	Clients     string        `json:"clients,omitempty"`           // The remaining client activity through load balancers.
	Enforcement string        `json:"lease_enforcement,omitempty"` // What enforces lease expiry besides the nftables filter.
	// What the member can do, according to its own tests. Absent if it has not reported.
	Abilities cluster.Abilities `json:"abilities,omitempty"`
	// The time from the last heartbeat until a takeover, if it is longer because the node lacks the nftables
	// filter.
	TakeoverWait time.Duration `json:"takeover_wait_ns,omitempty"`
	Config       uint64        `json:"config,omitempty"` // The configuration version in use, if known.

	// Why `hactl node patch` on this node does not get its turn yet.
	PatchWaitsFor string `json:"patch_waits_for,omitempty"`

	Pauses []cluster.Pause   `json:"pauses,omitempty"` // Pauses of the node in the last 14 days, oldest first.
	Notes  []catalog.Message `json:"notes,omitempty"`  // Information and advice about states that are not incidents.
}

// Values of NodeStatus.State.
const (
	NodeUp      = "up"
	NodePaused  = "paused" // The node responds but takes over no groups.
	NodeDown    = "down"
	NodeJoining = "joining" // The node has not responded since it joined.
	NodeUnknown = "unknown" // There is no leader to provide the state.
)

// These are the values of NodeStatus.Flags that other packages test for.
const (
	FlagDraining    = "draining"     // Groups or connections are still leaving the node.
	FlagDrained     = "drained"      // The drain has finished.
	FlagLeaving     = "leaving"      // The agent is handing over its groups before it exits.
	FlagMustRejoin  = "must-rejoin"  // Quorum was forced without this node.
	FlagQuarantine  = "quarantine"   // The node was lost repeatedly.
	FlagBeingFenced = "being-fenced" // A fence device may power the node off at any moment.
	FlagFenced      = "fenced"       // The node was fenced and has not responded since.
	FlagNoRequests  = "no-requests"  // `hactl balancer` has taken the node out of rotation.
)

// Responds reports whether the leader receives the node's heartbeats.
func (n NodeStatus) Responds() bool { return n.State == NodeUp || n.State == NodePaused }

// IsDrainFlag reports whether a flag says that a node is drained, or is being drained.
func IsDrainFlag(flag string) bool { return flag == FlagDrained || flag == FlagDraining }

// GroupStatus is the status of one group.
type GroupStatus struct {
	Name string `json:"name"` // The name of the group.
	// What clients get: one of up, impaired, starting, down, offline or unknown.
	Availability cluster.Availability `json:"availability"`
	// Whether other nodes can reach the group over the network. If it is unreachable, the availability is down.
	Verification Verification `json:"verification,omitzero"`
	// The availability on the owner alone. It differs for a group that runs on all nodes or is unreachable.
	OwnerAvailability cluster.Availability `json:"owner_availability"`
	// The resource that causes an availability other than up, if a single resource does.
	CausedBy string `json:"caused_by,omitempty"`
	// Why users may be served although the availability is down: one of other-page-works, locked-out or backend-works.
	Doubt cluster.Doubt `json:"doubt,omitempty"`
	// The paths that the HTTP probes of the group request, without their queries. Errors on other pages are not detected.
	CheckedPages []string `json:"checked_pages,omitempty"`
	// One of online, offline, failed, partial-online, pending or unknown.
	State string        `json:"state"`
	Owner string        `json:"owner,omitempty"` // The node that owns the group, if any.
	Epoch uint64        `json:"epoch"`           // A counter that increases with each change of owner.
	Phase cluster.Phase `json:"phase"`           // One of unowned, owned or releasing.
	// When the phase began or, if later, when quorum was restored.
	Since time.Time `json:"since"`
	// True if an administrator took the group offline, or if it has priority 0 and was never started.
	Offline bool `json:"wanted_offline,omitempty"`
	// The latest `hactl resource restart`. After the step stopped, the state of the resource shows its start.
	Restart cluster.ManualRestart `json:"restart,omitzero"`
	// The node to which the group returns if the planned move in progress fails.
	TrialFrom string `json:"trial_from,omitempty"`
	// What a switchover does to Tomcat's login sessions: one of moved, shared or lost. It is absent if that is unknown.
	Sessions cluster.Sessions `json:"sessions,omitempty"`
	// Why the saved login sessions did not reach the current owner, if their transfer has failed.
	SessionsLost string `json:"sessions_lost,omitempty"`
	// The Windows members on which saved login sessions stay, because the link check of `had selftest` has not passed there.
	SessionsNeedSelftest []string `json:"sessions_need_selftest,omitempty"`
	// The error that Tomcat on the owner has logged in the last 10 minutes when it loaded or replicated sessions.
	SessionError string `json:"session_error,omitempty"`
	// Whether clients wait while the group starts: `enabled`, and by member `unavailable_on` and `connections`.
	Hold HoldStatus `json:"hold,omitzero"`
	// The scheduled switchover: `at`, `to` and optionally `pin_until`.
	Plan   *cluster.Plan `json:"plan,omitempty"`
	Pinned time.Time     `json:"pinned_until,omitzero"` // Until this time only a failure moves the group.
	// True if the service is dead, and the immediate restarts and failovers have not helped. The notes state the next step.
	BackingOff bool `json:"backing_off,omitempty"`
	// Nodes on which a resource keeps its previous settings until another node has taken over.
	OutdatedOn []string          `json:"outdated_on,omitempty"`
	Addresses  []string          `json:"addresses,omitempty"` // The virtual IPs of the group.
	Why        cluster.Reason    `json:"why"`                 // The reason for the latest decision about the group.
	Notes      []catalog.Message `json:"notes,omitempty"`     // Further information and advice.
	Standbys   []StandbyStatus   `json:"standbys,omitempty"`  // Other nodes, with the best candidate first.
	Resources  []ResourceStatus  `json:"resources"`           // One entry for each resource and node that runs it.
	// The copy of each mirrored directory. Absent without a leader.
	Mirrors []MirrorStatus `json:"mirrors,omitempty"`
	// Nodes on which a service should be stopped but may still be running.
	Blocked []string `json:"blocked_on,omitempty"`
	Move    *Move    `json:"move,omitempty"` // The latest change of owner.
	// The latest outage that has ended, with the time for which the group was really down.
	LastOutage *incident.Description `json:"last_outage,omitempty"`
	// The outages and the availability of the last 30 days. It is absent without quorum, and until the group is first available.
	Uptime *incident.Uptime `json:"uptime,omitempty"`
}

// Values of GroupStatus.State.
const (
	GroupOnline  = "online"
	GroupPartial = "partial-online" // A resource was taken offline, or runs but is dead.
	GroupPending = "pending"        // The group is starting, stopping or moving.
	GroupOffline = "offline"
	GroupFailed  = "failed"
	GroupUnknown = "unknown"
)

// Verification is the result of the checks that the standbys and the witness send to a group over the network.
type Verification struct {
	State cluster.VerificationState `json:"state"`        // One of verified, not-verified, doubtful or unreachable.
	By    []string                  `json:"by,omitempty"` // The nodes whose checks have passed or, if the group is unreachable, failed.
	// Since when the checks, which are repeated every few seconds, have passed without interruption.
	Since   time.Time       `json:"since,omitzero"`
	Summary catalog.Message `json:"summary"` // The result as a sentence, with the reason if the group is not verified.
}

// StandbyStatus describes whether a node can take over a group.
type StandbyStatus struct {
	Node  string          `json:"node"`         // The name of the node.
	Ready bool            `json:"ready"`        // True if the node could take over the group now.
	Why   catalog.Message `json:"why,omitzero"` // Why the node is not ready.
	// The changes of the owner that the node lacks. They prevent a planned move to the node, but not a failover.
	OlderFiles catalog.Message `json:"older_files,omitzero"`
	// One of seen-working or untested if the node is ready, and otherwise no-worse, doubtful, reserved or impossible. A group
	// that is down can still move to any node that is not impossible. Absent without a leader.
	Suitability string `json:"suitability,omitempty"`
	// True if the service is stopped on the standby, so that only a start can prove that it works there.
	Cold bool `json:"cold,omitempty"`
	// When the service last ran on a cold standby. It is missing if the cluster has never seen it run there.
	LastRan time.Time `json:"last_ran,omitzero"`
	// The programs, "Java" or "Tomcat", whose version on the standby has changed since then.
	UpdatedSince []string `json:"updated_since,omitempty"`
}

// ResourceStatus is the status of one resource on one node.
type ResourceStatus struct {
	Group string `json:"group"` // The group that the resource belongs to.
	Name  string `json:"name"`  // The name of the resource.
	Type  string `json:"type"`  // The resource type, as in cluster.toml.
	Node  string `json:"node"`  // The node that reports this status.
	// One of initializing, online, offline, failed, online-pending, offline-pending, frozen or unknown.
	State cluster.ResourceState `json:"state"`
	// One of healthy, impaired, failing, dead, starting or unknown. Absent unless the resource runs and has probes.
	Health cluster.Health `json:"health,omitempty"`
	// Why the resource is not healthy: one of slow, warning, unproven, recovering, errors, hung, not-deployed or injected.
	Symptom cluster.Symptom `json:"symptom,omitempty"`
	// The deciding probes that are down.
	FailedProbes []string `json:"failed_probes,omitempty"`
	// The other deciding probes whose latest check has failed or is overdue. They do not affect the health yet.
	SuspectProbes []string `json:"suspect_probes,omitempty"`

	Detail      string    `json:"detail,omitempty"`        // A message from the operating system or a probe.
	Since       time.Time `json:"since,omitzero"`          // When the state began, by the node's clock.
	Optional    bool      `json:"optional,omitempty"`      // True if clients do not need the resource (restart_action none).
	MayStillRun bool      `json:"may_still_run,omitempty"` // True if the resource has failed and may still be running.
}

// DescribeHealth returns the health together with its symptom, such as "impaired (slow)".
func (r ResourceStatus) DescribeHealth() string {
	if r.Health == "" || r.Symptom == "" {
		return string(r.Health)
	}
	return fmt.Sprintf("%s (%s)", r.Health, r.Symptom)
}

// NoQuorumAdvice is the advice for a command that failed because no leader is reachable.
const NoQuorumAdvice = "run `hactl status` to see which voters are missing. Start them or repair the network to " +
	"restore a majority. If they are powered off and cannot be started, run `hactl cluster force-quorum` on a surviving member"

// FindIncident returns the most severe incident that has one of the codes.
func (st Status) FindIncident(codes ...catalog.Code) (incident.Description, bool) {
	for _, in := range st.Incidents {
		if slices.Contains(codes, in.Code) {
			return in, true
		}
	}
	return incident.Description{}, false
}

// HasIncident reports whether an incident with one of the codes is active.
func (st Status) HasIncident(codes ...catalog.Code) bool {
	_, found := st.FindIncident(codes...)
	return found
}

// HasIncidentAbout reports whether an active incident describes the problem of a resource.
func (st Status) HasIncidentAbout(r ResourceStatus) bool {
	return slices.ContainsFunc(st.Incidents, func(in incident.Description) bool {
		// These incidents describe an earlier failure or the setup, while the resource may have another problem now.
		isAboutPresent := in.Code != catalog.GroupFailedOver && in.Code != catalog.ResourceRestarted &&
			in.Progress == "" && (in.CauseCode != "" || in.Code == catalog.ResourceOffline)
		return isAboutPresent && r.IsSubjectOf(in)
	})
}

// IsSubjectOf reports whether the resource is the subject or the cause of an incident.
func (r ResourceStatus) IsSubjectOf(in incident.Description) bool {
	if in.Subject.Group != r.Group {
		return false
	}
	if in.Subject.Resource == r.Name {
		return in.Subject.Node == r.Node || in.Subject.Node == ""
	}
	cause := in.CauseMessage.Args
	return cause["resource"] == r.Name && (cause["node"] == r.Node || cause["other"] == r.Node)
}

// FindNode returns the named node, or an *Error that lists the existing nodes.
func (st Status) FindNode(name string) (NodeStatus, error) {
	var names []string
	for _, n := range st.Nodes {
		if n.Name == name {
			return n, nil
		}
		names = append(names, n.Name)
	}
	return NodeStatus{}, UnknownNameError("node", name, names)
}

// FindGroup returns the named group, or an *Error that lists the existing groups.
func (st Status) FindGroup(name string) (GroupStatus, error) {
	var names []string
	for _, g := range st.Groups {
		if g.Name == name {
			return g, nil
		}
		names = append(names, g.Name)
	}
	if len(names) == 0 && st.Stale {
		return GroupStatus{}, Errorf(CodeNoQuorum, "run `hactl status` to see which nodes are down",
			"the groups are unknown until this node can reach a leader")
	}
	return GroupStatus{}, UnknownNameError("group", name, names)
}

// ShutdownLosesQuorum reports whether the cluster would lose quorum even by a graceful shutdown of this node.
func (st Status) ShutdownLosesQuorum(node string) bool {
	// A member that holds the witness vote releases it before it stops.
	if w := st.Quorum.Witness; w != nil && w.Voter && st.HasOtherMember(node) && w.Holder == node && len(w.ReachableBy) == 2 {
		return false
	}
	// Changing the votes takes time, so it cannot rely on a voter that is being fenced or accepts no connections.
	votesCanChange := st.Quorum.Dynamic && st.HasOtherMember(node) && len(st.Quorum.Unreliable) == 0
	return st.CrashLosesQuorum(node) && !votesCanChange
}

// HasOtherMember reports whether a member other than this node responds and is not shutting down.
func (st Status) HasOtherMember(node string) bool {
	return slices.ContainsFunc(st.Nodes, func(n NodeStatus) bool {
		return n.Name != node && n.Role == cluster.RoleMember && n.Responds() && !slices.Contains(n.Flags, FlagLeaving)
	})
}

// CrashLosesQuorum reports whether the cluster would lose quorum if the node failed without warning.
func (st Status) CrashLosesQuorum(node string) bool {
	n, err := st.FindNode(node)
	if err != nil || !n.Voter || n.State == NodeDown {
		return false
	}
	if w := st.Quorum.Witness; w != nil && w.Voter {
		return !hasOther(w.UsableBy, node)
	}
	spare := st.Quorum.FailureTolerance()
	if slices.Contains(st.Quorum.Unreliable, node) { // Do not subtract this node twice.
		spare = st.Quorum.Alive - len(st.Quorum.Unreliable) + 1 - st.Quorum.Needed
	}
	return spare <= 0
}

// FailureTolerance returns how many more voters may fail. It is negative without quorum. A voter in Unreliable
// counts toward the current quorum but not as a reserve, because it could neither become leader nor follow a
// new one.
func (q Quorum) FailureTolerance() int {
	if q.Alive < q.Needed {
		return q.Alive - q.Needed
	}
	if q.Witness != nil && len(q.Witness.UsableBy) < 2 {
		return 0
	}
	reliable := q.Alive - len(q.Unreliable)
	return max(reliable-q.Needed, 0)
}

// AllResources returns the resources of all groups, in the order of the groups.
func (st Status) AllResources() []ResourceStatus {
	all := []ResourceStatus{}
	for _, g := range st.Groups {
		for _, r := range g.Resources {
			r.Group = g.Name
			all = append(all, r)
		}
	}
	return all
}

// Summary describes the votes in one line.
func (q Quorum) Summary() string {
	text := fmt.Sprintf("%d of %d voters are up (%d required)", q.Alive, q.Voters, q.Needed)
	if q.Description != "" {
		text += ": " + q.Description
	}
	if q.Pending != "" {
		text += " (" + q.Pending + ")"
	}
	return text
}

// OneDiskWarning explains Reply.StoredOnlyOn.
func OneDiskWarning(node string) string {
	return "this change is stored only on " + node + ". It is lost if you force quorum on the other member " +
		"before that member has reconnected."
}
