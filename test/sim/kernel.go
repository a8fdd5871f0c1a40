package sim

import (
	"net/netip"
	"time"

	"hacluster/internal/core/lease"
	"hacluster/vip/filter"
)

// The kernel enforces a lease in one of two ways. With lease.Address, it removes the VIP at the end of the
// address lifetime. With lease.Filter, nftables drops the VIP's packets after a timeout, and the lifetime is
// only a backup. Both count in ticks, which stop during suspend.

const (
	// The kernel rejects a filter update that arrives more than ticketLifetime after the agent read its
	// clock.
	ticketLifetime      = 25 * time.Millisecond
	jiffy               = 10 * time.Millisecond
	filterUpdateLatency = 300 * time.Microsecond // normal delay of a filter update
)

// filterAllows reports whether packets for the VIP pass. Without a filter, they always do.
func (m *machine) filterAllows(res *osResource) bool {
	filtered := m.filterInstalled && !m.flushed && res.guarded
	return !filtered || res.openUntil > m.ticks()
}

// setLifetime makes the kernel remove VIP i by the given time. It returns false if that time is too close.
func (m *machine) setLifetime(i int, end time.Time) bool {
	res, now := &m.resources[i], m.clock()
	life := lease.KernelLifetime(now, end)
	if m.world.opt.Weak == WeakLifetimeRoundedUp && life < end.Sub(now) {
		life += time.Second
	}
	if life <= 0 {
		return false
	}
	res.expiresAt = m.ticks() + m.simDuration(life) + m.world.upTo(max(linuxRemovalDelay, m.vipRemovalDelay))
	res.slept = m.slept
	if res.nextCheck == 0 || res.expiresAt < res.nextCheck {
		m.scheduleLifetimeCheck(i)
	}
	return true
}

// linuxRemovalDelay is how late Linux may remove an expired address.
const linuxRemovalDelay = 250 * time.Millisecond

// scheduleLifetimeCheck schedules the kernel's expiry check for VIP i. A renewal does not move the check.
// Instead, the check finds the new lifetime and schedules itself again.
func (m *machine) scheduleLifetimeCheck(i int) {
	res, kernel := &m.resources[i], m.kernel
	res.checkGen++
	tick := res.checkGen
	res.nextCheck = res.expiresAt
	m.world.afterAwake(max(0, res.expiresAt-m.ticks()), kernel, func() {
		switch {
		case res.checkGen != tick:
		case !res.present:
			res.nextCheck = 0
		case res.expiresAt > m.ticks():
			m.scheduleLifetimeCheck(i)
		default:
			res.nextCheck = 0
			m.deactivate(i, "address lifetime expired")
		}
	})
}

// setFilterTimeout lets packets for addrs pass for the given time. readAt is the time, in ticks, at which the
// agent computed the timeout. Unless mayOpen is set, a closed filter stays closed. The filter may close one
// jiffy early, but never late.
func (m *machine) setFilterTimeout(addrs []netip.Addr, timeout, readAt time.Duration, mayOpen bool) (err error) {
	if m.world.opt.Weak != WeakNoFilterTicket && m.ticks()-readAt > ticketLifetime {
		return filter.ErrLate
	}
	for _, a := range addrs {
		i := resourceIndexOf(a)
		res := &m.resources[i]
		if !mayOpen && res.openUntil <= m.ticks() {
			err = filter.ErrClosed
			continue
		}
		was := m.isActive(i)
		res.openUntil = m.ticks() + timeout - m.world.upTo(jiffy)
		res.slept = m.slept
		if !was && m.isActive(i) {
			if res.conns != nil {
				res.conns.draining = false
			}
			m.world.checkStart(m, i)
		}
	}
	return err
}

// flushRuleset simulates `nft flush ruleset`.
func (m *machine) flushRuleset() {
	m.world.log("%s: the nftables ruleset is flushed", m.name)
	m.flushed = true
	m.flushedAt = m.world.now
	m.endDrains(true)
	m.checkActiveVIPs()
}

// checkActiveVIPs checks S1 after filter rules were removed, which may have made VIPs active.
func (m *machine) checkActiveVIPs() {
	for i := range m.resources {
		if m.world.specs[i].isVIP && m.isActive(i) {
			m.world.checkStart(m, i)
		}
	}
}

// hasLostFilterRules reports whether the VIP's rules were flushed and have not been restored. A new agent
// installs the filter first and adds the rules for existing VIPs a moment later.
func (m *machine) hasLostFilterRules(res *osResource) bool {
	notYetRestored := m.flushedAt > 0 && !res.guarded
	return m.filterInstalled && (m.flushed || notYetRestored)
}
