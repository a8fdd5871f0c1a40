package sim

import "time"

// outageMeter measures the outages of a group.
type meter struct {
	w      *World
	group  int
	bound  time.Duration // how long a ready standby may stay unused; 0 disables the check
	at     time.Duration // time of the last sample
	served bool
	could  bool          // some node could run the group
	ready  time.Duration // 0 unless a standby is ready during an outage

	n      int
	total  time.Duration // total downtime
	nobody time.Duration // downtime while no node could run the group
	idle   time.Duration // downtime while a standby had been ready for longer than bound
	paused time.Duration // downtime while a snapshot paused the owner
	other  time.Duration // part of the current outage in which some node could run the group
	worst  time.Duration // maximum of avoidable
}

// startMeter returns a meter that samples a group after every event.
func (w *World) meter(group int) *meter {
	m := &meter{w: w, group: group, served: true, at: w.now}
	w.each = m.look
	return m
}

func (m *meter) look() {
	w := m.w
	st := w.latest()
	d := w.now - m.at
	m.at = w.now
	if !m.served {
		m.total += d
		if w.now <= w.ownerSnapshotEnds {
			m.paused += d
		} else if m.could {
			m.other += d
			m.worst = max(m.worst, m.other)
		} else {
			m.nobody += d
		}
		if m.ready > 0 && w.now-m.ready > m.bound {
			m.idle += min(d, w.now-m.ready-m.bound)
			if m.bound > 0 {
				w.broken("L1: a ready standby stands beside a dead address for more than %s", m.bound)
			}
		}
	}
	was := m.served
	if m.served = w.served(st, m.group); m.served {
		if m.other > m.bound && m.bound > 0 {
			w.log("served again after %s in which some node could", m.other)
		}
		m.other, m.ready = 0, 0
		return
	}
	if was {
		m.n++
	}
	gp, calm := &st.Policy.Groups[m.group], w.majority()
	m.could = calm && w.canServe(st, gp, m.group, false) != ""
	switch ready := calm && w.canServe(st, gp, m.group, true) != ""; {
	case !ready:
		m.ready = 0
	case m.ready == 0:
		m.ready = w.now
	}
}

// reset clears the counters and returns their previous values.
func (m *meter) reset() (was meter) {
	m.look()
	was = *m
	m.n, m.total, m.nobody, m.idle, m.other, m.worst, m.paused = 0, 0, 0, 0, 0, 0, 0
	return was
}
