package conns

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"hacluster/vip"
	"hacluster/vip/filter"
	"hacluster/vip/internal/nl"
)

// Forwarder makes the kernel forward TCP packets between the old and the new owner of a VIP, so that open
// connections survive a switchover. It is safe for concurrent use. See "Draining connections" in
// vip/DESIGN.md.
type Forwarder struct {
	vips   *vip.Manager
	filter *filter.Filter
	conns  *Table

	mu    sync.Mutex
	rules filter.Conn
	muter *filter.Muter
	muted map[netip.Addr]MuteReason // bit set of the current reasons
}

// NewForwarder returns a Forwarder. It opens its sockets on first use.
func NewForwarder(vips *vip.Manager, vipFilter *filter.Filter, conns *Table) *Forwarder {
	return &Forwarder{
		vips:   vips,
		filter: vipFilter,
		conns:  conns,
		rules:  filter.NewConn(vips.Namespace()),
		muter:  filter.NewMuter(vips.Namespace()),
		muted:  map[netip.Addr]MuteReason{},
	}
}

// Close closes the sockets, which unmutes all VIPs. The kernel continues to forward.
func (f *Forwarder) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return errors.Join(f.rules.Close(), f.muter.Close())
}

// Supported returns nil if the kernel can forward connections. The result is cached for the process.
func (*Forwarder) Supported() error { return supported() }

var supported = sync.OnceValue(func() error {
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("checking support for connection forwarding: %w", err)
	}
	for _, dt := range drainTables {
		t := c.AddTable(&nftables.Table{Family: dt.table.Family, Name: fmt.Sprintf("had-check-%d", os.Getpid())})
		ch := c.AddChain(filter.NewChain(t, "c", nftables.ChainHookInput, chainPriority).Chain)
		c.AddRule(&nftables.Rule{Table: t, Chain: ch, Exprs: append(dt.loadDestination(), &expr.Dup{RegAddr: 1})})
		c.AddRule(&nftables.Rule{Table: t, Chain: ch, Exprs: filter.Join(filter.TCP, rejectWithReset)})
		c.DelTable(t)
	}
	if err := c.Flush(); err != nil {
		return fmt.Errorf("this kernel does not support connection forwarding (requires CONFIG_NFT_DUP_IPV4, "+
			"CONFIG_NFT_DUP_IPV6 and CONFIG_NFT_REJECT): %w", err)
	}
	return nil
})

// Ready creates the forwarding tables ahead of a drain. Existing elements are kept.
func (f *Forwarder) Ready() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.ensure(drainRuleset()); err != nil {
		return fmt.Errorf("setting up connection forwarding: %w", err)
	}
	return nil
}

// Mute keeps a VIP unreachable even if the nftables ruleset, and with it the closed filter, is flushed. The
// VIP stays muted until every reason is cleared, the process exits, or the d of the latest call elapses.
// EndDrain clears MuteDraining. Mute requires Linux 5.12.
func (f *Forwarder) Mute(a netip.Addr, reason MuteReason, d time.Duration) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.muted[nl.Canonical(a)] |= reason
	if err := f.muter.Add(nl.Canonical(a), d); err != nil {
		return fmt.Errorf("protecting %s against an nftables ruleset flush: %w", a, err)
	}
	return nil
}

// Unmute clears one reason, and unmutes the VIP if no other reason remains.
func (f *Forwarder) Unmute(a netip.Addr, reason MuteReason) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.unmute(nl.Canonical(a), reason)
}

func (f *Forwarder) unmute(a netip.Addr, reason MuteReason) {
	f.muted[a] &^= reason
	if f.muted[a] == 0 {
		delete(f.muted, a)
		f.muter.Remove(a)
	}
}

// ensure creates the tables, unless they are complete.
func (f *Forwarder) ensure(tables filter.Tables) error {
	if f.rules.Check(tables) == nil {
		return nil
	}
	return f.rules.SetUp(tables)
}

func drainTableFor(a netip.Addr) drainTable {
	if a.Is4() {
		return drainTables[0]
	}
	return drainTables[1]
}

type elementsBySet map[*nftables.Set][]nftables.SetElement

// elementsOf returns the elements that belong to the VIP a in each of the sets.
func (f *Forwarder) elementsOf(a netip.Addr, sets []*nftables.Set) (elementsBySet, error) {
	dt := drainTableFor(a)
	found := elementsBySet{}
	for _, s := range sets {
		elems, err := f.rules.Elements(s)
		if err != nil {
			return nil, err
		}
		offset := uint32(0)
		if s == dt.localConns || s == dt.forwardedConns || s == dt.idleConns {
			offset = dt.addrLen // connection keys start with the client's address
		}
		for _, e := range elems {
			if bytes.Equal(e.Key[offset:offset+dt.addrLen], a.AsSlice()) {
				found[s] = append(found[s], nftables.SetElement{Key: e.Key, Val: e.Val})
			}
		}
	}
	return found, nil
}

