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
	Retired map[string]uint64 `json:"retired,omitempty"` // newest epoch of groups that were removed
	Works
	Receivers Receivers        `json:"receivers,omitempty"`
	Balancing StateOfBalancing `json:"balancing,omitzero"`
	Dark      Dark             `json:"dark,omitzero"` // the newest time without a majority
	Events    []Event          `json:"events"`
	Seq       uint64           `json:"seq"` // of the newest event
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
	KernelLease string         `json:"kernel_lease,omitempty"`
	Former      []FormerConfig `json:"former,omitempty"` // newest last; some of the newest
}

// FormerConfig is a configuration that was replaced.
type FormerConfig struct {
	Version uint64    `json:"version"`
	Text    string    `json:"text"`
	At      time.Time `json:"at"` // when it was applied
	By      string    `json:"by,omitempty"`
}

// Bounds of Configured.Former.
const (
	maxFormer     = 10
	maxFormerText = 1 << 20 // bytes of all texts
)

// configure puts another configuration in force.
func (c Configured) configure(text, layer string, at time.Time, by string) Configured {
	if c.ConfigVersion > 0 {
		c.Former = append(slices.Clone(c.Former), FormerConfig{c.ConfigVersion, c.ConfigText, c.ConfigAt, c.ConfigBy})
		size := 0
		for i, f := range slices.Backward(c.Former) {
			if size += len(f.Text); size > maxFormerText || len(c.Former)-i > maxFormer {
				c.Former = c.Former[i+1:]
				break
			}
		}
	}
	c.ConfigVersion++
	c.ConfigText, c.KernelLease, c.ConfigAt, c.ConfigBy = text, layer, at, by
	return c
}

// Works is what administrators are working on.
type Works struct {
	Maintenance Maintenances `json:"maintenance,omitempty"`
	Rolling     *Run         `json:"rolling,omitempty"` // nil: no run has begun, or all have ended
}

// Identity tells this cluster from every other one.
type Identity struct {
	Cluster string `json:"cluster"`
	ID      string `json:"id"` // random, set at init
	// random, new at each forced quorum; empty: none was forced
	Incarnation string `json:"incarnation,omitempty"`
	// fingerprint of the authority in force; empty: as founded
	Keys string `json:"keys,omitempty"`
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
	Loss uint64 `json:"loss"`
}

// Draining says how groups leave a node that is drained.
type Draining struct {
	// it waits for no ready standby, and takes offline what no other node can take
	Force bool `json:"force,omitempty"`
	// how long open connections may continue there; 0: they end with each move
	Finish time.Duration `json:"finish_ns,omitempty"`
	To     string        `json:"drain_to,omitempty"` // the first choice for its groups; empty: none
}

// GroupState is the replicated part of a group.
type GroupState struct {
	Wanted
	Phase Phase    `json:"phase"`
	Owner string   `json:"owner,omitempty"`
	Epoch uint64   `json:"epoch"`
	Born  uint64   `json:"born,omitempty"`  // Epoch when the group was configured
	Found []string `json:"found,omitempty"` // nodes on which its service ran at that time
	// Raft index of the newest takeover from an owner that had not released it; 0: all former owners are known to hold
	// nothing
	Taken  uint64 `json:"taken,omitempty"`
	MoveTo string `json:"move_to,omitempty"` // while releasing: wanted next owner, empty: choose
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
	Moved bool `json:"moved,omitempty"`
	// with Moved: only until then; until then it does not leave for new settings either. Zero: for good
	Pinned time.Time `json:"pinned_until,omitzero"`
	Plan   *Plan     `json:"plan,omitempty"` // nil: no move is planned
	// resources an administrator took offline; RESOURCE@NODE: on one node
	Resources map[string]bool `json:"offline_resources,omitempty"`
	// how often an administrator wanted them online (OnlineOrders)
	Orders map[string]uint64 `json:"online_orders,omitempty"`
	Staged *Staged           `json:"staged,omitempty"` // the newest failure that was a test; never changed in place
}

// Failures is what a group remembers of its failures. It ends when the group has stayed online.
type Failures struct {
	Failovers []time.Time          `json:"failovers,omitempty"` // failovers by failure, wall clock, bounded
	GivenUp   map[string]time.Time `json:"given_up,omitempty"`  // nodes on which this group failed, and when
	Failed    bool                 `json:"failed,omitempty"`    // a round of tries has ended without success
	Broken    []string             `json:"broken,omitempty"`    // of a failed group: what was not online at that time
	// newest moves away from a service that responded, but failed its probes
	Unwell  []time.Time `json:"unwell,omitempty"`
	Retries int         `json:"retries,omitempty"` // rounds since the group was last online
	Round   uint64      `json:"round,omitempty"`   // raised to make nodes forget their restart counters
	RetryAt time.Time   `json:"retry_at,omitzero"` // next round, zero: none
	Fresh   string      `json:"fresh,omitempty"`   // of a failed group: the reason for a new round now
	Dark    *Dark       `json:"dark,omitempty"`    // since which it has not been served; never changed in place
}

