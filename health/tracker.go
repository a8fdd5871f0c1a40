package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/backoff"
)

// Tracker combines the probe results of one resource into a health status. It is an immutable value and never
// reads a clock. DESIGN.md describes the rules. These invariants hold:
//
//   - A probe goes down only after Spec.Fall failures (Wrong, Fail, Timeout) with no success (Pass, Warn) in
//     between.
//   - A Skip changes no counter, but three consecutive skips discard the failures before them.
//   - A probe stays down until it has Spec.Rise consecutive successes, until its failures are discarded, or
//     until the resource is started again.
//   - The results of one probe never change the counters of another, so the order between probes does not
//     matter.
type Tracker struct {
	probes         []probeState  // sorted by name; copied before every change
	grace          time.Duration // initial grace period of a start
	startedAt      time.Time     // zero if the tracker has seen no start
	startCompleted bool          // previously configured probes have already seen the service come up
	slowStarts     int           // consecutive starts that exceeded the grace period
}

// NewTracker returns a Tracker without results. After a start, a probe that has not passed yet may fail for
// startGrace without consequences. A Fall or Rise below 1 counts as 1. The names of the probes must be
// unique.
func NewTracker(specs []Spec, startGrace time.Duration) Tracker {
	t := Tracker{grace: startGrace}
	for _, s := range specs {
		cfg := probeConfig{
			name:             s.Name,
			kind:             s.Kind,
			fall:             max(s.Fall, 1),
			rise:             max(s.Rise, 1),
			failureDelay:     s.FailureDelay,
			responseInterval: s.Interval + s.Timeout,
		}
		t.probes = append(t.probes, probeState{cfg: cfg, source: s.Source()})
	}
	slices.SortStableFunc(t.probes, func(a, b probeState) int { return cmp.Compare(a.cfg.name, b.cfg.name) })
	return t
}

// WithStart records that the resource was started at now. It discards all results and begins the grace
// period. Results of checks that began before now will be ignored, because they concern the previous process.
func (t Tracker) WithStart(now time.Time) Tracker {
	next := Tracker{grace: t.grace, startedAt: now, slowStarts: t.slowStarts}
	for _, p := range t.probes {
		next.probes = append(next.probes, p.afterStart())
	}
	graceExceeded := t.hasGracePeriod() && !now.Before(t.graceEnd())
	//safeguard:slow-start-killed-for-ever
	if t.HasComeUp() {
		next.slowStarts = 0
	} else if graceExceeded && !t.OnlyUnprovenProbesFail() {
		next.slowStarts++
	}
	return next
}

// hasGracePeriod reports whether a start with a grace period has been recorded. The period may be over.
func (t Tracker) hasGracePeriod() bool { return !t.startedAt.IsZero() && t.grace > 0 }

// maxGraceDoublings limits how often the grace period doubles.
const maxGraceDoublings = 3

// graceEnd returns the end of the grace period. The period doubles with each start that exceeded it.
// Otherwise a service that is merely slow would be killed during every start.
func (t Tracker) graceEnd() time.Time {
	return t.startedAt.Add(backoff.WithMaxDoublings(t.grace, maxGraceDoublings).Delay(t.slowStarts))
}

// HasComeUp reports whether the service has passed a probe since it was started, or has responded to one
// after the grace period. Probes of the process or of another host pass immediately, so they only count once
// the start waits for no other probe.
func (t Tracker) HasComeUp() bool {
	if t.startCompleted {
		return true
	}
	for _, p := range t.probes {
		sawService := p.passedSinceStart || p.lastResponseAt.After(t.graceEnd())
		if !sawService {
			continue
		}
		if p.exercisesService() || t.describeAwaitedProbes() == "" {
			return true
		}
	}
	return false
}

// WithStartCompleted ends the grace period. It is used when the probes are replaced after the previous ones
// had already seen the service come up.
func (t Tracker) WithStartCompleted() Tracker {
	t.startCompleted = true
	return t
}

