package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

var t0 = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func testSpec(name string, kind Kind) Spec {
	return Spec{Name: name, Kind: kind, Level: IsAlive, Fall: 3, Rise: 2}
}

// replay applies a script to f and returns the tracker and the final time. A line such as "ajp timeout pass"
// adds results of the named probe, one second apart. The line "start" starts the resource.
func replay(f Tracker, lines ...string) (Tracker, time.Time) {
	now := t0
	for _, line := range lines {
		words := strings.Fields(line)
		if words[0] == "start" {
			f = f.WithStart(now)
			continue
		}
		for _, w := range words[1:] {
			now = now.Add(time.Second)
			f = f.Add(Result{Probe: words[0], Outcome: Outcome(w), Detail: "seen " + w, At: now})
		}
	}
	return f, now
}

func TestStatus(t *testing.T) {
	tcp, web, ajp := testSpec("tcp", KindTCP), testSpec("web", KindHTTP), testSpec("ajp", KindAJP)
	proc := testSpec("proc", KindProcess)
	proc.Fall = 1
	gateway := testSpec("gateway", KindPing)
	tests := []struct {
		name  string
		specs []Spec
		story []string
		later time.Duration // time between the last result and the call of Status
		want  Status
		why   string // substring of the reason
	}{
		{"unknown without probes", nil, nil, 0, Unknown, "no probe"},
		{"unknown without results", []Spec{web}, nil, 0, Unknown, `probe "web" has no result yet`},
		{"unknown with only skips", []Spec{web}, []string{"web skip skip skip skip"}, 0, Unknown,
			"could not be run: seen skip"},
		{"a pass is healthy", []Spec{web}, []string{"web pass"}, 0, Healthy, "1 probe passed"},
		{"a skipped probe does not affect the others", []Spec{gateway, web}, []string{"web pass", "gateway skip"},
			0, Healthy, `probe "gateway" could not be run`},
		{"unknown until every probe has a result", []Spec{ajp, web}, []string{"web pass"}, 0, Unknown, `probe "ajp" has no result`},
		{"a warning degrades", []Spec{web}, []string{"web pass warn"}, 0, Degraded, `probe "web" reports a warning: seen warn`},
		{"fewer than fall failures are failing", []Spec{web}, []string{"web pass fail fail"}, 0, Failing,
			`probe "web" failed 2 times in a row (threshold: 3)`},
		{"fall refusals are dead", []Spec{web}, []string{"web pass fail fail fail"}, 0, Dead, "3 times in a row"},
		{"fall timeouts are hung", []Spec{web}, []string{"web pass timeout timeout timeout"}, 0, Hung, "timed out"},
		{"a pass between starts the count again", []Spec{web}, []string{"web fail fail pass fail fail"}, 0, Failing, ""},
		{"a warning between starts the count again", []Spec{web}, []string{"web fail fail warn fail fail"}, 0, Failing, ""},
		{"a skip does not reset the count", []Spec{web}, []string{"web fail skip fail skip fail"}, 0, Dead, ""},
		{"skips do not count as failures", []Spec{web},
			[]string{"web pass fail skip skip"}, 0, Failing, ""},
		{"one pass is not enough when rise is two", []Spec{web}, []string{"web timeout timeout timeout pass"}, 0, Unhealthy,
			"1 of 2 required checks passed"},
		{"healthy after rise passes", []Spec{web}, []string{"web timeout timeout timeout pass pass"}, 0, Healthy, ""},
		{"rise counts from the last failure", []Spec{web}, []string{"web fail fail fail pass fail pass"}, 0, Unhealthy, ""},
		{"a gone process is dead whatever else times out", []Spec{web, proc},
			[]string{"proc pass fail", "web timeout timeout timeout"}, 0, Dead, `"proc" failed`},
		{"a missing process is not dead while the service responds", []Spec{web, proc}, []string{"web pass", "proc pass fail fail"},
			0, Unhealthy, `"proc" failed`},
		{"a missing process is not dead before the service is checked", []Spec{web, proc}, []string{"proc fail"}, 0, Unhealthy, `"proc" failed`},
		{"a missing process is not dead while the balancer responds", []Spec{testSpec("jk", KindBalancer), proc}, []string{"jk pass", "proc pass fail"},
			0, Unhealthy, `"proc" failed`},
		{"a missing process is dead once the service refuses", []Spec{web, proc},
			[]string{"web pass", "proc pass fail", "web fail"}, 0, Dead, `"proc" failed`},
		{"a living process with a silent service is hung", []Spec{web, proc},
			[]string{"web pass timeout timeout timeout", "proc pass"}, 0, Hung, `probe "web" timed out`},
		{"refusal beside silence is hung, for it needs a kill", []Spec{web, tcp},
			[]string{"web timeout timeout timeout", "tcp fail fail fail"}, 0, Hung, `"tcp" failed`},
		{"mixed failures that end in silence are hung when another answers", []Spec{web, tcp},
			[]string{"web fail timeout timeout", "tcp pass"}, 0, Hung, ""},
		{"mixed failures that end in silence are hung", []Spec{web}, []string{"web fail timeout timeout"}, 0, Hung, ""},
		{"mixed failures that end in a refusal are dead", []Spec{web}, []string{"web timeout timeout fail"}, 0, Dead, ""},
		{"a refusal beside an answer is hung, for something is still there", []Spec{web, tcp},
			[]string{"web fail fail fail", "tcp pass"}, 0, Hung, ""},
		{"wrong responses are unhealthy", []Spec{web}, []string{"web pass wrong wrong wrong"}, 0, Unhealthy, "3 times in a row"},
		{"a wrong response after timeouts is unhealthy", []Spec{web}, []string{"web timeout timeout wrong"}, 0, Unhealthy, ""},
		{"a wrong answer beside silence is hung", []Spec{web, ajp},
			[]string{"web wrong wrong wrong", "ajp timeout timeout timeout"}, 0, Hung, ""},
		{"an unreachable gateway is unhealthy", []Spec{web, gateway}, []string{"web pass", "gateway fail fail fail"}, 0,
			Unhealthy, `"gateway" failed`},
		{"a failing script is hung", []Spec{testSpec("own", KindScript)}, []string{"own fail fail fail"}, 0, Hung, ""},

		{"a start is starting before any result", []Spec{web}, []string{"start"}, 0, Starting, "30s left"},
		{"failures during the start are starting", []Spec{web}, []string{"start", "web fail fail fail fail timeout"}, 0,
			Starting, `probe "web" has not passed yet`},
		{"failures count after the grace period", []Spec{web}, []string{"start", "web fail fail fail fail"},
			30 * time.Second, Dead, ""},
		{"few failures after the grace degrade", []Spec{web}, []string{"start", "web fail fail"},
			30 * time.Second, Failing, ""},
		{"the first pass ends the start though rise is two", []Spec{web},
			[]string{"start", "web fail fail fail fail pass"}, 0, Healthy, ""},
		{"the start lasts until each probe passed", []Spec{web, proc}, []string{"start", "proc pass", "web fail fail fail"},
			0, Starting, `probe "web" has not passed yet`},
		{"a process that dies within the grace is dead at once", []Spec{web, proc}, []string{"start", "proc pass fail"}, 0,
			Dead, `"proc" failed`},
		{"a service that passed and then hangs is hung within the grace", []Spec{web},
			[]string{"start", "web pass timeout timeout timeout"}, 0, Hung, ""},
		{"a start forgets the past", []Spec{web}, []string{"web fail fail fail", "start", "web pass"}, 0, Healthy, ""},
		{"a start does not wait for a probe that cannot be asked", []Spec{web, gateway},
			[]string{"start", "gateway skip", "web pass"}, 0, Healthy, ""},
		{"a start in which nothing can be asked is starting", []Spec{web}, []string{"start", "web skip"}, 0, Starting, ""},
		{"repeated skips during the start are starting", []Spec{web}, []string{"start", "web skip skip skip skip"}, 0,
			Starting, ""},
		{"skips after the grace period are unknown", []Spec{web}, []string{"start", "web skip"}, 40 * time.Second, Unknown, ""},

		{"silent AJP beside answering HTTP is degraded", []Spec{ajp, web},
			[]string{"ajp pass timeout timeout timeout", "web pass"}, 0, Failing, `probe "ajp" timed out 3 times in a row`},
		{"silent AJP is hung after twice its fall", []Spec{ajp, web},
			[]string{"ajp pass timeout timeout timeout timeout timeout timeout", "web pass"}, 0, Hung, "6 times in a row"},
		{"silent AJP beside silent HTTP is hung at its fall", []Spec{ajp, web},
			[]string{"web pass", "ajp timeout timeout timeout", "web timeout"}, 0, Hung, ""},
		{"an old HTTP response does not excuse silent AJP", []Spec{ajp, web}, []string{"web pass", "ajp timeout timeout timeout"}, 0,
			Hung, "3 times in a row"},
		{"silent AJP alone is hung at its fall", []Spec{ajp}, []string{"ajp timeout timeout timeout"}, 0, Hung, ""},
		{"refused AJP beside answering HTTP is hung at its fall", []Spec{ajp, web},
			[]string{"ajp fail fail fail", "web pass"}, 0, Hung, ""},
		{"one response does not clear a hung AJP", []Spec{ajp, web},
			[]string{"web pass", "ajp timeout timeout timeout timeout timeout timeout pass timeout"}, 0, Hung, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			f, now := replay(NewTracker(tt.specs, 30*time.Second), tt.story...)
			got, why := f.Status(now.Add(tt.later))
			if got != tt.want || !strings.Contains(why, tt.why) {
				t.Errorf("got %s (%s), want %s (...%s...)", got, why, tt.want, tt.why)
			}
			if why == "" || strings.Contains(why, "\n") {
				t.Errorf("the reason must be one line, got %q", why)
			}
		})
	}
}

