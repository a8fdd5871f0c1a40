package heartbeat

import (
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
)

// handleRefusal processes a voter's refusal. If that revokes the lease, the reconcile loop stops everything
// that the lease covered. The caller holds mu.
func (k *Keeper) handleRefusal(voter string, r lease.Refused) {
	until := k.machine.Until()
	out := k.stepLocked(r)
	if !out.Revoked {
		return
	}
	now := k.cfg.Clock()
	if k.inherited.until.After(now) {
		k.inherited.until = now
	}
	k.inherited.file.Write(now)
	k.cfg.Waker.Wake()
	if until.After(now) {
		k.cfg.Log.Warn("lease revoked because another node has taken over; this machine's clock may have been stopped",
			"refused_by", voter, "remaining", until.Sub(now))
	}
}

// MemberReturnCount counts how often a member has returned after being unreachable.
func (k *Keeper) MemberReturnCount() uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.memberReturnCount
}

// noteReturn counts the first heartbeat of a member after a gap longer than a lease. The caller holds mu, and has not
// stored the heartbeat yet.
func (k *Keeper) noteReturn(node string) {
	if k.replica.state.Nodes[node].Role != cluster.RoleMember {
		return
	}
	if k.cfg.Clock().Sub(k.Reports.Get(node).At) > k.cfg.Timing().Lease {
		k.memberReturnCount++
		k.cfg.Waker.Wake()
	}
}

// countReturnedMembers counts the members that the next state no longer lists as lost. An owner that does not vote
// receives no heartbeats, and learns of a return only in this way. The caller holds mu.
func (k *Keeper) countReturnedMembers(next cluster.State) {
	for name, n := range next.Nodes { // order-free: counts
		if n.Role == cluster.RoleMember && !n.Lost && k.replica.state.Nodes[name].Lost {
			k.memberReturnCount++
		}
	}
}

// Revoke ends the lease immediately. This process never takes another one.
func (k *Keeper) Revoke() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.abandoned = true
	k.inherited.until = time.Time{}
	k.applyEffects(k.machine.Drop())
	k.cfg.Waker.Wake()
}
