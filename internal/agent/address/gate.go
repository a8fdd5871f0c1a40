// This file keeps the kernel's gate in front of this node's floating addresses: which address can be reached, and
// until when. Its caller reports which addresses are online under a lease. The kernel is behind small interfaces, and
// the simulator runs the Keeper over a model of it.

package address

import (
	"errors"
	"log/slog"
	"net/netip"
	"runtime"
	"sync"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/lease"
	"hacluster/vip/filter"
)

const (
	// filterCheckInterval is how often the kernel is asked whether the gate is complete. A renewal notices missing tables but not
	// missing rules, and a node that holds nothing renews nothing.
	filterCheckInterval = 2 * time.Second
	// filterRetryDelay is the pause between two attempts to set up a gate after an error.
	filterRetryDelay = 500 * time.Millisecond
	// BackupLifetime is how long after the end of the lease the lifetime of an address ends where the gate enforces a short lease.
	// It only removes addresses behind a closed gate, and the next owner does not count on it: leases are shorter there
	// than the whole seconds that the kernel counts.
	BackupLifetime = 2 * time.Second
)

// ErrFilterRequired refuses an address without the gate that must enforce its lease.
var ErrFilterRequired = errors.New("the kernel lease in force is the gate, and it does not work on this node")

// Filter keeps the kernel gate in front of this node's floating addresses ("The gate" in vip/DESIGN.md). Every address
// that this node could hold is guarded, from before it is added until it has left the configuration. The kernel has the
// truth. The fields here save system calls, and are compared with the kernel every filterCheckInterval.
type Filter struct {
	kernel

	mu sync.Mutex
	demand
	isSetUp         bool  // set up by this process, and not known to be removed
	setupErr        error // why the last attempt to set it up failed
	retryAt         time.Time
	flushHintLogged bool // the usual causes of a removal were logged
	guarded         map[netip.Addr]bool
	// the end of the lease by which this process opened it last, and when the kernel closes it
	openUntil     map[netip.Addr]time.Time
	outlivesLease map[netip.Addr]bool // its lifetime in the kernel may end after the lease
	observedOpen  map[netip.Addr]bool // whether it was open in the kernel's last answer
	observedAt    time.Time           // when that question was asked
}

// demand is what the configuration requires of the gate.
type demand struct {
	wanted    bool      // it uses the gate
	required  bool      // the gate is the kernel lease in force: no address without it
	keepUntil time.Time // it still enforces leases until then, though it is not required
}

// isNeeded reports whether addresses stand behind the gate.
func (d demand) isNeeded(now time.Time) bool { return d.wanted || now.Before(d.keepUntil) }

// FilterTarget is an address of this node as its caller sees it.
type FilterTarget struct {
	Addr          netip.Addr
	Group         string // of the address
	PossibleOwner bool   // this node may own its group, or still has the address from a time when it might
	// the kernel reports that it is not on this node, not for open connections either, and nobody is adding it
	Absent bool
	Until  time.Time // it is online under a lease that ends then; zero: it is not
	Owned  bool      // the state gives its group to this node, and the node has not promised to release it
}

// FilterConfig is what a Keeper needs.
type FilterConfig struct {
	VIPs        Lister
	Rules       FilterRules
	Unsupported error // why this kernel supports no gate; nil: it does
	Conns       ConnResetter
	Clock       clock.Clock
	Log         *slog.Logger
	// The timing with which this process begins counts on the gate. A lease may be won by it before the first Follow.
	Required bool
	// Timing returns the current timing of this node. Optional: without it, leases are assumed to be short.
	Timing func() lease.Timing
	Down   func() error // removes what does not work without the gate, when Sync takes it down; optional
}

// NewFilter finds out what this kernel supports, and what the previous process left.
func NewFilter(c FilterConfig) *Filter {
	g := &Filter{kernel: kernel{FilterConfig: c}, demand: demand{wanted: true},
		guarded: map[netip.Addr]bool{}, openUntil: map[netip.Addr]time.Time{}, outlivesLease: map[netip.Addr]bool{}}
	//safeguard:gate-of-the-first-lease
	g.required = c.Required
	if g.ResetUnsupported = c.Conns.ResetSupported(); g.ResetUnsupported != nil {
		c.Log.Warn("connections of an address that leaves cannot be reset", "err", g.ResetUnsupported)
	}
	if g.Unsupported != nil {
		c.Log.Info("this node has no kernel gate: the lifetime of addresses is the kernel lease", "err", g.Unsupported)
		return g
	}
	g.refresh()
	for a := range g.guarded {
		g.outlivesLease[a] = true // the previous process may have left it so
	}
	return g
}

// IsUsable reports whether this node can hold addresses behind the gate, and why not.
func (g *Filter) IsUsable() (bool, string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.Unsupported != nil:
		return false, g.Unsupported.Error()
	case g.setupErr != nil:
		return false, g.setupErr.Error()
	}
	return true, ""
}

// Configure applies the configuration. Leases that were won while the gate was required may have addresses whose lifetime
// ends too late. So the gate stays until the longest such lease has expired (S1).
func (g *Filter) Configure(wanted, required bool, longest time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	//safeguard:gate-leases-forgotten
	if g.required && !required {
		g.keepUntil = g.Clock().Add(longest)
	}
	g.wanted, g.required = wanted || required, required
}