// WithUnproven marks the probes that have not passed on any node since they were configured. Such a probe may
// be misconfigured. Until it passes, it never makes the resource Dead, and it makes the resource Hung only if
// the service used to respond to it.
func (t Tracker) WithUnproven(isUnproven func(probe string) bool) Tracker {
	t.probes = slices.Clone(t.probes)
	for i, p := range t.probes {
		t.probes[i].unproven = isUnproven(p.cfg.name)
	}
	return t
}

// GraceDeadline returns the time at which the status can leave Starting without a new result, or the zero
// time if there is none.
func (t Tracker) GraceDeadline() time.Time {
	awaitsProbe := slices.ContainsFunc(t.probes, func(p probeState) bool { return !p.passedSinceStart })
	if !t.hasGracePeriod() || t.startCompleted || !awaitsProbe {
		return time.Time{}
	}
	return t.graceEnd()
}

// StartedAt returns the time that was passed to WithStart, or the zero time if the start time is unknown.
func (t Tracker) StartedAt() time.Time { return t.startedAt }

// HasFailedSinceStart reports whether a probe is down and has not passed since the start. In that case only
// the grace period keeps the resource from being marked unhealthy.
func (t Tracker) HasFailedSinceStart() bool {
	return slices.ContainsFunc(t.probes, func(p probeState) bool { return !p.passedSinceStart && p.down })
}

func (t Tracker) inGrace(at time.Time) bool {
	return !t.startedAt.IsZero() && !t.startCompleted && at.Before(t.graceEnd())
}

// Add returns the tracker with r recorded. It ignores results of unknown probes and of checks that began
// before the start.
func (t Tracker) Add(r Result) Tracker {
	i := slices.IndexFunc(t.probes, func(p probeState) bool { return p.cfg.name == r.Probe })
	predatesStart := !t.startedAt.IsZero() && r.startedAt().Before(t.startedAt)
	if i < 0 || predatesStart {
		return t
	}
	t.probes = slices.Clone(t.probes)
	t.probes[i].record(r, t.inGrace(r.At))
	t.probes[i].broken = r.Broken && r.At.Sub(t.startedAt) >= brokenProbeDelay
	assignSources(t.probes)
	return t
}

// assignSources decides what the probes that connect to another machine are checking. If an equally thorough
// probe checks this machine, the other machine is taken to be a dependency, such as a database. Otherwise the
// service itself may be running there, for example in a container.
func assignSources(probes []probeState) {
	checkedLocally := map[Source]bool{}
	for _, p := range probes {
		source := p.cfg.kind.Type().Source
		if source.usesServicePort() && p.hasResult() && !p.remote {
			checkedLocally[source] = true
			checkedLocally[FromKernel] = true // Any request is at least as thorough as a bare connection.
		}
	}
	for i := range probes {
		p := &probes[i]
		p.source = p.cfg.kind.Type().Source
		if p.remote && checkedLocally[p.source] {
			p.source = FromOtherHost
		}
	}
}

// AwaitedProbes describes the probes that have not passed since the start. Unlike the reason of Status, the text has no
// countdown, so it can be recorded.
func (t Tracker) AwaitedProbes() string { return t.describeAwaitedProbes() }

// Status returns the health of the resource at now, and a one-line reason.
func (t Tracker) Status(now time.Time) (Status, string) {
	if len(t.probes) == 0 {
		return Unknown, "no probe is configured"
	}
	awaited := ""
	if t.inGrace(now) {
		awaited = t.describeAwaitedProbes()
	}
	starting := awaited != ""
	if status, reason := t.statusOfDownProbes(starting); status != "" {
		return status, reason
	}
	if starting {
		return Starting, fmt.Sprintf("%s; %v left to start", awaited, t.graceEnd().Sub(now).Round(time.Second))
	}
	if reason := t.describeWarnings(); reason != "" {
		if slices.ContainsFunc(t.probes, probeState.lastFailed) {
			return Failing, reason
		}
		return Degraded, reason
	}
	return t.statusWithoutFailures()
}