func TestResultsOfChecksThatBeganBeforeTheStartAreIgnored(t *testing.T) {
	f := NewTracker([]Spec{testSpec("web", KindHTTP)}, time.Minute).WithStart(t0)
	old := Result{Probe: "web", Outcome: Pass, At: t0.Add(time.Second), Latency: 2 * time.Second}
	if got, why := f.Add(old).Status(t0.Add(time.Second)); got != Starting {
		t.Errorf("a pass of the old process: got %s (%s), want starting", got, why)
	}
	old.Latency = time.Second
	if got, why := f.Add(old).Status(t0.Add(time.Second)); got != Healthy {
		t.Errorf("a pass of the new process: got %s (%s), want healthy", got, why)
	}
}

func TestGraceDeadline(t *testing.T) {
	f := NewTracker([]Spec{testSpec("web", KindHTTP)}, time.Minute)
	if got := f.GraceDeadline(); !got.IsZero() {
		t.Errorf("without a start: got %v, want none", got)
	}
	f = f.WithStart(t0)
	if got, want := f.GraceDeadline(), t0.Add(time.Minute); !got.Equal(want) {
		t.Errorf("during the start: got %v, want %v", got, want)
	}
	f = f.Add(Result{Probe: "web", Outcome: Pass, At: t0.Add(time.Second)})
	if got := f.GraceDeadline(); !got.IsZero() {
		t.Errorf("after the first pass: got %v, want none", got)
	}
}

