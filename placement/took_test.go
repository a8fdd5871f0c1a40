package placement_test

import (
	"encoding/json"
	"testing"
	"time"

	"hacluster/placement"
	"hacluster/placement/phases"
	"hacluster/placement/placementtest"
)

// TestWhereTheTimeWentIsInTheRecord is E1: a change of owner says where its time went, and what becomes known later
// completes it.
func TestWhereTheTimeWentIsInTheRecord(t *testing.T) {
	first := phases.Took{Decided: 1, Committed: 2}
	assign := assignN1
	assign.Took = first
	s := placementtest.Apply(t, placementtest.State(t), assign)
	moved := s.Events[len(s.Events)-1]
	if moved.Took != first || !moved.Moves() {
		t.Fatalf("the record is %+v", moved)
	}
	config := s.Events[len(s.Events)-2].Seq
	whole := phases.Took{Decided: 1, Committed: 2, Acquired: 3, Announced: 4, Online: 5, Network: 6}
	proven := placement.Command{Kind: placement.CmdProven, Group: "web", Resource: "ip",
		Observed: placement.Observed{Proven: []string{"x"}},
		Times: placement.Times{Timed: []phases.Timed{{Seq: moved.Seq, Took: whole}, {Seq: config, Took: whole},
			{Seq: 9999, Took: whole}, {Seq: 0, Took: whole}}}}
	before := s
	s = placementtest.Apply(t, s, proven) // a command that has no event itself
	if got := s.Events[len(s.Events)-1]; got.Seq != moved.Seq || got.Took != whole {
		t.Errorf("completed to %+v", got)
	}
	for _, e := range s.Events {
		if e.Seq != moved.Seq && e.Took != (phases.Took{}) {
			t.Errorf("event %d (%s) is no change of owner and has %+v", e.Seq, e.Kind, e.Took)
		}
	}
	if got := before.Events[len(before.Events)-1].Took; got != first {
		t.Errorf("the state before was changed to %+v", got)
	}
}

func TestACommandThatIsNotAppliedCompletesNoRecord(t *testing.T) {
	s := placementtest.Apply(t, placementtest.State(t), assignN1)
	moved := s.Events[len(s.Events)-1]
	for _, c := range []placement.Command{{Kind: placement.CmdRelease, Group: "web", Epoch: 7}, {Kind: "unheard-of"}} {
		c.Timed = []phases.Timed{{Seq: moved.Seq, Took: phases.Took{Acquired: 3}}}
		next, res := s.Apply(c)
		if res.Applied || next.Events[len(next.Events)-1].Took != (phases.Took{}) {
			t.Errorf("%s: %+v, and the record has %+v", c.Kind, res, next.Events[len(next.Events)-1].Took)
		}
	}
}

func TestWhatRidesOnACommandIsBounded(t *testing.T) {
	s := placementtest.State(t)
	var c placement.Command
	for i := range uint64(phases.MaxTimed + 1) {
		s = placementtest.Apply(t, s, placement.Command{Kind: placement.CmdAssign, Group: "web", Node: "n1", Epoch: i})
		c.Timed = append(c.Timed, phases.Timed{Seq: s.Seq, Took: phases.Took{Acquired: 3}})
		s = placementtest.Apply(t, s, placement.Command{Kind: placement.CmdRelease, Group: "web", Epoch: i + 1})
		s = placementtest.Apply(t, s, placement.Command{Kind: placement.CmdReleased, Group: "web", Epoch: i + 1})
	}
	c.Kind = placement.CmdNote
	s = placementtest.Apply(t, s, c)
	completed := 0
	for _, e := range s.Events {
		if e.Took.Acquired == 3 {
			completed++
		}
	}
	if completed != phases.MaxTimed {
		t.Errorf("%d records were completed by one command, want %d", completed, phases.MaxTimed)
	}
}

func TestPhaseTimesAreEncodedCompactly(t *testing.T) {
	full := placement.Event{Took: phases.Took{Detected: time.Second, Decided: 2, Committed: 3, Released: 4, Handover: 5,
		Acquired: 6, Announced: 7, Online: 8, Network: 9, Tickled: 10}}
	if b, err := json.Marshal(full.Took); err != nil || len(b) > 250 {
		t.Errorf("%d bytes in each event are too much: %s (%v)", len(b), b, err)
	}
}
