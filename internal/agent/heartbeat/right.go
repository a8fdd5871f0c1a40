package heartbeat

import (
	"context"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/lease"
)

// GroupLeases is the end of this node's lease, which may just have expired, for each group that the state gives it. For
// groups that were taken over, cleared is since when it is known that former owners hold no lease.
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
		if until[group] = end; gs.Taken > 0 {
			cleared[group] = since
		}
	}
	return until, cleared
}

// Cleared is since when it is known that the former owners of groups that were taken over hold no lease.
func (k *Keeper) Cleared() map[string]time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	out := map[string]time.Time{}
	for group, gs := range k.replica.state.Groups { // order-free: fills another map
		if since, ok := k.machine.Cleared(gs.Taken); ok && gs.Taken > 0 {
			out[group] = since
		}
	}
	return out
}

// groupLease is the end of this node's lease for an epoch of a group. The newest state that its heartbeats name must agree:
// heartbeats win nothing for a group that this node has lost. The caller holds mu.
func (k *Keeper) groupLease(group string, gs cluster.GroupState) (until, cleared time.Time, ok bool) {
	latest := k.replica.state.Groups[group]
	//safeguard:lease-by-an-old-state
	if k.replica.caughtUpAt.IsZero() || latest.Owner != k.cfg.Name || latest.Epoch != gs.Epoch {
		return until, cleared, false
	}
	return k.machine.For(gs.Owner, gs.Taken)
}

// Expiry is the end of the lease for a group that this node owns; false: it holds none.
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

// Renew asks for a longer lease and waits for it. Errors: errNotOwner, that of ctx.
func (k *Keeper) Renew(ctx context.Context, group string) (time.Time, error) {
	for {
		k.mu.Lock()
		leaseChanged, gs := k.leaseChanged, k.replica.state.Groups[group]
		k.stepLocked(lease.News{})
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

// WasHeldByLastOwner reports whether the last owner had the addresses of the group until it released them or its lease expired. It
// is false for a group that had no owner, and for a group of a node that was removed by force.
func (k *Keeper) WasHeldByLastOwner(group string) bool {
	k.mu.Lock()
	st := k.replica.state
	k.mu.Unlock()
	gs := st.Groups[group]
	if _, revoked := st.Revoked[st.Nodes[gs.LastOwner].ID]; revoked {
		return false // by a forced quorum: only the administrator says that the owner is gone
	}
	switch gs.Why.Rule {
	case cluster.RuleStart, cluster.RuleNode, cluster.RuleConfig:
		return false
	}
	//safeguard:unheld-taken
	return !gs.Why.Unheld
}

// InheritedExpiry is when the previous process's lease ends, until this process has its own lease and a state that is new
// enough to act by it.
func (k *Keeper) InheritedExpiry() time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.dropLeaseAfterSuspend(); !k.replica.caughtUpAt.IsZero() && k.machine.Until().After(k.cfg.Clock()) {
		k.inherited.until = time.Time{}
	}
	return k.inherited.until
}

// CaughtUp reports whether the state shows what this node owns. The channel is closed when the lease was extended.
func (k *Keeper) CaughtUp() (bool, <-chan struct{}) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return !k.replica.caughtUpAt.IsZero(), k.leaseChanged
}

// Uptime is how long this process has been running.
func (k *Keeper) Uptime() time.Duration { return k.cfg.Clock().Sub(k.cfg.StartedAt) }

// Remaining is what is left of the lease, zero when there is none.
func (k *Keeper) Remaining() time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.dropLeaseAfterSuspend()
	return max(0, k.machine.Until().Sub(k.cfg.Clock()))
}
