// Package incident turns what is wrong now (Condition) into incidents with a start and an end (Incident), and decides
// which of them are notified. Track runs on the leader, and its result is replicated as a Log, so the status,
// notifications, metrics and the event log all show the same incidents. Package catalog has their wording.
//
// The package is pure. All times come from wall clocks and are used for reporting only.
package incident

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"hacluster/internal/core/catalog"
)

// Subject is what a condition or an incident is about. Fields that do not apply are empty.
type Subject struct {
	Node     string `json:"node,omitempty"`     // The affected node.
	Group    string `json:"group,omitempty"`    // The affected group.
	Resource string `json:"resource,omitempty"` // The affected resource.
	Name     string `json:"name,omitempty"`     // Any other affected thing, such as a probe, a device or a receiver.
}

// Key identifies a condition. At most one incident is open for each key.
type Key struct {
	Code    catalog.Code
	Subject Subject
}

// Compare orders keys by code and subject.
func (k Key) Compare(o Key) int {
	return cmp.Or(cmp.Compare(k.Code, o.Code), cmp.Compare(k.Subject.Group, o.Subject.Group),
		cmp.Compare(k.Subject.Node, o.Subject.Node), cmp.Compare(k.Subject.Resource, o.Subject.Resource),
		cmp.Compare(k.Subject.Name, o.Subject.Name))
}

// A Condition is something that is wrong now. Its source lists it for as long as it lasts, and a condition that is no
// longer listed has ended.
type Condition struct {
	Code    catalog.Code `json:"code"` // The stable name of the problem. `hactl explain CODE` describes it.
	Subject Subject      `json:"subject,omitzero"`
	// When the problem began. A condition may leave it empty, and then begins when the leader first sees it.
	Since time.Time `json:"since,omitzero"`
	// The values for the catalog's templates. A change is written to the Raft log, so they must not include running
	// durations or fluctuating measurements.
	Args catalog.Args `json:"args,omitempty"`
	// The specific cause, for problems that can have several.
	Cause catalog.Message `json:"cause,omitzero"`
}

// New returns a condition. See catalog.NewArgs for the arguments.
func New(code catalog.Code, subject Subject, namesAndValues ...any) Condition {
	return Condition{Code: code, Subject: subject, Args: catalog.NewArgs(namesAndValues...)}
}

// Key returns the identity of the condition.
func (c Condition) Key() Key { return Key{c.Code, c.Subject} }

// Kind returns the catalog entry of the condition.
func (c Condition) Kind() catalog.Kind {
	kind, _ := catalog.Lookup(c.Code)
	return kind
}

// Equal reports whether two conditions have the same content.
func (c Condition) Equal(o Condition) bool {
	return c.Key() == o.Key() && c.Since.Equal(o.Since) && maps.Equal(c.Args, o.Args) && c.Cause.Equal(o.Cause)
}

// An Incident is a condition that the cluster has recorded. Incident{Condition: c} represents a condition that cannot
// be recorded, such as the loss of quorum on the local node.
type Incident struct {
	ID uint64 `json:"id"` // Incidents are numbered from 1.
	Condition
	// End is when the condition was last present. It is zero while the condition lasts.
	End time.Time `json:"end,omitzero"`
	// Resolved means that the incident is closed. Between End and that moment, the incident is recovering: it continues
	// if the condition returns within Kind.ResolveAfter.
	Resolved bool `json:"resolved,omitempty"`
	// Notified means that the start of the incident was queued for the receivers, so its end will be too.
	Notified bool `json:"notified,omitempty"`
	// QuietUntil postpones the notification, because a related incident was notified recently.
	QuietUntil time.Time `json:"quiet_until,omitzero"`
	// Excused means that no notification is owed if the incident ends without one. It was muted at some time, or the
	// notification of a related incident has described the event.
	Excused bool `json:"excused,omitempty"`
	// Updated is when the arguments or the cause were last changed.
	Updated time.Time `json:"updated,omitzero"`
	// Related lists the codes of the incidents that were not notified separately when this one was.
	Related []catalog.Code `json:"related,omitempty"`
	// Downtime is set for incidents that are an outage.
	Downtime Downtime `json:"downtime,omitzero"`
}

