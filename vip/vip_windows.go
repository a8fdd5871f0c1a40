package vip

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"hacluster/internal/clock"
	"hacluster/vip/internal/nl"
)

// Manager manages the addresses of this machine. It is safe for concurrent use. It stores nothing but the marks of our
// addresses; every call asks Windows.
type Manager struct {
	log    *slog.Logger
	change sync.Mutex // held while addresses are changed: reading, changing and reading back belong together
}

// Open prepares a Manager.
func Open(log *slog.Logger) (*Manager, error) { return &Manager{log: log}, nil }

// Namespace does nothing on Windows.
func (*Manager) Namespace() nl.Namespace { return nl.Namespace{} }

// Close does nothing. The addresses stay until their lifetime ends.
func (*Manager) Close() error { return nil }

// Snapshot reads the state from Windows.
func (*Manager) Snapshot() (v Snapshot, err error) {
	all, err := rows()
	if err == nil {
		v.links, err = links()
	}
	if err != nil {
		return Snapshot{}, fmt.Errorf("looking at this machine's addresses: %w", err)
	}
	v.addrs = table(all)
	return v, nil
}

// describeRoutes describes none on Windows.
func describeRoutes(*Manager, func(int) string) (string, error) { return "", nil }

func table(all []row) addressTable {
	addrs := make([]kernelAddr, len(all))
	for i, r := range all {
		addrs[i] = r.address()
	}
	return newAddressTable(addrs)
}

func (m *Manager) add(s Spec, deadline time.Time) error {
	link, err := m.resolve(s)
	if err != nil {
		return err
	}
	there, err := find(s.Address.Addr())
	if err != nil {
		return err
	}
	held := false
	for _, r := range there {
		if r.ours && !r.duplicate() && int(r.InterfaceIndex) == link.Index {
			held = true
		} else if err := m.clear(r); err != nil {
			return err
		}
	}
	if held {
		return errors.Join(m.renew([]Spec{s}, deadline)...)
	}
	r, err := newRow(s, link)
	if err != nil {
		return err
	}
	// Before it is added: if this process is killed in between, the supervisor must recognise the address.
	if err := r.mark(anyTime); err != nil {
		return err
	}
	if err := r.live(deadline); err != nil {
		return errors.Join(err, r.unmark())
	}
	if err := createAddress(&r.MibUnicastIpAddressRow); err != nil {
		return errors.Join(err, r.remove()) // and its mark
	}
	all, err := rows()
	if err != nil {
		return err
	}
	if r, err = readBack(all, s.Address.Addr(), deadline); err != nil {
		return err
	}
	return r.mark(r.created())
}

// readBack finds our address in what Windows has after a change. It removes the address if the lease has expired, or
// if another machine uses it.
func readBack(all []row, a netip.Addr, deadline time.Time) (row, error) {
	for _, r := range all {
		switch {
		case !r.ours || r.addr() != a:
			continue
		case !clock.Now().Before(deadline):
			return r, errors.Join(ErrLate, r.remove())
		case r.duplicate():
			return r, errors.Join(errors.New("another machine uses the address (duplicate address detection)"), r.remove())
		}
		return r, nil
	}
	return row{}, ErrGone
}

// RenewBy gives all addresses a new lifetime, which ends at an instant, as in AddBy. It never creates one: a missing
// address is reported as ErrGone, and the caller decides. The error joins one error per address that was not renewed.
func (m *Manager) RenewBy(specs []Spec, deadline time.Time) error {
	m.change.Lock()
	defer m.change.Unlock()
	return errors.Join(m.renew(specs, deadline)...)
}

// renew reads the table twice, however many addresses there are: others wait for it.
func (m *Manager) renew(specs []Spec, deadline time.Time) (errs []error) {
	all, err := rows()
	if err != nil {
		return []error{fmt.Errorf("renewing VIPs: %w", err)}
	}
	table, name := table(all), func(index int) string { return fmt.Sprintf("interface %d", index) }
	failed := make([]error, len(specs))
	for i, s := range specs {
		if _, failed[i] = table.present(s.Address.Addr(), name); failed[i] != nil {
			continue
		}
		for _, r := range all {
			if r.ours && r.addr() == s.Address.Addr() && failed[i] == nil {
				if failed[i] = r.live(deadline); failed[i] == nil {
					failed[i] = renewAddress(&r.MibUnicastIpAddressRow)
				}
			}
		}
	}
	if all, err = rows(); err != nil {
		return []error{fmt.Errorf("renewing VIPs: %w", err)}
	}
	for i, s := range specs {
		if failed[i] == nil {
			_, failed[i] = readBack(all, s.Address.Addr(), deadline)
		}
		if failed[i] != nil {
			errs = append(errs, fmt.Errorf("renewing VIP %s: %w", s, failed[i]))
		}
	}
	return errs
}

// Remove removes the address from this machine, from every interface and whoever added it, and reads back that it is
// gone. It is no error when the address was not there.
func (m *Manager) Remove(s Spec) error { return m.remove(s, func(row) bool { return true }) }

// RemoveForeign removes a copy, set by somebody else, of an address that this node holds.
func (m *Manager) RemoveForeign(s Spec) error {
	return m.remove(s, func(r row) bool { return !r.ours })
}

func (m *Manager) remove(s Spec, which func(row) bool) error {
	m.change.Lock()
	defer m.change.Unlock()
	there, err := find(s.Address.Addr())
	for _, r := range there {
		if which(r) {
			err = errors.Join(err, m.clear(r))
		}
	}
	if err != nil {
		return fmt.Errorf("removing VIP %s: %w", s, err)
	}
	return nil
}

// clear removes an address of the cluster, ours or set by hand.
func (m *Manager) clear(r row) error {
	if !r.ours {
		m.log.Warn("removing a floating address that was set by hand", "vip", r.addr())
	}
	return r.remove()
}

// Sweep removes the addresses of had for which keep returns false, and returns the removed ones. keep gets the prefix
// as Windows has it, so compare addresses, not prefixes.
func (m *Manager) Sweep(keep func(netip.Prefix) bool) ([]Held, error) {
	m.change.Lock()
	defer m.change.Unlock()
	all, err := rows()
	if err != nil {
		return nil, fmt.Errorf("sweeping VIPs: %w", err)
	}
	known, _ := links() // names are for messages only
	var swept []Held
	var errs []error
	for _, r := range all {
		a := r.address()
		if !r.ours || keep(a.prefix) {
			continue
		}
		if err := r.remove(); err != nil {
			errs = append(errs, fmt.Errorf("sweeping VIP %s: %w", r.addr(), err))
			continue
		}
		swept = append(swept, a.held(known))
	}
	return swept, errors.Join(errs...)
}
