package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/backoff"
)

// Fold is the known health of one resource: a value, changed only by building a new one, without a clock. The
// rules are in DESIGN.md. Its invariants:
//
//  1. A Skip changes no count. But three in a row delete the failures before them.
//  2. A probe is condemned only by Fall failures (Wrong, Fail, Timeout) without a success (Pass, Warn) between them.
//  3. A condemned probe stays so until Rise successes without a failure between them, those skips, or Started.
//  4. The results of one probe do not change the counts of another; their order among each other does not matter.
type Fold struct {
	probes  []standing // sorted by name; never changed in place
	grace   time.Duration
	started time.Time // zero: not since this fold was created
	served  bool      // that start has ended, as former probes have shown
	short   int       // consecutive starts for which the grace was too short
}

// NewFold creates a Fold without results. A start may take startGrace before failures count; 0 means no grace. A Fall
// or Rise below 1 counts as 1. Names of probes must differ.
func NewFold(specs []Spec, startGrace time.Duration) Fold {
	f := Fold{grace: startGrace}
	for _, s := range specs {
		f.probes = append(f.probes, standing{fixed: fixed{name: s.Name, kind: s.Kind, source: s.Source(),
			fall: max(s.Fall, 1), rise: max(s.Rise, 1), every: s.Interval + s.Timeout, delay: s.FailureDelay}})
	}
	slices.SortStableFunc(f.probes, func(a, b standing) int { return cmp.Compare(a.name, b.name) })
	return f
}

// Started deletes the results so far: the resource was started at now, and its grace begins. Results of checks that
// began earlier are ignored from now on, because they concern the old process.
func (f Fold) Started(now time.Time) Fold {
	probes := make([]standing, len(f.probes))
	for i, p := range f.probes {
		probes[i] = standing{fixed: p.fixed, waiting: waiting{vain: p.vain},
			doubt: doubt{untried: p.untried, reached: p.reached}}
		if !p.passed && !p.silence.IsZero() {
			probes[i].vain++
		}
		if !p.passed && !p.ill.IsZero() {
			probes[i].missed = p.missed + 1
		}
	}
	next := Fold{probes: probes, grace: f.grace, started: now, short: f.short}
	//safeguard:slow-start-killed-for-ever
	if f.Ready() {
		next.short = 0
	} else if !f.started.IsZero() && f.grace > 0 && !now.Before(f.graceEnd()) && !f.Doubted() {
		next.short++
	}
	return next
}

// longestShort bounds how often the grace doubles.
const longestShort = 3

// graceEnd is when a start takes too long. The time doubles with each start that ended for that reason: the service may
// only be slow, and would otherwise be killed for ever.
func (f Fold) graceEnd() time.Time {
	return f.started.Add(backoff.WithMaxDoublings(f.grace, longestShort).Delay(f.short))
}

// Ready reports whether the service has come up since the start: it has passed a probe, or still answered one when its
// grace was over. A probe of its process or of another machine passes at once, so it counts only if no other is
// awaited.
func (f Fold) Ready() bool {
	return f.served || slices.ContainsFunc(f.probes, func(p standing) bool {
		up := p.passed || p.heard.After(f.graceEnd())
		return up && (p.source != FromSystem && p.source != FromElsewhere || f.awaited() == "")
	})
}

// Served ends the grace: probes that were configured before these have passed since the start.
func (f Fold) Served() Fold {
	f.served = true
	return f
}

// Untried sets which probes have never passed since they were configured, on any node. The probes themselves may be
// wrong, so until they pass they never make the resource dead, and hung only if it answered them before.
func (f Fold) Untried(never func(probe string) bool) Fold {
	f.probes = slices.Clone(f.probes)
	for i, p := range f.probes {
		f.probes[i].untried = never(p.name)
	}
	return f
}

// GraceEnds returns when the verdict may change from starting to another without a new result; zero when it cannot.
func (f Fold) GraceEnds() time.Time {
	waits := slices.ContainsFunc(f.probes, func(p standing) bool { return !p.passed })
	if f.started.IsZero() || f.served || f.grace <= 0 || !waits {
		return time.Time{}
	}
	return f.graceEnd()
}

