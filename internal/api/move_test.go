package api

import (
	"encoding/json"
	"testing"
	"time"

	"hacluster/internal/cluster"
)

func TestMovePhasesAddUpToTotal(t *testing.T) {
	const ms = time.Millisecond
	e := cluster.Event{Seq: 7, Kind: string(cluster.CmdReleased), Group: "web", From: "n1",
		To: "n2", Epoch: 5, By: "w1"}
	took := cluster.MoveDurations{Detected: ms, Decided: 2 * ms, Committed: 3 * ms, Released: 4 * ms, Handover: 5 * ms,
		Acquired: 9 * ms, Announced: 6 * ms, Online: 7 * ms, Network: 8 * ms}
	m := NewMove(e, took, true)
	want := []MovePhase{{"detected", "n1", ms}, {"decided", "w1", 2 * ms}, {"committed", "w1", 3 * ms},
		{"released", "n1", 4 * ms}, {"handover", "w1", 5 * ms},
		{"acquired", "n2", 9 * ms}, {"announced", "n2", 6 * ms}, {"online", "n2", 7 * ms}, {"network", "", 8 * ms}}
	var sum time.Duration
	for i, p := range m.Phases {
		if sum += p.Took; p != want[i] {
			t.Errorf("phase %d is %+v, want %+v", i, p, want[i])
		}
	}
	if len(m.Phases) != len(want) || sum != m.Total || m.Partial {
		t.Errorf("%+v", m)
	}
	if longest, ok := m.LongestPhase(); !ok || longest.Name != "acquired" {
		t.Errorf("the longest is %+v", longest)
	}

	took = cluster.MoveDurations{Detected: ms, Committed: ms}
	e.Kind = string(cluster.CmdTakeover)
	if m = NewMove(e, took, false); len(m.Phases) != 2 || m.Phases[0].Node != "w1" || m.Partial {
		t.Errorf("a takeover: %+v", m)
	}
	e.Kind = string(cluster.CmdReleased)
	if m = NewMove(e, took, false); !m.Partial {
		t.Error("nobody measured the handing on, and the total does not say so")
	}
	m = NewMove(e, cluster.MoveDurations{}, true)
	if _, ok := m.LongestPhase(); ok {
		t.Error("of nothing something took longest")
	}
	if b, err := json.Marshal(m); err != nil || !json.Valid(b) || m.Phases == nil {
		t.Errorf("%s %v: a list is never null", b, err)
	}
}
