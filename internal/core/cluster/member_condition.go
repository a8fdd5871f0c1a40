package cluster

import (
	"slices"
	"time"
)

// A ServiceCondition says what the services of a group do on one member, as far as that matters for their files. Unlike
// Availability, it tells a start that may still succeed from one that has failed, and it covers a standby.
type ServiceCondition string

const (
	ServiceUnknown   ServiceCondition = ""          // There is no observation.
	ServiceIdle      ServiceCondition = "idle"      // The member is a cold standby that could start the group.
	ServiceWorks     ServiceCondition = "works"     // The services pass their probes, or only one of several applications fails.
	ServiceStopped   ServiceCondition = "stopped"   // An administrator has stopped a service.
	ServiceStarting  ServiceCondition = "starting"  // A service is starting or redeploying, and is not overdue.
	ServiceDeploying ServiceCondition = "deploying" // A start is overdue, but Tomcat is still deploying within pending_timeout.
	ServiceFailing   ServiceCondition = "failing"   // A service has failed or is overdue, or a standby could not start it.
)

// A MemberCondition is what AdviseOnCopy needs to know about a member. The member determines it itself.
type MemberCondition struct {
	Service ServiceCondition `json:"service,omitempty"` // What the services of the group do on the member.
	// True if the member's application is known to precede a deployment with --no-rollback.
	MissedMigration bool `json:"missed_migration,omitempty"`
	NeedsManualCopy bool `json:"needs_manual_copy,omitempty"` // True on Windows, where `hactl sync` is not supported.
}

// ServicesOn returns the resources of a group that read files, that clients need, and that should run on a node.
func (g GroupPolicy) ServicesOn(gs GroupState, node string) []ResourcePolicy {
	return slices.DeleteFunc(slices.Clone(g.Resources), func(res ResourcePolicy) bool {
		runsElsewhere := node != gs.Owner && res.RunOn != RunOnEveryNode
		return res.Address || g.IsOptional(res) || runsElsewhere
	})
}

// FindServiceCondition returns the ServiceCondition of a node from its own report. now is on that node's wall clock.
func FindServiceCondition(g GroupPolicy, gs GroupState, node string, report GroupReport, now time.Time) ServiceCondition {
	if node != gs.Owner && (report.HasLocalObstacle() || !report.FailedCheck.IsZero()) {
		return ServiceFailing
	}
	services := g.ServicesOn(gs, node)
	if len(services) == 0 {
		return ServiceIdle
	}

	// The cause comes before its effects: a proxy fails its probes, or waits, for as long as its Tomcat is not up.
	var isDeploying, isStopped, isStarting, failsProbes, isWarmingUp, isWaiting, isUnknown bool
	for _, res := range services {
		r := report.Resources[res.Name]
		health := r.OverallHealth()
		isWanted := g.IsWantedOnline(gs, res.Name) && !gs.IsResourceOffline(res.Name, node)
		switch {
		case !isWanted, r.StoppedManually && !r.RestartedExternally, r.Symptom == SymptomInjected:
			isStopped = true
		case health == HealthDead:
			return ServiceFailing

		// After pending_timeout, an administrator must be able to give up a new application, or a start that keeps logging.
		case !r.MayMigrateUntil.IsZero():
			return ServiceFailing
		case r.IsStartOverdue() && r.Deploying && (r.Redeploying != "" || now.Sub(r.Since) < res.PendingTimeout):
			isDeploying = true
		case r.IsStartOverdue():
			return ServiceFailing
		case r.State == StateOffline:
			isWaiting = true
		case health == HealthStarting, r.RestartedExternally, r.Deploying, r.Redeploying != "" && !r.IsHealthy():
			isStarting = true
		case health == HealthFailing:
			failsProbes = true
		case !health.Works():
			isUnknown = true
		case r.Redeploying != "", now.Sub(r.Since) < 2*res.RecoveryWait: // A proxy needs time to notice that the service is back.
			isWarmingUp = true
		}
	}

	switch {
	case isDeploying:
		return ServiceDeploying
	case isStopped:
		return ServiceStopped
	case isStarting, failsProbes && isWarmingUp:
		return ServiceStarting
	case failsProbes:
		return ServiceFailing
	case isWaiting:
		return ServiceStarting
	case isUnknown:
		return ServiceUnknown
	}
	return ServiceWorks
}
