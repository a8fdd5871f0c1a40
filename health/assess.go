package health

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"hacluster/internal/core/cluster"
)

// Assessment is what the probes show about a running service. cluster.ResourceReport documents the fields of the same name.
type Assessment struct {
	Health  cluster.Health
	Symptom cluster.Symptom
	Doubt   cluster.Doubt
	Reason  string // one line

	FailedProbes, SuspectProbes []string

	// Serves means that at least one application is seen to work. If no probe decides, any response is enough.
	Serves bool
	// InDoubt means that the latest check of some probe has failed or is overdue, and that the probe is not down yet.
	InDoubt bool
	// HasAnswer means that one of FailedProbes gets a response within two minutes, correct or not.
	HasAnswer bool
}

// AllPass reports whether there is no sign of a problem.
func (a Assessment) AllPass() bool { return a.Health == cluster.HealthHealthy && !a.InDoubt }

// Assess determines the state of the service at now.
func (t Tracker) Assess(now time.Time) Assessment {
	if len(t.probes) == 0 {
		return Assessment{Health: cluster.HealthUnknown, Reason: "no probe is configured"}
	}
	deciding := t.probes.deciding()
	a := Assessment{
		FailedProbes:  deciding.filter((*probeState).isFailed).names(),
		SuspectProbes: deciding.filter((*probeState).isSuspect).names(),
		InDoubt:       t.probes.any((*probeState).isSuspect),
		HasAnswer: deciding.any(func(p *probeState) bool {
			return p.isFailed() && (p.answerAt(now) == answerCorrect || p.answerAt(now) == answerWrong)
		}),
	}
	conclude := func(health cluster.Health, symptom cluster.Symptom) Assessment {
		a.Health, a.Symptom, a.Reason = health, symptom, t.probes.describe()
		return a
	}
	starting := t.inGrace(now) && t.awaitsProbes()

	// The node kills a dead service, so nothing may indicate that it still serves somebody.
	if t.hasExited(starting) {
		return conclude(cluster.HealthDead, "")
	}
	silent := t.silentProbes(starting)
	switch {
	case len(silent) == 0:
	case silent.all((*probeState).isRefused) && !t.probes.any((*probeState).isPortOpen):
		return conclude(cluster.HealthDead, "")
	case t.silence == SilenceIsHang:
		return conclude(cluster.HealthDead, cluster.SymptomHung)
	case t.silence == SilenceIsWait && !t.isOnlySlow(deciding, now):
		return conclude(cluster.HealthFailing, cluster.SymptomErrors)
	}
	if t.isNothingDeployed(now) {
		return conclude(cluster.HealthDead, cluster.SymptomNotDeployed)
	}

	if starting {
		a.Health = cluster.HealthStarting
		a.Reason = fmt.Sprintf("%s; %v left to start", t.AwaitedProbes(), t.graceEnd().Sub(now).Round(time.Second))
		return a
	}

	// An application fails with any of its probes, because a login page that works proves nothing.
	allFail := len(deciding) > 0
	for _, p := range deciding {
		application := deciding.ofApplication(p.cfg.application)
		allFail = allFail && application.any((*probeState).isFailed)
		a.Serves = a.Serves || application.all((*probeState).isUp)
	}
	if len(deciding) == 0 {
		a.Serves = t.probes.any(func(p *probeState) bool { return p.isUp() || p.isPortOpen() })
	}
	if allFail && t.isOnlySlow(deciding, now) {
		a.Health, a.Symptom = cluster.HealthImpaired, cluster.SymptomSlow
		a.Reason = "requests queue for so long that the probes time out, but the service shows no sign of a hang"
		if a.HasAnswer {
			a.Reason = "the probes time out, but get the correct response if they wait longer"
		}
		return a
	}
	if allFail {
		a = conclude(cluster.HealthFailing, cluster.SymptomErrors)
		var passing *probeState
		if a.Doubt, passing = t.findDoubt(deciding); passing != nil {
			a.Reason = passing.label() + " passes, but " + a.Reason
		}
		return a
	}

	// An open port does not refute the errors that a more thorough probe saw before it broke.
	if t.probes.any(func(p *probeState) bool { return p.downBeforeSkips && p.isTrusted() }) {
		a.Serves = false
		return conclude(cluster.HealthUnknown, "")
	}

	// After an agent restart, the first failure that this tracker sees may be the latest of thousands.
	if len(a.FailedProbes) == 0 && deciding.any(func(p *probeState) bool { return !p.passedSinceStart }) {
		a.Serves = false
		return conclude(cluster.HealthUnknown, "")
	}

	switch failed := t.probes.filter((*probeState).isFailed); {
	case failed.any(func(p *probeState) bool { return !p.unproven }):
		return conclude(cluster.HealthImpaired, cluster.SymptomErrors)
	case len(failed) > 0:
		return conclude(cluster.HealthImpaired, cluster.SymptomUnproven)
	case t.probes.any(func(p *probeState) bool { return p.down }):
		return conclude(cluster.HealthImpaired, cluster.SymptomRecovering)
	case !t.probes.any((*probeState).isUp):
		a.Serves = false
		return conclude(cluster.HealthUnknown, "")
	}
	for _, p := range t.probes {
		if p.warning != "" && p.canRun() {
			return conclude(cluster.HealthImpaired, p.warning)
		}
	}
	return conclude(cluster.HealthHealthy, "")
}

