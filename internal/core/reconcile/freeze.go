package reconcile

import (
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// An exclusive service is frozen instead of killed when its lease expires, because the lease often comes back: after a
// switch outage no other node could take over either. A frozen service is either thawed under a lease for the same
// epoch, or killed without being thawed.

// freezeOrKill ends the execution of an exclusive resource, or of an address, for which this node holds no lease.
func (p *groupPlanner) freezeOrKill(res cluster.ResourcePolicy, snap Resource) {
	if snap.Action == ActKill {
		return
	}
	expired := p.leaseEnd()
	if p.hadLease() && p.killReason(res, snap, expired).IsZero() {
		p.freeze(res, expired)
		return
	}
	p.kill(res, snap, catalog.New(catalog.ActionNoLease))
}

// planFrozen thaws, kills or keeps a resource that is frozen, or is being frozen or thawed.
func (p *groupPlanner) planFrozen(res cluster.ResourcePolicy, snap Resource) {
	if snap.Action == ActKill {
		return
	}
	if reason := p.killReason(res, snap, snap.Freeze.Since); !reason.IsZero() {
		p.kill(res, snap, catalog.New(catalog.CannotThaw).With(reason))
		return
	}
	p.wakeAt(snap.Freeze.Since.Add(res.FreezeTimeout))
	switch {
	case snap.Action == ActFreeze: // Wait for the result.
	//safeguard:thaw-without-lease
	case p.mayAct:
		if p.canExecute(res, snap) {
			p.addAction(res, Action{Kind: ActThaw, Reason: catalog.New(catalog.ActionLeaseRenewed),
				LeaseEnd: p.local.Leased[p.group.Name]})
		}
	case !snap.Freeze.Confirmed:
		p.freeze(res, snap.Freeze.Since)
	}
}

func (p *groupPlanner) freeze(res cluster.ResourcePolicy, expired time.Time) {
	p.addAction(res, Action{Kind: ActFreeze, Reason: catalog.New(catalog.ActionLeaseExpired), LeaseEnd: expired})
}

// killReason returns why a resource whose lease expired at the given instant must be killed, or the zero Message
// if it may be frozen.
func (p *groupPlanner) killReason(res cluster.ResourcePolicy, snap Resource, expired time.Time) catalog.Message {
	switch {
	//safeguard:frozen-for-ever
	case !p.now.Before(expired.Add(res.FreezeTimeout)):
		return catalog.New(catalog.FreezeTimedOut, "timeout", res.FreezeTimeout)
	case p.local.Leaving:
		return catalog.New(catalog.FreezeAgentStopping)
	case snap.State == cluster.StateFailed:
		return catalog.New(catalog.FreezeAfterFailure)
	case snap.Changing, snap.Action == ActStart, snap.Action == ActStop:
		return catalog.New(catalog.FreezeWhileChanging)
	case !res.DependsOn.IsSatisfied(p.survivesFreeze):
		return catalog.New(catalog.FreezeDependencyStopped)
	case p.local.Stale && !p.mayAct: // The owner in the state may be outdated.
		return catalog.Message{}
	//safeguard:thaw-in-another-epoch
	case p.state.Owner != p.local.Node, p.hasEpochChangedSince(expired):
		return catalog.New(catalog.FreezeTakenOver)
	case !p.owns:
		return catalog.New(catalog.FreezeGroupLeaving)
	case p.state.Offline, p.state.IsResourceOffline(res.Name, p.local.Node):
		return catalog.New(catalog.FreezeTakenOffline)
	}
	return catalog.Message{}
}

// hasEpochChangedSince reports whether the group is known to have another epoch than at the given instant. A process that
// holds a lease always knows that.
func (p *groupPlanner) hasEpochChangedSince(at time.Time) bool {
	t, known := p.local.Tenures[p.group.Name]
	return known && (t.Epoch != p.state.Epoch || !t.OnNode.Before(at))
}

// survivesFreeze reports whether a frozen service will find a dependency as it left it. An address has no state.
func (p *groupPlanner) survivesFreeze(name string) bool {
	res, _ := p.group.Resource(name)
	snap := p.snapshots[name]
	if res.Address || p.isInMaintenance(name) {
		return true
	}
	return snap.Running && snap.State != cluster.StateFailed
}

// leaseEnd returns when the lease of this node expired. A lease that was dropped, as after a suspend, expires now.
func (p *groupPlanner) leaseEnd() time.Time {
	for _, end := range []time.Time{p.local.Leased[p.group.Name], p.local.InheritedLease} {
		if !end.IsZero() && end.Before(p.now) {
			return end
		}
	}
	return p.now
}
