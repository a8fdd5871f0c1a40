package cluster

import (
	"time"

	"hacluster/internal/core/catalog"
)

// A Command is one change of the replicated state. Commands are values and are never modified once proposed.
//
// A command that has an Epoch field names the epoch of the group that the proposer saw. If the group is at another
// epoch when the command is applied, the command is stale and changes nothing.
//
// To add a command, declare its type next to the state that it changes, give it a CommandKind, and list it in
// decoders. Nodes of an older release do not know it: see "Keep versions compatible" in CONTRIBUTING.md.
type Command interface {
	// Kind returns the name of the command in the Raft log and in Event.Kind.
	Kind() CommandKind

	subject() subject

	// apply returns the next state. It must copy any map or slice that it changes, because earlier states share
	// them. The proposal is the one that carries this command.
	apply(State, Proposal) (State, Result)
}

// subject is what a command is about. Fields that do not apply to the command are empty.
type subject struct {
	group, resource, node string
	epoch                 uint64
}

// A Proposal is one entry of the Raft log: a command, together with who decided on it, when and why. Times and
// random values come from the proposer, so that every node computes the same state.
type Proposal struct {
	Command Command `json:"-"` // see MarshalJSON
	Reason  Reason  `json:"reason"`
	// Trigger is required for Assign, Release and Takeover.
	Trigger Trigger `json:"trigger,omitempty"`
	// At is the proposer's wall-clock time, and By is its node name.
	At time.Time `json:"at"`
	By string    `json:"by,omitempty"`
	// Term is the Raft term in which the command was decided. An entry that is logged in another term is stale.
	// Zero matches any term.
	Term uint64 `json:"term,omitempty"`
}

// Kind returns the kind of the command, or "" if there is no command.
func (p Proposal) Kind() CommandKind {
	if p.Command == nil {
		return ""
	}
	return p.Command.Kind()
}

// Group returns the group that the command is about, or "".
func (p Proposal) Group() string { return p.subject().group }

// Node returns the node that the command is about, or "". For a change of owner it is the next owner.
func (p Proposal) Node() string { return p.subject().node }

// Epoch returns the epoch of the group that the proposer saw, or 0 if the command names none.
func (p Proposal) Epoch() uint64 { return p.subject().epoch }

func (p Proposal) subject() subject {
	if p.Command == nil {
		return subject{}
	}
	return p.Command.subject()
}

// CommandKind is the name of a command type. The names are public: scripts read them in Event.Kind.
type CommandKind string

// The kinds of command, each with its type.
const (
	CmdInit            CommandKind = "init"             // InitCluster
	CmdConfig          CommandKind = "config"           // ApplyConfig
	CmdNode            CommandKind = "node"             // UpsertNode
	CmdRemoveNode      CommandKind = "remove-node"      // RemoveNode
	CmdReplaceNode     CommandKind = "replace-node"     // ReplaceNode
	CmdKeys            CommandKind = "rotate-keys"      // RotateKeys
	CmdForce           CommandKind = "force-quorum"     // ForceQuorum
	CmdAdmin           CommandKind = "admin"            // SetNodeAdmin
	CmdGroupAdmin      CommandKind = "group-admin"      // SetGroupAdmin
	CmdAssign          CommandKind = "assign"           // Assign
	CmdConfirm         CommandKind = "confirm"          // RequestConfirmation
	CmdRelease         CommandKind = "release"          // Release
	CmdReleased        CommandKind = "released"         // ConfirmRelease
	CmdKill            CommandKind = "kill"             // Kill
	CmdTakeover        CommandKind = "takeover"         // Takeover
	CmdRestart         CommandKind = "restart"          // OrderRestart
	CmdManualRestart   CommandKind = "manual-restart"   // SetManualRestart
	CmdNodeSeen        CommandKind = "node-seen"        // SetNodeLost
	CmdToken           CommandKind = "token"            // CreateToken
	CmdUseToken        CommandKind = "use-token"        // UseToken
	CmdRevokeToken     CommandKind = "revoke-token"     // RevokeToken
	CmdUser            CommandKind = "user"             // UpsertUser
	CmdRemoveUser      CommandKind = "remove-user"      // RemoveUser
	CmdSignOut         CommandKind = "sign-out"         // SignOut
	CmdDrained         CommandKind = "drained"          // EndDrain
	CmdDurations       CommandKind = "durations"        // RecordDurations
	CmdDown            CommandKind = "down"             // MarkDown
	CmdProven          CommandKind = "proven"           // RecordProven
	CmdData            CommandKind = "data"             // RecordData
	CmdPermitWrites    CommandKind = "permit-writes"    // PermitWrites
	CmdRefused         CommandKind = "refused"          // MarkRefused
	CmdAcceptCopy      CommandKind = "accept-copy"      // AcceptCopy
	CmdRecovery        CommandKind = "recovery"         // RecordRecovery
	CmdClearFailure    CommandKind = "clear-failure"    // ClearFailure
	CmdBlocked         CommandKind = "blocked"          // MarkBlocked
	CmdFence           CommandKind = "fence"            // RecordFence
	CmdSettle          CommandKind = "settle"           // Settle
	CmdMaintenance     CommandKind = "maintenance"      // StartMaintenance
	CmdEndMaintenance  CommandKind = "end-maintenance"  // EndMaintenance
	CmdRolling         CommandKind = "rolling"          // StartRollingRun
	CmdTurn            CommandKind = "rolling-step"     // AdvanceRollingRun
	CmdFailDeployment  CommandKind = "fail-deployment"  // FailDeployment
	CmdAllowOlder      CommandKind = "allow-older"      // AllowOlderVersions
	CmdEndRolling      CommandKind = "end-rolling"      // EndRollingRun
	CmdEndPatch        CommandKind = "end-patch"        // EndPatch
	CmdTest            CommandKind = "test"             // InjectFailure
	CmdPlan            CommandKind = "plan"             // SetPlan
	CmdResolvePlan     CommandKind = "resolve-plan"     // ResolvePlan
	CmdNote            CommandKind = "note"             // RecordEvent
	CmdBalancer        CommandKind = "balancer"         // SetBalancerRequest
	CmdBalancerMembers CommandKind = "balancer-members" // RecordBalancerMembers
	CmdIncident        CommandKind = "incident"         // UpdateIncidents
	CmdNotified        CommandKind = "notified"         // AdvanceReceiver
	CmdWitnessStore    CommandKind = "witness-store"    // SetWitnessStore
	CmdWitnessBarrier  CommandKind = "witness-barrier"  // WitnessBarrier
)

// UnknownCommand stands for a log entry whose kind this version does not know. It is never applied.
type UnknownCommand struct {
	Name CommandKind `json:"-"`
}

// Kind implements Command.
func (c UnknownCommand) Kind() CommandKind { return c.Name }

func (UnknownCommand) subject() subject { return subject{} }

func (c UnknownCommand) apply(s State, _ Proposal) (State, Result) {
	return s, Result{Unknown: true, Why: catalog.New(catalog.CommandUnknown, "command", c.Name)}
}
