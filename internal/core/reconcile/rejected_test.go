package reconcile

import (
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

func TestRejectedVersionGetsShortStop(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*fixture, *Resource)
		want   string
	}{
		"the stop hangs":            {func(*fixture, *Resource) {}, "kill tomcat"},
		"the stop has just begun":   {func(f *fixture, r *Resource) { r.Since = f.now }, ""},
		"an application has worked": {func(_ *fixture, r *Resource) { r.StopsWithoutSuccess = false }, ""},
		"no deployment":             {func(f *fixture, _ *Resource) { f.state.Rolling = nil }, ""},
		"a migration":               {func(f *fixture, _ *Resource) { f.state.Rolling.Deployment.NoRollback = true }, ""},
		"another resource":          {func(f *fixture, _ *Resource) { f.state.Rolling.Deployment.Resource = "disk" }, ""},
		"the previous version":      {func(f *fixture, _ *Resource) { f.state.Rolling.Turns[0].Node = "n2" }, ""},
		"the restored version":      {func(f *fixture, _ *Resource) { f.state.Rolling.Turns[0].Step = cluster.RollingResuming }, ""},
		"sessions without a copy":   {func(f *fixture, _ *Resource) { f.local.SavesSessions = map[string][]string{"web": {"tomcat"}} }, ""},
	} {
		f := newFixture(t)
		f.startRelease()
		f.state.Rolling = &cluster.RollingRun{Turns: []cluster.RollingTurn{{Node: "n1", Order: 1}},
			Deployment: &cluster.Deployment{Group: "web", Resource: "tomcat", Failure: catalog.Quote("status 500")}}
		tomcat := Resource{State: cluster.StateOfflinePending, Action: ActStop, Running: true, StopsWithoutSuccess: true,
			Since: f.now.Add(-rejectedStopTimeout)}
		c.change(f, &tomcat)
		f.set("tomcat", tomcat)
		f.set("log", online)

		if got := formatActions(PlanGroups(f.policy, f.state, f.local, f.now)); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestOnlyCompletedStartStopsWithoutSuccess(t *testing.T) {
	for name, c := range map[string]struct {
		outcome health.Outcome
		lasts   time.Duration
		want    bool
	}{
		"failing":        {health.Wrong, time.Minute, true},
		"still starting": {health.Wrong, time.Second, false},
		"working":        {health.Pass, time.Minute, false},
	} {
		s := newErringService(t)
		s.run(health.Pass, time.Second)
		s.order++
		s.run(health.Wrong, 2*time.Second)
		s.run(c.outcome, c.lasts)

		s.step(ActionRequested{Action{Kind: ActStop}})
		if got := s.machine.TakeSnapshot(s.now).StopsWithoutSuccess; got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestFailedProbesQuoteRecentException(t *testing.T) {
	for age, want := range map[time.Duration]bool{time.Second: true, time.Hour: false} {
		s := newErringService(t)
		exception := resources.LoggedException{Text: "java.sql.SQLException", At: s.now}
		s.step(StatusReceived{Query: s.machine.NextQuery(), Status: resources.Status{Running: true, Exception: exception}})
		s.run(health.Pass, age)
		if s.report.Detail.Contains(catalog.LoggedException) {
			t.Errorf("while the probes pass: %s", s.report.Detail)
		}

		s.run(health.Wrong, 10*time.Minute)
		if s.report.Detail.Contains(catalog.LoggedException) != want {
			t.Errorf("logged %s before the failure: %s", age, s.report.Detail)
		}
	}
}

func TestHangDoesNotQuoteAnEarlierException(t *testing.T) {
	for age, want := range map[time.Duration]bool{time.Second: true, 30 * time.Second: false} {
		s := newErringService(t)
		exception := resources.LoggedException{Text: "java.io.FileNotFoundException", At: s.now}
		s.step(StatusReceived{Query: s.machine.NextQuery(), Status: resources.Status{Running: true, Exception: exception}})
		s.run(health.Pass, age)
		s.run(health.Timeout, 20*time.Second)
		if s.report.Symptom != cluster.SymptomHung || s.report.Detail.Contains(catalog.LoggedException) != want {
			t.Errorf("logged %s before the symptom %q: %s", age, s.report.Symptom, s.report.Detail)
		}
	}
}
