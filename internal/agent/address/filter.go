package address

import (
	"errors"
	"log/slog"
	"net/netip"
	"runtime"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/lease"
	"hacluster/vip"
	"hacluster/vip/conns"
	"hacluster/vip/filter"
)

const (
	// filterCheckInterval is how often the filter is read back from the kernel. A renewal detects missing
	// tables but not missing rules, and a node without online VIPs renews nothing.
	filterCheckInterval = 2 * time.Second
	// filterRetryDelay is the delay after a failed attempt to set up the filter.
	filterRetryDelay = 500 * time.Millisecond
	// BackupLifetime is how long a VIP's kernel lifetime outlasts a short lease that the filter enforces.
	// Such leases are too short for lifetimes, which are whole seconds. The lifetime then only cleans up VIPs
	// behind a closed filter, and the next owner does not rely on it.
	BackupLifetime = 2 * time.Second
)

// ErrFilterRequired is returned when a VIP cannot start because the filter must enforce its lease but does
// not work.
var ErrFilterRequired = errors.New("the cluster requires the nftables filter for split-brain protection, but the " +
	"filter does not work on this node")

// Filter maintains the nftables filter in front of this node's VIPs (see vip/DESIGN.md). It is safe for
// concurrent use.
//
// A VIP is guarded if the filter has rules for it. A guarded VIP is reachable only while its entry is open,
// and the kernel closes the entry when the lease expires. Every VIP that this node could hold is guarded from
// before it is added until it leaves the configuration.
//
// The kernel is the source of truth. The maps below only save system calls, and are refreshed every
// filterCheckInterval.
type Filter struct {
	cfg FilterConfig

	mu        sync.Mutex
	wanted    bool      // the configuration uses the filter
	required  bool      // leases rely on the filter, so no VIP may be held without it
	keepUntil time.Time // leases from when the filter was required may last until then

	isSetUp         bool  // this process set up the filter and has not seen it flushed since
	setupErr        error // why the last setup failed, or nil
	retryAt         time.Time
	flushHintLogged bool // the usual causes of a flush have been logged
	guarded         map[netip.Addr]bool
	// openUntil is when the kernel will close each entry, as last set by this process.
	openUntil     map[netip.Addr]time.Time
	outlivesLease map[netip.Addr]bool // the VIP's kernel lifetime may end after its lease
	observedOpen  map[netip.Addr]bool // whether each guarded VIP was open at the last refresh
	observedAt    time.Time           // when the last successful refresh began
}

// isNeeded reports whether VIPs should be guarded. The caller holds mu.
func (f *Filter) isNeeded() bool { return f.wanted || f.cfg.Clock().Before(f.keepUntil) }

// FilterTarget describes the state of one VIP to the Filter.
type FilterTarget struct {
	Addr          netip.Addr
	Group         string
	PossibleOwner bool // this node may own the group, or is still removing the VIP
	// Absent means that the VIP is not configured on this node, not even for draining, and is not being
	// added.
	Absent bool
	Until  time.Time // the lease expiry if the VIP is online under a lease, otherwise zero
	Owned  bool      // the group is assigned to this node, which has not promised to release it
}

// isOnline reports whether the VIP is online under a lease.
func (t FilterTarget) isOnline() bool { return !t.Until.IsZero() }

// FilterConfig configures a Filter. Fields are required unless they are marked as optional.
type FilterConfig struct {
	VIPs        Lister
	Rules       FilterRules
	Unsupported error // why this kernel cannot run the filter, or nil if it can
	Conns       ConnResetter
	Clock       clock.Clock
	Log         *slog.Logger
	// Required is set if the timing with which this process starts relies on the filter. The process may
	// acquire a lease under that timing before the first call to Configure.
	Required bool
	// Timing is optional. Without it, leases are assumed to be short.
	Timing    TimingSource
	Forwarder ForwardingRules // optional; its rules depend on the filter and are removed with it
}

// NewFilter returns a Filter that starts from the entries that a previous agent process left in the kernel.
func NewFilter(c FilterConfig) *Filter {
	f := &Filter{
		cfg:           c,
		wanted:        true,
		guarded:       map[netip.Addr]bool{},
		openUntil:     map[netip.Addr]time.Time{},
		outlivesLease: map[netip.Addr]bool{},
	}
	//safeguard:filter-of-the-first-lease
	f.required = c.Required
	if f.cfg.Unsupported != nil {
		c.Log.Info("nftables filter is not available; using address lifetimes for split-brain protection",
			"err", f.cfg.Unsupported)
		return f
	}
	f.refresh()
	for a := range f.guarded {
		f.outlivesLease[a] = true // The lifetime that the previous process set is unknown.
	}
	return f
}

// IsUsable reports whether the filter works on this node, and if not, why.
func (f *Filter) IsUsable() (bool, string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.cfg.Unsupported != nil:
		return false, f.cfg.Unsupported.Error()
	case f.setupErr != nil:
		return false, f.setupErr.Error()
	}
	return true, ""
}