func TestAddDoesNotModifyReceiver(t *testing.T) {
	f, now := replay(NewTracker([]Spec{testSpec("web", KindHTTP)}, 0), "web fail fail")
	_ = f.Add(Result{Probe: "web", Outcome: Fail, At: now})
	if got, why := f.Status(now); got != Failing {
		t.Errorf("got %s (%s), want the old failing", got, why)
	}
}

// These generators are shared by the property tests.
var (
	outcomes = rapid.SampledFrom([]Outcome{Pass, Warn, Wrong, Fail, Timeout, Skip})
	kinds    = rapid.SampledFrom(Kinds())
)

func drawSpecs(t *rapid.T) []Spec {
	var specs []Spec
	for i := range rapid.IntRange(1, 4).Draw(t, "probes") {
		specs = append(specs, Spec{
			Name: fmt.Sprint("p", i), Kind: kinds.Draw(t, "kind"), Level: IsAlive,
			Fall: rapid.IntRange(1, 4).Draw(t, "fall"), Rise: rapid.IntRange(1, 3).Draw(t, "rise"),
		})
	}
	return specs
}

func drawResults(t *rapid.T, specs []Spec) []Result {
	var rs []Result
	for i := range rapid.IntRange(0, 40).Draw(t, "results") {
		rs = append(rs, Result{
			Probe: rapid.SampledFrom(specs).Draw(t, "probe").Name, Outcome: outcomes.Draw(t, "outcome"),
			At: t0.Add(time.Duration(i+1) * time.Second),
		})
	}
	return rs
}

