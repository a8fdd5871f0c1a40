package diagnostics

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"hacluster/health"
	"hacluster/internal/api"
)

const (
	retentionMinutes = 24 * 60          // minutes
	latencyWindow    = 30 * time.Minute // before and after the instant that somebody asks for
	latencyUnit      = 100 * time.Microsecond
)

// Latencies remember for a day how long each probe of this node took. The zero value is ready.
type Latencies struct {
	mu        sync.Mutex
	series    map[probeKey]*latencySeries
	lastSweep int64 // minute since 1970 at which those of former probes were last dropped
}

type probeKey struct{ group, resource, name string }

// latencySeries has the worst check of each minute, in units; 0: there was none, negative: one failed.
type latencySeries struct {
	latest  int64 // minute since 1970 of the last point
	minutes []int32
}

// Record is called after each check of a probe.
func (l *Latencies) Record(group, resource string, res health.Result) {
	worst := int32(min(max(res.Latency/latencyUnit, 1), 1<<30))
	if res.Outcome != health.Pass && res.Outcome != health.Warn {
		worst = -worst
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.series == nil {
		l.series = map[probeKey]*latencySeries{}
	}
	p, minute := probeKey{group, resource, res.Probe}, time.Now().Unix()/60
	if l.series[p] == nil {
		l.series[p] = &latencySeries{}
	}
	l.series[p].record(minute, worst)
	if minute-l.lastSweep > retentionMinutes {
		l.lastSweep = minute
		maps.DeleteFunc(l.series, func(_ probeKey, c *latencySeries) bool { return minute-c.latest > retentionMinutes })
	}
}

func (c *latencySeries) record(minute int64, worst int32) {
	if len(c.minutes) == 0 || minute < c.latest || minute-c.latest > retentionMinutes { // the clock may have been set
		c.latest, c.minutes = minute, append(c.minutes[:0], worst)
		return
	}
	for ; c.latest < minute; c.latest++ {
		c.minutes = append(c.minutes, 0)
	}
	c.minutes = c.minutes[max(0, len(c.minutes)-retentionMinutes):]
	last := &c.minutes[len(c.minutes)-1]
	if failed := *last < 0 || worst < 0; failed {
		*last = -max(*last, -*last, worst, -worst)
	} else {
		*last = max(*last, worst)
	}
}

// Around returns how long the probes of a group took around an instant.
func (l *Latencies) Around(group string, at time.Time) (all []api.Latency) {
	from, to := at.Add(-latencyWindow).Unix()/60, at.Add(latencyWindow).Unix()/60
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, c := range l.series { // order-free: sorted below
		if p.group != group {
			continue
		}
		out := api.Latency{Resource: p.resource, Probe: p.name}
		for i, worst := range c.minutes {
			minute := c.latest - int64(len(c.minutes)-1-i)
			if worst != 0 && from <= minute && minute <= to {
				out.Minutes = append(out.Minutes, api.LatencyMinute{At: time.Unix(minute*60, 0).UTC(),
					Worst: time.Duration(max(worst, -worst)) * latencyUnit, Failed: worst < 0})
			}
		}
		if len(out.Minutes) > 0 {
			all = append(all, out)
		}
	}
	slices.SortFunc(all, compareLatencies)
	return all
}

func compareLatencies(a, b api.Latency) int {
	return cmp.Or(cmp.Compare(a.Resource, b.Resource), cmp.Compare(a.Probe, b.Probe), cmp.Compare(a.Node, b.Node))
}
