package explain

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
)

var night = time.Date(2026, 3, 1, 3, 0, 0, 0, time.UTC)

// history is a cluster whose group web went from a to b at night, in event 100.
type history struct {
	st     api.Status
	g      *api.GroupStatus
	events []cluster.Event
}

func newHistory(t *testing.T, reason cluster.Reason) *history {
	timing, err := lease.Derive(lease.Standard, lease.Filter, lease.Overrides{})
	if err != nil {
		t.Fatal(err)
	}
	moved := cluster.Event{Seq: 100, Time: night, Kind: string(cluster.CmdReleased), Group: "web", From: "a", To: "b", Reason: reason}
	moved.Took = cluster.MoveDurations{Total: 303 * time.Millisecond, Start: time.Millisecond}
	m := api.NewMove(moved)
	tomcat := func(node string) api.ResourceStatus {
		return api.ResourceStatus{Group: "web", Name: "tomcat", Node: node, State: cluster.StateOnline, Health: cluster.HealthHealthy}
	}
	h := &history{events: []cluster.Event{moved}, st: api.Status{Node: "b", Leader: "w", At: night.Add(48 * time.Hour), Timing: timing,
		Nodes: []api.NodeStatus{{Name: "a", State: api.NodeUp}, {Name: "b", State: api.NodeUp}},
		Groups: []api.GroupStatus{{Name: "web", State: api.GroupOnline, Availability: cluster.Up, OwnerAvailability: cluster.Up,
			Owner: "b", Phase: cluster.PhaseOwned, Since: night, Move: &m, Why: reason,
			Standbys: []api.StandbyStatus{{Node: "a", Ready: true}}, Resources: []api.ResourceStatus{tomcat("a"), tomcat("b")}}}}}
	h.g = &h.st.Groups[0]
	return h
}

func afterFailover(t *testing.T) *history {
	return newHistory(t, cluster.Reason{Rule: cluster.RuleFailover,
		Message:  catalog.New(catalog.FailoverAfterFailure, "group", "web", "resource", "tomcat", "owner", "a", "to", "b"),
		Evidence: []catalog.Message{catalog.New(catalog.ProbesHung), catalog.New(catalog.ReleaseConfirmed)}})
}

// add inserts an event at a time relative to the move, and renumbers the events.
func (h *history) add(after time.Duration, e cluster.Event) {
	e.Time = night.Add(after)
	h.events = append(h.events, e)
	slices.SortStableFunc(h.events, func(a, b cluster.Event) int { return a.Time.Compare(b.Time) })
	move := slices.IndexFunc(h.events, func(e cluster.Event) bool { return e.Time.Equal(night) })
	for i := range h.events {
		h.events[i].Seq = uint64(100 + i - move)
	}
}

func (h *history) addStep(after time.Duration, node string, kind cluster.StepKind) {
	step := cluster.Step{Resource: "tomcat", Kind: kind, Why: catalog.Quote("9 threads wait"), File: "/dump.txt"}
	h.add(after, cluster.Event{Kind: string(cluster.CmdNote), Group: "web", Node: node, Reason: step.Reason(node)})
}

func newIncident(code catalog.Code, subject incident.Subject, start time.Duration) incident.Incident {
	return incident.Incident{Condition: incident.Condition{Code: code, Subject: subject, Since: night.Add(start)}}
}

func (h *history) open(in incident.Incident) {
	h.st.Incidents = append(h.st.Incidents, in.Describe(h.st.At, nil))
}

// resolve records an incident that has ended.
func (h *history) resolve(in incident.Incident, end time.Duration) {
	in.End, in.Resolved = night.Add(end), true
	h.add(end, cluster.Event{Kind: string(cluster.CmdIncident), Group: in.Subject.Group,
		Incident: &incident.Change{Incident: in, Transition: incident.Resolved}})
	if in.Code == catalog.GroupDown {
		described := in.Describe(h.st.At, nil)
		h.g.LastOutage = &described
	}
}

func (h *history) explain() Explanation { return Group(h.st, h.events, *h.g, nil) }

var web = incident.Subject{Group: "web"}