// isOnlySlow reports whether the failed probes of some application get their correct responses late. In a queue that moves, the
// first response may still be on its way. A script has no late check, so it neither proves nor refutes anything.
func (t Tracker) isOnlySlow(deciding probeList, now time.Time) bool {
	failed := deciding.filter((*probeState).isFailed)
	mayPass := func(p *probeState) bool { return p.answerAt(now) == answerCorrect || p.answerAt(now) == answerAwaited }
	return failed.any(func(p *probeState) bool {
		hasEvidence := p.answerAt(now) == answerCorrect || t.silence == SilenceIsQueue
		return hasEvidence && failed.ofApplication(p.cfg.application).all(mayPass)
	})
}

// findDoubt returns why users may be served although all deciding applications fail their probes. For
// cluster.DoubtOtherPageWorks, it also returns the probe of that page.
func (t Tracker) findDoubt(deciding probeList) (cluster.Doubt, *probeState) {
	gets := func(codes ...int) func(*probeState) bool {
		return func(p *probeState) bool { return p.last.Outcome == Wrong && slices.Contains(codes, p.last.HTTPStatus) }
	}
	if deciding.hasApplicationFailingOnlyWith(gets(http.StatusUnauthorized, http.StatusForbidden)) {
		return cluster.DoubtLockedOut, nil
	}
	if t.backendsWork && deciding.filter((*probeState).isFailed).all(gets(http.StatusServiceUnavailable)) {
		return cluster.DoubtBackendWorks, nil
	}

	// Another page that passes says nothing in favor of a users' page that fails.
	isUsersPage := func(p *probeState) bool { return p.cfg.path != "" && !isHealthPage(p.cfg.path) }
	if deciding.filter((*probeState).isFailed).any(isUsersPage) {
		return "", nil
	}
	for _, p := range t.probes {
		works := p.isUp() && p.lastPassed() && p.last.HTTPStatus != http.StatusNotFound
		if works && isUsersPage(p) && len(deciding.ofApplication(p.cfg.application)) > 0 {
			return cluster.DoubtOtherPageWorks, p
		}
	}
	return "", nil
}

// IsLost reports whether an application that the server reports as not deployed is needed, and no probe shows that it works.
// A redirect or a request for a login may come from another application, so it shows nothing.
func (t Tracker) IsLost(application string) bool {
	own := t.probes.filter(func(p *probeState) bool { return p.cfg.requestsDeployment(application) && p.canRun() })
	onlyAlerts := len(own) > 0 && own.all(func(p *probeState) bool { return p.cfg.alertOnly })
	return !onlyAlerts && !own.any(func(p *probeState) bool {
		return !p.hasResult() || p.lastPassed() && p.last.HTTPStatus < http.StatusMultipleChoices
	})
}

// FailsOnlyElsewhere reports whether probes fail, and none of them requests a Tomcat application. The ROOT application gets all paths
// that belong to no other one, for which Tomcat responds with the status 404 without it.
func (t Tracker) FailsOnlyElsewhere(application string) bool {
	failed := t.probes.filter(func(p *probeState) bool { return p.isFailed() })
	return len(failed) > 0 && !failed.any(func(p *probeState) bool {
		lacksRoot := application == rootApplication && p.last.HTTPStatus == http.StatusNotFound
		return p.cfg.requestsDeployment(application) || p.cfg.path == "" || lacksRoot
	})
}

// UnconfirmedProbes returns cluster.ResourceReport.UnconfirmedProbes.
func (t Tracker) UnconfirmedProbes() []string {
	return t.probes.filter(func(p *probeState) bool { return !p.unproven && (!p.passedSinceStart || p.isFailed()) }).names()
}

// HaveAllPassed reports whether each of the named probes has passed at some time since the latest start.
func (t Tracker) HaveAllPassed(names []string) bool {
	return !t.probes.any(func(p *probeState) bool { return !p.passedSinceStart && slices.Contains(names, p.cfg.name) })
}

// deciding returns the probes whose failure can make the service failing. The probes that only show that the server
// lives stand in where no application is probed, and those of other hosts where the resource has no others at all.
func (l probeList) deciding() probeList {
	usable := l.filter(func(p *probeState) bool { return p.isTrusted() && p.canRun() })
	if applications := usable.filter((*probeState).checksApplication); len(applications) > 0 {
		return applications
	}
	isOwn := func(p *probeState) bool { return p.source != FromOtherHost }
	if l.any(isOwn) {
		return usable.filter(isOwn)
	}
	return usable
}

