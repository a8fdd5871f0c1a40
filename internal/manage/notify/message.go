package notify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/text"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// Message is what a receiver gets. A command and a webhook without a template get it as JSON.
type Message struct {
	Cluster string `json:"cluster"`
	Event   uint64 `json:"event,omitempty"` // The sequence number of the event; 0 for quorum alerts and tests.
	Kind    Kind   `json:"kind"`
	// Resolved means that the message reports the end of an incident. Severity remains that of the incident.
	Resolved bool `json:"resolved"`
	// AlertSkipped means that the incident was over before an alert could be sent, so this resolution is its only message.
	AlertSkipped bool `json:"alert_skipped,omitempty"`
	// DedupKey is the same in the alert and the resolution of an incident, and differs between incidents.
	DedupKey string    `json:"dedup_key"`
	Time     time.Time `json:"time"` // When the event happened.
	By       string    `json:"by"`   // The sending node.

	// Description is the incident as the status shows it. Its Code is empty in a message about a plain event.
	incident.Description

	Epoch uint64 `json:"epoch,omitempty"` // The group's epoch.
	From  string `json:"from,omitempty"`  // The previous owner.
	To    string `json:"to,omitempty"`    // The new owner.

	// The following fields describe the cluster at the time the message is sent.

	Impact         Impact          `json:"impact"`
	Clients        string          `json:"clients"` // Impact in English.
	OtherIncidents []OtherIncident `json:"other_incidents,omitempty"`

	Title string `json:"title"` // One line that starts with the severity. It is the subject of an email.
	Text  string `json:"text"`  // The title and all details, on labeled lines.

	service Service
	story   incident.Story // the fault that the incident is a part of, if other incidents are too
}

// Impact states whether clients are affected.
type Impact string

const (
	ImpactNone     Impact = "none" // Other nodes have reached every group that should be online.
	ImpactAffected Impact = "affected"
	ImpactUnknown  Impact = "unknown" // For example, the sender has no quorum.
)

// OtherIncident is an open incident that a message mentions but is not about.
type OtherIncident struct {
	ID       uint64           `json:"id"`
	Code     catalog.Code     `json:"code"`
	Severity catalog.Severity `json:"severity"`
	Summary  string           `json:"summary"`
	CausedBy uint64           `json:"caused_by,omitempty"`
}

// Service is the answer of `hactl status` to the question of whether users are served.
type Service struct {
	Impact   Impact
	IsDown   bool   // whether users get nothing
	Text     string // a clause, such as "group web serves users on tomcat1"
	Incident uint64 // the ID of the incident that causes the answer, or 0
}

// situation is the state of the cluster when a message is sent.
type situation struct {
	incidents incident.Log
	service   Service
}

// maxListed limits each list in a message, because chat services reject long messages.
const maxListed = 10

// eventMessage returns the message about an event.
func eventMessage(clusterName string, e cluster.Event, current situation, now time.Time) Message {
	var m Message
	if change := e.Incident; change != nil {
		m = incidentMessage(change.Incident, change.Transition == incident.Resolved, now)
		m.AlertSkipped = m.Resolved && !change.Incident.Notified
		m.DedupKey = fmt.Sprintf("%s/%s/%d", clusterName, m.Code, m.ID)
	} else {
		m = plainEventMessage(e)
		m.DedupKey = fmt.Sprintf("%s/event/%d", clusterName, e.Seq)
	}
	m.Cluster, m.Event, m.Time, m.Epoch = clusterName, e.Seq, e.Time, e.Epoch
	return m.withSituation(current, now).withText()
}

func incidentMessage(in incident.Incident, resolved bool, now time.Time) Message {
	return Message{Kind: Kind(in.Kind().Category), Resolved: resolved, Description: in.Describe(now, nil),
		From: in.Args["from"], To: in.Args["to"]}
}

// plainEventMessage describes an event that is not the transition of an incident. Such a message has no resolution.
func plainEventMessage(e cluster.Event) Message {
	m := Message{Kind: plainEventKind(e), From: e.From, To: e.To}
	m.Severity, m.Subject, m.Start = catalog.Info, incident.Subject{Node: e.Node, Group: e.Group}, e.Time
	explanation := cmp.Or(e.Reason.Message.String(), e.Kind)
	switch {
	case mayLeaveNodeOff(e):
		m.Severity = catalog.Warning
		m.Summary = "node " + e.Node + " may be powered off after a fence operation"
		m.Remedy = fmt.Sprintf("If `hactl status` shows node %s as down, check its power state. To power it on, run "+
			"`hactl node fence --action on %[1]s`.", e.Node)
	case isMissedSwitchover(e):
		m.Severity = catalog.Warning
		m.Summary = "the scheduled switchover of group " + e.Group + " did not take place"
		m.Remedy = fmt.Sprintf("Fix the cause. Then run `hactl switchover %s`, or schedule it again with --at.", e.Group)
	case e.ChangesOwner():
		m.Summary = describeOwnerChange(e)
	default:
		m.Summary = explanation
		return m
	}
	m.Cause = explanation
	return m
}

