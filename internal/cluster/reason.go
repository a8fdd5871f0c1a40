package cluster

import (
	"time"
)

// Rule names the rule behind a decision; stable words for logs, events and scripts.
type Rule string

const (
	RuleStart       Rule = "start"        // group without owner is placed
	RuleMove        Rule = "move"         // administrator's move
	RuleFailover    Rule = "failover"     // resource failure, restarts exhausted or hot standby ready
	RuleNodeLost    Rule = "node-lost"    // its lease has expired
	RuleDrain       Rule = "drain"        // node drained
	RuleFailback    Rule = "failback"     // auto_failback
	RuleOffline     Rule = "offline"      // administrator
	RuleOnline      Rule = "online"       // administrator
	RuleNotPossible Rule = "not-possible" // configuration no longer allows the owner
	// another node is ready with new settings, which the owner applies after the move
	RuleRenew          Rule = "renew"
	RuleNodeLeaving    Rule = "node-leaving" // agent stops
	RuleStay           Rule = "stay"         // nothing better, or threshold reached
	RuleRetry          Rule = "retry"        // retry_period_on_failure
	RuleConfig         Rule = "config"       // configuration applied
	RuleNode           Rule = "node"         // node joined, paused, resumed, removed, promoted
	RuleObserved       Rule = "observed"     // node lost or back; evidence only
	RuleEscalation     Rule = "escalation"   // a stop did not succeed, and what followed (StepKind); evidence only
	RuleConflict       Rule = "conflict"     // another machine uses a floating address that a group holds; evidence only
	RuleVIPUnreachable Rule = "kept-out"     // a service that is well accepts no connections from other nodes; evidence only
	RuleDiagnostics    Rule = "words"        // what a service wrote before it ended, or did while it hung; evidence only
	RuleStandby        Rule = "standby"      // a hot standby has failed, or is ready again (CauseReady); evidence only
	RuleNoQuorum       Rule = "no-majority"  // there was no majority for a while; evidence only
	RuleQuorumForce    Rule = "quorum-force" // an administrator let one node continue without the majority
	RuleDrained        Rule = "drained"      // result of the connections of a planned move; evidence only
	RuleMaintenance    Rule = "maintenance"  // it began or ended; or what it kept the cluster from doing
	RuleRolling        Rule = "rolling"      // a step of a rolling run
	RuleBalancer       Rule = "balancer"     // a web server sends requests to a node, or does not; evidence only
	RuleTest           Rule = "test"         // an administrator has a resource fail, to see what follows
	RulePlan           Rule = "plan"         // a move was planned, cancelled or given up; or the group was pinned
	RuleFence          Rule = "fence"        // a node is about to be fenced
	RuleFenced         Rule = "fenced"       // a device confirmed that it was stopped; also of what that allows
	RuleFenceFailed    Rule = "fence-failed" // no device confirmed it, and nothing has changed
)

// ReadBack is in the evidence that an owner has released a group, between its name and the epoch.
const ReadBack = " read back that it holds nothing of epoch "

// Reason is one decision explained (guarantee E1).
type Reason struct {
	Rule     Rule       `json:"rule"`               // by which it was decided; a stable word
	Text     string     `json:"text"`               // one sentence
	Evidence []string   `json:"evidence,omitempty"` // what was observed
	Rejected []Rejected `json:"rejected,omitempty"` // alternatives and why not
	Cause    Cause      `json:"cause,omitempty"`    // which case of the rule it is; a stable word
	// the owner had not held a floating address lately: the next owner probes the network for it
	VIPNotHeld bool `json:"unheld,omitempty"`
	// the group runs on every node: a change of its owner is none for clients; for texts only
	Everywhere bool `json:"everywhere,omitempty"`
}

// ReadyPhrase says what a node does for the group that is ready to take it.
func (r Reason) ReadyPhrase() string {
	if r.Everywhere {
		return " serves it as well"
	}
	return " can take it over"
}

