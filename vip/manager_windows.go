package vip

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/vip/internal/nl"
)

// Manager manages the VIPs of this machine. It caches nothing: every call reads the address table and the
// marks in the registry. It is safe for concurrent use.
type Manager struct {
	log      *slog.Logger
	changeMu sync.Mutex // serializes each sequence of read, change and verify
}

// Open returns a Manager.
func Open(log *slog.Logger) (*Manager, error) { return &Manager{log: log}, nil }

// Namespace returns a placeholder, because Windows has no network namespaces.
func (*Manager) Namespace() nl.Namespace { return nl.Namespace{} }

// Close does nothing. The addresses stay until their lifetime ends.
func (*Manager) Close() error { return nil }

// Snapshot reads the current interfaces and addresses.
func (*Manager) Snapshot() (snap Snapshot, err error) {
	all, err := readAddressRows()
	if err == nil {
		snap.links, err = readLinks()
	}
	if err != nil {
		return Snapshot{}, fmt.Errorf("listing the IP addresses of this node: %w", err)
	}
	snap.addrs = tableFromRows(all)
	return snap, nil
}

// describeRoutes is not implemented on Windows.
func (*Manager) describeRoutes(func(int) string) (string, error) { return "", nil }

func tableFromRows(all []addressRow) addressTable {
	addrs := make([]kernelAddr, len(all))
	for i, r := range all {
		addrs[i] = r.toKernelAddr()
	}
	return newAddressTable(addrs)
}

// add implements AddBy. The caller holds m.changeMu.
func (m *Manager) add(s Spec, deadline time.Time) error {
	link, err := m.resolve(s)
	if err != nil {
		return err
	}
	copies, err := findCopies(s.Address.Addr())
	if err != nil {
		return err
	}
	held := false
	for _, r := range copies {
		if r.managed && !r.isDuplicate() && int(r.InterfaceIndex) == link.Index {
			held = true
		} else if err := m.removeCopy(r); err != nil {
			return err
		}
	}
	if held {
		return errors.Join(m.renew([]Spec{s}, deadline)...)
	}
	r, err := newAddressRow(s, link)
	if err != nil {
		return err
	}
	// Mark the address first, so that the supervisor recognizes it even if this process is killed right after
	// adding it.
	if err := r.mark(creationPending); err != nil {
		return err
	}
	if err := r.setLifetime(deadline); err != nil {
		return errors.Join(err, r.unmark())
	}
	if err := createAddress(&r.MibUnicastIpAddressRow); err != nil {
		return errors.Join(err, r.remove()) // also deletes the mark
	}
	all, err := readAddressRows()
	if err != nil {
		return err
	}
	if r, err = verifyChange(all, s.Address.Addr(), deadline); err != nil {
		return err
	}
	return r.mark(r.creationTime())
}

// verifyChange returns the managed row for an address that was just added or renewed. It removes the address
// if the deadline has passed.
func verifyChange(all []addressRow, a netip.Addr, deadline time.Time) (addressRow, error) {
	for _, r := range all {
		switch {
		case !r.managed || r.addr() != a:
			continue
		case !clock.Now().Before(deadline):
			return r, errors.Join(ErrLate, r.remove())
		case r.isDuplicate():
			return r, ErrDuplicate // The address does not answer. It stays so that Snapshot.IsDuplicate shows the cause.
		}
		return r, nil
	}
	return addressRow{}, ErrGone
}

// RenewBy sets the lifetimes of the VIPs to end at deadline, as AddBy does. It never creates an address. The
// result joins one error for each VIP that was not renewed, such as ErrGone.
func (m *Manager) RenewBy(specs []Spec, deadline time.Time) error {
	m.changeMu.Lock()
	defer m.changeMu.Unlock()
	return errors.Join(m.renew(specs, deadline)...)
}

// renew runs with changeMu held, so it reads the address table only twice, regardless of the number of VIPs.
func (m *Manager) renew(specs []Spec, deadline time.Time) (errs []error) {
	all, err := readAddressRows()
	if err != nil {
		return []error{fmt.Errorf("renewing VIPs: %w", err)}
	}
	table := tableFromRows(all)
	linkName := func(index int) string { return fmt.Sprintf("interface %d", index) }
	failed := make([]error, len(specs))
	for i, s := range specs {
		_, failed[i] = table.findManaged(s.Address.Addr(), linkName)
		if failed[i] == nil {
			failed[i] = renewRows(all, s.Address.Addr(), deadline)
		}
	}
	if all, err = readAddressRows(); err != nil {
		return []error{fmt.Errorf("renewing VIPs: %w", err)}
	}
	for i, s := range specs {
		if failed[i] == nil {
			_, failed[i] = verifyChange(all, s.Address.Addr(), deadline)
		}
		if failed[i] != nil {
			errs = append(errs, fmt.Errorf("renewing VIP %s: %w", s, failed[i]))
		}
	}
	return errs
}

// renewRows sets a new lifetime on the managed rows of an address.
func renewRows(rows []addressRow, a netip.Addr, deadline time.Time) error {
	for _, r := range rows {
		if !r.managed || r.addr() != a {
			continue
		}
		if err := r.setLifetime(deadline); err != nil {
			return err
		}
		if err := renewAddress(&r.MibUnicastIpAddressRow); err != nil {
			return err
		}
	}
	return nil
}

// Remove removes all managed and foreign copies of the VIP and verifies that they are gone. A missing VIP is
// not an error.
func (m *Manager) Remove(s Spec) error { return m.remove(s, func(addressRow) bool { return true }) }

// RemoveForeign removes the copies of a VIP that had did not add.
func (m *Manager) RemoveForeign(s Spec) error {
	return m.remove(s, func(r addressRow) bool { return !r.managed })
}

func (m *Manager) remove(s Spec, matches func(addressRow) bool) error {
	m.changeMu.Lock()
	defer m.changeMu.Unlock()
	copies, err := findCopies(s.Address.Addr())
	for _, r := range copies {
		if matches(r) {
			err = errors.Join(err, m.removeCopy(r))
		}
	}
	if err != nil {
		return fmt.Errorf("removing VIP %s: %w", s, err)
	}
	return nil
}

// removeCopy removes one copy of a VIP, managed or foreign.
func (m *Manager) removeCopy(r addressRow) error {
	if !r.managed {
		m.log.Warn("virtual IP was added outside the cluster; removing it", "vip", r.addr())
	}
	return r.remove()
}

// Sweep removes the managed addresses for which keep returns false, and returns them. The prefix length that
// keep receives may differ from the configured one.
func (m *Manager) Sweep(keep func(netip.Prefix) bool) ([]Held, error) {
	m.changeMu.Lock()
	defer m.changeMu.Unlock()
	all, err := readAddressRows()
	if err != nil {
		return nil, fmt.Errorf("removing stale VIPs: %w", err)
	}
	known, _ := readLinks() // names are for messages only
	var swept []Held
	var errs []error
	for _, r := range all {
		a := r.toKernelAddr()
		if !r.managed || keep(a.prefix) {
			continue
		}
		if err := r.remove(); err != nil {
			errs = append(errs, fmt.Errorf("removing stale VIP %s: %w", r.addr(), err))
			continue
		}
		swept = append(swept, a.toHeld(known))
	}
	return swept, errors.Join(errs...)
}
