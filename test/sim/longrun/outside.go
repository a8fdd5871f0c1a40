package longrun

import (
	"slices"
	"time"

	"hacluster/internal/core/cluster"
)

// This file models package outside. A check takes no time.
const (
	outsideInterval     = 5 * time.Second
	outsideFailureDelay = 15 * time.Second
	newClientPeriod     = 5 * time.Minute
)

// outsideCheck is the history of the checks of one address.
type outsideCheck struct {
	epoch        uint64
	hasPassed    bool
	failingSince time.Duration // 0 if the latest check passed

	worked, isRecheck bool // see the fields of the same names in package outside
}

// checkOutsideRepeatedly checks the virtual IP and the other members at every outsideInterval.
func (a *agent) checkOutsideRepeatedly() {
	a.after(outsideInterval, a.checkOutsideRepeatedly)
	p, gs, vip := a.pair, a.pair.group(), a.outsideChecks[""]
	var all []cluster.Observation

	isWanted := gs.Phase == cluster.PhaseOwned && gs.Owner != a.node.name && !p.state.IsGroupDown(groupName)
	isOnTrial := gs.Recovery.Trial.From != ""
	if vip.epoch != gs.Epoch {
		vip.isRecheck = vip.worked
	}
	vip.isRecheck = vip.isRecheck && isOnTrial
	if !isWanted || vip.epoch != gs.Epoch {
		vip.epoch, vip.failingSince = gs.Epoch, 0
	}
	if isWanted {
		o := a.checkOutside(vip, p.addressedServer())
		if o.Result == cluster.OutsidePassed || o.Result != cluster.OutsideFailing && !isOnTrial {
			vip.worked, vip.isRecheck = o.Result == cluster.OutsidePassed, false
		}
		o.IsRecheck = vip.isRecheck
		all = append(all, o)
	} else if a.node.isOwner() && !isOnTrial {
		vip.worked = slices.ContainsFunc(p.nodes, func(n *node) bool { return n != a.node && n.up && n.agent.outsideChecks[""].worked })
	}

	checksPath := a.node.role == cluster.RoleWitness && vip.failingSince != 0
	for _, n := range p.members {
		var o cluster.Observation
		if n != a.node && p.setup.standby == cluster.StandbyHot {
			o = a.checkOutside(a.outsideChecks[n.name], &n.server)
		}
		o.Node, o.Connects = n.name, checksPath && n.up
		if o.Result != "" || checksPath {
			all = append(all, o)
		}
	}

	a.watchClients()
	if !slices.Equal(all, a.observations) || a.hasNewClients() != a.report.Groups[groupName].HasNewClients {
		a.observations = all
		a.passes.setAfter(0)
	}
}

// watchClients looks for connections of clients while another node's check of the virtual IP fails.
func (a *agent) watchClients() {
	isFailing := func(n *node) bool { return n.up && n.agent.outsideChecks[""].failingSince != 0 }
	switch n := a.node; {
	case !n.isOwner() || a.pair.group().Recovery.Trial.From == "" && !slices.ContainsFunc(a.pair.nodes, isFailing):
		a.lastClientAt = 0
	case n.hasVIP && n.process != nil && !n.has(portsClosed):
		a.lastClientAt = a.pair.now
	}
}

func (a *agent) hasNewClients() bool {
	return a.lastClientAt != 0 && a.pair.now-a.lastClientAt < newClientPeriod
}

// checkOutside sends the probes to target, which is nil if no server has the address.
func (a *agent) checkOutside(c *outsideCheck, target *server) cluster.Observation {
	got := noResponse
	if target != nil && !target.has(portsClosed) && !target.has(nodesShutOut) {
		got = correct
		for _, spec := range a.pair.webProbes {
			got = max(got, target.respond(pageOf(spec)))
		}
	}

	o, now := cluster.Observation{Epoch: c.epoch, Result: cluster.OutsideFailing}, a.pair.now
	switch {
	case got == correct:
		c.hasPassed, c.failingSince = true, 0
		o.Result = cluster.OutsidePassed
	case !c.hasPassed && !c.isRecheck:
		c.failingSince = 0
		o.Result = cluster.OutsideNeverPassed
	case c.failingSince == 0:
		c.failingSince = now
	case now-c.failingSince >= outsideFailureDelay:
		o.Result, o.WrongResponse = cluster.OutsideFailed, got == errorStatus
	}
	return o
}
