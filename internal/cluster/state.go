package cluster

import (
	"slices"
	"time"

	"hacluster/internal/lease"
)

// Role says whether a node may own groups.
type Role string

const (
	RoleMember  Role = "member"
	RoleWitness Role = "witness" // votes, owns nothing
)

// Admin is the state of a node that an administrator has set.
type Admin string

const (
	AdminUp     Admin = "up"
	AdminPaused Admin = "paused" // no group is placed here, if another node can serve it; what it owns stays
	AdminDrain  Admin = "drain"  // paused, and what it owns moves away
)

// Phase is where a group stands between owners. Edges: unowned -> owned -> releasing -> unowned|owned, owned -> owned
// (takeover by lease expiry).
type Phase string

const (
	PhaseUnowned   Phase = "unowned"   // no node holds it: never owned, or released and read back
	PhaseOwned     Phase = "owned"     // Owner acts for Epoch while it holds a lease
	PhaseReleasing Phase = "releasing" // Owner must release Epoch and report it
)

// State is what the Raft group replicates: decisions, never telemetry.
//
// Invariants. Check tests 2 to 6, in each round of an agent; tests and the simulator also compare two states for 1:
//  1. An epoch never falls, and every change of owner raises it.
//  2. Owner is empty exactly when Phase is unowned.
//  3. An owner is a known member node that is not a witness.
//  4. A group has state exactly when the policy has it (a group with an owner cannot be removed).
//  5. Events are ordered by Seq without gaps and bounded by MaxEvents.
//  6. MoveTo and Kill are set only while releasing.
type State struct {
	Identity
	Index uint64 `json:"index"` // Raft index of the newest command applied
	Configured
	Voters lease.Voters          `json:"voters"` // of the Raft group, as its log has it
	Policy Policy                `json:"policy"` // derived from ConfigText by the proposer
	Nodes  map[string]NodeState  `json:"nodes"`
	Groups map[string]GroupState `json:"groups"`
	Admitted
	RetiredEpochs map[string]uint64 `json:"retired,omitempty"` // newest epoch of groups that were removed
	Works
	Receivers  Receivers     `json:"receivers,omitempty"`
	Balancing  BalancerState `json:"balancing,omitzero"`
	QuorumLoss QuorumLoss    `json:"dark,omitzero"` // the newest time without a majority
	Events     []Event       `json:"events"`
	Seq        uint64        `json:"seq"` // of the newest event
}

// Admitted is who may use the cluster, or join it, besides its nodes.
type Admitted struct {
	Tokens  map[string]Token     `json:"tokens,omitempty"`  // by token id
	Users   Users                `json:"users,omitempty"`   // by name
	Revoked map[string]time.Time `json:"revoked,omitempty"` // node ids (certificates) that were removed
}

// Configured is the configuration in force, and those before it.
type Configured struct {
	ConfigVersion uint64    `json:"config_version"`
	ConfigText    string    `json:"config_text"`         // cluster.toml as applied
	ConfigAt      time.Time `json:"config_at,omitzero"`  // when it was, by the wall clock of the proposer
	ConfigBy      string    `json:"config_by,omitempty"` // the node that proposed it
	// what the proposer resolved the configuration's kernel_lease to: a lease.Layer; empty: address
	KernelLease     string           `json:"kernel_lease,omitempty"`
	PreviousConfigs []PreviousConfig `json:"former,omitempty"` // newest last; some of the newest
}

// PreviousConfig is a configuration that was replaced.
type PreviousConfig struct {
	Version uint64    `json:"version"`
	Text    string    `json:"text"`
	At      time.Time `json:"at"` // when it was applied
	By      string    `json:"by,omitempty"`
}

// Works is what administrators are working on.
type Works struct {
	Maintenance Maintenances `json:"maintenance,omitempty"`
	Rolling     *RollingRun  `json:"rolling,omitempty"` // nil: no run has begun, or all have ended
}

// Identity tells this cluster from every other one.
type Identity struct {
	Cluster string `json:"cluster"`
	ID      string `json:"id"` // random, set at init
	// random, new at each forced quorum; empty: none was forced
	Incarnation string `json:"incarnation,omitempty"`
	// fingerprint of the authority in force; empty: as founded
	CAFingerprint string `json:"keys,omitempty"`
}

// MaxEvents bounds the replicated history.
const MaxEvents = 1000

// NodeState is one member of the cluster.
type NodeState struct {
	ID    string `json:"id"` // random identity of this installation; a wiped disk has another
	Role  Role   `json:"role"`
	Admin Admin  `json:"admin"`
	Draining
	Addresses []string  `json:"addresses"` // host:port of the cluster port, in order of preference
	Gossip    []string  `json:"gossip,omitempty"`
	Version   string    `json:"version,omitempty"`
	Joined    time.Time `json:"joined"`
	// the leader lost it, and it has not returned yet; for display and history
	Lost bool `json:"lost,omitempty"`
	// Demoted means that the node had a vote and lost it. A node that has just joined is not demoted.
	Demoted bool `json:"demoted,omitempty"`
	Flapping
	// Raft index of the newest takeover from it; at first, of its joining
	TakeoverIndex uint64 `json:"loss"`
}

