// Package explain interprets the status and events of a cluster for administrators. It implements `hactl why`
// (Group), `hactl validate` (Validate) and `hactl cluster upgrade-status` (UpgradeStatus).
package explain

import (
	"fmt"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
)

// Explanation describes the state of one group, how it came about and what to do.
type Explanation struct {
	Group        string               `json:"group"`        // The name of the group.
	Availability cluster.Availability `json:"availability"` // As in the status of the group.
	Summary      string               `json:"summary"`      // Whether users are served, where, and which nodes can take over.
	// Which nodes reach the group at which URL, or why that is not known. May be absent if the group is not online.
	Verification string `json:"verification,omitempty"`
	// The active incidents of the group, the nodes and the cluster. Those that affect users come first.
	Incidents  []Incident   `json:"incidents"`
	Notes      []string     `json:"notes,omitempty"`       // Further information and advice.
	LastChange *OwnerChange `json:"last_change,omitempty"` // The latest change of owner.
	LastOutage *Incident    `json:"last_outage,omitempty"` // The latest outage that has ended.
	// The planned downtime directly before or after `last_outage`, such as the switchover to a version that then failed.
	AdjoiningDowntime time.Duration `json:"adjoining_downtime_ns,omitempty"`
	// The latest other failure of the group, if it has ended and is more recent than the change and the outage.
	LastFailure *Incident `json:"last_failure,omitempty"`

	hasSymptoms bool // see HasSymptoms
}

// Incident is an incident together with what the nodes recorded at that time.
type Incident struct {
	incident.Description
	Diagnostics []Diagnostic `json:"diagnostics,omitempty"` // Log lines, thread dump findings, kills and pauses.
}

// Includes reports whether a time is part of an incident that has ended.
func (in *Incident) Includes(t time.Time) bool {
	return t.After(in.Start.Add(-incident.MaxOutageGap)) && t.Before(in.End.Add(incident.MaxOutageGap))
}

func (in Incident) isOutage() bool { return effectOnUsers(in.Description) == Down }

// Group explains the state of g from the cluster's status and events. formatTime may be nil.
func Group(st api.Status, events []cluster.Event, g api.GroupStatus, formatTime catalog.TimeFormat) Explanation {
	x := explainer{st: st, g: g, events: events, formatTime: formatTime, shown: map[Diagnostic]bool{}}
	e := Explanation{Group: g.Name, Availability: g.Availability, Summary: Summarize(st, g) + x.describeCausingResource(),
		Incidents: []Incident{}, Notes: x.notes(), hasSymptoms: HasSymptoms(st, g)}
	// e.Summary already states whether the group is online, so the reason VerifyNotRunning is not repeated.
	if summary := g.Verification.Summary; !summary.IsZero() && !g.Offline && !summary.Contains(catalog.VerifyNotRunning) {
		e.Verification = summary.Sentence(formatTime)
	}
	for _, in := range SortIncidents(st) {
		if in.Subject.Group == g.Name || in.Subject.Group == "" {
			e.Incidents = append(e.Incidents, *x.diagnoseIncident(in))
		}
	}
	e.LastChange = x.lastChange()
	if g.LastOutage != nil {
		e.LastOutage = x.diagnoseIncident(*g.LastOutage)
		e.AdjoiningDowntime = x.plannedDowntimeAround(g.LastOutage)
	}
	if in, found := x.lastFailure(); found {
		e.LastFailure = x.diagnoseIncident(in)
	}
	return e
}

// explainer holds the inputs of an Explanation.
type explainer struct {
	st         api.Status
	g          api.GroupStatus
	events     []cluster.Event
	formatTime catalog.TimeFormat
	shown      map[Diagnostic]bool // the diagnostics that an earlier part of the explanation has
}

// describeCausingResource returns a sentence about the resource that keeps the group from being up, or "" if an
// incident covers it. A planned start has no incident, and a failure gets one only after a moment.
func (x explainer) describeCausingResource() string {
	if _, isDown := x.groupIncident(catalog.GroupDown); isDown || x.st.Stale {
		return ""
	}
	for _, r := range x.g.Resources {
		if r.Name != x.g.CausedBy || r.Node != x.g.Owner || x.st.HasIncidentAbout(r) {
			continue
		}
		state := string(r.State)
		if r.State == cluster.StateOnline {
			state = string(r.Health)
		}
		if r.Detail != "" {
			state += " (" + r.Detail + ")"
		}
		return fmt.Sprintf(" Resource %s is %s.", r.Name, state)
	}
	return ""
}

