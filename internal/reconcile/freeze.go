package reconcile

import (
	"fmt"
	"time"

	"hacluster/internal/cluster"
)

// An exclusive service is frozen instead of killed when its lease expires, because the lease often comes back: after a
// switch outage no other node could take over either. A frozen service is either thawed under a lease for the same
// epoch, or killed without being thawed.

// freezeOrKill ends the execution of an exclusive resource, or of an address, for which this node holds no lease.
func (r *groupPlanner) freezeOrKill(res cluster.ResourcePolicy, lr Resource) {
	if lr.Action == ActKill {
		return
	}
	expired := r.leaseEnd()
	if r.hadLease() && r.whyNotFrozen(res, lr, expired) == "" {
		r.freeze(res, expired)
		return
	}
	r.do(ActKill, res, false, "this node holds no lease for the group")
}

// handleFrozen decides about a resource that is frozen, or is being frozen or thawed.
func (r *groupPlanner) handleFrozen(res cluster.ResourcePolicy, lr Resource) {
	if lr.Action == ActKill {
		return
	}
	if why := r.whyNotFrozen(res, lr, lr.Freeze.Since); why != "" {
		r.do(ActKill, res, false, "it was frozen, and "+why)
		return
	}
	r.wakeAt(lr.Freeze.Since.Add(res.FreezeTimeout))
	switch {
	case lr.Action == ActFreeze:
	//safeguard:thaw-without-lease
	case r.act:
		if lr.Action == "" && r.mayRun(res) && res.DependsOn.IsSatisfied(r.sustained) {
			r.do(ActThaw, res, false, "the lease was renewed")
			r.actions[len(r.actions)-1].LeaseEnd = r.l.Leased[r.g.Name]
		}
	case !lr.Freeze.Confirmed:
		r.freeze(res, lr.Freeze.Since)
	}
}

func (r *groupPlanner) freeze(res cluster.ResourcePolicy, expired time.Time) {
	r.do(ActFreeze, res, false, "the lease has expired")
	r.actions[len(r.actions)-1].LeaseEnd = expired
}

// whyNotFrozen returns why a resource whose lease expired at the given instant must be killed. Empty: it may be frozen.
func (r *groupPlanner) whyNotFrozen(res cluster.ResourcePolicy, lr Resource, expired time.Time) string {
	switch {
	//safeguard:frozen-for-ever
	case !r.now.Before(expired.Add(res.FreezeTimeout)):
		return fmt.Sprintf("freeze_timeout (%s) has passed", res.FreezeTimeout)
	case r.l.Leaving:
		return "had is stopping"
	case lr.State == cluster.StateFailed:
		return "it has failed"
	case lr.Changing, lr.Action == ActStart, lr.Action == ActStop:
		return "it was being started or stopped"
	case !res.DependsOn.IsSatisfied(r.survivesFreeze):
		return "a resource that it depends on has stopped"
	case r.l.Stale && !r.act: // the owner in the state may be outdated
		return ""
	//safeguard:thaw-in-another-epoch
	case r.gs.Owner != r.l.Node, r.epochChangedSince(expired):
		return "the group was taken over"
	case !r.mine:
		return "the group is leaving this node"
	case r.gs.Offline, r.gs.IsResourceOffline(res.Name, r.l.Node):
		return "it was taken offline"
	}
	return ""
}

// epochChangedSince reports whether the group is known to have another epoch than at the given instant. A process that
// holds a lease always knows that.
func (r *groupPlanner) epochChangedSince(at time.Time) bool {
	t, known := r.l.Tenures[r.g.Name]
	return known && (t.Epoch != r.gs.Epoch || !t.OnNode.Before(at))
}

// survivesFreeze reports whether a frozen service will find a dependency as it left it. An address has no state.
func (r *groupPlanner) survivesFreeze(name string) bool {
	res, _ := r.g.Resource(name)
	lr := r.local[name]
	return res.Address || r.left(name) || lr.Running && lr.State != cluster.StateFailed
}

// hadLease reports whether this process, or the previous one, may have held a lease for the group.
func (r *groupPlanner) hadLease() bool {
	return r.l.Tenures[r.g.Name].Epoch > 0 || !r.l.InheritedLease.IsZero()
}

// leaseEnd returns when the lease of this node expired. A lease that was dropped, as after a suspend, expires now.
func (r *groupPlanner) leaseEnd() time.Time {
	for _, end := range []time.Time{r.l.Leased[r.g.Name], r.l.InheritedLease} {
		if !end.IsZero() && end.Before(r.now) {
			return end
		}
	}
	return r.now
}
