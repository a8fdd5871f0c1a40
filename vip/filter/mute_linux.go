package filter

import (
	"errors"
	"net/netip"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"hacluster/vip/internal/nl"
)

// Muter keeps silent the addresses that are here behind a closed gate, also when the gate is flushed. Its
// tables belong to this process: `nft flush ruleset` spares them, and they end with it. They only drop what a closed
// gate drops, too. Only one goroutine may use it at a time.
//
// Every error ends all of it. So no fault leaves an address silent that has come back.
type Muter struct {
	rules Conn
	ready bool
	held  map[netip.Addr]bool
}

// NewMuter prepares a Mute. It opens no socket yet.
func NewMuter(ns nl.Namespace) *Muter {
	return &Muter{rules: NewConn(ns), held: map[netip.Addr]bool{}}
}

// SetUp sets up the tables, still without addresses. It needs Linux 5.12.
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

// Add mutes an address until Remove, and for d at most.
func (m *Muter) Add(a netip.Addr, d time.Duration) error {
	if err := m.SetUp(); err != nil {
		return err
	}
	m.held[a] = true
	return m.change(a, d)
}

// Remove lets an address answer again. The tables go with the last one.
func (m *Muter) Remove(a netip.Addr) {
	was := m.held[a]
	switch delete(m.held, a); {
	case m.ready && len(m.held) == 0:
		if m.ready = false; m.rules.Drop(muteTables()) != nil {
			_ = m.Close() // has the same effect, but keeps other programs waiting
		}
	case was:
		_ = m.change(a, 0) // after an error nothing is muted
	}
}

// change replaces the elements of an address; without a time it only removes them.
func (m *Muter) change(a netip.Addr, d time.Duration) error {
	sets := []*nftables.Set{muted6}
	if a.Is4() {
		sets = []*nftables.Set{muted4, mutedARP}
	}
	err := m.rules.Change(func(c *nftables.Conn) (err error) {
		for _, s := range sets { // an element that has expired cannot be deleted
			e := []nftables.SetElement{{Key: a.AsSlice(), Timeout: max(d, time.Second)}}
			if err = errors.Join(err, c.SetAddElements(s, e), c.SetDeleteElements(s, e)); d > 0 {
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

// Close ends all of it.
func (m *Muter) Close() error {
	m.ready = false
	clear(m.held)
	return m.rules.Close()
}

var (
	muteInet = &nftables.Table{Family: nftables.TableFamilyINet, Name: TableName + "-mute"}
	muteARP  = &nftables.Table{Family: nftables.TableFamilyARP, Name: TableName + "-mute"}

	muted4   = &nftables.Set{Table: muteInet, Name: "muted4", KeyType: nftables.TypeIPAddr, HasTimeout: true, ID: 1}
	muted6   = &nftables.Set{Table: muteInet, Name: "muted6", KeyType: nftables.TypeIP6Addr, HasTimeout: true, ID: 2}
	mutedARP = &nftables.Set{Table: muteARP, Name: "muted4", KeyType: nftables.TypeIPAddr, HasTimeout: true, ID: 3}
)

// muteTables come right after the chains of the gate.
func muteTables() Tables {
	v4, v6 := Meta(expr.MetaKeyNFPROTO, unix.NFPROTO_IPV4), Meta(expr.MetaKeyNFPROTO, unix.NFPROTO_IPV6)
	const network, transport = expr.PayloadBaseNetworkHeader, expr.PayloadBaseTransportHeader
	muted := func(s *nftables.Set, base expr.PayloadBase, offset uint32) []expr.Any {
		return append(Load(base, offset, s.KeyType.Bytes), in(s)...)
	}
	return Tables{Markers: []*nftables.Set{muted4, mutedARP}, Sets: []*nftables.Set{muted4, muted6, mutedARP},
		Chains: []Chain{
			NewChain(muteInet, "in", nftables.ChainHookPrerouting, priorityIn+1,
				Join(TCP, NotSYN, Accept),
				Join(Loopback, Accept),
				Join(v4, muted(muted4, network, 16), local(false), Drop),
				Join(v6, muted(muted6, network, 24), local(false), Drop),
			),
			NewChain(muteInet, "out", nftables.ChainHookPostrouting, priorityOut+1,
				Join(TCP, Accept),
				Join(v6, muted(muted6, network, 8), local(true), Drop),
				Join(v6, Meta(expr.MetaKeyL4PROTO, unix.IPPROTO_ICMPV6), match(transport, 0, advertise),
					muted(muted6, transport, 8), Drop),
			),
			NewChain(muteARP, "out", nftables.ChainHookRef(arpOut), 1,
				Join(match(network, 0, ethernet...), muted(mutedARP, network, 14), Drop),
			),
		}}
}
