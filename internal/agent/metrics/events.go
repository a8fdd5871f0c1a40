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
	open      map[uint64]periodCount // by the ID of an incident that is not resolved
}

// A periodCount counts the outages of one incident. The incident keeps only its latest periods, but has an event for each.
type periodCount struct {
	count int
	until time.Time // the end of the latest period that was counted
}

func (c periodCount) with(periods []incident.Period) periodCount {
	for _, p := range periods {
		if p.To.After(c.until) {
			c.count, c.until = c.count+1, p.To
		}
	}
	return c
}

type eventCounts struct {
	switchovers, failovers, outages int
	downtime                        time.Duration
}

func (c *eventCounter) update(st cluster.State) {
	isFirst := c.byGroup == nil
	if isFirst {
		c.byGroup, c.open = map[string]eventCounts{}, map[uint64]periodCount{}
	}
	first := len(st.Events)
	for i, e := range slices.Backward(st.Events) {
		if e.Seq <= c.lastSeq || isFirst && e.Time.Before(c.startedAt) {
			break
		}
		first = i
	}
	for _, e := range st.Events[first:] {
		if e.Incident != nil {
			c.countOutages(*e.Incident, e.Time, st.Incidents)
		} else {
			c.countOwnerChange(e)
		}
	}
	c.lastSeq = st.Seq
}

// countOutages adds the outages of an incident to the counts of its group when the incident is resolved.
func (c *eventCounter) countOutages(change incident.Change, at time.Time, log incident.Log) {
	in := change.Incident
	periods := c.open[in.ID].with(in.Downtime.Periods)
	if change.Transition != incident.Resolved {
		if periods.count > 0 {
			c.open[in.ID] = periods
		}
		return
	}

	delete(c.open, in.ID)
	if log.IsOutage(in) {
		counts := c.byGroup[in.Subject.Group]
		counts.outages += max(1, periods.count) // The list of outages has an entry for each period.
		counts.downtime += in.Downtime.Total(at)
		c.byGroup[in.Subject.Group] = counts
	}
}

// countOwnerChange counts an event with which a group has left its owner, and ignores other events.
func (c *eventCounter) countOwnerChange(e cluster.Event) {
	if !e.ChangesOwner() || e.From == "" || e.From == e.To {
		return
	}
	counts := c.byGroup[e.Group]
	if e.IsFailover() {
		counts.failovers++
	} else {
		counts.switchovers++
	}
	c.byGroup[e.Group] = counts
}
