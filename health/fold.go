package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/backoff"
)

// Tracker is the known health of one resource: a value, changed only by building a new one, without a clock. The
// rules are in DESIGN.md. Its invariants:
//
//  1. A Skip changes no count. But three in a row delete the failures before them.
//  2. A probe is condemned only by Fall failures (Wrong, Fail, Timeout) without a success (Pass, Warn) between them.
//  3. A condemned probe stays so until Rise successes without a failure between them, those skips, or Started.
//  4. The results of one probe do not change the counts of another; their order among each other does not matter.
type Tracker struct {
	probes         []probeState // sorted by name; never changed in place
	grace          time.Duration
	startedAt      time.Time // zero: not since this fold was created
	startCompleted bool      // that start has ended, as former probes have shown
	slowStarts     int       // consecutive starts for which the grace was too short
}

// NewTracker creates a Fold without results. A start may take startGrace before failures count; 0 means no grace. A Fall
// or Rise below 1 counts as 1. Names of probes must differ.
func NewTracker(specs []Spec, startGrace time.Duration) Tracker {
	f := Tracker{grace: startGrace}
	for _, s := range specs {
		f.probes = append(f.probes, probeState{probeConfig: probeConfig{name: s.Name, kind: s.Kind, source: s.Source(),
			fall: max(s.Fall, 1), rise: max(s.Rise, 1), responseInterval: s.Interval + s.Timeout, failureDelay: s.FailureDelay}})
	}
	slices.SortStableFunc(f.probes, func(a, b probeState) int { return cmp.Compare(a.name, b.name) })
	return f
}

// WithStart deletes the results so far: the resource was started at now, and its grace begins. Results of checks that
// began earlier are ignored from now on, because they concern the old process.
func (f Tracker) WithStart(now time.Time) Tracker {
	probes := make([]probeState, len(f.probes))
	for i, p := range f.probes {
		probes[i] = probeState{probeConfig: p.probeConfig, waiting: waiting{silentStarts: p.silentStarts},
			doubt: doubt{unproven: p.unproven, everResponded: p.everResponded}}
		if !p.passedSinceStart && !p.silentSince.IsZero() {
			probes[i].silentStarts++
		}
		if !p.passedSinceStart && !p.blockedSince.IsZero() {
			probes[i].blockedStarts = p.blockedStarts + 1
		}
	}
	next := Tracker{probes: probes, grace: f.grace, startedAt: now, slowStarts: f.slowStarts}
	//safeguard:slow-start-killed-for-ever
	if f.HasComeUp() {
		next.slowStarts = 0
	} else if !f.startedAt.IsZero() && f.grace > 0 && !now.Before(f.graceEnd()) && !f.OnlyUnprovenProbesFail() {
		next.slowStarts++
	}
	return next
}

// maxGraceDoublings bounds how often the grace doubles.
const maxGraceDoublings = 3

// graceEnd is when a start takes too long. The time doubles with each start that ended for that reason: the service may
// only be slow, and would otherwise be killed for ever.
func (f Tracker) graceEnd() time.Time {
	return f.startedAt.Add(backoff.WithMaxDoublings(f.grace, maxGraceDoublings).Delay(f.slowStarts))
}

// HasComeUp reports whether the service has come up since the start: it has passed a probe, or still answered one when its
// grace was over. A probe of its process or of another machine passes at once, so it counts only if no other is
// awaited.
func (f Tracker) HasComeUp() bool {
	return f.startCompleted || slices.ContainsFunc(f.probes, func(p probeState) bool {
		up := p.passedSinceStart || p.lastResponseAt.After(f.graceEnd())
		return up && (p.source != FromSystem && p.source != FromOtherHost || f.describeAwaitedProbes() == "")
	})
}

// WithStartCompleted ends the grace: probes that were configured before these have passed since the start.
func (f Tracker) WithStartCompleted() Tracker {
	f.startCompleted = true
	return f
}

// WithUnproven sets which probes have never passed since they were configured, on any node. The probes themselves may be
// wrong, so until they pass they never make the resource dead, and hung only if it answered them before.
func (f Tracker) WithUnproven(never func(probe string) bool) Tracker {
	f.probes = slices.Clone(f.probes)
	for i, p := range f.probes {
		f.probes[i].unproven = never(p.name)
	}
	return f
}

