package sim

import (
	"errors"
	"log/slog"
	"net/netip"
	"time"

	"hacluster/internal/agent/address"
	"hacluster/internal/lease"
	"hacluster/vip"
	"hacluster/vip/filter"
)

// address.Filter decides which VIPs the nftables filter guards and for how long their packets pass. The code
// below connects it to a model of package filter.

// addressOf returns the IP address of resource i. resourceIndexOf is its inverse.
func addressOf(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}) }

func keyOf(a netip.Addr) int { return int(a.As4()[3]) }

// filterRules is an agent's access to the simulated nftables filter.
type rules struct{ p *proc }

func (r rules) there() error {
	if m := r.p.m; !m.gate || m.flushed {
		return filter.ErrNotSetUp
	}
	return nil
}

// SetUp installs the filter unless it is already installed.
func (r rules) SetUp() error {
	if r.there() != nil {
		m := r.p.m
		m.w.log("%s sets the gate up", m.name)
		for i := range m.things {
			m.things[i].guarded, m.things[i].open = false, 0
		}
		m.gate, m.flushed = true, false
	}
	return nil
}

// TakeDown lets all packets pass.
func (r rules) TakeDown() error {
	m := r.p.m
	m.gate, m.flushed = false, false
	m.endDrains(true)
	m.opened()
	return nil
}

func (r rules) Entries() (all []filter.Entry, err error) {
	m := r.p.m
	for i := range m.things {
		if t := &m.things[i]; t.guarded {
			all = append(all, filter.Entry{Address: addressOf(i), Alive: t.open > m.ticks()})
		}
	}
	return all, r.there()
}

func (r rules) Guard(addrs ...netip.Addr) error { return r.guard(true, addrs) }

func (r rules) Unguard(addrs ...netip.Addr) error {
	defer r.p.m.opened()
	return r.guard(false, addrs)
}

func (r rules) guard(on bool, addrs []netip.Addr) error {
	for _, a := range addrs {
		r.p.m.things[keyOf(a)].guarded = on
	}
	return r.there()
}

func (r rules) Shut(addrs ...netip.Addr) error {
	for _, a := range addrs {
		r.p.m.things[keyOf(a)].open = 0
	}
	return r.there()
}

func (r rules) OpenUntil(addrs []netip.Addr, until time.Time) error { return r.arm(addrs, until, true) }

func (r rules) RenewUntil(addrs []netip.Addr, until time.Time) error {
	return r.arm(addrs, until, false)
}

// setTimeout reads the clock and sends a timeout to the kernel. If the agent is paused in between, the update
// arrives late.
func (r rules) arm(addrs []netip.Addr, until time.Time, fresh bool) error {
	p, m := r.p, r.p.m
	if err := r.there(); err != nil {
		return err
	}
	timeout, readAt := p.timeout(until), m.ticks()
	if timeout < filter.MinTimeout {
		return filter.ErrLate
	}
	if p.unlucky(); !p.runs() {
		all := append([]netip.Addr{}, addrs...)
		p.w.after(0, &p.actor, func() { _ = m.pass(all, timeout, readAt, fresh) })
		return filter.ErrLate
	}
	return m.pass(addrs, timeout, readAt, fresh)
}

// filterTimeout returns the remaining lease time minus the time that the update may take to reach the kernel.
func (p *proc) timeout(until time.Time) time.Duration {
	left := until.Sub(p.m.clock()) - ticket
	switch p.w.opt.Weak {
	case WeakTicket:
		left += ticket
	case WeakShut:
		left = p.timing.Patient
	}
	return p.m.span(left)
}

// kernelVIPs lists the VIPs that are present on a machine.
type held struct{ m *machine }

func (h held) Held() (all []vip.Held, err error) {
	for i := range h.m.things {
		if h.m.w.keys[i].address && h.m.things[i].on {
			all = append(all, vip.Held{Address: netip.PrefixFrom(addressOf(i), 24)})
		}
	}
	return all, nil
}

// filterTargets describes all VIPs for address.Filter. The result is valid until the next call.
func (p *proc) fronts(until time.Time, mask uint64) []address.FilterTarget {
	all := p.scratch.fronts[:0]
	for i := range p.w.keys {
		k, s := &p.w.keys[i], &p.runners[i]
		if !k.address {
			continue
		}
		f := address.FilterTarget{Addr: addressOf(i), Group: k.group, PossibleOwner: !p.m.witness}
		f.Absent = s.IsSettled() && (!p.m.things[i].on || s.silent() && p.w.opt.Weak == WeakDrainLayer)
		if mask&(1<<k.g) != 0 && s.IsSettled() && p.online(i) {
			gs := p.state.Groups[k.group]
			f.Until, f.Owned = until, gs.Owner == p.m.name && p.reconciler.ReleasedEpoch(k.group) < gs.Epoch
		}
		all = append(all, f)
	}
	p.scratch.fronts = all
	return all
}

