package vip

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"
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
}

func (v Snapshot) linkName(index int) string {
	if l := v.links[index]; l.name != "" {
		return l.name
	}
	return fmt.Sprintf("interface %d", index)
}

// Resolve is like Manager.Resolve, but uses the snapshot.
func (v Snapshot) Resolve(s Spec) (Link, error) {
	l, err := v.resolve(s)
	if err != nil {
		return Link{}, fmt.Errorf("finding the interface of VIP %s: %w", s, err)
	}
	return l, nil
}

func (v Snapshot) resolve(s Spec) (Link, error) {
	if err := s.validate(); err != nil {
		return Link{}, err
	}
	return chooseLink(s, v.links, v.addrs.foreign)
}

// Present is like Manager.Present, but uses the snapshot.
func (v Snapshot) Present(s Spec) (bool, error) {
	_, err := v.addrs.findManaged(s.Address.Addr(), v.linkName)
	if errors.Is(err, ErrGone) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("looking for VIP %s: %w", s, err)
	}
	return true, nil
}

// HeldLink returns the interface on which this node holds the VIP, or ErrGone or ErrForeign.
func (v Snapshot) HeldLink(s Spec) (Link, error) {
	a, err := v.addrs.findManaged(s.Address.Addr(), v.linkName)
	if err != nil {
		return Link{}, err
	}
	l, ok := v.links[a.index]
	if !ok {
		return Link{}, fmt.Errorf("%w: interface %d is gone", ErrNoInterface, a.index)
	}
	return l.toLink(slices.ContainsFunc(v.addrs.foreign, func(o kernelAddr) bool {
		return o.index == a.index && matchSubnet(s, o) > 0
	})), nil
}

// MACs returns the set of this node's MAC addresses, keyed by their raw bytes.
func (v Snapshot) MACs() map[string]bool {
	own := map[string]bool{}
	for _, l := range v.links {
		own[string(l.mac)] = true
	}
	return own
}

// Peer returns this node's own address on the network of a VIP.
func (v Snapshot) Peer(s Spec) (Peer, error) {
	link, err := v.resolve(s)
	if err != nil {
		return Peer{}, err
	}
	best := Peer{MAC: link.MAC}
	rank := 0
	for _, a := range v.addrs.foreign {
		if r := matchSubnet(s, a); a.index == link.Index && r > rank {
			best.Address, rank = a.prefix.Addr(), r
		}
	}
	if rank == 0 {
		return Peer{}, fmt.Errorf("interface %s has no address in the subnet of %s", link.Name, s.Address)
	}
	return best, best.ValidateFor(s.Address.Addr())
}

// FindForeign returns a copy of the VIP that had did not add, if there is one.
func (v Snapshot) FindForeign(s Spec) (set Held, found bool) {
	for _, a := range v.addrs.copiesOf(s.Address.Addr()) {
		if !a.isManaged() {
			return a.toHeld(v.links), true
		}
	}
	return Held{}, false
}

// Held returns the addresses that had has added to this node.
func (m *Manager) Held() ([]Held, error) {
	v, err := m.Snapshot()
	if err != nil {
		return nil, fmt.Errorf("asking which VIPs are held: %w", err)
	}
	var held []Held
	for _, a := range v.addrs.all {
		if a.isManaged() {
			held = append(held, a.toHeld(v.links))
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
