package notify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/text"
	"hacluster/internal/timefmt"
)

// Severity is the urgency of a message. The values are also valid in PagerDuty.
type Severity string

const (
	Critical Severity = "critical" // Clients are affected, or an operator must act.
	Warning  Severity = "warning"  // Clients are not affected, but an operator should check.
	Info     Severity = "info"     // For information, or an incident is resolved.
)

// Message is what a receiver gets. A command and a webhook without a template get it as JSON.
type Message struct {
	Cluster  string    `json:"cluster"`
	Event    uint64    `json:"event,omitempty"` // The sequence number; 0 for quorum alerts and tests.
	Epoch    uint64    `json:"epoch,omitempty"` // The group's epoch.
	Kind     Kind      `json:"kind"`
	Severity Severity  `json:"severity"`
	Subject  string    `json:"subject"` // Shared by an incident and its resolution.
	Over     bool      `json:"over"`    // The message resolves an incident.
	Time     time.Time `json:"time"`    // When the event happened.
	By       string    `json:"by"`      // The sending node.
	Place
	Words
}

// Place says what a message is about. Each field may be empty.
type Place struct {
	Group string `json:"group,omitempty"`
	Node  string `json:"node,omitempty"`
	From  string `json:"from,omitempty"` // The previous owner.
	To    string `json:"to,omitempty"`   // The new owner.
}

// Words holds the human-readable parts of a message.
type Words struct {
	Title   string `json:"title"`   // one line
	What    string `json:"what"`    // what happened
	Clients string `json:"clients"` // whether they are served now
	Advice  string `json:"advice"`  // what to do
	Text    string `json:"text"`    // all of it, in some lines
}

// ClusterStatus is the state of the cluster at the time a message is sent.
type ClusterStatus struct {
	Groups  []GroupStatus
	Margin  string // the losses that the cluster can still take, in words
	Removed bool   // the other nodes refuse this one
}

// GroupStatus is the current state of one group.
type GroupStatus struct {
	Name             string
	Owner            string
	State            string
	Served           bool
	Settled          bool   // it is not between two states
	OfflineRequested bool   // an administrator wants it offline
	HasReadyStandby  bool   // another node is ready to take it
	UnhealthyService string // a service of it that does not pass its probes on the owner; empty: there is none
}

// isFullyOnline reports that all of the group serves.
func (g GroupStatus) isFullyOnline() bool {
	return g.Served && g.State == "online" && g.UnhealthyService == ""
}

// selectGroups are the groups that a message is about: one, or all.
func (n ClusterStatus) selectGroups(group string) []GroupStatus {
	if group == "" {
		return n.Groups
	}
	return slices.DeleteFunc(slices.Clone(n.Groups), func(g GroupStatus) bool { return g.Name != group })
}

// isSettled reports whether the groups that a message is about have reached the state in which they stay, or have a
// trouble that lasts.
func (n ClusterStatus) isSettled(group string, troubles map[string]cluster.OpenIncident) bool {
	return !slices.ContainsFunc(n.selectGroups(group), func(g GroupStatus) bool {
		u, lasts := troubles[g.Name]
		tried := group != "" && u.Kind == string(cluster.CmdGroupFailed) // again, mostly after a second
		return !g.Settled && !(lasts && !u.Moved && !u.ChangesOwner() && !tried)
	})
}

// unserved are the groups that should be served and are not.
func (n ClusterStatus) unserved(group string) (out []string) {
	for _, g := range n.selectGroups(group) {
		if !g.Served && !g.OfflineRequested {
			out = append(out, g.Name)
		}
	}
	return out
}

// stuck reports that a group is not served, and does not just start or stop. An ordered start may take minutes.
func (n ClusterStatus) stuck(group string) bool {
	return slices.ContainsFunc(n.selectGroups(group), func(g GroupStatus) bool {
		return !g.Served && !g.OfflineRequested && g.State != "pending"
	})
}

// clients says whether clients are served now.
func (n ClusterStatus) clients(group string) string {
	all, down := n.selectGroups(group), n.unserved(group)
	switch {
	case len(all) == 0 && group != "":
		return "the group is no longer configured"
	case group != "" && all[0].OfflineRequested:
		return "not served, as an administrator has ordered"
	case group != "" && len(down) > 0:
		return "NOT served: the group is " + all[0].State + on(all[0].Owner)
	case group != "" && all[0].UnhealthyService != "":
		return fmt.Sprintf("served by %s, where %s does not pass its probes", all[0].Owner, all[0].UnhealthyService)
	case group != "":
		return "served by " + all[0].Owner
	case len(down) > 0:
		return "those of " + strings.Join(down, ", ") + " are NOT served"
	case slices.ContainsFunc(all, func(g GroupStatus) bool { return g.OfflineRequested }):
		return "served, except where an administrator has taken the group offline"
	}
	return "served, of every group"
}

