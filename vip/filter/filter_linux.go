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

	"hacluster/internal/base/clock"
	"hacluster/vip/internal/nl"
)

// Filter is the nftables filter of one network namespace. It is safe for concurrent use. The kernel holds the
// filter's state; nextSide and deadlines only select which alive sets to write.
type Filter struct {
	mu        sync.Mutex
	ns        nl.Namespace
	rules     Conn
	sock      *nl.Socket               // sends batches; nil before first use and after an error
	nextSide  int                      // index of the alive set that the next renewal writes
	deadlines map[netip.Addr]time.Time // the deadlines that this process has set

	beforeSend func() // lets tests pause between reading the clock and sending the transaction
}

// New returns a Filter. It opens its sockets on first use.
func New(ns nl.Namespace) *Filter { return &Filter{ns: ns, rules: NewConn(ns)} }

// Close closes the sockets. The tables stay in the kernel.
func (f *Filter) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return errors.Join(f.rules.Close(), f.closeSocket())
}

// closeSocket closes the socket for batches. The caller holds f.mu.
func (f *Filter) closeSocket() (err error) {
	if f.sock != nil {
		err = f.sock.Close()
		f.sock = nil
	}
	return err
}

// Supported returns nil if the kernel supports the filter and this process may set it up. It creates and
// deletes scratch tables in one transaction, so they are never visible.
func Supported() error {
	c, err := nftables.New(nftables.AsLasting())
	if err != nil {
		return fmt.Errorf("checking support for the nftables filter: %w", err)
	}
	// Closing blocks until the kernel has freed the tables, which would delay the agent's start.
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
			return fmt.Errorf("checking support for the nftables filter: %w", err)
		}
		if f == nftables.TableFamilyINet {
			c.AddRule(&nftables.Rule{Table: t, Chain: ch, Exprs: Join(toLocal, Accept)})
		}
		c.DelTable(t)
	}
	err = c.Flush()
	switch {
	case errors.Is(err, unix.EPERM):
		return fmt.Errorf("the nftables filter requires CAP_NET_ADMIN: %w", err)
	case err != nil:
		return fmt.Errorf("this kernel lacks the required nftables features (CONFIG_NF_TABLES_INET, "+
			"CONFIG_NF_TABLES_ARP, CONFIG_NFT_FIB_INET): %w", err)
	}
	return nil
}

// IntactMessage describes the state of the filter to administrators when Entries succeeds.
const IntactMessage = "all rules in the nftables tables \"inet had\" and \"arp had\" are present"

// SetUp creates the filter's tables, sets and rules. It adopts those of a previous process, with their
// elements and without dropping packets. Call it again after ErrNotSetUp. It fails if another program has
// tables of the same name.
func (f *Filter) SetUp() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.rules.SetUp(filterTables()); err != nil {
		return fmt.Errorf("setting up the nftables filter: %w", err)
	}
	return nil
}

// Guard starts filtering the VIPs, which blocks them until OpenUntil. Call it before adding a VIP to an
// interface. For a VIP that is already in use, call OpenUntil first.
func (f *Filter) Guard(addrs ...netip.Addr) error {
	return f.changeElements("filtering", addrs, func(c transaction, family familySets, e []nftables.SetElement) error {
		return c.SetAddElements(family.managed, e)
	})
}

// Unguard stops filtering the VIPs. Call it after removing them from the node. VIPs that are not guarded are
// ignored.
func (f *Filter) Unguard(addrs ...netip.Addr) error {
	return f.changeElements("removing the filter for", addrs, func(c transaction, family familySets,
		e []nftables.SetElement) error {
		// Deleting a missing element would abort the transaction; adding an existing one does nothing.
		return errors.Join(c.SetAddElements(family.managed, e), c.SetDeleteElements(family.managed, e))
	})
}

// Shut closes the filter for the VIPs immediately and verifies the result. Later renewals fail with
// ErrClosed. Shut is idempotent.
func (f *Filter) Shut(addrs ...netip.Addr) error {
	err := f.changeElements("blocking", addrs, queueShut)
	if err != nil {
		return err
	}
	return f.CheckShut(addrs...)
}

// queueShut queues the deletion of the elements from all sets with timeouts. Each is added first, because
// deleting a missing element would abort the transaction.
func queueShut(c transaction, family familySets, e []nftables.SetElement) error {
	var errs []error
	for _, s := range family.timed() {
		errs = append(errs, c.SetAddElements(s, withTimeout(e, MinTimeout)), c.SetDeleteElements(s, e))
	}
	return errors.Join(errs...)
}

