package cluster

import (
	"cmp"
	"slices"
)

// Health is what is known about a service. Its node determines it once, and every decision and every output uses that
// result. docs/concepts/recovery.md describes what follows from each value.
type Health string

const (
	// HealthHealthy means that no probe has failed for longer than a tolerated pause.
	HealthHealthy Health = "healthy"
	// HealthImpaired means that clients are served, but the service is slow, one application works while another fails,
	// or only a probe fails that does not decide.
	HealthImpaired Health = "impaired"
	// HealthUnknown means that the probes have no result.
	HealthUnknown Health = "unknown"
	// HealthStarting means that the start is not complete.
	HealthStarting Health = "starting"
	// HealthFailing means that the server responds, but all deciding applications fail or hang. The service may hold
	// sessions, and may serve pages that no probe requests. A server that responds to nothing is also failing, if there is
	// evidence that it lives and may continue by itself.
	HealthFailing Health = "failing"
	// HealthDead means that the service certainly serves nobody: it has exited, the whole process hangs, or its
	// applications have failed to deploy.
	HealthDead Health = "dead"
)

var healthOrder = []Health{HealthHealthy, HealthImpaired, HealthUnknown, HealthStarting, HealthFailing, HealthDead}

// IsWorseThan orders the values from HealthHealthy to HealthDead.
func (h Health) IsWorseThan(other Health) bool {
	return slices.Index(healthOrder, h) > slices.Index(healthOrder, other)
}

// Works reports whether clients are known to be served.
func (h Health) Works() bool { return h == HealthHealthy || h == HealthImpaired }

// IsDown reports whether the service is failing or dead.
func (h Health) IsDown() bool { return h == HealthFailing || h == HealthDead }

// A Symptom says why a service is impaired, failing or dead. It is empty for a service that has exited or could not be
// started.
type Symptom string

const (
	SymptomSlow        Symptom = "slow"         // impaired: the responses are correct, but late
	SymptomWarning     Symptom = "warning"      // impaired: a probe passes with another warning
	SymptomUnproven    Symptom = "unproven"     // impaired: the probes that fail have never passed on any node
	SymptomRecovering  Symptom = "recovering"   // impaired: the latest checks have passed, but not yet often enough
	SymptomErrors      Symptom = "errors"       // impaired or failing: probes get wrong responses or none
	SymptomHung        Symptom = "hung"         // dead: the process exists, but responds to nothing
	SymptomNotDeployed Symptom = "not-deployed" // dead: all deciding applications have failed to deploy
	SymptomInjected    Symptom = "injected"     // dead: an administrator has requested the failure as a test
)

// A Doubt says why a failing service may be serving its users nevertheless. It is empty if nothing suggests that.
type Doubt string

const (
	DoubtOtherPageWorks Doubt = "other-page-works" // A probe fails, but a users' page of the same application passes.
	DoubtLockedOut      Doubt = "locked-out"       // The probes get the status 401 or 403.
	DoubtBackendWorks   Doubt = "backend-works"    // A proxy responds with the status 503, but its backends pass their probes.
)

// FindDoubt returns the Doubt of a group that is down only because of services that have one. A dependency that the node
// cannot reach is the more likely explanation.
func FindDoubt(g GroupPolicy, gs GroupState, report GroupReport) (doubt Doubt) {
	if report.Dependencies.MayExplainFailure() {
		return ""
	}
	for _, res := range g.Resources {
		r := report.Resources[res.Name]
		if g.IsOptional(res) || !g.IsWantedOnline(gs, res.Name) || r.Assess() != Down {
			continue
		}
		if r.Doubt == "" {
			return ""
		}
		doubt = cmp.Or(doubt, r.Doubt)
	}
	return doubt
}

// RestartStatus says what a node does about a resource that should run there and does not.
type RestartStatus string

const (
	RestartPending    RestartStatus = "pending"    // The node restarts the resource by itself.
	RestartExhausted  RestartStatus = "exhausted"  // The restart limits are reached, so the leader decides.
	RestartSuppressed RestartStatus = "suppressed" // Maintenance mode prevents the restart.
	RestartIneligible RestartStatus = "ineligible" // The resource starts when an obstacle on the node is gone.
)

// OverallHealth returns the Health of a resource that should be online. It also covers a resource that has no probes
// or is not running.
func (r ResourceReport) OverallHealth() Health {
	switch {
	case r.State == StateFailed, r.Restart == RestartIneligible:
		return HealthDead
	case r.State == StateOffline, r.State == StateOfflinePending:
		return HealthStarting
	case r.Health.IsDown():
		return r.Health
	case r.State == StateOnlinePending:
		return HealthStarting
	case r.State != StateOnline:
		return HealthUnknown
	case r.Health == "":
		return HealthHealthy
	}
	return r.Health
}
