package cluster

import (
	"slices"
	"time"

	"hacluster/internal/core/incident"
	"hacluster/internal/core/lease"
)

// Role determines whether a node may own groups.
type Role string

const (
	RoleMember  Role = "member"
	RoleWitness Role = "witness" // A witness only votes.
)

// Admin is the administrative state of a node.
type Admin string

const (
	AdminUp Admin = "up"
	// AdminPaused means that the node keeps its groups, but gets no others if another node can run them.
	AdminPaused Admin = "paused"
	// AdminDrain is like AdminPaused, and also moves the node's groups away.
	AdminDrain Admin = "drain"
)

// Phase is the ownership state of a group. DESIGN.md shows the transitions, and owner.go implements them.
type Phase string

const (
	PhaseUnowned   Phase = "unowned"   // The group has no owner.
	PhaseOwned     Phase = "owned"     // The owner runs the group while it holds a lease.
	PhaseReleasing Phase = "releasing" // The owner must stop the group and report the epoch as released.
)

// State is the data that Raft replicates. It is immutable: Apply returns a new State that shares the unchanged maps
// and slices. All times in it come from wall clocks.
//
// The following invariants hold. Agents verify 2 to 6 with Check in every round. Tests and the simulator also verify 1.
//  1. An epoch never decreases, and every new owner gets a higher one.
//  2. Owner is empty exactly when Phase is PhaseUnowned.
//  3. An owner is a known node and not a witness.
//  4. Groups and Policy contain the same groups, so a group with an owner cannot be removed.
//  5. Events are ordered by Seq without gaps, and there are at most MaxEvents.
//  6. MoveTo and Kill are set only in PhaseReleasing.
type State struct {
	// Cluster is the cluster's name. ID is a random value that distinguishes clusters of the same name.
	Cluster string `json:"cluster"`
	ID      string `json:"id"`
	// Incarnation is a random value that changes with each forced quorum. It is empty before the first one.
	Incarnation string `json:"incarnation,omitempty"`
	// CAFingerprint identifies the current CA. It is empty before the first key rotation.
	CAFingerprint string `json:"keys,omitempty"`
	// KeysRotatedAt is the time of the latest key rotation, or zero.
	KeysRotatedAt time.Time `json:"keys_rotated_at,omitzero"`

	// Index is the Raft index of the latest applied entry.
	Index uint64 `json:"index"`

	// ConfigText is the current cluster.toml, which the node ConfigBy proposed at ConfigAt.
	ConfigVersion uint64    `json:"config_version"`
	ConfigText    string    `json:"config_text"`
	ConfigAt      time.Time `json:"config_at,omitzero"`
	ConfigBy      string    `json:"config_by,omitempty"`
	// LeaseEnforcement is the lease.Layer to which the proposer resolved lease_enforcement. Empty means lease.Address.
	LeaseEnforcement string `json:"lease_enforcement,omitempty"`
	// PreviousConfigs holds the most recently replaced configurations, oldest first.
	PreviousConfigs []PreviousConfig `json:"previous_configs,omitempty"`

	// Voters is the committed set of Raft voters.
	Voters lease.Voters `json:"voters"`
	// WitnessStore provides the third vote of a cluster of two members. It is nil if there is none.
	WitnessStore *WitnessStore `json:"witness_store,omitempty"`
	// Policy is what the proposer derived from ConfigText.
	Policy Policy                `json:"policy"`
	Nodes  map[string]NodeState  `json:"nodes"`
	Groups map[string]GroupState `json:"groups"`

	// Tokens holds the join tokens by ID.
	Tokens map[string]Token `json:"tokens,omitempty"`
	Users  Users            `json:"users,omitempty"`
	// SignOuts lists the ended sign-ins to the web console.
	SignOuts SignOuts `json:"sign_outs,omitempty" format:"2"`
	// Revoked holds the node IDs that the cluster refuses, with the time of revocation.
	Revoked map[string]time.Time `json:"revoked,omitempty"`
	// RemovedNodes holds, by name, the role that a node had when it was last removed.
	RemovedNodes map[string]Role `json:"removed_nodes,omitempty"`
	// RetiredEpochs holds the last epoch of each removed group, in case its name is used again.
	RetiredEpochs map[string]uint64 `json:"retired,omitempty"`

	Maintenance Maintenances `json:"maintenance,omitempty"`
	// Rolling is the unfinished rolling run, or nil.
	Rolling   *RollingRun   `json:"rolling,omitempty"`
	Receivers Receivers     `json:"receivers,omitempty"`
	Balancing BalancerState `json:"balancing,omitzero"`

	// Deployments lists the latest deployments that have ended, oldest first.
	Deployments []Deployment `json:"deployments,omitempty"`

	// QuorumLoss is the latest period without quorum.
	QuorumLoss QuorumLoss   `json:"quorum_loss,omitzero"`
	Incidents  incident.Log `json:"incidents,omitzero"`
	// Events is the history, oldest first. Seq is the sequence number of its last event.
	Events []Event `json:"events"`
	Seq    uint64  `json:"seq"`
}