// hasExited reports whether the operating system misses the process. A PID file can be missing for other reasons, so
// the ports of the service must confirm that.
func (t Tracker) hasExited(starting bool) bool {
	isMissing := t.probes.any(func(p *probeState) bool {
		return p.source == FromSystem && p.isFailed() && p.isTrusted() && (p.isPastStart() || !starting)
	})
	return isMissing && !t.probes.any(func(p *probeState) bool {
		notCheckedYet := p.source.usesServicePort() && !p.hasResult() && !starting
		return notCheckedYet || p.source.usesServicePort() && p.last.Outcome.isResponse()
	})
}

// silentProbes returns the probes which show that the server responds to nothing.
func (t Tracker) silentProbes(starting bool) probeList {
	return t.probes.filter(func(p *probeState) bool {
		if !p.silent || !p.source.usesServicePort() || p.cfg.alertOnly || starting && !p.isPastStart() {
			return false
		}

		// A wrong port explains why a probe has never got a response. A wrong path causes a 404, but not a timeout.
		if p.unproven && (!p.everResponded || p.isRefused()) {
			return false
		}

		// The kernel also accepts connections for a frozen process, so an open port only refutes a refusal.
		//safeguard:responding-killed
		return !t.probes.any(func(other *probeState) bool {
			isEvidence := other.source == FromService || other.source == FromKernel && p.isRefused()
			return isEvidence && other.canRun() && !other.silent && !other.lastResponseAt.Before(p.silentSince)
		})
	})
}

// isNothingDeployed reports whether the server says that all deciding applications have failed to deploy, and no probe
// contradicts it. The service's user can write the log, so the log alone is never enough.
func (t Tracker) isNothingDeployed(now time.Time) bool {
	if len(t.notDeployed) == 0 {
		return false
	}
	isReported := func(p *probeState) bool { return t.isReportedAsNotDeployed(p) && !p.refutesReport }
	probes := t.probes.filter(func(p *probeState) bool { return p.checksApplication() && p.canRun() })

	// In the very first start no probe is proven, but the report explains why they fail. Later, a new probe of an
	// application that has long been broken must not get the server killed.
	deciding := probes.filter((*probeState).isTrusted)
	if len(deciding) == 0 && t.inGrace(now) {
		deciding = probes.filter(func(p *probeState) bool { return !p.cfg.alertOnly })
	}
	isLost := func(p *probeState) bool { return probes.ofApplication(p.cfg.application).any(isReported) }
	if len(deciding) == 0 || !deciding.all(isLost) {
		return false
	}

	// The other applications get their time to warm up.
	return probes.all(func(p *probeState) bool {
		//safeguard:log-believed
		return p.isFailed() && (isLost(p) || p.isPastStart() || !t.inGrace(now))
	})
}

func (t Tracker) isReportedAsNotDeployed(p *probeState) bool {
	return slices.ContainsFunc(t.notDeployed, p.cfg.requestsDeployment)
}

// probeList is a selection of a Tracker's probes, sorted by name.
type probeList []*probeState

func (l probeList) any(test func(*probeState) bool) bool { return slices.ContainsFunc(l, test) }

func (l probeList) all(test func(*probeState) bool) bool {
	return !l.any(func(p *probeState) bool { return !test(p) })
}

func (l probeList) filter(test func(*probeState) bool) (matching probeList) {
	for _, p := range l {
		if test(p) {
			matching = append(matching, p)
		}
	}
	return matching
}

func (l probeList) ofApplication(name string) probeList {
	return l.filter(func(p *probeState) bool { return p.cfg.application == name })
}

// hasApplicationFailingOnlyWith reports whether some application has failed probes, and all of those pass the test.
func (l probeList) hasApplicationFailingOnlyWith(test func(*probeState) bool) bool {
	failed := l.filter((*probeState).isFailed)
	return failed.any(func(p *probeState) bool { return failed.ofApplication(p.cfg.application).all(test) })
}

func (l probeList) names() (names []string) {
	for _, p := range l {
		names = append(names, p.cfg.name)
	}
	return names
}

// clone returns a copy whose probes may be changed.
func (l probeList) clone() probeList {
	copies := make(probeList, len(l))
	for i, p := range l {
		state := *p
		copies[i] = &state
	}
	return copies
}

// describe explains the probes that are down. If there is none, it explains those that do not simply pass.
func (l probeList) describe() string {
	notable := l.filter(func(p *probeState) bool { return p.down })
	if len(notable) == 0 {
		notable = l.filter(func(p *probeState) bool { return !p.lastPassed() || p.lastSkipped() || p.overdue || p.warning != "" })
	}
	if len(notable) == 0 {
		return "all probes passed"
	}
	var reasons []string
	for _, p := range notable {
		reasons = append(reasons, p.describe())
	}
	return strings.Join(reasons, "; ")
}