// Since returns when the resource was started, as passed to Started; zero: not known.
func (f Fold) Since() time.Time { return f.started }

// Refuses reports that a probe has not passed since the start and has failed so often that only the grace prevents a
// verdict.
func (f Fold) Refuses() bool {
	return slices.ContainsFunc(f.probes, func(p standing) bool { return !p.passed && p.condemned })
}

func (f Fold) inGrace(at time.Time) bool {
	return !f.started.IsZero() && !f.served && at.Before(f.graceEnd())
}

// Add adds one result. Results of unknown probes, and of checks that began before the start, change nothing.
func (f Fold) Add(r Result) Fold {
	i := slices.IndexFunc(f.probes, func(p standing) bool { return p.name == r.Probe })
	if i < 0 || !f.started.IsZero() && r.At.Add(-r.Latency).Before(f.started) {
		return f
	}
	f.probes = slices.Clone(f.probes)
	f.probes[i] = f.probes[i].add(r, f.inGrace(r.At))
	f.probes[i].broken = r.Broken && r.At.Sub(f.started) >= brokenAfter
	attribute(f.probes)
	return f
}

// attribute says who answers the probes that connect. One that asks another machine asks what the service needs, such
// as its database, if a probe that sees as much has asked this machine. Otherwise the service may be there, as in a
// container.
func attribute(probes []standing) {
	here := map[Source]bool{}
	for _, p := range probes {
		if by := p.kind.Type().Source; (by == FromService || by == FromKernel) && !p.remote && p.last.Outcome != "" {
			here[FromKernel], here[by] = true, true
		}
	}
	for i := range probes {
		p := &probes[i]
		if p.source = p.kind.Type().Source; p.remote && here[p.source] {
			p.source = FromElsewhere
		}
	}
}

// Parts of the reason that Verdict gives. Other packages look for them in the reports of nodes, which may have another
// version: do not change the words.
const (
	// NeverPassed follows the name of a probe that may be wrong itself.
	NeverPassed = " has never passed since it was configured"
	// Left follows the time that a service still has to start.
	Left = " left to start"
)

// Verdict returns the combined result of all probes at now, with the reason on one line.
func (f Fold) Verdict(now time.Time) (Verdict, string) {
	if len(f.probes) == 0 {
		return Unknown, "no probe is configured"
	}
	awaited := ""
	if f.inGrace(now) {
		awaited = f.awaited()
	}
	if v, why := f.condemned(awaited != ""); v != "" {
		return v, why
	}
	if awaited != "" {
		return Starting, fmt.Sprintf("%s; %v%s", awaited, f.graceEnd().Sub(now).Round(time.Second), Left)
	}
	if why := f.degraded(); why != "" {
		if slices.ContainsFunc(f.probes, standing.failing) {
			return Failing, why
		}
		return Degraded, why
	}
	return f.quiet()
}

// brokenAfter is how long after a start a check may be unable to run because of that start, as one in a container.
const brokenAfter = 10 * time.Second

// Blind reports that there is no probe, or that each has been broken since the start, as without its script. Then only
// the operating system knows about the service, and a start waits for no probe until one can be asked again.
func (f Fold) Blind() bool {
	return !slices.ContainsFunc(f.probes, func(p standing) bool { return p.last.Outcome != "" || !p.broken })
}

// Doubted reports that probes fail, and that each of them may be wrong itself: it has never passed.
func (f Fold) Doubted() bool {
	doubted := false
	for _, p := range f.probes {
		if p.failing() || p.condemned {
			if !p.doubtful() {
				return false
			}
			doubted = true
		}
	}
	return doubted
}

// AnswersWrongly reports that a probe condemns the resource for a wrong answer, and not only for a late one.
func (f Fold) AnswersWrongly() bool {
	return slices.ContainsFunc(f.probes, func(p standing) bool {
		return p.condemned && !f.busyAJP(p) && p.failing() && (p.last.Outcome != Timeout || p.doubtful())
	})
}

