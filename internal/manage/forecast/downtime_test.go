package forecast

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"hacluster/internal/config"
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

func TestStalledTomcatGetsFailingTimeout(t *testing.T) {
	const text = `name = "idm"
nodes = ["n1", "n2", "n3"]
[[group]]
name = "web"
standby = %q
failing_timeout = %q
resource = [
  { name = "tomcat", type = "tomcat", unit = "tomcat10.service", run_on = %q, probe = [{ type = "http", url = "http://127.0.0.1:8080/" }] },
  { name = "vip", type = "address", address = "192.0.2.1/24" },
]`
	for _, c := range []struct {
		standby, failingTimeout, runOn string
		hang, stall                    time.Duration
	}{
		{"cold", "5m", "owner", 30 * time.Second, 5 * time.Minute},
		{"cold", "never", "owner", 30 * time.Second, 5 * time.Minute},
		{"cold", "2m", "owner", 30 * time.Second, 2 * time.Minute},
		{"hot", "5m", "every-node", 11 * time.Second, 30 * time.Second},
	} {
		parsed, err := config.ParseCluster("cluster.toml", fmt.Appendf(nil, text, c.standby, c.failingTimeout, c.runOn),
			config.Environment{LeaseEnforcement: lease.Filter})
		if err != nil {
			t.Fatal(err)
		}
		model := FromConfig(parsed, time.Unix(1e9, 0))
		got := map[Scenario]time.Duration{}
		for _, o := range model.PredictTiming().Outages {
			got[o.Scenario] = o.Typical
		}
		for s, want := range map[Scenario]time.Duration{Hang: c.hang, Stall: c.stall} {
			if got[s] < want || got[s] > want+5*time.Second {
				t.Errorf("%+v: %s costs %s", c, s, got[s])
			}
		}
		if r := play(t, model, "tomcat stalls"); c.standby == "cold" && r.outcome("web").Owner != r.outcome("web").From {
			t.Errorf("%+v: the group moves:\n%s", c, r)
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