// brokenProbeDelay is how long after a start a check may be unable to run before it counts as broken. The
// check may depend on the start, for example if it runs inside the service's container.
const brokenProbeDelay = 10 * time.Second

// HasNoWorkingProbe reports whether there are no probes, or all of them are broken and have no result, for
// example because a script is missing. A start then relies on the operating system alone.
func (t Tracker) HasNoWorkingProbe() bool {
	return !slices.ContainsFunc(t.probes, func(p probeState) bool { return p.hasResult() || !p.broken })
}

// OnlyUnprovenProbesFail reports whether at least one probe is failing and every failing probe may be
// misconfigured.
func (t Tracker) OnlyUnprovenProbesFail() bool {
	anyFailing := false
	for _, p := range t.probes {
		if p.lastFailed() || p.down {
			if !p.mayBeMisconfigured() {
				return false
			}
			anyFailing = true
		}
	}
	return anyFailing
}

// IsDownWithErrors reports whether a probe is down and its last check failed for a reason other than
// slowness. The timeout of a probe that may be misconfigured also counts as an error.
func (t Tracker) IsDownWithErrors() bool {
	for _, p := range t.probes {
		if !p.down || !p.lastFailed() || t.isAJPPoolBusy(p) {
			continue
		}
		if p.last.Outcome != Timeout || p.mayBeMisconfigured() {
			return true
		}
	}
	return false
}

// AllProbesHavePassed reports whether this tracker has seen every probe pass since the start, apart from
// probes that cannot run. Only then can a few failures be considered transient: after an agent restart, they
// may be the latest of thousands.
func (t Tracker) AllProbesHavePassed() bool {
	for _, p := range t.probes {
		onlySkipped := p.lastSkipped() && !p.lastFailed()
		if !p.passedSinceStart && !onlySkipped {
			return false
		}
	}
	return true
}

// HasWrongResponse reports whether a probe that is known to work got a wrong response in its last check.
func (t Tracker) HasWrongResponse() bool {
	return slices.ContainsFunc(t.probes, func(p probeState) bool { return p.last.Outcome == Wrong && !p.mayBeMisconfigured() })
}

// RespondsWithErrors reports whether a probe of the service is down because of wrong responses. A probe that has never
// passed on any node does not count.
func (t Tracker) RespondsWithErrors() bool {
	return slices.ContainsFunc(t.probes, probeState.showsErrors)
}

// HasNeverWorked reports whether the service responds with errors to a probe that has not passed since the start, as
// after a failed deployment. It is false if the start is unknown.
func (t Tracker) HasNeverWorked() bool {
	if t.startedAt.IsZero() || t.startCompleted {
		return false
	}
	return slices.ContainsFunc(t.probes, func(p probeState) bool { return p.showsErrors() && !p.passedSinceStart })
}

// FailedProbes returns the proven probes whose latest check has failed: those that are down, and those that are not yet.
func (t Tracker) FailedProbes() (down, suspect []string) {
	for _, p := range t.probes {
		switch {
		case !p.lastFailed() || p.mayBeMisconfigured():
		case p.down:
			down = append(down, p.cfg.name)
		default:
			suspect = append(suspect, p.cfg.name)
		}
	}
	return down, suspect
}

// IsRecovering reports whether every probe that is down passed its last check, and only needs more successes
// to reach Spec.Rise.
func (t Tracker) IsRecovering() bool {
	return !slices.ContainsFunc(t.probes, func(p probeState) bool { return p.down && !p.lastPassed() })
}

// mayStillRespond reports whether a probe of the service or its port passed its last check, or has no result
// yet because the agent just started. A process that seems to be gone then counts as dead only after the next
// check of the service, because a PID file can be missing for other reasons.
func (t Tracker) mayStillRespond(starting bool) bool {
	return slices.ContainsFunc(t.probes, func(p probeState) bool {
		notCheckedYet := !p.hasResult() && !starting
		return p.source.usesServicePort() && (p.lastPassed() || notCheckedYet)
	})
}