func TestIncidentsOfOtherGroupsAreOmitted(t *testing.T) {
	h := afterFailover(t)
	h.open(newIncident(catalog.GroupDown, incident.Subject{Group: "shop"}, 0))
	h.open(newIncident(catalog.NodeDown, incident.Subject{Node: "w"}, 0))
	h.open(newIncident(catalog.NoStandby, web, 0))
	if got := h.explain().Incidents; len(got) != 2 || got[0].Code != catalog.NodeDown || got[1].Code != catalog.NoStandby {
		t.Errorf("got %+v", got)
	}
}

func TestNotes(t *testing.T) {
	notReady := api.StandbyStatus{Node: "a", Why: catalog.Quote("tomcat is starting")}
	outage := func(cause catalog.Message) func(*history) {
		return func(h *history) {
			in := newIncident(catalog.GroupDown, web, time.Hour)
			in.Cause = cause
			h.open(in)
		}
	}
	for name, c := range map[string]struct {
		change func(*history)
		want   string // a part of the only note, or empty if there must be none
	}{
		"nothing is wrong": {func(*history) {}, ""},
		"the owner is in maintenance mode": {func(h *history) { h.st.Maintenance = cluster.Maintenances{{Scope: cluster.Scope{Node: "b"}}} },
			"`hactl maintenance off --node b`"},
		"another group is in maintenance mode": {func(h *history) { h.st.Maintenance = cluster.Maintenances{{Scope: cluster.Scope{Group: "shop"}}} }, ""},
		"a probe warns": {func(h *history) {
			h.g.Resources[1].Health, h.g.Resources[1].Detail = cluster.HealthImpaired, "disk 95%"
		},
			"disk 95%"},
		"a node has skipped a minor version": {func(h *history) { h.st.Nodes[0].Version, h.st.Nodes[1].Version = "v2.0.0", "v2.2.0" },
			"a must be upgraded to version 2.1 first"},
		"the standby is not ready": {func(h *history) { h.g.Standbys[0] = notReady }, "tomcat is starting"},
		"an incident says so": {func(h *history) {
			h.g.Standbys[0] = notReady
			h.open(newIncident(catalog.NoStandby, web, 0))
		}, ""},
		"the standby is drained": {func(h *history) {
			drained := catalog.New(catalog.NodeIsDrained, "node", "a")
			h.g.Standbys[0] = api.StandbyStatus{Node: "a", Why: drained}
			h.st.Nodes[0].State, h.st.Nodes[0].Notes = api.NodePaused, []catalog.Message{drained}
		}, "`hactl node resume a`"},
		"a note is the cause of an incident": {func(h *history) {
			h.g.Notes = []catalog.Message{catalog.New(catalog.NoEligibleNode)}
			outage(h.g.Notes[0])(h)
		}, ""},
		"the service was stopped manually": {func(h *history) {
			h.g.Notes = []catalog.Message{catalog.New(catalog.WaitManualStop, "group", "web")}
			outage(catalog.New(catalog.CauseStoppedManually))(h)
		}, ""},
		"a takeover is in progress": {func(h *history) {
			h.g.Availability, h.g.Why.Rule, h.g.Move.Done = cluster.Starting, cluster.RuleNodeLost, false
		}, "kill_timeout"},
		"the service responds with errors": {outage(catalog.New(catalog.CauseResourceErrors)), ""},
		"the service only has to start":    {outage(catalog.New(catalog.CauseResourceRestarting)), ""},
	} {
		h := afterFailover(t)
		c.change(h)
		got := h.explain().Notes
		if len(got) != min(len(c.want), 1) || !strings.Contains(strings.Join(got, ""), c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestLastChangeHasEvidenceAndDowntime(t *testing.T) {
	h := afterFailover(t)
	got := h.explain().LastChange
	if got.From != "a" || got.To != "b" || got.Rule != cluster.RuleFailover || len(got.Evidence) != 1 || got.Downtime != 303*time.Millisecond {
		t.Errorf("got %+v", got)
	}

	// A cold standby needs much longer than the move itself. Its start must not hide why the group moved.
	outage := newIncident(catalog.GroupDown, web, time.Millisecond)
	outage.Downtime.Earlier = 40 * time.Second
	h.resolve(outage, 40*time.Second)
	x := h.explain()
	if x.LastChange.Rule != cluster.RuleFailover || x.LastChange.Downtime != 0 || x.LastOutage.Downtime != 40*time.Second {
		t.Errorf("with a slow start: got %+v and %+v", x.LastChange, x.LastOutage)
	}

	h.g.Move = nil // The change is no longer in the history.
	if got := h.explain().LastChange; got.Rule != cluster.RuleFailover || !got.Time.Equal(night) {
		t.Errorf("without the event: got %+v", got)
	}
}

func TestRequester(t *testing.T) {
	request := func(kind cluster.CommandKind, rule cluster.Rule, group, node, user string) cluster.Event {
		e := cluster.Event{Kind: string(kind), Group: group, Node: node, Reason: cluster.Reason{Rule: rule}}
		if user != "" {
			e.Reason.Evidence = []catalog.Message{catalog.New(catalog.RequestedBy, "user", user)}
		}
		return e
	}
	forNode := func(node, user string) cluster.Event {
		return request(cluster.CmdAdmin, cluster.RuleNode, "", node, user)
	}
	forGroup := func(rule cluster.Rule, user string) cluster.Event {
		return request(cluster.CmdGroupAdmin, rule, "web", "", user)
	}
	rolling := request(cluster.CmdRolling, cluster.RuleRolling, "", "", "bob")
	turn := request(cluster.CmdTurn, cluster.RuleRolling, "", "a", "")
	release := cluster.Event{Kind: string(cluster.CmdRelease), Group: "web"}
	for name, c := range map[string]struct {
		rule   cluster.Rule
		before []cluster.Event
		want   string
	}{
		"a drain":                              {cluster.RuleDrain, []cluster.Event{forNode("a", "ann"), forNode("a", "bob")}, "bob"},
		"a later command for another node":     {cluster.RuleDrain, []cluster.Event{forNode("a", "bob"), forNode("b", "ann")}, "bob"},
		"a later command for the group":        {cluster.RuleDrain, []cluster.Event{forNode("a", "bob"), forGroup(cluster.RuleOnline, "ann")}, "bob"},
		"a command while the owner stops":      {cluster.RuleDrain, []cluster.Event{forNode("a", "bob"), release, forNode("a", "ann")}, "bob"},
		"a rolling run after an earlier drain": {cluster.RuleDrain, []cluster.Event{forNode("a", "ann"), rolling, turn}, "bob"},
		"a drain by an unknown user":           {cluster.RuleDrain, []cluster.Event{forNode("a", "ann"), forNode("a", "")}, ""},
		"the group was taken offline":          {cluster.RuleOffline, []cluster.Event{forGroup(cluster.RuleOffline, "bob"), forNode("a", "ann")}, "bob"},
		"a failover":                           {cluster.RuleFailover, []cluster.Event{forNode("a", "ann")}, ""},
	} {
		h := newHistory(t, cluster.Reason{Rule: c.rule})
		for i, e := range c.before {
			h.add(time.Duration(i-len(c.before))*time.Second, e)
		}
		if got := h.explain().LastChange.RequestedBy; got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
	switchover := newHistory(t, request(cluster.CmdReleased, cluster.RuleMove, "web", "", "bob").Reason)
	if got := switchover.explain().LastChange; got.RequestedBy != "bob" || len(got.Evidence) > 0 {
		t.Errorf("a switchover: got %+v", got)
	}
}

func TestLastFailureIsNewerThanMove(t *testing.T) {
	for start, want := range map[time.Duration]bool{time.Hour: true, -time.Hour: false} {
		h := afterFailover(t)
		h.resolve(newIncident(catalog.StandbyFailed, incident.Subject{Group: "web", Node: "a"}, start), start+time.Minute)
		if got := h.explain().LastFailure; (got != nil) != want {
			t.Errorf("%s after the move: got %+v", start, got)
		}
	}
}

func TestVerificationIsOmittedWhileTheGroupIsNotOnline(t *testing.T) {
	for why, want := range map[catalog.Code]string{
		catalog.VerifyNoObserver: "Group web is not known to be reachable: no other node is checking it.",
		catalog.VerifyNotRunning: "",
	} {
		h := afterFailover(t)
		v := cluster.Verification{State: cluster.NotVerified, Why: catalog.New(why)}
		h.g.Verification = api.Verification{State: v.State, Summary: v.Summary("web")}
		if got := Group(h.st, h.events, *h.g, nil).Verification; got != want {
			t.Errorf("%s: verification is %q, want %q", why, got, want)
		}
	}
}