func isDown(v Status) bool { return v == Unhealthy || v == Hung || v == Dead }

func TestPropertyAFewSkipsChangeNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		specs := drawSpecs(t)
		with, without := NewTracker(specs, 0), NewTracker(specs, 0)
		skips := map[string]int{} // consecutive skips by probe
		for _, r := range drawResults(t, specs) {
			switch r.Outcome {
			case Skip:
				skips[r.Probe]++
				if skips[r.Probe] < skipsUntilStale {
					with = with.Add(r)
				}
			default:
				skips[r.Probe] = 0
				with, without = with.Add(r), without.Add(r)
			}
		}
		now := t0.Add(time.Hour)
		a, whyA := with.Status(now)
		b, whyB := without.Status(now)
		if isDown(a) != isDown(b) || isDown(a) && a != b {
			t.Fatalf("with skips %s (%s), without %s (%s)", a, whyA, b, whyB)
		}
	})
}

func TestPropertyDownRequiresFallFailures(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		specs := drawSpecs(t)
		tracker := NewTracker(specs, 0)
		row, reached := map[string]int{}, false
		for _, r := range drawResults(t, specs) {
			tracker = tracker.Add(r)
			switch r.Outcome {
			case Pass, Warn:
				row[r.Probe] = 0
			case Wrong, Fail, Timeout:
				row[r.Probe]++
			}
			for _, s := range specs {
				reached = reached || row[s.Name] >= s.Fall
			}
			if v, why := tracker.Status(r.At); isDown(v) && !reached {
				t.Fatalf("%s (%s) though no probe failed its fall in a row", v, why)
			}
		}
	})
}

// A tracker that never marks a resource down would satisfy the previous property, so this tests the converse.
func TestPropertyFallFailuresCauseDown(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		specs := drawSpecs(t)
		tracker := NewTracker(specs, 0)
		for _, r := range drawResults(t, specs) {
			tracker = tracker.Add(r)
		}
		bad := rapid.SampledFrom(specs).Draw(t, "bad")
		now := t0.Add(time.Hour)
		for range 2 * bad.Fall { // An AJP probe next to a passing HTTP probe needs twice as many.
			tracker = tracker.Add(Result{Probe: bad.Name,
				Outcome: rapid.SampledFrom([]Outcome{Wrong, Fail, Timeout}).Draw(t, "failure"), At: now})
		}
		if v, why := tracker.Status(now); !isDown(v) {
			t.Fatalf("got %s (%s) after %d failures in a row of %s", v, why, 2*bad.Fall, bad.Name)
		}
	})
}

func TestPropertyTheOrderOfIndependentProbesDoesNotMatter(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		specs := drawSpecs(t)
		results := drawResults(t, specs)
		order := rapid.Permutation(specs).Draw(t, "order")
		a := NewTracker(specs, 20*time.Second).WithStart(t0)
		b := NewTracker(order, 20*time.Second).WithStart(t0)
		for _, r := range results {
			a = a.Add(r)
		}
		for _, s := range order { // Add the results probe by probe.
			for _, r := range results {
				if r.Probe == s.Name {
					b = b.Add(r)
				}
			}
		}
		now := t0.Add(time.Duration(rapid.IntRange(0, 60).Draw(t, "now")) * time.Second)
		va, whyA := a.Status(now)
		vb, whyB := b.Status(now)
		if va != vb || whyA != whyB {
			t.Fatalf("%s (%s) and %s (%s)", va, whyA, vb, whyB)
		}
	})
}

func TestPropertyHealthyDoesNotDependOnTheTime(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		specs := drawSpecs(t)
		tracker := NewTracker(specs, 20*time.Second)
		if rapid.Bool().Draw(t, "started") {
			tracker = tracker.WithStart(t0)
		}
		for _, r := range drawResults(t, specs) {
			tracker = tracker.Add(r)
		}
		first, _ := tracker.Status(t0)
		for _, after := range []time.Duration{10 * time.Second, time.Hour} {
			if v, why := tracker.Status(t0.Add(after)); (v == Healthy) != (first == Healthy) {
				t.Fatalf("after %v: %s (%s), at first %s", after, v, why, first)
			}
		}
	})
}

