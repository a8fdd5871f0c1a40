package reconcile

import (
	"slices"
	"time"

	"hacluster/internal/core/cluster"
)

// While the cluster starts a cold web server, its clients wait instead of getting an error. The code in this file decides
// which ports are held and when they are released. The caller holds the connections.

// repeatTime is how long clients are refused after a failure has cut requests. A browser at once repeats such a request, although
// the service may have executed it. As on a single server, that second attempt must fail, or it would be executed too.
const repeatTime = time.Second

// Hold says what is to happen to the new connections of other machines to a virtual IP.
type Hold struct {
	// IsArriving means that the address comes before its services, and must be closed to everything that is not held.
	IsArriving bool
	// IsDue lets the caller begin to hold the ports: the address is reachable, and no request was cut within repeatTime.
	IsDue bool
	// Held lists the ports whose connections wait, and Open the ports whose waiting connections go to the service. The
	// waiting connections of any other port are reset.
	Held, Open []uint16
}

// HoldState is what the caller has made of the latest Hold of a virtual IP. A new agent finds it in the kernel.
type HoldState struct {
	IsArriving bool // the kernel enforces Hold.IsArriving
	Held       []uint16
	IsPending  bool // the caller is still preparing to hold one of the ports
}

// arrivesEarly reports whether res is a virtual IP that may start before its dependencies.
func (p *groupPlanner) arrivesEarly(res cluster.ResourcePolicy) bool {
	return p.local.Holds[Key{p.group.Name, res.Name}].IsArriving && p.outlastsDependencies(res)
}

// planHolds sets Plan.Holds for the group. report is the group's report of this pass.
func (p *groupPlanner) planHolds(report cluster.GroupReport) {
	for _, address := range p.group.Resources {
		key := Key{p.group.Name, address.Name}
		current, canHold := p.local.Holds[key]
		snap := p.snapshots[address.Name]
		isPresent := isHeld(address, snap) || restoreDeadline(snap).After(p.now)
		if !canHold || !p.owns && !isPresent {
			continue
		}

		// Once the address may have arrived, it stays closed until the moment at which it would otherwise have come.
		hasDependencies := address.DependsOn.IsSatisfied(p.isOnline)
		hold := Hold{IsDue: p.mayAct && snap.State == cluster.StateOnline && !p.expectsRepeatedRequests()}
		hold.IsArriving = current.IsArriving && !hasDependencies && (isPresent || p.outlastsDependencies(address))

		mayContinue := p.mayHold(address, report)
		mayBegin := mayContinue && p.mayAct && !p.hasForeignStart()
		comesWithGroup := snap.StaysWithGroup && !p.group.Announce.IsSet() && p.outlastsDependencies(address)
		if mayBegin && comesWithGroup && !isPresent && snap.Ineligible == "" && p.awaitsHeldServer(address) {
			hold.IsArriving = true
		}

		for _, server := range p.group.Resources {
			for _, port := range p.snapshots[server.Name].HeldPorts {
				// A new agent or a pause of the lease leaves the server's state in doubt, which neither begins nor ends a hold.
				isHeld, isDown := slices.Contains(current.Held, port), !p.mayBeOnline(server.Name)
				switch {
				case !hold.IsArriving && (p.isOnline(server.Name) || !isHeld && !isDown):
					hold.Open = append(hold.Open, port)
				case !p.group.IsWantedOnline(p.state, server.Name):
				case mayContinue && isHeld, mayBegin && (isDown || hold.IsArriving && !current.IsArriving):
					hold.Held = append(hold.Held, port)
				}
			}
		}
		if p.plan.Holds == nil {
			p.plan.Holds = map[Key]Hold{}
		}
		p.plan.Holds[key] = hold
	}
}

// expectsRepeatedRequests reports whether a cold service on this node is interrupting requests, or has done so within repeatTime.
// A crash interrupts them at once. Any other failure does so when the process ends, which can be many seconds later.
func (p *groupPlanner) expectsRepeatedRequests() bool {
	return slices.ContainsFunc(p.group.Resources, func(res cluster.ResourcePolicy) bool {
		if !p.group.IsColdService(res) {
			return false
		}
		snap := p.snapshots[res.Name]
		end := snap.CutAt.Add(repeatTime)
		p.wakeAt(end)
		return snap.IsCutting || end.After(p.now)
	})
}

