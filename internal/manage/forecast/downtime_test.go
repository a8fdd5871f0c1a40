package forecast

import (
	"slices"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/lease"
)

func TestPredictedTimingKeepsWhatTheProfilesAdvertise(t *testing.T) {
	const ms = time.Millisecond
	for profile, nodeLoss := range map[lease.Profile]time.Duration{lease.Fast: 160 * ms, lease.LAN: 2600 * ms, lease.Standard: 13000 * ms} {
		c := clusterWithNodes(t, `timing = "`+string(profile)+`"`+"\n"+`nodes = ["n1", "n2", "n3"]`) // n3 leads.
		c.StartDuration, c.StopDuration = 40*time.Second, 5*time.Second
		got := map[string]map[Scenario]Outage{"web": {}, "db": {}}
		for _, o := range c.PredictTiming().Outages {
			got[o.Group][o.Scenario] = o
		}

		for s, limit := range map[Scenario]time.Duration{NodeLoss: nodeLoss, ProcessDeath: 150 * ms, Switchover: 100 * ms} {
			if o := got["web"][s]; o.Typical <= 0 || o.Typical > limit {
				t.Errorf("%s: %+v, want at most %v", profile, o, limit)
			}
		}
		for group, wait := range map[string]time.Duration{"web": c.Timing.TakeoverWait(0), "db": c.Timing.TakeoverWait(time.Second) + c.StartDuration} {
			if o := got[group][NodeLoss]; o.Worst < wait+c.Timing.Election() {
				t.Errorf("%s: %+v promises less than %v and an election", profile, o, wait)
			}
		}
		if o := got["db"][Switchover]; o.Typical < 45*time.Second {
			t.Errorf("%s: %+v lacks the stop or the start", profile, o)
		}
		if o := got["db"][Hang]; !o.Down {
			t.Errorf("%s: %+v, but a TCP probe detects no hang", profile, o)
		}
	}
}

// A simulation that waited for the timeout would not end within the time limit of the tests.
func TestTimeoutBeyondTheForecastIsNotAwaited(t *testing.T) {
	c := testCluster(t)
	want := c.PredictTiming()
	for _, g := range c.Groups {
		g.Resources[0].HungTimeout = 365 * 24 * time.Hour
	}

	got := c.PredictTiming()
	if !slices.Equal(got.Outages, want.Outages) || !(Result{Notes: got.Notes}).hasNote(catalog.ForecastLongTimeout) {
		t.Errorf("got %+v, want a note and %+v", got, want.Outages)
	}
}
