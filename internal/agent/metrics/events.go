package metrics

import (
	"slices"

	"hacluster/internal/cluster"
)

// eventCounter counts the events of each group since the agent started. The cluster keeps only a limited
// number of events and a Prometheus counter must not decrease, so each update adds the events that are new.
// The first update only sets the starting point.
type eventCounter struct {
	lastSeq     uint64 // sequence number of the last event that was counted
	initialized bool
	byGroup     map[string]eventCounts
}

type eventCounts struct{ switchovers, failovers, outages int }

func (c *eventCounter) update(st cluster.State) {
	if !c.initialized {
		c.initialized = true
		c.lastSeq = st.Seq
		c.byGroup = map[string]eventCounts{}
	}
	for _, e := range slices.Backward(st.Events) {
		if e.Seq <= c.lastSeq {
			break
		}
		if e.Group != "" {
			c.byGroup[e.Group] = c.byGroup[e.Group].with(e)
		}
	}
	c.lastSeq = st.Seq
}

// with returns the counts after adding e.
func (c eventCounts) with(e cluster.Event) eventCounts {
	switch {
	case e.Reason.Cause == cluster.CauseOutage:
		c.outages++
	case !e.ChangesOwner() || e.From == "" || e.From == e.To:
		// The group did not leave an owner.
	case e.IsFailover():
		c.failovers++
	default:
		c.switchovers++
	}
	return c
}
