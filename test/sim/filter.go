package sim

import (
	"errors"
	"log/slog"
	"net/netip"
	"time"

	"hacluster/internal/agent/address"
	"hacluster/internal/core/lease"
	"hacluster/vip"
	"hacluster/vip/filter"
)

// address.Filter decides which VIPs the nftables filter guards and for how long their packets pass. The code
// below connects it to a model of package filter.

// addressOf returns the IP address of resource i. resourceIndexOf is its inverse.
func addressOf(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}) }

func resourceIndexOf(a netip.Addr) int { return int(a.As4()[3]) }

// filterRules is an agent's access to the simulated nftables filter.
type filterRules struct{ agent *agentProcess }

func (r filterRules) checkInstalled() error {
	if m := r.agent.machine; !m.filterInstalled || m.flushed {
		return filter.ErrNotSetUp
	}
	return nil
}

// SetUp installs the filter unless it is already installed.
func (r filterRules) SetUp() error {
	if r.checkInstalled() != nil {
		m := r.agent.machine
		m.world.log("%s installs the filter", m.name)
		for i := range m.resources {
			m.resources[i].guarded = false
			m.resources[i].openUntil = 0
		}
		m.filterInstalled = true
		m.flushed = false
	}
	return nil
}

// TakeDown lets all packets pass.
func (r filterRules) TakeDown() error {
	m := r.agent.machine
	m.filterInstalled, m.flushed = false, false
	m.endDrains(true)
	m.checkActiveVIPs()
	return nil
}

func (r filterRules) Entries() (all []filter.Entry, err error) {
	m := r.agent.machine
	for i := range m.resources {
		if res := &m.resources[i]; res.guarded {
			all = append(all, filter.Entry{Address: addressOf(i), Alive: res.openUntil > m.ticks()})
		}
	}
	return all, r.checkInstalled()
}

func (r filterRules) Guard(addrs ...netip.Addr) error { return r.setGuarded(true, addrs) }

func (r filterRules) Unguard(addrs ...netip.Addr) error {
	defer r.agent.machine.checkActiveVIPs()
	return r.setGuarded(false, addrs)
}

func (r filterRules) setGuarded(on bool, addrs []netip.Addr) error {
	for _, a := range addrs {
		r.agent.machine.resources[resourceIndexOf(a)].guarded = on
	}
	return r.checkInstalled()
}

func (r filterRules) Shut(addrs ...netip.Addr) error {
	for _, a := range addrs {
		r.agent.machine.resources[resourceIndexOf(a)].openUntil = 0
	}
	return r.checkInstalled()
}

func (r filterRules) OpenUntil(addrs []netip.Addr, until time.Time) error {
	return r.setTimeout(addrs, until, true)
}

func (r filterRules) RenewUntil(addrs []netip.Addr, until time.Time) error {
	return r.setTimeout(addrs, until, false)
}

// setTimeout reads the clock and sends a timeout to the kernel. If the agent is paused in between, the update
// arrives late.
func (r filterRules) setTimeout(addrs []netip.Addr, until time.Time, mayOpen bool) error {
	p, m := r.agent, r.agent.machine
	if err := r.checkInstalled(); err != nil {
		return err
	}
	timeout, readAt := p.filterTimeout(until), m.ticks()
	if timeout < filter.MinTimeout {
		return filter.ErrLate
	}
	p.maybePauseBeforeSyscall()
	if !p.isRunning() {
		all := append([]netip.Addr{}, addrs...)
		p.world.after(0, &p.actor, func() { _ = m.setFilterTimeout(all, timeout, readAt, mayOpen) })
		return filter.ErrLate
	}
	return m.setFilterTimeout(addrs, timeout, readAt, mayOpen)
}

// filterTimeout returns the remaining lease time minus the time that the update may take to reach the kernel.
func (p *agentProcess) filterTimeout(until time.Time) time.Duration {
	left := until.Sub(p.machine.clock()) - ticketLifetime
	switch p.world.opt.Weak {
	case WeakNoFilterTicket:
		left += ticketLifetime
	case WeakFilterOutlivesLease:
		left = p.timing.ExtendedLease
	}
	return p.machine.simDuration(left)
}

// kernelVIPs lists the VIPs that are present on a machine.
type kernelVIPs struct{ m *machine }

func (h kernelVIPs) Held() (all []vip.Held, err error) {
	for i := range h.m.resources {
		if h.m.world.specs[i].isVIP && h.m.resources[i].present {
			all = append(all, vip.Held{Address: netip.PrefixFrom(addressOf(i), 24)})
		}
	}
	return all, nil
}

// filterTargets describes all VIPs for address.Filter. The result is valid until the next call.
func (p *agentProcess) filterTargets(until time.Time, leased groupSet) []address.FilterTarget {
	all := p.scratch.targets[:0]
	for i := range p.world.specs {
		spec, r := &p.world.specs[i], &p.runners[i]
		if !spec.isVIP {
			continue
		}
		f := address.FilterTarget{Addr: addressOf(i), Group: spec.group, PossibleOwner: !p.machine.witness}
		treatAsAbsent := r.isDraining() && p.world.opt.Weak == WeakDrainUnguarded
		f.Absent = r.fsm.IsSettled() && (!p.machine.resources[i].present || treatAsAbsent)
		if leased.has(spec.groupIndex) && r.fsm.IsSettled() && p.isVIPOnline(i) {
			gs := p.state.Groups[spec.group]
			f.Until = until
			f.Owned = gs.Owner == p.machine.name && p.reconciler.ReleasedEpoch(spec.group) < gs.Epoch
		}
		all = append(all, f)
	}
	p.scratch.targets = all
	return all
}

