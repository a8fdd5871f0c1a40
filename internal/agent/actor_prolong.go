package agent

import (
	"net/netip"
	"time"

	"hacluster/internal/agent/address"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/reconcile"
)

// fullPassInterval is the longest time between two whole rounds of the act loop while leases are only renewed. It bounds the
// delay of work that no event starts, above all the lifetime of the addresses behind the gate (floatingip.BackupGain).
const fullPassInterval = address.BackupGain

// fullPass holds the input of the newest whole round of the act loop. The lease is extended ten times a second, and in
// almost all of these rounds nothing else has changed, so prolong only moves the ends that this round has set. With
// whole rounds alone, three nodes with 300 groups took 18 % of a core each instead of 10 %, and 900 groups never came
// online on the same machine. Only the act loop sets it.
type fullPass struct {
	at       time.Time
	index    uint64                // of the state
	caughtUp bool                  // that state showed what this node owns
	leased   map[string]time.Time  // groups with a lease of this node, and its end
	addrs    map[netip.Addr]string // addresses whose gate it kept open, and their groups
	holding  map[string]bool       // groups that run here and must not outlive the lease
}

// extendDeadlines handles a renewed lease. False: something else has changed, or may have, and a whole round is due. It does
// what a whole round would do about the renewal, and opens and starts nothing.
func (a *reconciler) extendDeadlines() bool {
	now, last := a.clock(), a.lastPass.Load()
	//safeguard:prolong-never
	if a.handleSuspend() || last == nil || now.Sub(last.at) >= fullPassInterval || a.leases.IsAbandoned() {
		return false
	}
	st := a.State()
	caughtUp, _ := a.leases.CaughtUp()
	if st.Index != last.index || caughtUp != last.caughtUp {
		return false
	}
	leased, _ := a.leases.GroupLeases(st)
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
	if len(ends) > 0 && !a.vips.filter.Prolong(ends) {
		return false
	}
	a.deadline.supervisor.Alive()
	if h := a.deadline.holding(last.holding, leased); h.Held {
		a.deadline.send(h, now)
	}
	next := *last
	next.leased = leased
	a.lastPass.Store(&next)
	a.lastProgress.Store(now.UnixNano())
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

// recordFullPass notes the input of a whole round.
func (a *reconciler) recordFullPass(began time.Time, caughtUp bool, st cluster.State, local reconcile.Local, fronts []address.Front,
	holding map[string]bool) {
	addrs := map[netip.Addr]string{}
	for _, f := range fronts {
		if !f.Until.IsZero() {
			addrs[f.Addr] = f.Group
		}
	}
	a.lastPass.Store(&fullPass{at: began, index: st.Index, caughtUp: caughtUp, leased: local.Leased, addrs: addrs,
		holding: holding})
}