// statusOfDownProbes returns the status and reason that follow from the probes that are down, or empty
// strings if none of them counts. The resource is Dead if its process is gone or it refuses every connection,
// Hung if it does not respond to some probe, and otherwise Unhealthy.
func (t Tracker) statusOfDownProbes(starting bool) (Status, string) {
	var gone, hung, refused, unhealthy []string
	for _, p := range t.probes {
		excusedByStart := starting && (!p.passedSinceStart || p.source == FromOtherHost)
		if !p.down || excusedByStart || t.isAJPPoolBusy(p) {
			continue
		}
		reason := p.describe()
		switch {
		case p.mayBeMisconfigured(), p.source == FromSystem && t.mayStillRespond(starting):
			unhealthy = append(unhealthy, reason)
		case p.source == FromSystem:
			gone = append(gone, reason)
		case p.isResponding() || p.source == FromOtherHost:
			unhealthy = append(unhealthy, reason)
		case p.last.Outcome == Fail && p.source != FromCommand:
			refused = append(refused, reason)
		default:
			hung = append(hung, reason)
		}
	}
	anyResponding := slices.ContainsFunc(t.probes, func(p probeState) bool { return !p.isIndirect() && p.isResponding() })
	refusesEverything := len(refused) > 0 && len(hung) == 0 && !anyResponding
	switch {
	case len(gone) > 0, refusesEverything:
		return Dead, joinReasons(gone, refused, hung, unhealthy)
	case len(hung)+len(refused) > 0:
		return Hung, joinReasons(hung, refused, unhealthy)
	case len(unhealthy) > 0:
		return Unhealthy, joinReasons(unhealthy)
	}
	return "", ""
}

// maxTimeoutDoublings limits how often the timeouts of HangDeadline and BlockedDeadline double.
const maxTimeoutDoublings = 7

// HangDeadline returns the time at which the service will have been unresponsive for limit, counted from the
// first unanswered check of a probe that is down. It returns the zero time if there is no such probe.
//
// The service may be waiting for a database, which a restart does not repair. Therefore each response to
// another probe postpones the deadline, and limit doubles with each restart that did not help.
func (t Tracker) HangDeadline(limit time.Duration) time.Time {
	timeout := backoff.WithMaxDoublings(limit, maxTimeoutDoublings)
	var deadline time.Time
	for _, p := range t.probes {
		if p.exercisesService() && p.isReliablyDown() && !p.silentSince.IsZero() {
			deadline = earlierDeadline(deadline, t.silentSince(p).Add(timeout.Delay(p.silentStarts)))
		}
	}
	return deadline
}

// BlockedDeadline returns the time at which a probe that is down will have timed out or been refused for
// limit, even if the service responds to other requests. The limit doubles with each restart that did not
// help. It returns the zero time if all probes get responses, or if the service is slow for all requests.
func (t Tracker) BlockedDeadline(limit time.Duration) time.Time {
	timeout := backoff.WithMaxDoublings(limit, maxTimeoutDoublings)
	var deadline time.Time
	for _, p := range t.probes {
		if p.isBlocked() {
			deadline = earlierDeadline(deadline, p.blockedSince.Add(timeout.Delay(p.blockedStarts)))
		}
	}
	return deadline
}

// earlierDeadline returns the earlier of two deadlines. A zero value of current means that there is none yet.
func earlierDeadline(current, candidate time.Time) time.Time {
	if current.IsZero() || candidate.Before(current) {
		return candidate
	}
	return current
}

// silentSince returns the time since which the whole service has been unresponsive. This is when probe p stopped
// getting responses, or, if another probe got one later, when that probe's next response is due. Only
// responses of the service itself count, because the kernel also accepts connections for a frozen process.
func (t Tracker) silentSince(p probeState) time.Time {
	since := p.silentSince
	for _, other := range t.probes {
		if other.source != FromService || !other.lastResponseAt.After(p.silentSince) {
			continue
		}
		if due := other.lastResponseAt.Add(other.cfg.responseInterval); due.After(since) {
			since = due
		}
	}
	return since
}

