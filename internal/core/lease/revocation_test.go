package lease

import (
	"testing"
	"time"
)

func TestRefusalRevokesLease(t *testing.T) {
	for name, c := range map[string]struct {
		refused            Refused
		replaying, revokes bool
	}{
		"a member reports an unknown takeover": {refused: Refused{Refusal: Refusal{TakeoverIndex: 6}}, revokes: true},
		"a witness reports it":                 {refused: Refused{Refusal: Refusal{TakeoverIndex: 6}, Witness: true}},
		"the takeover is already applied":      {refused: Refused{Refusal: Refusal{TakeoverIndex: 5}}},
		"the log is still being replayed":      {refused: Refused{Refusal: Refusal{TakeoverIndex: 6}}, replaying: true},
	} {
		h, st := NewHolder("a"), stateOf(5, 5)
		st.Ready = !c.replaying
		h.Apply(st)
		renew := func() {
			b := h.NextHeartbeat(time.Second, at(0))
			h.HandleAnswer("n1", Answer{Process: "a", Number: b.Number}, at(1))
			h.HandleAnswer("n3", Answer{Process: "a", Number: b.Number}, at(1))
		}
		renew()
		if got := h.Revoke(c.refused); got != c.revokes || h.Until().IsZero() != c.revokes {
			t.Errorf("%s: revoked %t, lease until %v", name, got, h.Until())
		}
		renew()
		if h.Until().IsZero() != c.revokes {
			t.Errorf("%s: after more answers the lease lasts until %v", name, h.Until())
		}
		h.Apply(stateOf(6, 6))
		renew()
		if h.Until().IsZero() {
			t.Errorf("%s: no lease after the takeover was applied", name)
		}
	}
}

// A node that loses one of its groups must not lose the others because it applies the takeover a moment late.
func TestVoterSendsRefusalOnlyAfterExpiry(t *testing.T) {
	v := NewVoter("n2", 2*time.Second, at(0))
	v.Apply(stateOf(5, 5), at(0))
	v.HandleHeartbeat("n1", heartbeatOf("a", 1, 5), at(0))
	v.Apply(stateOf(7, 7), at(100))
	for ms, want := range map[int]uint64{301: 0, 302: 7} {
		if r, _ := v.Refusal("n1", heartbeatOf("a", 2, 5), at(ms)); r.TakeoverIndex != want {
			t.Errorf("at %d ms the refusal names entry %d, want %d", ms, r.TakeoverIndex, want)
		}
	}
}