// CheckShut returns an error if the filter is open for any of the VIPs, and forgets their deadlines. Draining
// connections may still pass.
func (f *Filter) CheckShut(addrs ...netip.Addr) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, a := range addrs {
		delete(f.deadlines, nl.Canonical(a))
	}
	for _, family := range families {
		for _, s := range family.timed() {
			if s == family.pass {
				continue
			}
			left, err := f.listSet(s)
			if err != nil {
				return fmt.Errorf("blocking virtual IPs in the nftables filter: %w", err)
			}
			for _, a := range addrs {
				//safeguard:filter-shut-unread
				if _, exists := left[nl.Canonical(a)]; exists {
					return fmt.Errorf("blocking %s: the nftables filter still allows traffic", a)
				}
			}
		}
	}
	return nil
}

// ShutAll closes the filter for every guarded VIP. It does nothing if the filter is not set up.
func (f *Filter) ShutAll() error {
	addrs, err := f.guardedAddrs()
	if err == nil && len(addrs) > 0 {
		err = f.Shut(addrs...)
	}
	if errors.Is(err, ErrNotSetUp) {
		return nil
	}
	return err
}

// guardedAddrs returns the guarded VIPs without checking the rules. It returns ErrNotSetUp if the table is
// missing or belongs to another program, or if the kernel lacks nftables.
func (f *Filter) guardedAddrs() ([]netip.Addr, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	c, err := f.rules.Begin()
	if err != nil {
		return nil, fmt.Errorf("querying the nftables filter: %w", err)
	}
	if exists, err := hasOwnTable(c, inet4.managed); err != nil || !exists {
		return nil, errors.Join(ErrNotSetUp, err, f.rules.Close())
	}
	var all []netip.Addr
	for _, family := range []familySets{inet4, inet6} {
		found, err := f.listSet(family.managed)
		if err != nil {
			return nil, fmt.Errorf("querying the nftables filter: %w", err)
		}
		for a := range found {
			all = append(all, a)
		}
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return all, nil
}

// OpenUntil opens the filter for the VIPs until an instant on the boot-time clock. The caller must hold a
// lease until then. The error may wrap ErrLate or ErrNotSetUp.
func (f *Filter) OpenUntil(addrs []netip.Addr, until time.Time) error {
	return f.setDeadline(addrs, until, true)
}

// RenewUntil is like OpenUntil, but never reopens the filter. It reports ErrClosed for each VIP whose filter
// has closed, and renews the others.
func (f *Filter) RenewUntil(addrs []netip.Addr, until time.Time) error {
	//safeguard:filter-reopened
	return f.setDeadline(addrs, until, false)
}

// setDeadline implements OpenUntil (with mayOpen) and RenewUntil.
func (f *Filter) setDeadline(addrs []netip.Addr, until time.Time, mayOpen bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := make([]netip.Addr, len(addrs))
	for i, a := range addrs {
		all[i] = nl.Canonical(a)
	}
	var errs []error
	//safeguard:filter-side-by-message
	for chunk := range slices.Chunk(all, maxBatchAddrs) {
		err := f.setChunkDeadline(chunk, until, mayOpen)
		errs = append(errs, err)
		if err != nil && !errors.Is(err, ErrClosed) {
			return errors.Join(errs...)
		}
	}
	if len(all) > 0 {
		f.nextSide = 1 - f.nextSide // once per call, so that every chunk alternates between the sides
	}
	return errors.Join(errs...)
}

// setChunkDeadline opens or renews VIPs that fit into one transaction. A renewal reports ErrClosed for the VIPs
// whose filter has closed, and retries without them.
func (f *Filter) setChunkDeadline(addrs []netip.Addr, until time.Time, mayOpen bool) error {
	var closedErrs []error
	for attempt := 1; len(addrs) > 0; attempt++ {
		err := f.trySetDeadline(addrs, until, mayOpen)
		if err == nil {
			break
		}
		if !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("unblocking virtual IPs in the nftables filter: %w", err)
		}

		// ENOENT does not say what is missing. If it is neither a table nor a VIP's proof, it is the ticket.
		open, err := f.openAddrs()
		if err != nil {
			return fmt.Errorf("unblocking virtual IPs in the nftables filter: %w", err)
		}
		var retry []netip.Addr
		for _, a := range addrs {
			if mayOpen || open[a] {
				retry = append(retry, a)
			} else {
				closedErrs = append(closedErrs, fmt.Errorf("renewing the nftables filter for %s: %w", a, ErrClosed))
			}
		}
		ticketExpired := len(retry) == len(addrs)
		if ticketExpired && attempt >= MaxAttempts {
			return fmt.Errorf("unblocking virtual IPs in the nftables filter: %w: the update took longer than %v in each of %d attempts",
				ErrLate, ticketTimeout, attempt)
		}
		addrs = retry
	}
	return errors.Join(closedErrs...)
}

