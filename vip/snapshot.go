package vip

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"hacluster/internal/base/text"
)

// addressTable holds all addresses of this node at one moment. It is shared and must not be modified.
type addressTable struct {
	all     []kernelAddr // sorted by address
	foreign []kernelAddr // those that had did not add; they determine the interface for a VIP
}

func newAddressTable(all []kernelAddr) addressTable {
	slices.SortStableFunc(all, func(a, b kernelAddr) int { return a.prefix.Addr().Compare(b.prefix.Addr()) })
	t := addressTable{all: all}
	for _, a := range all {
		if !a.isManaged() {
			t.foreign = append(t.foreign, a)
		}
	}
	return t
}

// copiesOf returns the managed and foreign copies of an address on all interfaces.
func (t addressTable) copiesOf(ip netip.Addr) []kernelAddr {
	first, _ := slices.BinarySearchFunc(t.all, ip, func(a kernelAddr, ip netip.Addr) int {
		return a.prefix.Addr().Compare(ip)
	})
	last := first
	for last < len(t.all) && t.all[last].prefix.Addr() == ip {
		last++
	}
	return t.all[first:last:last]
}

// findManaged returns the usable managed copy of an address. If there is none, it returns ErrForeign if a
// foreign copy exists, and ErrGone otherwise. name provides interface names for the error.
func (t addressTable) findManaged(ip netip.Addr, name func(index int) string) (kernelAddr, error) {
	copies := t.copiesOf(ip)
	for _, a := range copies {
		//safeguard:foreign-adopted
		if a.isManaged() && a.flags&ifaFDADFailed == 0 {
			return a, nil
		}
	}
	for _, a := range copies {
		if !a.isManaged() {
			return kernelAddr{}, fmt.Errorf("%w: %s on %s", ErrForeign, a.prefix, name(a.index))
		}
	}
	return kernelAddr{}, ErrGone
}

// Snapshot holds this node's interfaces and addresses, so that several queries need only one read from the
// kernel.
type Snapshot struct {
	links map[int]kernelLink
	addrs addressTable

	isIPv6Disabled func(link string) bool // queries the kernel; nil on Windows
}

func (snap Snapshot) linkName(index int) string {
	if l := snap.links[index]; l.name != "" {
		return l.name
	}
	return fmt.Sprintf("interface %d", index)
}

// Resolve is like Manager.Resolve, but uses the snapshot.
func (snap Snapshot) Resolve(s Spec) (Link, error) {
	l, err := snap.resolve(s)
	if err != nil {
		return Link{}, fmt.Errorf("finding the interface of VIP %s: %w", s, err)
	}
	return l, nil
}

func (snap Snapshot) resolve(s Spec) (Link, error) {
	if err := s.validate(); err != nil {
		return Link{}, err
	}
	link, err := chooseLink(s, snap.links, snap.addrs.foreign)
	if err != nil {
		return Link{}, err
	}

	// An address in the subnet proves that the interface has IPv6.
	mayLackIPv6 := s.Address.Addr().Is6() && !link.InSubnet && snap.isIPv6Disabled != nil
	if mayLackIPv6 && snap.isIPv6Disabled(link.Name) {
		return Link{}, &InterfaceError{
			Problem: "IPv6 is disabled for interface " + link.Name,
			Hint: text.Local.Choose("Check the sysctl setting disable_ipv6 and the kernel parameter ipv6.disable",
				"Enable IPv6 in the properties of the network adapter"),
		}
	}
	return link, nil
}

// Present is like Manager.Present, but uses the snapshot.
func (snap Snapshot) Present(s Spec) (bool, error) {
	_, err := snap.addrs.findManaged(s.Address.Addr(), snap.linkName)
	if errors.Is(err, ErrGone) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("checking whether VIP %s is assigned: %w", s, err)
	}
	return true, nil
}