// composeMessage writes the message about the event at i.
func composeMessage(st cluster.State, i int, now ClusterStatus) Message {
	e := &st.Events[i]
	n := classifyEvent(st.Events, i, st.Nodes)
	if e.Kind == string(cluster.CmdGroupFailed) && slices.ContainsFunc(now.selectGroups(e.Group), GroupStatus.isFullyOnline) {
		n.needsOperator, n.advice = false, "it was tried again, and works; find out why it had failed: `hactl why "+e.Group+"`"
	}
	m := Message{Cluster: st.Cluster, Event: e.Seq, Epoch: e.Epoch, Kind: n.kind, Subject: n.subject, Over: n.over,
		Time: e.Time, Place: Place{Group: e.Group, Node: e.Node, From: e.From, To: e.To},
		Words: Words{Title: n.title, What: e.Reason.Message.String(), Clients: now.clients(e.Group), Advice: n.advice}}
	switch {
	case m.Clients != "served by "+e.Node:
	case e.Reason.Rule == cluster.RuleVIPUnreachable:
		m.Clients += ", if they reach it"
	case e.Reason.Cause == cluster.CauseDown && st.OpenIncidents()[e.Group].Seq == e.Seq: // its probes do not condemn it yet
		m.Clients = "probably NOT served, although " + e.Node + " has the group"
	}
	if e.Reason.Rule == cluster.RuleBalancer && n.needsOperator {
		m.Clients = "probably NOT served, if they come by way of httpd"
	}
	down := len(now.unserved(e.Group)) > 0
	beside := e.Group == "" || n.kind == Standby // an outage has a message of its own
	if n.informational || beside {
		// A pause of the database fails the standby at once, and mostly ends before it counts as an outage.
		down = now.stuck(e.Group) && n.kind != Standby
	}
	switch {
	case n.informational && !down, n.over && beside:
		m.Severity = Info
	case down, n.needsOperator && n.kind != Fencing:
		m.Severity = Critical
	case n.over:
		m.Severity = Info
	default:
		m.Severity = Warning
	}
	var more []string
	for _, g := range now.selectGroups(e.Group) {
		if n.kind == Failover && g.Served && !g.HasReadyStandby {
			more = append(more, "no other node is ready to take the group: the next failure would be an outage")
		}
	}
	if m.Severity == Critical && m.Advice == "" {
		more = append(more, "see `hactl status`")
	}
	if n.kind == Node && !n.over && now.Margin != "" {
		more = append(more, now.Margin)
	}
	m.Advice = join(append([]string{m.Advice}, more...))
	return m.finish(fmt.Sprintf("event %d of %s%s; `hactl events --since %d --long` shows it", e.Seq, timefmt.Timestamp(e.Time),
		epoch(e.Epoch), e.Seq-1))
}

func epoch(n uint64) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(", epoch %d", n)
}

// join makes one line of what is not empty.
func join(parts []string) string {
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), "; ")
}

// finish writes the whole text.
func (m Message) finish(details string) Message {
	m.Title = m.Cluster + ": " + text.OneLine(m.Title)
	m.Advice = cmp.Or(m.Advice, "nothing")
	m.Text = fmt.Sprintf("%s\n\nWhat happened: %s\nClients: %s\nWhat to do: %s\n", m.Title, text.OneLine(m.What), m.Clients,
		text.OneLine(m.Advice))
	if details != "" {
		m.Text += "Details: " + details + "\n"
	}
	return m
}

// omissionMessage is the message about older news that a receiver never got.
func omissionMessage(st cluster.State, q queue, refused int) Message {
	few := ""
	if q.estimated {
		few = "up to "
	}
	n := q.omitted + refused
	events := "events were"
	if n == 1 {
		events = "event was"
	}
	m := Message{Cluster: st.Cluster, Event: q.lastOmitted, Kind: leftOut, Severity: Warning, Subject: "notifications",
		Time: latestEventTime(st),
		Words: Words{Title: fmt.Sprintf("%s%d %s left out", few, n, events),
			What:    "this receiver did not take them for too long, or refused them",
			Clients: "see the messages after this one", Advice: "`hactl events --since 0` shows what happened"}}
	return m.finish("")
}

// latestEventTime returns the time of the latest event, or zero if there is none.
func latestEventTime(st cluster.State) time.Time {
	if len(st.Events) == 0 {
		return time.Time{}
	}
	return st.Events[len(st.Events)-1].Time
}

// testMessage is the message of hactl notify test.
func testMessage(cluster string, now ClusterStatus, at time.Time) Message {
	return Message{Cluster: cluster, Kind: Test, Severity: Info, Subject: "test", Time: at,
		Words: Words{Title: "this is a test", What: "an administrator has run `hactl notify test`",
			Clients: now.clients("")}}.finish("")
}

// quorumMessage reports that a node has lost or regained quorum. The node sends it itself, as there may be no leader.
func quorumMessage(clusterName, node string, since time.Duration, over bool, now ClusterStatus, at time.Time) Message {
	lasted := timefmt.Duration(since)
	m := Message{Cluster: clusterName, Kind: Majority, Severity: Critical, Subject: "majority at " + node, Time: at,
		Place: Place{Node: node},
		Words: Words{Title: node + " has no majority of the nodes",
			What:    fmt.Sprintf("%s has known no leader for %s: %s", node, lasted, cmp.Or(now.Margin, "no quorum")),
			Clients: "served only if the other nodes are a majority without " + node,
			Advice: "look at `hactl status` on every node; start what is down, and repair the network between the nodes. " +
				"Only if the others are lost for good: `hactl cluster force-quorum`"}}
	if over {
		m.Severity, m.Over = Info, true
		m.Title = node + " belongs to a majority again"
		m.What = fmt.Sprintf("%s knows a leader again, after %s", node, lasted)
		m.Clients, m.Advice = now.clients(""), ""
	}
	return m.finish("")
}