// GraceDeadline returns when the verdict may change from starting to another without a new result; zero when it cannot.
func (f Tracker) GraceDeadline() time.Time {
	waits := slices.ContainsFunc(f.probes, func(p probeState) bool { return !p.passedSinceStart })
	if f.startedAt.IsZero() || f.startCompleted || f.grace <= 0 || !waits {
		return time.Time{}
	}
	return f.graceEnd()
}

// StartedAt returns when the resource was started, as passed to Started; zero: not known.
func (f Tracker) StartedAt() time.Time { return f.startedAt }

// HasFailedSinceStart reports that a probe has not passed since the start and has failed so often that only the grace prevents a
// verdict.
func (f Tracker) HasFailedSinceStart() bool {
	return slices.ContainsFunc(f.probes, func(p probeState) bool { return !p.passedSinceStart && p.down })
}

func (f Tracker) inGrace(at time.Time) bool {
	return !f.startedAt.IsZero() && !f.startCompleted && at.Before(f.graceEnd())
}

// Add adds one result. Results of unknown probes, and of checks that began before the start, change nothing.
func (f Tracker) Add(r Result) Tracker {
	i := slices.IndexFunc(f.probes, func(p probeState) bool { return p.name == r.Probe })
	if i < 0 || !f.startedAt.IsZero() && r.At.Add(-r.Latency).Before(f.startedAt) {
		return f
	}
	f.probes = slices.Clone(f.probes)
	f.probes[i] = f.probes[i].add(r, f.inGrace(r.At))
	f.probes[i].broken = r.Broken && r.At.Sub(f.startedAt) >= brokenProbeDelay
	assignSources(f.probes)
	return f
}

// assignSources says who answers the probes that connect. One that asks another machine asks what the service needs, such
// as its database, if a probe that sees as much has asked this machine. Otherwise the service may be there, as in a
// container.
func assignSources(probes []probeState) {
	here := map[Source]bool{}
	for _, p := range probes {
		if by := p.kind.Type().Source; (by == FromService || by == FromKernel) && !p.remote && p.last.Outcome != "" {
			here[FromKernel], here[by] = true, true
		}
	}
	for i := range probes {
		p := &probes[i]
		if p.source = p.kind.Type().Source; p.remote && here[p.source] {
			p.source = FromOtherHost
		}
	}
}

// Parts of the reason that Verdict gives. Other packages look for them in the reports of nodes, which may have another
// version: do not change the words.
const (
	// NeverPassed follows the name of a probe that may be wrong itself.
	NeverPassed = " has never passed since it was configured"
	// LeftToStart follows the time that a service still has to start.
	LeftToStart = " left to start"
)

// Status returns the combined result of all probes at now, with the reason on one line.
func (f Tracker) Status(now time.Time) (Status, string) {
	if len(f.probes) == 0 {
		return Unknown, "no probe is configured"
	}
	awaited := ""
	if f.inGrace(now) {
		awaited = f.describeAwaitedProbes()
	}
	if v, why := f.statusOfDownProbes(awaited != ""); v != "" {
		return v, why
	}
	if awaited != "" {
		return Starting, fmt.Sprintf("%s; %v%s", awaited, f.graceEnd().Sub(now).Round(time.Second), LeftToStart)
	}
	if why := f.describeWarnings(); why != "" {
		if slices.ContainsFunc(f.probes, probeState.lastFailed) {
			return Failing, why
		}
		return Degraded, why
	}
	return f.statusWithoutFailures()
}

// brokenProbeDelay is how long after a start a check may be unable to run because of that start, as one in a container.
const brokenProbeDelay = 10 * time.Second

// HasNoWorkingProbe reports that there is no probe, or that each has been broken since the start, as without its script. Then only
// the operating system knows about the service, and a start waits for no probe until one can be asked again.
func (f Tracker) HasNoWorkingProbe() bool {
	return !slices.ContainsFunc(f.probes, func(p probeState) bool { return p.last.Outcome != "" || !p.broken })
}

// OnlyUnprovenProbesFail reports that probes fail, and that each of them may be wrong itself: it has never passed.
func (f Tracker) OnlyUnprovenProbesFail() bool {
	doubted := false
	for _, p := range f.probes {
		if p.lastFailed() || p.down {
			if !p.mayBeMisconfigured() {
				return false
			}
			doubted = true
		}
	}
	return doubted
}

// IsDownWithErrors reports that a probe condemns the resource for a wrong answer, and not only for a late one.
func (f Tracker) IsDownWithErrors() bool {
	return slices.ContainsFunc(f.probes, func(p probeState) bool {
		return p.down && !f.isAJPPoolBusy(p) && p.lastFailed() && (p.last.Outcome != Timeout || p.mayBeMisconfigured())
	})
}