// Cause tells the cases of a rule apart, where that decides what follows: why a resource failed, for one.
type Cause string

const (
	CauseOther Cause = "" // or unknown: the result of another try is a guess
	// of an event of RuleEscalation: a service had failed, or did not respond, and serves again on the same node
	CauseOutage Cause = "outage"
	// as reconcile.Resource.Unfit: its end is detected, so nothing has to be guessed
	CauseIneligible Cause = "unfit"
	CauseUnhealthy  Cause = "unwell" // it responds, but fails its probes: such moves are limited
	CauseReady      Cause = "ready"  // of a standby or a node that is back
	// of an event of RuleEscalation: a service does not serve, and has not for a while
	CauseDown Cause = "down"
	// the same: clients are served, but somebody should look at it; no event tells its end
	CauseWarning Cause = "warning"
	// the same: what has to stop does not, and an administrator is needed
	CauseBlocked        Cause = "blocked"
	CauseStandbyBlocked Cause = "left" // as CauseBlocked, on another node than the owner: the group may be served
	// the same: what was blocked is proven stopped now
	CauseCleared Cause = "cleared"
	// the same: had itself has killed a service
	CauseKilled Cause = "killed"
	// the same: a probe does not pass, and never did, so it may be wrong itself
	CauseProbe Cause = "probe"
	// of an event of RuleObserved: what an earlier event told of a group has ended, though not where it began
	CauseServed Cause = "served"
	// of a node that does not respond: its agent had announced that it stops
	CauseStopped Cause = "stopped"
	// of a node that is lost: it comes and goes, and that was told
	CauseFlapping Cause = "again"
	// of an event of RuleObserved: a node of one of these two has not come back
	CauseStillDown Cause = "away"
	// of RuleMove: an administrator stopped or restarted a resource on the owner, without ordering a move
	CauseManualStop Cause = "hand"
	CauseTest       Cause = "test" // an administrator had it fail (Staged): nothing of it is counted
	// of the events about a fence device
	CauseInterrupted Cause = "interrupted"  // the leader was lost before the result was known
	CauseCanceled    Cause = "called-off"   // its reason is gone, and the node was not fenced
	CauseSwitchingOn Cause = "switching-on" // an administrator has ordered to give the node its power back
	CauseSwitchedOn  Cause = "switched-on"  // the device has done that
	CauseStaysOff    Cause = "stays-off"    // it has failed to, also in a reboot
	// of a change of owner: the former one had failed or stopped, and no node was ready as planned
	CauseStranded Cause = "stranded"
	// of the removal of a node: it was a witness, and comes back as one only
	CauseWitness Cause = "witness"
)

// Rejected is an alternative that was not taken.
type Rejected struct {
	Node       string `json:"node"`
	Why        string `json:"why"`
	Ineligible bool   `json:"unfit,omitempty"` // it could not take the group; otherwise another was better
}

// Event is one record of the replicated history.
type Event struct {
	Seq  uint64    `json:"seq"`  // its number, without gaps
	Time time.Time `json:"time"` // wall clock of the proposing leader
	// what was decided: assign, release, released, takeover, ...; note: nothing, for information only
	Kind   string        `json:"kind"`
	Group  string        `json:"group,omitempty"` // that it is about
	Node   string        `json:"node,omitempty"`  // that it is about
	From   string        `json:"from,omitempty"`  // owner before
	To     string        `json:"to,omitempty"`    // owner after
	Epoch  uint64        `json:"epoch,omitempty"` // of the group
	Reason Reason        `json:"reason"`          // why
	By     string        `json:"by,omitempty"`    // leader that proposed it
	Took   MoveDurations `json:"took,omitzero"`   // phases of a change of owner; after no majority: the outage
	// what it is about was in maintenance
	InMaintenance bool `json:"maintained,omitempty"`
}

// DelaysNotification reports whether the loss of a node with this cause is told only if it lasts.
func (c Cause) DelaysNotification() bool { return c == CauseStopped || c == CauseFlapping }
