package filter

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"hacluster/internal/clock"
	"hacluster/vip/internal/nl"
)

// Filter is the kernel gate of one network namespace. It is safe for concurrent use. Its own state only decides which
// of the two alive sets is written next.
type Filter struct {
	mu    sync.Mutex
	ns    nl.Namespace
	rules Conn
	sock  *nl.Socket               // for changes of elements; kept open; nil until needed and after any error
	side  int                      // of the alive sets: the one that the next renewal writes
	ends  map[netip.Addr]time.Time // armed by this process; missing: unknown

	stall func() // tests only: pauses the process between reading the clock and sending the message
}

// New prepares a Gate. It opens no socket yet.
func New(ns nl.Namespace) *Filter { return &Filter{ns: ns, rules: NewConn(ns)} }

// Close frees the sockets. The tables stay in the kernel.
func (g *Filter) Close() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return errors.Join(g.rules.Close(), g.forget())
}

// forget closes the socket for elements, because answers may be left in it after an error. The caller holds mu.
func (g *Filter) forget() (err error) {
	if g.sock != nil {
		err = g.sock.Close()
		g.sock = nil
	}
	return err
}

// Supported is nil where the kernel supports the gate and this process may set it up. It creates and deletes scratch
// tables within one transaction, so they are never visible.
func Supported() error {
	c, err := nftables.New(nftables.AsLasting())
	if err != nil {
		return fmt.Errorf("asking for the kernel gate: %w", err)
	}
	// Closing waits until the kernel has freed the tables. An agent that starts has no time for that.
	defer func() { go c.CloseLasting() }()
	name := fmt.Sprintf("had-check-%d", os.Getpid())
	for _, f := range []nftables.TableFamily{nftables.TableFamilyINet, nftables.TableFamilyARP} {
		t := c.AddTable(&nftables.Table{Family: f, Name: name})
		set := &nftables.Set{Table: t, Name: "s", KeyType: nftables.TypeIPAddr, HasTimeout: true, ID: 1}
		hook := nftables.ChainHookPrerouting
		if f == nftables.TableFamilyARP {
			hook = nftables.ChainHookRef(arpIn)
		}
		ch := c.AddChain(NewChain(t, "c", hook, 0).Chain)
		if err := c.AddSet(set, nil); err != nil {
			return fmt.Errorf("asking for the kernel gate: %w", err)
		}
		if f == nftables.TableFamilyINet {
			c.AddRule(&nftables.Rule{Table: t, Chain: ch, Exprs: Join(local(false), Accept)})
		}
		c.DelTable(t)
	}
	err = c.Flush()
	switch {
	case errors.Is(err, unix.EPERM):
		return fmt.Errorf("the kernel gate needs CAP_NET_ADMIN: %w", err)
	case err != nil:
		return fmt.Errorf("this kernel has no nf_tables with inet, arp and fib (CONFIG_NF_TABLES_INET, "+
			"CONFIG_NF_TABLES_ARP, CONFIG_NFT_FIB_INET): %w", err)
	}
	return nil
}

// IntactMessage tells administrators what is known of the gate when Entries returns no error.
const IntactMessage = "all rules of the tables inet had and arp had are there"

// SetUp creates had's tables, sets and rules. It takes over those of a previous process with all live elements, and
// no packet is lost. Call it again after ErrNotSetUp. It fails when the tables belong to somebody else.
func (g *Filter) SetUp() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if err := g.rules.SetUp(tables()); err != nil {
		return fmt.Errorf("setting up the kernel gate: %w", err)
	}
	return nil
}

// Guard puts addresses under the gate, which is closed for them until it is opened. Call it before the address is
// added to an interface. For an address that is already served, call OpenUntil first.
func (g *Filter) Guard(addrs ...netip.Addr) error {
	return g.change("guarding", addrs, func(c elements, l lane, e []nftables.SetElement) error {
		return c.SetAddElements(l.managed, e)
	})
}

// Unguard removes addresses from the gate, after they were removed from the node. It is no error when they were not
// guarded.
func (g *Filter) Unguard(addrs ...netip.Addr) error {
	return g.change("ungating", addrs, func(c elements, l lane, e []nftables.SetElement) error {
		// Deleting a missing element would abort the transaction; adding an existing one does nothing.
		return errors.Join(c.SetAddElements(l.managed, e), c.SetDeleteElements(l.managed, e))
	})
}