// AllProbesHavePassed reports that each probe that can be asked has passed since the start, as far as this Fold has seen. Only
// then are a few failures a slip. After a restart of the agent they may be the newest of thousands.
func (f Tracker) AllProbesHavePassed() bool {
	return !slices.ContainsFunc(f.probes, func(p probeState) bool { return !p.passedSinceStart && !(p.lastSkipped() && !p.lastFailed()) })
}

// HasWrongResponse reports that the service answered a probe the last time, but not as wanted, and that the probe is known to work.
func (f Tracker) HasWrongResponse() bool {
	return slices.ContainsFunc(f.probes, func(p probeState) bool { return p.last.Outcome == Wrong && !p.mayBeMisconfigured() })
}

// IsRecovering reports that each probe that condemns the resource passed the last time: it only needs more successes to
// reach rise.
func (f Tracker) IsRecovering() bool {
	return !slices.ContainsFunc(f.probes, func(p probeState) bool { return p.down && !p.lastPassed() })
}

// responded reports that the service passed a probe the last time it was asked, or has not been asked yet, as after a
// start of the agent. Then a process that seems to be gone counts as dead only after the next check of the service: a
// pid file may be missing for other reasons.
func responded(probes []probeState, starting bool) bool {
	return slices.ContainsFunc(probes, func(p probeState) bool {
		return (p.source == FromService || p.source == FromKernel) &&
			(p.lastPassed() || p.last.Outcome == "" && !starting)
	})
}

// statusOfDownProbes returns the verdict of the probes that condemn the resource, with the reason, or nothing. Dead: the
// operating system reports it as gone, or it refuses every connection. Hung: it does not answer a probe. Unwell: it
// answers all of them, but not as wanted.
func (f Tracker) statusOfDownProbes(starting bool) (Status, string) {
	var gone, hung, refused, unwell []string
	for _, p := range f.probes {
		if !p.down || starting && (!p.passedSinceStart || p.source == FromOtherHost) || f.isAJPPoolBusy(p) {
			continue
		}
		why := p.describe()
		switch {
		case p.mayBeMisconfigured(), p.source == FromSystem && responded(f.probes, starting):
			unwell = append(unwell, why)
		case p.source == FromSystem:
			gone = append(gone, why)
		case p.isResponding() || p.source == FromOtherHost:
			unwell = append(unwell, why)
		case p.last.Outcome == Fail && p.source != FromCommand:
			refused = append(refused, why)
		default:
			hung = append(hung, why)
		}
	}
	answered := slices.ContainsFunc(f.probes, func(p probeState) bool { return !p.isIndirect() && p.isResponding() })
	switch {
	case len(gone) > 0, len(refused) > 0 && len(hung) == 0 && !answered:
		return Dead, joinReasons(gone, refused, hung, unwell)
	case len(hung)+len(refused) > 0:
		return Hung, joinReasons(hung, refused, unwell)
	case len(unwell) > 0:
		return Unhealthy, joinReasons(unwell)
	}
	return "", ""
}

// maxTimeoutDoublings bounds how often the time limit for a silent service doubles.
const maxTimeoutDoublings = 7

// HangDeadline returns when the service will have been silent for too long: limit after the first unanswered check of
// a probe that condemns it. Zero: each check is answered. Each answer to another probe delays that instant, because a
// hanging service may wait for a database, which a restart does not repair. For the same reason the limit doubles
// with each start that did not help.
func (f Tracker) HangDeadline(limit time.Duration) (end time.Time) {
	for _, p := range f.probes {
		if p.source == FromSystem || p.source == FromOtherHost || !p.down || p.mayBeMisconfigured() || p.silentSince.IsZero() {
			continue
		}
		until := f.silentSince(p).Add(backoff.WithMaxDoublings(limit, maxTimeoutDoublings).Delay(p.silentStarts))
		if end.IsZero() || until.Before(end) {
			end = until
		}
	}
	return end
}

