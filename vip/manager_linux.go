package vip

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
	"hacluster/vip/internal/nl"
)

// Manager manages the VIPs of one network namespace. It caches nothing: every call reads the kernel's state.
// It is safe for concurrent use.
type Manager struct {
	log  *slog.Logger
	ns   nl.Namespace
	rtnl *rtnetlinkClient

	changeMu            sync.Mutex // serializes each sequence of read, change and verify
	noCreateUnsupported bool       // the kernel rejects renewals with the no-create flag; guarded by changeMu
}

// Open returns a Manager for the network namespace of the calling thread.
func Open(log *slog.Logger) (*Manager, error) {
	ns, err := nl.CurrentNamespace()
	if err != nil {
		return nil, fmt.Errorf("opening the address manager: %w", err)
	}
	m := &Manager{log: log, ns: ns}
	if m.rtnl, err = openRtnetlink(ns); err != nil {
		return nil, errors.Join(fmt.Errorf("opening the address manager: %w", err), ns.Close())
	}
	return m, nil
}

// Namespace returns the Manager's network namespace. It is valid until Close.
func (m *Manager) Namespace() nl.Namespace { return m.ns }

// Close closes the sockets. Call it once, after Watch has returned. VIPs remain until their lifetimes end.
func (m *Manager) Close() error {
	m.rtnl.close()
	return m.ns.Close()
}

// Snapshot reads the current interfaces and addresses. Concurrent callers may share a result, but it is never
// older than the call.
func (m *Manager) Snapshot() (Snapshot, error) {
	links, err := m.rtnl.links()
	if err != nil {
		return Snapshot{}, fmt.Errorf("listing the IP addresses of this node: %w", err)
	}
	addrs, err := m.rtnl.addresses()
	if err != nil {
		return Snapshot{}, fmt.Errorf("listing the IP addresses of this node: %w", err)
	}
	return Snapshot{links: links, addrs: addrs, isIPv6Disabled: m.isIPv6Disabled}, nil
}

// isIPv6Disabled reports whether IPv6 is turned off on an interface or in the whole kernel.
func (m *Manager) isIPv6Disabled(link string) bool {
	var setting []byte
	err := m.ns.Do(func() (err error) {
		setting, err = os.ReadFile("/proc/sys/net/ipv6/conf/" + link + "/disable_ipv6")
		return err
	})
	return errors.Is(err, os.ErrNotExist) || string(setting) == "1\n"
}

// add implements AddBy. The caller holds m.changeMu.
func (m *Manager) add(s Spec, deadline time.Time) error {
	link, err := m.resolve(s)
	if err != nil {
		return err
	}
	copies, err := m.findCopies(s.Address.Addr())
	if err != nil {
		return err
	}
	request := addrRequest{
		addr:  kernelAddr{prefix: s.hostPrefix(), index: link.Index, label: labelFor(link.Name)},
		flags: unix.NLM_F_CREATE | unix.NLM_F_EXCL,
	}
	// A usable managed copy in the right place only needs a new lifetime. All other copies are removed.
	for _, a := range copies {
		inPlace := a.index == link.Index && a.prefix == s.hostPrefix()
		if inPlace && a.isManaged() && a.hasPassedDAD() {
			request.flags = unix.NLM_F_CREATE | unix.NLM_F_REPLACE
			continue
		}
		if err := m.removeCopy(a); err != nil {
			return err
		}
	}
	request.seconds, err = wholeSeconds(deadline.Sub(clock.Now()))
	if err != nil {
		return err
	}
	err = m.rtnl.setAddress(request)
	if errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("%w: another process added it to %s at the same time", ErrForeign, link.Name)
	}
	if err != nil {
		return err
	}
	if _, err := m.addSubnetRoute(s, link); err != nil {
		m.log.Error("failed to add the subnet route; clients in the subnet may not receive responses",
			"vip", s.Address, "err", err)
	}
	return m.verifyAdded(s, link, deadline)
}

