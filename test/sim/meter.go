package sim

import "time"

// meter measures the outages of a group.
type meter struct {
	w      *World
	group  int
	bound  time.Duration // how long a ready standby may be unused during an outage
	at     time.Duration // of the last measurement
	served bool
	could  bool          // some node could serve
	ready  time.Duration // since when one is ready while the group is not served; 0: otherwise

	n      int           // outages
	total  time.Duration // their total duration
	nobody time.Duration // of it, in which no node could serve
	idle   time.Duration // of it, in which one was ready for longer than bound
	paused time.Duration // of it, in which a snapshot would have paused a single server too
	other  time.Duration // of the present outage, in which some node could serve
	worst  time.Duration // such an outage
}

// meter starts to measure a group after every event.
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

// reset starts from zero, and returns the former values.
func (m *meter) reset() (was meter) {
	m.look()
	was = *m
	m.n, m.total, m.nobody, m.idle, m.other, m.worst, m.paused = 0, 0, 0, 0, 0, 0, 0
	return was
}
