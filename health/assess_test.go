package health

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
)

// A verdict abbreviates an Assessment for the tables of the tests.
type verdict string

const (
	unknown     verdict = "unknown"
	starting    verdict = "starting"
	healthy     verdict = "healthy"
	doubted     verdict = "healthy, in doubt"
	slow        verdict = "impaired/slow"
	warning     verdict = "impaired/warning"
	partial     verdict = "impaired/errors"
	unproven    verdict = "impaired/unproven"
	recovering  verdict = "impaired/recovering"
	failing     verdict = "failing/errors"
	hung        verdict = "dead/hung"
	notDeployed verdict = "dead/not-deployed"
	dead        verdict = "dead"
)

func (t Tracker) verdict(now time.Time) (verdict, string) {
	a := t.Assess(now)
	if a.Health == cluster.HealthHealthy && a.InDoubt {
		return doubted, a.Reason
	}
	return verdict(strings.TrimSuffix(string(a.Health)+"/"+string(a.Symptom), "/")), a.Reason
}

// page returns an HTTP probe that is named after its path.
func page(path string) Spec {
	s := testSpec(path, KindHTTP)
	s.URL = "http://{address}:8080" + path
	return s
}

func alerting(s Spec) Spec {
	s.AlertOnly = true
	return s
}

func TestEachApplicationIsJudgedSeparately(t *testing.T) {
	named := func(s Spec) Spec {
		s.Application = "shop"
		return s
	}
	ajp, script, ping := testSpec("ajp", KindAJP), testSpec("script", KindScript), testSpec("ping", KindPing)
	for name, c := range map[string]struct {
		specs   []Spec // the first one fails
		want    verdict
		decides bool
	}{
		"one of two applications":       {[]Spec{page("/shop/"), page("/wiki/")}, partial, true},
		"ROOT and another application":  {[]Spec{page("/"), page("/wiki/")}, partial, true},
		"the login page works":          {[]Spec{page("/shop/health"), page("/shop/login")}, failing, true},
		"the health page of ROOT":       {[]Spec{page("/health"), page("/")}, failing, true},
		"Spring Boot":                   {[]Spec{page("/actuator/health"), page("/login")}, failing, true},
		"one name for two paths":        {[]Spec{named(page("/api/x")), named(page("/"))}, failing, true},
		"AJP is no application":         {[]Spec{page("/shop/"), ajp}, failing, true},
		"AJP does not decide":           {[]Spec{ajp, page("/shop/")}, partial, false},
		"AJP decides on request":        {[]Spec{named(ajp), page("/shop/")}, failing, true},
		"AJP stands in":                 {[]Spec{ajp, alerting(page("/"))}, failing, true},
		"an alerting probe fails":       {[]Spec{alerting(page("/shop/health")), page("/shop/")}, partial, false},
		"only an alerting probe passes": {[]Spec{page("/shop/"), alerting(page("/wiki/"))}, failing, true},
		"a script and one application":  {[]Spec{script, page("/shop/")}, failing, true},
		"a script and two applications": {[]Spec{script, page("/shop/"), page("/wiki/")}, partial, true},
		"another host":                  {[]Spec{ping, ajp}, partial, false},
		"ping stands in":                {[]Spec{ping}, failing, true},
	} {
		var story, want []string
		for _, s := range c.specs {
			story = append(story, s.Name+" pass")
		}
		bad := c.specs[0].Name
		if c.decides {
			want = []string{bad}
		}

		f, now := replay(NewTracker(c.specs, 0), append(story, bad+" wrong")...)
		if a := f.Assess(now); !slices.Equal(a.SuspectProbes, want) || a.Health != cluster.HealthHealthy {
			t.Errorf("%s, after one failure: %+v", name, a)
		}
		f, now = replay(NewTracker(c.specs, 0), append(story, bad+" wrong wrong wrong")...)
		got, _ := f.verdict(now)
		if a := f.Assess(now); got != c.want || !slices.Equal(a.FailedProbes, want) || a.Serves != (c.want == partial) {
			t.Errorf("%s: %+v, want %s", name, a, c.want)
		}
	}
}

