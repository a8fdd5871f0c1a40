package cluster

import (
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

// Rule names the rule behind a decision or an event. The values are stable, because scripts rely on them.
type Rule string

const (
	RuleStart       Rule = "start"              // An unowned group is placed.
	RuleMove        Rule = "move"               // An administrator moves a group.
	RuleFailover    Rule = "failover"           // A resource has failed.
	RuleNodeLost    Rule = "node-lost"          // The owner's lease has expired.
	RuleDrain       Rule = "drain"              // The owner is being drained.
	RuleFailback    Rule = "failback"           // A group returns to a preferred owner, or to newer files after a manual stop.
	RuleOffline     Rule = "offline"            // An administrator takes a group or resource offline.
	RuleOnline      Rule = "online"             // An administrator brings a group or resource online.
	RuleNotPossible Rule = "not-possible-owner" // The configuration no longer allows the owner.
	// RuleReconfigure moves a group to a standby that already has new settings, so that the owner can restart.
	RuleReconfigure Rule = "reconfigure"
	RuleNodeLeaving Rule = "node-leaving" // The owner is shutting down.
	RuleStay        Rule = "stay"         // A failed group stays: no node is better, or a limit is reached.
	RuleRestart     Rule = "restart"      // The leader has a service started again.
	RuleConfig      Rule = "config"       // A configuration was applied.
	RuleNode        Rule = "node"         // A node joined, or was paused, resumed, promoted or removed.
	RuleObserved    Rule = "observed"     // Informational: for example, a node was lost or is back.
	RuleEscalation  Rule = "escalation"   // Informational: a node has reported a Step.
	RuleDiagnostics Rule = "diagnostics"  // Informational: details about a service that exited or hung.
	RuleQuorumForce Rule = "quorum-force" // An administrator forced one node to continue without quorum.
	RuleDrained     Rule = "drained"      // Informational: the connections of a switchover have ended.
	RuleMaintenance Rule = "maintenance"  // Maintenance mode started, ended or suppressed an action.
	RuleRolling     Rule = "rolling"      // A rolling run has advanced.
	RuleBalancer    Rule = "balancer"     // Informational: a node left or rejoined a balancer's rotation.
	RuleIncident    Rule = "incident"     // Informational: an incident was opened, alerted or resolved.
	RuleTest        Rule = "test"         // An administrator injects a failure.
	RulePlan        Rule = "plan"         // A switchover was scheduled or canceled, or a group was pinned.
	RuleFence       Rule = "fence"        // A node is about to be fenced.
	RuleFenced      Rule = "fenced"       // A device confirmed the fencing, or a takeover relies on it.
	RuleFenceFailed Rule = "fence-failed" // No device confirmed the fencing.
)

// Reason explains a decision (guarantee E1). The comments on its fields are published in
// docs/reference/json-output.md.
type Reason struct {
	Rule     Rule              `json:"rule"`               // The stable name of the rule that was applied.
	Message  catalog.Message   `json:"message,omitzero"`   // The explanation.
	Evidence []catalog.Message `json:"evidence,omitempty"` // What was observed.
	Rejected []Rejected        `json:"rejected,omitempty"` // The nodes that were not chosen, and why.
	Cause    Cause             `json:"cause,omitempty"`    // The stable name of the case within the rule.
	// True if the group runs on every node, so a change of owner does not affect clients.
	Everywhere bool `json:"everywhere,omitempty"`
}

// Cause distinguishes the cases of a Rule. The values are stable.
type Cause string

// Causes of a failure or a change of owner.
const (
	CauseOther      Cause = ""                 // The cause is unknown, so another attempt may or may not succeed.
	CauseIneligible Cause = "ineligible"       // An external obstacle exists, and the node will detect its end.
	CauseManualStop Cause = "manual-stop"      // An administrator stopped or restarted a resource on the owner.
	CauseTest       Cause = "test"             // The failure was injected, and is not counted.
	CauseStranded   Cause = "no-ready-standby" // The previous owner had failed or stopped, and no standby was ready.

)

// Causes that name the rule of the recovery policy behind a failover or a restart.
const (
	CauseBetterNode Cause = "better-node" // Another node is known to be better.
	CauseRollback   Cause = "rollback"    // A planned move has made things worse, and is undone.
	CauseStandby    Cause = "standby"     // A hot standby keeps failing its probes.
	CauseAbsence    Cause = "absence"     // A hot standby may have missed replicated sessions.
	CauseChanged    Cause = "changed"     // Something has changed, which justifies one attempt.
	CauseFailing    Cause = "failing"     // The service has been failing for too long.
	CauseDead       Cause = "dead"        // The service serves nobody.
)

// Causes of events about a service.
const (
	CauseBlocked Cause = "blocked" // The service cannot be stopped, and an administrator is needed.
	CauseCleared Cause = "cleared" // A blocked service is now verified to have stopped.
	CauseKilled  Cause = "killed"  // The agent or the supervisor killed the service.
)

// Causes of events about a node.
const (
	CauseReady   Cause = "ready"   // The node is back.
	CauseStopped Cause = "stopped" // The node is unreachable after its agent announced that it would stop.
)

// Causes of events about fencing.
const (
	CauseInterrupted Cause = "interrupted"     // The leader was lost before the result was known.
	CauseCanceled    Cause = "canceled"        // The reason no longer applied, and the node was not fenced.
	CauseSwitchingOn Cause = "powering-on"     // An administrator has requested that power be restored.
	CauseSwitchedOn  Cause = "powered-on"      // The device has restored power.
	CauseStaysOff    Cause = "power-on-failed" // The device failed to restore power, on request or in a reboot.
)

// Rejected is a node that was not chosen as the owner.
type Rejected struct {
	Node       string          `json:"node"`
	Why        catalog.Message `json:"why"`
	Ineligible bool            `json:"ineligible,omitempty"` // false if the node was eligible but another was better
}

// Event is one record of the replicated history. The comments on its fields are published in
// docs/reference/json-output.md.
type Event struct {
	Seq  uint64    `json:"seq"`  // The sequence number, which has no gaps.
	Time time.Time `json:"time"` // The time of the event, by the leader's clock.
	// The kind of event, such as assign, release, released or takeover. The kind note is for information only.
	Kind   string        `json:"kind"`
	Group  string        `json:"group,omitempty"` // The affected group.
	Node   string        `json:"node,omitempty"`  // The affected node.
	From   string        `json:"from,omitempty"`  // The previous owner.
	To     string        `json:"to,omitempty"`    // The next owner.
	Epoch  uint64        `json:"epoch,omitempty"` // The epoch of the group.
	Reason Reason        `json:"reason"`          // Why the event happened.
	By     string        `json:"by,omitempty"`    // The leader that recorded the event.
	Took   MoveDurations `json:"took,omitzero"`   // The durations of a change of owner.
	// True if the affected node, group or resource was in maintenance mode.
	InMaintenance bool `json:"in_maintenance,omitempty"`
	// For the kind incident: the incident, and whether it was opened, alerted or resolved.
	Incident *incident.Change `json:"incident,omitempty"`
}

// Requester returns the user who made the request that the reason records, or "".
func (r Reason) Requester() string {
	for _, evidence := range r.Evidence {
		if evidence.Code == catalog.RequestedBy {
			return evidence.Args["user"]
		}
	}
	return ""
}