// Token is a one-time join token; the secret is kept as a hash only.
type Token struct {
	Hash    string    `json:"hash"` // hex SHA-256 of the secret
	Role    Role      `json:"role"`
	Rejoin  string    `json:"rejoin,omitempty"` // name of the member that may rejoin with it under a new identity
	Made    time.Time `json:"made,omitzero"`
	Expires time.Time `json:"expires"`
	Used    string    `json:"used,omitempty"` // node name
}

// Expired reports whether the token is no longer valid. A token from a clock that was far ahead expires when the
// clock is corrected; otherwise it would be valid for too long.
func (t Token) Expired(at time.Time) bool {
	return !t.Expires.After(at) || !t.Made.IsZero() && t.Made.Sub(at) > t.Expires.Sub(t.Made)
}

// CommandKind names a command.
type CommandKind string

const (
	CmdInit        CommandKind = "init"         // cluster name, id
	CmdConfig      CommandKind = "config"       // ConfigText + Policy
	CmdNode        CommandKind = "node"         // add or update a node
	CmdRemoveNode  CommandKind = "remove-node"  // its identity is revoked
	CmdReplaceNode CommandKind = "replace-node" // a member rejoins with a new identity; its old one is revoked
	CmdKeys        CommandKind = "keys"         // ID is the fingerprint of a new authority
	// last command before one node continues alone; never proposed
	CmdForce       CommandKind = "force"
	CmdAdmin       CommandKind = "admin"        // node pause, drain, resume
	CmdGroupAdmin  CommandKind = "group-admin"  // group online, offline
	CmdAssign      CommandKind = "assign"       // unowned -> owned
	CmdRelease     CommandKind = "release"      // owned -> releasing
	CmdReleased    CommandKind = "released"     // releasing -> unowned, or straight to the next owner
	CmdKill        CommandKind = "kill"         // releasing: what does not stop at once is killed
	CmdTakeover    CommandKind = "takeover"     // owned|releasing -> owned elsewhere by proof of expiry
	CmdGroupFailed CommandKind = "group-failed" // stays where it is, failed
	CmdGroupWell   CommandKind = "group-well"   // recovered automatically
	CmdRetry       CommandKind = "retry"        // one new round
	CmdNodeSeen    CommandKind = "node-seen"    // lost, or back
	CmdToken       CommandKind = "token"        // ID names a new join token
	CmdUseToken    CommandKind = "use-token"    // a node joins with it
	CmdUser        CommandKind = "user"         // ID is the name of a new user
	CmdRemoveUser  CommandKind = "remove-user"  // ID is the name
	CmdDrained     CommandKind = "drained"      // connections of a planned move have ended
	CmdProven      CommandKind = "proven"       // a probe has passed for the first time since it was configured
	CmdSettle      CommandKind = "settle"       // all owners before the takeover at Index hold nothing any more
	CmdMaintenance CommandKind = "maintenance"  // of a node, a group, a resource or the cluster begins
	CmdMaintained  CommandKind = "maintained"   // it ends
	CmdRolling     CommandKind = "rolling"      // a rolling run begins
	CmdTurn        CommandKind = "turn"         // its present node is one step further
	CmdRolled      CommandKind = "rolled"       // an administrator ends it
	CmdTest        CommandKind = "test"         // a resource fails on a node, because an administrator wants to see it
	CmdPlan        CommandKind = "plan"         // a move is planned; or, without Plan, cancelled
	CmdPlanned     CommandKind = "planned"      // its time has come, and there is no move
	CmdNote        CommandKind = "note"         // an event only
	CmdServed      CommandKind = "served"       // a group is served again after a time without a majority
	CmdBalancer    CommandKind = "balancer"     // an order for the web servers in front of a node
	CmdTaken       CommandKind = "taken"        // members of their balancers are taken out, or were put back
	CmdNotified    CommandKind = "told"         // a receiver of notifications has taken the events up to Index
)

// Command is one entry of the Raft log. Times and random values come from the proposer. Epoch is always the epoch the
// proposer decided on; a command for another epoch is stale and a no-op.
type Command struct {
	Kind     CommandKind `json:"kind"`
	At       time.Time   `json:"at"` // wall clock of the proposer
	By       string      `json:"by,omitempty"`
	Term     uint64      `json:"term,omitempty"` // Raft term of the decision; an entry of another term is stale. 0: any
	Group    string      `json:"group,omitempty"`
	Resource string      `json:"resource,omitempty"`
	Epoch    uint64      `json:"epoch,omitempty"`
	Node     string      `json:"node,omitempty"` // subject: new owner, node of an admin command, ...
	ID       string      `json:"id,omitempty"`   // any other subject: a token, a user, a key, a receiver
	Reason   Reason      `json:"reason"`

	Observed
	Order
	Configuration
	Admission
	Times
}