// replaceElements deletes the elements of a VIP from the sets and applies add, in one transaction. add
// receives the elements that existed. Those of localConns are only read, not deleted. The transaction is
// retried if an element expires between reading and deleting it.
func (f *Forwarder) replaceElements(a netip.Addr, sets []*nftables.Set,
	add func(*nftables.Conn, elementsBySet) error) error {
	for try := 1; ; try++ {
		existing, err := f.elementsOf(a, sets)
		if err != nil {
			return err
		}
		err = f.rules.Change(func(c *nftables.Conn) (err error) {
			for _, s := range sets {
				if s != drainTableFor(a).localConns {
					err = errors.Join(err, changeInChunks(c.SetDeleteElements, s, existing[s]))
				}
			}
			return errors.Join(err, add(c, existing))
		})
		if !errors.Is(err, unix.ENOENT) || try == filter.MaxAttempts {
			return err
		}
	}
}

// DrainTo hands a VIP over to another node while its open connections continue on this node, self. One
// transaction closes the filter for everything but open TCP connections, and forwards new connections to the
// new owner. The kernel ends the drain after d. DrainTo verifies that the filter is closed.
//
// The VIP stays on the interface. The caller must give it a lifetime that ends with the drain.
func (f *Forwarder) DrainTo(a netip.Addr, self, to vip.Peer, d time.Duration) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	a = nl.Canonical(a)
	err := errors.Join(self.ValidateFor(a), to.ValidateFor(a), validateDrainTime(d))
	if err == nil {
		err = f.drainTo(a, self, to, d)
	}
	if errors.Is(err, unix.ENOENT) {
		err = errors.Join(filter.ErrNotSetUp, err)
	}
	if err != nil {
		return fmt.Errorf("handing over VIP %s with connection draining: %w", a, err)
	}
	return nil
}

func validateDrainTime(d time.Duration) error {
	if d < filter.MinTimeout || d > MaxDrainTime {
		return fmt.Errorf("drain time %v is outside the range %v to %v", d, filter.MinTimeout, MaxDrainTime)
	}
	return nil
}

func (f *Forwarder) drainTo(a netip.Addr, self, to vip.Peer, d time.Duration) error {
	if err := f.ensure(drainRuleset()); err != nil {
		return err
	}
	_ = f.muter.SetUp() // do the slow part before the filter closes; Mute retries and reports errors
	dt := drainTableFor(a)
	sets := append(dt.peerSets(), dt.forwardedConns, dt.idleConns)
	err := f.replaceElements(a, sets, func(c *nftables.Conn, existing elementsBySet) error {
		errs := []error{
			c.SetAddElements(dt.newOwner, mapEntry(a.AsSlice(), to.Address.AsSlice(), d)),
			dt.queuePeerMAC(c, a, to, d),
			//safeguard:drain-filter-unread 19 lines
			filter.BeginDrain(c, a, d),
		}
		// If this node only just took the VIP over, it still receives packets for the previous owner's
		// connections. Keep forwarding them for the whole drain.
		for _, s := range []*nftables.Set{dt.oldOwner, dt.peerMACs} {
			for i := range existing[s] {
				existing[s][i].Timeout = d
			}
			errs = append(errs, c.SetAddElements(s, existing[s]))
		}
		if a.Is4() {
			errs = append(errs, c.SetAddElements(filter.ARPSenders, mapEntry(a.AsSlice(), self.Address.AsSlice(), d)))
		}
		return errors.Join(errs...)
	})
	if err != nil {
		return err
	}
	return f.filter.CheckShut(a)
}

// queuePeerMAC records a peer's MAC address, so that packets from the peer are not forwarded back to it.
func (dt drainTable) queuePeerMAC(c *nftables.Conn, a netip.Addr, p vip.Peer, d time.Duration) error {
	key := slices.Concat(a.AsSlice(), p.MAC, []byte{0, 0}) // padded to a multiple of 4 bytes
	return queueRenewal(c, dt.peerMACs, []nftables.SetElement{{Key: key, Timeout: d}})
}

// queueRenewal sets the timeouts of the elements. Adding, deleting and adding again does that whether or not they exist.
func queueRenewal(c *nftables.Conn, s *nftables.Set, e []nftables.SetElement) error {
	return errors.Join(c.SetAddElements(s, e), c.SetDeleteElements(s, e), c.SetAddElements(s, e))
}

// TakeFrom prepares this node to take over a VIP that the old owner is draining. For the duration d, TCP
// packets of unknown connections are forwarded to the old owner. Call it before opening the filter and
// announcing the VIP.
func (f *Forwarder) TakeFrom(a netip.Addr, old vip.Peer, d time.Duration) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	a = nl.Canonical(a)
	err := errors.Join(old.ValidateFor(a), validateDrainTime(d))
	if err == nil {
		err = f.takeFrom(a, old, d)
	}
	if err != nil {
		return fmt.Errorf("taking over VIP %s from %s with connection draining: %w", a, old, err)
	}
	return nil
}

