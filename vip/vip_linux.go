package vip

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/clock"
	"hacluster/vip/internal/nl"
)

// Manager manages the addresses of one network namespace: that of the thread that called Open. It is safe for
// concurrent use. It stores nothing about addresses; every call asks the kernel.
type Manager struct {
	log   *slog.Logger
	ns    nl.Namespace
	route *route

	change    sync.Mutex // held while addresses are changed: reading, changing and reading back belong together
	unguarded bool       // the kernel refused a renewal with the guard flag although the address was there
}

// Open prepares a Manager; the error names what the operating system lacks.
func Open(log *slog.Logger) (*Manager, error) {
	ns, err := nl.CurrentNamespace()
	if err != nil {
		return nil, fmt.Errorf("opening the address manager: %w", err)
	}
	m := &Manager{log: log, ns: ns}
	if m.route, err = openRoute(ns); err != nil {
		return nil, errors.Join(fmt.Errorf("opening the address manager: %w", err), ns.Close())
	}
	return m, nil
}

// Namespace returns the namespace of the addresses. Other packages that manage these addresses open their sockets
// there, and are closed first.
func (m *Manager) Namespace() nl.Namespace { return m.ns }

// Close frees the sockets; call it once, after Watch has returned. The addresses stay until the kernel lifetime ends.
func (m *Manager) Close() error {
	m.route.close()
	return m.ns.Close()
}

func (m *Manager) add(s Spec, deadline time.Time) error {
	link, err := m.resolve(s)
	if err != nil {
		return err
	}
	there, err := m.find(s.Address.Addr())
	if err != nil {
		return err
	}
	flags := uint16(unix.NLM_F_CREATE | unix.NLM_F_EXCL)
	for _, a := range there {
		if a.ours() && a.index == link.Index && a.prefix == s.hostPrefix() && a.flags&(ifaFDADFailed|ifaFTentative) == 0 {
			flags = unix.NLM_F_CREATE | unix.NLM_F_REPLACE
		} else if err := m.clear(a); err != nil {
			return err
		}
	}
	seconds, err := wholeSeconds(deadline.Sub(clock.Now()))
	if err != nil {
		return err
	}
	body := armBody(s.hostPrefix(), link.Index, label(link.Name), seconds, false)
	err = m.route.do(request{unix.RTM_NEWADDR, flags, body})[0]
	if errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("%w: it appeared on %s while it was being added", ErrForeign, link.Name)
	}
	if err != nil {
		return err
	}
	if _, err := m.route.reach(s, link); err != nil {
		m.log.Error("clients of the subnet may not be answered", "vip", s.Address, "err", err)
	}
	return m.verify(s, link, deadline)
}

// verify reads back the result of add. It removes the address when the lease has expired, or when the kernel does not
// support our tag: an address that cannot be recognised would never be removed.
func (m *Manager) verify(s Spec, link Link, deadline time.Time) error {
	there, err := m.find(s.Address.Addr())
	if err != nil {
		return err
	}
	for _, a := range there {
		if a.index != link.Index || a.prefix != s.hostPrefix() {
			continue
		}
		switch {
		case !a.ours():
			untagged := errors.New("the kernel cannot tag the address as ours: IPv6, and interface names over 11 characters, " +
				"need Linux 5.18")
			return errors.Join(untagged, m.remove(a))
		//safeguard:late-arming-stands
		case !clock.Now().Before(deadline):
			return errors.Join(ErrLate, m.remove(a))
		case a.flags&(ifaFDADFailed|ifaFTentative) != 0:
			return fmt.Errorf("the kernel does not use the address on %s (duplicate address detection)", link.Name)
		}
		return nil
	}
	return fmt.Errorf("%w: it vanished from %s right after it was added", ErrGone, link.Name)
}

// RenewBy gives all addresses a new lifetime, in one system call, which ends at an instant, as in AddBy. It never
// creates an address: a missing one is reported as ErrGone, and the caller decides. The error joins one error per
// address that was not renewed; ErrLifetime means that none was changed. It also restores the routes that came with the
// addresses.
func (m *Manager) RenewBy(specs []Spec, deadline time.Time) error {
	m.change.Lock()
	defer m.change.Unlock()
	all, err := m.route.addresses()
	if err != nil {
		return fmt.Errorf("renewing VIPs: %w", err)
	}
	var errs []error
	var addrs []kernelAddr
	for _, s := range specs {
		a, err := all.present(s.Address.Addr(), m.route.linkName)
		if err != nil {
			errs = append(errs, fmt.Errorf("renewing VIP %s: %w", s, err))
			continue
		}
		addrs = append(addrs, a)
	}
	if len(addrs) == 0 {
		return errors.Join(errs...)
	}
	errs = append(errs, m.arm(addrs, deadline)...)
	reachAgain(m, specs)
	return errors.Join(errs...)
}

