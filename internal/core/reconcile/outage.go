package reconcile

import (
	"slices"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// The code in this file measures downtime for the leader's incidents (E1). It causes no action.
//
// The owner measures because only the owner sees everything: a leader knows nothing about the time without quorum.

const (
	// minReportedOutage is the shortest outage that is reported, unless it began with a failure, it began
	// before the agent started, or it follows another one within cluster.SteadyAfter.
	minReportedOutage = time.Second
	// maxReportedOutages limits cluster.GroupReport.Outages.
	maxReportedOutages = 16
)

// outageMeter records the periods in which a group is down on this node during one epoch.
type outageMeter struct {
	epoch uint64
	// inherited means that the node already owned the epoch when this process started.
	inherited bool
	// wasAvailable means that the group has been available in this epoch, and wasOnline holds the resources that
	// have been since an administrator last stopped them. Their next start is not a planned one.
	wasAvailable bool
	wasOnline    map[string]bool

	lastID  cluster.OutageID
	outages []cluster.Outage // copied on write, because reports share the slice
	// countsFrom is the start of the epoch or the end of the latest outage, and startedAt is the start of the ongoing
	// outage. Both are on the boot-time clock.
	countsFrom, startedAt time.Time
}

// measureOutages adds the outages of the groups that this node owns to the report.
func (r *Reconciler) measureOutages(in *Input, local *Local, report *cluster.Report, now time.Time) {
	for _, g := range in.State.Policy.Groups {
		gs := in.State.Groups[g.Name]
		groupReport, reported := report.Groups[g.Name]
		if gs.Owner != r.node || !reported {
			delete(r.meters, g.Name)
			continue
		}
		m := r.meters[g.Name]
		if m == nil || m.epoch != gs.Epoch {
			m = &outageMeter{epoch: gs.Epoch, inherited: !r.hasCaughtUp, wasOnline: map[string]bool{}, countsFrom: now}
			m.lastID.Series = in.Wall.UnixMicro()
			r.meters[g.Name] = m
		}
		m.observe(g, gs, groupReport, local, now, in.Wall)
		groupReport.Outages = m.outages
		report.Groups[g.Name] = groupReport
	}
	r.hasCaughtUp = r.hasCaughtUp || !in.Stale
}

func (m *outageMeter) isDown() bool { return !m.startedAt.IsZero() }

// observe starts or ends an outage according to the node's report. now and wall are the same instant on two clocks.
func (m *outageMeter) observe(g cluster.GroupPolicy, gs cluster.GroupState, report cluster.GroupReport, local *Local,
	now, wall time.Time) {
	for _, res := range g.Resources {
		switch {
		case !g.IsWantedOnline(gs, res.Name):
			delete(m.wasOnline, res.Name)
		case report.Resources[res.Name].State == cluster.StateOnline:
			m.wasOnline[res.Name] = true
		}
	}
	a := cluster.AssessNode(g, gs, local.Node, report)
	switch {
	case a.Availability == cluster.Unknown, m.isRecoveryUnverified(gs, report):
	case a.Availability == cluster.Offline:
		m.wasAvailable = true
		clear(m.wasOnline) // An administrator has stopped the group here, so its next start is planned.
		m.end(now, wall)
	case a.Availability.IsAvailable():
		m.wasAvailable = true
		m.end(now, wall)
	case m.isDown():
	//safeguard:outage-open
	case a.Availability == cluster.Down || m.isUnplannedStart(gs, a.Resource):
		// Probes need several checks to confirm a failure, but clients have been affected since the first one.
		m.startedAt = now
		if symptom := local.Resources[g.Name][a.Resource].FirstSymptom; symptom.After(m.countsFrom) && symptom.Before(now) {
			m.startedAt = symptom
		}
		m.lastID.Number++
		outage := cluster.Outage{
			ID:             m.lastID,
			Period:         incident.Period{From: wall.Add(m.startedAt.Sub(now))},
			Epoch:          m.epoch,
			AfterMove:      !m.inherited && !m.wasAvailable,
			Resource:       a.Resource,
			Symptom:        report.Resources[a.Resource],
			LeaseExpired:   !local.Leased[g.Name].After(now) && m.wasAvailable,
			AtAgentStart:   m.inherited && !m.wasAvailable,
			AwaitsAnnounce: a.AwaitsAnnounce,
		}
		m.outages = append(slices.Clone(m.outages[max(0, len(m.outages)+1-maxReportedOutages):]), outage)
	}
}

// isRecoveryUnverified reports whether the probes that showed the ongoing outage have stopped giving results. That is
// no sign of a recovery.
func (m *outageMeter) isRecoveryUnverified(gs cluster.GroupState, report cluster.GroupReport) bool {
	if !m.isDown() || gs.Offline {
		return false
	}
	outage := m.outages[len(m.outages)-1]
	r := report.Resources[outage.Resource]
	return outage.Symptom.State == cluster.StateOnline && r.State == cluster.StateOnline && r.Health == cluster.HealthUnknown
}

// isUnplannedStart reports whether clients wait for a resource although no administrator has requested that.
func (m *outageMeter) isUnplannedStart(gs cluster.GroupState, resource string) bool {
	switch {
	case gs.Phase == cluster.PhaseReleasing:
		return gs.Why.IsUnplanned()
	case m.wasOnline[resource]:
		return true
	}
	return !m.wasAvailable && (gs.Why.IsUnplanned() || m.inherited)
}

// end completes the ongoing outage, if there is one.
func (m *outageMeter) end(now, wall time.Time) {
	if !m.isDown() {
		return
	}
	length := now.Sub(m.startedAt)
	isRepeated := len(m.outages) > 1 && m.startedAt.Sub(m.countsFrom) < cluster.SteadyAfter
	m.outages = slices.Clone(m.outages)
	last := &m.outages[len(m.outages)-1]
	// The length comes from the boot-time clock, because the wall clock is often stepped after a boot.
	last.Period = incident.Period{From: wall.Add(-length), To: wall}
	m.startedAt = time.Time{}
	if length < minReportedOutage && !isRepeated && !last.AtAgentStart && !last.BeganWithFailure() {
		m.outages = m.outages[:len(m.outages)-1]
		return
	}
	m.countsFrom = now
}
