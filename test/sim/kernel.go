package sim

import (
	"net/netip"
	"time"

	"hacluster/internal/lease"
	"hacluster/vip/filter"
)

// The kernel lease. On the layer Address the kernel removes an address at the end of its lifetime. On the layer Gate
// nf_tables drops packets for or from it when a timeout has passed, and the lifetime is only a coarse backup. Both
// count in ticks, which stop in suspend.

const (
	// a renewal of the gate is handled within this time after reading the clock, or refused
	ticket      = 25 * time.Millisecond
	jiffy       = 10 * time.Millisecond
	gateHandled = 300 * time.Microsecond // from reading the clock to the kernel, normally
)

// passes reports whether the gate, if there is one, is open for the address.
func (m *machine) passes(t *thing) bool {
	return !m.gate || m.flushed || !t.guarded || t.open > m.ticks()
}

// lifetime sets the lifetime of an address; false: too little is left until its end.
func (m *machine) lifetime(i int, end time.Time) bool {
	t, now := &m.things[i], m.clock()
	life := lease.KernelLifetime(now, end)
	if m.w.opt.Weak == WeakKernel && life < end.Sub(now) {
		life += time.Second
	}
	if life <= 0 {
		return false
	}
	t.life = m.ticks() + m.span(life) + m.w.upTo(max(addressSlack, m.late))
	t.slept = m.slept
	if t.timed == 0 || t.life < t.timed {
		m.look(i)
	}
	return true
}

// addressSlack is how late Linux may remove an address.
const addressSlack = 250 * time.Millisecond

// look schedules the kernel's check of an address at the end of its lifetime. A renewal does not move the check,
// which reads the new lifetime then.
func (m *machine) look(i int) {
	t, kernel := &m.things[i], m.kernel
	t.tick++
	tick := t.tick
	t.timed = t.life
	m.w.timer(max(0, t.life-m.ticks()), kernel, func() {
		switch {
		case t.tick != tick:
		case !t.on:
			t.timed = 0
		case t.life > m.ticks():
			m.look(i)
		default:
			t.timed = 0
			m.turnOff(i, "its lifetime has ended")
		}
	})
}

// pass opens the gate before addresses, or keeps it open, for a timeout that was computed from a clock read at readAt
// ticks. The gate closes up to a tick early and never later than the lease.
func (m *machine) pass(addrs []netip.Addr, timeout, readAt time.Duration, fresh bool) (err error) {
	if m.w.opt.Weak != WeakTicket && m.ticks()-readAt > ticket {
		return filter.ErrLate
	}
	for _, a := range addrs {
		i := keyOf(a)
		t := &m.things[i]
		if !fresh && t.open <= m.ticks() {
			err = filter.ErrClosed
			continue
		}
		was := m.serves(i)
		t.open = m.ticks() + timeout - m.w.upTo(jiffy)
		t.slept = m.slept
		if !was && m.serves(i) {
			if t.lane != nil {
				t.lane.gave = false
			}
			m.w.checkStart(m, i)
		}
	}
	return err
}

// flush is the effect of `nft flush ruleset` on the gate.
func (m *machine) flush() {
	m.w.log("%s: somebody flushes all rules of nf_tables", m.name)
	m.flushed, m.emptied = true, m.w.now
	m.endDrains(true)
	m.opened()
}

func (m *machine) opened() {
	for i := range m.things {
		if m.w.keys[i].address && m.serves(i) {
			m.w.checkStart(m, i)
		}
	}
}

// unkept reports whether the rules that stood before an address were flushed, and nobody has put them back. A new
// agent sets the gate up first, and the guards of the addresses that are here a moment later.
func (m *machine) unkept(t *thing) bool { return m.gate && (m.flushed || m.emptied > 0 && !t.guarded) }