// IsDuplicate reports whether duplicate address detection has disabled this node's copy of the VIP. Such a copy does not
// count as present, and AddBy replaces it.
func (snap Snapshot) IsDuplicate(s Spec) bool {
	return slices.ContainsFunc(snap.addrs.copiesOf(s.Address.Addr()), func(a kernelAddr) bool {
		return a.isManaged() && a.flags&ifaFDADFailed != 0
	})
}

// HeldLink returns the interface on which this node holds the VIP, or ErrGone or ErrForeign.
func (snap Snapshot) HeldLink(s Spec) (Link, error) {
	a, err := snap.addrs.findManaged(s.Address.Addr(), snap.linkName)
	if err != nil {
		return Link{}, err
	}
	l, ok := snap.links[a.index]
	if !ok {
		return Link{}, fmt.Errorf("%w: interface %d no longer exists", ErrNoInterface, a.index)
	}
	inSubnet := slices.ContainsFunc(snap.addrs.foreign, func(o kernelAddr) bool {
		return o.index == a.index && matchSubnet(s, o) != matchNone
	})
	return l.toLink(s, inSubnet), nil
}

// MACs returns the set of this node's MAC addresses, keyed by their raw bytes.
func (snap Snapshot) MACs() map[string]bool {
	own := map[string]bool{}
	for _, l := range snap.links {
		own[string(l.mac)] = true
	}
	return own
}

// Peer returns this node's own address on the network of a VIP.
func (snap Snapshot) Peer(s Spec) (Peer, error) {
	if s.NoARP {
		return Peer{}, fmt.Errorf("forwarding packets by MAC address without ARP: %w", errors.ErrUnsupported)
	}
	link, err := snap.resolve(s)
	if err != nil {
		return Peer{}, err
	}
	best := Peer{MAC: link.MAC}
	bestMatch := matchNone
	for _, a := range snap.addrs.foreign {
		match := matchSubnet(s, a)
		if a.index == link.Index && match > bestMatch {
			best.Address = a.prefix.Addr()
			bestMatch = match
		}
	}
	if bestMatch == matchNone {
		return Peer{}, fmt.Errorf("interface %s has no address in the subnet of %s", link.Name, s.Address)
	}
	return best, best.ValidateFor(s.Address.Addr())
}

// FindForeign returns a copy of the VIP that had did not add, if there is one.
func (snap Snapshot) FindForeign(s Spec) (set Held, found bool) {
	for _, a := range snap.addrs.copiesOf(s.Address.Addr()) {
		if !a.isManaged() {
			return a.toHeld(snap.links), true
		}
	}
	return Held{}, false
}

// Held returns the addresses that had has added to this node.
func (m *Manager) Held() ([]Held, error) {
	snap, err := m.Snapshot()
	if err != nil {
		return nil, fmt.Errorf("listing the assigned VIPs: %w", err)
	}
	var held []Held
	for _, a := range snap.addrs.all {
		if a.isManaged() {
			held = append(held, a.toHeld(snap.links))
		}
	}
	return held, nil
}

func (a kernelAddr) toHeld(links map[int]kernelLink) Held {
	valid := Forever
	if a.validSeconds != lifetimeForever {
		valid = time.Duration(a.validSeconds) * time.Second
	}
	return Held{Address: a.prefix, Interface: links[a.index].name, Valid: valid}
}

// Unplugged returns the addresses of this node that exist only on interfaces that are down or have no
// carrier.
func (m *Manager) Unplugged() ([]netip.Addr, error) {
	snap, err := m.Snapshot()
	if err != nil {
		return nil, fmt.Errorf("checking the link state of interfaces: %w", err)
	}
	return unpluggedAddrs(snap.links, snap.addrs.all), nil
}

func unpluggedAddrs(links map[int]kernelLink, addrs []kernelAddr) (out []netip.Addr) {
	works := map[netip.Addr]bool{}
	for _, a := range addrs {
		l, known := links[a.index]
		linkWorks := !known || (l.isUp() && l.hasCarrier()) // an unknown interface may have just been added
		works[a.prefix.Addr()] = works[a.prefix.Addr()] || linkWorks
	}
	for a, w := range works {
		if !w {
			out = append(out, a)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out
}
