package sim

import "time"

// outageMeter measures the outages of a group.
type outageMeter struct {
	world     *World
	group     int
	at        time.Duration // time of the last sample
	available bool

	outages int
	total   time.Duration // total downtime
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
	if !m.available {
		m.total += w.now - m.at
	}
	m.at = w.now

	wasAvailable := m.available
	m.available = w.isGroupAvailable(m.group)
	if wasAvailable && !m.available {
		m.outages++
	}
}

// reset clears the counters and returns their previous values.
func (m *outageMeter) reset() (was outageMeter) {
	m.sample()
	was = *m
	m.outages, m.total = 0, 0
	return was
}
