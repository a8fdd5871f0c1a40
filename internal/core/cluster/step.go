package cluster

import (
	"slices"
	"time"

	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/catalog"
)

// StepKind classifies a Step. The first five kinds describe the escalation after a failed stop. The others
// are observations that reach the history in the same way.
type StepKind string

const (
	// StepKill reports that a graceful stop failed or timed out, so all of the resource's processes are
	// killed.
	StepKill StepKind = "kill"
	// StepBlocked reports that the kill could not be verified. It is retried, and the group starts nowhere
	// else until it succeeds or an administrator intervenes.
	StepBlocked    StepKind = "blocked"
	StepAddress    StepKind = "address"    // The VIP is removed although a blocked service may still run.
	StepSupervisor StepKind = "supervisor" // The lease expired, and the supervisor acted for the agent.
	StepCleared    StepKind = "cleared"    // A later attempt verified that the resource has stopped.

	// StepNotFrozen reports that a service was killed because freezing or thawing it failed.
	StepNotFrozen StepKind = "not-frozen"
	// StepThawed reports that a frozen service continues.
	StepThawed StepKind = "thawed"

	// StepKilled reports that the agent killed a running service. Without a resource, the supervisor killed
	// all exclusive services.
	StepKilled StepKind = "killed"

	// StepHangDiagnostics describes what a service was doing while it did not respond.
	StepHangDiagnostics StepKind = "hang-diagnostics"

	// StepLink reports, after the fact, that one of the node's cables was disconnected.
	StepLink StepKind = "link"

	// StepSessionsLost reports that a Tomcat starts without the login sessions that its predecessor has saved.
	StepSessionsLost StepKind = "sessions-lost"

	// StepRequestsCut reports that planned work proceeds although requests have outlasted MaxFinishTime.
	StepRequestsCut StepKind = "requests-cut"
)

// Step is something that a node has done or observed. The node keeps reporting it until it appears in the
// history.
type Step struct {
	Group    string          `json:"group,omitempty"`    // empty if the step concerns the whole node
	Resource string          `json:"resource,omitempty"` // empty for all VIPs and exclusive services
	Kind     StepKind        `json:"kind"`
	Why      catalog.Message `json:"why"`
	At       time.Time       `json:"at"` // the node's wall-clock time; distinguishes otherwise equal steps

	For  time.Duration `json:"for_ns,omitempty"` // how long an outage, freeze, link loss or wait lasted
	File string        `json:"file,omitempty"`   // path of the full StepHangDiagnostics on the node
}

// Equal reports whether two steps have the same content.
func (s Step) Equal(o Step) bool {
	return s.Group == o.Group && s.Resource == o.Resource && s.Kind == o.Kind && s.Why.Equal(o.Why) &&
		s.At.Equal(o.At) && s.For == o.For && s.File == o.File
}

// MaxSteps bounds the steps that a node keeps for its report; the oldest are dropped first.
const MaxSteps = 32

// stepEvents describes the event that records each kind of step.
var stepEvents = map[StepKind]struct {
	rule  Rule
	cause Cause
	code  catalog.Code
}{
	StepKill:            {RuleEscalation, CauseKilled, catalog.StopEscalated},
	StepBlocked:         {RuleEscalation, CauseBlocked, catalog.KillUnconfirmed},
	StepAddress:         {RuleEscalation, CauseOther, catalog.VIPRemovedEarly},
	StepSupervisor:      {RuleEscalation, CauseOther, catalog.SupervisorActed},
	StepCleared:         {RuleEscalation, CauseCleared, catalog.StopConfirmed},
	StepNotFrozen:       {RuleEscalation, CauseKilled, catalog.ServiceKilled},
	StepKilled:          {RuleEscalation, CauseKilled, catalog.ServiceKilled},
	StepThawed:          {RuleObserved, CauseOther, catalog.ServiceThawed},
	StepHangDiagnostics: {RuleDiagnostics, CauseOther, catalog.HangDiagnostics},
	StepLink:            {RuleObserved, CauseOther, catalog.LinkWasDown},
	StepSessionsLost:    {RuleObserved, CauseOther, catalog.SessionsNotMoved},
	StepRequestsCut:     {RuleObserved, CauseOther, catalog.RequestsCut},
}

// Reason returns the reason for the event that records this step of the given node.
func (s Step) Reason(node string) Reason {
	// The milliseconds distinguish steps that are otherwise equal.
	evidence := []catalog.Message{catalog.New(catalog.ObservedAt, "node", node,
		"at", s.At.UTC().Format("2006-01-02T15:04:05.000Z07:00"))}
	if s.Kind == StepHangDiagnostics {
		evidence = []catalog.Message{catalog.New(catalog.DiagnosticsFile, "node", node, "file", s.File)}
	}
	event, known := stepEvents[s.Kind]
	if !known {
		event.rule, event.code = RuleEscalation, catalog.UnknownStep
	}
	if event.code == catalog.ServiceKilled && s.Resource == "" {
		event.code = catalog.ExclusiveServicesKilled
	}
	message := catalog.New(event.code, "resource", s.Resource, "node", node).With(s.Why)
	if s.For > 0 {
		message.Args["duration"] = timefmt.Duration(s.For)
	}
	if !known {
		message.Args["kind"] = string(s.Kind)
	}
	return Reason{Rule: event.rule, Cause: event.cause, Message: message, Evidence: evidence}
}

// HasRecorded reports whether the step of the node is in the history.
func (s State) HasRecorded(node string, step Step) bool {
	return s.hasEvent(step.Group, node, step.Reason(node))
}

func (s State) hasEvent(group, node string, r Reason) bool {
	return slices.ContainsFunc(s.Events, func(e Event) bool {
		if e.Group != group || e.Node != node {
			return false
		}
		return e.Reason.Rule == r.Rule && e.Reason.Message.Equal(r.Message) &&
			slices.EqualFunc(e.Reason.Evidence, r.Evidence, catalog.Message.Equal)
	})
}