func TestEndOfStart(t *testing.T) {
	shop, wiki := page("/shop/"), page("/wiki/")
	briefly, long := " wrong wrong wrong", strings.Repeat(" wrong", 9)
	for name, c := range map[string]struct {
		specs    []Spec
		story    []string
		reported string // applications that have failed to deploy
		isFirst  bool
		want     verdict
	}{
		"it warms up":                      {[]Spec{shop}, []string{"/shop/" + briefly}, "", false, starting},
		"it keeps failing":                 {[]Spec{shop}, []string{"/shop/" + long}, "", false, failing},
		"the probe may be wrong":           {[]Spec{shop}, []string{"/shop/" + long}, "", true, unproven},
		"one application fails":            {[]Spec{shop, wiki}, []string{"/wiki/ pass", "/shop/" + long}, "", false, partial},
		"a port is still closed":           {[]Spec{shop, wiki}, []string{"/wiki/ pass", "/shop/" + strings.Repeat(" fail", 20)}, "", false, starting},
		"an alerting probe is not awaited": {[]Spec{shop, alerting(wiki)}, []string{"/shop/ pass"}, "", false, healthy},
		"nothing is deployed":              {[]Spec{shop}, []string{"/shop/" + briefly}, "shop", false, notDeployed},
		"nor in the first start":           {[]Spec{shop}, []string{"/shop/" + briefly}, "shop", true, notDeployed},
		"ROOT is not deployed":             {[]Spec{page("/health")}, []string{"/health" + briefly}, "ROOT", false, notDeployed},
		"the log is unconfirmed":           {[]Spec{shop}, nil, "shop", false, starting},
		"the log is forged":                {[]Spec{shop}, []string{"/shop/ pass wrong"}, "shop", false, doubted},
		"the log names another one":        {[]Spec{shop}, []string{"/shop/" + long}, "ROOT sho", false, failing},
		"one of two is deployed":           {[]Spec{shop, wiki}, []string{"/shop/" + long, "/wiki/" + long}, "shop", false, failing},
		"an alerting application works":    {[]Spec{shop, alerting(wiki)}, []string{"/wiki/ pass", "/shop/" + long}, "shop", false, failing},
	} {
		f := NewTracker(c.specs, time.Hour).WithUnproven(func(string) bool { return c.isFirst }).WithStart(t0)
		f, now := replay(f, c.story...)
		if got, why := f.WithFailedDeployments(strings.Fields(c.reported)).verdict(now); got != c.want {
			t.Errorf("%s: %s (%s), want %s", name, got, why, c.want)
		}
	}
}

// An episode is two minutes of a server that has just been started. It has one probe with the default settings.
type episode struct {
	takes        time.Duration // the response time of the page
	from, length time.Duration // a period in which the page makes no progress
	isWhole      bool          // the rest of the server does not either
}

// phaseStep is the distance between the times at which the tests let a pause begin.
const phaseStep = 300 * time.Millisecond

