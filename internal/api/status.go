package api

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/balancer"
	"hacluster/internal/cluster"
	"hacluster/internal/lease"
)

// Status is GET /v1/status.
type Status struct {
	Cluster  string        `json:"cluster"`            // its name
	Profile  lease.Profile `json:"profile"`            // of the timing: fast, lan, standard
	Timing   lease.Timing  `json:"timing,omitzero"`    // the timing in force, in nanoseconds
	Health   Health        `json:"health"`             // healthy, degraded, down
	Quorum   Quorum        `json:"quorum"`             // the losses that the cluster can still survive
	Leader   string        `json:"leader,omitempty"`   // node that leads; absent: none is known
	Node     string        `json:"node"`               // that answered
	Stale    bool          `json:"stale"`              // answered without the leader, from this node's copy
	At       time.Time     `json:"at"`                 // wall clock of the answering node
	Config   uint64        `json:"config"`             // version applied
	Nodes    []NodeStatus  `json:"nodes"`              // by name
	Groups   []GroupStatus `json:"groups"`             // by name
	Warnings []string      `json:"warnings,omitempty"` // faults, with advice
	// what administrators work on, and the cluster leaves alone
	Maintenance cluster.Maintenances `json:"maintenance,omitempty"`
	Rolling     *RollingStatus       `json:"rolling,omitempty"`    // work on one node after the other
	Balancers   []balancer.Server    `json:"balancers,omitempty"`  // web servers in front of the cluster
	LastEvent   *cluster.Event       `json:"last_event,omitempty"` // the newest of the history
	// without a leader only: the last entry in the log of the answering node
	Log *LogPosition `json:"log,omitempty"`
}

// RollingStatus is a rolling run.
type RollingStatus struct {
	cluster.Run
	Waits string `json:"waits,omitempty"` // what the present node waits for
}

// LogPosition is the position of the last entry in a node's log. When a majority is permanently lost, the survivor with the
// greatest term, then index, has all decisions.
type LogPosition struct {
	Term    uint64 `json:"term"`
	Index   uint64 `json:"index"`
	Applied uint64 `json:"applied"`
}

// Health summarises a status; hactl status exits with 0, 1 or 2 according to it.
type Health string

const (
	HealthOK       Health = "healthy"
	HealthDegraded Health = "degraded"
	HealthDown     Health = "down" // a group is down, or there is no quorum
)

// Quorum describes in numbers and words which losses the cluster can still survive.
type Quorum struct {
	Voters int    `json:"voters"` // nodes that vote
	Alive  int    `json:"alive"`  // of them respond
	Needed int    `json:"needed"` // a majority
	Margin string `json:"margin"` // the same in words: "one more voter may fail"
	// of those that respond, the ones that nobody can call, whose disk fails, or that are being fenced
	Closed []string `json:"closed,omitempty"`
	// without a leader only: when the answering node last knew one
	Lost time.Time `json:"lost,omitzero"`

	Dynamic   bool   `json:"dynamic,omitempty"`    // dynamic quorum is on, and the cluster has two members
	OnlyVoter string `json:"only_voter,omitempty"` // the voter, if just one of several nodes votes
	Pending   string `json:"pending,omitempty"`    // the change of voters that is in progress, in words
	Survives  string `json:"survives,omitempty"`   // which failures the cluster survives now, in words
}

// NodeStatus is one node.
type NodeStatus struct {
	Name      string        `json:"name"`              // of the node
	Role      cluster.Role  `json:"role"`              // member, witness
	State     string        `json:"state"`             // up, down, paused, joining; unknown without a leader
	Flags     []string      `json:"flags,omitempty"`   // draining, drained, isolated, leaving, ...
	Leader    bool          `json:"leader"`            // it leads
	Voter     bool          `json:"voter"`             // it votes
	Version   string        `json:"version,omitempty"` // of its agent
	Addresses []string      `json:"addresses"`         // host:port, best first
	LastSeen  time.Duration `json:"last_seen_ns"`      // since its last heartbeat to the leader; negative: never
	Lease     time.Duration `json:"lease_ns"`          // remaining time of its lease, at least; 0: none
	Groups    []string      `json:"groups,omitempty"`  // that it owns
	Clients   string        `json:"clients,omitempty"` // what they still do there, by way of web servers in front
	Release   string        `json:"release,omitempty"` // the layers that enforce it, besides the gate
	Gate      bool          `json:"gate"`              // its kernel supports the gate
	NoGate    string        `json:"no_gate,omitempty"` // why not
	// of a node with longer leases, for lack of a gate: from its last heartbeat until another acts
	TakeoverWait time.Duration `json:"takeover_wait_ns,omitempty"`
	Config       uint64        `json:"config,omitempty"` // version of the configuration that it uses; 0: unknown

	Pauses []cluster.Pause `json:"pauses,omitempty"` // of the last 14 days, oldest first
}

