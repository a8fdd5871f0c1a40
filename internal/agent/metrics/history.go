package metrics

import (
	"slices"

	"hacluster/internal/cluster"
)

// eventCounter counts the events of the groups. The cluster keeps a limited number of events, and a counter must not fall:
// so each look adds what is new. The first look adds nothing.
type eventCounter struct {
	lastSeq     uint64 // the newest event of the former look
	initialized bool
	byGroup     map[string]eventCounts // by group
}

type eventCounts struct{ switchovers, failovers, outages int }

func (h *eventCounter) update(st cluster.State) {
	if !h.initialized {
		h.initialized, h.lastSeq, h.byGroup = true, st.Seq, map[string]eventCounts{}
	}
	for _, e := range slices.Backward(st.Events) {
		if e.Seq <= h.lastSeq {
			break
		}
		if e.Group != "" {
			h.byGroup[e.Group] = h.byGroup[e.Group].with(e)
		}
	}
	h.lastSeq = st.Seq
}

func (t eventCounts) with(e cluster.Event) eventCounts {
	switch {
	case e.Reason.Cause == cluster.CauseOutage:
		t.outages++
	case !e.ChangesOwner() || e.From == "" || e.From == e.To:
	case e.IsFailover():
		t.failovers++
	default:
		t.switchovers++
	}
	return t
}
