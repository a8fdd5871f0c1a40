package agent

import (
	"net/netip"
	"time"

	"hacluster/internal/agent/address"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
)

// fullPassInterval is the longest time between two full passes while nothing but the lease changes. It bounds
// the delay of work that no event triggers, above all the renewal of the address lifetimes behind the filter.
const fullPassInterval = address.MinBackupRenewalGain

// fullPass records the input of the latest full pass of the reconcile loop.
//
// The lease is renewed up to ten times per second, and usually nothing else has changed. extendDeadlines then
// only moves the deadlines that the full pass has set. Without this fast path, three nodes with 300 groups
// used 18 % of a core each instead of 10 %, and 900 groups never came online on the same machine.
type fullPass struct {
	at       time.Time
	index    uint64                // Raft index of the state
	caughtUp bool                  // the node had reached the end of its log
	leased   map[string]time.Time  // group -> lease expiry
	addrs    map[netip.Addr]string // VIP -> group, for each VIP whose filter was kept open
	holding  map[string]bool       // groups that run here and must not outlive the lease
}

// extendDeadlines passes a renewed lease on to the filter and the supervisor. It opens and starts nothing. It
// returns false if anything else may have changed, in which case the caller must run a full pass.
func (r *reconciler) extendDeadlines() bool {
	now := r.clock()
	suspended := r.handleSuspend()
	if suspended || r.leases.IsAbandoned() {
		return false
	}
	last := r.lastPass.Load()
	if last == nil || now.Sub(last.at) >= fullPassInterval {
		return false
	}
	st := r.node.state()
	caughtUp, _ := r.leases.CaughtUp()
	if st.Index != last.index || caughtUp != last.caughtUp {
		return false
	}
	leased, _ := r.leases.GroupLeases(st)
	if !isPlainRenewal(last.leased, leased, now) {
		return false
	}
	expiries := make(map[netip.Addr]time.Time, len(last.addrs))
	for addr, group := range last.addrs {
		expiries[addr] = leased[group]
	}
	if len(expiries) > 0 {
		extended := r.vips.filter.Extend(expiries)
		if !extended {
			return false
		}
	}
	r.deadline.supervisor.Alive()
	if h := r.deadline.holding(last.holding, leased); h.Held {
		r.deadline.send(h, now)
	}
	next := *last
	next.leased = leased
	r.lastPass.Store(&next)
	r.lastProgress.Store(now.UnixNano())
	return true
}

// isPlainRenewal reports whether the same groups are leased before and after, and each lease is still valid and has
// grown by only a small step.
func isPlainRenewal(before, after map[string]time.Time, now time.Time) bool {
	if len(after) != len(before) {
		return false
	}
	for group, expiry := range after {
		previous, ok := before[group]
		if !ok || expiry.Before(previous) || !now.Before(expiry) {
			return false
		}
		// After a large extension, as before a restart, a full pass must extend the address lifetimes too.
		if expiry.Sub(previous) >= address.MinBackupRenewalGain {
			return false
		}
	}
	return true
}

// recordFullPass saves the input of a full pass for extendDeadlines.
func (r *reconciler) recordFullPass(began time.Time, caughtUp bool, st cluster.State,
	local reconcile.Local, filterEntries []address.FilterTarget,
	holding map[string]bool) {
	addrs := map[netip.Addr]string{}
	for _, f := range filterEntries {
		if !f.Until.IsZero() {
			addrs[f.Addr] = f.Group
		}
	}
	r.lastPass.Store(&fullPass{
		at:       began,
		index:    st.Index,
		caughtUp: caughtUp,
		leased:   local.Leased,
		addrs:    addrs,
		holding:  holding,
	})
}