// renewKernelLease extends the filter timeout and the lifetime of every VIP that is online under a lease, as
// package address does. fullPass is false if only the lease expiry has changed. It returns when the next
// renewal is useful, or the zero time.
func (p *proc) arm(until time.Time, mask uint64, whole bool) (next time.Time) {
	m, fronts := p.m, p.fronts(until, mask)
	if whole || !p.prolong(fronts) {
		p.gate.Sync(fronts)
	}
	if !p.runs() {
		return next // The agent was paused in a system call.
	}
	for _, a := range p.gate.Unprotected(fronts) {
		p.removed(keyOf(a), &p.runners[keyOf(a)], "the gate does not work")
	}
	var addrs []netip.Addr
	for _, f := range fronts {
		if !f.Until.IsZero() && m.things[keyOf(f.Addr)].on {
			addrs = append(addrs, f.Addr)
		}
	}
	if len(addrs) == 0 {
		return next
	}
	end, coarse := p.gate.LifetimeEnd(until, addrs...)
	gain := 50 * time.Millisecond
	backup := end.Sub(until) >= address.BackupLifetime
	if backup {
		gain = 500 * time.Millisecond
	}
	if coarse != p.coarse {
		p.coarse, p.armed = coarse, time.Time{}
	}
	now := m.clock()
	life := lease.KernelLifetime(now, end)
	if life == 0 || !now.Before(until) {
		return next
	}
	if later := now.Add(life).Sub(p.armed); later >= gain || later <= -time.Second {
		p.armed = now.Add(life)
		for _, a := range addrs {
			m.lifetime(keyOf(a), end)
		}
		if !coarse {
			p.gate.ClearOutlivesLease(addrs...)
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
func (p *proc) prolong(fronts []address.FilterTarget) bool {
	ends := map[netip.Addr]time.Time{}
	for _, f := range fronts {
		if !f.Until.IsZero() {
			ends[f.Addr] = f.Until
		}
	}
	return len(ends) == 0 || p.gate.Extend(ends)
}

// addGuardedVIP adds a filter rule for a VIP, adds the VIP, and then opens the filter, as package address
// does.
func (p *proc) add(i int, epoch uint64, until time.Time) error {
	m, a := p.m, addressOf(i)
	gated, err := p.gate.Guard(a)
	if err != nil {
		return err
	}
	end, _ := p.gate.LifetimeEnd(until, a)
	if !m.clock().Before(until) || !m.lifetime(i, end) {
		return filter.ErrLate
	}
	m.turnOn(i, epoch)
	if !gated {
		return nil
	}
	err = p.gate.Open(a, until)
	if err != nil {
		m.turnOff(i, "its gate cannot be opened")
	}
	return err
}

// noConnections is a stub for resetting sockets. Simulated connections are reset by machine.resetConns.
type noConnections struct{}

func (noConnections) ResetSupported() error         { return nil }
func (noConnections) Reset(netip.Addr) (int, error) { return 0, nil }

func (p *proc) keeper() *address.Filter {
	var none error
	if p.m.late > 0 {
		none = errors.New("no gate")
	}
	return address.NewFilter(address.FilterConfig{Unsupported: none, VIPs: held{p.m}, Rules: rules{p}, Conns: noConnections{},
		Clock: p.m.clock, Required: p.timing.Layer == lease.Filter, Timing: localTiming{&p.timing},
		Log: slog.New(slog.DiscardHandler)})
}

// shutFilterForDrain closes the filter of VIP i except for established connections, and forwards new
// connections to the new owner.
func (p *proc) shutDrain(i int, to *machine, timeout time.Duration) error {
	p.gate.MarkOutlivesLease(addressOf(i))
	return p.gate.ShutForDrain(addressOf(i), func() error {
		if !p.m.drainTo(i, to, timeout) {
			return filter.ErrNotSetUp
		}
		return nil
	})
}

// localTiming gives the filter access to the current timing of an agent process.
type localTiming struct{ current *lease.Timing }

func (t localTiming) Local() lease.Timing { return *t.current }