// Configure sets whether the configuration uses the filter and whether leases rely on it. VIPs that were
// added while the filter was required may outlive their leases. When it stops being required, the filter
// therefore stays for the duration of the longest lease (S1).
func (f *Filter) Configure(wanted, required bool, longestLease time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	//safeguard:filter-leases-forgotten
	if f.required && !required {
		f.keepUntil = f.cfg.Clock().Add(longestLease)
	}
	f.wanted = wanted || required
	f.required = required
}

// refresh reads the filter's entries from the kernel. The caller holds mu.
func (f *Filter) refresh() {
	begun := f.cfg.Clock()
	entries, err := f.cfg.Rules.Entries()
	if err != nil && !errors.Is(err, filter.ErrNotSetUp) {
		f.cfg.Log.Warn("failed to query the nftables filter", "err", err)
		return // A failed query says nothing about the entries.
	}
	f.observedAt = begun
	f.observedOpen = map[netip.Addr]bool{}
	if err != nil {
		f.handleFlush(err)
		return
	}
	f.guarded = map[netip.Addr]bool{}
	for _, e := range entries {
		f.guarded[e.Address] = true
		f.observedOpen[e.Address] = e.Alive
	}
}

// handleFlush records that the filter's tables or rules are missing, so that every packet passes. The caller
// holds mu.
func (f *Filter) handleFlush(err error) {
	if f.isSetUp {
		hint := ""
		if !f.flushHintLogged {
			hint = "`nft flush ruleset` and each restart of nftables.service delete these tables; change your " +
				"nftables configuration to flush only your own tables"
		}
		f.cfg.Log.Warn("nftables filter was deleted by another process; restoring it", "err", err, "hint", hint)
		f.flushHintLogged = true
	}
	f.isSetUp = false
	f.guarded = map[netip.Addr]bool{}
}

// ensureSetUp creates the filter's tables if they are missing. The caller holds mu.
func (f *Filter) ensureSetUp() error {
	if f.isSetUp {
		return nil
	}
	if now := f.cfg.Clock(); f.setupErr != nil && now.Before(f.retryAt) {
		return f.setupErr
	}
	err := f.cfg.Rules.SetUp()
	if err != nil {
		if f.setupErr == nil || f.setupErr.Error() != err.Error() {
			f.cfg.Log.Error("failed to set up the nftables filter", "err", err)
		}
		f.retryAt = f.cfg.Clock().Add(filterRetryDelay)
	} else if f.setupErr != nil {
		f.cfg.Log.Info("nftables filter is working again")
	}
	f.isSetUp = err == nil
	f.setupErr = err
	return err
}

// Guard puts a VIP behind the closed filter before the VIP is added. It reports whether the VIP is guarded
// and must therefore be opened. It returns ErrFilterRequired if the filter is required and does not work.
//
// A VIP may still be guarded after the configuration has stopped using the filter. It must be opened like any
// other, or it would count as offline and be started repeatedly. Sync unguards it once it is online.
func (f *Filter) Guard(a netip.Addr) (bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.isNeeded() {
		return f.guarded[a], nil
	}
	err := f.cfg.Unsupported
	if err == nil {
		err = f.guardAll(a)
		if errors.Is(err, filter.ErrNotSetUp) {
			f.handleFlush(err)
			err = f.guardAll(a)
		}
	}
	//safeguard:filter-not-required
	if err != nil && f.required {
		return false, errors.Join(ErrFilterRequired, err)
	}
	return err == nil, nil
}

// guardAll sets up the filter if necessary and guards the VIPs. The caller holds mu.
func (f *Filter) guardAll(addrs ...netip.Addr) error {
	if err := f.ensureSetUp(); err != nil || len(addrs) == 0 {
		return err
	}
	err := f.cfg.Rules.Guard(addrs...)
	for _, a := range addrs {
		f.guarded[a] = err == nil || f.guarded[a]
	}
	return err
}

// Open makes a guarded VIP reachable until the expiry of a lease that this node holds. It returns
// filter.ErrLate if too little of the lease is left.
func (f *Filter) Open(a netip.Addr, until time.Time) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.openAll([]netip.Addr{a}, until)
}

func (f *Filter) openAll(addrs []netip.Addr, until time.Time) error {
	if !f.cfg.Clock().Before(until) {
		return filter.ErrLate
	}
	err := f.cfg.Rules.OpenUntil(addrs, until)
	if errors.Is(err, filter.ErrNotSetUp) {
		f.handleFlush(err)
	}
	if err == nil {
		f.recordOpen(addrs, until)
	}
	return err
}

// recordOpen records the expiry that the kernel has accepted. The caller holds mu.
func (f *Filter) recordOpen(addrs []netip.Addr, until time.Time) {
	for _, a := range addrs {
		f.openUntil[a] = until
	}
}

// EnforcesLease reports whether the filter silences all guarded VIPs when the lease expires. If leased is
// false, it first checks in the kernel that the filter has not been flushed.
func (f *Filter) EnforcesLease(leased bool) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.cfg.Unsupported == nil && f.required && !leased {
		f.refresh()
	}
	return f.cfg.Unsupported == nil && f.required && f.isSetUp
}

