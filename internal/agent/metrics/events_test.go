package metrics

import (
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// The first scrape may come long after the start of the agent, and one incident may hold several outages.
func TestEachOutageSinceTheStartOfTheAgentIsCounted(t *testing.T) {
	srv := newFixture().newServer("n1")
	resolved := func(seq uint64, at time.Time) cluster.Event {
		in := incident.Incident{Condition: incident.New(catalog.GroupDown, incident.Subject{Group: "web"})}
		for _, from := range []time.Time{at.Add(-15 * time.Second), at.Add(-11 * time.Second)} {
			in.Downtime.Periods = append(in.Downtime.Periods, incident.Period{From: from, To: from.Add(80 * time.Millisecond)})
		}
		return cluster.Event{Seq: seq, Time: at, Incident: &incident.Change{Incident: in, Transition: incident.Resolved}}
	}
	st := cluster.State{Seq: 2, Events: []cluster.Event{resolved(1, time.Now().Add(-time.Hour)), resolved(2, time.Now().Add(time.Minute))}}

	for range 2 {
		srv.events.update(st)
		if got, want := srv.events.byGroup["web"], (eventCounts{outages: 2, downtime: 160 * time.Millisecond}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

// An incident keeps only its latest periods, and a service can fail many times while the incident is open.
func TestEachOutageOfLongIncidentIsCounted(t *testing.T) {
	const outages = 100
	for _, scrapeEvery := range []int{7, 1000} {
		counter := eventCounter{}
		var st cluster.State
		now := time.Now()
		track := func(findings ...incident.Finding) {
			changes, _ := incident.Track(st.Incidents, incident.Input{Findings: findings, Now: now})
			st, _ = st.Apply(cluster.Proposal{At: now, Command: cluster.UpdateIncidents{Revision: st.Incidents.Revision, Changes: changes}})
		}
		down := incident.Finding{Condition: incident.New(catalog.GroupDown, incident.Subject{Group: "web"}), IsCertain: true}
		for i := range outages {
			// The leader learns of the end of each outage only when the next one has begun.
			down.Periods = nil
			if i > 0 {
				down.Periods = []incident.Period{{From: now, To: now.Add(time.Second)}}
			}
			now = now.Add(3 * time.Second)
			down.Periods = append(down.Periods, incident.Period{From: now})
			track(down)
			if i%scrapeEvery == 0 {
				counter.update(st)
			}
		}
		now = now.Add(time.Second)
		track()
		now = now.Add(time.Minute)
		track()

		counter.update(st)
		if got, want := counter.byGroup["web"], (eventCounts{outages: outages, downtime: outages * time.Second}); got != want {
			t.Errorf("with a scrape after every %d outages: got %+v, want %+v", scrapeEvery, got, want)
		}
	}
}