func TestPropertyStartingUntilFirstPass(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		specs := drawSpecs(t)
		tracker := NewTracker(specs, time.Hour).WithStart(t0)
		for _, r := range drawResults(t, specs) {
			if r.Outcome == Pass || r.Outcome == Warn {
				continue
			}
			tracker = tracker.Add(r)
			// Until the service itself has been checked, a probe of another host may end the start with
			// Unhealthy.
			asked := slices.ContainsFunc(tracker.probes, func(p probeState) bool { return p.lastFailed() && p.source != FromOtherHost })
			if v, why := tracker.Status(r.At); v != Starting && (asked || v != Unhealthy) {
				t.Fatalf("got %s (%s), want starting", v, why)
			}
		}
	})
}

func TestHangDeadline(t *testing.T) {
	const limit = 30 * time.Second
	web, ajp, gateway := testSpec("web", KindHTTP), testSpec("ajp", KindAJP), testSpec("gateway", KindPing)
	for name, c := range map[string]struct {
		story []string
		since time.Duration // start of the silence after t0; 0 means no deadline
		limit time.Duration
	}{
		"fall timeouts":              {[]string{"web pass timeout timeout timeout"}, 2 * time.Second, limit},
		"fewer than fall timeouts":   {[]string{"web pass timeout timeout"}, 0, 0},
		"any answer ends it":         {[]string{"web timeout timeout timeout wrong timeout"}, 5 * time.Second, limit},
		"the last response is wrong": {[]string{"web timeout timeout timeout wrong"}, 0, 0},
		"the probe that is silent longest": {[]string{"ajp timeout timeout timeout", "web timeout timeout timeout"},
			time.Second, limit},
		"a page that hangs beside AJP":       {[]string{"web timeout timeout timeout", "ajp pass"}, 4 * time.Second, limit},
		"AJP that hangs beside a wrong page": {[]string{"ajp timeout timeout timeout", "web wrong"}, 4 * time.Second, limit},
		"for as long as it answers": {[]string{"web timeout timeout timeout", "ajp pass pass pass pass pass"},
			8 * time.Second, limit},
		"a start that did not help": {[]string{"start", "web timeout timeout timeout", "start",
			"web timeout timeout timeout"}, 4 * time.Second, 2 * limit},
		"a start that helped": {[]string{"start", "web timeout timeout timeout", "start",
			"web pass timeout timeout timeout"}, 5 * time.Second, limit},
		"an earlier response does not postpone it": {[]string{"ajp pass", "web timeout timeout timeout"},
			2 * time.Second, limit},
		"a gateway is not the service": {[]string{"gateway timeout timeout timeout"}, 0, 0},
	} {
		f, _ := replay(NewTracker([]Spec{web, ajp, gateway}, 0), c.story...)
		want := time.Time{}
		if c.since > 0 {
			want = t0.Add(c.since + c.limit)
		}
		if got := f.HangDeadline(limit); !got.Equal(want) {
			t.Errorf("%s: until %v, want %v", name, got, want)
		}
	}
}

// The follow-up request distinguishes the two cases: an overloaded server is slow for that request too.
func TestSlowServiceIsNotBlocked(t *testing.T) {
	for late, blocked := range map[time.Duration]bool{time.Millisecond: true, 4 * time.Second: false} {
		f := NewTracker([]Spec{testSpec("web", KindHTTP)}, 0)
		for i := range 5 {
			at := t0.Add(time.Duration(i) * 5 * time.Second)
			f = f.Add(Result{Probe: "web", Outcome: Timeout, At: at, Latency: time.Second})
			f = f.Add(Result{Probe: "web", Outcome: Late, At: at, Latency: late})
		}
		if end := f.BlockedDeadline(time.Minute); end.IsZero() == blocked || blocked && !end.Equal(t0.Add(59*time.Second)) {
			t.Errorf("with another page after %v: until %v", late, end)
		}
	}
}