// Shut closes the entry of a VIP that is about to be removed. Errors are logged.
func (f *Filter) Shut(a netip.Addr) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.openUntil, a)
	if f.cfg.Unsupported != nil || !f.guarded[a] {
		return
	}
	if err := f.cfg.Rules.Shut(a); err != nil && !errors.Is(err, filter.ErrNotSetUp) {
		f.cfg.Log.Error("failed to block virtual IP in the nftables filter", "vip", a, "err", err)
	}
}

// IsPassing reports whether the filter lets packets reach a VIP, because the VIP is either open or not
// guarded. It queries the kernel, and concurrent callers share one query.
func (f *Filter) IsPassing(a netip.Addr) (bool, error) {
	calledAt := f.cfg.Clock()
	runtime.Gosched() // Let other callers start, so that they can share the query.
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.cfg.Unsupported != nil {
		return true, nil
	}
	// A refresh that began after this call is recent enough.
	if f.observedAt.Before(calledAt) {
		f.refresh()
	}
	if f.observedAt.Before(calledAt) {
		return false, errors.New("failed to query the nftables filter")
	}
	open, guarded := f.observedOpen[a]
	return open || !guarded, nil
}

// IsRequired reports whether leases rely on the filter and this kernel supports it.
func (f *Filter) IsRequired() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.cfg.Unsupported == nil && f.required
}

// MarkOutlivesLease records that a VIP's kernel lifetime will end after its lease, so that the VIP must stay
// guarded.
func (f *Filter) MarkOutlivesLease(a netip.Addr) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.outlivesLease[a] = true
}

// ShutForDrain is like Shut, but calls shut to change the kernel's rules. That function must block everything
// except open connections.
func (f *Filter) ShutForDrain(a netip.Addr, shut func() error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.guarded[a] {
		return errors.New("the virtual IP is not protected by the nftables filter")
	}
	delete(f.openUntil, a)
	err := shut()
	if errors.Is(err, filter.ErrNotSetUp) {
		f.handleFlush(err)
	}
	return err
}

// FilterRules changes the filter in the kernel. It is implemented by package vip/filter and by the simulator,
// and returns the errors of package vip/filter.
type FilterRules interface {
	SetUp() error
	TakeDown() error
	Entries() ([]filter.Entry, error)
	Guard(...netip.Addr) error
	Unguard(...netip.Addr) error
	OpenUntil([]netip.Addr, time.Time) error
	RenewUntil([]netip.Addr, time.Time) error
	Shut(...netip.Addr) error
}

// Lister lists the VIPs that are configured in the kernel. It is implemented by vip.Manager.
type Lister interface {
	Held() ([]vip.Held, error)
}

// ConnResetter resets the TCP connections of an address. It is implemented by conns.Table.
type ConnResetter interface {
	Reset(netip.Addr) (int, error)
}

// TimingSource provides this node's current timing. It is implemented by heartbeat.TimingStore.
type TimingSource interface {
	Local() lease.Timing
	// LifetimeExtension returns how long lifetimes outlast the lease on a node that does not rely on them.
	LifetimeExtension() time.Duration
}

// ForwardingRules are the nftables rules for draining connections. They are implemented by conns.Forwarder.
type ForwardingRules interface {
	TakeDown() error
}

// IsGuarded queries the kernel and returns false if the VIP is known not to be behind the filter.
func (f *Filter) IsGuarded(a netip.Addr) bool {
	entries, err := f.cfg.Rules.Entries()
	//safeguard:drain-filter-gone 2 lines
	if errors.Is(err, filter.ErrNotSetUp) {
		return false
	}
	for _, e := range entries {
		if e.Address == a {
			return true
		}
	}
	return err != nil // A failed query does not show that the filter is gone.
}

// mayBePresent reports whether the VIP is configured on this node. It returns true if the query fails.
func (f *Filter) mayBePresent(a netip.Addr) bool {
	held, err := f.cfg.VIPs.Held()
	for _, h := range held {
		if h.Address.Addr() == a {
			return true
		}
	}
	return err != nil
}

// ResetConnections resets the connections of a VIP before its removal, so that clients reconnect immediately.
// The closed filter lets the resets out. Errors must not prevent a release, so they are only logged. An
// attempt times out after 20 ms.
//
// If the kernel has already removed the VIP, no reset is sent but the sockets are still destroyed. Otherwise
// a client that reconnects from the same port would be mistaken for its old connection.
func (f *Filter) ResetConnections(a netip.Addr, maxAttempts int) {
	retryReset(func() bool { return f.tryReset(a) }, func() bool { return f.IsGuarded(a) }, maxAttempts)
}

func (f *Filter) tryReset(a netip.Addr) (timedOut bool) {
	n, err := f.cfg.Conns.Reset(a)
	switch {
	case errors.Is(err, conns.ErrResetUnsupported): // The node reports this among its abilities.
	case err != nil:
		f.cfg.Log.Warn("failed to reset client connections of the released virtual IP", "vip", a, "err", err)
	case n > 0:
		f.cfg.Log.Info("reset client connections of the released virtual IP", "vip", a, "connections", n)
	}
	return errors.Is(err, conns.ErrResetTimeout)
}
