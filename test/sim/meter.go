package sim

import "time"

// outageMeter measures the outages of a group.
type outageMeter struct {
	world             *World
	group             int
	bound             time.Duration // how long a ready standby may stay unused; 0 disables the check
	at                time.Duration // time of the last sample
	available         bool
	hasCapableNode    bool          // some node could run the group
	standbyReadySince time.Duration // 0 unless a standby is ready during an outage

	outages     int
	total       time.Duration // total downtime
	unavoidable time.Duration // downtime while no node could run the group
	idle        time.Duration // downtime while a standby had been ready for longer than bound
	paused      time.Duration // downtime while a snapshot paused the owner
	avoidable   time.Duration // part of the current outage in which some node could run the group
	worst       time.Duration // maximum of avoidable
}

// startMeter returns a meter that samples a group after every event.
func (w *World) startMeter(group int) *outageMeter {
	m := &outageMeter{world: w, group: group, available: true, at: w.now}
	w.afterEvent = m.sample
	return m
}

// sample accounts for the time since the previous sample and records the group's current state.
func (m *outageMeter) sample() {
	w := m.world
	st := w.latestState()
	if !m.available {
		m.addDowntime(w.now - m.at)
	}
	m.at = w.now
	wasAvailable := m.available
	m.available = w.isGroupAvailable(m.group)
	if m.available {
		if m.avoidable > m.bound && m.bound > 0 {
			w.log("available again after %s of avoidable downtime", m.avoidable)
		}
		m.avoidable, m.standbyReadySince = 0, 0
		return
	}
	if wasAvailable {
		m.outages++
	}
	gp, stable := &st.Policy.Groups[m.group], w.hasHealthyQuorum()
	m.hasCapableNode = stable && w.findCapableNode(st, gp, m.group, false) != ""
	switch ready := stable && w.findCapableNode(st, gp, m.group, true) != ""; {
	case !ready:
		m.standbyReadySince = 0
	case m.standbyReadySince == 0:
		m.standbyReadySince = w.now
	}
}

// addDowntime classifies the downtime d that has just passed, based on the previous sample.
func (m *outageMeter) addDowntime(d time.Duration) {
	w := m.world
	m.total += d
	switch {
	case w.now <= w.ownerSnapshotEnds:
		m.paused += d
	case m.hasCapableNode:
		m.avoidable += d
		m.worst = max(m.worst, m.avoidable)
	default:
		m.unavoidable += d
	}
	overdue := w.now - m.standbyReadySince - m.bound
	if m.standbyReadySince > 0 && overdue > 0 {
		m.idle += min(d, overdue)
		if m.bound > 0 {
			w.violate("L1: the group was down for more than %s although a standby was ready", m.bound)
		}
	}
}

// reset clears the counters and returns their previous values.
func (m *outageMeter) reset() (was outageMeter) {
	m.sample()
	was = *m
	m.outages = 0
	m.total = 0
	m.unavoidable = 0
	m.idle = 0
	m.avoidable = 0
	m.worst = 0
	m.paused = 0
	return was
}