// renewKernelTimeouts extends the filter timeout and the lifetime of every VIP that is online under a lease, as
// package address does. fullPass is false if only the lease expiry has changed. It returns when the next
// renewal is useful, or the zero time.
func (p *agentProcess) renewKernelTimeouts(until time.Time, leased groupSet, fullPass bool) (next time.Time) {
	m, targets := p.machine, p.filterTargets(until, leased)
	extended := false
	if !fullPass {
		extended = p.extendFilter(targets)
	}
	if !extended {
		p.filter.Sync(targets)
	}
	if !p.isRunning() {
		return next // The agent was paused in a system call.
	}
	for _, a := range p.filter.Unprotected(targets) {
		p.removeVIPNow(resourceIndexOf(a), &p.runners[resourceIndexOf(a)], "the filter is not working")
	}
	var addrs []netip.Addr
	for _, f := range targets {
		if !f.Until.IsZero() && m.resources[resourceIndexOf(f.Addr)].present {
			addrs = append(addrs, f.Addr)
		}
	}
	if len(addrs) == 0 {
		return next
	}
	return p.renewLifetimes(addrs, until)
}

// renewLifetimes sets the address lifetimes for a lease that expires at until. Lifetimes are whole seconds, so renewing
// again later can move their end closer to the target. The result is the best time for that, or the zero time.
func (p *agentProcess) renewLifetimes(addrs []netip.Addr, until time.Time) (next time.Time) {
	m := p.machine
	end, coarse := p.filter.LifetimeEnd(until, addrs...)
	gain := 50 * time.Millisecond // the smallest extension that is worth a system call
	backup := end.Sub(until) >= address.BackupLifetime
	if backup {
		gain = 500 * time.Millisecond
	}
	if coarse != p.coarseLifetime {
		p.coarseLifetime = coarse
		p.lifetimeEnd = time.Time{}
	}
	now := m.clock()
	life := lease.KernelLifetime(now, end)
	if life == 0 || !now.Before(until) {
		return next
	}
	if later := now.Add(life).Sub(p.lifetimeEnd); later >= gain || later <= -time.Second {
		p.lifetimeEnd = now.Add(life)
		for _, a := range addrs {
			m.setLifetime(resourceIndexOf(a), end)
		}
		if !coarse {
			p.filter.ClearOutlivesLease(addrs...)
		}
	}
	if last := end.Add(-life - gain/2); !coarse && last.After(now) {
		next = last
	}
	if last := end.Add(-2*time.Second - lease.LifetimeMargin*2/3); coarse && !backup && last.After(now) {
		next = last
	}
	return next
}

// extendFilter extends only the filter timeouts. It returns false if a full Sync is needed.
func (p *agentProcess) extendFilter(targets []address.FilterTarget) bool {
	ends := map[netip.Addr]time.Time{}
	for _, f := range targets {
		if !f.Until.IsZero() {
			ends[f.Addr] = f.Until
		}
	}
	return len(ends) == 0 || p.filter.Extend(ends)
}

// addGuardedVIP adds a filter rule for a VIP, adds the VIP, and then opens the filter, as package address
// does.
func (p *agentProcess) addGuardedVIP(i int, epoch uint64, until time.Time) error {
	m, a := p.machine, addressOf(i)
	guarded, err := p.filter.Guard(a)
	if err != nil {
		return err
	}
	end, _ := p.filter.LifetimeEnd(until, a)
	if !m.clock().Before(until) || !m.setLifetime(i, end) {
		return filter.ErrLate
	}
	m.activate(i, epoch)
	if !guarded {
		return nil
	}
	err = p.filter.Open(a, until)
	if err != nil {
		m.deactivate(i, "failed to open the filter")
	}
	return err
}

// noConnections is a stub for resetting sockets. Simulated connections are reset by machine.resetConns.
type noConnections struct{}

func (noConnections) Reset(netip.Addr) (int, error) { return 0, nil }

func (p *agentProcess) newFilter() *address.Filter {
	var none error
	if p.machine.vipRemovalDelay > 0 {
		none = errors.New("nftables is not available")
	}
	return address.NewFilter(address.FilterConfig{Unsupported: none, VIPs: kernelVIPs{p.machine},
		Rules: filterRules{p}, Conns: noConnections{},
		Clock: p.machine.clock, Required: p.timing.Layer == lease.Filter, Timing: localTiming{&p.timing},
		Log: slog.New(slog.DiscardHandler)})
}

// shutFilterForDrain closes the filter of VIP i except for established connections, and forwards new
// connections to the new owner.
func (p *agentProcess) shutFilterForDrain(i int, to *machine, timeout time.Duration) error {
	p.filter.MarkOutlivesLease(addressOf(i))
	return p.filter.ShutForDrain(addressOf(i), func() error {
		if !p.machine.drainTo(i, to, timeout) {
			return filter.ErrNotSetUp
		}
		return nil
	})
}

// localTiming gives the filter access to the current timing of an agent process.
type localTiming struct{ current *lease.Timing }

func (t localTiming) Local() lease.Timing { return *t.current }

func (localTiming) LifetimeExtension() time.Duration { return 0 }
