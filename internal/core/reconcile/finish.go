package reconcile

import (
	"slices"
	"time"

	"hacluster/internal/core/cluster"
)

// A browser repeats any request after the reset of a reused connection, although the service may have executed it. Planned
// work therefore keeps new requests away first, lets the running ones finish, and only then stops a web server or its
// virtual IP (L7). The code in this file decides when that happens. The caller watches the connections.

// FinishState says how far the running requests of a web server are. It is empty while new requests reach the server.
type FinishState string

const (
	FinishWaiting FinishState = "waiting"
	// FinishDone means that the requests have finished, or that cluster.MaxFinishTime has passed.
	FinishDone FinishState = "done"
)

// finishRequests sets Plan.Finishing, and takes the graceful stops of a group out of the plan until its requests have
// finished. Later passes plan those stops again. Nothing delays a kill or a freeze.
func (r *Reconciler) finishRequests(plan *Plan, in *Input, now time.Time) {
	isStop := func(a Action) bool { return a.Kind == ActStop }
	if !in.UsesFilter || len(in.Finishes) == 0 && !slices.ContainsFunc(plan.Actions, isStop) {
		return
	}

	isStopping := func(inst *Instance) bool {
		isPlanned := slices.ContainsFunc(plan.Actions, func(a Action) bool { return isStop(a) && r.Target(a) == inst })
		return isPlanned || inst.Observed.Resource.Action == ActStop
	}
	byGroup := map[string][]*Instance{}
	for _, inst := range r.Instances() {
		byGroup[inst.Key.Group] = append(byGroup[inst.Key.Group], inst)
	}
	for _, g := range in.State.Policy.Groups {
		gs, instances := in.State.Groups[g.Name], byGroup[g.Name]
		hasAddress := slices.ContainsFunc(instances, func(inst *Instance) bool {
			return inst.Policy.Address && inst.Observed.Resource.Running
		})
		if gs.Owner != r.node || !in.Leased[g.Name].After(now) || !hasAddress {
			continue
		}

		// When the group leaves or an address stops, the clients of every web server lose their connections.
		affectsAll := gs.Phase == cluster.PhaseReleasing ||
			slices.ContainsFunc(instances, func(inst *Instance) bool { return inst.Policy.Address && isStopping(inst) })

		mayWait, mustWait := mayWaitForRequests(g, gs, instances), false
		for _, inst := range instances {
			if !inst.IsWebServer || !affectsAll && !isStopping(inst) {
				continue
			}

			// A new agent learns the server's process, and with it the ports, from the first status.
			if awaitsFirstStatus(inst.Observed.Resource) {
				mustWait = mustWait || mayWait
				continue
			}

			// New requests stay away until the stop is complete, whatever happens meanwhile.
			state := in.Finishes[inst.Key]
			if state == "" && !(mayWait && mayHaveClients(inst.Observed.Resource)) {
				continue
			}
			plan.Finishing = append(plan.Finishing, inst.Key)
			mustWait = mustWait || mayWait && state != FinishDone
		}
		//safeguard:stop-before-requests
		if mustWait {
			plan.Actions = slices.DeleteFunc(plan.Actions, func(a Action) bool { return isStop(a) && a.Group == g.Name })
		}
	}
}

// mayWaitForRequests reports whether the stops in a group are planned work, and no connection drain lets its requests finish.
func mayWaitForRequests(g cluster.GroupPolicy, gs cluster.GroupState, instances []*Instance) bool {
	if gs.Phase == cluster.PhaseReleasing && (gs.Trigger.IsFailure() || gs.Kill || gs.Drain != nil) {
		return false
	}

	// The clients of a service that has failed or was stopped outside the cluster are already waiting for its return.
	return !slices.ContainsFunc(instances, func(inst *Instance) bool {
		snap := &inst.Observed.Resource
		hasFailed := snap.State == cluster.StateFailed || snap.Health.IsDown() || snap.RestartOrdered
		return !g.IsOptional(inst.Policy) && (hasFailed || snap.StoppedManually || snap.RestartedExternally)
	})
}

// mayHaveClients reports whether a service is online, or may be so after a restart of the agent.
func mayHaveClients(snap Resource) bool {
	return snap.State == cluster.StateOnline || snap.State == cluster.StateUnknown && snap.Running
}

// isBlockingNewRequests reports whether new requests are being kept away from a web server of the group.
func (p *groupPlanner) isBlockingNewRequests() bool {
	return slices.ContainsFunc(p.group.Resources, func(server cluster.ResourcePolicy) bool {
		return p.local.Finishes[Key{p.group.Name, server.Name}] != ""
	})
}

// leavesLast reports whether res is a virtual IP that stays until the services of its leaving group have stopped. A request
// that outlasts the wait then still gets the time that its service grants in a graceful stop. After a failure, the address
// refuses the requests that browsers repeat, which the next owner would hold and execute again.
func (p *groupPlanner) leavesLast(res cluster.ResourcePolicy) bool {
	if !p.snapshots[res.Name].StaysWithGroup || p.group.Announce.IsSet() || p.state.Phase != cluster.PhaseReleasing {
		return false
	}
	_, canHold := p.local.Holds[Key{p.group.Name, res.Name}]
	return p.isBlockingNewRequests() || canHold && p.hasPortsToHold()
}

// mustStay reports whether a service behind the virtual IP has yet to stop, or its clients have yet to repeat what was cut. A
// blocked stop does not count, because clients must not stay connected to a half-stopped service.
func (p *groupPlanner) mustStay(address cluster.ResourcePolicy) bool {
	isPending := p.hasPortsToHold() && p.expectsRepeatedRequests()
	for _, res := range p.group.Resources {
		if !p.snapshots[res.Name].Blocked.IsZero() {
			return false
		}
		isPending = isPending || address.DependsOn.Mentions(res.Name) && res.RunOn == cluster.RunOnOwner && p.isKnownToRun(res)
	}
	return isPending
}
