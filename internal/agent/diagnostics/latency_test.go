package diagnostics

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/health"
)

func TestSeriesKeepsWorstLatencyPerMinute(t *testing.T) {
	c := &latencySeries{}
	for _, n := range []struct {
		minute int64
		worst  int32
	}{{100, 30}, {100, 20}, {102, 50}, {102, -1}, {102, 60}, {103, 7}} {
		c.record(n.minute, n.worst)
	}
	if want := []int32{30, 0, -60, 7}; !slices.Equal(c.minutes, want) || c.latest != 103 {
		t.Errorf("got %v until %d, want %v", c.minutes, c.latest, want)
	}
	if c.record(103+retentionMinutes, 1); len(c.minutes) != retentionMinutes || c.minutes[retentionMinutes-1] != 1 {
		t.Errorf("after a day there are %d minutes", len(c.minutes))
	}
	if c.record(50, 9); !slices.Equal(c.minutes, []int32{9}) { // The clock was set back.
		t.Errorf("got %v", c.minutes)
	}
}

func TestLatenciesAround(t *testing.T) {
	var l Latencies
	now := time.Now()
	l.Record("web", "tomcat", health.Result{Probe: "http", Outcome: health.Pass, Latency: 12 * time.Millisecond})
	l.Record("web", "tomcat", health.Result{Probe: "http", Outcome: health.Timeout, Latency: 3 * time.Second})
	l.Record("other", "tomcat", health.Result{Probe: "http", Outcome: health.Pass})
	got := l.Around("web", now)
	if len(got) != 1 || got[0].Probe != "http" || !got[0].Minutes[len(got[0].Minutes)-1].Failed ||
		got[0].Minutes[len(got[0].Minutes)-1].Worst != 3*time.Second {
		t.Errorf("got %+v", got)
	}
	if got := l.Around("web", now.Add(-2*latencyWindow)); got != nil {
		t.Errorf("an hour ago: %+v", got)
	}
}

// An agent runs for months, and each new configuration may rename its groups.
func TestSeriesOfRemovedProbesExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Latencies
		for _, group := range []string{"former", "web", "web", "web"} {
			l.Record(group, "tomcat", health.Result{Probe: "http", Outcome: health.Pass})
			time.Sleep(20 * time.Hour)
		}
		if len(l.series) != 1 {
			t.Errorf("after three days: %v", l.series)
		}
	})
}
