package heartbeat

import (
	"context"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
)

// GroupLeases returns the lease expiry of each group that st assigns to this node and that the lease covers.
// An expiry may be in the past. For groups that were taken over, cleared holds the time since which the
// previous owners are known to have no lease.
func (k *Keeper) GroupLeases(st cluster.State) (until, cleared map[string]time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.dropLeaseAfterSuspend()
	until, cleared = map[string]time.Time{}, map[string]time.Time{}
	for group, gs := range st.Groups {
		end, since, ok := k.groupLease(group, gs)
		if !ok {
			continue
		}
		until[group] = end
		if gs.TakeoverIndex > 0 {
			cleared[group] = since
		}
	}
	return until, cleared
}

// Cleared returns, for each group whose takeover has been cleared, the time since which its previous owners
// are known to have no lease.
func (k *Keeper) Cleared() map[string]time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	out := map[string]time.Time{}
	for group, gs := range k.replica.state.Groups { // order-free: fills another map
		if since, ok := k.machine.Cleared(gs.TakeoverIndex); ok && gs.TakeoverIndex > 0 {
			out[group] = since
		}
	}
	return out
}

// groupLease returns this node's lease for the epoch in gs. The latest state must agree with gs: heartbeats
// are sent on the basis of that state, so they obtain no lease for a group that this node has since lost. The
// caller holds mu.
func (k *Keeper) groupLease(group string, gs cluster.GroupState) (until, cleared time.Time, ok bool) {
	latest := k.replica.state.Groups[group]
	//safeguard:lease-by-an-old-state
	if !k.replica.isCaughtUp() || latest.Owner != k.cfg.Name || latest.Epoch != gs.Epoch {
		return until, cleared, false
	}
	return k.machine.GroupLease(gs.Owner, gs.TakeoverIndex)
}

// Expiry returns when this node's lease for a group expires. It returns false if the lease does not cover the
// group, or the group is being released.
func (k *Keeper) Expiry(group string) (time.Time, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.dropLeaseAfterSuspend()
	gs := k.replica.state.Groups[group]
	if gs.Phase != cluster.PhaseOwned {
		return time.Time{}, false
	}
	until, _, ok := k.groupLease(group, gs)
	return until, ok
}

// Renew sends a heartbeat immediately, waits for a valid lease for the group, and returns its expiry. It
// fails if this node does not own the group or ctx is canceled.
func (k *Keeper) Renew(ctx context.Context, group string) (time.Time, error) {
	for {
		k.mu.Lock()
		leaseChanged, gs := k.leaseChanged, k.replica.state.Groups[group]
		k.stepLocked(lease.HeartbeatRequested{})
		k.mu.Unlock()
		if gs.Owner != k.cfg.Name || gs.Phase != cluster.PhaseOwned {
			return time.Time{}, errNotOwner
		}
		select {
		case <-ctx.Done():
			return time.Time{}, ctx.Err()
		case <-leaseChanged:
		}
		if until, ok := k.Expiry(group); ok && until.After(k.cfg.Clock()) {
			return until, nil
		}
	}
}

// WasHeldByLastOwner reports whether the last owner held the group's VIPs until it released them or its lease
// expired. If not, another machine may have them. It is false for a group that had no owner, or whose owner
// was removed by force.
func (k *Keeper) WasHeldByLastOwner(group string) bool {
	k.mu.Lock()
	st := k.replica.state
	k.mu.Unlock()
	gs := st.Groups[group]
	if _, revoked := st.Revoked[st.Nodes[gs.LastOwner].ID]; revoked {
		return false // after a forced quorum, only the administrator's word shows that the owner is gone
	}
	//safeguard:unheld-taken
	return gs.VIPsWereHeld && gs.Trigger != cluster.TriggerStart
}

// InheritedExpiry returns when the previous process's lease expires. Once this process has caught up and has
// its own lease, it forgets the inherited one and returns the zero time.
func (k *Keeper) InheritedExpiry() time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.dropLeaseAfterSuspend()
	if k.replica.isCaughtUp() && k.machine.Until().After(k.cfg.Clock()) {
		k.inherited.until = time.Time{}
	}
	return k.inherited.until
}

// CaughtUp reports whether the state has reached the end of the local log, and so shows what this node owns.
// The channel is closed at the next change of the lease.
func (k *Keeper) CaughtUp() (bool, <-chan struct{}) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.replica.isCaughtUp(), k.leaseChanged
}

// Uptime returns how long this process has been running.
func (k *Keeper) Uptime() time.Duration { return k.cfg.Clock().Sub(k.cfg.StartedAt) }

// Remaining returns the time until the lease expires, or zero if there is no valid lease.
func (k *Keeper) Remaining() time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.dropLeaseAfterSuspend()
	return max(0, k.machine.Until().Sub(k.cfg.Clock()))
}