// run connects a Runner to a Tracker. It returns when each verdict first occurred, and the most requests that were open.
func (e episode) run(t *testing.T) (first map[verdict]time.Duration, mostOpen int) {
	first = map[verdict]time.Duration{}
	synctest.Test(t, func(t *testing.T) {
		spec := page("/")
		spec.Interval, spec.FailureDelay = 5*time.Second, 10500*time.Millisecond
		spec.Timeout = spec.DefaultTimeout(10 * time.Second)

		begun, open := time.Now(), 0
		var mu sync.Mutex
		count := func(n int) {
			mu.Lock()
			defer mu.Unlock()
			open += n
			mostOpen = max(mostOpen, open)
		}
		respond := func(takes time.Duration, stalls bool) CheckFunc {
			return func(ctx context.Context) Observation {
				count(1)
				defer count(-1)
				now, delay := time.Since(begun), takes
				if stalls && now+takes > e.from {
					delay += max(0, e.from+e.length-max(now, e.from))
				}
				if !clock.Sleep(ctx, delay) {
					return Observation{Outcome: Timeout}
				}
				return Observation{Outcome: Pass}
			}
		}
		probe := newProbeWithCheck(spec, respond(e.takes, true))

		// One of the pauses must begin while a follow-up request is in flight, whatever the random delay of the first check is.
		probe.followUpCheck = respond(min(e.takes, phaseStep), e.isWhole)

		tracker := NewTracker([]Spec{spec}, 3*time.Minute).WithStart(begun)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		newRunner([]Spec{spec}, func(Spec) *Probe { return probe }, func(r Result) {
			tracker = tracker.Add(r)
			v, _ := tracker.verdict(r.At)
			if v == slow && tracker.Assess(r.At).InDoubt {
				v = doubted
			}
			if _, seen := first[v]; !seen && v != starting {
				first[v] = r.At.Sub(begun)
			}
		}, time.Now).Run(ctx)
	})
	return first, mostOpen
}

func TestSlowPagePasses(t *testing.T) {
	for takes, isSlow := range map[time.Duration]bool{1700 * time.Millisecond: false, 8 * time.Second: true} {
		first, mostOpen := episode{takes: takes}.run(t)
		if first[healthy] == 0 || first[healthy] > takes+time.Second || (first[slow] > 0) != isSlow || mostOpen > 2 {
			t.Errorf("%v: %v, %d open requests", takes, first, mostOpen)
		}
		delete(first, slow)
		if len(first) != 1 {
			t.Errorf("%v: %v", takes, first)
		}
	}
}

func TestPausesAndHangsAtEveryPhase(t *testing.T) {
	for takes, hangLimit := range map[time.Duration]time.Duration{
		10 * time.Millisecond: 16 * time.Second, 1300 * time.Millisecond: 21 * time.Second, 8 * time.Second: 21 * time.Second,
	} {
		for from := time.Minute; from < 70*time.Second; from += phaseStep {
			for _, isWhole := range []bool{true, false} {
				first, _ := episode{takes, from, 10 * time.Second, isWhole}.run(t)
				if first[failing]+first[hung]+first[recovering] > 0 || first[slow] > 0 && takes < defaultMaxLatency {
					t.Errorf("page of %v, pause at %v: %v", takes, from, first)
				}
			}

			first, _ := episode{takes, from, time.Hour, true}.run(t)
			if after := first[hung] - from; after < 10*time.Second || after > hangLimit {
				t.Errorf("page of %v, the server hangs at %v: %v", takes, from, first)
			}

			// The standby must be in doubt before the owner can be failing, whatever the phases of their checks are.
			first, mostOpen := episode{takes, from, time.Hour, false}.run(t)
			turn := from + 8*time.Second + takes
			if first[doubted] < from || first[doubted] > turn || first[failing] < turn || first[hung] > 0 || mostOpen > 2 {
				t.Errorf("page of %v, the database hangs at %v: %v, %d open requests", takes, from, first, mostOpen)
			}
		}
	}
}

// The default timeout must detect a hang as soon as checks with a timeout of one second do.
func TestDefaultTimeoutKeepsDetectionTime(t *testing.T) {
	for _, interval := range []time.Duration{100 * time.Millisecond, time.Second, 5 * time.Second} {
		for fall := 1; fall <= 5; fall++ {
			synctest.Test(t, func(t *testing.T) {
				spec := Spec{Name: "ajp", Kind: KindAJP, Interval: interval, Fall: fall}
				spec.Timeout = spec.DefaultTimeout(0)
				probe := newProbeWithCheck(spec, func(ctx context.Context) Observation {
					<-ctx.Done()
					return Observation{Outcome: Timeout}
				})
				tracker := NewTracker([]Spec{spec}, 0)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				var took time.Duration
				newRunner([]Spec{spec}, func(Spec) *Probe { return probe }, func(r Result) {
					tracker = tracker.Add(r)
					if v, _ := tracker.verdict(r.At); v == hung && took == 0 {
						took = r.At.Sub(tracker.HangDeadline(time.Hour)) + time.Hour
						cancel()
					}
				}, time.Now).Run(ctx)
				if want := time.Duration(fall-1)*interval + min(time.Second, interval); took != want || spec.HangDetectionTime() != want {
					t.Errorf("interval %v, fall %d: hung after %v, estimated %v, want %v", interval, fall, took, spec.HangDetectionTime(), want)
				}
			})
		}
	}
}

