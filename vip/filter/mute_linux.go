package filter

import (
	"errors"
	"net/netip"
	"time"

	"github.com/google/nftables"

	"hacluster/vip/internal/nl"
)

// Muter keeps VIPs unreachable if the ruleset is flushed while their filter is closed. Its tables are owned
// by its socket, so `nft flush ruleset` skips them and they disappear when the process exits. They drop only
// packets that a closed filter also drops.
//
// Any error closes the socket and thus unmutes all VIPs, so that a failure cannot block a VIP that is back in
// service. A Muter is not safe for concurrent use.
type Muter struct {
	rules Conn
	ready bool
	muted map[netip.Addr]bool
}

// NewMuter returns a Muter. It opens its socket on first use.
func NewMuter(ns nl.Namespace) *Muter {
	return &Muter{rules: NewConn(ns), muted: map[netip.Addr]bool{}}
}

// SetUp creates the empty tables if necessary. It requires Linux 5.12.
func (m *Muter) SetUp() error {
	if m.ready {
		return nil
	}
	if err := m.rules.SetUpOwned(muteTables()); err != nil {
		return errors.Join(err, m.Close())
	}
	m.ready = true
	return nil
}

// Add mutes a VIP until Remove is called or d elapses. The minimum for d is one second.
func (m *Muter) Add(a netip.Addr, d time.Duration) error {
	if err := m.SetUp(); err != nil {
		return err
	}
	m.muted[a] = true
	return m.setTimeout(a, d)
}

// Remove unmutes a VIP. Removing the last one deletes the tables.
func (m *Muter) Remove(a netip.Addr) {
	wasMuted := m.muted[a]
	delete(m.muted, a)
	switch {
	case m.ready && len(m.muted) == 0:
		m.ready = false
		if err := m.rules.Drop(muteTables()); err != nil {
			_ = m.Close() // also deletes the tables, but blocks other nftables users for longer
		}
	case wasMuted:
		_ = m.setTimeout(a, 0) // an error unmutes everything
	}
}

// setTimeout replaces the elements of a VIP. If d is zero, it only deletes them.
func (m *Muter) setTimeout(a netip.Addr, d time.Duration) error {
	sets := []*nftables.Set{muted6}
	if a.Is4() {
		sets = []*nftables.Set{muted4, mutedARP}
	}
	err := m.rules.Change(func(c *nftables.Conn) (err error) {
		for _, s := range sets { // add first, because deleting an expired element fails
			e := []nftables.SetElement{{Key: a.AsSlice(), Timeout: max(d, time.Second)}}
			err = errors.Join(err, c.SetAddElements(s, e), c.SetDeleteElements(s, e))
			if d > 0 {
				err = errors.Join(err, c.SetAddElements(s, e))
			}
		}
		return err
	})
	if err != nil {
		return errors.Join(err, m.Close())
	}
	return nil
}

// Close unmutes all VIPs. The Muter can be used again.
func (m *Muter) Close() error {
	m.ready = false
	clear(m.muted)
	return m.rules.Close()
}

var (
	muteInet = &nftables.Table{Family: nftables.TableFamilyINet, Name: TableName + "-mute"}
	muteARP  = &nftables.Table{Family: nftables.TableFamilyARP, Name: TableName + "-mute"}

	muted4   = &nftables.Set{Table: muteInet, Name: "muted4", KeyType: nftables.TypeIPAddr, HasTimeout: true, ID: 1}
	muted6   = &nftables.Set{Table: muteInet, Name: "muted6", KeyType: nftables.TypeIP6Addr, HasTimeout: true, ID: 2}
	mutedARP = &nftables.Set{Table: muteARP, Name: "muted4", KeyType: nftables.TypeIPAddr, HasTimeout: true, ID: 3}
)

// muteTables returns the Muter's ruleset. Its chains run directly after those of the filter.
func muteTables() Tables {
	return Tables{
		Markers: []*nftables.Set{muted4, mutedARP},
		Sets:    []*nftables.Set{muted4, muted6, mutedARP},
		Chains: []Chain{
			NewChain(muteInet, "in", nftables.ChainHookPrerouting, priorityIn+1,
				Join(TCP, NotSYN, Accept),
				Join(Loopback, Accept),
				Join(isIPv4, ipv4Destination, inSet(muted4), toLocal, Drop),
				Join(isIPv6, ipv6Destination, inSet(muted6), toLocal, Drop),
			),
			NewChain(muteInet, "out", nftables.ChainHookPostrouting, priorityOut+1,
				Join(TCP, Accept),
				Join(isIPv6, ipv6Source, inSet(muted6), fromLocal, Drop),
				Join(isICMPv6(neighborAdvertisement), ndTarget, inSet(muted6), Drop),
			),
			NewChain(muteARP, "out", nftables.ChainHookRef(arpOut), 1,
				Join(isARP, arpSender, inSet(mutedARP), Drop),
			),
		},
	}
}