// Confirmed reports that each probe that can be asked has passed since the start, as far as this Fold has seen. Only
// then are a few failures a slip. After a restart of the agent they may be the newest of thousands.
func (f Fold) Confirmed() bool {
	return !slices.ContainsFunc(f.probes, func(p standing) bool { return !p.passed && !(p.skipped() && !p.failing()) })
}

// Errs reports that the service answered a probe the last time, but not as wanted, and that the probe is known to work.
func (f Fold) Errs() bool {
	return slices.ContainsFunc(f.probes, func(p standing) bool { return p.last.Outcome == Wrong && !p.doubtful() })
}

// Recovers reports that each probe that condemns the resource passed the last time: it only needs more successes to
// reach rise.
func (f Fold) Recovers() bool {
	return !slices.ContainsFunc(f.probes, func(p standing) bool { return p.condemned && !p.serves() })
}

// responded reports that the service passed a probe the last time it was asked, or has not been asked yet, as after a
// start of the agent. Then a process that seems to be gone counts as dead only after the next check of the service: a
// pid file may be missing for other reasons.
func responded(probes []standing, starting bool) bool {
	return slices.ContainsFunc(probes, func(p standing) bool {
		return (p.source == FromService || p.source == FromKernel) &&
			(p.serves() || p.last.Outcome == "" && !starting)
	})
}

// condemned returns the verdict of the probes that condemn the resource, with the reason, or nothing. Dead: the
// operating system reports it as gone, or it refuses every connection. Hung: it does not answer a probe. Unwell: it
// answers all of them, but not as wanted.
func (f Fold) condemned(starting bool) (Verdict, string) {
	var gone, hung, refused, unwell []string
	for _, p := range f.probes {
		if !p.condemned || starting && (!p.passed || p.source == FromElsewhere) || f.busyAJP(p) {
			continue
		}
		why := p.why()
		switch {
		case p.doubtful(), p.source == FromSystem && responded(f.probes, starting):
			unwell = append(unwell, why)
		case p.source == FromSystem:
			gone = append(gone, why)
		case p.answers() || p.source == FromElsewhere:
			unwell = append(unwell, why)
		case p.last.Outcome == Fail && p.source != FromCommand:
			refused = append(refused, why)
		default:
			hung = append(hung, why)
		}
	}
	answered := slices.ContainsFunc(f.probes, func(p standing) bool { return !p.aside() && p.answers() })
	switch {
	case len(gone) > 0, len(refused) > 0 && len(hung) == 0 && !answered:
		return Dead, join(gone, refused, hung, unwell)
	case len(hung)+len(refused) > 0:
		return Hung, join(hung, refused, unwell)
	case len(unwell) > 0:
		return Unwell, join(unwell)
	}
	return "", ""
}

// longestVain bounds how often the time limit for a silent service doubles.
const longestVain = 7

// SilentUntil returns when the service will have been silent for too long: limit after the first unanswered check of
// a probe that condemns it. Zero: each check is answered. Each answer to another probe delays that instant, because a
// hanging service may wait for a database, which a restart does not repair. For the same reason the limit doubles
// with each start that did not help.
func (f Fold) SilentUntil(limit time.Duration) (end time.Time) {
	for _, p := range f.probes {
		if p.source == FromSystem || p.source == FromElsewhere || !p.condemned || p.doubtful() || p.silence.IsZero() {
			continue
		}
		until := f.silentSince(p).Add(backoff.WithMaxDoublings(limit, longestVain).Delay(p.vain))
		if end.IsZero() || until.Before(end) {
			end = until
		}
	}
	return end
}

