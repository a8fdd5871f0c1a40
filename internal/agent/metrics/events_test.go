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
