package explain

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
)

// OwnerChange explains why a group moved, started or stopped.
type OwnerChange struct {
	Time   time.Time    `json:"time"`           // When the change was committed.
	From   string       `json:"from,omitempty"` // The previous owner, if any.
	To     string       `json:"to,omitempty"`   // The new owner, if any.
	Rule   cluster.Rule `json:"rule"`           // The stable name of the rule that was applied.
	Reason string       `json:"reason"`         // The reason in one sentence.
	// The user whose request caused the change. Absent if there is none, or if the request is no longer in the history.
	RequestedBy string   `json:"requested_by,omitempty"`
	Evidence    []string `json:"evidence,omitempty"` // What the leader had observed.
	// How long neither owner handled requests. Absent if it was not measured or is part of a recorded outage.
	Downtime    time.Duration `json:"downtime_ns,omitempty"`
	Partial     bool          `json:"partial,omitempty"`     // True if only a part of the downtime was measured.
	Diagnostics []Diagnostic  `json:"diagnostics,omitempty"` // Log lines, thread dump findings, kills and pauses.
}

// lastChange explains the latest change of owner. If that is no longer in the history, it explains the latest decision.
func (x explainer) lastChange() *OwnerChange {
	m := x.g.Move
	if m == nil && x.g.Why.Message.IsZero() {
		return nil
	}
	change, reason := &OwnerChange{Time: x.g.Since, To: x.g.Owner}, x.g.Why
	if m != nil {
		change, reason = &OwnerChange{Time: m.Time, From: m.From, To: m.To}, m.Reason
	}
	change.Rule = reason.Rule
	change.Reason = reason.Message.Sentence(x.formatTime)
	change.RequestedBy = reason.Requester()
	for _, evidence := range reason.Evidence {
		if evidence.Code != catalog.RequestedBy && evidence.Code != catalog.ReleaseConfirmed {
			change.Evidence = append(change.Evidence, evidence.Sentence(x.formatTime))
		}
	}
	if m == nil {
		return change
	}
	if request := x.findRequest(); request != nil && change.RequestedBy == "" {
		change.RequestedBy = request.Reason.Requester()
	}
	affectsClients := m.From != "" && m.To != "" && !x.g.Why.Everywhere
	if affectsClients && !x.isPartOfOutage(m) {
		change.Downtime, change.Partial = m.Total, reason.IsFailure() // The detection of the failure is missing.
	}
	if reason.IsFailure() {
		change.Diagnostics = x.diagnose(failure{node: m.From, start: m.Time, end: m.Time})
	}
	return change
}

// isPartOfOutage reports whether a move overlaps or adjoins a recorded outage, so that users saw only one interruption.
func (x explainer) isPartOfOutage(m *api.Move) bool {
	move := m.Period()
	from, to := move.From, move.To.Add(incident.MaxOutageGap)
	if in, isDown := x.groupIncident(catalog.GroupDown); isDown && in.Start.Before(to) {
		return true
	}
	last := x.g.LastOutage
	return last != nil && last.Start.Before(to) && last.End.After(from)
}

// plannedDowntimeAround returns the planned downtime directly before and after an outage that has ended.
func (x explainer) plannedDowntimeAround(outage *incident.Description) (sum time.Duration) {
	if x.g.Uptime == nil {
		return 0
	}
	for _, o := range x.g.Uptime.Outages {
		precedes := o.From.Before(outage.Start) && o.To.Sub(outage.Start).Abs() <= incident.MaxOutageGap
		follows := o.To.After(outage.End) && o.From.Sub(outage.End).Abs() <= incident.MaxOutageGap
		if adjoins := precedes || follows; adjoins && o.Planned {
			sum += o.Length(x.st.At)
		}
	}
	return sum
}

// findRequest returns the event of the request because of which the scheduler made the latest change of owner, or nil.
func (x explainer) findRequest() *cluster.Event {
	m := x.g.Move
	switch m.Reason.Rule {
	case cluster.RuleDrain:
		return x.findDrainRequest(m.From, x.decisionSeq())
	case cluster.RuleOffline, cluster.RuleOnline:
		return x.latestBefore(x.decisionSeq(), func(e cluster.Event) bool {
			return e.Kind == string(cluster.CmdGroupAdmin) && e.Group == m.Group && e.Reason.Rule == m.Reason.Rule
		})
	}
	return nil
}

// decisionSeq returns the number of the event that began the latest change of owner. A request that was made while the
// previous owner was stopping did not cause the change.
func (x explainer) decisionSeq() uint64 {
	m := x.g.Move
	previous := x.latestBefore(m.Seq, func(e cluster.Event) bool {
		return e.Group == m.Group && (e.ChangesOwner() || e.Kind == string(cluster.CmdRelease))
	})
	if previous != nil && !previous.ChangesOwner() {
		return previous.Seq
	}
	return m.Seq
}

// findDrainRequest returns the request that had drained a node before an event: the latest command for the node, or the
// start of the rolling run that has drained the node since that command.
func (x explainer) findDrainRequest(node string, seq uint64) *cluster.Event {
	latest := x.latestBefore(seq, func(e cluster.Event) bool {
		return e.Node == node && (e.Kind == string(cluster.CmdAdmin) || e.Kind == string(cluster.CmdTurn))
	})
	if latest == nil || latest.Kind == string(cluster.CmdAdmin) {
		return latest
	}
	return x.latestBefore(latest.Seq, func(e cluster.Event) bool { return e.Kind == string(cluster.CmdRolling) })
}

// latestBefore returns the latest matching event before the event with the number seq, or nil.
func (x explainer) latestBefore(seq uint64, matches func(cluster.Event) bool) *cluster.Event {
	for i, e := range slices.Backward(x.events) {
		if e.Seq < seq && matches(e) {
			return &x.events[i]
		}
	}
	return nil
}
