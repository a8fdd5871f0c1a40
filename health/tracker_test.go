package health

import (
	"cmp"
	"fmt"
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
		later time.Duration // time between the last result and the call of verdict
		want  verdict
		why   string // substring of the reason
	}{
		{"unknown without probes", nil, nil, 0, unknown, "no probe"},
		{"unknown without results", []Spec{web}, nil, 0, unknown, `probe "web" has no result yet`},
		{"unknown with only skips", []Spec{web}, []string{"web skip skip skip skip"}, 0, unknown,
			"could not be run: seen skip"},
		{"a pass is healthy", []Spec{web}, []string{"web pass"}, 0, healthy, "all probes passed"},
		{"a skipped probe does not affect the others", []Spec{gateway, web}, []string{"web pass", "gateway skip"},
			0, healthy, `probe "gateway" could not be run`},
		{"unknown until the deciding probes have a result", []Spec{ajp, web}, []string{"ajp pass"}, 0, unknown, `probe "web" has no result`},
		{"one warning is healthy", []Spec{web}, []string{"web pass warn"}, 0, healthy, ""},
		{"lasting warnings impair", []Spec{web}, []string{"web warn warn warn"}, 0, warning, `probe "web" reports a warning: seen warn`},
		{"fewer than fall failures raise a doubt", []Spec{web}, []string{"web pass fail fail"}, 0, doubted,
			`probe "web" failed 2 times in a row (threshold: 3)`},
		{"fall refusals are dead", []Spec{web}, []string{"web pass fail fail fail"}, 0, dead, "3 times in a row"},
		{"fall timeouts are hung", []Spec{web}, []string{"web pass timeout timeout timeout"}, 0, hung, "timed out"},
		{"a pass between starts the count again", []Spec{web}, []string{"web fail fail pass fail fail"}, 0, doubted, ""},
		{"a warning between starts the count again", []Spec{web}, []string{"web fail fail warn fail fail"}, 0, doubted, ""},
		{"a skip does not reset the count", []Spec{web}, []string{"web fail skip fail skip fail"}, 0, dead, ""},
		{"skips do not count as failures", []Spec{web},
			[]string{"web pass fail skip skip"}, 0, doubted, ""},
		{"one pass is not enough when rise is two", []Spec{web}, []string{"web timeout timeout timeout pass"}, 0, recovering,
			"1 of 2 required checks passed"},
		{"healthy after rise passes", []Spec{web}, []string{"web timeout timeout timeout pass pass"}, 0, healthy, ""},
		{"rise counts from the last failure", []Spec{web}, []string{"web fail fail fail pass fail pass"}, 0, recovering, ""},
		{"a gone process is dead whatever else times out", []Spec{web, proc},
			[]string{"proc pass fail", "web timeout timeout timeout"}, 0, dead, `"proc" failed`},
		{"a missing process is not dead while the service responds", []Spec{web, proc}, []string{"web pass", "proc pass fail fail"},
			0, partial, `"proc" failed`},
		{"a missing process is not dead before the service is checked", []Spec{web, proc}, []string{"proc fail"}, 0, unknown, `"proc" failed`},
		{"a missing process is not dead while the balancer responds", []Spec{testSpec("jk", KindBalancer), proc}, []string{"jk pass", "proc pass fail"},
			0, partial, `"proc" failed`},
		{"a missing process is dead once the service refuses", []Spec{web, proc},
			[]string{"web pass", "proc pass fail", "web fail"}, 0, dead, `"proc" failed`},
		{"a living process with a silent service is hung", []Spec{web, proc},
			[]string{"web pass timeout timeout timeout", "proc pass"}, 0, hung, `probe "web" timed out`},
		{"refusal beside silence is hung, for it needs a kill", []Spec{web, tcp},
			[]string{"web timeout timeout timeout", "tcp fail fail fail"}, 0, hung, `"tcp" failed`},
		{"mixed failures that end in silence are hung when another answers", []Spec{web, tcp},
			[]string{"web fail timeout timeout", "tcp pass"}, 0, hung, ""},
		{"mixed failures that end in silence are hung", []Spec{web}, []string{"web fail timeout timeout"}, 0, hung, ""},
		{"mixed failures that end in a refusal are dead", []Spec{web}, []string{"web timeout timeout fail"}, 0, dead, ""},
		{"a refusal beside an open port is failing", []Spec{web, tcp},
			[]string{"web fail fail fail", "tcp pass"}, 0, failing, ""},
		{"wrong responses are failing", []Spec{web}, []string{"web pass wrong wrong wrong"}, 0, failing, `probe "web" failed: seen wrong`},
		{"a wrong response after timeouts is failing", []Spec{web}, []string{"web timeout timeout wrong"}, 0, failing, ""},
		{"silence after a wrong response is hung", []Spec{web, ajp},
			[]string{"web wrong wrong wrong", "ajp timeout timeout timeout"}, 0, hung, ""},
		{"an unreachable gateway impairs", []Spec{web, gateway}, []string{"web pass", "gateway fail fail fail"}, 0,
			partial, `"gateway" failed`},
		{"a failed script is no hang", []Spec{testSpec("own", KindScript)}, []string{"own fail fail fail"}, 0, failing, ""},

		{"a start is starting before any result", []Spec{web}, []string{"start"}, 0, starting, "30s left"},
		{"failures during the start are starting", []Spec{web}, []string{"start", "web fail fail fail fail timeout"}, 0,
			starting, `probe "web" has not passed yet`},
		{"failures count after the grace period", []Spec{web}, []string{"start", "web fail fail fail fail"},
			30 * time.Second, dead, ""},
		{"few failures after the grace period prove nothing", []Spec{web}, []string{"start", "web fail fail"},
			30 * time.Second, unknown, ""},
		{"the first pass ends the start though rise is two", []Spec{web},
			[]string{"start", "web fail fail fail fail pass"}, 0, healthy, ""},
		{"the start lasts until each probe passed", []Spec{web, proc}, []string{"start", "proc pass", "web fail fail fail"},
			0, starting, `probe "web" has not passed yet`},
		{"a process that dies within the grace is dead at once", []Spec{web, proc}, []string{"start", "proc pass fail"}, 0,
			dead, `"proc" failed`},
		{"a service that passed and then hangs is hung within the grace", []Spec{web},
			[]string{"start", "web pass timeout timeout timeout"}, 0, hung, ""},
		{"a start forgets the past", []Spec{web}, []string{"web fail fail fail", "start", "web pass"}, 0, healthy, ""},
		{"a start does not wait for a probe that cannot be asked", []Spec{web, gateway},
			[]string{"start", "gateway skip", "web pass"}, 0, healthy, ""},
		{"a start in which nothing can be asked is starting", []Spec{web}, []string{"start", "web skip"}, 0, starting, ""},
		{"repeated skips during the start are starting", []Spec{web}, []string{"start", "web skip skip skip skip"}, 0,
			starting, ""},
		{"skips after the grace period are unknown", []Spec{web}, []string{"start", "web skip"}, 40 * time.Second, unknown, ""},

		{"silent AJP beside responding HTTP impairs", []Spec{ajp, web},
			[]string{"ajp pass timeout timeout timeout", "web pass"}, 0, partial, `probe "ajp" timed out 3 times in a row`},
		{"however long AJP is silent", []Spec{ajp, web},
			[]string{"ajp pass timeout timeout timeout timeout timeout timeout", "web pass"}, 0, partial, "6 times in a row"},
		{"silent AJP beside silent HTTP is hung at its fall", []Spec{ajp, web},
			[]string{"web pass", "ajp timeout timeout timeout", "web timeout"}, 0, hung, ""},
		{"an old HTTP response does not excuse silent AJP", []Spec{ajp, web}, []string{"web pass", "ajp timeout timeout timeout"}, 0,
			hung, "3 times in a row"},
		{"silent AJP alone is hung at its fall", []Spec{ajp}, []string{"ajp timeout timeout timeout"}, 0, hung, ""},
		{"refused AJP beside responding HTTP impairs", []Spec{ajp, web},
			[]string{"ajp fail fail fail", "web pass"}, 0, partial, ""},
		{"one response ends a hang, but not the alert", []Spec{ajp, web},
			[]string{"web pass", "ajp timeout timeout timeout timeout timeout timeout pass timeout"}, 0, partial, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			f, now := replay(NewTracker(tt.specs, 30*time.Second), tt.story...)
			got, why := f.verdict(now.Add(tt.later))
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
	if got, why := f.Add(old).verdict(t0.Add(time.Second)); got != starting {
		t.Errorf("a pass of the old process: got %s (%s), want starting", got, why)
	}
	old.Latency = time.Second
	if got, why := f.Add(old).verdict(t0.Add(time.Second)); got != healthy {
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
	f, now := replay(NewTracker([]Spec{testSpec("web", KindHTTP)}, 0), "web pass fail fail")
	_ = f.Add(Result{Probe: "web", Outcome: Fail, At: now})
	if got, why := f.verdict(now); got != doubted {
		t.Errorf("got %s (%s), want the old verdict", got, why)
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

func isDown(v verdict) bool {
	return v == failing || v == hung || v == dead || v == partial || v == recovering
}

func TestPropertyAFewSkipsChangeNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		specs := drawSpecs(t)
		with, without := NewTracker(specs, 0), NewTracker(specs, 0)
		skips := map[string]int{} // consecutive skips by probe
		for _, s := range specs { // A probe that has never run does not decide.
			pass := Result{Probe: s.Name, Outcome: Pass, At: t0}
			with, without = with.Add(pass), without.Add(pass)
		}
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
		a, whyA := with.verdict(now)
		b, whyB := without.verdict(now)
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
			if v, why := tracker.verdict(r.At); isDown(v) && !reached {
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
		for _, s := range specs { // A probe without a result would make the state unknown.
			tracker = tracker.Add(Result{Probe: s.Name, Outcome: Pass, At: now})
		}
		for range bad.Fall {
			tracker = tracker.Add(Result{Probe: bad.Name,
				Outcome: rapid.SampledFrom([]Outcome{Wrong, Fail, Timeout}).Draw(t, "failure"), At: now})
		}
		if v, why := tracker.verdict(now); !isDown(v) {
			t.Fatalf("got %s (%s) after %d failures in a row of %s", v, why, bad.Fall, bad.Name)
		}
	})
}

func TestPropertyTheOrderOfIndependentProbesDoesNotMatter(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		specs := drawSpecs(t)
		results := drawResults(t, specs)
		order := rapid.Permutation(specs).Draw(t, "order")
		// Only the end of a start that keeps failing depends on what the other probes have seen by then.
		a := NewTracker(specs, startErrorsTolerance).WithStart(t0)
		b := NewTracker(order, startErrorsTolerance).WithStart(t0)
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
		va, whyA := a.verdict(now)
		vb, whyB := b.verdict(now)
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
		first, _ := tracker.verdict(t0)
		// A start also waits for the probes that do not decide, but only until its grace period is over.
		if deciding := tracker.probes.deciding(); first == starting && len(deciding) > 0 &&
			deciding.all(func(p *probeState) bool { return p.passedSinceStart }) {
			return
		}
		for _, after := range []time.Duration{10 * time.Second, time.Hour} {
			if v, why := tracker.verdict(t0.Add(after)); (v == healthy) != (first == healthy) {
				t.Fatalf("after %v: %s (%s), at first %s", after, v, why, first)
			}
		}
	})
}