// Tomcat logs nothing when its Manager starts an application that had failed to deploy.
func TestPassedProbeRefutesFailedDeployment(t *testing.T) {
	f, now := replay(NewTracker([]Spec{page("/shop/")}, 0).WithFailedDeployments([]string{"shop"}), "/shop/ pass wrong wrong wrong")
	if got, why := f.verdict(now); got != failing {
		t.Errorf("%s: %s", got, why)
	}
}

func TestStartDoesNotWaitForAFailedConnector(t *testing.T) {
	specs := []Spec{{Name: "https", Kind: KindHTTP, URL: "https://127.0.0.1:8443/"}, {Name: "ajp", Kind: KindAJP, Port: 8009}}
	for _, tc := range []struct {
		failedPorts []int
		ajp         Outcome
		want        cluster.Health
	}{
		{nil, Pass, cluster.HealthStarting},
		{[]int{8443}, Timeout, cluster.HealthStarting},
		{[]int{8443}, Pass, cluster.HealthFailing},
		{[]int{8443, 8009}, Fail, cluster.HealthDead},
	} {
		now := time.Unix(1000, 0)
		tracker := NewTracker(specs, time.Hour).WithStart(now).WithFailedPorts(tc.failedPorts)
		for range 2 {
			now = now.Add(time.Second)
			tracker = tracker.Add(Result{Probe: "https", Outcome: Fail, At: now}).Add(Result{Probe: "ajp", Outcome: tc.ajp, At: now})
		}
		if got := tracker.Assess(now); got.Health != tc.want {
			t.Errorf("%+v: got %+v", tc, got)
		}
	}
}

// respond returns a tracker whose probes have all passed, and have then got the given HTTP statuses for a while.
func respond(specs []Spec, statuses ...int) (Tracker, time.Time) {
	f, now := NewTracker(specs, 0), t0
	for round := range 4 {
		for i, s := range specs {
			now = now.Add(time.Second)
			r := Result{Probe: s.Name, Outcome: Pass, At: now, Page: Page{HTTPStatus: statuses[i]}}
			if round > 0 && statuses[i] >= 400 {
				r.Outcome = Wrong
			}
			f = f.Add(r)
		}
	}
	return f, now
}

func TestFailingServiceMayBeServing(t *testing.T) {
	start, check := page("/shop/"), page("/shop/actuator/health")
	for name, c := range map[string]struct {
		specs        []Spec
		statuses     []int
		backendsWork bool
		want         cluster.Doubt
	}{
		"only the health page fails":   {[]Spec{start, check}, []int{200, 503}, false, cluster.DoubtOtherPageWorks},
		"only the users' page fails":   {[]Spec{start, check}, []int{500, 200}, false, ""},
		"only an icon is served":       {[]Spec{start, page("/shop/favicon.ico")}, []int{500, 200}, false, ""},
		"only Apache's status works":   {[]Spec{page("/health"), page("/server-status")}, []int{500, 200}, false, ""},
		"every page fails":             {[]Spec{start, check}, []int{500, 500}, true, ""},
		"another application works":    {[]Spec{alerting(page("/wiki/")), check}, []int{200, 500}, false, ""},
		"the probes are locked out":    {[]Spec{start, check}, []int{401, 403}, false, cluster.DoubtLockedOut},
		"one probe also gets an error": {[]Spec{start, check}, []int{500, 403}, false, ""},
		"503 from a proxy":             {[]Spec{start}, []int{503}, true, cluster.DoubtBackendWorks},
		"503 from an application":      {[]Spec{start}, []int{503}, false, ""},
	} {
		f, now := respond(c.specs, c.statuses...)
		if a := f.WithWorkingBackends(c.backendsWork).Assess(now); a.Health != cluster.HealthFailing || a.Doubt != c.want {
			t.Errorf("%s: %+v", name, a)
		}
	}
}

