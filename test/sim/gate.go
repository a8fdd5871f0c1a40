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

// The agent's part in the kernel lease. gate.Keeper decides which address is behind the gate and until when it is open,
// over the rules that this file models as package nftgate has them.

// addressOf is the address that a key stands for.
func addressOf(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}) }

func keyOf(a netip.Addr) int { return int(a.As4()[3]) }

// rules are the kernel's gate as a process sees it.
type rules struct{ p *proc }

func (r rules) there() error {
	if m := r.p.m; !m.gate || m.flushed {
		return filter.ErrNotSetUp
	}
	return nil
}

// SetUp has no effect on a gate that stands.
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

// arm reads the clock now. The kernel gets the message then, or much later if the process is paused in between.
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

// timeout is how long the gate is opened: the rest of the lease, less the time that the message may take.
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

// held are the floating addresses in the kernel.
type held struct{ m *machine }

func (h held) Held() (all []vip.Held, err error) {
	for i := range h.m.things {
		if h.m.w.keys[i].address && h.m.things[i].on {
			all = append(all, vip.Held{Address: netip.PrefixFrom(addressOf(i), 24)})
		}
	}
	return all, nil
}

// fronts describes the addresses for the gate, as package floatingip does.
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

// arm keeps open the gate of every address that is online under a lease, and renews its lifetime, as floatingip.Keeper
// does; it returns when that is next useful. If only the lease was renewed since the last round, it is not whole.
func (p *proc) arm(until time.Time, mask uint64, whole bool) (next time.Time) {
	m, fronts := p.m, p.fronts(until, mask)
	if whole || !p.prolong(fronts) {
		p.gate.Sync(fronts)
	}
	if !p.runs() {
		return next // it was paused in a system call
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

// prolong renews the gate alone, as actor.Actor does; false: a whole round is due.
func (p *proc) prolong(fronts []address.FilterTarget) bool {
	ends := map[netip.Addr]time.Time{}
	for _, f := range fronts {
		if !f.Until.IsZero() {
			ends[f.Addr] = f.Until
		}
	}
	return len(ends) == 0 || p.gate.Extend(ends)
}

// add adds an address behind its gate and opens that, as floatingip.Address does.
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

// noConnections stands for the sockets: the check of connections has its own (forward.go).
type noConnections struct{}

func (noConnections) ResetSupported() error         { return nil }
func (noConnections) Reset(netip.Addr) (int, error) { return 0, nil }

// keeper makes the Keeper of a process.
func (p *proc) keeper() *address.Filter {
	var none error
	if p.m.late > 0 {
		none = errors.New("no gate")
	}
	return address.NewFilter(address.FilterConfig{Unsupported: none, VIPs: held{p.m}, Rules: rules{p}, Conns: noConnections{},
		Clock: p.m.clock, Required: p.timing.Layer == lease.Filter, Timing: localTiming{&p.timing},
		Log: slog.New(slog.DiscardHandler)})
}

// shutDrain shuts the gate of an address for everything but open connections, and forwards what opens one.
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
