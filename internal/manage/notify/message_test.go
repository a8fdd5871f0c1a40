package notify

import (
	"encoding/json"
	"flag"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the golden files")

var start = time.Date(2026, 12, 21, 3, 12, 10, 0, time.UTC)

// history returns a state with the events, which are numbered and one second apart.
func history(events ...cluster.Event) cluster.State {
	st := cluster.State{Events: events, Seq: uint64(len(events))}
	st.Cluster = "idm"
	for i := range events {
		events[i].Seq, events[i].Time = uint64(i+1), start.Add(time.Duration(i)*time.Second)
	}
	return st
}

func because(rule cluster.Rule, cause cluster.Cause, text string) cluster.Reason {
	return cluster.Reason{Rule: rule, Cause: cause, Message: catalog.Quote(text)}
}

func newIncident(id uint64, code catalog.Code, subject incident.Subject, args ...any) incident.Incident {
	in := incident.Incident{ID: id, Condition: incident.New(code, subject, args...)}
	in.Since = start
	return in
}

func groupDown(id uint64, group string) incident.Incident {
	in := newIncident(id, catalog.GroupDown, incident.Subject{Group: group}, "owner", "tomcat1")
	in.Downtime.Periods = []incident.Period{{From: start}}
	return in
}

func nodeDown(id uint64) incident.Incident {
	return newIncident(id, catalog.NodeDown, incident.Subject{Node: "tomcat1"})
}

func alert(in incident.Incident) cluster.Event {
	return cluster.Event{Incident: &incident.Change{Incident: in, Transition: incident.Alerted, Notify: true}}
}

func resolution(in incident.Incident) cluster.Event {
	in.End, in.Resolved, in.Notified = start.Add(31*time.Second), true, true
	if len(in.Downtime.Periods) > 0 {
		in.Downtime.Periods = []incident.Period{{From: start, To: start.Add(9 * time.Second)}, {From: in.End.Add(-3 * time.Second), To: in.End}}
	}
	return cluster.Event{Incident: &incident.Change{Incident: in, Transition: incident.Resolved, Notify: true}}
}

var (
	switchover = cluster.Event{Kind: string(cluster.CmdReleased), Group: "web", From: "tomcat1", To: "tomcat2", Epoch: 4,
		Reason: because(cluster.RuleMove, "", "an administrator requested a switchover")}
	missedSwitchover = cluster.Event{Kind: string(cluster.CmdResolvePlan), Group: "web",
		Reason: because(cluster.RulePlan, "", "node tomcat2 is down")}
	staysOff = cluster.Event{Kind: string(cluster.CmdNote), Node: "tomcat1",
		Reason: because(cluster.RuleFenceFailed, cluster.CauseStaysOff, "the device failed to power on the node")}
)

var served = Service{Impact: ImpactNone, Text: "group web serves users on tomcat2"}

// messageAbout returns the message about an event, sent 10 seconds after start while some incidents are open.
func messageAbout(e cluster.Event, open ...incident.Incident) Message {
	current := situation{incident.Log{Open: open}, served}
	for _, in := range open {
		if in.Code == catalog.GroupDown && in.IsActive() {
			current.service = Service{Impact: ImpactAffected, IsDown: true, Text: "group web is DOWN", Incident: in.ID}
		}
	}
	return eventMessage("idm", history(e).Events[0], current, start.Add(10*time.Second))
}

// Run this test with -rewrite to update the golden file.
func TestMessageTexts(t *testing.T) {
	quorumLost := newIncident(0, catalog.QuorumLost, incident.Subject{Node: "tomcat1"}, "groups", "web", "missing", "tomcat2, witness")
	takeover := groupDown(1, "web")
	takeover.Cause = catalog.New(catalog.CauseOwnerLost, "node", "tomcat1")
	takeover.Args = catalog.NewArgs("starting", "tomcat", "starting_on", "tomcat2", "starting_since", start.Add(5*time.Second),
		"last_start", 26*time.Second)
	down := messageAbout(alert(takeover), takeover, nodeDown(2))
	unalerted := resolution(groupDown(1, "web"))
	unalerted.Incident.Incident.Notified = false
	var got strings.Builder
	for _, m := range []Message{
		down,
		messageAbout(resolution(groupDown(1, "web")), nodeDown(2)),
		messageAbout(unalerted),
		quorumMessage("idm", quorumLost, situation{}, start),
		messageAbout(switchover),
		messageAbout(missedSwitchover),
		messageAbout(staysOff),
		omissionMessage("idm", queue{omitted: 20}, 1, situation{service: served}, start),
		testMessage("idm", situation{service: served}, start),
	} {
		got.WriteString(m.Text + "-----\n")
	}
	encoded, err := json.MarshalIndent(down, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	got.WriteString(string(encoded) + "\n")

	const golden = "testdata/messages.txt"
	if *rewrite {
		if err := os.WriteFile(golden, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(golden); err != nil || string(want) != got.String() {
		t.Errorf("the messages differ from %s (error: %v); use -rewrite to accept them:\n%s", golden, err, &got)
	}
}

func TestDedupKeyIdentifiesIncident(t *testing.T) {
	first, end := messageAbout(alert(groupDown(1, "web"))), messageAbout(resolution(groupDown(1, "web")))
	if first.DedupKey != end.DedupKey || first.Resolved || !end.Resolved || end.Downtime != 12*time.Second {
		t.Errorf("alert %+v\nresolution %+v", first, end)
	}
	if next := messageAbout(alert(groupDown(2, "web"))); next.DedupKey == first.DedupKey {
		t.Errorf("two outages share the key %s", next.DedupKey)
	}
}

// A message may wait in the queue, so it describes the clients at the time it is sent.
func TestTitleBeginsWithWhetherUsersAreServed(t *testing.T) {
	outage := groupDown(2, "web")
	for want, m := range map[string]Message{
		"[WARNING] idm: " + served.Text + "; node":           messageAbout(alert(nodeDown(1)), nodeDown(1)),
		"[WARNING] idm: group web is DOWN; node":             messageAbout(alert(nodeDown(1)), nodeDown(1), outage),
		"[CRITICAL] idm: group web is down":                  messageAbout(alert(outage), outage),
		"[CRITICAL] idm: " + served.Text + ";":               messageAbout(alert(outage)),
		"[RESOLVED] idm: group web is no longer":             messageAbout(resolution(outage)),
		"[UPDATE] idm: group web is DOWN; an earlier outage": messageAbout(resolution(outage), groupDown(3, "web")),
		"[UPDATE] idm: group web is DOWN; resolved: node":    messageAbout(resolution(nodeDown(1)), outage),
	} {
		if m.Resolved == (m.Resolution == "") {
			t.Errorf("%q has resolved = %t", m.Title, m.Resolved)
		}
		if !strings.HasPrefix(m.Title, want) {
			t.Errorf("the title is %q, want the prefix %q", m.Title, want)
		}
	}
}

func TestSubscriptions(t *testing.T) {
	withRelated := groupDown(1, "web")
	withRelated.Related = []catalog.Code{catalog.NodeDown, catalog.StandbyFailed}
	silent := alert(groupDown(1, "web"))
	silent.Incident.Notify = false
	for _, c := range []struct {
		name   string
		event  cluster.Event
		groups []string
		want   []Kind // Each of these subscriptions, and no other, gets the event.
	}{
		{name: "an alert", event: alert(groupDown(1, "web")), want: []Kind{"outage"}},
		{name: "a transition that is not notified", event: silent},
		{name: "an alert with related incidents", event: alert(withRelated), want: []Kind{"outage", "standby", "node"}},
		{name: "its resolution", event: resolution(withRelated), want: []Kind{"outage", "standby", "node"}},
		{name: "another group", event: alert(withRelated), groups: []string{"shop"}, want: []Kind{"node"}},
		{name: "no group", event: alert(nodeDown(1)), groups: []string{"shop"}, want: []Kind{"node"}},
		{name: "a switchover", event: switchover, want: []Kind{Switchover}},
		{name: "a switchover that did not take place", event: missedSwitchover, want: []Kind{Switchover}},
		{name: "a node that stays off", event: staysOff, want: []Kind{"fencing", FenceOperation}},
		{name: "a fence operation", event: cluster.Event{Reason: cluster.Reason{Rule: cluster.RuleFenced}}, want: []Kind{FenceOperation}},
		{name: "a takeover, which has an incident", want: []Kind{Other},
			event: cluster.Event{Kind: string(cluster.CmdTakeover), Reason: cluster.Reason{Rule: cluster.RuleFenced}}},
	} {
		got := slices.DeleteFunc(slices.Clone(Kinds), func(k Kind) bool {
			return !Receiver{Events: []Kind{k}, Groups: c.groups}.wantsEvent(c.event)
		})
		if !slices.Equal(got, c.want) {
			t.Errorf("%s reaches %v, want %v", c.name, got, c.want)
		}
	}
}

func TestQueueIsBounded(t *testing.T) {
	r := Receiver{Events: DefaultKinds}
	events := make([]cluster.Event, maxWaiting+30)
	for i := range events {
		events[i] = alert(nodeDown(1))
	}
	st := history(events...)
	if q := r.pending(st, 10, nil); q.omitted != 20 || q.lastOmitted != 30 || len(q.waiting) != maxWaiting ||
		q.waiting[0].Seq != 31 || q.estimated {
		t.Errorf("unexpected result %+v", q)
	}
	st.Events = st.Events[50:] // The history is bounded too.
	if q := r.pending(st, 10, nil); q.omitted != 40 || q.lastOmitted != 50 || len(q.waiting) != 80 || !q.estimated {
		t.Errorf("unexpected result %+v", q)
	}
	if q := r.pending(st, st.Seq, nil); q.omitted != 0 || len(q.waiting) != 0 || q.end != st.Seq {
		t.Errorf("unexpected result %+v", q)
	}
}

// The comparison may end, or the way back may close, while an alert waits in the queue.
func TestAlertHasTheCurrentWayBack(t *testing.T) {
	const wayBack = "`hactl sync --from tomcat2 /shop.war`"
	plain, changed := groupDown(1, "web"), groupDown(1, "web")
	changed.Args = changed.Args.WithChange(catalog.NewArgs("changed", "/shop.war", "changed_on", "tomcat1", "unchanged_on", "tomcat2",
		"undo_paths", "/shop.war"))

	m := eventMessage("idm", alert(plain), situation{incidents: incident.Log{Open: []incident.Incident{changed}}}, start)
	if !strings.Contains(m.Text, "Changed: /shop.war") || !strings.Contains(m.Text, wayBack) {
		t.Error(m.Text)
	}
	m = eventMessage("idm", alert(changed), situation{incidents: incident.Log{Open: []incident.Incident{plain}}}, start)
	if strings.Contains(m.Text, "shop.war") || !strings.HasPrefix(m.Remedy, "Check the log") {
		t.Error(m.Text)
	}
}
