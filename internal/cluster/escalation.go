package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"hacluster/internal/timefmt"
)

// StepKind is one step of the escalation after a stop that did not succeed. A step that is not proven leads to the next
// one.
type StepKind string

const (
	// the orderly stop overran or failed; every process is killed within the stop budget
	StepKill StepKind = "kill"
	// the kill could not be proven; it is tried again, and nothing starts anywhere: an administrator is needed
	StepBlocked    StepKind = "blocked"
	StepAddress    StepKind = "address"    // so its addresses are removed, although it may still run
	StepSupervisor StepKind = "supervisor" // the lease ended, and the supervisor acted in place of the agent
	StepCleared    StepKind = "cleared"    // a later attempt proved that nothing runs any more

	// StepNotFrozen reports that a service was killed because freezing or thawing it failed.
	StepNotFrozen StepKind = "not-frozen"
	// StepThawed reports that a frozen service continues.
	StepThawed StepKind = "thawed"

	// StepRecovered is no step of the escalation, but is reported in the same way: the owner's service had failed, or did
	// not respond, and serves again there.
	StepRecovered StepKind = "serves"

	// StepKilled reports that had killed a running service. Without a resource, the supervisor killed what was exclusive.
	StepKilled StepKind = "killed"

	// StepDown is no step either: the owner's service has not served for a while, and still does not.
	StepDown StepKind = "down"

	// StepProbeNeverPassed is no step either: a probe of the owner's service does not pass, and never did.
	StepProbeNeverPassed StepKind = "probe"

	// StepProbeUnavailable is no step either: a probe could not be asked for a while.
	StepProbeUnavailable StepKind = "blind"

	// StepConflict is not a step either: another machine uses a floating address that is held here.
	StepConflict StepKind = "conflict"

	// StepLastOutput is not a step either: what a service wrote before it ended unexpectedly.
	StepLastOutput StepKind = "words"

	// StepHangDiagnostics is not a step either: what a service was doing while it did not answer.
	StepHangDiagnostics StepKind = "found"

	// StepLink is not a step either: a cable of the node was disconnected. The node could not report it earlier.
	StepLink StepKind = "cable"
)

// Meanwhile stands in the detail of a resource before what its service does while it does not answer. When all of that
// is known, it has an event of its own (StepHangDiagnostics).
const Meanwhile = "; meanwhile "

// HadToStart is the reason of an outage that is only the first start after a failover.
const HadToStart = "it had to start first"

// Step is a step that a node has taken. The node reports it until the event is in the history.
type Step struct {
	Group    string    `json:"group,omitempty"`    // empty: the node itself
	Resource string    `json:"resource,omitempty"` // empty: all addresses of the node
	Kind     StepKind  `json:"kind"`
	Why      string    `json:"why"`
	At       time.Time `json:"at"` // wall clock of the node, for people; distinguishes two equal steps

	For  time.Duration `json:"for_ns,omitempty"` // StepRecovered, StepDown: length of the outage
	File string        `json:"file,omitempty"`   // StepHangDiagnostics: where the rest is, on the node
}

// MaxSteps bounds the steps that a node keeps for its report; the oldest are dropped first.
const MaxSteps = 32

func (s Step) Reason(node string) Reason {
	what := cmp.Or(s.Resource, "what is exclusive here and its addresses") + " on " + node
	evidence := []string{s.Why, "at " + s.At.UTC().Format("2006-01-02T15:04:05.000Z07:00") + " by the clock of " + node}
	switch s.Kind {
	case StepRecovered:
		return Reason{Rule: RuleEscalation, Cause: CauseOutage,
			Text: fmt.Sprintf("%s serves again after %s: %s", what, timefmt.Duration(s.For), s.Why), Evidence: evidence[1:]}
	case StepDown:
		return Reason{Rule: RuleEscalation, Cause: CauseDown,
			Text: fmt.Sprintf("%s has not served for %s: %s", what, timefmt.Duration(s.For), s.Why), Evidence: evidence[1:]}
	case StepLastOutput: // without the time: a service that ends again and again for one reason is recorded once
		return Reason{Rule: RuleDiagnostics, Text: fmt.Sprintf("the last words of %s: %s", what, s.Why)}
	case StepKilled:
		service := cmp.Or(s.Resource, "any exclusive service that could not stay frozen")
		return Reason{Rule: RuleEscalation, Cause: CauseKilled, Evidence: evidence[1:],
			Text: fmt.Sprintf("had killed %s on %s: %s", service, node, s.Why)}
	case StepHangDiagnostics:
		return Reason{Rule: RuleDiagnostics, Text: what + " failed its probes: " + s.Why,
			Evidence: []string{"the rest is on " + node + " in " + s.File}}
	case StepProbeNeverPassed:
		return Reason{Rule: RuleEscalation, Cause: CauseProbe, Text: fmt.Sprintf("%s may be well: %s", what, s.Why),
			Evidence: evidence[1:]}
	case StepProbeUnavailable:
		return Reason{Rule: RuleEscalation, Cause: CauseWarning, Evidence: evidence[1:],
			Text: fmt.Sprintf("a failure of %s may go unnoticed: %s", what, s.Why)}
	case StepThawed:
		return Reason{Rule: RuleObserved, Evidence: evidence[1:], Text: fmt.Sprintf(
			"%s was frozen for %s because the lease had expired, and continues without a restart", what, timefmt.Duration(s.For))}
	case StepNotFrozen:
		return Reason{Rule: RuleEscalation, Cause: CauseKilled, Text: fmt.Sprintf("had killed %s: %s", what, s.Why),
			Evidence: evidence[1:]}
	case StepLink:
		return Reason{Rule: RuleObserved, Text: fmt.Sprintf("the cable of %s was out for %s: %s", node, timefmt.Duration(s.For), s.Why),
			Evidence: evidence[1:]}
	case StepConflict:
		evidence[0] = "heard by " + node + ", which goes on serving and announces the address again (RFC 5227)"
		return Reason{Rule: RuleConflict, Text: s.Why, Evidence: evidence}
	}
	text := map[StepKind]string{
		StepKill:       "the stop of " + what + " did not succeed: it is killed",
		StepBlocked:    "blocked: a human is needed: the kill of " + what + " cannot be proven",
		StepAddress:    what + " is dropped: what stands on it cannot be proven stopped",
		StepSupervisor: "the supervisor acted for " + what,
		StepCleared:    what + " is proven stopped now",
	}[s.Kind]
	return Reason{Rule: RuleEscalation, Text: cmp.Or(text, string(s.Kind)+": "+what), Evidence: evidence,
		Cause: map[StepKind]Cause{StepKill: CauseKilled, StepBlocked: CauseBlocked, StepCleared: CauseCleared}[s.Kind]}
}

// HasRecorded reports whether the step of the node is in the history.
func (s State) HasRecorded(node string, step Step) bool {
	return s.hasEvent(step.Group, node, step.Reason(node))
}

func (s State) hasEvent(group, node string, r Reason) bool {
	return slices.ContainsFunc(s.Events, func(e Event) bool {
		return e.Reason.Rule == r.Rule && e.Group == group && e.Node == node && e.Reason.Text == r.Text &&
			slices.Equal(e.Reason.Evidence, r.Evidence)
	})
}
