package resource

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/placement"
	"hacluster/placement/reconcile"
	"hacluster/resources"
)

// told plays a second after the other, and returns the steps as "second: kind".
func told(m *Machine, leased bool, seconds int, event func(second int, now time.Time) Event) string {
	var out []string
	for s := range seconds {
		now := time.Unix(1_000_000+int64(s), 0)
		for _, step := range m.Step(event(s, now), now, leased).Steps {
			out = append(out, fmt.Sprintf("%d: %s", s, step.Kind))
		}
	}
	return strings.Join(out, ", ")
}

// A probe that has never passed may have a wrong path: clients are served, and nobody is woken for an outage.
func TestAProbeThatHasNeverPassedIsNoOutage(t *testing.T) {
	for name, c := range map[string]struct {
		passed int // seconds
		leased bool
		want   string
	}{
		"it never passed":   {0, true, "8: probe"},
		"it did before":     {3, true, "11: down, 21: serves"},
		"nobody waits here": {0, false, ""},
	} {
		m := New(Config{Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 1}}})
		m.Step(Told{}, time.Unix(999_999, 0), c.leased)
		m.Step(Answered{Question: m.Question(), Status: resources.Status{Running: true}}, time.Unix(999_999, 0), c.leased)
		got := told(m, c.leased, 22, func(s int, now time.Time) Event {
			r := health.Result{Probe: "web", Outcome: health.Wrong, At: now}
			if s < c.passed || s > 20 {
				r.Outcome = health.Pass
			}
			return Probed{r}
		})
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

// A probe that warns has passed: clients are served.
func TestAWarningIsNoOutage(t *testing.T) {
	m := New(Config{Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 1}}})
	m.Step(Answered{Question: m.Question(), Status: resources.Status{Running: true}}, time.Unix(999_999, 0), true)
	got := told(m, true, 22, func(_ int, now time.Time) Event {
		return Probed{health.Result{Probe: "web", Outcome: health.Warn, At: now}}
	})
	if got != "" || !m.Unserved().IsZero() {
		t.Errorf("told %q; unserved since %v", got, m.Unserved())
	}
}

// Clients wait for a start after a failover, and a message about it may say that they are not served. So its end must
// be told, too. Nobody is woken for a planned move.
func TestALongStartAfterAFailoverIsAnOutage(t *testing.T) {
	for name, c := range map[string]struct {
		rescued bool
		takes   int // seconds
		want    string
	}{
		"it takes long":    {true, 20, "8: down, 20: serves"},
		"it is soon ready": {true, 5, ""},
		"a planned move":   {false, 20, ""},
	} {
		began := time.Unix(1_000_000, 0)
		m := New(Config{Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 1}},
			ResourcePolicy: placement.ResourcePolicy{PendingTimeout: time.Minute}})
		m.Step(Answered{Question: m.Question()}, began, true)
		m.Step(Told{Rescued: c.rescued}, began, true)
		m.Step(Owned{}, began, true)
		call := m.Step(Asked{reconcile.Action{Kind: reconcile.ActStart}}, began, true).Call
		m.Step(Answered{Question: m.Question()}, began, true)
		question := m.Step(Ended{Call: call.Number}, began, true).Question
		m.Step(Answered{Question: question, Status: resources.Status{Running: true}}, began, true)
		got := told(m, true, 30, func(s int, now time.Time) Event {
			r := health.Result{Probe: "web", Outcome: health.Fail, At: now}
			if s >= c.takes {
				r.Outcome = health.Pass
			}
			return Probed{r}
		})
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