func (p *groupPlanner) hasPortsToHold() bool {
	return slices.ContainsFunc(p.group.Resources, func(res cluster.ResourcePolicy) bool {
		return len(p.snapshots[res.Name].HeldPorts) > 0
	})
}

// awaitsHeldServer reports whether the group has ports to hold, and a dependency of the address has yet to start.
func (p *groupPlanner) awaitsHeldServer(address cluster.ResourcePolicy) bool {
	return p.hasPortsToHold() && !address.DependsOn.IsSatisfied(p.mayBeOnline)
}

// mayHold reports whether this node is about to bring the group up by itself, so that waiting is worthwhile.
func (p *groupPlanner) mayHold(address cluster.ResourcePolicy, report cluster.GroupReport) bool {
	if !p.owns || p.state.Offline || p.local.FailedStarts[p.group.Name] || p.state.IsResourceOffline(address.Name, p.local.Node) {
		return false
	}
	return !slices.ContainsFunc(p.group.Resources, func(res cluster.ResourcePolicy) bool {
		if !p.state.Needs(p.group, res) {
			return false
		}
		snap, restart := p.snapshots[res.Name], report.Resources[res.Name].Restart
		isManual := snap.StoppedManually || snap.RestartedExternally || p.state.IsTakenOffline(res.Name, p.local.Node)
		staysDown := restart != "" && restart != cluster.RestartPending || res.MonitorOnly && snap.State == cluster.StateFailed
		return isManual || staysDown || p.isInMaintenance(res.Name)
	})
}

// hasForeignStart reports whether a service that the group needs is starting, and this pass cannot tell that the cluster has
// started it. A hold begins before the cluster's own start is that far.
func (p *groupPlanner) hasForeignStart() bool {
	return slices.ContainsFunc(p.group.Resources, func(res cluster.ResourcePolicy) bool {
		snap := p.snapshots[res.Name]
		return p.group.IsColdService(res) && snap.State == cluster.StateOnlinePending && snap.Action != ActStart
	})
}

// noteFailedStarts maintains Local.FailedStarts. After a failed start, waiting would probably only delay the error. The
// holder itself may also be the cause, if the service cannot bind a port that has connections.
func (r *Reconciler) noteFailedStarts(in *Input, resources map[string]map[string]Resource) {
	for _, g := range in.State.Policy.Groups {
		gs := in.State.Groups[g.Name]
		if gs.Owner != r.node {
			if gs.Phase == cluster.PhaseOwned && !gs.Down {
				delete(r.failedStarts, g.Name)
			}
			continue
		}

		isUp, tenure := true, r.tenures[g.Name]
		for _, res := range g.Resources {
			if res.Address || !gs.Needs(g, res) {
				continue
			}
			snap := resources[g.Name][res.Name]
			isUp = isUp && snap.State == cluster.StateOnline && snap.HasWorked
			hasFailedHere := snap.State == cluster.StateFailed && tenure.Epoch == gs.Epoch && !snap.FailedAt.Before(tenure.Since)
			if hasFailedHere && !snap.HasWorked || snap.StopsWithoutSuccess {
				r.failedStarts[g.Name] = true
			}
		}
		if isUp {
			delete(r.failedStarts, g.Name)
		}
	}
}

// blockUntilHeld keeps new requests away from a web server that has already stopped, until its hold is in place. A client
// would otherwise be refused in between.
func blockUntilHeld(plan *Plan, in *Input) {
	for _, g := range in.State.Policy.Groups {
		isPending := slices.ContainsFunc(g.Resources, func(address cluster.ResourcePolicy) bool {
			hold := plan.Holds[Key{g.Name, address.Name}]
			return hold.IsDue && len(hold.Held) > 0 && in.Holds[Key{g.Name, address.Name}].IsPending
		})
		for _, res := range g.Resources {
			if server := (Key{g.Name, res.Name}); isPending && in.Finishes[server] != "" && !slices.Contains(plan.Finishing, server) {
				plan.Finishing = append(plan.Finishing, server)
			}
		}
	}
}
