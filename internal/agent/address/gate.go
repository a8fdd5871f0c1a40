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
	// gateEvery is how often the kernel is asked whether the gate is complete. A renewal notices missing tables but not
	// missing rules, and a node that holds nothing renews nothing.
	gateEvery = 2 * time.Second
	// gateRetry is the pause between two attempts to set up a gate after an error.
	gateRetry = 500 * time.Millisecond
	// Backup is how long after the end of the lease the lifetime of an address ends where the gate enforces a short lease.
	// It only removes addresses behind a closed gate, and the next owner does not count on it: leases are shorter there
	// than the whole seconds that the kernel counts.
	Backup = 2 * time.Second
)

// ErrRequired refuses an address without the gate that must enforce its lease.
var ErrRequired = errors.New("the kernel lease in force is the gate, and it does not work on this node")

// KeeperOfGate keeps the kernel gate in front of this node's floating addresses ("The gate" in vip/DESIGN.md). Every address
// that this node could hold is guarded, from before it is added until it has left the configuration. The kernel has the
// truth. The fields here save system calls, and are compared with the kernel every gateEvery.
type KeeperOfGate struct {
	kernel

	mu sync.Mutex
	demand
	up      bool  // set up by this process, and not known to be removed
	trouble error // why the last attempt to set it up failed
	retry   time.Time
	told    bool // the usual causes of a removal were logged
	guarded map[netip.Addr]bool
	// the end of the lease by which this process opened it last, and when the kernel closes it
	armed  map[netip.Addr]time.Time
	coarse map[netip.Addr]bool // its lifetime in the kernel may end after the lease
	seen   map[netip.Addr]bool // whether it was open in the kernel's last answer
	looked time.Time           // when that question was asked
}

// demand is what the configuration requires of the gate.
type demand struct {
	wanted   bool      // it uses the gate
	required bool      // the gate is the kernel lease in force: no address without it
	stays    time.Time // it still enforces leases until then, though it is not required
}

// needed reports whether addresses stand behind the gate.
func (d demand) needed(now time.Time) bool { return d.wanted || now.Before(d.stays) }

// Front is an address of this node as its caller sees it.
type Front struct {
	Addr     netip.Addr
	Group    string // of the address
	Possible bool   // this node may own its group, or still has the address from a time when it might
	// the kernel reports that it is not on this node, not for open connections either, and nobody is adding it
	Absent bool
	Until  time.Time // it is online under a lease that ends then; zero: it is not
	Mine   bool      // the state gives its group to this node, and the node has not promised to release it
}

// ConfigOfGate is what a Keeper needs.
type ConfigOfGate struct {
	VIPs        Addresses
	Gate        Rules
	Unsupported error // why this kernel supports no gate; nil: it does
	Conns       ConnectionsOfGate
	Clock       clock.Clock
	Log         *slog.Logger
	// The timing with which this process begins counts on the gate. A lease may be won by it before the first Follow.
	Required bool
	// Timing returns the current timing of this node. Optional: without it, leases are assumed to be short.
	Timing func() lease.Timing
	Down   func() error // removes what does not work without the gate, when Sync takes it down; optional
}

// NewOfGate finds out what this kernel supports, and what the previous process left.
func NewOfGate(c ConfigOfGate) *KeeperOfGate {
	g := &KeeperOfGate{kernel: kernel{ConfigOfGate: c}, demand: demand{wanted: true},
		guarded: map[netip.Addr]bool{}, armed: map[netip.Addr]time.Time{}, coarse: map[netip.Addr]bool{}}
	//safeguard:gate-of-the-first-lease
	g.required = c.Required
	if g.NoReset = c.Conns.ResetSupported(); g.NoReset != nil {
		c.Log.Warn("connections of an address that leaves cannot be reset", "err", g.NoReset)
	}
	if g.Unsupported != nil {
		c.Log.Info("this node has no kernel gate: the lifetime of addresses is the kernel lease", "err", g.Unsupported)
		return g
	}
	g.look()
	for a := range g.guarded {
		g.coarse[a] = true // the previous process may have left it so
	}
	return g
}

// Carries reports whether this node can hold addresses behind the gate, and why not.
func (g *KeeperOfGate) Carries() (bool, string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.Unsupported != nil:
		return false, g.Unsupported.Error()
	case g.trouble != nil:
		return false, g.trouble.Error()
	}
	return true, ""
}

// Follow applies the configuration. Leases that were won while the gate was required may have addresses whose lifetime
// ends too late. So the gate stays until the longest such lease has expired (S1).
func (g *KeeperOfGate) Follow(wanted, required bool, longest time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	//safeguard:gate-leases-forgotten
	if g.required && !required {
		g.stays = g.Clock().Add(longest)
	}
	g.wanted, g.required = wanted || required, required
}