// trySetDeadline makes one attempt in two transactions. The first adds a random, short-lived ticket. The
// second deletes the ticket and sets the timeouts, so it fails if the process was paused in between.
//
// ENOENT means that the ticket expired, that the filter has closed for a VIP to renew, or that the tables are
// missing.
func (f *Filter) trySetDeadline(addrs []netip.Addr, until time.Time, mayOpen bool) error {
	ticket := []nftables.SetElement{{Key: make([]byte, 4)}}
	rand.Read(ticket[0].Key)
	c := newBatch()
	if err := c.SetAddElements(tickets, withTimeout(ticket, ticketTimeout)); err != nil {
		return err
	}
	if err := f.commit(c); err != nil {
		return err
	}
	// The ticket already exists, so a transaction that finds it runs before now + ticketTimeout. The margin is
	// added to now, not subtracted from the result: Sub saturates for the zero time, and would then overflow.
	//safeguard:filter-no-margin
	left := until.Sub(clock.Now().Add(ticketTimeout))
	if left < MinTimeout {
		return ErrLate
	}
	if f.beforeSend != nil {
		f.beforeSend()
	}
	c = newBatch()
	//safeguard:filter-no-ticket
	if err := c.SetDeleteElements(tickets, ticket); err != nil {
		return err
	}
	sides := f.sidesToWrite(addrs, until)
	err := forEachFamily(addrs, func(family familySets, e []nftables.SetElement) error {
		return queueTimeouts(c, family, sides, withTimeout(e, left), mayOpen)
	})
	if err != nil {
		return err
	}
	if err := f.commit(c); err != nil {
		return err
	}
	if f.deadlines == nil {
		f.deadlines = map[netip.Addr]time.Time{}
	}
	for _, a := range addrs {
		f.deadlines[a] = until
	}
	return nil
}

// sidesToWrite returns the indexes of the alive sets to write. Normally this is one set, so that the other
// lets packets pass during the update. It is both if an existing element could outlive the new deadline.
func (f *Filter) sidesToWrite(addrs []netip.Addr, until time.Time) []int {
	for _, a := range addrs {
		//safeguard:filter-one-side
		if end, ok := f.deadlines[a]; !ok || until.Before(end) {
			return []int{0, 1}
		}
	}
	return []int{f.nextSide}
}

// queueTimeouts queues new timeouts for the elements. Kernels before 6.12 cannot update a timeout, so each
// element is added (in case it is missing), deleted, and added again.
//
// Without mayOpen the proof element is not added first, so the transaction fails if it has expired. With
// mayOpen, any drain exception is removed.
func queueTimeouts(c *batch, family familySets, sides []int, e []nftables.SetElement, mayOpen bool) error {
	var errs []error
	if family.proof != nil {
		if mayOpen {
			errs = append(errs, c.SetAddElements(family.proof, e))
			errs = append(errs, c.SetAddElements(family.pass, e), c.SetDeleteElements(family.pass, e))
		}
		errs = append(errs, c.SetDeleteElements(family.proof, e), c.SetAddElements(family.proof, e))
	}
	for _, side := range sides {
		s := family.alive[side]
		errs = append(errs, c.SetAddElements(s, e), c.SetDeleteElements(s, e), c.SetAddElements(s, e))
	}
	return errors.Join(errs...)
}

// Entries reads the guarded VIPs from the kernel, sorted by address. It returns ErrNotSetUp if tables or
// rules are missing.
func (f *Filter) Entries() ([]Entry, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := wrapNotSetUp(f.rules.Check(filterTables())); err != nil {
		return nil, fmt.Errorf("querying the nftables filter: %w", err)
	}
	var all []Entry
	for _, family := range []familySets{inet4, inet6} {
		entries, err := f.familyEntries(family)
		if err != nil {
			return nil, fmt.Errorf("querying the nftables filter: %w", err)
		}
		all = append(all, entries...)
	}
	slices.SortFunc(all, func(a, b Entry) int { return a.Address.Compare(b.Address) })
	return all, nil
}

func (f *Filter) familyEntries(family familySets) ([]Entry, error) {
	remaining := map[netip.Addr]time.Duration{}
	for _, side := range family.alive {
		timeouts, err := f.listSet(side)
		if err != nil {
			return nil, err
		}
		for a, timeout := range timeouts {
			remaining[a] = max(remaining[a], timeout)
		}
	}
	guarded, err := f.listSet(family.managed)
	if err != nil {
		return nil, err
	}
	var entries []Entry
	for a := range guarded {
		entries = append(entries, Entry{Address: a, Alive: remaining[a] > 0, Remaining: remaining[a]})
	}
	return entries, nil
}

// TakeDown deletes the filter's tables, if they exist. Call it after releasing the VIPs.
func (f *Filter) TakeDown() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.rules.Drop(filterTables()); err != nil {
		return fmt.Errorf("removing the nftables filter: %w", err)
	}
	return nil
}
