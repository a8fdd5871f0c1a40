package health

import (
	"testing"
	"time"
)

// The probe is checked every second here, as it is while another failing probe triggers it.
func TestAProbeOutlastsAPauseButNotACrash(t *testing.T) {
	for name, c := range map[string]struct {
		kind   Kind
		result Result
		want   int // number of the check that makes the resource unhealthy
	}{
		"paused JVM":           {KindHTTP, Result{Outcome: Timeout, Latency: time.Second}, 11},
		"unreachable database": {KindHTTP, Result{Outcome: Wrong}, 12},
		"unreachable gateway":  {KindPing, Result{Outcome: Fail}, 12},
		"unreachable host":     {KindTCP, Result{Outcome: Fail, Remote: true}, 12},
		"closed port":          {KindHTTP, Result{Outcome: Fail}, 3},
		"process has exited":   {KindProcess, Result{Outcome: Fail}, 3},
	} {
		r, checks := c.result, 0
		r.Probe, r.At = "p", time.Unix(1000, 0)
		f := NewTracker([]Spec{{Name: "p", Kind: c.kind, Fall: 3, FailureDelay: 10500 * time.Millisecond}}, 0)
		f = f.Add(r).Add(Result{Probe: "p", Outcome: Pass, At: r.At}) // an earlier failure must not count
		r.At = r.At.Add(time.Minute)
		for verdict := Failing; verdict == Failing && checks < 100; checks++ {
			r.At = r.At.Add(time.Second)
			f = f.Add(r)
			verdict, _ = f.Status(r.At)
		}
		if checks != c.want {
			t.Errorf("%s: unhealthy after %d checks, want %d", name, checks, c.want)
		}
	}
}
