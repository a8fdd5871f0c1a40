package metrics

import (
	"slices"

	"hacluster/internal/cluster"
)

// history counts the events of the groups. The cluster keeps a limited number of events, and a counter must not fall:
// so each look adds what is new. The first look adds nothing.
type history struct {
	seen  uint64 // the newest event of the former look
	begun bool
	of    map[string]tally // by group
}

type tally struct{ planned, failures, outages int }

func (h *history) read(st cluster.State) {
	if !h.begun {
		h.begun, h.seen, h.of = true, st.Seq, map[string]tally{}
	}
	for _, e := range slices.Backward(st.Events) {
		if e.Seq <= h.seen {
			break
		}
		if e.Group != "" {
			h.of[e.Group] = h.of[e.Group].with(e)
		}
	}
	h.seen = st.Seq
}

func (t tally) with(e cluster.Event) tally {
	switch {
	case e.Reason.Cause == cluster.CauseOutage:
		t.outages++
	case !e.ChangesOwner() || e.From == "" || e.From == e.To:
	case e.IsFailover():
		t.failures++
	default:
		t.planned++
	}
	return t
}
