package agent

import (
	"net/netip"
	"time"

	"hacluster/internal/agent/address"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/reconcile"
)

// wholeEvery is the longest time between two whole rounds of the act loop while leases are only renewed. It bounds the
// delay of work that no event starts, above all the lifetime of the addresses behind the gate (floatingip.BackupGain).
const wholeEvery = address.BackupGain

// lastRound holds the input of the newest whole round of the act loop. The lease is extended ten times a second, and in
// almost all of these rounds nothing else has changed, so prolong only moves the ends that this round has set. With
// whole rounds alone, three nodes with 300 groups took 18 % of a core each instead of 10 %, and 900 groups never came
// online on the same machine. Only the act loop sets it.
type lastRound struct {
	at       time.Time
	index    uint64                // of the state
	caughtUp bool                  // that state showed what this node owns
	leased   map[string]time.Time  // groups with a lease of this node, and its end
	addrs    map[netip.Addr]string // addresses whose gate it kept open, and their groups
	holding  map[string]bool       // groups that run here and must not outlive the lease
}

// prolong handles a renewed lease. False: something else has changed, or may have, and a whole round is due. It does
// what a whole round would do about the renewal, and opens and starts nothing.
func (a *Actor) prolong() bool {
	now, last := a.Clock(), a.last.Load()
	//safeguard:prolong-never
	if a.resumed() || last == nil || now.Sub(last.at) >= wholeEvery || a.Leases.Abandoned() {
		return false
	}
	st := a.State()
	up, _ := a.Leases.CaughtUp()
	if st.Index != last.index || up != last.caughtUp {
		return false
	}
	leased, _ := a.Leases.Leased(st)
	if len(leased) != len(last.leased) {
		return false
	}
	for group, until := range leased {
		before, ok := last.leased[group]
		if !ok || until.Before(before) || !now.Before(until) {
			return false
		}
		if until.Sub(before) >= address.BackupGain { // as before a restart: the lifetime of the addresses must follow
			return false
		}
	}
	ends := make(map[netip.Addr]time.Time, len(last.addrs))
	for addr, group := range last.addrs {
		ends[addr] = leased[group]
	}
	//safeguard:prolong-no-gate
	if len(ends) > 0 && !a.Addresses.Gate.Prolong(ends) {
		return false
	}
	a.Deadline.supervisor.Alive()
	if h := a.Deadline.holding(last.holding, leased); h.Held {
		a.Deadline.send(h, now)
	}
	next := *last
	next.leased = leased
	a.last.Store(&next)
	a.progress.Store(now.UnixNano())
	return true
}

// heldUntil is the deadline of what is held: as long as the lease of every group that has one. held reports that
// something is.
func heldUntil(holding map[string]bool, leased map[string]time.Time) (until time.Time, held bool) {
	for group, here := range holding {
		if !here {
			continue
		}
		held = true
		if end, ok := leased[group]; ok {
			until = clock.Earliest(until, end)
		}
	}
	return until, held
}

// whole notes the input of a whole round.
func (a *Actor) whole(began time.Time, up bool, st cluster.State, local reconcile.Local, fronts []address.Front,
	holding map[string]bool) {
	addrs := map[netip.Addr]string{}
	for _, f := range fronts {
		if !f.Until.IsZero() {
			addrs[f.Addr] = f.Group
		}
	}
	a.last.Store(&lastRound{at: began, index: st.Index, caughtUp: up, leased: local.Leased, addrs: addrs,
		holding: holding})
}