// Draining says how groups leave a node that is drained.
type Draining struct {
	// it waits for no ready standby, and takes offline what no other node can take
	DrainForce bool `json:"force,omitempty"`
	// how long open connections may continue there; 0: they end with each move
	DrainTimeout time.Duration `json:"finish_ns,omitempty"`
	DrainTo      string        `json:"drain_to,omitempty"` // the first choice for its groups; empty: none
}

// GroupState is the replicated part of a group.
type GroupState struct {
	Wanted
	Phase          Phase    `json:"phase"`
	Owner          string   `json:"owner,omitempty"`
	Epoch          uint64   `json:"epoch"`
	InitialEpoch   uint64   `json:"born,omitempty"`  // Epoch when the group was configured
	FoundRunningOn []string `json:"found,omitempty"` // nodes on which its service ran at that time
	// Raft index of the newest takeover from an owner that had not released it; 0: all former owners are known to hold
	// nothing
	TakeoverIndex uint64 `json:"taken,omitempty"`
	MoveTo        string `json:"move_to,omitempty"` // while releasing: wanted next owner, empty: choose
	// while releasing: by an administrator's order, what does not stop at once is killed
	Kill      bool      `json:"kill,omitempty"`
	Why       Reason    `json:"why"`   // of the newest transition
	Since     time.Time `json:"since"` // wall clock of the proposer
	LastOwner string    `json:"last_owner,omitempty"`
	Failures
	// by resource: the marks of its probes that have passed on some node
	Proven map[string][]string `json:"proven,omitempty"`
	// connections of the newest planned move that finish on the former owner
	Drain *Drain `json:"drain,omitempty"`
}

// Wanted is what administrators have ordered for a group.
type Wanted struct {
	Offline bool `json:"offline,omitempty"` // all of it is to be offline (persistent_state)
	// an administrator moved it to its owner: auto_failback does not undo that
	MovedManually bool `json:"moved,omitempty"`
	// with Moved: only until then; until then it does not leave for new settings either. Zero: for good
	PinnedUntil time.Time `json:"pinned_until,omitzero"`
	Plan        *Plan     `json:"plan,omitempty"` // nil: no move is planned
	// resources an administrator took offline; RESOURCE@NODE: on one node
	OfflineResources map[string]bool `json:"offline_resources,omitempty"`
	// how often an administrator wanted them online (OnlineRequestCount)
	OnlineRequests  map[string]uint64 `json:"online_orders,omitempty"`
	InjectedFailure *InjectedFailure  `json:"staged,omitempty"` // the newest failure that was a test; never changed in place
}

// Failures is what a group remembers of its failures. It ends when the group has stayed online.
type Failures struct {
	Failovers       []time.Time          `json:"failovers,omitempty"` // failovers by failure, wall clock, bounded
	FailedOn        map[string]time.Time `json:"given_up,omitempty"`  // nodes on which this group failed, and when
	Failed          bool                 `json:"failed,omitempty"`    // a round of tries has ended without success
	FailedResources []string             `json:"broken,omitempty"`    // of a failed group: what was not online at that time
	// newest moves away from a service that responded, but failed its probes
	UnhealthyMoves []time.Time `json:"unwell,omitempty"`
	Retries        int         `json:"retries,omitempty"` // rounds since the group was last online
	Round          uint64      `json:"round,omitempty"`   // raised to make nodes forget their restart counters
	RetryAt        time.Time   `json:"retry_at,omitzero"` // next round, zero: none
	RetryReason    string      `json:"fresh,omitempty"`   // of a failed group: the reason for a new round now
	QuorumLoss     *QuorumLoss `json:"dark,omitempty"`    // since which it has not been served; never changed in place
}

// IsNew reports whether the group has had no owner since it was configured, and no administrator has taken it
// offline. A service that runs already then keeps running, and its node gets the group.
func (g GroupState) IsNew() bool {
	return g.Phase == PhaseUnowned && g.Epoch == g.InitialEpoch && (g.Why.Rule == RuleConfig || g.Why.Rule == RuleOnline)
}

// LacksProven reports whether one of the marks of a resource is not among the known ones.
func (g GroupState) LacksProven(resource string, marks []string) bool {
	return slices.ContainsFunc(marks, func(m string) bool { return !slices.Contains(g.Proven[resource], m) })
}

// DefersRestart reports whether a node keeps the former settings of resources that run on every node, after a configuration
// that needs a restart. It does so if it owns the group and another node can apply the new settings first, if it
// still has open connections of the group, and if it may be the next owner. So the last instance that responds is not
// restarted for a setting.
func (s State) DefersRestart(group, node string) bool {
	g, _ := s.Policy.Group(group)
	gs := s.Groups[group]
	if gs.Owner != node {
		next := gs.Phase == PhaseReleasing && (gs.MoveTo == node || gs.MoveTo == "")
		return next || gs.Drain != nil && gs.Drain.Node == node
	}
	// order-free: is there one
	for name, n := range s.Nodes {
		if name != node && n.Role == RoleMember && g.IsPossibleOwner(name) {
			return true
		}
	}
	return false
}