// arm sets a new lifetime on existing addresses.
func (m *Manager) arm(addrs []kernelAddr, deadline time.Time) []error {
	reqs := make([]request, len(addrs))
	seconds, err := wholeSeconds(deadline.Sub(clock.Now()))
	if err != nil {
		return []error{fmt.Errorf("renewing VIPs: %w", err)}
	}
	for i, a := range addrs {
		//safeguard:renewal-creates
		reqs[i] = request{unix.RTM_NEWADDR, unix.NLM_F_REPLACE, armBody(a.prefix, a.index, a.label, seconds, !m.unguarded)}
	}
	var errs []error
	for i, err := range m.route.do(reqs...) {
		if errors.Is(err, unix.EINVAL) && !m.unguarded {
			err = m.refused(addrs[i], deadline)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("renewing VIP %s: %w", addrs[i].prefix.Addr(), err))
		}
	}
	//safeguard:late-renewal-stands 2 lines
	if clock.Now().Before(deadline) {
		return errs
	}
	// This process was paused meanwhile and renewed an address without a lease for it.
	for _, a := range addrs {
		errs = append(errs, fmt.Errorf("renewing VIP %s: %w", a.prefix.Addr(), errors.Join(ErrLate, m.remove(a))))
	}
	return errs
}

// refused finds out why a guarded renewal was refused: the address is gone, or this kernel does not support the guard
// flag.
func (m *Manager) refused(a kernelAddr, deadline time.Time) error {
	all, err := m.route.addresses()
	if err != nil {
		return err
	}
	if _, err := all.present(a.prefix.Addr(), m.route.linkName); err != nil {
		return err
	}
	m.log.Warn("the kernel refuses guarded renewals: going on without the guard", "vip", a.prefix.Addr())
	m.unguarded = true
	seconds, err := wholeSeconds(deadline.Sub(clock.Now()))
	if err != nil {
		return err
	}
	return m.route.do(request{unix.RTM_NEWADDR, unix.NLM_F_REPLACE,
		armBody(a.prefix, a.index, a.label, seconds, false)})[0]
}

// Remove removes the address from this node, from every interface and whoever added it, and reads back that it is
// gone. It is no error when the address was not there. ErrForeign: an address that somebody else added cannot be
// removed, and the caller must not report a release.
func (m *Manager) Remove(s Spec) error {
	m.change.Lock()
	defer m.change.Unlock()
	there, err := m.find(s.Address.Addr())
	if err != nil {
		return fmt.Errorf("removing VIP %s: %w", s, err)
	}
	var errs []error
	for _, a := range there {
		errs = append(errs, m.clear(a))
	}
	//safeguard:remove-unread
	if there, err = m.find(s.Address.Addr()); err == nil && len(there) > 0 && errors.Join(errs...) == nil {
		err = errors.New("the address is still there after its removal")
	}
	if err := errors.Join(append(errs, err)...); err != nil {
		return fmt.Errorf("removing VIP %s: %w", s, err)
	}
	if err := m.leave(s); err != nil { // it serves nobody, so the address counts as released
		m.log.Warn("a route is left", "vip", s.Address, "err", err)
	}
	return nil
}

// remove deletes one address as it was read.
func (m *Manager) remove(a kernelAddr) error {
	err := m.route.do(request{unix.RTM_DELADDR, 0, removeBody(a)})[0]
	if errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.ENODEV) {
		return nil // already removed, or removed with its interface
	}
	return err
}

// Sweep removes the addresses of had for which keep returns false, and returns the removed ones. keep gets the prefix
// as the kernel has it (/32 or /128), so compare addresses, not prefixes.
func (m *Manager) Sweep(keep func(netip.Prefix) bool) ([]Held, error) {
	m.change.Lock()
	defer m.change.Unlock()
	all, err := m.route.addresses()
	if err != nil {
		return nil, fmt.Errorf("sweeping VIPs: %w", err)
	}
	links, err := m.route.links()
	if err != nil {
		links = nil // names are for messages only
	}
	var swept []Held
	var errs []error
	for _, a := range all.all {
		if !a.ours() || keep(a.prefix) {
			continue
		}
		if err := m.remove(a); err != nil {
			errs = append(errs, fmt.Errorf("sweeping VIP %s: %w", a.prefix.Addr(), err))
			continue
		}
		swept = append(swept, a.held(links))
	}
	all, err = m.route.addresses()
	if err != nil {
		errs = append(errs, fmt.Errorf("sweeping VIPs: %w", err))
	}
	for _, a := range all.all {
		//safeguard:sweep-unread 2 lines
		if a.ours() && !keep(a.prefix) {
			errs = append(errs, fmt.Errorf("sweeping VIP %s: it is still there", a.prefix.Addr()))
		}
	}
	return swept, errors.Join(errs...)
}

// find lists where on this node an address is, ours or not.
func (m *Manager) find(ip netip.Addr) ([]kernelAddr, error) {
	all, err := m.route.addresses()
	if err != nil {
		return nil, err
	}
	return all.at(ip), nil
}
