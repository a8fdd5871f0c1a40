package scheduler

import (
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// suppressingMaintenance returns the maintenance period that forbids a command, or nil if the command is allowed.
func (d *decider) suppressingMaintenance(c cluster.Proposal) *cluster.Maintenance {
	gs := d.snap.State.Groups[c.Group()]
	if len(d.snap.State.Maintenance) == 0 || c.Plan() != nil || d.isExemptFromMaintenance(c, gs) {
		return nil
	}
	m := d.snap.State.Maintenance.Covering(c.Group(), d.triggerResource, d.snap.maintenanceNode(gs.Owner))
	if m == nil && c.Trigger == cluster.TriggerFailback {
		// A failback is optional, so it also waits if a failure on the target would not be repaired.
		return d.snap.State.Maintenance.Overlapping(c.Group(), c.Node())
	}
	return m
}

// noteSuppressed records the move that would have happened without maintenance mode.
func (d *decider) noteSuppressed(c cluster.Proposal, m *cluster.Maintenance) {
	d.decided[c.Group()] = true
	gs := d.snap.State.Groups[c.Group()]
	why := catalog.New(catalog.WaitMaintenance, "scope", m.Scope).With(c.Reason.Message)
	d.note(cluster.GroupPolicy{Name: c.Group()}, why)
	d.omitted = append(d.omitted, Omission{Group: c.Group(), Why: why, Evidence: c.Reason.Evidence,
		Maintenance: m})
	if c.Kind() == cluster.CmdTakeover { // This outage triggers no notification, but belongs in the event log.
		d.omitted = append(d.omitted, Omission{Group: c.Group(), Evidence: c.Reason.Evidence,
			Why: catalog.New(catalog.WaitOwnerLostInMaintenance, "owner", gs.Owner, "scope", m.Scope)})
	}
}

// isExemptFromMaintenance reports whether a command is allowed in maintenance mode, because an administrator
// requested it or it only completes or records something.
func (d *decider) isExemptFromMaintenance(c cluster.Proposal, gs cluster.GroupState) bool {
	switch c.Kind() {
	case cluster.CmdRelease:
		switch c.Trigger {
		case cluster.TriggerDrain, cluster.TriggerOffline, cluster.TriggerNodeLeaving, cluster.TriggerRestart:
			return true
		}
		return false
	case cluster.CmdAssign:
		return gs.Trigger == cluster.TriggerOnline || gs.RebootWait != nil
	case cluster.CmdTakeover: // No work can be in progress on a fenced node.
		return gs.Offline || gs.Phase == cluster.PhaseReleasing || d.snap.isFenced(gs.Owner)
	case cluster.CmdRestart: // The planner has checked the maintenance mode of a standby.
		return c.Node() != gs.Owner
	}
	return true
}

// expireMaintenance turns off maintenance mode wherever its time limit has passed.
func (d *decider) expireMaintenance() {
	for _, m := range d.snap.State.Maintenance {
		switch {
		case m.Until.IsZero():
		case m.Until.After(d.snap.View.Wall):
			d.wakeAtWallTime(m.Until)
		default:
			d.propose(cluster.Proposal{
				Command: cluster.EndMaintenance{Scope: m.Scope},
				Reason: cluster.Reason{Rule: cluster.RuleMaintenance,
					Message: m.Scope.Describe(catalog.MaintenanceExpired)},
			})
		}
	}
}
