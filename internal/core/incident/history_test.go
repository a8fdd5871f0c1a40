package incident

import (
	"math/rand/v2"
	"testing"
	"time"
)

func TestHistoryStaysSmallAndExact(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, scale := range []time.Duration{time.Hour, day, 40 * day} {
		now := time.Date(2027, 1, 1, 13, 0, 0, 0, time.UTC)
		h := History{Since: now}
		var all []ListedOutage
		for range 1500 {
			from := now.Add(time.Duration(random.Int64N(int64(scale))))
			now = from.Add(time.Duration(random.Int64N(int64(scale))))
			o := ListedOutage{Period: Period{from, now}, Planned: random.IntN(2) == 0}
			h, all = h.With(o).With(o), append(all, o)

			got := h.Uptime(nil, now)
			var want DowntimeSum
			for _, o := range all {
				if o.To.After(got.Since) {
					want.Count++
					want.addTime(o.To.Sub(latest(o.From, got.Since)), o.Planned)
				}
			}
			period := now.Sub(got.Since)
			if got.DowntimeSum != want || period > 30*day || period < min(29*day, now.Sub(h.Since)) {
				t.Fatalf("%+v in %v, want %+v", got.DowntimeSum, period, want)
			}
			if len(h.Outages) > maxListedOutages || len(h.Earlier) > 32 {
				t.Fatalf("%d outages and %d days are stored", len(h.Outages), len(h.Earlier))
			}
		}
	}
}

func TestUptimePercent(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(1e9+second, 0) }
	h := History{Since: at(0)}.With(ListedOutage{Period: Period{at(60), at(61)}})
	for name, c := range map[string]struct {
		got  *Uptime
		want float64
	}{
		"a new group":                         {h.Uptime(nil, at(100)), 99},
		"an ongoing outage around it":         {h.Uptime([]ListedOutage{{Period: Period{From: at(50)}}}, at(100)), 50},
		"one second in a month":               {h.Uptime(nil, at(0).Add(30*day)), 99.999},
		"the outage is more than a month ago": {h.Uptime(nil, at(0).Add(31*day)), 100},
	} {
		if c.got.Percent != c.want {
			t.Errorf("%s: %+v, want %v%%", name, c.got, c.want)
		}
	}
}