// IsActive reports whether the condition of the incident is present.
func (in Incident) IsActive() bool { return in.End.IsZero() && !in.Resolved }

// Description is an incident as administrators and their tools see it.
type Description struct {
	ID       uint64           `json:"id,omitempty"` // The number of the incident. Absent if only this node knows it.
	Code     catalog.Code     `json:"code"`         // The stable name of the problem. See `hactl explain CODE`.
	Severity catalog.Severity `json:"severity"`     // One of critical, warning or info.
	Subject  Subject          `json:"subject"`      // The affected node, group or resource.
	Start    time.Time        `json:"start"`        // When the problem began.
	End      time.Time        `json:"end,omitzero"` // When the problem ended. Absent while it lasts.
	Summary  string           `json:"summary"`      // The problem in one line.
	Cause    string           `json:"cause"`        // Why it happened.
	Remedy   string           `json:"remedy"`       // What to do.
	// The files that were changed on only one member before the failure, and with which the group has never worked.
	Changed string `json:"changed,omitempty"`
	// The first part of the remedy, which is about those files. It says how to undo the change, if there is a way.
	WayBack string `json:"way_back,omitempty"`
	// The last part of the remedy, which does not depend on the cause. It includes the cluster's next step.
	Hints string `json:"hints,omitempty"`
	// The ID of the open incident that is the root cause of this one, if there is one.
	CausedBy uint64 `json:"caused_by,omitempty"`
	// For an outage, which service has been starting for how long, and how long its last start took.
	Progress string `json:"progress,omitempty"`
	// True if that start is expected to end the outage: it is not overdue, and no earlier attempt has failed.
	Recovering bool `json:"recovering,omitempty"`
	// The end of the problem in one line. Absent while it lasts.
	Resolution string `json:"resolution,omitempty"`
	// The stable name of the cause, for problems that can have several.
	CauseCode catalog.Code `json:"cause_code,omitempty"`
	Args      catalog.Args `json:"args,omitempty"` // The names and values that the texts refer to.
	// The cause as a code with arguments, for problems that can have several causes.
	CauseMessage catalog.Message `json:"cause_message,omitzero"`
	// For an outage, the sum of the periods in which the group was down.
	Downtime time.Duration `json:"downtime_ns,omitempty"`
}

// Describe returns the incident in English. now ends a period of downtime that is still in progress. formatTime may
// be nil.
func (in Incident) Describe(now time.Time, formatTime catalog.TimeFormat) Description {
	s := in.Subject
	args := catalog.NewArgs("node", s.Node, "group", s.Group, "resource", s.Resource, "name", s.Name)
	maps.Copy(args, in.Args)
	kind := in.Kind()

	// The stop remains the cause of the outage, but its remedy has already been followed.
	cause := in.Cause
	if in.IsActive() && cause.Code == catalog.CauseStoppedManually && args["starting"] == cause.Args["resource"] && args["starting"] != "" {
		cause = catalog.New(catalog.CauseStartedAfterStop, "resource", cause.Args["resource"], "node", cause.Args["node"])
	}

	wording := kind.Describe(args, cause, formatTime)
	d := Description{
		ID: in.ID, Code: in.Code, Severity: kind.Severity, Subject: s, Start: in.Since, End: in.End,
		Summary: wording.Summary, Cause: wording.Cause, Remedy: wording.Remedy,
		CauseCode: in.Cause.Code, CauseMessage: in.Cause, Args: in.Args, Downtime: in.Downtime.Total(now),
	}
	changed, wayBack := catalog.DescribeChange(args, formatTime)
	d.Changed = changed
	if !in.IsActive() {
		d.Resolution = wording.Resolved
		return d
	}

	// These parts describe the present, so they would be wrong in the history.
	d.WayBack, d.Hints, d.Remedy = wayBack, wording.Hints, strings.TrimSpace(wayBack+" "+wording.Remedy+" "+wording.Hints)
	if since, err := time.Parse(time.RFC3339, args["starting_since"]); err == nil {
		d.Progress = catalog.New(catalog.StartProgress, "resource", args["starting"], "node", args["starting_on"],
			"duration", max(time.Second, now.Sub(since).Truncate(time.Second)), "last", args["last_start"]).Sentence(formatTime)
		d.Recovering = args["recovering"] == "true"
	}
	return d
}

