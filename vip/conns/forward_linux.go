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

// Forwarder is what this node forwards to other nodes. It is safe for concurrent use.
type Forwarder struct {
	vips  *vip.Manager
	gate  *filter.Filter
	conns *Table

	mu    sync.Mutex
	rules filter.Conn
	mute  *filter.Muter
	muted map[netip.Addr]MuteReason // all that hold for it
}

// NewForwarder prepares Forwards for the addresses of a Manager behind their gate. It opens no socket yet.
func NewForwarder(vips *vip.Manager, gate *filter.Filter, conns *Table) *Forwarder {
	return &Forwarder{vips: vips, gate: gate, conns: conns, rules: filter.NewConn(vips.Namespace()),
		mute: filter.NewMuter(vips.Namespace()), muted: map[netip.Addr]MuteReason{}}
}

// Close frees the sockets. The kernel continues to forward.
func (f *Forwarder) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return errors.Join(f.rules.Close(), f.mute.Close())
}

// Supported is nil where the kernel can forward connections to a node that has given its address away. The kernel is
// asked once.
func (*Forwarder) Supported() error { return supported() }

var supported = sync.OnceValue(func() error {
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("asking for forwarding of connections: %w", err)
	}
	for _, l := range lanes {
		t := c.AddTable(&nftables.Table{Family: l.table.Family, Name: fmt.Sprintf("had-check-%d", os.Getpid())})
		ch := c.AddChain(filter.NewChain(t, "c", nftables.ChainHookPrerouting, priority).Chain)
		c.AddRule(&nftables.Rule{Table: t, Chain: ch, Exprs: append(l.destination(), &expr.Dup{RegAddr: 1})})
		c.DelTable(t)
	}
	if err := c.Flush(); err != nil {
		return fmt.Errorf("this kernel cannot forward connections (CONFIG_NFT_DUP_IPV4, CONFIG_NFT_DUP_IPV6): %w", err)
	}
	return nil
})

// Ready sets up the tables that forward, still without elements. Existing elements stay.
func (f *Forwarder) Ready() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.ready(); err != nil {
		return fmt.Errorf("setting up the forwarding of connections: %w", err)
	}
	return nil
}

// Mute keeps an address behind a closed gate silent if somebody flushes the packet rules. That lasts until
// Unmute for each reason, or the end of this process, and for the newest d at most. EndDrain unmutes for Draining.
// It needs Linux 5.12.
func (f *Forwarder) Mute(a netip.Addr, why MuteReason, d time.Duration) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.muted[nl.Canonical(a)] |= why
	if err := f.mute.Add(nl.Canonical(a), d); err != nil {
		return fmt.Errorf("protecting %s from a flush of the packet rules: %w", a, err)
	}
	return nil
}

// Unmute lets an address answer again, unless it is muted for another reason. It asks the kernel nothing where nothing
// is muted.
func (f *Forwarder) Unmute(a netip.Addr, why MuteReason) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.unmute(nl.Canonical(a), why)
}

func (f *Forwarder) unmute(a netip.Addr, why MuteReason) {
	if f.muted[a] &^= why; f.muted[a] == 0 {
		delete(f.muted, a)
		f.mute.Remove(a)
	}
}

func (f *Forwarder) ready() error {
	if f.rules.Check(tables()) == nil {
		return nil
	}
	return f.rules.SetUp(tables())
}

func laneOf(a netip.Addr) lane {
	if a.Is4() {
		return lanes[0]
	}
	return lanes[1]
}

// elementsOf lists the elements for an address in each of the sets.
func (f *Forwarder) elementsOf(a netip.Addr, sets []*nftables.Set) (map[*nftables.Set][]nftables.SetElement, error) {
	l, found := laneOf(a), map[*nftables.Set][]nftables.SetElement{}
	for _, s := range sets {
		elems, err := f.rules.Elements(s)
		if err != nil {
			return nil, err
		}
		at := uint32(0)
		if s == l.mine || s == l.theirs {
			at = l.size // after the source
		}
		for _, e := range elems {
			if bytes.Equal(e.Key[at:at+l.size], a.AsSlice()) {
				found[s] = append(found[s], nftables.SetElement{Key: e.Key, Val: e.Val})
			}
		}
	}
	return found, nil
}