// A dependency on another machine neither gets the service killed nor counts as a response of the service.
func TestStatusWithRemoteProbe(t *testing.T) {
	type asked struct {
		kind    Kind
		remote  bool
		outcome Outcome
	}
	for name, c := range map[string]struct {
		probes []asked
		want   Status
		killed time.Duration // time within which the service is killed; 0 means never
	}{
		"the database is down":       {[]asked{{KindTCP, false, Pass}, {KindTCP, true, Fail}}, Unhealthy, 0},
		"the backend is silent":      {[]asked{{KindHTTP, false, Pass}, {KindHTTP, true, Timeout}}, Unhealthy, 0},
		"only the backend answers":   {[]asked{{KindHTTP, false, Fail}, {KindHTTP, true, Pass}}, Dead, time.Minute},
		"it is frozen, not the rest": {[]asked{{KindHTTP, false, Timeout}, {KindHTTP, true, Pass}}, Hung, time.Minute},
		"it runs on that machine":    {[]asked{{KindHTTP, true, Timeout}}, Hung, time.Minute},
		"it runs in a container":     {[]asked{{KindTCP, false, Pass}, {KindHTTP, true, Timeout}}, Hung, time.Minute},
		"one probe cannot be asked":  {[]asked{{KindHTTP, false, Skip}, {KindHTTP, true, Fail}}, Dead, time.Minute},
		"the database here is down":  {[]asked{{KindHTTP, false, Pass}, {KindTCP, false, Fail}}, Hung, 0},
		"one of its ports is closed": {[]asked{{KindHTTP, false, Fail}, {KindAJP, false, Pass}}, Hung, 6 * time.Minute},
	} {
		var specs []Spec
		for i, p := range c.probes {
			specs = append(specs, testSpec(fmt.Sprint(i), p.kind))
		}
		f, now := NewTracker(specs, 0), t0
		for end := t0.Add(cmp.Or(c.killed, time.Hour)); now.Before(end); now = now.Add(time.Second) {
			for i, p := range c.probes {
				f = f.Add(Result{Probe: fmt.Sprint(i), Outcome: p.outcome, Remote: p.remote, At: now})
			}
		}
		due := func(end time.Time) bool { return !end.IsZero() && end.Before(now) }
		killed := due(f.HangDeadline(30*time.Second)) || due(f.BlockedDeadline(5*time.Minute))
		if v, why := f.Status(now); v != c.want || killed != (c.killed > 0) {
			t.Errorf("%s: %s (%s), killed: %v", name, v, why, killed)
		}
	}
}

// A start waits for the service, but not for its database.
func TestStartWithRemoteProbe(t *testing.T) {
	for name, c := range map[string]struct {
		web, db []Outcome
		want    Status
	}{
		"the database is down":           {[]Outcome{Pass}, []Outcome{Fail, Fail, Fail}, Unhealthy},
		"it has not been decided yet":    {[]Outcome{Pass}, []Outcome{Fail}, Starting},
		"the service is not up either":   {[]Outcome{Fail}, []Outcome{Fail, Fail, Fail}, Starting},
		"only the database is up":        {[]Outcome{Fail}, []Outcome{Pass}, Starting},
		"it goes down during the start":  {[]Outcome{Fail}, []Outcome{Pass, Fail, Fail, Fail}, Starting},
		"it comes back during the start": {[]Outcome{Pass}, []Outcome{Fail, Fail, Fail, Pass}, Healthy},
	} {
		f := NewTracker([]Spec{testSpec("web", KindHTTP), testSpec("db", KindTCP)}, time.Minute).WithStart(t0)
		for _, o := range c.web {
			f = f.Add(Result{Probe: "web", Outcome: o, At: t0})
		}
		for _, o := range c.db {
			f = f.Add(Result{Probe: "db", Outcome: o, Remote: true, At: t0})
		}
		if v, why := f.Status(t0); v != c.want || f.HasComeUp() != (c.web[0] == Pass) {
			t.Errorf("%s: %s (%s), ready: %v", name, v, why, f.HasComeUp())
		}
	}
}

