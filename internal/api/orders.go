package api

import (
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/localsock"
)

// Write is an order. Only the fields of its verb are sent: see writes.
type Write struct {
	Verb      Verb   `json:"verb"`
	Group     string `json:"group,omitempty"`
	Node      string `json:"node,omitempty"` // move target, or subject of node verbs
	Resource  string `json:"resource,omitempty"`
	Config    string `json:"config,omitempty"`     // apply: text of cluster.toml
	File      string `json:"file,omitempty"`       // apply: its name, for messages
	IfVersion uint64 `json:"if_version,omitempty"` // apply: only if this is the version in force; 0: always
	DryRun    bool   `json:"dry_run,omitempty"`
	Force     bool   `json:"force,omitempty"`
	NewToken
	Moving
	Action string `json:"action,omitempty"` // fence: reboot, off, on; empty: as configured; balancer: see VerbBalancer
	Occasion
	Rolling *cluster.Run `json:"rolling,omitempty"` // rolling: a new run; turn: the next step of one node
	About
}

// About is who the verbs without a group or a node are about.
type About struct {
	Receiver string `json:"receiver,omitempty"` // notify-test; empty: all
	NewUser
}

// NewUser describes a user. For user-remove the name is enough.
type NewUser struct {
	User     string         `json:"user,omitempty"`
	UserRole localsock.Role `json:"user_role,omitempty"`
	CSR      []byte         `json:"csr,omitempty"`      // DER
	Password string         `json:"password,omitempty"` // as argon2id keeps it
}

// NewToken describes a join token.
type NewToken struct {
	Role   cluster.Role  `json:"role,omitempty"`
	TTL    time.Duration `json:"ttl_ns,omitempty"`
	Rejoin string        `json:"rejoin,omitempty"` // the member that may come back with it
}

// OwnToken is how long a token is good that a witness gets for itself, whatever TTL it has asked for.
const OwnToken = 10 * time.Minute

// Moving describes a move or a drain.
type Moving struct {
	// how long open connections may continue where they are; 0: they end with the move
	Drain time.Duration `json:"drain_ns,omitempty"`
	To    string        `json:"to,omitempty"`       // drain: the first choice for its groups
	At    time.Time     `json:"at,omitzero"`        // move: zero is now
	Pin   time.Time     `json:"pin_until,omitzero"` // move: until then the group stays there, unless it fails
}

// Occasion describes a maintenance.
type Occasion struct {
	For    time.Duration `json:"for_ns,omitempty"` // 0: until it is ended
	Reason string        `json:"reason,omitempty"` // for the others who look
}

// Verb names a write.
type Verb string

const (
	VerbApply           Verb = "apply"
	VerbMove            Verb = "move"
	VerbMoveCancel      Verb = "move-cancel" // what is planned, and the pin
	VerbGroupOnline     Verb = "group-online"
	VerbGroupOffline    Verb = "group-offline"
	VerbPause           Verb = "pause"
	VerbResourceOnline  Verb = "resource-online" // Node: on that node only; empty: everywhere
	VerbResourceOffline Verb = "resource-offline"
	VerbResourceFail    Verb = "resource-fail" // a test; Node: there; empty: on the owner

	VerbDrain      Verb = "drain"
	VerbResume     Verb = "resume"
	VerbRemove     Verb = "remove"
	VerbToken      Verb = "token"
	VerbKeys       Verb = "keys-rotate"
	VerbUser       Verb = "user-add"
	VerbUserRemove Verb = "user-remove"
	VerbPassword   Verb = "user-password"

	// of a node, a group, a resource, or without any of them the cluster; off then ends all
	VerbMaintenanceOn  Verb = "maintenance-on"
	VerbMaintenanceOff Verb = "maintenance-off"
	VerbRolling        Verb = "rolling"     // begins a run
	VerbTurn           Verb = "turn"        // what came of the command on the present node
	VerbRollingEnd     Verb = "rolling-end" // ends the run before its time
	VerbBalancer       Verb = "balancer"    // Action: drain, disable or activate the members of a node
	VerbNotifyTest     Verb = "notify-test" // sends a test message to Receiver, or to all

	VerbFence Verb = "fence" // answers when the result is known, which may take minutes
	// asks the devices, without Node those of all nodes; the called agent asks them, not the leader
	VerbFenceCheck Verb = "fence-check"
)

// Reply is the answer to an accepted write. With --wait, hactl follows the status from here.
type Reply struct {
	Message string   `json:"message"`           // one sentence
	Epoch   uint64   `json:"epoch,omitempty"`   // group verbs: the epoch decided on
	Version uint64   `json:"version,omitempty"` // apply
	Changes []string `json:"changes,omitempty"` // apply: the differences
	// apply: what restarts, in which order, and the effect on clients; empty: nothing restarts
	Effects  []string   `json:"effects,omitempty"`
	Outage   bool       `json:"outage,omitempty"` // apply: clients notice more than a move
	Token    string     `json:"token,omitempty"`
	Cert     []byte     `json:"cert,omitempty"` // user-add: PEM, with that of the authority
	Target   string     `json:"target,omitempty"`
	Already  bool       `json:"already,omitempty"`  // nothing to do
	Fenced   *Fenced    `json:"fenced,omitempty"`   // fence and fence-check
	Notified []Notified `json:"notified,omitempty"` // notify-test
	// drain: how long clients of a balancer may take to leave
	Finish time.Duration `json:"finish_ns,omitempty"`

	Warnings []string `json:"warnings,omitempty"` // accepted, with a description of what does not work yet
	// the only voter, if no other member has stored the change yet
	StoredOnlyOn string `json:"stored_only_on,omitempty"`
}

// Notified is what a receiver of notifications has answered.
type Notified struct {
	Receiver string `json:"receiver"`
	Answer   string `json:"answer,omitempty"`
	Fault    string `json:"fault,omitempty"` // why it did not take the message
}

// Fenced is the result of a fencing, or of a check of the devices.
type Fenced struct {
	Confirmed bool          `json:"confirmed"` // every device of one level confirmed it; of a check: no device has a fault
	Reason    string        `json:"reason,omitempty"`
	Devices   []string      `json:"devices,omitempty"` // the answer of each, in order
	Health    []FenceHealth `json:"health,omitempty"`  // of a check
}

// FenceHealth is one device for one node.
type FenceHealth struct {
	Node   string `json:"node"`
	Device string `json:"device"`
	Level  int    `json:"level"`
	State  string `json:"state,omitempty"` // on, off, unknown; empty: the agent cannot report it
	Fault  string `json:"fault,omitempty"` // why it could not be asked
}