// hasPassedDAD reports whether duplicate address detection has succeeded or was skipped.
func (a kernelAddr) hasPassedDAD() bool { return a.flags&(ifaFDADFailed|ifaFTentative) == 0 }

// verifyAdded reads back a VIP that was just added. It removes the VIP if the deadline has passed, or if the
// kernel did not store the tag, without which Sweep could not find it.
func (m *Manager) verifyAdded(s Spec, link Link, deadline time.Time) error {
	copies, err := m.findCopies(s.Address.Addr())
	if err != nil {
		return err
	}
	for _, a := range copies {
		if a.index != link.Index || a.prefix != s.hostPrefix() {
			continue
		}
		switch {
		case !a.isManaged():
			untagged := errors.New("the kernel cannot mark the address as managed by had: had requires Linux 4.18 or later")
			return errors.Join(untagged, m.remove(a))
		//safeguard:late-arming-stands
		case !clock.Now().Before(deadline):
			return errors.Join(ErrLate, m.remove(a))
		case !a.hasPassedDAD():
			return fmt.Errorf("the address has not passed duplicate address detection on %s", link.Name)
		}
		return nil
	}
	return fmt.Errorf("%w: it was removed from %s immediately after it was added", ErrGone, link.Name)
}

// RenewBy sets the lifetimes of the VIPs to end at deadline, as AddBy does, and restores their subnet routes.
// It never creates an address.
//
// The result joins one error for each VIP that was not renewed, such as ErrGone, ErrForeign or ErrLate.
// ErrLifetime means that too little time remains to renew any VIP.
func (m *Manager) RenewBy(specs []Spec, deadline time.Time) error {
	m.changeMu.Lock()
	defer m.changeMu.Unlock()
	table, err := m.rtnl.addresses()
	if err != nil {
		return fmt.Errorf("renewing VIPs: %w", err)
	}
	var errs []error
	var addrs []kernelAddr
	for _, s := range specs {
		a, err := table.findManaged(s.Address.Addr(), m.rtnl.linkName)
		if err != nil {
			errs = append(errs, fmt.Errorf("renewing VIP %s: %w", s, err))
			continue
		}
		addrs = append(addrs, a)
	}
	if len(addrs) == 0 {
		return errors.Join(errs...)
	}
	errs = append(errs, m.setLifetimes(addrs, deadline)...)
	m.restoreSubnetRoutes(specs)
	return errors.Join(errs...)
}

// setLifetimes renews existing addresses in batches, and returns an error for each failure.
func (m *Manager) setLifetimes(addrs []kernelAddr, deadline time.Time) []error {
	reqs := make([]addrRequest, len(addrs))
	seconds, err := wholeSeconds(deadline.Sub(clock.Now()))
	if err != nil {
		return []error{fmt.Errorf("renewing VIPs: %w", err)}
	}
	for i, a := range addrs {
		//safeguard:renewal-creates
		reqs[i] = addrRequest{addr: a, seconds: seconds, flags: unix.NLM_F_REPLACE, noCreate: !m.noCreateUnsupported}
	}
	var errs []error
	for i, err := range m.rtnl.setAddresses(reqs) {
		if errors.Is(err, unix.EINVAL) && !m.noCreateUnsupported {
			err = m.retryRejectedRenewal(addrs[i], deadline)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("renewing VIP %s: %w", addrs[i].prefix.Addr(), err))
		}
	}
	//safeguard:late-renewal-stands 2 lines
	if clock.Now().Before(deadline) {
		return errs
	}
	// The process was paused past the deadline, so the new lifetimes may outlast the lease.
	for _, a := range addrs {
		errs = append(errs, fmt.Errorf("renewing VIP %s: %w", a.prefix.Addr(), errors.Join(ErrLate, m.remove(a))))
	}
	return errs
}

