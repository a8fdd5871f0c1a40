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

	hasSYN, hasSYNOrPSH = filter.TCPFlags(0x02, expr.CmpOpNeq, 0), filter.TCPFlags(0x0a, expr.CmpOpNeq, 0)
	// exceedsHeader matches a segment that is longer than any TCP header. It reads the byte at offset 60, and nftables
	// skips a rule that reads past the end of the packet.
	exceedsHeader = append(filter.Load(expr.PayloadBaseTransportHeader, 60, 1), &expr.Cmp{Op: expr.CmpOpGte, Register: 1, Data: []byte{0}})

	connectionBlock = block{what: "new connections", matches: [][]expr.Any{hasSYN},
		ports4: newBlockedSet("closing4", nftables.TypeIPAddr, 73), ports6: newBlockedSet("closing6", nftables.TypeIP6Addr, 74)}
	requestBlock = block{what: "new requests", matches: [][]expr.Any{hasSYNOrPSH, exceedsHeader},
		ports4: newBlockedSet("ports4", nftables.TypeIPAddr, 71), ports6: newBlockedSet("ports6", nftables.TypeIP6Addr, 72)}
	blocks = []block{connectionBlock, requestBlock}
)

// A block drops each TCP segment that meets one of its matches, and goes to a port in its sets.
type block struct {
	what           string
	matches        [][]expr.Any
	ports4, ports6 *nftables.Set
}

func newBlockedSet(name string, address nftables.SetDatatype, id uint32) *nftables.Set {
	return &nftables.Set{Table: blockTable, Name: name, KeyType: nftables.MustConcatSetType(address, nftables.TypeInetService),
		Concatenation: true, HasTimeout: true, ID: id}
}

// blockRuleset returns the table that drops new connections and new requests. Its chain runs after DNAT, so that it sees
// the port on which the service listens.
func blockRuleset() filter.Tables {
	dropIfBlocked := func(match []expr.Any, family byte, destinationOffset, addrLen uint32, s *nftables.Set) []expr.Any {
		isBlocked := []expr.Any{
			&expr.Payload{DestRegister: keyRegister, Base: expr.PayloadBaseNetworkHeader, Offset: destinationOffset, Len: addrLen},
			&expr.Payload{DestRegister: keyRegister + addrLen/4, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
			&expr.Lookup{SourceRegister: keyRegister, SetName: s.Name, SetID: s.ID},
		}
		return filter.Join(filter.Meta(expr.MetaKeyNFPROTO, family), filter.TCP, match, isBlocked, filter.Drop)
	}

	t := filter.Tables{Markers: []*nftables.Set{requestBlock.ports4}}
	rules := [][]expr.Any{filter.Join(filter.Loopback, filter.Accept)}
	for _, b := range blocks {
		t.Sets = append(t.Sets, b.ports4, b.ports6)
		for _, match := range b.matches {
			rules = append(rules, dropIfBlocked(match, unix.NFPROTO_IPV4, 16, 4, b.ports4), dropIfBlocked(match, unix.NFPROTO_IPV6, 24, 16, b.ports6))
		}
	}
	t.Chains = []filter.Chain{filter.NewChain(blockTable, "in", nftables.ChainHookInput, chainPriority, rules...)}
	return t
}

// BlockConnections is like BlockRequests, but requests on the open connections still arrive.
func (f *Forwarder) BlockConnections(ports []netip.AddrPort) (unblock func() error, err error) {
	return f.keepBlocked(connectionBlock, ports)
}

// BlockRequests keeps new connections and new requests of other machines away from the ports, until the caller calls unblock.
// Responses still leave, and nothing is reset: a client repeats its packets meanwhile. See "Finishing requests" in
// vip/DESIGN.md.
func (f *Forwarder) BlockRequests(ports []netip.AddrPort) (unblock func() error, err error) {
	return f.keepBlocked(requestBlock, ports)
}

// keepBlocked blocks the ports, and renews that until the caller calls unblock.
func (f *Forwarder) keepBlocked(b block, ports []netip.AddrPort) (unblock func() error, err error) {
	if err := f.block(b, ports); err != nil {
		return nil, fmt.Errorf("blocking %s to %v: %w", b.what, ports, err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	renewed := make(chan error)
	go func() {
		var lastErr error
		for clock.Sleep(ctx, blockRenewalInterval) {
			if err := f.block(b, ports); err != nil {
				lastErr = fmt.Errorf("blocking %s to %v: %w", b.what, ports, err)
			}
		}
		renewed <- lastErr
	}()
	return func() error {
		cancel()
		return errors.Join(<-renewed, f.unblock(b, ports))
	}, nil
}

// block adds or renews the ports. It also restores the table after a flush of the ruleset.
func (f *Forwarder) block(b block, ports []netip.AddrPort) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.ensure(blockRuleset()); err != nil {
		return err
	}
	return f.rules.Change(func(c *nftables.Conn) (err error) {
		for _, port := range ports {
			set, element := b.element(port)
			err = errors.Join(err, queueRenewal(c, set, element))
		}
		return err
	})
}

// unblock removes the ports, and the table with the last port.
func (f *Forwarder) unblock(b block, ports []netip.AddrPort) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	err := f.rules.Change(func(c *nftables.Conn) (err error) {
		for _, port := range ports { // Deleting an element that has expired would abort the transaction.
			set, element := b.element(port)
			err = errors.Join(err, c.SetAddElements(set, element), c.SetDeleteElements(set, element))
		}
		return err
	})
	if errors.Is(err, unix.ENOENT) {
		return nil // The ruleset was flushed.
	}

	left := 0
	for _, set := range blockRuleset().Sets {
		elements, readErr := f.rules.Elements(set)
		left, err = left+len(elements), errors.Join(err, readErr)
	}
	if err == nil && left == 0 {
		err = f.rules.Drop(blockRuleset())
	}
	if err != nil {
		return fmt.Errorf("unblocking %s to %v: %w", b.what, ports, err)
	}
	return nil
}

func (b block) element(port netip.AddrPort) (*nftables.Set, []nftables.SetElement) {
	a, set := nl.Canonical(port.Addr()), b.ports6
	if a.Is4() {
		set = b.ports4
	}
	key := append(binary.BigEndian.AppendUint16(a.AsSlice(), port.Port()), 0, 0) // padded to a multiple of 4 bytes
	return set, []nftables.SetElement{{Key: key, Timeout: blockTimeout}}
}
