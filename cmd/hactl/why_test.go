package main

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

// withTimedMove adds a move that was measured.
func withTimedMove(s *api.Status) {
	const us = time.Microsecond
	g := &s.Groups[0]
	g.Why = cluster.Reason{Rule: cluster.RuleFailover,
		Message: catalog.Quote("resource tomcat failed on n2; group web fails over to n1"),
		Evidence: []catalog.Message{catalog.Quote("tomcat on n2: ended unexpectedly: process 4711 has ended"),
			catalog.Quote("n2 read back that it holds nothing of epoch 3")},
		Rejected: []cluster.Rejected{{Node: "w1", Why: catalog.Quote("a witness owns nothing")}}}
	m := api.NewMove(cluster.Event{Seq: 42, Time: g.Since,
		Kind: "released", Group: "web", From: "n2", To: "n1", Epoch: 4, Reason: g.Why, By: "w1",
		Took: cluster.MoveDurations{Total: 15838 * us, Start: 5678 * us}})
	g.Move = &m
}

// withDecisionAfterMove adds a move and a later decision that moved nothing.
func withDecisionAfterMove(s *api.Status) {
	withTimedMove(s)
	g := &s.Groups[0]
	g.Why = cluster.Reason{Rule: cluster.RuleStay,
		Message: catalog.Quote("group web has failed on n1 and stays there: no other node can take it")}
}

func TestLongEventsShowDuration(t *testing.T) {
	w := healthyBackend()
	w.AddEvents(cluster.Event{Time: noon, Kind: "takeover", Group: "web", From: "n1", To: "n2", By: "w1",
		Took: cluster.MoveDurations{Total: 3 * time.Millisecond, Start: 2 * time.Millisecond, Tickled: 12}},
		cluster.Event{Time: noon, Kind: "release", Group: "web", From: "n2"})
	d := newFixture(t, w)
	d.hactl(testContext(t), "events", "--long")
	if got := d.Out.String(); strings.Count(got, "Duration") != 1 ||
		!strings.Contains(got, "Duration: 3ms, of which the start on n2 took 2ms\n       Clients: reset 12 connections to the lost owner\n") {
		t.Error(got)
	}
}

func TestWhyShowsTickleCount(t *testing.T) {
	for n, want := range map[int]bool{0: false, 12: true} {
		w := healthyBackend()
		w.Update(withTimedMove)
		w.Update(func(s *api.Status) { s.Groups[0].Move.Tickled = n })
		d := newFixture(t, w)
		if code := d.hactl(testContext(t), "why", "web", "--long"); code != 0 || strings.Contains(d.Out.String(),
			"reset 12 connections to the lost owner\n") != want || strings.Contains(d.Out.String(), "reset") != want {
			t.Errorf("%d: %d, %s", n, code, d.Out)
		}
	}
}

func TestWhyNeedsGroupIfThereAreSeveral(t *testing.T) {
	w := healthyBackend()
	w.Update(func(s *api.Status) { s.Groups = append(s.Groups, api.GroupStatus{Name: "shop"}) })
	d := newFixture(t, w)
	if code := d.hactl(testContext(t), "why"); code != exitUsage || !strings.Contains(d.Err.String(), "hactl why web") {
		t.Errorf("exit code %d: %s", code, d.Err)
	}
}

func TestWhyDoesNotBlameAnEarlierFailoverForNewErrors(t *testing.T) {
	for _, suspect := range [][]string{nil, {"http"}} {
		w := healthyBackend()
		w.Update(func(s *api.Status) {
			failover := incident.New(catalog.GroupFailedOver, incident.Subject{Group: "web", Node: "n2"}, "from", "n2", "to", "n1")
			failover.Cause = catalog.Quote("the earlier cause")
			apitest.AddIncident(s, failover)
			s.Groups[0].Resources[1].SuspectProbes = suspect
		})
		d := newFixture(t, w)
		d.hactl(testContext(t), "why")
		if got := d.Out.String(); strings.Contains(got, "earlier cause") != (suspect == nil) || !strings.Contains(got, "group-failed-over") {
			t.Errorf("with the suspect probes %v:\n%s", suspect, got)
		}
	}
}

func TestWhyBeginsWithTheChangedFile(t *testing.T) {
	const wayBack = "`hactl sync --from n2 /shop.war`"
	change := []any{"changed", "/shop.war", "changed_on", "n1", "unchanged_on", "n2", "undo_paths", "/shop.war"}
	outage := incident.New(catalog.GroupDown, incident.Subject{Group: "web"}, change...)
	outage.Cause = catalog.Quote(strings.Repeat("a long cause ", 40))
	warning := incident.New(catalog.OwnerOutdated, incident.Subject{Group: "web", Node: "n2", Name: "n1"}, change...)
	warning.Cause = catalog.New(catalog.CauseChangeSuspected, "group", "web", "node", "n1")

	for name, prepare := range map[string]func(*api.Status){
		"during the outage": func(s *api.Status) { apitest.AddIncident(s, outage) },
		"after a failover": func(s *api.Status) {
			ended := incident.Incident{Condition: outage, End: s.At.Add(-time.Second)}
			ended.Since = ended.End.Add(-time.Minute)
			s.Groups[0].LastOutage = new(ended.Describe(s.At, nil))
		},
	} {
		w := healthyBackend()
		w.Update(func(s *api.Status) {
			apitest.AddIncident(s, warning)
			prepare(s)
		})
		d := newFixture(t, w)
		d.hactl(testContext(t), "why")
		got := d.Out.String()
		if first := strings.Join(strings.SplitN(got, "\n", 6)[:5], " "); !strings.Contains(first, "/shop.war") || strings.Count(got, wayBack) != 1 {
			t.Errorf("%s:\n%s", name, got)
		}
	}
}
