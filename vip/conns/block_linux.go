package conns

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
	"hacluster/vip/filter"
	"hacluster/vip/internal/nl"
)

// A port stays blocked for blockTimeout after the latest renewal, so an agent that dies cannot leave it blocked.
const blockTimeout, blockRenewalInterval = 5 * time.Second, time.Second

var (
	blockTable = &nftables.Table{Family: nftables.TableFamilyINet, Name: filter.TableName + "-finish"}
	blocked4   = newBlockedSet("ports4", nftables.TypeIPAddr, 71)
	blocked6   = newBlockedSet("ports6", nftables.TypeIP6Addr, 72)
)

func newBlockedSet(name string, address nftables.SetDatatype, id uint32) *nftables.Set {
	return &nftables.Set{Table: blockTable, Name: name, KeyType: nftables.MustConcatSetType(address, nftables.TypeInetService),
		Concatenation: true, HasTimeout: true, ID: id}
}

// blockRuleset returns the table that drops new connections and new requests. Its chain runs after DNAT, so that it sees
// the port on which the service listens.
func blockRuleset() filter.Tables {
	synOrPSH := filter.TCPFlags(0x0a, expr.CmpOpNeq, 0)
	dropIfBlocked := func(family byte, destinationOffset, addrLen uint32, s *nftables.Set) []expr.Any {
		isBlocked := []expr.Any{
			&expr.Payload{DestRegister: keyRegister, Base: expr.PayloadBaseNetworkHeader, Offset: destinationOffset, Len: addrLen},
			&expr.Payload{DestRegister: keyRegister + addrLen/4, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
			&expr.Lookup{SourceRegister: keyRegister, SetName: s.Name, SetID: s.ID},
		}
		return filter.Join(filter.Meta(expr.MetaKeyNFPROTO, family), filter.TCP, synOrPSH, isBlocked, filter.Drop)
	}
	return filter.Tables{
		Markers: []*nftables.Set{blocked4},
		Sets:    []*nftables.Set{blocked4, blocked6},
		Chains: []filter.Chain{filter.NewChain(blockTable, "in", nftables.ChainHookInput, chainPriority,
			filter.Join(filter.Loopback, filter.Accept),
			dropIfBlocked(unix.NFPROTO_IPV4, 16, 4, blocked4),
			dropIfBlocked(unix.NFPROTO_IPV6, 24, 16, blocked6),
		)},
	}
}

// BlockRequests keeps new connections and new requests of other machines away from the ports, until the caller calls unblock.
// Responses still leave, and nothing is reset: a client repeats its packets meanwhile. See "Finishing requests" in
// vip/DESIGN.md.
func (f *Forwarder) BlockRequests(ports []netip.AddrPort) (unblock func() error, err error) {
	if err := f.block(ports); err != nil {
		return nil, fmt.Errorf("blocking new requests to %v: %w", ports, err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	renewed := make(chan error)
	go func() {
		var lastErr error
		for clock.Sleep(ctx, blockRenewalInterval) {
			if err := f.block(ports); err != nil {
				lastErr = fmt.Errorf("blocking new requests to %v: %w", ports, err)
			}
		}
		renewed <- lastErr
	}()
	return func() error {
		cancel()
		return errors.Join(<-renewed, f.unblock(ports))
	}, nil
}

// block adds or renews the ports. It also restores the table after a flush of the ruleset.
func (f *Forwarder) block(ports []netip.AddrPort) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.ensure(blockRuleset()); err != nil {
		return err
	}
	return f.rules.Change(func(c *nftables.Conn) (err error) {
		for _, port := range ports {
			set, element := blockedElement(port)
			err = errors.Join(err, queueRenewal(c, set, element))
		}
		return err
	})
}

// unblock removes the ports, and the table with the last port.
func (f *Forwarder) unblock(ports []netip.AddrPort) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	err := f.rules.Change(func(c *nftables.Conn) (err error) {
		for _, port := range ports { // Deleting an element that has expired would abort the transaction.
			set, element := blockedElement(port)
			err = errors.Join(err, c.SetAddElements(set, element), c.SetDeleteElements(set, element))
		}
		return err
	})
	if errors.Is(err, unix.ENOENT) {
		return nil // The ruleset was flushed.
	}

	left4, err4 := f.rules.Elements(blocked4)
	left6, err6 := f.rules.Elements(blocked6)
	if err = errors.Join(err, err4, err6); err == nil && len(left4)+len(left6) == 0 {
		err = f.rules.Drop(blockRuleset())
	}
	if err != nil {
		return fmt.Errorf("unblocking new requests to %v: %w", ports, err)
	}
	return nil
}

func blockedElement(port netip.AddrPort) (*nftables.Set, []nftables.SetElement) {
	a, set := nl.Canonical(port.Addr()), blocked6
	if a.Is4() {
		set = blocked4
	}
	key := append(binary.BigEndian.AppendUint16(a.AsSlice(), port.Port()), 0, 0) // padded to a multiple of 4 bytes
	return set, []nftables.SetElement{{Key: key, Timeout: blockTimeout}}
}