// Observed is what a command says about the health of its group or node.
type Observed struct {
	Counted bool `json:"counted,omitempty"` // counts as a failover by failure: it was a guess
	// group-well: it has stayed so for a while; node-seen: its agent was stopped in order, or it was drained
	Steady  bool      `json:"steady,omitempty"`
	Failing string    `json:"failing,omitempty"` // node on which the group failed: the last choice for a while
	Lost    bool      `json:"lost,omitempty"`
	Proven  []string  `json:"proven,omitempty"`  // marks of all probes of Resource that have passed
	RetryAt time.Time `json:"retry_at,omitzero"` // group-failed: the next round; zero: none
	Broken  []string  `json:"broken,omitempty"`  // group-failed: what is not online
}

// Order is what an administrator wants of the group or node of a command.
type Order struct {
	Offline bool  `json:"offline,omitempty"`
	Admin   Admin `json:"admin,omitempty"`
	// remove-node: an administrator confirms that it holds nothing; admin: NodeState.Force
	Force bool `json:"force,omitempty"`
	// release: open connections continue; admin: only its Timeout and To, as in Draining
	Drain       *Drain            `json:"drain,omitempty"`
	Maintenance *Maintenance      `json:"maintenance,omitempty"` // maintained: its scope only
	Rolling     *Run              `json:"rolling,omitempty"`     // turn: with the new step of one node only
	Plan        *Plan             `json:"plan,omitempty"`        // assign, release: that it carries out; or only its Pin
	Balancing   *StateOfBalancing `json:"balancing,omitempty"`
}

// Configuration is a new cluster.toml, and what goes on under it.
type Configuration struct {
	Config string  `json:"config,omitempty"`
	Policy *Policy `json:"policy,omitempty"`
	// KernelLease is what the proposer resolved its kernel_lease to: a lease.Layer, empty for address.
	KernelLease string              `json:"kernel_lease,omitempty"`
	Version     uint64              `json:"version,omitempty"` // config version the proposer saw
	Found       map[string][]string `json:"found,omitempty"`   // by new group, where its service runs already
	Renames     []Rename            `json:"renames,omitempty"` // what only has a new name
	// groups between which something moves that runs on one node only; they must be on one node
	Together [][2]string `json:"together,omitempty"`
}

// Admission is who belongs to the cluster, or may use it.
type Admission struct {
	Cluster  string     `json:"cluster,omitempty"`
	NodeInfo *NodeState `json:"node_info,omitempty"`
	Token    *Token     `json:"token,omitempty"`
	User     *User      `json:"user,omitempty"`
}

// Times is what a command says of the past.
type Times struct {
	Index uint64  `json:"index,omitempty"` // settle: up to which takeovers are; told: up to which event
	Took  Took    `json:"took,omitzero"`   // of the event: as known when it was proposed
	Timed []Timed `json:"timed,omitempty"` // of former events, at most phases.MaxTimed
	Dark  *Dark   `json:"dark,omitempty"`  // note: there was no majority
}

// Result is the result of applying a command.
type Result struct {
	Applied bool   `json:"applied"`
	Unknown bool   `json:"unknown,omitempty"` // this version does not know such a command
	Stale   bool   `json:"stale,omitempty"`   // decided on something that has changed since
	Why     string `json:"why,omitempty"`     // of a refusal
}

// Untouched reports whether the group has had no owner since it was configured, and no administrator has taken it
// offline. A service that runs already then keeps running, and its node gets the group.
func (g GroupState) Untouched() bool {
	return g.Phase == PhaseUnowned && g.Epoch == g.Born && (g.Why.Rule == RuleConfig || g.Why.Rule == RuleOnline)
}

// LacksProven reports whether one of the marks of a resource is not among the known ones.
func (g GroupState) LacksProven(resource string, marks []string) bool {
	return slices.ContainsFunc(marks, func(m string) bool { return !slices.Contains(g.Proven[resource], m) })
}

// Defers reports whether a node keeps the former settings of resources that run on every node, after a configuration
// that needs a restart. It does so if it owns the group and another node can apply the new settings first, if it
// still has open connections of the group, and if it may be the next owner. So the last instance that responds is not
// restarted for a setting.
func (s State) Defers(group, node string) bool {
	g, _ := s.Policy.Group(group)
	gs := s.Groups[group]
	if gs.Owner != node {
		next := gs.Phase == PhaseReleasing && (gs.MoveTo == node || gs.MoveTo == "")
		return next || gs.Drain != nil && gs.Drain.Node == node
	}
	// order-free: is there one
	for name, n := range s.Nodes {
		if name != node && n.Role == RoleMember && g.Possible(name) {
			return true
		}
	}
	return false
}