func (x explainer) groupIncident(code catalog.Code) (incident.Description, bool) {
	for _, in := range x.st.Incidents {
		if in.Code == code && in.Subject.Group == x.g.Name {
			return in, true
		}
	}
	return incident.Description{}, false
}

// notes returns the information and advice that the incidents do not contain.
func (x explainer) notes() (notes []string) {
	if op := CurrentOperation(x.st); op != nil {
		notes = append(notes, op.String())
	}
	messages := Notes(x.st, x.g)
	for _, m := range ManualMaintenance(x.st) {
		if m.Group == "" || m.Group == x.g.Name {
			messages = append(messages, api.MaintenanceNote(m))
		}
	}
	for _, r := range x.g.Resources {
		if r.Node == x.g.Owner && r.Health == cluster.HealthImpaired && x.g.CausedBy != r.Name && !x.st.HasIncidentAbout(r) {
			messages = append(messages, catalog.New(catalog.NoteImpaired, "resource", r.Name, "node", r.Node, "detail", r.Detail))
		}
	}
	isTakingOver := x.g.Availability == cluster.Starting && x.g.Why.Rule == cluster.RuleNodeLost
	isWaiting := !slices.ContainsFunc(x.g.Resources, func(r api.ResourceStatus) bool { return r.State == cluster.StateOnlinePending })
	if isTakingOver && isWaiting && x.g.Move != nil && !x.g.Move.Done {
		messages = append(messages, catalog.New(catalog.NoteExclusiveTakeover, "node", x.g.Owner))
	}
	for _, m := range messages {
		notes = append(notes, m.Explain(x.formatTime))
	}
	return notes
}

// Notes returns the notes about the nodes and the given groups, and the reasons why their standbys are not ready. It
// leaves out repetitions and what an incident or the current Operation already says.
func Notes(st api.Status, groups ...api.GroupStatus) (notes []catalog.Message) {
	add := func(note catalog.Message) {
		isInIncident := slices.ContainsFunc(st.Incidents, func(in incident.Description) bool {
			return in.CauseMessage.Equal(note) || slices.ContainsFunc(in.CauseMessage.Details, note.Equal) ||
				statesNextStep(in, note) || statesManualStop(in, note)
		})
		if !note.IsZero() && !isInIncident && !slices.ContainsFunc(notes, note.Equal) {
			notes = append(notes, note)
		}
	}
	op := CurrentOperation(st)
	for _, g := range groups {
		for _, note := range g.Notes {
			if !op.coversNote(g, note) {
				add(op.adaptNote(g, note))
			}
		}
		for _, m := range g.Mirrors {
			add(m.Summary)
		}
		for _, s := range g.Standbys {
			if !s.Ready && !g.Offline && !op.HasNode(s.Node) && !isStandbyExplained(st, g.Name, s.Node) {
				add(s.Why)
			}
		}
	}
	for _, n := range st.Nodes {
		for _, note := range n.Notes {
			add(note)
		}
	}
	add(findUnsupportedVersion(st, UpgradeStatus(st, "").Latest))
	return notes
}

// statesNextStep reports whether the remedy of an incident contains the step that a note announces.
func statesNextStep(in incident.Description, note catalog.Message) bool {
	step := catalog.NextStepArgs(note)
	for name, value := range step { // order-free: all must match
		if in.Args[name] != value {
			return false
		}
	}
	return step != nil && in.Subject.Group == note.Args["group"]
}

// statesManualStop reports whether an incident and a note are both about a service that was stopped manually.
func statesManualStop(in incident.Description, note catalog.Message) bool {
	return note.Code == catalog.WaitManualStop && in.Code == catalog.GroupDown && in.CauseMessage.Code == catalog.CauseStoppedManually &&
		in.Subject.Group == note.Args["group"]
}

