package vip

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/clock"
)

// Add is AddBy with a lifetime that starts now.
func (m *Manager) Add(s Spec, lifetime time.Duration) error {
	return m.AddBy(s, clock.Now().Add(lifetime))
}

// AddBy adds the VIP to its interface until deadline, an instant on the boot-time clock, and verifies the
// result. The kernel lifetime is rounded down to whole seconds. Lease holders must use AddBy rather than Add,
// because a relative lifetime becomes too long if the process is paused before the call.
//
// A VIP that this node already holds gets the new lifetime, and moves if it is on another interface. A
// foreign copy is replaced, because it would outlive the lease.
//
// The error may wrap ErrLifetime, ErrForeign, ErrNoInterface, ErrLate or ErrGone.
func (m *Manager) AddBy(s Spec, deadline time.Time) error {
	m.changeMu.Lock()
	defer m.changeMu.Unlock()
	if err := m.add(s, deadline); err != nil {
		return fmt.Errorf("adding VIP %s: %w", s, err)
	}
	return nil
}

// Renew is RenewBy with a lifetime that starts now.
func (m *Manager) Renew(specs []Spec, lifetime time.Duration) error {
	return m.RenewBy(specs, clock.Now().Add(lifetime))
}

// Present reports whether this node holds a usable copy of the VIP. It returns ErrForeign if there is only a
// foreign copy.
func (m *Manager) Present(s Spec) (bool, error) {
	v, err := m.Snapshot()
	if err != nil {
		return false, err
	}
	return v.Present(s)
}

// Resolve returns the interface for a VIP: the configured one, or else the one with an address in the VIP's
// subnet. See Link.Mismatch for an exception. If there is no unique match, the error wraps ErrNoInterface and
// lists the candidates.
func (m *Manager) Resolve(s Spec) (Link, error) {
	v, err := m.Snapshot()
	if err != nil {
		return Link{}, fmt.Errorf("finding the interface of VIP %s: %w", s, err)
	}
	return v.Resolve(s)
}

func (m *Manager) resolve(s Spec) (Link, error) {
	v, err := m.Snapshot()
	if err != nil {
		return Link{}, err
	}
	return v.resolve(s)
}

// chooseLink picks the interface of an address.
func chooseLink(s Spec, links map[int]kernelLink, addrs []kernelAddr) (Link, error) {
	rank := map[int]int{} // by interface: how well its best address fits
	for _, a := range addrs {
		rank[a.index] = max(rank[a.index], matchSubnet(s, a))
	}
	if s.Interface != "" {
		for _, l := range links {
			if l.name != s.Interface {
				continue
			}
			// The subnet decides. Clients would hear of no move on a card that is mistyped, or has got another one's name.
			right, err := chooseLink(Spec{Address: s.Address}, links, addrs)
			sure := slices.ContainsFunc(addrs, func(a kernelAddr) bool { // a wider subnet may be that of a VPN
				return a.index == right.Index && matchSubnet(s, a) >= contains && a.prefix.Bits() >= s.Address.Bits()
			})
			if err != nil || !sure || rank[l.index] >= contains {
				return l.toLink(rank[l.index] > 0), nil
			}
			right.Mismatch = fmt.Sprintf("interface is %q, but its subnet is that of %s", l.name, right.Name)
			return right, nil
		}
		return Link{}, fmt.Errorf("%w: there is no interface %q; there are: %s", ErrNoInterface, s.Interface,
			describeLinks(links, addrs))
	}
	best, found := 0, []kernelLink(nil)
	for _, l := range links {
		r := rank[l.index]
		if r == 0 || l.flags&iffLoopback != 0 || r < best {
			continue
		}
		if r > best {
			best, found = r, nil
		}
		found = append(found, l)
	}
	switch len(found) {
	case 1:
		return found[0].toLink(true), nil
	case 0:
		return Link{}, fmt.Errorf("%w: no interface has an address in %s; there are: %s; "+
			"set interface = \"...\" or correct the address", ErrNoInterface, s.Address.Masked(), describeLinks(links, addrs))
	}
	names := make([]string, 0, len(found))
	for _, l := range found {
		names = append(names, l.name)
	}
	slices.Sort(names)
	return Link{}, fmt.Errorf("%w: %s all have an address in %s; set interface = \"...\" to one of them",
		ErrNoInterface, strings.Join(names, ", "), s.Address.Masked())
}

// contains is the fit of an address whose subnet has the VIP in it.
const contains = 2

// matchSubnet rates how well an address marks its interface as the right one for the VIP: from 0, not at all, to 3, exactly
// the same subnet. The VIP itself and other VIPs of ours do not count, or the first VIP would attract the others to a
// wrong interface.
func matchSubnet(s Spec, a kernelAddr) int {
	switch {
	case a.isManaged() || a.prefix.Addr() == s.Address.Addr():
		return 0
	case a.prefix.Masked() == s.Address.Masked():
		return 3
	case a.prefix.Contains(s.Address.Addr()):
		return contains
	case s.Address.Contains(a.prefix.Addr()) && !a.prefix.IsSingleIP():
		return 1
	}
	return 0
}

func (l kernelLink) toLink(inSubnet bool) Link {
	return Link{Name: l.name, Index: l.index, Up: l.isUp(), Carrier: l.hasCarrier(), MAC: l.mac, InSubnet: inSubnet,
		NoARP: l.flags&(iffLoopback|iffNoARP) != 0, Ethernet: l.hardware == hardwareEthernet && len(l.mac) == 6}
}

// describeLinks lists the interfaces and their addresses for error messages.
func describeLinks(links map[int]kernelLink, addrs []kernelAddr) string {
	own := map[int][]string{}
	for _, a := range addrs {
		if !a.isManaged() && !a.prefix.Addr().IsLinkLocalUnicast() {
			own[a.index] = append(own[a.index], a.prefix.String())
		}
	}
	var all []string
	for _, l := range links {
		if l.flags&iffLoopback != 0 {
			continue
		}
		text := "no address"
		if len(own[l.index]) > 0 {
			text = strings.Join(own[l.index], ", ")
		}
		if !l.isUp() {
			text += ", down"
		}
		all = append(all, l.name+" ("+text+")")
	}
	if len(all) == 0 {
		return "none"
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}
