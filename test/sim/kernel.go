package sim

import (
	"net/netip"
	"time"

	"hacluster/internal/lease"
	"hacluster/vip/filter"
)

// The kernel enforces a lease in one of two ways. With lease.Address, it removes the VIP at the end of the
// address lifetime. With lease.Filter, nftables drops the VIP's packets after a timeout, and the lifetime is
// only a backup. Both count in ticks, which stop during suspend.

const (
	// The kernel rejects a filter update that arrives more than ticketLifetime after the agent read its
	// clock.
	ticket      = 25 * time.Millisecond
	jiffy       = 10 * time.Millisecond
	gateHandled = 300 * time.Microsecond // normal delay of a filter update
)

// filterAllows reports whether packets for the VIP pass. Without a filter, they always do.
func (m *machine) passes(t *thing) bool {
	return !m.gate || m.flushed || !t.guarded || t.open > m.ticks()
}

// setLifetime makes the kernel remove VIP i by the given time. It returns false if that time is too close.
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

// linuxRemovalDelay is how late Linux may remove an expired address.
const addressSlack = 250 * time.Millisecond

// scheduleLifetimeCheck schedules the kernel's expiry check for VIP i. A renewal does not move the check.
// Instead, the check finds the new lifetime and schedules itself again.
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

// setFilterTimeout lets packets for addrs pass for the given time. readAt is the time, in ticks, at which the
// agent computed the timeout. Unless mayOpen is set, a closed filter stays closed. The filter may close one
// jiffy early, but never late.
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

// flushRuleset simulates `nft flush ruleset`.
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

// hasLostFilterRules reports whether the VIP's rules were flushed and have not been restored. A new agent
// installs the filter first and adds the rules for existing VIPs a moment later.
func (m *machine) unkept(t *thing) bool { return m.gate && (m.flushed || m.emptied > 0 && !t.guarded) }
