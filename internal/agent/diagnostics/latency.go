package diagnostics

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"hacluster/health"
	"hacluster/internal/manage/api"
)

const (
	retentionMinutes = 24 * 60
	latencyWindow    = 30 * time.Minute // before and after the requested time
	latencyUnit      = 100 * time.Microsecond
)

// Latencies keeps the latencies of this node's probes for one day. The zero value is ready and safe for
// concurrent use.
type Latencies struct {
	mu        sync.Mutex
	series    map[probeKey]*latencySeries
	lastSweep int64 // Unix minute in which the series of removed probes were last dropped
}

type probeKey struct{ group, resource, name string }

// latencySeries holds the highest latency of each minute, as a multiple of latencyUnit. The value is 0 for a
// minute without checks, and negated if a check failed.
type latencySeries struct {
	latest  int64 // Unix minute of the last element
	minutes []int32
}

// Record records the result of one probe check.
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
	p := probeKey{group: group, resource: resource, name: res.Probe}
	minute := time.Now().Unix() / 60
	if l.series[p] == nil {
		l.series[p] = &latencySeries{}
	}
	l.series[p].record(minute, worst)
	if minute-l.lastSweep > retentionMinutes {
		l.lastSweep = minute
		maps.DeleteFunc(l.series, func(_ probeKey, c *latencySeries) bool { return minute-c.latest > retentionMinutes })
	}
}

// record merges a value, encoded like the elements of minutes, into the given Unix minute.
func (s *latencySeries) record(minute int64, worst int32) {
	if len(s.minutes) == 0 || minute < s.latest || minute-s.latest > retentionMinutes { // The clock may have been stepped.
		s.latest, s.minutes = minute, append(s.minutes[:0], worst)
		return
	}
	for ; s.latest < minute; s.latest++ {
		s.minutes = append(s.minutes, 0)
	}
	s.minutes = s.minutes[max(0, len(s.minutes)-retentionMinutes):]
	last := &s.minutes[len(s.minutes)-1]
	failed := *last < 0 || worst < 0
	*last = max(abs(*last), abs(worst))
	if failed {
		*last = -*last
	}
}

// Around returns the latencies of a group's probes from 30 minutes before at until 30 minutes after it.
func (l *Latencies) Around(group string, at time.Time) (all []api.Latency) {
	from, to := at.Add(-latencyWindow).Unix()/60, at.Add(latencyWindow).Unix()/60
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, c := range l.series {
		if p.group != group {
			continue
		}
		out := api.Latency{Resource: p.resource, Probe: p.name}
		for i, worst := range c.minutes {
			minute := c.latest - int64(len(c.minutes)-1-i)
			if worst != 0 && from <= minute && minute <= to {
				out.Minutes = append(out.Minutes, api.LatencyMinute{At: time.Unix(minute*60, 0).UTC(),
					Worst: time.Duration(abs(worst)) * latencyUnit, Failed: worst < 0})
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

func abs(n int32) int32 { return max(n, -n) }