// The VIP waits for the start, so the grace period only grows if the service may have been killed for being
// slow.
func TestGraceGrowsOnlyAfterSlowStart(t *testing.T) {
	for name, c := range map[string]struct {
		story    string
		unproven bool
		want     time.Duration
	}{
		"only its process is there": {"web fail fail fail", false, 2 * time.Minute},
		"it answered at first":      {"web wrong fail fail fail", false, 2 * time.Minute},
		"it answered for long":      {"web " + strings.Repeat("wrong ", 70) + "fail fail fail", false, time.Minute},
		"the probe may be wrong":    {"web fail fail fail", true, time.Minute},
	} {
		f := NewTracker([]Spec{testSpec("web", KindHTTP), testSpec("proc", KindProcess)}, time.Minute)
		f, _ = replay(f.WithUnproven(func(string) bool { return c.unproven }), "start", "proc pass", c.story)
		again := t0.Add(time.Hour)
		if got := f.WithStart(again).GraceDeadline().Sub(again); got != c.want {
			t.Errorf("%s: the second start has %v", name, got)
		}
	}
}

func TestIsDownWithErrors(t *testing.T) {
	for script, want := range map[string]bool{
		"web pass wrong wrong wrong":       true,
		"web pass wrong":                   false,
		"web pass timeout timeout timeout": false,
		"web timeout timeout timeout":      true, // The probe is unproven.
	} {
		f, _ := replay(NewTracker([]Spec{testSpec("web", KindHTTP)}, time.Minute).WithUnproven(func(string) bool { return true }),
			"start", script)
		if got := f.IsDownWithErrors(); got != want {
			t.Errorf("%s: %v", script, got)
		}
	}
}

// A new probe may be misconfigured. It can move the group to a node where it passes, but must not get the
// service killed.
func TestUnprovenProbeDoesNotKillService(t *testing.T) {
	web, proc := testSpec("web", KindHTTP), testSpec("proc", KindProcess)
	for name, c := range map[string]struct {
		story []string
		want  Status
		why   string
	}{
		"refused ever since": {[]string{"start", "web fail fail fail"}, Unhealthy,
			`probe "web" has never passed since it was configured; check the probe's port and path: seen fail`},
		"silent ever since":        {[]string{"start", "web timeout timeout timeout"}, Unhealthy, "never passed"},
		"a wrong path is answered": {[]string{"start", "web wrong wrong wrong"}, Unhealthy, "never passed"},
		"one answer is late":       {[]string{"start", "web wrong wrong wrong timeout timeout"}, Unhealthy, "never passed"},
		"a wrong path is answered no more": {[]string{"start", "web wrong wrong wrong timeout timeout timeout"}, Hung,
			`probe "web" timed out 3 times in a row (threshold: 3); it received responses earlier`},
		"nor after a restart": {[]string{"start", "web wrong", "start", "web timeout timeout timeout"}, Hung,
			"received responses earlier"},
		"it answers again":          {[]string{"start", "web wrong timeout timeout timeout wrong"}, Unhealthy, "never passed"},
		"looks for another process": {[]string{"start", "proc fail fail fail"}, Unhealthy, "check the probe's settings"},
		"it was started again since": {[]string{"start", "web fail fail fail", "start", "web fail fail fail"},
			Unhealthy, "never passed"},
		"it passed once":             {[]string{"start", "web pass fail fail fail"}, Dead, "3 times in a row"},
		"it passed before the start": {[]string{"start", "web pass", "start", "web fail fail fail"}, Dead, "3 times in a row"},
	} {
		t.Run(name, func(t *testing.T) {
			f, now := replay(NewTracker([]Spec{web, proc}, time.Minute).WithUnproven(func(string) bool { return true }), c.story...)
			if got, why := f.Status(now.Add(time.Minute)); got != c.want || !strings.Contains(why, c.why) {
				t.Errorf("got %s (%s), want %s (%s)", got, why, c.want, c.why)
			}
			if silent := !f.HangDeadline(time.Minute).IsZero(); silent != (c.want != Unhealthy) {
				t.Errorf("it is killed for its silence: %v", silent)
			}
		})
	}
}