// OwnRemedy returns the remedy without the way back.
func (d Description) OwnRemedy() string {
	return strings.TrimSpace(strings.TrimPrefix(d.Remedy, d.WayBack))
}

// HasSameChange reports whether two incidents name the same changed files as a possible cause.
func (d Description) HasSameChange(o Description) bool {
	return d.Changed != "" && d.Args["changed"] == o.Args["changed"] && d.Args["changed_on"] == o.Args["changed_on"]
}

// Localized returns the description with the times in its texts in another format. It keeps the texts of an incident
// that only a later version knows.
func (d Description) Localized(formatTime catalog.TimeFormat) Description {
	if _, known := catalog.Lookup(d.Code); !known {
		return d
	}
	condition := Condition{Code: d.Code, Subject: d.Subject, Args: d.Args, Cause: d.CauseMessage}
	local := Incident{Condition: condition, End: d.End}.Describe(d.End, formatTime)
	d.Summary, d.Cause, d.Remedy, d.Resolution = local.Summary, local.Cause, local.Remedy, local.Resolution
	d.Changed, d.WayBack, d.Hints = local.Changed, local.WayBack, local.Hints
	return d
}

// Log is the replicated record of incidents. Like the rest of the replicated state, it is never modified in place.
type Log struct {
	// Open holds the incidents that are not resolved, in the order of their IDs.
	Open []Incident `json:"open,omitempty"`
	// Recent holds the latest MaxRecent resolved incidents, in the order of their resolution.
	Recent []Incident `json:"recent,omitempty"`
	LastID uint64     `json:"last_id,omitempty"`
	// Revision counts the updates. An update that was computed from an earlier revision is rejected.
	Revision uint64 `json:"revision,omitempty"`
}

// MaxRecent limits Log.Recent.
const MaxRecent = 200

// Active returns the incidents whose condition is present, the most severe first. The status and the metrics show these.
func (l Log) Active() []Incident {
	active := slices.DeleteFunc(slices.Clone(l.Open), func(in Incident) bool { return !in.IsActive() })
	slices.SortStableFunc(active, func(a, b Incident) int {
		return cmp.Compare(b.Kind().Severity.Rank(), a.Kind().Severity.Rank())
	})
	return active
}

// Latest returns the open incident with the key, or else the one that was resolved last.
func (l Log) Latest(key Key) (Incident, bool) {
	for _, list := range [][]Incident{l.Open, l.Recent} {
		for i := len(list) - 1; i >= 0; i-- {
			if list[i].Key() == key {
				return list[i], true
			}
		}
	}
	return Incident{}, false
}

// Transition is a step in the life of an incident that appears in the event log.
type Transition string

const (
	Opened   Transition = "opened"  // An outage also has it when the group goes down again before the incident is resolved.
	Alerted  Transition = "alerted" // An incident that was opened earlier has lasted long enough to be notified.
	Resolved Transition = "resolved"
)

// A Change replaces or adds one incident.
type Change struct {
	Incident Incident `json:"incident"` // The incident after the change.
	// One of opened, alerted or resolved. It is empty for an update that does not appear in the event log.
	Transition Transition `json:"transition,omitempty"`
	// True if the receivers are notified. An incident is notified at most once when it begins, and once when it ends.
	Notify bool `json:"notify,omitempty"`
}
