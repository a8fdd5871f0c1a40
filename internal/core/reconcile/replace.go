package reconcile

import (
	"slices"
	"time"

	"hacluster/internal/core/cluster"
)

// A new configuration affects each active instance in one of four ways:
//
//   - It is kept if its settings are equal.
//   - It is adopted if only limits, probes or names differ. A new instance takes over the running resource.
//   - Its change is deferred if it needs a restart that a standby should go through first.
//   - Otherwise it retires. It is stopped with the settings that started it, and its successor waits for that.

// failoverSettleTime is how long the leader may need after a failover to learn whether the new owner works.
const failoverSettleTime = 30 * time.Second

// Configuration lists the resources of one version of the cluster's configuration.
type Configuration struct {
	Resources []Definition
	// Renames maps the key of each active instance that the configuration only renames to its new key.
	Renames map[Key]Key
}

// Rename describes a resource that keeps running under a new key.
type Rename struct{ From, To Definition }

// deferredChange is a new definition that an active instance has not switched to yet.
type deferredChange struct {
	successor *Instance
	// lastNeeded is the time of the latest pass in which the group still relied on the running resource.
	lastNeeded time.Time
}

// Configure sets the configuration that the next pass applies.
func (r *Reconciler) Configure(c Configuration) { r.pending = &c }

// replaceInstances moves the instances toward the latest configuration. It sets Repeat if it has changed anything.
func (r *Reconciler) replaceInstances(in *Input, now time.Time) Result {
	var result Result
	switch {
	case r.pending != nil:
		r.applyConfiguration(*r.pending, in, &result)
		r.pending = nil
		r.configured = true
		result.Repeat = true
	case !in.Stale:
		r.applyDeferredChanges(&in.State, now, &result)
	}
	r.closeStopped(&result)
	r.openWaiting(&result)
	return result
}

// applyConfiguration keeps, adopts, defers or retires each active instance, and queues the instances to be opened.
func (r *Reconciler) applyConfiguration(c Configuration, in *Input, result *Result) {
	successors := r.newInstances(c.Resources)
	var kept []*Instance
	for _, old := range r.active {
		old.deferred = nil
		key, renamed := c.Renames[old.Key]
		if !renamed {
			key = old.Key
		}
		next := successors[key]
		switch {
		case next == nil:
			r.retire(old, c.Renames)
		case !renamed && old.Settings.Equal(next.Settings):
			kept = append(kept, old)
			delete(successors, key)
		case !old.Settings.NeedsRestart(next.Settings):
			next.ReadyStart = old.Observed.readyStart
			next.Added = false
			result.Close = append(result.Close, old)
			if renamed {
				result.Renamed = append(result.Renamed, Rename{From: old.Definition, To: next.Definition})
			}
		// A stale state does not show who owns the group, so the decision to restart has to wait as well.
		case !renamed && (in.Stale || r.shouldDefer(old, next, &in.State)):
			old.deferred = &deferredChange{successor: next}
			kept = append(kept, old)
			delete(successors, key)
		default:
			next.ReadyStart = old.Observed.readyStart
			r.retire(old, c.Renames)
		}
	}
	r.active = kept
	r.waiting = nil
	for _, def := range c.Resources {
		if next := successors[def.Key]; next != nil {
			r.waiting = append(r.waiting, next)
		}
	}
}

// newInstances returns an unopened instance for each definition.
func (r *Reconciler) newInstances(defs []Definition) map[Key]*Instance {
	instances := make(map[Key]*Instance, len(defs))
	for _, def := range defs {
		instances[def.Key] = &Instance{Definition: def, Added: r.configured && r.findActive(def.Key) == nil}
	}
	// An instance that is superseded before it was ever opened passes on what it had inherited.
	for _, superseded := range r.waiting {
		if inst := instances[superseded.Key]; inst != nil {
			inst.Added = superseded.Added
			inst.ReadyStart = superseded.ReadyStart
		}
	}
	return instances
}

// shouldDefer reports whether old keeps running for now, so that a standby can restart with the new settings first.
// Only the new policy has to run on every node. A stopped or failed resource takes the new settings immediately.
func (r *Reconciler) shouldDefer(old, next *Instance, st *cluster.State) bool {
	if next.Policy.RunOn != cluster.RunOnEveryNode || !st.DefersRestart(old.Key.Group, r.node) {
		return false
	}
	return old.Observed.Resource.Running && old.Observed.Resource.State != cluster.StateFailed
}

// applyDeferredChanges retires the instances with outdated settings that their group no longer relies on.
func (r *Reconciler) applyDeferredChanges(st *cluster.State, now time.Time, result *Result) {
	for _, old := range r.active {
		change := old.deferred
		if change == nil {
			continue
		}
		if r.shouldDefer(old, change.successor, st) {
			change.lastNeeded = now
			continue
		}
		if change.lastNeeded.IsZero() {
			change.lastNeeded = now
		}
		if old.Observed.Resource.Ready && mayReturn(st.Groups[old.Key.Group], now.Sub(change.lastNeeded)) {
			continue
		}
		old.deferred = nil
		r.retire(old, nil)
		change.successor.ReadyStart = old.Observed.readyStart
		r.waiting = append(r.waiting, change.successor)
		result.Repeat = true
	}
	r.active = slices.DeleteFunc(r.active, (*Instance).IsRetiring)
}

// mayReturn reports whether a group that left this node sinceLeft ago may have to come back. After a failure the group
// may be on a node where the new settings do not work, and the outdated instance is then the only one that does.
func mayReturn(gs cluster.GroupState, sinceLeft time.Duration) bool {
	recentFailover := gs.Trigger.IsFailure() && sinceLeft < failoverSettleTime
	return gs.Recovery.Retries > 0 || recentFailover
}

// openWaiting activates the waiting instances that no retiring instance conflicts with.
func (r *Reconciler) openWaiting(result *Result) {
	var stillWaiting []*Instance
	for _, inst := range r.waiting {
		//safeguard:successor-beside
		if slices.ContainsFunc(r.retiring, inst.conflictsWith) {
			stillWaiting = append(stillWaiting, inst)
			continue
		}
		r.activate(inst)
		result.Open = append(result.Open, inst)
		result.Repeat = true
	}
	r.waiting = stillWaiting
}

// conflictsWith reports whether inst must wait until a retiring instance has stopped. Otherwise inst could run next to
// its predecessor (S2), or adopt a process that is being stopped.
func (inst *Instance) conflictsWith(old *Instance) bool {
	if old.Key == inst.Key || !old.Settings.NeedsRestart(inst.Settings) {
		return true
	}
	// An added service may be a removed one under another name, with the same port or mount point.
	bothAreServices := !old.Policy.Address && !inst.Policy.Address
	return inst.Added && old.Key.Group == inst.Key.Group && bothAreServices
}