func (f *Forwarder) takeFrom(a netip.Addr, old vip.Peer, d time.Duration) error {
	if err := f.ensure(drainRuleset()); err != nil {
		return err
	}
	dt := drainTableFor(a)
	// Clearing newOwner matters if the VIP returns while this node is still draining it.
	sets := []*nftables.Set{dt.newOwner, dt.oldOwner, dt.localConns}
	return f.replaceElements(a, sets, func(c *nftables.Conn, existing elementsBySet) error {
		// The connections are listed after the set was read, so an element without a connection is stale.
		conns, err := f.conns.Connections(a)
		if err != nil {
			return err
		}
		return errors.Join(
			dt.queueLocalConns(c, existing[dt.localConns], conns),
			dt.queuePeerMAC(c, a, old, d),
			c.SetAddElements(dt.oldOwner, mapEntry(a.AsSlice(), old.Address.AsSlice(), d)),
		)
	})
}

// queueLocalConns updates the set localConns from its tracked elements to this node's open connections.
func (dt drainTable) queueLocalConns(c *nftables.Conn, tracked []nftables.SetElement, open []Conn) error {
	isOpen := map[string]bool{}
	var current, stale []nftables.SetElement
	for _, conn := range open {
		key := conn.Key()
		isOpen[string(key)] = true
		current = append(current, nftables.SetElement{Key: key, Timeout: openConnTimeout})
	}
	for _, e := range tracked {
		if !isOpen[string(e.Key)] {
			stale = append(stale, nftables.SetElement{Key: e.Key})
		}
	}
	return errors.Join(
		changeInChunks(c.SetDeleteElements, dt.localConns, stale),
		changeInChunks(c.SetAddElements, dt.localConns, current),
	)
}

// changeInChunks applies change to a few elements at a time, because a netlink attribute is limited to 64
// KiB.
func changeInChunks(change func(*nftables.Set, []nftables.SetElement) error,
	s *nftables.Set, e []nftables.SetElement) error {
	for part := range slices.Chunk(e, 500) {
		if err := change(s, part); err != nil {
			return err
		}
	}
	return nil
}

// EndDrain undoes DrainTo or TakeFrom for a VIP, if either is in effect. A closed filter then blocks open
// connections too. Ending the last drain deletes the forwarding tables.
func (f *Forwarder) EndDrain(a netip.Addr) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.unmute(nl.Canonical(a), MuteDraining)
	if err := f.endDrain(nl.Canonical(a)); err != nil && !errors.Is(err, filter.ErrMissing) {
		return fmt.Errorf("stopping connection draining for %v: %w", a, err)
	}
	return nil
}

func (f *Forwarder) endDrain(a netip.Addr) error {
	// Clearing the peer sets stops all forwarding. The connection sets can hold a million elements, so they
	// are left for the next drain to clean up.
	err := f.replaceElements(a, drainTableFor(a).peerSets(), func(c *nftables.Conn, _ elementsBySet) error {
		return filter.EndDrain(c, a)
	})
	if err != nil && !errors.Is(err, filter.ErrMissing) {
		return err
	}
	left, err := f.drains()
	if err != nil || len(left) > 0 {
		return err
	}
	return f.rules.Drop(drainRuleset())
}

// TakeDown stops all forwarding, unblocks all ports and unmutes all VIPs.
func (f *Forwarder) TakeDown() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	_ = f.muter.Close() // the socket is closed even on error
	if _, err := f.rules.Begin(); err != nil {
		return nil // without nftables there is nothing to remove
	}
	if err := errors.Join(f.rules.Drop(drainRuleset()), f.rules.Drop(blockRuleset())); err != nil {
		return fmt.Errorf("removing connection forwarding: %w", err)
	}
	return nil
}

// Drains reads the active drains from the kernel, sorted by VIP. Missing tables are not an error.
func (f *Forwarder) Drains() ([]Drain, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	all, err := f.drains()
	if errors.Is(err, filter.ErrMissing) {
		return nil, nil
	}
	return all, err
}

func (f *Forwarder) drains() ([]Drain, error) {
	var all []Drain
	for _, dt := range drainTables {
		byVIP := map[netip.Addr]*Drain{}
		for _, s := range []*nftables.Set{dt.newOwner, dt.oldOwner} {
			elems, err := f.rules.Elements(s)
			if err != nil {
				return nil, fmt.Errorf("listing forwarded connections: %w", err)
			}
			for _, e := range elems {
				a, ok := netip.AddrFromSlice(e.Key)
				node, valid := netip.AddrFromSlice(e.Val)
				if !ok || !valid {
					continue
				}
				if byVIP[a] == nil {
					byVIP[a] = &Drain{Address: a}
				}
				byVIP[a].Remaining = max(byVIP[a].Remaining, e.Expires)
				if s == dt.newOwner {
					byVIP[a].NewOwner = node
				} else {
					byVIP[a].OldOwner = node
				}
			}
		}
		for _, d := range byVIP {
			all = append(all, *d)
		}
	}
	slices.SortFunc(all, func(a, b Drain) int { return a.Address.Compare(b.Address) })
	return all, nil
}
