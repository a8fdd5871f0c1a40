package heartbeat

import (
	"hacluster/internal/cluster"
)

// isReady reports whether a new process may begin to act on a state (internal/lease/DESIGN.md, rule 7). The caller holds mu.
func (k *Keeper) isReady(st cluster.State) bool {
	return k.replica.log.IsCaughtUp(st.Index) && !k.isGuarded(st)
}

// isGuarded reports whether the first lease must wait for AllowStart. The caller holds mu.
func (k *Keeper) isGuarded(st cluster.State) bool {
	return !k.mayStart && k.cfg.NeedsBootGuard != nil && k.cfg.NeedsBootGuard(st)
}

// IsStartBlocked reports whether only the boot guard keeps this process from taking a lease.
func (k *Keeper) IsStartBlocked() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.replica.isCaughtUp() || k.replica.log == nil {
		return false
	}
	st := k.replica.state
	return k.isGuarded(st) && k.replica.log.IsCaughtUp(st.Index)
}

// AllowStart lets this process take a lease after the boot guard has found no objection.
func (k *Keeper) AllowStart() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.mayStart = true
	k.applyLocked(k.replica.state)
	k.cfg.Waker.Wake()
	k.leader.TriggerRound()
}