// refresh asks the kernel. The caller holds mu.
func (g *Filter) refresh() {
	begun := g.Clock()
	entries, err := g.Rules.Entries()
	if err != nil && !errors.Is(err, filter.ErrNotSetUp) {
		g.Log.Warn("the kernel gate does not answer", "err", err)
		return // no answer is no evidence
	}
	g.observedAt, g.observedOpen = begun, map[netip.Addr]bool{}
	if err != nil {
		g.handleFlush(err)
		return
	}
	g.guarded = map[netip.Addr]bool{}
	for _, e := range entries {
		g.guarded[e.Address], g.observedOpen[e.Address] = true, e.Alive
	}
}

// handleFlush notes that the tables or their rules were removed: every packet passes. The caller holds mu.
func (g *Filter) handleFlush(err error) {
	if g.isSetUp {
		hint := ""
		if !g.flushHintLogged {
			hint = "nft flush ruleset does it, and with it each restart of nftables.service: load rules without it, or let it " +
				"flush your own tables only"
		}
		g.Log.Warn("the tables of the kernel gate are gone; setting them up again", "err", err, "usually", hint)
		g.flushHintLogged = true
	}
	g.isSetUp, g.guarded = false, map[netip.Addr]bool{}
}

// ensureSetUp sets the gate up if it is missing. The caller holds mu.
func (g *Filter) ensureSetUp() error {
	if g.isSetUp {
		return nil
	}
	if now := g.Clock(); g.setupErr != nil && now.Before(g.retryAt) {
		return g.setupErr
	}
	err := g.Rules.SetUp()
	if err != nil {
		if g.setupErr == nil || g.setupErr.Error() != err.Error() {
			g.Log.Error("the kernel gate cannot be set up", "err", err)
		}
		g.retryAt = g.Clock().Add(filterRetryDelay)
	} else if g.setupErr != nil {
		g.Log.Info("the kernel gate works again")
	}
	g.isSetUp, g.setupErr = err == nil, err
	return err
}

// Guard puts an address behind the gate, closed, before it is added. It reports whether the address is gated; where the
// gate is required the error says why it is not. An address may still be guarded after the configuration has stopped
// using the gate. It must be opened like any other: otherwise it would count as not held, and be started again and
// again. Sync unguards it once it serves.
func (g *Filter) Guard(a netip.Addr) (bool, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	err := g.Unsupported
	switch {
	case !g.isNeeded(g.Clock()):
		return g.guarded[a], nil
	case err == nil:
		err = g.guardAll(a)
		if errors.Is(err, filter.ErrNotSetUp) {
			g.handleFlush(err)
			err = g.guardAll(a)
		}
	}
	//safeguard:gate-not-required
	if err != nil && g.required {
		return false, errors.Join(ErrFilterRequired, err)
	}
	return err == nil, nil
}

// guardAll sets the gate up if it is missing, and guards the addresses. The caller holds mu.
func (g *Filter) guardAll(addrs ...netip.Addr) error {
	if err := g.ensureSetUp(); err != nil || len(addrs) == 0 {
		return err
	}
	err := g.Rules.Guard(addrs...)
	for _, a := range addrs {
		g.guarded[a] = err == nil || g.guarded[a]
	}
	return err
}

// Open opens the gate of an address until the end of a lease that this node holds now. nftgate.ErrLate: too little of
// the lease is left.
func (g *Filter) Open(a netip.Addr, until time.Time) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.openAll([]netip.Addr{a}, until)
}

func (g *Filter) openAll(addrs []netip.Addr, until time.Time) error {
	if !g.Clock().Before(until) {
		return filter.ErrLate
	}
	err := g.Rules.OpenUntil(addrs, until)
	if errors.Is(err, filter.ErrNotSetUp) {
		g.handleFlush(err)
	}
	if err == nil {
		g.recordOpen(addrs, until)
	}
	return err
}

// recordOpen notes what the kernel has accepted. The caller holds mu.
func (g *Filter) recordOpen(addrs []netip.Addr, until time.Time) {
	for _, a := range addrs {
		g.openUntil[a] = until
	}
}

// EnforcesLease reports whether the gate closes at the end of the lease for everything behind it. After that end, it asks the
// kernel whether the gate was removed.
func (g *Filter) EnforcesLease(leased bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.Unsupported == nil && g.required && !leased {
		g.refresh()
	}
	return g.Unsupported == nil && g.required && g.isSetUp
}

// Shut closes the gate for an address that is about to be removed.
func (g *Filter) Shut(a netip.Addr) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.openUntil, a)
	if g.Unsupported != nil || !g.guarded[a] {
		return
	}
	if err := g.Rules.Shut(a); err != nil && !errors.Is(err, filter.ErrNotSetUp) {
		g.Log.Error("shutting the kernel gate", "vip", a, "err", err)
	}
}

// IsPassing reports whether an address on this node can be reached through the gate.
func (g *Filter) IsPassing(a netip.Addr) (bool, error) {
	asked := g.Clock()
	runtime.Gosched() // other callers ask now, and share the answer
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.Unsupported != nil {
		return true, nil
	}
	// If the kernel was asked after this call began, that answer serves this caller, too.
	if g.observedAt.Before(asked) {
		g.refresh()
	}
	if g.observedAt.Before(asked) {
		return false, errors.New("the kernel gate does not answer")
	}
	open, guarded := g.observedOpen[a]
	return open || !guarded, nil
}