// Values of NodeStatus.State.
const (
	NodeUp      = "up"
	NodePaused  = "paused" // it responds, and takes no group
	NodeDown    = "down"
	NodeJoining = "joining" // it has not responded since it joined
	NodeUnknown = "unknown" // only a leader knows it
)

// Those of NodeStatus.Flags on which other packages act.
const (
	FlagDraining    = "draining"     // groups or connections are still leaving it
	FlagDrained     = "drained"      // the drain has finished
	FlagLeaving     = "leaving"      // its agent hands over and ends
	FlagMustRejoin  = "must-rejoin"  // a forced quorum left it behind
	FlagQuarantine  = "quarantine"   // it was lost again and again
	FlagBeingFenced = "being-fenced" // a device may switch it off at any moment
	FlagFenced      = "fenced"       // a device has switched it off, and it has been silent since
	FlagNoRequests  = "no-requests"  // `hactl balancer` has taken it out of the web servers in front
)

// Responds reports that the leader receives the heartbeats of the node.
func (n NodeStatus) Responds() bool { return n.State == NodeUp || n.State == NodePaused }

// IsDrainFlag reports whether a flag says that a node is drained, or is being drained.
func IsDrainFlag(flag string) bool { return flag == FlagDrained || flag == FlagDraining }

// GroupStatus is one group.
type GroupStatus struct {
	Name string `json:"name"` // of the group
	// online, offline, failed, partial-online, pending, unknown
	State string        `json:"state"`
	Owner string        `json:"owner,omitempty"` // node that owns it; absent: none
	Epoch uint64        `json:"epoch"`           // grows with each change of owner
	Phase cluster.Phase `json:"phase"`           // unowned, owned, releasing
	// time of that decision, or end of the newest time without a majority
	Since time.Time `json:"since"`
	// an administrator took it offline, or it has priority 0 and was never started
	Offline bool `json:"wanted_offline,omitempty"`
	// the planned move: `at`, `to`, and `pin_until` if it is to stay there
	Plan   *cluster.Plan `json:"plan,omitempty"`
	Pinned time.Time     `json:"pinned_until,omitzero"` // until then it leaves its owner for a failure only
	// a round of attempts has failed: the next one begins after a pause
	GaveUp bool `json:"gave_up,omitempty"`
	// nodes on which something runs with its previous settings, until another node has taken over
	Former    []string         `json:"former_settings,omitempty"`
	Addresses []string         `json:"addresses,omitempty"` // its floating addresses
	Why       cluster.Reason   `json:"why"`                 // the newest decision about it
	Notes     []string         `json:"notes,omitempty"`     // current information, with advice
	Standbys  []StandbyStatus  `json:"standbys,omitempty"`  // possible owners, best first, then the others
	Resources []ResourceStatus `json:"resources"`           // each on its owner, or on each node where it runs
	// nodes on which a service should be stopped but may still run
	Blocked []string       `json:"blocked_on,omitempty"`
	Move    *Move          `json:"move,omitempty"`   // newest change of owner in the history
	Outage  *cluster.Event `json:"outage,omitempty"` // newest later outage without a change of owner
}

// Values of GroupStatus.State.
const (
	GroupOnline  = "online"
	GroupPartial = "partial-online" // a resource is offline by order, or does not answer
	GroupPending = "pending"        // it starts, stops or moves
	GroupOffline = "offline"
	GroupFailed  = "failed"
	GroupUnknown = "unknown"
)

// StandbyStatus is a node that could take a group.
type StandbyStatus struct {
	Node    string `json:"node"`              // its name
	Ready   bool   `json:"ready"`             // the group would move there if it had to leave its owner now
	Why     string `json:"why,omitempty"`     // why not
	Rescues bool   `json:"rescues,omitempty"` // it would all the same if no other node could take the group
}

// ResourceStatus is a resource, on its owner or on each node where it runs.
type ResourceStatus struct {
	Group string `json:"group"` // its group
	Name  string `json:"name"`  // of the resource
	Type  string `json:"type"`  // as in cluster.toml
	Node  string `json:"node"`  // node that reports it
	// initializing, online, offline, failed, online-pending, offline-pending, frozen, unknown
	State cluster.ResourceState `json:"state"`
	// of its probes: healthy, degraded, failing, unwell, starting, hung, dead, ...
	Verdict string    `json:"verdict,omitempty"`
	Detail  string    `json:"detail,omitempty"` // text from the operating system or a probe
	Since   time.Time `json:"since,omitzero"`   // when the state began, by the clock of the node
	Side    bool      `json:"side,omitempty"`   // clients do not need it: a side resource (restart_action none)
	Left    bool      `json:"left,omitempty"`   // it has failed, and is not proven to have ended
}

// RejoinAdvice is the advice for a node that a forced quorum left behind. The text follows the name of the node.
func RejoinAdvice(node string) string {
	return fmt.Sprintf("must rejoin, because the quorum was forced. If %s was the only voter, start it with its network "+
		"connected. Otherwise keep had disabled there until it has rejoined. Run `hactl node rejoin --token TOKEN` on "+
		"%[1]s. To get a new token, run `hactl token --rejoin %[1]s` here.", node)
}

