package metrics

import (
	"slices"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// eventCounter counts the events of each group since the agent started. The cluster keeps only a limited
// number of events and a Prometheus counter must not decrease, so each update adds the events that are new.
type eventCounter struct {
	startedAt time.Time // the first update ignores the events before this time
	lastSeq   uint64    // sequence number of the last event that was counted
	byGroup   map[string]eventCounts
}

type eventCounts struct {
	switchovers, failovers, outages int
	downtime                        time.Duration
}

func (c *eventCounter) update(st cluster.State) {
	isFirst := c.byGroup == nil
	if isFirst {
		c.byGroup = map[string]eventCounts{}
	}
	for _, e := range slices.Backward(st.Events) {
		if e.Seq <= c.lastSeq || isFirst && e.Time.Before(c.startedAt) {
			break
		}
		group := e.Group
		if e.Incident != nil {
			group = e.Incident.Incident.Subject.Group
		}
		if group != "" {
			c.byGroup[group] = c.byGroup[group].with(e, st.Incidents)
		}
	}
	c.lastSeq = st.Seq
}

// with returns the counts after adding e.
func (c eventCounts) with(e cluster.Event, log incident.Log) eventCounts {
	switch {
	case e.Incident != nil && e.Incident.Transition == incident.Resolved && log.IsOutage(e.Incident.Incident):
		c.outages += max(1, len(e.Incident.Incident.Downtime.Periods)) // The list of outages has an entry for each period.
		c.downtime += e.Incident.Incident.Downtime.Total(e.Time)
	case !e.ChangesOwner() || e.From == "" || e.From == e.To:
		// The group did not leave an owner.
	case e.IsFailover():
		c.failovers++
	default:
		c.switchovers++
	}
	return c
}
