package heartbeat

import (
	"time"

	"hacluster/internal/cluster"
)

// isReady reports whether a new process may begin to act on a state (internal/lease/DESIGN.md, rule 7). The caller holds mu.
func (k *Keeper) isReady(st cluster.State) bool {
	return k.copy.log.Ready(st.Index) && !k.isGuarded(st)
}

func (k *Keeper) isGuarded(st cluster.State) bool {
	return !k.mayStart && k.cfg.Guarded != nil && k.cfg.Guarded(st)
}

// Held reports whether only the boot guard keeps this process from taking a lease.
func (k *Keeper) Held() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	c := &k.copy
	return c.ready.IsZero() && c.log != nil && k.isGuarded(c.state) && c.log.Ready(c.state.Index)
}

// AllowStart ends the hold of the boot guard.
func (k *Keeper) AllowStart() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.mayStart = true
	k.follow(k.copy.state)
	k.cfg.Wake()
	k.leader.Kick()
}

// Revoke ends the lease immediately. This process never takes another one.
func (k *Keeper) Revoke() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.ended, k.former.until = true, time.Time{}
	k.carry(k.machine.Drop())
	k.cfg.Wake()
}

// Report returns the latest report of this node, even if no heartbeat has carried it.
func (k *Keeper) Report() cluster.Report {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.out.report
}
