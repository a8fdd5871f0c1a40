package sim

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/core/cluster"
)

// This file models package outside, which checks the virtual IP and the hot services of other nodes over the network.
// The checks run only if Options.OutsideChecks is set. A check takes no time.

const (
	outsideInterval     = 5 * time.Second
	outsideFailureDelay = 15 * time.Second // how long a check must fail before it is reported
)

// outsideTarget is the virtual IP of a group, or the own address of a node.
type outsideTarget struct {
	group int
	node  string // empty for the virtual IP
}

// outsideCheck is the history of the checks of one target.
type outsideCheck struct {
	epoch        uint64
	hasPassed    bool          // at any time since the agent started
	failingSince time.Duration // 0 if the latest check passed
}

func (c *outsideCheck) record(passed bool, now time.Duration) cluster.OutsideResult {
	switch {
	case passed:
		c.hasPassed, c.failingSince = true, 0
		return cluster.OutsidePassed
	case !c.hasPassed:
		return cluster.OutsideNeverPassed
	case c.failingSince == 0:
		c.failingSince = now
	}
	if now-c.failingSince < outsideFailureDelay {
		return cluster.OutsideFailing
	}
	return cluster.OutsideFailed
}

// checkOutsideRepeatedly updates the agent's observations now and at every outsideInterval.
func (p *agentProcess) checkOutsideRepeatedly() {
	observations := map[string][]cluster.Observation{}
	for g, policy := range p.state.Policy.Groups {
		for _, node := range append([]string{""}, p.state.PossibleOwners(policy)...) {
			if o, made := p.checkOutside(outsideTarget{g, node}); made {
				observations[policy.Name] = append(observations[policy.Name], o)
			}
		}
	}
	if !maps.EqualFunc(p.observations, observations, slices.Equal) {
		p.observations = observations
		p.wakeReconciler()
	}
	p.world.afterAwake(p.machine.simDuration(outsideInterval), &p.actor, p.checkOutsideRepeatedly)
}

// checkOutside checks one target. It returns false if the agent has nothing to report about the target.
func (p *agentProcess) checkOutside(target outsideTarget) (cluster.Observation, bool) {
	w, self := p.world, p.machine
	policy := p.state.Policy.Groups[target.group]
	gs := p.state.Groups[policy.Name]
	if p.outsideChecks[target] == nil {
		p.outsideChecks[target] = &outsideCheck{}
	}
	check := p.outsideChecks[target]
	o := cluster.Observation{Node: target.node}

	isWanted := p.lease.Until().After(self.clock()) && !gs.Offline && target.node != self.name
	if target.node == "" {
		isWanted = isWanted && gs.Phase == cluster.PhaseOwned && gs.Owner != self.name && !p.state.IsGroupDown(policy.Name)
		o.Epoch = gs.Epoch
	}
	if !isWanted || check.epoch != o.Epoch {
		check.epoch, check.failingSince = o.Epoch, 0
	}
	if !isWanted {
		return o, false
	}

	if target.node == "" {
		vip := w.resourceIndex(policy.Name, "address")
		passed := slices.ContainsFunc(w.nodes, func(m *machine) bool { return m.isActive(vip) && m.servesRequest(self, target.group) })
		o.Result = check.record(passed || w.opt.Weak == WeakOutsideAlwaysPasses, w.now)
		return o, true
	}
	m := w.byName[target.node]
	if policy.Standby == cluster.StandbyHot {
		o.Result = check.record(m.servesRequest(self, target.group) || w.opt.Weak == WeakOutsideAlwaysPasses, w.now)
	}
	checksPath := self.witness && p.outsideChecks[outsideTarget{group: target.group}].failingSince != 0
	o.Connects = checksPath && m.agent != nil && m.canConnect(self)
	return o, o.Result != "" || checksPath
}