// MaxEvents limits State.Events.
const MaxEvents = 1000

// PreviousConfig is a configuration that has been replaced.
type PreviousConfig struct {
	Version uint64    `json:"version"`
	Text    string    `json:"text"`
	At      time.Time `json:"at"` // when it was applied
	By      string    `json:"by,omitempty"`
	// LeaseEnforcement is the State.LeaseEnforcement of that time. The timing values depend on it.
	LeaseEnforcement string `json:"lease_enforcement,omitempty"`
}

// NodeState is the replicated state of a member or a witness.
type NodeState struct {
	// ID is the random identity of the installation. A node whose disk was wiped gets a new one.
	ID    string `json:"id"`
	Role  Role   `json:"role"`
	Admin Admin  `json:"admin"`

	// DrainForce means that a drain does not wait for a ready standby, and stops groups that no other node can take.
	DrainForce bool `json:"force,omitempty"`
	// DrainTimeout is how long open connections may continue after a drain has moved their group.
	DrainTimeout time.Duration `json:"drain_timeout_ns,omitempty"`
	// DrainTo, if set, is the preferred target of a drain.
	DrainTo string `json:"drain_to,omitempty"`
	// DrainAllowsOlder means that a drain proceeds even if the target has older files.
	DrainAllowsOlder bool `json:"drain_allows_older,omitempty" format:"1"`

	// Addresses lists host:port of the cluster port in order of preference, and Gossip lists the gossip port.
	Addresses []string  `json:"addresses"`
	Gossip    []string  `json:"gossip,omitempty"`
	Version   string    `json:"version,omitempty"`
	Joined    time.Time `json:"joined"`

	// Lost means that the leader has lost contact with the node and has not recorded its return.
	Lost bool `json:"lost,omitempty"`
	// LostAt is when Lost was last set.
	LostAt time.Time `json:"lost_at,omitzero"`
	// FencingLeader is the leader that has started to fence the node, until a result or the node's return is recorded.
	FencingLeader string `json:"fencing_leader,omitempty"`
	// Demoted means that the node had a vote and lost it. A node that has just joined is not demoted.
	Demoted bool `json:"demoted,omitempty"`
	// Losses holds the recent times at which the node was lost unexpectedly.
	Losses []time.Time `json:"losses,omitempty"`
	// QuarantinedUntil is when the node stops being the last choice for every group. See IsQuarantined.
	QuarantinedUntil time.Time `json:"quarantine,omitzero"`
	// TakeoverIndex is the Raft index of the latest takeover from this node, or initially that of its join.
	TakeoverIndex uint64 `json:"takeover_index"`
}