// isStandbyExplained reports whether the state of a node or an incident shows why the node cannot take over a group.
func isStandbyExplained(st api.Status, group, node string) bool {
	if n, _ := st.FindNode(node); n.State != api.NodeUp || st.Stale {
		return true
	}
	return slices.ContainsFunc(st.Incidents, func(in incident.Description) bool {
		isAboutStandby := in.Code == catalog.NoStandby || in.Code == catalog.GroupDown && in.CauseMessage.Args["node"] == node ||
			in.Code == catalog.StandbyFailed && in.Subject.Node == node
		return in.Subject.Group == group && isAboutStandby
	})
}

// lastFailure returns the latest resolved failure of a resource, unless the group has moved or been down since it began.
func (x explainer) lastFailure() (incident.Description, bool) {
	var after time.Time
	if x.g.Move != nil && !x.g.Why.Everywhere {
		after = x.g.Move.Time
	}
	if x.g.LastOutage != nil && x.g.LastOutage.End.After(after) {
		after = x.g.LastOutage.End
	}
	for _, e := range slices.Backward(x.events) {
		if e.Group != x.g.Name || e.Incident == nil || e.Incident.Transition != incident.Resolved {
			continue
		}
		in := e.Incident.Incident.Describe(x.st.At, nil)
		if in.Code.IsFailure() && in.Code != catalog.GroupFailedOver && in.Code != catalog.GroupDown && in.Start.After(after) {
			return in, true
		}
	}
	return incident.Description{}, false
}

// HasRecentFailure reports whether a failure is open, or an outage has ended a few minutes ago. The reader probably asks about that.
func (e Explanation) HasRecentFailure(now time.Time) bool {
	isOpen := slices.ContainsFunc(e.Incidents, func(in Incident) bool { return in.Code.IsFailure() || in.Changed != "" })
	return isOpen || e.LastOutage != nil && now.Sub(e.LastOutage.End) < 5*time.Minute
}

// History is the part of an Explanation's past that a reader needs now. Each field may be nil.
type History struct {
	Change          *OwnerChange
	Outage, Failure *Incident
	// Omitted is an outage that had ended before an open warning began. It may still be what the reader asks about.
	Omitted *Incident
}

// SelectHistory leaves out what happened before the latest open warning began, and what the open incidents already state.
// While nothing is wrong, the reader is asking about the past.
func (e Explanation) SelectHistory() History {
	if e.Availability == cluster.Offline {
		return History{Change: e.LastChange}
	}

	// The reader would take the cause of the previous outage for that of the errors. Only a start may be due to the last move.
	if e.hasSymptoms && e.Availability == cluster.Starting && !slices.ContainsFunc(e.Incidents, Incident.isOutage) {
		return History{Change: e.LastChange}
	} else if e.hasSymptoms {
		return History{}
	}

	var since time.Time
	for _, in := range e.Incidents {
		if in.isOutage() || in.Code == catalog.QuorumLost {
			return History{}
		}
		if in.Severity == catalog.Info {
			continue
		}

		// A warning about files or a connector that begins at the end of an outage does not say what has failed.
		describesFault := in.Code.IsFailure() || in.Code == catalog.NodeDown || in.Code == catalog.NoStandby
		followsOutage := e.LastOutage != nil && in.Start.Sub(e.LastOutage.End) < time.Minute
		if in.Start.After(since) && (describesFault || !followsOutage) {
			since = in.Start
		}
	}

	// A failover follows the loss of a node only when its lease has expired.
	isLater := func(t time.Time) bool { return t.After(since.Add(time.Minute)) }
	var h History
	if c := e.LastChange; c != nil {
		namesWhoDrained := c.Rule == cluster.RuleDrain && c.Time.Sub(since).Abs() < time.Minute
		if isLater(c.Time) || namesWhoDrained {
			h.Change = c
		}
	}
	if outage := e.LastOutage; outage != nil && isLater(outage.Start) {
		h.Outage = outage
	} else if outage != nil && !slices.ContainsFunc(e.Incidents, func(in Incident) bool { return in.Code.IsFailure() }) {
		h.Omitted = outage
	}
	if e.LastFailure != nil && isLater(e.LastFailure.Start) {
		h.Failure = e.LastFailure
	}
	return h
}
