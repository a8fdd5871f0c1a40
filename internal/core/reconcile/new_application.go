package reconcile

import (
	"cmp"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// The first start of a new version may migrate a database without any sign of progress. Ending it can leave a lock behind,
// and a schema that fits neither version. Such a start or redeployment therefore has only the total limit.

// ComputeStartLimit is the one place that says how long a start or a redeployment may take. The node, its drivers and the
// leader all use its result.
func ComputeStartLimit(pendingTimeout time.Duration, hasNewApplication bool) resources.StartLimit {
	const progressFactor = 10
	limit := resources.StartLimit{Idle: pendingTimeout, Total: progressFactor * pendingTimeout}
	if hasNewApplication {
		limit.Idle = limit.Total
	}
	return limit
}

// StartLimit returns the limit for the current or next start or redeployment. It can change with each Step.
func (m *Machine) StartLimit() resources.StartLimit {
	return ComputeStartLimit(m.pendingTimeout, m.isStartExtended())
}

// isStartExtended reports whether only the total limit applies to a start or a redeployment.
func (m *Machine) isStartExtended() bool {
	return m.hasNewApplication && !m.observed.status.IsOutOfMemory && !m.cfg.Policy.MonitorOnly
}

// longStartBegin returns when the start or the redeployment of a new application began, or zero if there is none.
func (m *Machine) longStartBegin() time.Time {
	st := &m.observed.status
	switch {
	case !m.isStartExtended(), st.ApplicationMissing:
	case st.Redeploying != "" && st.Redeploying == m.starts.redeployment.application:
		return m.starts.redeployment.began
	case m.hasNeverWorked():
		return cmp.Or(st.Since, m.reportedSince)
	}
	return time.Time{}
}

// longStartEnd returns the end of the time that such a start gets, or zero if there is none.
func (m *Machine) longStartEnd() time.Time {
	began := m.longStartBegin()
	hasStarted := m.reportedState == cluster.StateOnline && m.observed.status.Redeploying == ""
	if began.IsZero() || hasStarted {
		return time.Time{}
	}
	return began.Add(m.StartLimit().Total)
}

// addLongStart fills in the fields of snap that describe such a start.
func (m *Machine) addLongStart(snap *Resource, now time.Time) {
	snap.HasUsedLongStart = m.failure.hasUsedLongStart && m.hasFailed()

	isStarting := snap.State == cluster.StateOnlinePending || snap.State == cluster.StateUnknown
	end := m.longStartEnd()
	if !now.Before(end) || snap.StoppedManually || !isStarting && snap.Redeploying == "" {
		return
	}
	snap.HasNewApplication = true

	// A redeployment is listed for a while after it has ended.
	isOver := snap.Redeploying != "" && !snap.Deploying
	if !isOver && now.Sub(m.longStartBegin()) >= m.cfg.Policy.PendingTimeout {
		snap.MayMigrateUntil = end
	}
}