// NoQuorumAdvice is the advice for a command that failed because no leader is reachable.
const NoQuorumAdvice = "run `hactl status` to see which voters are missing. Start them or repair the network to " +
	"restore a majority. If they are powered off and cannot be started, run `hactl quorum force` on a surviving member"

// LostVoterAdvice says what to do if this node cannot reach the only voter. Otherwise it returns "".
func (st Status) LostVoterAdvice() string {
	voter := st.Quorum.OnlyVoter
	if !st.Stale || st.Leader != "" || voter == "" || voter == st.Node {
		return ""
	}
	survivor := "a surviving member"
	for _, n := range st.Nodes { // this node may be the witness, which cannot force the quorum
		if n.Name != voter && n.Role == cluster.RoleMember && survivor != st.Node {
			survivor = n.Name
		}
	}
	return fmt.Sprintf("If only the network has failed, %s is still serving. If %[1]s has crashed, start it again, or "+
		"make sure that it is powered off and run `hactl quorum force` on %s.", voter, survivor)
}

// BlockedOn begins the note of a group that waits for a human, followed by the node.
const BlockedOn = "blocked on "

// FailedOn begins the note about a cold standby on which a group failed when it was there last, followed by the node.
const FailedOn = "it failed on "

// DrainingNote begins the note of a group whose connections still finish on a former owner.
const DrainingNote = "draining "

// ShutOutWarning begins the warning of a node that the other nodes refuse. Its information about the cluster is
// outdated.
const ShutOutWarning = "this node is no member any more, says"

// NoGateWarning begins the warning of a node that cannot own groups while the gate is in force.
const NoGateWarning = "its kernel does not carry the gate"

// FindNode returns the named node, or a refusal that lists the existing nodes.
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

// FindGroup returns the named group, or a refusal that lists the existing groups.
func (st Status) FindGroup(name string) (GroupStatus, error) {
	var names []string
	for _, g := range st.Groups {
		if g.Name == name {
			return g, nil
		}
		names = append(names, g.Name)
	}
	if len(names) == 0 && st.Stale {
		return GroupStatus{}, Errorf(CodeNoQuorum, "hactl status shows who is missing",
			"this node does not know the groups before it has heard a leader")
	}
	return GroupStatus{}, UnknownNameError("group", name, names)
}

// ShutdownLosesQuorum reports whether the cluster would lose quorum even by a graceful shutdown of this node.
func (st Status) ShutdownLosesQuorum(node string) bool {
	// Changing the votes takes time, so it cannot rely on a voter that is being fenced or accepts no connections.
	votesCanChange := st.Quorum.Dynamic && st.HasOtherMember(node) && len(st.Quorum.Closed) == 0
	return st.CrashLosesQuorum(node) && !votesCanChange
}

// HasOtherMember reports whether a member other than this node responds and is not shutting down.
func (st Status) HasOtherMember(node string) bool {
	return slices.ContainsFunc(st.Nodes, func(n NodeStatus) bool {
		return n.Name != node && n.Role == cluster.RoleMember && n.Responds() && !slices.Contains(n.Flags, FlagLeaving)
	})
}

// CrashLosesQuorum reports whether the cluster would have no majority without the vote of this node.
func (st Status) CrashLosesQuorum(node string) bool {
	n, err := st.FindNode(node)
	spare := st.Quorum.FailureTolerance()
	if slices.Contains(st.Quorum.Closed, node) { // the others lose nothing that they could count on
		spare = st.Quorum.Alive - len(st.Quorum.Closed) + 1 - st.Quorum.Needed
	}
	return err == nil && n.Voter && n.State != NodeDown && spare <= 0
}

// FailureTolerance is how many voters may fail; negative: there is no majority. One that the others cannot call votes now, but
// after the loss of another node it can neither lead nor be led.
func (q Quorum) FailureTolerance() int {
	return max(q.Alive-len(q.Closed), min(q.Alive, q.Needed)) - q.Needed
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

// EvictionWarning is the warning of a node that the other nodes refuse; empty: they do not.
func (s Status) EvictionWarning() string {
	for _, w := range s.Warnings {
		if text, ok := strings.CutPrefix(w, s.Node+": "); ok && strings.HasPrefix(text, ShutOutWarning) {
			return text
		}
	}
	return ""
}

// Summary describes the votes in one line.
func (q Quorum) Summary() string {
	text := fmt.Sprintf("%d of %d voters, %d needed", q.Alive, q.Voters, q.Needed)
	if q.Margin != "" {
		text += ": " + q.Margin
	}
	if q.Pending != "" {
		text += " (" + q.Pending + ")"
	}
	return text
}

// OneDiskWarning explains Reply.StoredOnlyOn.
func OneDiskWarning(node string) string {
	return "this change is on one disk only, on " + node + ". It is lost if you force the quorum on the other member " +
		"before that member has reconnected."
}
