package explain

import (
	"cmp"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// Diagnostic is something that a node recorded about a failure.
type Diagnostic struct {
	Time time.Time    `json:"time"` // When it was recorded. For a pause, when the pause began.
	Code catalog.Code `json:"code"` // The stable name of the statement.
	Text string       `json:"text"` // The statement in English.
}

const (
	// recordedBefore is how long before a failure its diagnostics may have been recorded. A service can be hung for
	// minutes before the cluster acts.
	recordedBefore = 10 * time.Minute
	// recordedAfter is how long after a failure, or after the return of a lost node, they may still arrive.
	recordedAfter = time.Minute
	// detectionDelay is how long after the end of a pause the leader may still record the failure that the pause caused.
	detectionDelay = 5 * time.Second
)

// A failure is something for which diagnostics may exist.
type failure struct {
	node       string // empty if it may be any node
	start, end time.Time
	isHung     bool // Even a thread dump without a finding may help.
}

// diagnoseIncident adds the diagnostics to an incident.
func (x explainer) diagnoseIncident(in incident.Description) *Incident {
	diagnosed := &Incident{Description: in.Localized(x.formatTime)}
	if !in.Code.IsFailure() {
		return diagnosed
	}
	f := failure{node: in.Subject.Node, start: in.Start, end: cmp.Or(in.End, x.st.At)}
	f.isHung = in.CauseCode == catalog.CauseResourceHung || in.CauseMessage.Contains(catalog.ProbesHung)
	switch in.Code {
	case catalog.GroupFailedOver, catalog.MoveRolledBack:
		f.end = in.Start // The incident lasts until the node is ready again, but the failure was a single moment.
	case catalog.VIPConflict:
		f.node = "" // The other machine may be a previous owner that has resumed after a pause.
	}
	diagnosed.Diagnostics = x.diagnose(f)
	return diagnosed
}

// diagnose returns the diagnostics of a failure that the explanation does not have yet, in chronological order.
func (x explainer) diagnose(f failure) (diagnostics []Diagnostic) {
	for _, d := range slices.Concat(x.findPauses(f), x.findRecords(f)) {
		if !x.shown[d] {
			x.shown[d] = true
			diagnostics = append(diagnostics, d)
		}
	}
	slices.SortStableFunc(diagnostics, func(a, b Diagnostic) int { return a.Time.Compare(b.Time) })
	return diagnostics
}

// findPauses returns, for each node, the latest pause that coincides with a failure and was too long for the timing.
func (x explainer) findPauses(f failure) (found []Diagnostic) {
	tolerance := x.st.Timing.PauseTolerance()
	for _, n := range x.st.Nodes {
		if f.node != "" && n.Name != f.node {
			continue
		}
		for _, p := range slices.Backward(n.Pauses) {
			coincides := p.Start().Before(f.end) && p.End.Add(detectionDelay).After(f.start)
			if coincides && p.Length > tolerance {
				m := catalog.New(catalog.NodeWasPaused, "node", n.Name, "duration", p.Length, "tolerance", tolerance)
				found = append(found, Diagnostic{Time: p.Start(), Code: m.Code, Text: m.Sentence(x.formatTime)})
				break
			}
		}
	}
	return found
}

// findRecords returns the latest event of each kind that the nodes recorded about a failure.
func (x explainer) findRecords(f failure) (found []Diagnostic) {
	type kind struct {
		code           catalog.Code
		node, resource string
	}
	seen := map[kind]bool{}
	from := x.earliestRecordTime(f)
	for _, e := range slices.Backward(x.events) {
		if !x.isRecord(e) || f.node != "" && e.Node != f.node {
			continue
		}
		m := e.Reason.Message
		if e.Incident != nil {
			in := e.Incident.Incident.Describe(e.Time, x.formatTime)
			m = catalog.Quote(catalog.Sentence(in.Summary) + " " + in.Cause)
		}
		if e.Time.Before(from) || e.Time.After(x.reportingTime(e.Node, f.end).Add(recordedAfter)) {
			continue
		}
		k := kind{m.Code, e.Node, m.Args["resource"]}
		hasNoFinding := m.Code == catalog.HangDiagnostics && len(m.Details) == 0 && !f.isHung
		isCleanup := m.Code == catalog.ServiceKilled && m.Contains(catalog.ActionCleanUp) // It follows every failure.
		if seen[k] || hasNoFinding || isCleanup {
			continue
		}
		seen[k] = true
		text := m.Sentence(x.formatTime)
		for _, evidence := range e.Reason.Evidence {
			if evidence.Code == catalog.DiagnosticsFile {
				text += " " + evidence.Sentence(x.formatTime)
			}
		}
		found = append(found, Diagnostic{Time: e.Time, Code: m.Code, Text: text})
	}
	slices.Reverse(found)
	return found
}

// isRecord reports whether an event is a node's record about the group or about all of its services.
func (x explainer) isRecord(e cluster.Event) bool {
	// The incident about a connector ends when Tomcat is stopped, but it still explains why the start has failed.
	if c := e.Incident; c != nil && c.Incident.Code == catalog.ConnectorFailed {
		return e.Group == x.g.Name && c.Transition == incident.Opened && !x.st.HasIncident(catalog.ConnectorFailed)
	}
	if e.Kind != string(cluster.CmdNote) || e.Group != x.g.Name && e.Group != "" {
		return false
	}
	rule := e.Reason.Rule
	return rule == cluster.RuleDiagnostics || rule == cluster.RuleEscalation || rule == cluster.RuleObserved
}

// earliestRecordTime returns the time before which events belong to an earlier failure or an earlier configuration.
func (x explainer) earliestRecordTime(f failure) time.Time {
	earliest := f.start.Add(-recordedBefore)
	for _, e := range x.events {
		var boundary time.Time
		switch {
		case e.Kind == string(cluster.CmdConfig):
			boundary = e.Time
		case e.Group != x.g.Name:
		case e.ChangesOwner():
			boundary = e.Time
		case e.Incident != nil && e.Incident.Transition == incident.Resolved:
			boundary = e.Incident.Incident.End
		}
		if boundary.After(earliest) && boundary.Before(f.start) {
			earliest = boundary
		}
	}
	return earliest
}

// reportingTime returns when a node could first report what happened at a time. A node that was lost reports it when it
// returns. The leader records the loss of a node a moment after it has moved the groups.
func (x explainer) reportingTime(node string, at time.Time) time.Time {
	isLost := false
	for _, e := range x.events {
		if e.Kind != string(cluster.CmdNodeSeen) || e.Node != node {
			continue
		}
		hasReturned := e.Reason.Cause == cluster.CauseReady
		switch {
		case hasReturned && isLost && e.Time.After(at):
			return e.Time
		case e.Time.After(at.Add(recordedAfter)):
			return at
		}
		isLost = !hasReturned
	}
	return at
}
