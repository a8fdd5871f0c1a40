package cluster

import (
	"testing"
	"time"
)

func TestAbsenceMustExceedTimeoutAndPauseTolerance(t *testing.T) {
	const s = time.Second
	state := State{Policy: Policy{PauseTolerance: 10 * s, SuspectAfter: s}, Groups: map[string]GroupState{"g": {Owner: "a"}}}
	for _, c := range []struct {
		peer            string
		length, timeout time.Duration
		counts          bool
	}{
		{"a", 31 * s, 30 * s, true},
		{"a", 31 * s, 60 * s, false},
		{"a", 11 * s, 5 * s, false},
		{"a", 15 * s, 5 * s, true},
		{"witness", 90 * s, 30 * s, false},
	} {
		tracker := AbsenceTracker{Node: "b", Group: "g", Resource: "tomcat", MembershipTimeout: c.timeout}
		got := tracker.Update(&state, ResourceReport{State: StateOnline}, map[string]time.Duration{c.peer: c.length})
		if got.IsZero() == c.counts {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