// exchange removes the elements for an address from some sets and adds what add collects, in one transaction.
// add gets the elements that were found. Those of the set mine are not removed.
func (f *Forwarder) exchange(a netip.Addr, sets []*nftables.Set,
	add func(*nftables.Conn, map[*nftables.Set][]nftables.SetElement) error) error {
	for try := 1; ; try++ {
		remove, err := f.elementsOf(a, sets)
		if err != nil {
			return err
		}
		err = f.rules.Change(func(c *nftables.Conn) (err error) {
			for _, s := range sets {
				if e := remove[s]; s != laneOf(a).mine {
					err = errors.Join(err, inParts(c.SetDeleteElements, s, e))
				}
			}
			return errors.Join(err, add(c, remove))
		})
		if err == nil || try == filter.MaxAttempts || !errors.Is(err, unix.ENOENT) {
			return err
		}
	}
}

// DrainTo gives an address away while its open connections continue. One transaction closes the gate for everything
// but open TCP connections, and forwards new connections to the new owner. Both end automatically after d. The
// address stays, and must get a lifetime that ends with the drain. self is this node on the link. DrainTo reads back
// that the gate is closed.
func (f *Forwarder) DrainTo(a netip.Addr, self, to vip.Peer, d time.Duration) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	a = nl.Canonical(a)
	err := errors.Join(self.ValidateFor(a), to.ValidateFor(a), validate(d))
	if err == nil {
		err = f.drainTo(a, self, to, d)
	}
	if errors.Is(err, unix.ENOENT) {
		err = errors.Join(filter.ErrNotSetUp, err)
	}
	if err != nil {
		return fmt.Errorf("giving %s away with its connections: %w", a, err)
	}
	return nil
}

// validate checks how long a drain is to last.
func validate(d time.Duration) error {
	if d < filter.MinTimeout || d > MaxDrainTime {
		return fmt.Errorf("a drain of %v: want %v to %v", d, filter.MinTimeout, MaxDrainTime)
	}
	return nil
}

func (f *Forwarder) drainTo(a netip.Addr, self, to vip.Peer, d time.Duration) error {
	if err := f.ready(); err != nil {
		return err
	}
	_ = f.mute.SetUp() // now, while the gate is open; Mute tries again, and says why it cannot
	l := laneOf(a)
	sets := append(l.nodes(), l.theirs)
	err := f.exchange(a, sets, func(c *nftables.Conn, had map[*nftables.Set][]nftables.SetElement) error {
		//safeguard:drain-there-outlives
		errs := []error{c.SetAddElements(l.there, pairs(a.AsSlice(), to.Address.AsSlice(), d)), l.hear(c, a, to, d),
			//safeguard:drain-gate-unread 17 lines
			filter.BeginDrain(c, a, d)}
		// A node that gives back what it took a moment ago still gets packets for connections of the node it took it from.
		//safeguard:drain-back-ends-early
		for _, s := range []*nftables.Set{l.back, l.from} {
			for i := range had[s] {
				had[s][i].Timeout = d
			}
			errs = append(errs, c.SetAddElements(s, had[s]))
		}
		if a.Is4() {
			//safeguard:drain-asks-as-owner
			errs = append(errs, c.SetAddElements(filter.ARPSenders, pairs(a.AsSlice(), self.Address.AsSlice(), d)))
		}
		return errors.Join(errs...)
	})
	if err != nil {
		return err
	}
	return f.gate.CheckShut(a)
}

// hear adds to the transaction that packets from a node are not forwarded to that node.
func (l lane) hear(c *nftables.Conn, a netip.Addr, p vip.Peer, d time.Duration) error {
	e := []nftables.SetElement{{Key: append(append(slices.Clone(a.AsSlice()), p.MAC...), 0, 0), Timeout: d}}
	return errors.Join(c.SetAddElements(l.from, e), c.SetDeleteElements(l.from, e), c.SetAddElements(l.from, e))
}

// TakeFrom prepares this node for an address that another node gives away with its connections. Until d has expired,
// TCP packets for the address that belong to no connection known here are forwarded to the old owner. Call it before
// the gate is opened and the address is announced.
func (f *Forwarder) TakeFrom(a netip.Addr, old vip.Peer, d time.Duration) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	a = nl.Canonical(a)
	err := errors.Join(old.ValidateFor(a), validate(d))
	if err == nil {
		err = f.takeFrom(a, old, d)
	}
	if err != nil {
		return fmt.Errorf("taking %s from %s with its connections: %w", a, old, err)
	}
	return nil
}

