package heartbeat

import (
	"time"

	"hacluster/internal/cluster"
)

// isReady reports whether a new process may begin to act on a state (internal/lease/DESIGN.md, rule 7). The caller holds mu.
func (k *Keeper) isReady(st cluster.State) bool {
	return k.replica.log.Ready(st.Index) && !k.isGuarded(st)
}

func (k *Keeper) isGuarded(st cluster.State) bool {
	return !k.mayStart && k.cfg.NeedsBootGuard != nil && k.cfg.NeedsBootGuard(st)
}

// IsStartBlocked reports whether only the boot guard keeps this process from taking a lease.
func (k *Keeper) IsStartBlocked() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	c := &k.replica
	return c.caughtUpAt.IsZero() && c.log != nil && k.isGuarded(c.state) && c.log.Ready(c.state.Index)
}

// AllowStart lets this process take a lease after the boot guard has found no objection.
func (k *Keeper) AllowStart() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.mayStart = true
	k.applyLocked(k.replica.state)
	k.cfg.Wake()
	k.leader.Kick()
}

// Revoke ends the lease immediately. This process never takes another one.
func (k *Keeper) Revoke() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.abandoned, k.inherited.until = true, time.Time{}
	k.applyEffects(k.machine.Drop())
	k.cfg.Wake()
}

// Report returns the latest report of this node, even if no heartbeat has carried it.
func (k *Keeper) Report() cluster.Report {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.sender.report
}