// look asks the kernel. The caller holds mu.
func (g *KeeperOfGate) look() {
	begun := g.Clock()
	entries, err := g.Gate.Entries()
	if err != nil && !errors.Is(err, filter.ErrNotSetUp) {
		g.Log.Warn("the kernel gate does not answer", "err", err)
		return // no answer is no evidence
	}
	g.looked, g.seen = begun, map[netip.Addr]bool{}
	if err != nil {
		g.gone(err)
		return
	}
	g.guarded = map[netip.Addr]bool{}
	for _, e := range entries {
		g.guarded[e.Address], g.seen[e.Address] = true, e.Alive
	}
}

// gone notes that the tables or their rules were removed: every packet passes. The caller holds mu.
func (g *KeeperOfGate) gone(err error) {
	if g.up {
		hint := ""
		if !g.told {
			hint = "nft flush ruleset does it, and with it each restart of nftables.service: load rules without it, or let it " +
				"flush your own tables only"
		}
		g.Log.Warn("the tables of the kernel gate are gone; setting them up again", "err", err, "usually", hint)
		g.told = true
	}
	g.up, g.guarded = false, map[netip.Addr]bool{}
}

// ensureSetUp sets the gate up if it is missing. The caller holds mu.
func (g *KeeperOfGate) ensureSetUp() error {
	if g.up {
		return nil
	}
	if now := g.Clock(); g.trouble != nil && now.Before(g.retry) {
		return g.trouble
	}
	err := g.Gate.SetUp()
	if err != nil {
		if g.trouble == nil || g.trouble.Error() != err.Error() {
			g.Log.Error("the kernel gate cannot be set up", "err", err)
		}
		g.retry = g.Clock().Add(gateRetry)
	} else if g.trouble != nil {
		g.Log.Info("the kernel gate works again")
	}
	g.up, g.trouble = err == nil, err
	return err
}

// Guard puts an address behind the gate, closed, before it is added. It reports whether the address is gated; where the
// gate is required the error says why it is not. An address may still be guarded after the configuration has stopped
// using the gate. It must be opened like any other: otherwise it would count as not held, and be started again and
// again. Sync unguards it once it serves.
func (g *KeeperOfGate) Guard(a netip.Addr) (bool, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	err := g.Unsupported
	switch {
	case !g.needed(g.Clock()):
		return g.guarded[a], nil
	case err == nil:
		err = g.putBehind(a)
		if errors.Is(err, filter.ErrNotSetUp) {
			g.gone(err)
			err = g.putBehind(a)
		}
	}
	//safeguard:gate-not-required
	if err != nil && g.required {
		return false, errors.Join(ErrRequired, err)
	}
	return err == nil, nil
}

// putBehind sets the gate up if it is missing, and guards the addresses. The caller holds mu.
func (g *KeeperOfGate) putBehind(addrs ...netip.Addr) error {
	if err := g.ensureSetUp(); err != nil || len(addrs) == 0 {
		return err
	}
	err := g.Gate.Guard(addrs...)
	for _, a := range addrs {
		g.guarded[a] = err == nil || g.guarded[a]
	}
	return err
}

// Open opens the gate of an address until the end of a lease that this node holds now. nftgate.ErrLate: too little of
// the lease is left.
func (g *KeeperOfGate) Open(a netip.Addr, until time.Time) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.openAll([]netip.Addr{a}, until)
}

func (g *KeeperOfGate) openAll(addrs []netip.Addr, until time.Time) error {
	if !g.Clock().Before(until) {
		return filter.ErrLate
	}
	err := g.Gate.OpenUntil(addrs, until)
	if errors.Is(err, filter.ErrNotSetUp) {
		g.gone(err)
	}
	if err == nil {
		g.opened(addrs, until)
	}
	return err
}

// opened notes what the kernel has accepted. The caller holds mu.
func (g *KeeperOfGate) opened(addrs []netip.Addr, until time.Time) {
	for _, a := range addrs {
		g.armed[a] = until
	}
}

// Ends reports whether the gate closes at the end of the lease for everything behind it. After that end, it asks the
// kernel whether the gate was removed.
func (g *KeeperOfGate) Ends(leased bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.Unsupported == nil && g.required && !leased {
		g.look()
	}
	return g.Unsupported == nil && g.required && g.up
}

// Shut closes the gate for an address that is about to be removed.
func (g *KeeperOfGate) Shut(a netip.Addr) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.armed, a)
	if g.Unsupported != nil || !g.guarded[a] {
		return
	}
	if err := g.Gate.Shut(a); err != nil && !errors.Is(err, filter.ErrNotSetUp) {
		g.Log.Error("shutting the kernel gate", "vip", a, "err", err)
	}
}

// Passes reports whether an address on this node can be reached through the gate.
func (g *KeeperOfGate) Passes(a netip.Addr) (bool, error) {
	asked := g.Clock()
	runtime.Gosched() // other callers ask now, and share the answer
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.Unsupported != nil {
		return true, nil
	}
	// If the kernel was asked after this call began, that answer serves this caller, too.
	if g.looked.Before(asked) {
		g.look()
	}
	if g.looked.Before(asked) {
		return false, errors.New("the kernel gate does not answer")
	}
	open, guarded := g.seen[a]
	return open || !guarded, nil
}