// Shut closes the gate for the addresses at once, and reads back that it is closed. A renewal that arrives later is
// refused. It is no error when the gate was closed already.
func (g *Filter) Shut(addrs ...netip.Addr) error {
	err := g.change("shutting the gate for", addrs, func(c elements, l lane, e []nftables.SetElement) error {
		return shut(c, l, e)
	})
	if err != nil {
		return err
	}
	return g.CheckShut(addrs...)
}

// shut adds to the transaction that the gate is closed.
func shut(c elements, l lane, e []nftables.SetElement) error {
	var errs []error
	for _, s := range l.timed() {
		errs = append(errs, c.SetAddElements(s, lasting(e, MinTimeout)), c.SetDeleteElements(s, e))
	}
	return errors.Join(errs...)
}

// CheckShut reads back that the gate is closed.
func (g *Filter) CheckShut(addrs ...netip.Addr) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, a := range addrs {
		delete(g.ends, nl.Canonical(a))
	}
	for _, l := range lanes {
		for _, s := range l.timed() {
			if s == l.pass {
				continue
			}
			left, err := g.list(s)
			if err != nil {
				return fmt.Errorf("shutting the gate: %w", err)
			}
			for _, a := range addrs {
				//safeguard:gate-shut-unread
				if _, there := left[nl.Canonical(a)]; there {
					return fmt.Errorf("shutting the gate for %s: it is open again", a)
				}
			}
		}
	}
	return nil
}

// ShutAll closes the gate for every guarded address. Where there is no gate it does nothing.
func (g *Filter) ShutAll() error {
	addrs, err := g.guarded()
	if err == nil && len(addrs) > 0 {
		err = g.Shut(addrs...)
	}
	if errors.Is(err, ErrNotSetUp) {
		return nil
	}
	return err
}

// guarded lists the addresses under the gate, without checking that its rules are complete. ErrNotSetUp when there is
// no gate, when tables of this name belong to somebody else, or when this kernel has no nf_tables.
func (g *Filter) guarded() ([]netip.Addr, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	c, err := g.rules.Begin()
	if err != nil {
		return nil, fmt.Errorf("asking the kernel gate: %w", err)
	}
	if there, err := hasOwnTable(c, inet4.managed); err != nil || !there {
		return nil, errors.Join(ErrNotSetUp, err, g.rules.Close())
	}
	var all []netip.Addr
	for _, l := range []lane{inet4, inet6} {
		found, err := g.list(l.managed)
		if err != nil {
			return nil, fmt.Errorf("asking the kernel gate: %w", err)
		}
		for a := range found {
			all = append(all, a)
		}
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return all, nil
}

// OpenUntil opens the gate for the addresses until an instant of the boot-time clock, whether it was open or not. The
// caller must hold a lease until then. Errors: ErrLate, ErrNotSetUp.
func (g *Filter) OpenUntil(addrs []netip.Addr, until time.Time) error {
	return g.arming(addrs, until, true)
}

// RenewUntil keeps the gate open until an instant of the boot-time clock. It never reopens a closed gate: those
// addresses are reported as ErrClosed, and the others are renewed. Errors: ErrClosed, ErrLate, ErrNotSetUp.
func (g *Filter) RenewUntil(addrs []netip.Addr, until time.Time) error {
	//safeguard:gate-reopened
	return g.arming(addrs, until, false)
}

func (g *Filter) arming(addrs []netip.Addr, until time.Time, fresh bool) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	all := make([]netip.Addr, len(addrs))
	for i, a := range addrs {
		all[i] = nl.Canonical(a)
	}
	var errs []error
	//safeguard:gate-side-by-message
	for some := range slices.Chunk(all, batchMost) {
		err := g.armSome(some, until, fresh)
		if errs = append(errs, err); err != nil && !errors.Is(err, ErrClosed) {
			return errors.Join(errs...)
		}
	}
	if len(all) > 0 {
		g.side = 1 - g.side // not sooner: each transaction leaves the other side as it was
	}
	return errors.Join(errs...)
}

// armSome renews or opens as many addresses as fit into one transaction. Those whose gate had closed are reported as
// ErrClosed, and the others are renewed.
func (g *Filter) armSome(todo []netip.Addr, until time.Time, fresh bool) error {
	var gone []error
	for try := 0; len(todo) > 0; {
		err := g.armGate(todo, until, fresh)
		if err == nil {
			break
		}
		if !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("opening the kernel gate: %w", err)
		}
		// An element that the transaction needs no longer exists: find out which one.
		proven, err := g.proven()
		if err != nil {
			return fmt.Errorf("opening the kernel gate: %w", err)
		}
		before := len(todo)
		if !fresh {
			todo = slices.DeleteFunc(todo, func(a netip.Addr) bool {
				if !proven[a] {
					gone = append(gone, fmt.Errorf("renewing the kernel gate for %s: %w", a, ErrClosed))
				}
				return !proven[a]
			})
		}
		if try++; len(todo) == before && try >= MaxAttempts {
			return fmt.Errorf("opening the kernel gate: %w: the message was under way for over %v, %d times",
				ErrLate, ticketLife, try)
		}
	}
	return errors.Join(gone...)
}