func (f *Forwarder) takeFrom(a netip.Addr, old vip.Peer, d time.Duration) error {
	if err := f.ready(); err != nil {
		return err
	}
	l := laneOf(a)
	//safeguard:drain-back-again
	return f.exchange(a, []*nftables.Set{l.there, l.back, l.mine},
		func(c *nftables.Conn, had map[*nftables.Set][]nftables.SetElement) error {
			// The connections are listed after the set: an element that has no connection now will not get one.
			conns, err := f.conns.Connections(a)
			if err != nil {
				return err
			}
			have := map[string]bool{}
			var fresh []nftables.SetElement
			for _, k := range conns {
				key := k.Key()
				have[string(key)] = true
				//safeguard:drain-own-forgotten
				fresh = append(fresh, nftables.SetElement{Key: key, Timeout: 2 * MaxDrainTime})
			}
			var over []nftables.SetElement
			for _, e := range had[l.mine] {
				if !have[string(e.Key)] {
					over = append(over, nftables.SetElement{Key: e.Key})
				}
			}
			return errors.Join(inParts(c.SetDeleteElements, l.mine, over), inParts(c.SetAddElements, l.mine, fresh),
				l.hear(c, a, old, d),
				//safeguard:drain-back-outlives
				c.SetAddElements(l.back, pairs(a.AsSlice(), old.Address.AsSlice(), d)))
		})
}

// inParts changes a set by a limited number of elements at a time, because one message can name only so many.
func inParts(change func(*nftables.Set, []nftables.SetElement) error, s *nftables.Set, e []nftables.SetElement) error {
	for part := range slices.Chunk(e, 500) {
		if err := change(s, part); err != nil {
			return err
		}
	}
	return nil
}

// EndDrain ends what DrainTo or TakeFrom began for the address. The gate stays as it is, but an address whose gate is
// closed is now closed for open connections too. It is no error when there was nothing to end. The tables are removed
// with the last address.
func (f *Forwarder) EndDrain(a netip.Addr) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.unmute(nl.Canonical(a), MuteDraining)
	if err := f.endDrain(nl.Canonical(a)); err != nil && !errors.Is(err, filter.ErrMissing) {
		return fmt.Errorf("ending the drain of %v: %w", a, err)
	}
	return nil
}

func (f *Forwarder) endDrain(a netip.Addr) error {
	// There may be a million connections. Without these sets nothing is forwarded, and the next drain drops old ones.
	err := f.exchange(a, laneOf(a).nodes(), func(c *nftables.Conn, _ map[*nftables.Set][]nftables.SetElement) error {
		return filter.EndDrain(c, a)
	})
	if err != nil && !errors.Is(err, filter.ErrMissing) {
		return err
	}
	left, err := f.drains()
	if err != nil || len(left) > 0 {
		return err
	}
	return f.rules.Drop(tables())
}

// TakeDown ends everything that DrainTo and TakeFrom began.
func (f *Forwarder) TakeDown() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	_ = f.mute.Close() // the socket is gone in any case
	if _, err := f.rules.Begin(); err != nil {
		return nil // nothing can have been begun either
	}
	if err := f.rules.Drop(tables()); err != nil {
		return fmt.Errorf("ending the forwarding of connections: %w", err)
	}
	return nil
}

// Drains lists the addresses whose connections are on two nodes, as the kernel has them; it is empty where there is
// no table.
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
	for _, l := range lanes {
		by := map[netip.Addr]*Drain{}
		for _, s := range []*nftables.Set{l.there, l.back} {
			elems, err := f.rules.Elements(s)
			if err != nil {
				return nil, fmt.Errorf("asking which connections are forwarded: %w", err)
			}
			for _, e := range elems {
				a, ok := netip.AddrFromSlice(e.Key)
				node, valid := netip.AddrFromSlice(e.Val)
				if !ok || !valid {
					continue
				}
				if by[a] == nil {
					by[a] = &Drain{Address: a}
				}
				if by[a].Remaining = max(by[a].Remaining, e.Expires); s == l.there {
					by[a].NewOwner = node
				} else {
					by[a].OldOwner = node
				}
			}
		}
		for _, d := range by {
			all = append(all, *d)
		}
	}
	slices.SortFunc(all, func(a, b Drain) int { return a.Address.Compare(b.Address) })
	return all, nil
}