func TestPropertyStartingUntilFirstResponse(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		specs := drawSpecs(t)
		tracker := NewTracker(append(specs, testSpec("web", KindHTTP)), time.Hour).WithStart(t0)
		for _, r := range drawResults(t, append(specs, testSpec("web", KindHTTP))) {
			if r.Outcome != Timeout {
				r.Outcome = Fail
			}
			tracker = tracker.Add(r)
			if v, why := tracker.verdict(r.At); v != starting {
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
		"any answer ends it":         {[]string{"web timeout timeout timeout wrong timeout timeout timeout"}, 5 * time.Second, limit},
		"the last response is wrong": {[]string{"web timeout timeout timeout wrong"}, 0, 0},
		"the probe that is silent longest": {[]string{"ajp timeout timeout timeout", "web timeout timeout timeout"},
			time.Second, limit},
		"a page that hangs beside AJP":       {[]string{"web timeout timeout timeout", "ajp pass"}, 0, 0},
		"AJP that hangs beside a wrong page": {[]string{"ajp timeout timeout timeout", "web wrong"}, 0, 0},
		"for as long as it answers": {[]string{"web timeout timeout timeout", "ajp pass pass pass pass pass timeout timeout timeout"},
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

// A dependency on another machine neither gets the service killed nor counts as a response of the service.
func TestStatusWithRemoteProbe(t *testing.T) {
	type asked struct {
		kind    Kind
		remote  bool
		outcome Outcome
	}
	for name, c := range map[string]struct {
		probes []asked
		want   verdict
		killed time.Duration // time within which the service is killed; 0 means never
	}{
		"the database is down":       {[]asked{{KindTCP, false, Pass}, {KindTCP, true, Fail}}, partial, 0},
		"the backend is silent":      {[]asked{{KindHTTP, false, Pass}, {KindHTTP, true, Timeout}}, partial, 0},
		"only the backend answers":   {[]asked{{KindHTTP, false, Fail}, {KindHTTP, true, Pass}}, dead, time.Minute},
		"it is frozen, not the rest": {[]asked{{KindHTTP, false, Timeout}, {KindHTTP, true, Pass}}, hung, time.Minute},
		"it runs on that machine":    {[]asked{{KindHTTP, true, Timeout}}, hung, time.Minute},
		"it runs in a container":     {[]asked{{KindTCP, false, Pass}, {KindHTTP, true, Timeout}}, hung, time.Minute},
		"one probe cannot be asked":  {[]asked{{KindHTTP, false, Skip}, {KindHTTP, true, Fail}}, dead, time.Minute},
		"the database here is down":  {[]asked{{KindHTTP, false, Pass}, {KindTCP, false, Fail}}, partial, 0},
		"one of its ports is closed": {[]asked{{KindHTTP, false, Fail}, {KindAJP, false, Pass}}, failing, 0},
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
		killed := due(f.HangDeadline(30 * time.Second))
		if v, why := f.verdict(now); v != c.want || killed != (c.killed > 0) {
			t.Errorf("%s: %s (%s), killed: %v", name, v, why, killed)
		}
	}
}

// A start waits for the service, but not for its database.
func TestStartWithRemoteProbe(t *testing.T) {
	for name, c := range map[string]struct {
		web, db []Outcome
		want    verdict
	}{
		"the database is down":           {[]Outcome{Pass}, []Outcome{Fail, Fail, Fail}, partial},
		"it has not been decided yet":    {[]Outcome{Pass}, []Outcome{Fail}, starting},
		"the service is not up either":   {[]Outcome{Fail}, []Outcome{Fail, Fail, Fail}, starting},
		"only the database is up":        {[]Outcome{Fail}, []Outcome{Pass}, starting},
		"it goes down during the start":  {[]Outcome{Fail}, []Outcome{Pass, Fail, Fail, Fail}, starting},
		"it comes back during the start": {[]Outcome{Pass}, []Outcome{Fail, Fail, Fail, Pass}, healthy},
	} {
		f := NewTracker([]Spec{testSpec("web", KindHTTP), testSpec("db", KindTCP)}, time.Minute).WithStart(t0)
		for _, o := range c.web {
			f = f.Add(Result{Probe: "web", Outcome: o, At: t0})
		}
		for _, o := range c.db {
			f = f.Add(Result{Probe: "db", Outcome: o, Remote: true, At: t0})
		}
		if v, why := f.verdict(t0); v != c.want || f.HasComeUp() != (c.web[0] == Pass) {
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

// A new probe may be misconfigured. It must not get the service killed.
func TestUnprovenProbeDoesNotKillService(t *testing.T) {
	web, proc := testSpec("web", KindHTTP), testSpec("proc", KindProcess)
	for name, c := range map[string]struct {
		story []string
		want  verdict
		why   string
	}{
		"refused ever since": {[]string{"start", "web fail fail fail"}, unproven,
			`probe "web" has never passed since it was configured; check the probe's port and path: seen fail`},
		"silent ever since":        {[]string{"start", "web timeout timeout timeout"}, unproven, "never passed"},
		"a wrong path is answered": {[]string{"start", "web wrong wrong wrong"}, unproven, "never passed"},
		"one answer is late":       {[]string{"start", "web wrong wrong wrong timeout timeout"}, unproven, "never passed"},
		"a wrong path is answered no more": {[]string{"start", "web wrong wrong wrong timeout timeout timeout"}, hung,
			`probe "web" timed out; it received responses earlier`},
		"nor after a restart": {[]string{"start", "web wrong", "start", "web timeout timeout timeout"}, hung,
			"received responses earlier"},
		"it answers again":          {[]string{"start", "web wrong timeout timeout timeout wrong"}, unproven, "never passed"},
		"looks for another process": {[]string{"start", "proc fail fail fail"}, unproven, "check the probe's settings"},
		"it was started again since": {[]string{"start", "web fail fail fail", "start", "web fail fail fail"},
			unproven, "never passed"},
		"it passed once":             {[]string{"start", "web pass fail fail fail"}, dead, "3 times in a row"},
		"it passed before the start": {[]string{"start", "web pass", "start", "web fail fail fail"}, dead, "3 times in a row"},
	} {
		t.Run(name, func(t *testing.T) {
			f, now := replay(NewTracker([]Spec{web, proc}, time.Minute).WithUnproven(func(string) bool { return true }), c.story...)
			if got, why := f.verdict(now.Add(time.Minute)); got != c.want || !strings.Contains(why, c.why) {
				t.Errorf("got %s (%s), want %s (%s)", got, why, c.want, c.why)
			}
			if silent := !f.HangDeadline(time.Minute).IsZero(); silent != (c.want != unproven) {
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
		want verdict
	}{{" timeout", failing}, {" fail fail", failing}, {" timeout timeout timeout", hung}, {" fail fail fail", dead}} {
		f, now := replay(NewTracker([]Spec{testSpec("web", KindHTTP)}, 0), "web pass"+strings.Repeat(" wrong", 310)+c.then)
		if got, why := f.verdict(now); got != c.want {
			t.Errorf("after%s: %s (%s), want %s", c.then, got, why, c.want)
		}
	}
}

// For example, a script fails while the port is closed, and hits a missing tool once the service responds.
func TestRepeatedSkipsDiscardFailures(t *testing.T) {
	for _, before := range []string{"web fail fail fail", "web pass timeout timeout timeout", "web wrong wrong wrong"} {
		f, now := replay(NewTracker([]Spec{testSpec("web", KindHTTP)}, 0), before+" skip skip")
		if got, _ := f.verdict(now); got == unknown {
			t.Errorf("%s: two skips have discarded the status", before)
		}
		f = f.Add(Result{Probe: "web", Outcome: Skip, Broken: true, At: now})
		got, why := f.verdict(now)
		if got != unknown || !f.HasNoWorkingProbe() || !f.HangDeadline(time.Second).IsZero() {
			t.Errorf("%s: %s (%s), no working probe: %v", before, got, why, f.HasNoWorkingProbe())
		}
	}
}

// An open port does not refute the errors that a more thorough probe saw before it broke.
func TestStatusIsUnknownAfterDownProbeBreaks(t *testing.T) {
	f := NewTracker([]Spec{{Name: "page", Kind: KindHTTP, Fall: 2}, {Name: "port", Kind: KindTCP}}, 0)
	for i, step := range []struct {
		page Outcome
		want verdict
	}{{Pass, healthy}, {Wrong, doubted}, {Wrong, failing}, {Skip, failing}, {Skip, failing}, {Skip, unknown},
		{Skip, unknown}, {Pass, healthy}, {Skip, healthy}, {Skip, healthy}, {Skip, healthy}} {
		now := t0.Add(time.Duration(i) * time.Second)
		f = f.Add(Result{Probe: "page", Outcome: step.page, At: now}).Add(Result{Probe: "port", Outcome: Pass, At: now})
		if got, why := f.verdict(now); got != step.want {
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
		for status := doubted; status == doubted && checks < 100; checks++ {
			r.At = r.At.Add(time.Second)
			f = f.Add(r)
			status, _ = f.verdict(r.At)
		}
		if checks != c.want {
			t.Errorf("%s: unhealthy after %d checks, want %d", name, checks, c.want)
		}
	}
}