// armGate is one attempt. ENOENT: the ticket had expired, the gate was closed for an address to renew, or the tables
// do not exist.
func (g *Filter) armGate(addrs []netip.Addr, until time.Time, fresh bool) error {
	ticket := []nftables.SetElement{{Key: make([]byte, 4)}}
	rand.Read(ticket[0].Key)
	c := newBatch()
	if err := c.SetAddElements(tickets, lasting(ticket, ticketLife)); err != nil {
		return err
	}
	if err := g.commit(c); err != nil {
		return err
	}
	// The ticket was made before now, so a transaction that finds it is handled before now + ticketLife. Subtract
	// only once: for the zero time Sub saturates, and a second subtraction would overflow to a very long time.
	//safeguard:gate-no-margin
	left := until.Sub(clock.Now().Add(ticketLife))
	if left < MinTimeout {
		return ErrLate
	}
	if g.stall != nil {
		g.stall()
	}
	c = newBatch()
	//safeguard:gate-no-ticket
	if err := c.SetDeleteElements(tickets, ticket); err != nil {
		return err
	}
	sides := g.sides(addrs, until)
	err := byLane(addrs, func(l lane, e []nftables.SetElement) error {
		return arm(c, l, sides, lasting(e, left), fresh)
	})
	if err != nil {
		return err
	}
	if err := g.commit(c); err != nil {
		return err
	}
	if g.ends == nil {
		g.ends = map[netip.Addr]time.Time{}
	}
	for _, a := range addrs {
		g.ends[a] = until
	}
	return nil
}

// sides returns the alive sets that must be written. It is one set while the other still covers the address, so that
// no packet is dropped in between. It is both when an older entry could outlive the new one.
func (g *Filter) sides(addrs []netip.Addr, until time.Time) []int {
	for _, a := range addrs {
		//safeguard:gate-one-side
		if end, ok := g.ends[a]; !ok || until.Before(end) {
			return []int{0, 1}
		}
	}
	return []int{g.side}
}

// arm adds to the transaction a new timeout for the elements. Kernels before 6.12 do not change the timeout of an
// existing element, so it is deleted and added. A missing element cannot be deleted, so it is added first.
func arm(c *batch, l lane, sides []int, e []nftables.SetElement, fresh bool) error {
	var errs []error
	if l.proof != nil {
		if fresh {
			errs = append(errs, c.SetAddElements(l.proof, e), c.SetAddElements(l.pass, e), c.SetDeleteElements(l.pass, e))
		}
		errs = append(errs, c.SetDeleteElements(l.proof, e), c.SetAddElements(l.proof, e))
	}
	for _, side := range sides {
		s := l.alive[side]
		errs = append(errs, c.SetAddElements(s, e), c.SetDeleteElements(s, e), c.SetAddElements(s, e))
	}
	return errors.Join(errs...)
}

// Entries lists the guarded addresses as the kernel has them. ErrNotSetUp when there is no gate, or its rules were
// removed.
func (g *Filter) Entries() ([]Entry, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if err := missing(g.rules.Check(tables())); err != nil {
		return nil, fmt.Errorf("asking the kernel gate: %w", err)
	}
	var all []Entry
	for _, l := range []lane{inet4, inet6} {
		var found [3]map[netip.Addr]time.Duration
		for i, s := range []*nftables.Set{l.alive[0], l.alive[1], l.managed} {
			var err error
			if found[i], err = g.list(s); err != nil {
				return nil, fmt.Errorf("asking the kernel gate: %w", err)
			}
		}
		for a := range found[2] {
			left := max(found[0][a], found[1][a])
			all = append(all, Entry{Address: a, Alive: left > 0, Remaining: left})
		}
	}
	slices.SortFunc(all, func(a, b Entry) int { return a.Address.Compare(b.Address) })
	return all, nil
}

// TakeDown deletes had's tables, and with them the gate. Call it after the addresses were released. It is no error
// when there are no tables.
func (g *Filter) TakeDown() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if err := g.rules.Drop(tables()); err != nil {
		return fmt.Errorf("removing the kernel gate: %w", err)
	}
	return nil
}
