package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"hacluster/internal/timefmt"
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

	// StepRecovered reports that the owner's service is available again after it had failed or hung.
	StepRecovered StepKind = "serves"

	// StepKilled reports that the agent killed a running service. Without a resource, the supervisor killed
	// all exclusive services.
	StepKilled StepKind = "killed"

	// StepDown reports that the owner's service has been unavailable for a while and still is.
	StepDown StepKind = "down"

	// StepProbeNeverPassed reports that a probe of the owner's service fails and has never passed.
	StepProbeNeverPassed StepKind = "probe"

	// StepProbeUnavailable reports that a probe could not be run for a while.
	StepProbeUnavailable StepKind = "blind"

	// StepConflict reports that another machine uses a VIP that this node holds.
	StepConflict StepKind = "conflict"

	// StepLastOutput carries the last log lines of a service that exited unexpectedly.
	StepLastOutput StepKind = "words"

	// StepHangDiagnostics describes what a service was doing while it did not respond.
	StepHangDiagnostics StepKind = "found"

	// StepLink reports, after the fact, that one of the node's cables was disconnected.
	StepLink StepKind = "cable"
)

// Meanwhile precedes preliminary diagnostics in the ResourceReport.Detail of a hung service. The complete
// diagnostics follow as a StepHangDiagnostics.
const Meanwhile = "; meanwhile "

// HadToStart is the Step.Why of an outage that consists only of the first start after a failover.
const HadToStart = "it had to start first"

// Step is something that a node has done or observed. The node keeps reporting it until it appears in the
// history.
type Step struct {
	Group    string    `json:"group,omitempty"`    // empty if the step concerns the whole node
	Resource string    `json:"resource,omitempty"` // empty for all VIPs and exclusive services
	Kind     StepKind  `json:"kind"`
	Why      string    `json:"why"`
	At       time.Time `json:"at"` // the node's wall-clock time; distinguishes otherwise equal steps

	For  time.Duration `json:"for_ns,omitempty"` // how long an outage, freeze or link loss lasted
	File string        `json:"file,omitempty"`   // path of the full StepHangDiagnostics on the node
}

// MaxSteps bounds the steps that a node keeps for its report; the oldest are dropped first.
const MaxSteps = 32

// Reason returns the reason for the event that records this step of the given node.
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
	case StepLastOutput: // The time is omitted, so that repeated exits with the same output are recorded once.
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
		if e.Group != group || e.Node != node {
			return false
		}
		return e.Reason.Rule == r.Rule && e.Reason.Text == r.Text && slices.Equal(e.Reason.Evidence, r.Evidence)
	})
}