func describeOwnerChange(e cluster.Event) string {
	switch {
	case e.To == "":
		return fmt.Sprintf("group %s has left %s and has no owner", e.Group, e.From)
	case e.From == "" || e.From == e.To:
		return fmt.Sprintf("group %s is assigned to %s", e.Group, e.To)
	}
	return fmt.Sprintf("group %s has moved from %s to %s", e.Group, e.From, e.To)
}

// localMessage begins a message about an incident that the sending node tracks itself, and that therefore has no ID.
func localMessage(clusterName string, in incident.Incident, now time.Time) Message {
	m := incidentMessage(in, in.Resolved, now)
	m.Cluster, m.Time = clusterName, now
	m.DedupKey = fmt.Sprintf("%s/%s/%s/%d", clusterName, in.Code, in.Subject.Node, in.Since.Unix())
	return m
}

// diskMessage returns the alert of a node about its own disk, or the resolution.
func diskMessage(clusterName string, in incident.Incident, own QuorumStatus, current situation, now time.Time) Message {
	m := localMessage(clusterName, in, now)
	// While the disk fails, the replicated incidents may be outdated. The node knows only about its own groups.
	switch {
	case in.Resolved:
		current.incidents.Open = slices.DeleteFunc(slices.Clone(current.incidents.Open),
			func(o incident.Incident) bool { return o.Key() == in.Key() })
		m = m.withSituation(current, now)
	case len(own.Owned) > 0 && len(own.Unavailable) == 0 && own.Lease > 0:
		m = m.withService(Service{Impact: ImpactUnknown, Text: "group " + strings.Join(own.Owned, ", ") + " still runs on " + in.Subject.Node})
	default:
		m = m.withService(Service{Impact: ImpactUnknown, Text: "it is unknown whether users are served"})
	}
	return m.withText()
}

// quorumMessage returns a node's own message about a loss of quorum, which no leader can record.
func quorumMessage(clusterName string, in incident.Incident, current situation, now time.Time) Message {
	m := localMessage(clusterName, in, now)
	// Without quorum the replicated incidents may be outdated, so the alert does not list them.
	switch groups := in.Args["groups"]; {
	case in.Resolved:
		m = m.withSituation(current, now)
	case groups != "":
		m = m.withService(Service{Impact: ImpactAffected, Text: "group " + groups + " is DOWN, unless other nodes have taken over"})
	default:
		m = m.withService(Service{Impact: ImpactUnknown, Text: "the groups are DOWN, unless the other nodes have quorum"})
	}
	return m.withText()
}

// omissionMessage reports events that a receiver will never get. rejected is the number that it has rejected.
func omissionMessage(clusterName string, q queue, rejected int, current situation, now time.Time) Message {
	m := Message{Cluster: clusterName, Event: q.lastOmitted, Kind: Omitted, Time: now, DedupKey: fmt.Sprint(clusterName, "/omitted/", q.end)}
	m.Severity, m.Start = catalog.Warning, now
	switch count := q.omitted + rejected; {
	case q.estimated:
		m.Summary = fmt.Sprintf("up to %d notifications were not delivered", count)
	case count == 1:
		m.Summary = "1 notification was not delivered"
	default:
		m.Summary = fmt.Sprintf("%d notifications were not delivered", count)
	}
	m.Cause = "This receiver rejected the notifications, or was unreachable for too long."
	m.Remedy = "Run `hactl status` and `hactl events` to see what you missed."
	return m.withSituation(current, now).withText()
}

// testMessage returns the message of `hactl notify test`.
func testMessage(clusterName string, current situation, now time.Time) Message {
	m := Message{Cluster: clusterName, Kind: Test, Time: now, DedupKey: fmt.Sprint(clusterName, "/test/", now.UnixNano())}
	m.Severity, m.Start = catalog.Info, now
	m.Summary = "this is a test notification"
	m.Cause = "An administrator ran `hactl notify test`."
	return m.withSituation(current, now).withText()
}