// GroupState is the replicated state of a group.
type GroupState struct {
	// Requests of administrators.

	// Offline means that the whole group should be offline (persistent_state).
	Offline bool `json:"offline,omitempty"`
	// MovedManually means that an administrator chose the owner, so auto_failback does not move the group.
	MovedManually bool `json:"moved,omitempty"`
	// PinnedUntil, if set, is when MovedManually expires. Until then, new settings do not move the group either.
	PinnedUntil time.Time `json:"pinned_until,omitzero"`
	// Plan is the scheduled switchover, or nil.
	Plan *Plan `json:"plan,omitempty"`
	// OfflineResources holds the resources that should be offline. A key is RESOURCE, or RESOURCE@NODE for one node.
	OfflineResources map[string]bool `json:"offline_resources,omitempty"`
	// OnlineRequests counts online requests, with the same keys. The empty key stands for the whole group.
	OnlineRequests map[string]uint64 `json:"online_requests,omitempty"`
	// ManualRestart is the latest restart that was requested.
	ManualRestart ManualRestart `json:"manual_restart,omitzero"`
	// InjectedFailure is the latest failure that was requested as a test, or nil.
	InjectedFailure *InjectedFailure `json:"injected_failure,omitempty"`

	// Ownership.

	Phase Phase  `json:"phase"`
	Owner string `json:"owner,omitempty"`
	Epoch uint64 `json:"epoch"`
	// InitialEpoch is the epoch at which the group was added to the configuration.
	InitialEpoch uint64 `json:"initial_epoch,omitempty"`
	// FoundRunningOn lists the nodes on which the group's service was already running at that time.
	FoundRunningOn []string `json:"found_running_on,omitempty"`
	// TakeoverIndex is the Raft index of the latest takeover. It is 0 once no previous owner can still act.
	TakeoverIndex uint64 `json:"takeover_index,omitempty"`
	// ConfirmationRequest is the latest request that has preceded a planned move.
	ConfirmationRequest ConfirmationRequest `json:"confirmation_request,omitzero"`
	// MoveTo is the intended next owner during a release. If it is empty, the leader chooses one afterwards.
	MoveTo string `json:"move_to,omitempty"`
	// RebootWait is set from the release by a rebooting owner until the group has an owner again.
	RebootWait *RebootWait `json:"reboot_wait,omitempty" format:"3"`
	// Kill means that the releasing owner must kill the resources that have not stopped yet.
	Kill bool `json:"kill,omitempty"`
	// BlockedEpoch is the latest epoch in which an owner with a fence device failed to stop a resource, or 0.
	BlockedEpoch uint64 `json:"blocked_epoch,omitempty"`
	// TakenFrom holds, by node, the latest epoch that the node lost in a takeover.
	TakenFrom map[string]uint64 `json:"taken_from,omitempty"`
	// VIPsWereHeld means that LastOwner held the virtual IPs until the owner got them, so no other machine uses them.
	VIPsWereHeld bool `json:"vips_were_held,omitempty"`
	// Down is described at State.IsGroupDown.
	Down bool `json:"down,omitempty"`
	// Trigger, Why and Since are the cause, the explanation and the time of the latest transition.
	Trigger   Trigger   `json:"trigger,omitempty"`
	Why       Reason    `json:"why"`
	Since     time.Time `json:"since"`
	LastOwner string    `json:"last_owner,omitempty"`
	// LastRan holds, by node, when the cold services last stopped there after they had worked.
	LastRan map[string]time.Time `json:"last_ran,omitempty"`
	// DataOn lists the members with undeclared data, in the order in which they got it. It is empty while only the owner has any.
	DataOn []string `json:"data_on,omitempty" format:"3"`
	// Mirror is set if the group has mirrored directories.
	Mirror MirrorState `json:"mirror,omitzero" format:"3"`

	// Recovery from failures.

	Recovery     Recovery     `json:"recovery,omitzero"`
	RestartOrder RestartOrder `json:"restart_order,omitzero"`
	// Failovers holds the times of the failovers that count against failover_threshold.
	Failovers []time.Time `json:"failovers,omitempty"`
	// Rollback is set after a planned move was undone, until the next attempt or the repair of the target.
	Rollback *Rollback `json:"rollback,omitempty"`

	// Reconfigured means that the latest configuration has changed the settings of the group. It is used for advice only.
	Reconfigured bool `json:"reconfigured,omitempty"`
	// Recorded says which outages and which failover have become incidents. See RecordedInEpoch.
	Recorded Recorded `json:"recorded,omitzero"`
	// History holds the outages of the last 30 days. It is used for display only.
	History incident.History `json:"history,omitzero"`

	// Proven holds, by resource, the marks that identify the probes which have passed at least once on some node.
	Proven map[string][]string `json:"proven,omitempty"`
	// Drain is set while connections finish on the previous owner after a switchover.
	Drain *Drain `json:"drain,omitempty"`
}

// IsNew reports whether the group has had no owner since it was configured, and no administrator has taken it offline.
// If the service of a new group already runs on a node, it keeps running and that node gets the group.
func (g GroupState) IsNew() bool {
	neverOwned := g.Phase == PhaseUnowned && g.Epoch == g.InitialEpoch
	return neverOwned && (g.Trigger == TriggerConfig || g.Trigger == TriggerOnline)
}

// LacksProven reports whether any of the marks is missing from the resource's entry in Proven.
func (g GroupState) LacksProven(resource string, marks []string) bool {
	return slices.ContainsFunc(marks, func(m string) bool { return !slices.Contains(g.Proven[resource], m) })
}

// DefersRestart reports whether a node postpones the restart that new settings require for a group's hot standby
// resources. This keeps a change of settings from restarting the instance that clients are using.
func (s State) DefersRestart(group, node string) bool {
	gs := s.Groups[group]
	if gs.Owner != node {
		mayBeNextOwner := gs.Phase == PhaseReleasing && (gs.MoveTo == node || gs.MoveTo == "")
		hasConnections := gs.Drain != nil && gs.Drain.Node == node
		return mayBeNextOwner || hasConnections
	}
	// The owner waits if another node can apply the settings first.
	policy, _ := s.Policy.Group(group)
	// order-free: any match gives the same result.
	for name, n := range s.Nodes {
		if name != node && n.Role == RoleMember && policy.IsPossibleOwner(name) {
			return true
		}
	}
	return false
}