// retryRejectedRenewal handles EINVAL from a renewal with the no-create flag. Normally this means that the
// address is gone. If it still exists, the kernel does not support the flag, and this and all later renewals
// omit it.
func (m *Manager) retryRejectedRenewal(a kernelAddr, deadline time.Time) error {
	table, err := m.rtnl.addresses()
	if err != nil {
		return err
	}
	if _, err := table.findManaged(a.prefix.Addr(), m.rtnl.linkName); err != nil {
		return err
	}
	m.log.Warn("kernel rejected the guarded renewal of a virtual IP; falling back to unguarded renewals",
		"vip", a.prefix.Addr())
	m.noCreateUnsupported = true
	seconds, err := wholeSeconds(deadline.Sub(clock.Now()))
	if err != nil {
		return err
	}
	return m.rtnl.setAddress(addrRequest{addr: a, seconds: seconds, flags: unix.NLM_F_REPLACE})
}

// Remove removes all managed and foreign copies of the VIP and verifies that they are gone. A missing VIP is
// not an error. ErrForeign means that a foreign copy cannot be removed safely. After any error the caller
// must not report the VIP as released.
func (m *Manager) Remove(s Spec) error {
	m.changeMu.Lock()
	defer m.changeMu.Unlock()
	copies, err := m.findCopies(s.Address.Addr())
	if err != nil {
		return fmt.Errorf("removing VIP %s: %w", s, err)
	}
	var errs []error
	for _, a := range copies {
		errs = append(errs, m.removeCopy(a))
	}
	remaining, err := m.findCopies(s.Address.Addr())
	err = errors.Join(append(errs, err)...)
	//safeguard:remove-unread
	if err == nil && len(remaining) > 0 {
		err = errors.New("the address is still assigned after it was removed")
	}
	if err != nil {
		return fmt.Errorf("removing VIP %s: %w", s, err)
	}
	if err := m.removeSubnetRoute(s); err != nil { // a leftover route attracts no traffic, so the VIP is still released
		m.log.Warn("failed to remove the subnet route", "vip", s.Address, "err", err)
	}
	return nil
}

// remove deletes one address, if it still exists.
func (m *Manager) remove(a kernelAddr) error {
	err := m.rtnl.deleteAddress(a)
	if errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.ENODEV) {
		return nil // already removed, or removed with its interface
	}
	return err
}

// Sweep removes the managed addresses for which keep returns false, and returns them. keep receives a /32 or
// /128, not the configured prefix.
func (m *Manager) Sweep(keep func(netip.Prefix) bool) ([]Held, error) {
	m.changeMu.Lock()
	defer m.changeMu.Unlock()
	table, err := m.rtnl.addresses()
	if err != nil {
		return nil, fmt.Errorf("removing stale VIPs: %w", err)
	}
	links, err := m.rtnl.links()
	if err != nil {
		links = nil // names are for messages only
	}
	var swept []Held
	var errs []error
	for _, a := range table.all {
		if !a.isManaged() || keep(a.prefix) {
			continue
		}
		if err := m.remove(a); err != nil {
			errs = append(errs, fmt.Errorf("removing stale VIP %s: %w", a.prefix.Addr(), err))
			continue
		}
		swept = append(swept, a.toHeld(links))
	}
	table, err = m.rtnl.addresses()
	if err != nil {
		errs = append(errs, fmt.Errorf("removing stale VIPs: %w", err))
	}
	for _, a := range table.all {
		//safeguard:sweep-unread 2 lines
		if a.isManaged() && !keep(a.prefix) {
			errs = append(errs, fmt.Errorf("removing stale VIP %s: the address is still assigned", a.prefix.Addr()))
		}
	}
	return swept, errors.Join(errs...)
}

// findCopies returns the managed and foreign copies of an address on all interfaces.
func (m *Manager) findCopies(ip netip.Addr) ([]kernelAddr, error) {
	table, err := m.rtnl.addresses()
	if err != nil {
		return nil, err
	}
	return table.copiesOf(ip), nil
}
