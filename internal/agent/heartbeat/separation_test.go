package heartbeat

import (
	"testing"
	"time"
)

func TestSeparations(t *testing.T) {
	const s = time.Second
	now := time.Unix(1e9, 0)
	all := Separations{startedAt: now}
	for _, step := range []struct {
		event   string
		elapsed time.Duration // on this node's clock
		peer    Presence
		want    time.Duration
	}{
		{"this agent has restarted", s, Presence{"a", 1000 * s, 1}, s},
		{"the network was cut", 90 * s, Presence{"a", 1090 * s, 1}, 90 * s},
		{"a message was delayed", 0, Presence{"a", 1001 * s, 1}, 0},
		{"the peer was paused", 90 * s, Presence{"a", 1091 * s, 1}, s},
		{"this machine was paused with its clock", s, Presence{"a", 1181 * s, 1}, 90 * s},
		{"the peer's agent was down", 90 * s, Presence{"b", s, 1}, s},
		{"the peer's agent restarted during a cut", 90 * s, Presence{"c", 60 * s, 1}, 60 * s},
		{"this node lags after a cut", 90 * s, Presence{"c", 150 * s, 2}, 0},
		{"it still lags", s, Presence{"c", 151 * s, 3}, 0},
	} {
		now = now.Add(step.elapsed)
		all.observe("peer", step.peer, now)
		if got := all.Take(1)["peer"]; got != step.want {
			t.Errorf("%s: got %s, want %s", step.event, got, step.want)
		}
	}
	if got := all.Take(2)["peer"]; got != 90*s {
		t.Errorf("after catching up: got %s", got)
	}
}
