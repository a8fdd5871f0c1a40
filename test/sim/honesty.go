package sim

import (
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/scheduler"
)

// E2: the leader reports a group as available and a standby as ready only if that was true within
// incidentDetectionTime. A fault that only a start can reveal is exempt until a start has revealed it.

// A claim is something that the status says about a group, or about its standby on a node.
type claim struct {
	group int
	node  string // empty for the claim that clients can use the group
}

// checkClaimsRepeatedly checks E2 every second. falseSince holds the claims that are made now and are false.
func (w *World) checkClaimsRepeatedly(falseSince map[claim]time.Duration) {
	next := map[claim]time.Duration{}
	for _, c := range w.falseClaims() {
		since, known := falseSince[c]
		if !known {
			since = w.now
		}
		next[c] = since
		if w.now-since <= incidentDetectionTime {
			continue
		}
		if name := w.initialPolicy.Groups[c.group].Name; c.node == "" {
			w.violate("E2: group %s has been reported as verified for %s, but clients cannot use it", name, w.now-since)
		} else {
			w.violate("E2: %s has been reported as a ready standby of %s for %s, but it is not", c.node, name, w.now-since)
		}
	}
	w.after(time.Second, nil, func() { w.checkClaimsRepeatedly(next) })
}

// falseClaims returns what the leader's status says now although it is not true.
func (w *World) falseClaims() (claims []claim) {
	leader := w.leader()
	if leader == nil {
		return nil
	}
	p := leader.agent
	targets := scheduler.Standbys(p.state.Policy, *p.state, leader.view(), p.machine.clock())
	for g, policy := range p.state.Policy.Groups {
		if p.verify(policy).State == cluster.Verified && !w.isGroupAvailable(g) {
			claims = append(claims, claim{group: g})
		}
		for _, target := range targets[policy.Name] {
			if target.Why.IsZero() && w.hasDetectableDefect(w.byName[target.Node], g) {
				claims = append(claims, claim{group: g, node: target.Node})
			}
		}
	}
	return claims
}

// hasDetectableDefect reports whether m could not take over group g, for a reason that the cluster can know.
func (w *World) hasDetectableDefect(m *machine, g int) bool {
	if w.initialPolicy.Groups[g].Standby == cluster.StandbyHot {
		return !w.isReadyFor(m, g)
	}
	hasTriedInstallation := m.installation != installationIntact && m.triedInstallation == m.installations
	// A guess that helps reveals a fault in the network of the previous owner. It does not reveal a missing database that
	// is not named as a dependency, because the new start alone may have ended the errors.
	gs := w.latestState().Groups[w.initialPolicy.Groups[g].Name]
	wasLeftForFault := gs.LastOwner == m.name && gs.Why.Cause == cluster.CauseFailing && w.isGroupAvailable(g) &&
		(m.portsClosed || m.routeLost)
	return wasLeftForFault || !w.isParticipating(m) || m.installation == missingJava || hasTriedInstallation
}

// verify returns the verification of a group as the status on this leader shows it.
func (p *agentProcess) verify(g cluster.GroupPolicy) cluster.Verification {
	return cluster.Verify(g, p.state, cluster.Assess(g, p.state, p), p, p.state.Observers(p.currentNodeReport)).WithOpenAlert(g.Name, p.state)
}

func (p *agentProcess) currentNodeReport(node string) (cluster.Report, bool) {
	h := p.lastHeartbeatOf(p.world.byName[node])
	return h.Report, p.machine.clock().Sub(h.At) <= p.timing.Suspect
}

// CurrentReport implements cluster.Reports.
func (p *agentProcess) CurrentReport(node, group string) (cluster.GroupReport, bool) {
	if node == "" {
		return cluster.GroupReport{}, false
	}
	r, current := p.currentNodeReport(node)
	return r.Groups[group], current
}

// hasCriticalAlert reports whether the administrators have been notified that clients cannot use a group.
func (w *World) hasCriticalAlert(group string) bool {
	for _, in := range w.latestState().Incidents.Active() {
		if in.Notified && in.Subject == (incident.Subject{Group: group}) && in.Kind().Severity == catalog.Critical {
			return true
		}
	}
	return false
}
