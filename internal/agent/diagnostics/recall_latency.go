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
	kept   = 24 * 60          // minutes
	around = 30 * time.Minute // before and after the instant that somebody asks for
	unit   = 100 * time.Microsecond
)

// Latencies remember for a day how long each probe of this node took. The zero value is ready.
type Latencies struct {
	mu     sync.Mutex
	curves map[probe]*curve
	swept  int64 // minute since 1970 at which those of former probes were last dropped
}

type probe struct{ group, resource, name string }

// curve has the worst check of each minute, in units; 0: there was none, negative: one failed.
type curve struct {
	newest  int64 // minute since 1970 of the last point
	minutes []int32
}

// Note is called after each check of a probe.
func (l *Latencies) Note(group, resource string, res health.Result) {
	worst := int32(min(max(res.Latency/unit, 1), 1<<30))
	if res.Outcome != health.Pass && res.Outcome != health.Warn {
		worst = -worst
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.curves == nil {
		l.curves = map[probe]*curve{}
	}
	p, minute := probe{group, resource, res.Probe}, time.Now().Unix()/60
	if l.curves[p] == nil {
		l.curves[p] = &curve{}
	}
	l.curves[p].note(minute, worst)
	if minute-l.swept > kept {
		l.swept = minute
		maps.DeleteFunc(l.curves, func(_ probe, c *curve) bool { return minute-c.newest > kept })
	}
}

func (c *curve) note(minute int64, worst int32) {
	if len(c.minutes) == 0 || minute < c.newest || minute-c.newest > kept { // the clock may have been set
		c.newest, c.minutes = minute, append(c.minutes[:0], worst)
		return
	}
	for ; c.newest < minute; c.newest++ {
		c.minutes = append(c.minutes, 0)
	}
	c.minutes = c.minutes[max(0, len(c.minutes)-kept):]
	last := &c.minutes[len(c.minutes)-1]
	if failed := *last < 0 || worst < 0; failed {
		*last = -max(*last, -*last, worst, -worst)
	} else {
		*last = max(*last, worst)
	}
}

// Around returns how long the probes of a group took around an instant.
func (l *Latencies) Around(group string, at time.Time) (all []api.Latency) {
	from, to := at.Add(-around).Unix()/60, at.Add(around).Unix()/60
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, c := range l.curves { // order-free: sorted below
		if p.group != group {
			continue
		}
		out := api.Latency{Resource: p.resource, Probe: p.name}
		for i, worst := range c.minutes {
			minute := c.newest - int64(len(c.minutes)-1-i)
			if worst != 0 && from <= minute && minute <= to {
				out.Minutes = append(out.Minutes, api.LatencyMinute{At: time.Unix(minute*60, 0).UTC(),
					Worst: time.Duration(max(worst, -worst)) * unit, Failed: worst < 0})
			}
		}
		if len(out.Minutes) > 0 {
			all = append(all, out)
		}
	}
	slices.SortFunc(all, compare)
	return all
}

func compare(a, b api.Latency) int {
	return cmp.Or(cmp.Compare(a.Resource, b.Resource), cmp.Compare(a.Probe, b.Probe), cmp.Compare(a.Node, b.Node))
}