// withSituation adds whether clients are affected now, the story of the incident, and the other open incidents.
func (m Message) withSituation(current situation, now time.Time) Message {
	active := slices.DeleteFunc(incident.DescribeAll(current.incidents.Active(), now),
		func(d incident.Description) bool { return d.Severity == catalog.Info })
	m = m.withService(current.service)

	m.Progress, m.Recovering = "", false // The message may have waited in the queue.
	for _, d := range active {
		if d.ID == m.ID {
			m.CausedBy, m.Progress, m.Recovering = d.CausedBy, d.Progress, d.Recovering
			m.Changed, m.WayBack, m.Remedy = d.Changed, d.WayBack, strings.TrimSpace(d.WayBack+" "+m.OwnRemedy())
		} else if len(m.OtherIncidents) < maxListed {
			m.OtherIncidents = append(m.OtherIncidents, OtherIncident{d.ID, d.Code, d.Severity, d.Summary, d.CausedBy})
		}
	}
	for _, story := range incident.Stories(active) {
		if story.ID == cmp.Or(m.CausedBy, m.ID) && len(story.Effects) > 0 {
			m.story = story
		}
	}
	return m
}

// withService sets the fields about the clients.
func (m Message) withService(s Service) Message {
	m.service, m.Impact, m.Clients = s, s.Impact, catalog.Sentence(s.Text)
	if s.Impact == ImpactUnknown {
		m.Clients += " Try to connect from a client."
	}
	return m
}

func limitList[T any](list []T) []T { return list[:min(len(list), maxListed)] }

// withText sets Title and Text from the other fields.
func (m Message) withText() Message {
	tag, headline := strings.ToUpper(string(m.Severity)), m.Summary
	if m.Resolved {
		tag, headline = "RESOLVED", m.Resolution
	}
	if m.AlertSkipped && m.Downtime > 0 {
		headline += " after an outage of " + timefmt.Duration(m.Downtime)
	}

	// The title begins with whether users are served now, unless the incident says just that.
	isAnswer := m.Code == catalog.GroupDown && (m.Resolved && m.Impact != ImpactAffected || m.ID == m.service.Incident)
	switch {
	case m.Resolved && m.service.IsDown: // A reader who sees only the beginning must not go back to sleep.
		tag, headline = "UPDATE", m.service.Text+"; resolved: "+headline
		if m.Code == catalog.GroupDown {
			headline = m.service.Text + "; an earlier outage of group " + m.Subject.Group + " had ended"
		}
	case m.Resolved && m.Impact == ImpactAffected: // The tag must not seem to be about the outage.
		headline += ", but now " + m.service.Text
	case !isAnswer:
		headline = m.service.Text + "; " + headline
	}
	m.Title = fmt.Sprintf("[%s] %s: %s", tag, m.Cluster, text.OneLine(headline))

	var body strings.Builder
	body.WriteString(m.Title + "\n\n")
	line := func(label, value string) {
		if value != "" {
			fmt.Fprintf(&body, "%s: %s\n", label, text.OneLine(value))
		}
	}
	if m.Resolved {
		line("Problem", m.Summary)
	}
	if m.AlertSkipped {
		line("Note", "The problem was over before an alert could be sent.")
	}
	cause, remedy := m.Cause, m.Remedy
	if m.CausedBy != 0 {
		cause, remedy = m.story.DescribeAsCause(), m.story.Remedy
		if m.Hints != m.story.Hints {
			remedy += " " + m.Hints
		}
	}
	line("Changed", m.Changed)
	line("Cause", cause)
	if m.CausedBy == 0 {
		line("Now", m.Progress)
	}
	for _, effect := range limitList(m.story.Effects) {
		line("Effect", catalog.Sentence(effect.Summary)+" "+effect.Progress)
	}
	if isAnswer && m.Resolved || m.Impact == ImpactUnknown {
		line("Clients", m.Clients)
	}
	if m.Resolved {
		line("If it happens again", m.Remedy)
	} else {
		line("What to do", remedy)
	}
	for _, other := range m.OtherIncidents {
		if other.CausedBy == 0 && other.ID != m.CausedBy {
			line("Still open", fmt.Sprintf("%s (%s, %s)", other.Summary, other.Severity, other.Code))
		}
	}
	body.WriteString("\n")
	line("Group", m.Subject.Group)
	line("Resource", m.Subject.Resource)
	line("Node", m.Subject.Node)
	if m.Code == "" {
		line("Time", timefmt.Timestamp(m.Time))
	} else {
		line("Start", timefmt.Timestamp(m.Start))
		if !m.End.IsZero() {
			line("End", timefmt.Timestamp(m.End))
		}
		if m.Downtime > 0 {
			line("Downtime", timefmt.Duration(m.Downtime))
		}
		line("Incident", fmt.Sprintf("%s (%s)", m.Code, m.Severity))
		if m.Subject.Group != "" {
			line("Diagnostics", "hactl why "+m.Subject.Group)
		}
		line("More information", "hactl explain "+string(m.Code))
	}
	m.Text = body.String()
	return m
}