func TestFingerprint(t *testing.T) {
	a := Spec{Name: "web", Kind: KindHTTP, URL: "http://127.0.0.1:8080/", Timeout: time.Second, Fall: 3,
		Header: map[string]string{"a": "1", "b": "2"}}
	slower, other := a, a
	slower.Timeout, slower.Fall, other.URL = time.Minute, 5, "http://127.0.0.1:8081/"
	if a.Fingerprint() != slower.Fingerprint() || a.Fingerprint() == other.Fingerprint() {
		t.Errorf("%s, slower %s, another port %s", a.Fingerprint(), slower.Fingerprint(), other.Fingerprint())
	}
	// If an upgrade changed the fingerprint, the probe would count as unproven again.
	secrets := Spec{Kind: KindHTTP, URL: "http://probe:s3cret@{address}/?token=s3cret"}
	if got, want := secrets.Fingerprint(), "946659d81a8a8d74"; got != want {
		t.Errorf("the fingerprint is %s, former versions have %s: it depends on how secrets are shown", got, want)
	}
	if got, want := a.Fingerprint(), "b0c613f60bb87c5f"; got != want {
		t.Errorf("the fingerprint is %s, former versions have %s: a key that is not set must not count", got, want)
	}
}

// The JVM may pause during a long database outage. A restart would not help, because it would wait for the
// database.
func TestPauseIsToleratedAfterWrongResponses(t *testing.T) {
	for _, c := range []struct {
		then string
		want Status
	}{{" timeout", Unhealthy}, {" fail fail", Unhealthy}, {" timeout timeout timeout", Hung}, {" fail fail fail", Dead}} {
		f, now := replay(NewTracker([]Spec{testSpec("web", KindHTTP)}, 0), "web pass"+strings.Repeat(" wrong", 310)+c.then)
		if got, why := f.Status(now); got != c.want {
			t.Errorf("after%s: %s (%s), want %s", c.then, got, why, c.want)
		}
		if left := f.BlockedDeadline(5 * time.Minute).Sub(now); left < 4*time.Minute {
			t.Errorf("after%s it counts as blocked in %s", c.then, left)
		}
	}
}

// For example, a script fails while the port is closed, and hits a missing tool once the service responds.
func TestRepeatedSkipsDiscardFailures(t *testing.T) {
	for _, before := range []string{"web fail fail fail", "web pass timeout timeout timeout", "web wrong wrong wrong"} {
		f, now := replay(NewTracker([]Spec{testSpec("web", KindHTTP)}, 0), before+" skip skip")
		if got, _ := f.Status(now); got == Unknown {
			t.Errorf("%s: two skips have discarded the status", before)
		}
		f = f.Add(Result{Probe: "web", Outcome: Skip, Broken: true, At: now})
		got, why := f.Status(now)
		if got != Unknown || !f.HasNoWorkingProbe() || !f.HangDeadline(time.Second).IsZero() || !f.BlockedDeadline(time.Second).IsZero() {
			t.Errorf("%s: %s (%s), no working probe: %v", before, got, why, f.HasNoWorkingProbe())
		}
	}
}

// An open port does not refute the errors that a more thorough probe saw before it broke.
func TestStatusIsUnknownAfterDownProbeBreaks(t *testing.T) {
	f := NewTracker([]Spec{{Name: "page", Kind: KindHTTP, Fall: 2}, {Name: "port", Kind: KindTCP}}, 0)
	for i, step := range []struct {
		page Outcome
		want Status
	}{{Pass, Healthy}, {Wrong, Failing}, {Wrong, Unhealthy}, {Skip, Unhealthy}, {Skip, Unhealthy}, {Skip, Unknown},
		{Skip, Unknown}, {Pass, Healthy}, {Skip, Healthy}, {Skip, Healthy}, {Skip, Healthy}} {
		now := t0.Add(time.Duration(i) * time.Second)
		f = f.Add(Result{Probe: "page", Outcome: step.page, At: now}).Add(Result{Probe: "port", Outcome: Pass, At: now})
		if got, why := f.Status(now); got != step.want {
			t.Errorf("result %d, %s: %s, want %s: %s", i, step.page, got, step.want, why)
		}
	}
}

// The probe is checked every second here, as it is while another failing probe triggers it.
func TestFailureDelayAppliesToPausesButNotCrashes(t *testing.T) {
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
		for status := Failing; status == Failing && checks < 100; checks++ {
			r.At = r.At.Add(time.Second)
			f = f.Add(r)
			status, _ = f.Status(r.At)
		}
		if checks != c.want {
			t.Errorf("%s: unhealthy after %d checks, want %d", name, checks, c.want)
		}
	}
}
