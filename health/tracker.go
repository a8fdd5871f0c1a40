package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/backoff"
)

// Tracker collects the probe results of one resource, from which Assess determines its state. It is an immutable value
// and never reads a clock. DESIGN.md describes the rules.
type Tracker struct {
	probes         probeList     // cloned before every change
	notDeployed    []string      // see WithFailedDeployments
	failedPorts    []int         // see WithFailedPorts
	silence        Silence       // see WithSilence
	backendsWork   bool          // see WithWorkingBackends
	graceUntil     time.Time     // see WithGraceUntil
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
	for i, application := range applicationsOf(specs) {
		t.probes = append(t.probes, &probeState{cfg: newProbeConfig(specs[i], application), source: specs[i].Source()})
	}
	slices.SortStableFunc(t.probes, func(a, b *probeState) int { return cmp.Compare(a.cfg.name, b.cfg.name) })
	return t
}

// WithStart records that the resource was started at now. It discards all results and begins the grace
// period. Results of checks that began before now will be ignored, because they concern the previous process.
func (t Tracker) WithStart(now time.Time) Tracker {
	next := Tracker{grace: t.grace, startedAt: now, slowStarts: t.slowStarts}
	for _, p := range t.probes {
		fresh := p.withoutResults()
		if !p.passedSinceStart && !p.silentSince.IsZero() {
			fresh.silentStarts++
		}
		next.probes = append(next.probes, fresh)
	}

	failing := t.probes.filter((*probeState).lastFailed)
	mayBeMisconfigured := len(failing) > 0 && failing.all(func(p *probeState) bool { return p.unproven })
	graceExceeded := t.hasGracePeriod() && !now.Before(t.graceEnd())
	//safeguard:slow-start-killed-for-ever
	if t.HasComeUp() {
		next.slowStarts = 0
	} else if graceExceeded && !mayBeMisconfigured {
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
	end := t.startedAt.Add(backoff.WithMaxDoublings(t.grace, maxGraceDoublings).Delay(t.slowStarts))
	if t.graceUntil.After(end) {
		return t.graceUntil
	}
	return end
}

// WithGraceUntil lets the grace period of the start last at least until a time.
func (t Tracker) WithGraceUntil(end time.Time) Tracker {
	t.graceUntil = end
	return t
}

// HasComeUp reports whether the service has passed a probe since it was started, or has kept responding
// to one. Probes of the process or of another host pass immediately, so they only count once
// the start waits for no other probe.
func (t Tracker) HasComeUp() bool {
	if t.startCompleted {
		return true
	}
	for _, p := range t.probes {
		sawService := p.isPastStart() || p.lastResponseAt.After(t.graceEnd())
		if !sawService {
			continue
		}
		if p.exercisesService() || !t.awaitsProbes() {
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
// be misconfigured. Until it passes, it does not decide.
func (t Tracker) WithUnproven(isUnproven func(probe string) bool) Tracker {
	t.probes = t.probes.clone()
	for i, p := range t.probes {
		t.probes[i].unproven = isUnproven(p.cfg.name)
	}
	return t
}

// WithFailedDeployments sets the web applications that the server reports as not deployed, by Tomcat's base file names
// without their versions.
func (t Tracker) WithFailedDeployments(names []string) Tracker {
	t.notDeployed = names
	return t
}

// WithFailedPorts sets the ports that the server reports it could not open. A start does not wait for them.
func (t Tracker) WithFailedPorts(ports []int) Tracker {
	t.failedPorts = ports
	return t
}

// Silence is what the caller knows about why a server does not respond in time.
type Silence int

const (
	SilenceIsHang  Silence = iota // Nothing shows that the server lives.
	SilenceIsWait                 // The server lives, and may continue by itself.
	SilenceIsQueue                // The server works through a queue of requests, so the probes may still pass late.
)

// WithSilence sets what a lack of responses means.
func (t Tracker) WithSilence(s Silence) Tracker {
	t.silence = s
	return t
}

// WithWorkingBackends sets whether the service is a proxy whose backends pass their own probes.
func (t Tracker) WithWorkingBackends(work bool) Tracker {
	t.backendsWork = work
	return t
}

// GraceDeadline returns the time at which the start can end without a new result, or the zero
// time if there is none.
func (t Tracker) GraceDeadline() time.Time {
	awaitsProbe := t.probes.any(func(p *probeState) bool { return !p.isPastStart() })
	if !t.hasGracePeriod() || t.startCompleted || !awaitsProbe {
		return time.Time{}
	}
	return t.graceEnd()
}

// StartedAt returns the time that was passed to WithStart, or the zero time if the start time is unknown.
func (t Tracker) StartedAt() time.Time { return t.startedAt }

func (t Tracker) inGrace(at time.Time) bool {
	return !t.startedAt.IsZero() && !t.startCompleted && at.Before(t.graceEnd())
}

// Add returns the tracker with r recorded. It ignores results of unknown probes and of checks that began
// before the start.
func (t Tracker) Add(r Result) Tracker {
	i := slices.IndexFunc(t.probes, func(p *probeState) bool { return p.cfg.name == r.Probe })
	predatesStart := !t.startedAt.IsZero() && r.startedAt().Before(t.startedAt)
	if i < 0 || predatesStart {
		return t
	}
	t.probes = t.probes.clone()
	t.probes[i].record(r, t.inGrace(r.At))
	if r.Outcome.Passed() {
		t.probes[i].refutesReport = t.isReportedAsNotDeployed(t.probes[i])
	}
	if r.Outcome.EndsCheck() {
		t.probes[i].broken = r.Broken && r.At.Sub(t.startedAt) >= brokenProbeDelay
	}
	assignSources(t.probes)
	if t.inGrace(r.At) && t.failsAlthoughServerIsUp(t.probes[i]) {
		t.probes[i].givenUp = true
	}
	return t
}

// assignSources decides what the probes that connect to another machine are checking. If an equally thorough
// probe checks this machine, the other machine is taken to be a dependency, such as a database. Otherwise the
// service itself may be running there, for example in a container.
func assignSources(probes probeList) {
	checkedLocally := map[Source]bool{}
	for _, p := range probes {
		source := p.cfg.kind.Type().Source
		if source.usesServicePort() && p.hasResult() && !p.remote {
			checkedLocally[source] = true
			checkedLocally[FromKernel] = true // Any request is at least as thorough as a bare connection.
		}
	}
	for _, p := range probes {
		p.source = p.cfg.kind.Type().Source
		if p.remote && checkedLocally[p.source] {
			p.source = FromOtherHost
		}
	}
}

// brokenProbeDelay is how long after a start a check may be unable to run before it counts as broken. The
// check may depend on the start, for example if it runs inside the service's container.
const brokenProbeDelay = 10 * time.Second

// HasNoWorkingProbe reports whether there are no probes, or all of them are broken and have no result, for
// example because a script is missing. A start then relies on the operating system alone.
func (t Tracker) HasNoWorkingProbe() bool {
	return !t.probes.any(func(p *probeState) bool { return p.hasResult() || !p.broken })
}

// startErrorsTolerance is how long a server that responds may fail a probe before its start counts as complete. Many
// applications respond with errors while they warm up.
const startErrorsTolerance = 8 * time.Second

// failsAlthoughServerIsUp reports whether it is pointless for a start to keep waiting for p.
func (t Tracker) failsAlthoughServerIsUp(p *probeState) bool {
	// Tomcat does not retry a failed connector. Its other ports must get the chance to show that it is alive.
	hasFailedPort := func(p *probeState) bool { return p.isFailed() && slices.Contains(t.failedPorts, p.cfg.port) }
	isSettled := func(p *probeState) bool { return !p.source.usesServicePort() || p.isPortOpen() || hasFailedPort(p) }
	if hasFailedPort(p) && t.probes.all(isSettled) {
		return true
	}

	// A server may open its management port long before the port of its application.
	isPortAwaited := p.checksApplication() && p.isTrusted() && p.source.usesServicePort() && !p.isPortOpen()
	if !p.isFailed() || isPortAwaited {
		return false
	}
	return t.probes.any(func(other *probeState) bool {
		responds := other.source == FromService && other.isPortOpen() && other.silentSince.IsZero()
		return responds && p.last.startedAt().After(other.respondsSince) && p.last.At.Sub(other.respondsSince) >= startErrorsTolerance
	})
}

// awaitsProbes reports whether a start is still incomplete. It does not wait for a probe that cannot run or only alerts,
// unless there is no other, nor for another host that is down.
func (t Tracker) awaitsProbes() bool {
	decided := false
	for _, p := range t.probes {
		switch {
		case p.isPastStart(), p.source == FromOtherHost && p.down:
			decided = true
		case p.canRun() && !p.cfg.alertOnly:
			return true
		}
	}
	//safeguard:broken-probe-awaited
	return !decided && !t.HasNoWorkingProbe()
}

// AwaitedProbes describes the probes that have not passed since the start. Unlike Assessment.Reason, the text has no
// countdown, so it can be recorded.
func (t Tracker) AwaitedProbes() string {
	var reasons []string
	for _, p := range t.probes {
		switch {
		case p.passedSinceStart:
		case p.unproven && p.down: // The probe may be misconfigured, or the service is not up yet.
			reasons = append(reasons, fmt.Sprintf("%s has not passed yet%s (if the service has finished starting, check the probe's %s)",
				p.label(), detailSuffix(p.last.Detail), p.cfg.kind.Type().SettingsHint))
		case p.lastFailed(): // Failures are expected during a start, so their count is left out.
			reasons = append(reasons, p.label()+" has not passed yet"+detailSuffix(p.last.Detail))
		default:
			reasons = append(reasons, p.describe())
		}
	}
	return strings.Join(reasons, "; ")
}

// maxTimeoutDoublings limits how often the limit of HangDeadline doubles.
const maxTimeoutDoublings = 7

// HangDeadline returns the time at which the server will have responded to nothing for limit, or the zero time if it is
// not silent. All its threads may be waiting for a database, so limit doubles with each restart that did not help.
func (t Tracker) HangDeadline(limit time.Duration) (deadline time.Time) {
	for _, p := range t.silentProbes(false) {
		since := p.silentSince
		for _, other := range t.probes {
			if other.source == FromService && other.lastResponseAt.After(since) {
				since = other.lastResponseAt
			}
		}
		due := since.Add(backoff.WithMaxDoublings(limit, maxTimeoutDoublings).Delay(p.silentStarts))
		if deadline.IsZero() || due.Before(deadline) {
			deadline = due
		}
	}
	return deadline
}

// LateSince returns since when a probe has had no prompt response, not even to a follow-up request, or the zero time.
// isWhole means that no other probe has had one either.
func (t Tracker) LateSince() (since time.Time, isWhole bool) {
	for _, p := range t.probes {
		if !p.lateSince.IsZero() && !p.cfg.alertOnly && (since.IsZero() || p.lateSince.Before(since)) {
			since = p.lateSince
		}
	}
	return since, !since.IsZero() && !t.probes.any(func(p *probeState) bool {
		return p.source == FromService && p.lateSince.IsZero() && p.promptAt.After(since)
	})
}
