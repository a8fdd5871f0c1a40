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

func (m *outageMeter) sample() {
	w := m.world
	st := w.latestState()
	d := w.now - m.at
	m.at = w.now
	if !m.available {
		m.total += d
		if w.now <= w.ownerSnapshotEnds {
			m.paused += d
		} else if m.hasCapableNode {
			m.avoidable += d
			m.worst = max(m.worst, m.avoidable)
		} else {
			m.unavoidable += d
		}
		if m.standbyReadySince > 0 && w.now-m.standbyReadySince > m.bound {
			m.idle += min(d, w.now-m.standbyReadySince-m.bound)
			if m.bound > 0 {
				w.violate("L1: a ready standby stands beside a dead address for more than %s", m.bound)
			}
		}
	}
	was := m.available
	if m.available = w.isGroupAvailable(st, m.group); m.available {
		if m.avoidable > m.bound && m.bound > 0 {
			w.log("served again after %s in which some node could", m.avoidable)
		}
		m.avoidable, m.standbyReadySince = 0, 0
		return
	}
	if was {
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

// reset clears the counters and returns their previous values.
func (m *outageMeter) reset() (was outageMeter) {
	m.sample()
	was = *m
	m.outages, m.total, m.unavoidable, m.idle, m.avoidable, m.worst, m.paused = 0, 0, 0, 0, 0, 0, 0
	return was
}
