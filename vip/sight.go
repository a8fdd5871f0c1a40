package vip

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// addressTable is all addresses of this node at one moment. Several callers share it, so it is read-only.
type addressTable struct {
	all  []kernelAddr // by address
	rest []kernelAddr // those that are not ours: they determine the interface of an address
}

func newAddressTable(all []kernelAddr) addressTable {
	slices.SortStableFunc(all, func(a, b kernelAddr) int { return a.prefix.Addr().Compare(b.prefix.Addr()) })
	t := addressTable{all: all}
	for _, a := range all {
		if !a.ours() {
			t.rest = append(t.rest, a)
		}
	}
	return t
}

// at returns where on this node an address is, ours or not. Its cost does not depend on the number of addresses.
func (t addressTable) at(ip netip.Addr) []kernelAddr {
	first, _ := slices.BinarySearchFunc(t.all, ip, func(a kernelAddr, ip netip.Addr) int {
		return a.prefix.Addr().Compare(ip)
	})
	last := first
	for last < len(t.all) && t.all[last].prefix.Addr() == ip {
		last++
	}
	return t.all[first:last:last]
}

// present finds the address as this node holds it. ErrForeign: only somebody else's copy exists. ErrGone: it is
// missing or unusable.
func (t addressTable) present(ip netip.Addr, name func(index int) string) (kernelAddr, error) {
	there := t.at(ip)
	for _, a := range there {
		//safeguard:foreign-adopted
		if a.ours() && a.flags&ifaFDADFailed == 0 {
			return a, nil
		}
	}
	for _, a := range there {
		if !a.ours() {
			return kernelAddr{}, fmt.Errorf("%w: %s on %s", ErrForeign, a.prefix, name(a.index))
		}
	}
	return kernelAddr{}, ErrGone
}

// Snapshot is the state of this node's interfaces and addresses at one moment, for callers with several questions.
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

// Resolve is Manager.Resolve at that moment.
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
	return choose(s, v.links, v.addrs.rest)
}

// Present is Manager.Present at that moment.
func (v Snapshot) Present(s Spec) (bool, error) {
	_, err := v.addrs.present(s.Address.Addr(), v.linkName)
	if errors.Is(err, ErrGone) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("looking for VIP %s: %w", s, err)
	}
	return true, nil
}

// HeldLink returns the interface on which this node holds the address. ErrGone and ErrForeign when it does not.
func (v Snapshot) HeldLink(s Spec) (Link, error) {
	a, err := v.addrs.present(s.Address.Addr(), v.linkName)
	if err != nil {
		return Link{}, err
	}
	l, ok := v.links[a.index]
	if !ok {
		return Link{}, fmt.Errorf("%w: interface %d is gone", ErrNoInterface, a.index)
	}
	return l.link(slices.ContainsFunc(v.addrs.rest, func(o kernelAddr) bool {
		return o.index == a.index && fit(s, o) > 0
	})), nil
}

// MACs returns the link-layer addresses of this node.
func (v Snapshot) MACs() map[string]bool {
	own := map[string]bool{}
	for _, l := range v.links {
		own[string(l.mac)] = true
	}
	return own
}

// Peer returns how other nodes reach this node on the link of an address.
func (v Snapshot) Peer(s Spec) (Peer, error) {
	link, err := v.resolve(s)
	if err != nil {
		return Peer{}, err
	}
	best := Peer{MAC: link.MAC}
	rank := 0
	for _, a := range v.addrs.rest {
		if r := fit(s, a); a.index == link.Index && r > rank {
			best.Address, rank = a.prefix.Addr(), r
		}
	}
	if rank == 0 {
		return Peer{}, fmt.Errorf("interface %s has no address in the subnet of %s", link.Name, s.Address)
	}
	return best, best.ValidateFor(s.Address.Addr())
}

// FindForeign finds an address on this node that was not added by had, as the kernel has it; false: there is none.
func (v Snapshot) FindForeign(s Spec) (set Held, found bool) {
	for _, a := range v.addrs.at(s.Address.Addr()) {
		if !a.ours() {
			return a.held(v.links), true
		}
	}
	return Held{}, false
}

// Held lists the addresses of had on this node, as the kernel has them.
func (m *Manager) Held() ([]Held, error) {
	v, err := m.Snapshot()
	if err != nil {
		return nil, fmt.Errorf("asking which VIPs are held: %w", err)
	}
	var held []Held
	for _, a := range v.addrs.all {
		if a.ours() {
			held = append(held, a.held(v.links))
		}
	}
	return held, nil
}

func (a kernelAddr) held(links map[int]kernelLink) Held {
	valid := Forever
	if a.valid != lifetimeForever {
		valid = time.Duration(a.valid) * time.Second
	}
	return Held{Address: a.prefix, Interface: links[a.index].name, Valid: valid}
}