// BlockedUntil returns when a service will have kept a probe waiting or refused it for too long, whatever else it
// answers: limit after the probe last got an answer. The limit doubles with each start that did not help. Zero: each
// probe is answered, or everything is slow.
func (f Fold) BlockedUntil(limit time.Duration) (end time.Time) {
	for _, p := range f.probes {
		//safeguard:slow-is-blocked
		slow := p.late() && p.slow.Latency >= p.last.Latency
		// What refuses a tcp probe may be a database on this machine.
		unanswered := p.last.Outcome == Timeout && !slow || p.last.Outcome == Fail && p.source == FromService
		if p.source == FromSystem || p.aside() || !p.condemned || p.doubtful() || !unanswered {
			continue
		}
		if until := p.ill.Add(backoff.WithMaxDoublings(limit, longestVain).Delay(p.missed)); end.IsZero() || until.Before(end) {
			end = until
		}
	}
	return end
}

// silentSince returns when the silence of a probe began, or the time of the last answer to another probe since then.
// Only answers of the service itself count, because the kernel accepts connections for a frozen process too.
func (f Fold) silentSince(p standing) time.Time {
	last := p.silence
	for _, o := range f.probes {
		if until := o.heard.Add(o.every); o.source == FromService && o.heard.After(p.silence) &&
			until.After(last) {
			last = until
		}
	}
	return last
}

// busyAJP is the special rule for Tomcat: when all AJP threads are busy, CPING times out although the server works,
// and HTTP answers on its own pool. While HTTP answers, AJP silence condemns only at twice its Fall. An answer from
// before the silence does not count.
func (f Fold) busyAJP(p standing) bool {
	return p.kind == KindAJP && !p.twice && p.timeouts == p.fails && slices.ContainsFunc(f.probes, func(o standing) bool {
		return o.kind == KindHTTP && !o.aside() && o.serves() && !o.condemned && o.last.At.After(p.silence)
	})
}

// awaited describes the probes that a start still waits for; empty: there are none. It waits for those that have not
// passed since the start. It does not wait for one that cannot be asked, once another has passed or all are broken, nor
// for a failed one of another machine: the start does not make that machine answer.
func (f Fold) awaited() string {
	var whys, others []string
	decided := false
	for _, p := range f.probes {
		switch {
		case p.source == FromElsewhere && p.condemned:
			decided, others = true, append(others, p.why())
		case p.passed:
			decided = true
		case p.last.Outcome == "" && p.skipped():
			others = append(others, p.why())
		case p.untried && p.condemned: // it may be wrong itself, but a service that is starting refuses too
			whys = append(whys, fmt.Sprintf("%s does not pass yet%s (if the service has started: check the probe's %s)",
				p.name, detail(p.last.Detail), p.kind.Type().Target))
		case p.failing(): // failures are expected now: a count would look like a verdict
			whys = append(whys, p.name+" does not pass yet"+detail(p.last.Detail))
		default:
			whys = append(whys, p.why())
		}
	}
	//safeguard:broken-probe-awaited
	if len(whys) == 0 && (decided || f.Blind()) {
		return ""
	}
	return join(whys, others)
}

func (f Fold) degraded() string {
	var whys []string
	for _, p := range f.probes {
		if p.failing() || p.last.Outcome == Warn || f.busyAJP(p) && p.condemned {
			whys = append(whys, p.why())
		}
	}
	return join(whys)
}

// quiet returns the verdict when no probe condemns the resource.
func (f Fold) quiet() (Verdict, string) {
	var unasked, skips []string
	passed := 0
	for _, p := range f.probes {
		if p.skipped() {
			skips = append(skips, p.why())
		}
		switch {
		case p.serves() && p.skips < outdated:
			passed++
		case !p.skipped():
			unasked = append(unasked, p.why())
		}
	}
	switch {
	case len(unasked) > 0:
		return Unknown, join(unasked, skips)
	case passed == 0, slices.ContainsFunc(f.probes, func(p standing) bool { return p.suspects }):
		return Unknown, join(skips)
	case passed == 1:
		return Healthy, join([]string{"1 probe passes"}, skips)
	}
	return Healthy, join([]string{fmt.Sprintf("%d probes pass", passed)}, skips)
}

func join(groups ...[]string) string { return strings.Join(slices.Concat(groups...), "; ") }
