package scheduler

import (
	"fmt"

	"hacluster/internal/cluster"
)

// suppressForMaintenance reports whether maintenance mode forbids a command, and if so records what would
// have been done.
func (d *decider) suppressForMaintenance(c cluster.Proposal) bool {
	gs := d.State.Groups[c.Group()]
	if len(d.State.Maintenance) == 0 || c.Plan() != nil || isExemptFromMaintenance(c, gs) {
		return false
	}
	owner := d.maintenanceNode(gs.Owner)
	//safeguard:maintained-moves
	m := d.State.Maintenance.Covering(c.Group(), d.triggerResource, owner)
	if m == nil && c.Reason.Rule == cluster.RuleFailback {
		m = d.State.Maintenance.Overlapping(c.Group(), c.Node())
	}
	if m == nil {
		return false
	}
	d.decided[c.Group()] = true
	if c.Kind() == cluster.CmdGroupFailed || c.Kind() == cluster.CmdRetry {
		return true
	}
	text := fmt.Sprintf("not done, because %s is in maintenance: %s", m.Scope, c.Reason.Text)
	d.note(cluster.GroupPolicy{Name: c.Group()}, "%s", text)
	d.omitted = append(d.omitted, omission{Group: c.Group(), Why: text, Evidence: c.Reason.Evidence,
		Maintenance: m})
	if c.Kind() == cluster.CmdTakeover { // This outage triggers no notification, but belongs in the event log.
		d.omitted = append(d.omitted, omission{Group: c.Group(), Evidence: c.Reason.Evidence,
			Why: fmt.Sprintf("its owner %s is lost, and %s is in maintenance", gs.Owner, m.Scope)})
	}
	return true
}

// isExemptFromMaintenance reports whether a command is allowed in maintenance mode, because an administrator
// requested it or it only completes or records something.
func isExemptFromMaintenance(c cluster.Proposal, gs cluster.GroupState) bool {
	switch c.Kind() {
	case cluster.CmdRelease:
		switch c.Reason.Rule {
		case cluster.RuleDrain, cluster.RuleOffline, cluster.RuleNodeLeaving:
			return true
		}
		return false
	case cluster.CmdAssign:
		return gs.Why.Rule == cluster.RuleOnline
	case cluster.CmdTakeover: // No work can be in progress on a fenced node.
		return gs.Offline || gs.Phase == cluster.PhaseReleasing || c.Reason.Rule == cluster.RuleFenced
	case cluster.CmdGroupFailed, cluster.CmdRetry:
		return false
	}
	return true
}

// expireMaintenance turns off maintenance mode wherever its time limit has passed.
func (p *progress) expireMaintenance() {
	for _, m := range p.State.Maintenance {
		switch {
		case m.Until.IsZero():
		case m.Until.After(p.View.Wall):
			p.wakeAtWallTime(m.Until)
		default:
			p.propose(cluster.Proposal{
				Command: cluster.EndMaintenance{Scope: m.Scope},
				Reason: cluster.Reason{Rule: cluster.RuleMaintenance,
					Text: fmt.Sprintf("the maintenance of %s has ended: its time has passed", m.Scope)},
			})
		}
	}
}