func TestMovingQueueLeavesTheVerdictToTheLateCheck(t *testing.T) {
	for story, want := range map[string]verdict{
		"timeout timeout timeout":                                slow,
		"timeout timeout timeout late-pass timeout":              slow,
		"timeout timeout timeout late-failure timeout":           failing,
		"timeout timeout late-failure timeout late-pass":         slow,
		"timeout late-failure pass pass timeout timeout timeout": slow,
		"wrong wrong wrong":                                      failing,
		"fail fail fail":                                         dead,
	} {
		f, now := replay(NewTracker([]Spec{page("/shop/")}, 0), "/shop/ pass "+story)
		if got, why := f.WithSilence(SilenceIsQueue).verdict(now); got != want {
			t.Errorf("%s: got %s: %s", story, got, why)
		}
	}
}

func TestLateAnswerDecides(t *testing.T) {
	const second = time.Second
	for name, c := range map[string]struct {
		silence       Silence
		hasFreeThread bool
		answer        Outcome // of each late check
		after, until  time.Duration
		want          verdict
	}{
		"correct, with a free thread":       {SilenceIsHang, true, LatePass, 17 * second, time.Hour, slow},
		"not yet there, with a free thread": {SilenceIsHang, true, LatePass, 17 * second, 15 * second, failing},
		"wrong, with a free thread":         {SilenceIsHang, true, LateFailure, 17 * second, time.Hour, failing},
		"correct, from threads that wait":   {SilenceIsWait, false, LatePass, 100 * second, time.Hour, slow},
		"not yet there, in a queue":         {SilenceIsQueue, false, LatePass, time.Hour, 115 * second, slow},
		"missing, in a queue":               {SilenceIsQueue, false, LatePass, time.Hour, 125 * second, failing},
		"correct but too late, in a queue":  {SilenceIsQueue, false, LatePass, 130 * second, 140 * second, failing},
		"correct, before a hang":            {SilenceIsHang, false, LatePass, 17 * second, time.Minute, hung},
	} {
		f, began := replay(NewTracker([]Spec{page("/shop/")}, 0), "/shop/ pass")
		now, asked := began, began
		for now.Sub(began) < c.until {
			now = now.Add(second)
			if now.Sub(asked) >= c.after {
				f, asked = f.Add(Result{Probe: "/shop/", Outcome: c.answer, At: now, Latency: c.after}), now
			}
			f = f.Add(Result{Probe: "/shop/", Outcome: Timeout, At: now, Latency: second})
			if c.hasFreeThread {
				f = f.Add(Result{Probe: "/shop/", Outcome: Alive, At: now})
			}
		}
		if got, why := f.WithSilence(c.silence).verdict(now); got != c.want {
			t.Errorf("%s: got %s, want %s: %s", name, got, c.want, why)
		}
	}
}

func TestIsLost(t *testing.T) {
	for name, c := range map[string]struct {
		spec   Spec
		status int
		want   bool
	}{
		"no probe requests it":   {page("/wiki/"), 200, true},
		"its probe fails":        {page("/shop/"), 404, true},
		"its probe is sent away": {page("/shop/"), 302, true},
		"its probe gets a page":  {page("/shop/"), 200, false},
		"its probe only alerts":  {alerting(page("/shop/")), 404, false},
	} {
		if f, _ := respond([]Spec{c.spec}, c.status); f.IsLost("shop") != c.want {
			t.Errorf("%s: want %t", name, c.want)
		}
	}
}
