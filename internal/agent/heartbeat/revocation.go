package heartbeat

import (
	"hacluster/internal/cluster"
	"hacluster/internal/lease"
)

// refused handles the refusal of a voter. If it revokes the lease, the act loop stops everything that the lease covered.
// The caller holds mu.
func (k *Keeper) refused(voter string, r lease.Refused) {
	until := k.machine.Until()
	out := k.take(r)
	if !out.Revoked {
		return
	}
	now := k.cfg.Clock()
	if k.former.until.After(now) {
		k.former.until = now
	}
	k.former.file.Leave(now)
	k.cfg.Wake()
	if until.After(now) {
		k.cfg.Log.Warn("lease revoked because another node has taken over; this machine's clock may have been stopped",
			"refused_by", voter, "remaining", until.Sub(now))
	}
}

// Returns counts how often a member came back after it had been unreachable.
func (k *Keeper) Returns() uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.returns
}

// noteReturn counts the first heartbeat of a member after a gap longer than a lease. The caller holds mu, and has not
// stored the heartbeat yet.
func (k *Keeper) noteReturn(node string) {
	if k.copy.state.Nodes[node].Role != cluster.RoleMember {
		return
	}
	if k.cfg.Clock().Sub(k.Reports.Get(node).At) > k.cfg.Timing().Lease {
		k.returns++
		k.cfg.Wake()
	}
}

// noteRecordedReturns counts the members that the next state no longer lists as lost. An owner that does not vote
// receives no heartbeats, and learns of a return only in this way. The caller holds mu.
func (k *Keeper) noteRecordedReturns(next cluster.State) {
	for name, n := range next.Nodes { // order-free: counts
		if n.Role == cluster.RoleMember && !n.Lost && k.copy.state.Nodes[name].Lost {
			k.returns++
		}
	}
}