// BlockedDeadline returns when a service will have kept a probe waiting or refused it for too long, whatever else it
// answers: limit after the probe last got an answer. The limit doubles with each start that did not help. Zero: each
// probe is answered, or everything is slow.
func (f Tracker) BlockedDeadline(limit time.Duration) (end time.Time) {
	for _, p := range f.probes {
		//safeguard:slow-is-blocked
		slow := p.isRespondingLate() && p.lateResponse.Latency >= p.last.Latency
		// What refuses a tcp probe may be a database on this machine.
		unanswered := p.last.Outcome == Timeout && !slow || p.last.Outcome == Fail && p.source == FromService
		if p.source == FromSystem || p.isIndirect() || !p.down || p.mayBeMisconfigured() || !unanswered {
			continue
		}
		if until := p.blockedSince.Add(backoff.WithMaxDoublings(limit, maxTimeoutDoublings).Delay(p.blockedStarts)); end.IsZero() || until.Before(end) {
			end = until
		}
	}
	return end
}

// silentSince returns when the silence of a probe began, or the time of the last answer to another probe since then.
// Only answers of the service itself count, because the kernel accepts connections for a frozen process too.
func (f Tracker) silentSince(p probeState) time.Time {
	last := p.silentSince
	for _, o := range f.probes {
		if until := o.lastResponseAt.Add(o.responseInterval); o.source == FromService && o.lastResponseAt.After(p.silentSince) &&
			until.After(last) {
			last = until
		}
	}
	return last
}

// isAJPPoolBusy is the special rule for Tomcat: when all AJP threads are busy, CPING times out although the server works,
// and HTTP answers on its own pool. While HTTP answers, AJP silence condemns only at twice its Fall. An answer from
// before the silence does not count.
func (f Tracker) isAJPPoolBusy(p probeState) bool {
	return p.kind == KindAJP && !p.reachedDoubleFall && p.timeouts == p.failures && slices.ContainsFunc(f.probes, func(o probeState) bool {
		return o.kind == KindHTTP && !o.isIndirect() && o.lastPassed() && !o.down && o.last.At.After(p.silentSince)
	})
}

// describeAwaitedProbes describes the probes that a start still waits for; empty: there are none. It waits for those that have not
// passed since the start. It does not wait for one that cannot be asked, once another has passed or all are broken, nor
// for a failed one of another machine: the start does not make that machine answer.
func (f Tracker) describeAwaitedProbes() string {
	var whys, others []string
	decided := false
	for _, p := range f.probes {
		switch {
		case p.source == FromOtherHost && p.down:
			decided, others = true, append(others, p.describe())
		case p.passedSinceStart:
			decided = true
		case p.last.Outcome == "" && p.lastSkipped():
			others = append(others, p.describe())
		case p.unproven && p.down: // it may be wrong itself, but a service that is starting refuses too
			whys = append(whys, fmt.Sprintf("%s does not pass yet%s (if the service has started: check the probe's %s)",
				p.name, detailSuffix(p.last.Detail), p.kind.Type().SettingsHint))
		case p.lastFailed(): // failures are expected now: a count would look like a verdict
			whys = append(whys, p.name+" does not pass yet"+detailSuffix(p.last.Detail))
		default:
			whys = append(whys, p.describe())
		}
	}
	//safeguard:broken-probe-awaited
	if len(whys) == 0 && (decided || f.HasNoWorkingProbe()) {
		return ""
	}
	return joinReasons(whys, others)
}

func (f Tracker) describeWarnings() string {
	var whys []string
	for _, p := range f.probes {
		if p.lastFailed() || p.last.Outcome == Warn || f.isAJPPoolBusy(p) && p.down {
			whys = append(whys, p.describe())
		}
	}
	return joinReasons(whys)
}

// statusWithoutFailures returns the verdict when no probe condemns the resource.
func (f Tracker) statusWithoutFailures() (Status, string) {
	var unasked, skips []string
	passed := 0
	for _, p := range f.probes {
		if p.lastSkipped() {
			skips = append(skips, p.describe())
		}
		switch {
		case p.lastPassed() && p.skips < skipsUntilStale:
			passed++
		case !p.lastSkipped():
			unasked = append(unasked, p.describe())
		}
	}
	switch {
	case len(unasked) > 0:
		return Unknown, joinReasons(unasked, skips)
	case passed == 0, slices.ContainsFunc(f.probes, func(p probeState) bool { return p.downBeforeSkips }):
		return Unknown, joinReasons(skips)
	case passed == 1:
		return Healthy, joinReasons([]string{"1 probe passes"}, skips)
	}
	return Healthy, joinReasons([]string{fmt.Sprintf("%d probes pass", passed)}, skips)
}

func joinReasons(groups ...[]string) string { return strings.Join(slices.Concat(groups...), "; ") }