// isAJPPoolBusy reports whether the failures of p can be explained by an exhausted AJP thread pool. CPING
// then times out although Tomcat works, while HTTP responds from its own pool. This is tolerated up to twice
// Spec.Fall, provided that an HTTP probe has passed since the timeouts began.
func (t Tracker) isAJPPoolBusy(p probeState) bool {
	onlyTimeouts := p.timeouts == p.failures
	if p.cfg.kind != KindAJP || !onlyTimeouts || p.reachedDoubleFall {
		return false
	}
	return slices.ContainsFunc(t.probes, func(other probeState) bool {
		isHTTPOfService := other.cfg.kind == KindHTTP && !other.isIndirect()
		isHealthy := other.lastPassed() && !other.down
		return isHTTPOfService && isHealthy && other.last.At.After(p.silentSince)
	})
}

// describeAwaitedProbes describes the probes that the start is still waiting for, or returns "" if there are
// none.
//
// A start waits for every probe that has not passed yet, with two exceptions. It does not wait for a probe
// that cannot run, once another has passed or all are broken. It also does not wait for a probe of another
// host that is down, because the start has no effect on that host.
func (t Tracker) describeAwaitedProbes() string {
	var reasons, others []string
	decided := false
	for _, p := range t.probes {
		switch {
		case p.source == FromOtherHost && p.down:
			decided = true
			others = append(others, p.describe())
		case p.passedSinceStart:
			decided = true
		case !p.hasResult() && p.lastSkipped():
			others = append(others, p.describe())
		case p.unproven && p.down: // The probe may be misconfigured, or the service is not up yet.
			reasons = append(reasons, fmt.Sprintf("probe %q has not passed yet%s (if the service has finished "+
				"starting, check the probe's %s)",
				p.cfg.name, detailSuffix(p.last.Detail), p.cfg.kind.Type().SettingsHint))
		case p.lastFailed(): // Failures are expected during a start, so their count is left out.
			reasons = append(reasons, p.label()+" has not passed yet"+detailSuffix(p.last.Detail))
		default:
			reasons = append(reasons, p.describe())
		}
	}
	//safeguard:broken-probe-awaited
	if len(reasons) == 0 && (decided || t.HasNoWorkingProbe()) {
		return ""
	}
	return joinReasons(reasons, others)
}

// describeWarnings describes the probes that fail or warn, or returns "" if there are none.
func (t Tracker) describeWarnings() string {
	var reasons []string
	for _, p := range t.probes {
		toleratedAsBusy := p.down && t.isAJPPoolBusy(p)
		if p.lastFailed() || p.last.Outcome == Warn || toleratedAsBusy {
			reasons = append(reasons, p.describe())
		}
	}
	return joinReasons(reasons)
}

// statusWithoutFailures returns the status and reason when no probe is down, failing or warning.
func (t Tracker) statusWithoutFailures() (Status, string) {
	var withoutResult, skips []string
	passed := 0
	for _, p := range t.probes {
		if p.lastSkipped() {
			skips = append(skips, p.describe())
		}
		switch {
		case p.lastPassed() && p.skips < skipsUntilStale:
			passed++
		case !p.lastSkipped():
			withoutResult = append(withoutResult, p.describe())
		}
	}
	switch {
	case len(withoutResult) > 0:
		return Unknown, joinReasons(withoutResult, skips)
	case passed == 0, slices.ContainsFunc(t.probes, func(p probeState) bool { return p.downBeforeSkips }):
		return Unknown, joinReasons(skips)
	case passed == 1:
		return Healthy, joinReasons([]string{"1 probe passed"}, skips)
	}
	return Healthy, joinReasons([]string{fmt.Sprintf("%d probes passed", passed)}, skips)
}

func joinReasons(groups ...[]string) string { return strings.Join(slices.Concat(groups...), "; ") }
