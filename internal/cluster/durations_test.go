package cluster_test

import (
	"encoding/json"
	"testing"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/cluster/clustertest"
)

// The event of a change of owner records its durations, and later proposals complete them (E1).
func TestEventRecordsMoveDurations(t *testing.T) {
	first := cluster.MoveDurations{Decided: 1, Committed: 2}
	assign := assignN1
	assign.Took = first
	s := clustertest.Apply(t, clustertest.State(t), assign)
	moved := s.Events[len(s.Events)-1]
	if moved.Took != first || !moved.ChangesOwner() {
		t.Fatalf("the record is %+v", moved)
	}
	config := s.Events[len(s.Events)-2].Seq
	whole := cluster.MoveDurations{Decided: 1, Committed: 2, Acquired: 3, Announced: 4, Online: 5, Network: 6}
	proven := cluster.Proposal{
		Command: cluster.RecordProven{Group: "web", Resource: "ip", Marks: []string{"x"}},
		DurationUpdates: []cluster.DurationUpdate{{Seq: moved.Seq, Took: whole}, {Seq: config, Took: whole},
			{Seq: 9999, Took: whole}, {Seq: 0, Took: whole}},
	}
	before := s
	s = clustertest.Apply(t, s, proven) // This command adds no event of its own.
	if got := s.Events[len(s.Events)-1]; got.Seq != moved.Seq || got.Took != whole {
		t.Errorf("completed to %+v", got)
	}
	for _, e := range s.Events {
		if e.Seq != moved.Seq && e.Took != (cluster.MoveDurations{}) {
			t.Errorf("event %d (%s) is no change of owner and has %+v", e.Seq, e.Kind, e.Took)
		}
	}
	if got := before.Events[len(before.Events)-1].Took; got != first {
		t.Errorf("the state before was changed to %+v", got)
	}
}

func TestRejectedCommandUpdatesNoDurations(t *testing.T) {
	s := clustertest.Apply(t, clustertest.State(t), assignN1)
	moved := s.Events[len(s.Events)-1]
	for _, c := range []cluster.Proposal{{Command: cluster.Release{Group: "web", Epoch: 7}}, {Command: cluster.UnknownCommand{Name: "unheard-of"}}} {
		c.DurationUpdates = []cluster.DurationUpdate{{Seq: moved.Seq, Took: cluster.MoveDurations{Acquired: 3}}}
		next, res := s.Apply(c)
		if res.Applied || next.Events[len(next.Events)-1].Took != (cluster.MoveDurations{}) {
			t.Errorf("%s: %+v, and the record has %+v", c.Kind(), res, next.Events[len(next.Events)-1].Took)
		}
	}
}

func TestDurationUpdatesAreBounded(t *testing.T) {
	s := clustertest.State(t)
	var c cluster.Proposal
	for i := range uint64(cluster.MaxDurationUpdates + 1) {
		s = clustertest.Apply(t, s, cluster.Proposal{Command: cluster.Assign{Group: "web", To: "n1", Epoch: i}})
		c.DurationUpdates = append(c.DurationUpdates, cluster.DurationUpdate{Seq: s.Seq, Took: cluster.MoveDurations{Acquired: 3}})
		s = clustertest.Apply(t, s, cluster.Proposal{Command: cluster.Release{Group: "web", Epoch: i + 1}})
		s = clustertest.Apply(t, s, cluster.Proposal{Command: cluster.ConfirmRelease{Group: "web", Epoch: i + 1}})
	}
	c.Command = cluster.RecordEvent{}
	s = clustertest.Apply(t, s, c)
	completed := 0
	for _, e := range s.Events {
		if e.Took.Acquired == 3 {
			completed++
		}
	}
	if completed != cluster.MaxDurationUpdates {
		t.Errorf("%d records were completed by one command, want %d", completed, cluster.MaxDurationUpdates)
	}
}

func TestDurationsAreEncodedCompactly(t *testing.T) {
	full := cluster.Event{Took: cluster.MoveDurations{Detected: time.Second, Decided: 2, Committed: 3, Released: 4, Handover: 5,
		Acquired: 6, Announced: 7, Online: 8, Network: 9, Tickled: 10}}
	if b, err := json.Marshal(full.Took); err != nil || len(b) > 250 {
		t.Errorf("%d bytes in each event are too much: %s (%v)", len(b), b, err)
	}
}
