package sim

import (
	"slices"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/core/scheduler"
)

// Switchovers with a drain use a separate random source, World.drainRNG, so that they do not affect the draws
// of other runs.

var drainFaults = []fault{
	{"switchover with drain", (*World).switchOverWithDrain},
}

// drawDrainRun decides whether this is a drain run, and whether it verifies every connection.
func (w *World) drawDrainRun() {
	w.isDrainRun = w.opt.Profile == ProfileDrain
	if w.opt.Profile == NoProfile && w.opt.Pairing == "" {
		w.isDrainRun = w.drainRNG.Float64() < 0.08
	}
	w.verifyConns = w.isDrainRun && w.drainRNG.IntN(2) == 0
}

// applyDrainProfile selects the faults of a drain run. If connections are verified, agent restarts are the
// only other faults.
func (w *World) applyDrainProfile() {
	r := &w.rates
	r.meanInterval = 200*time.Millisecond + w.drainUpTo(time.Second)
	only := map[string]int{drainFaults[0].name: 4}
	if w.verifyConns {
		*r = faultRates{meanInterval: r.meanInterval, snapshot: r.snapshot, lateApply: r.lateApply, margin: r.margin,
			weights: r.weights}
		w.net.maxDelay = 0
		if w.drainRNG.IntN(2) == 0 {
			only["upgrade"], only["agent killed"] = 1, 1
			r.lateApply = 0 // A restarted agent that applies its log late would lose the lease.
		}
	} else {
		r.failedStart, r.longStop = 0, 0
		for _, name := range []string{
			"isolated", "agent killed", "agent frozen", "agent and supervisor frozen", "agent and supervisor killed",
			"upgrade", "user space frozen", "suspend", "power cut", "nft flush ruleset", "configuration applied",
			"agent stopped gracefully", "VIP removed externally", "outbound traffic blocked", "supervisor killed",
			"administrator command", "leadership transferred",
		} {
			only[name] = w.drainRNG.IntN(2)
		}
	}
	for i := range faults {
		r.weights[i] = only[faults[i].name]
	}
}

// disableAutomaticMoves keeps a group where the administrator has moved it, in drain runs only.
func (w *World) disableAutomaticMoves(g *cluster.GroupPolicy) {
	if w.isDrainRun {
		g.AutoFailback = false
		g.AntiAffinity = nil
	}
}

// hotStandby returns the resources of a group whose service runs on every member.
func hotStandby(address, service cluster.ResourcePolicy) []cluster.ResourcePolicy {
	service.RunOn = cluster.RunOnEveryNode
	service.RestartAction = cluster.RestartFailoverFirst
	address.DependsOn = &cluster.Dependency{Name: "service"}
	return []cluster.ResourcePolicy{address, service}
}

// drainableVIP returns the index of the group's VIP, or -1 if it cannot be drained. A drain needs a hot
// standby and the filter.
func (w *World) drainableVIP(p *cluster.Policy, group string) int {
	i := w.resourceIndex(group, "address")
	if i < 0 || !w.specs[i].hotStandby || !p.NeedsFilter {
		return -1
	}
	return i
}

// addDrain adds a drain with a random timeout to most switchover commands, and starts client traffic for it.
func (w *World) addDrain(leader *controller, c *cluster.Proposal) {
	i := w.drainableVIP(&leader.agent.state.Policy, c.Group())
	if i < 0 || c.Kind() != cluster.CmdRelease {
		return
	}
	timeout := 200*time.Millisecond + w.drainUpTo(time.Second)
	switch w.drainRNG.IntN(6) {
	case 0:
		return
	case 1, 2:
		timeout = time.Second + w.drainUpTo(4*time.Second)
	}
	if why := scheduler.PlanDrain(leader.agent.state.Policy, *leader.agent.state, leader.view(), c, timeout); !why.IsZero() {
		w.log("group %s moves without a drain: %s", c.Group(), why)
		return
	}
	w.startTraffic(i, timeout)
}

// switchOverWithDrain moves a random group, possibly during an earlier drain. It reports whether the
// switchover has a drain.
func (w *World) switchOverWithDrain() bool {
	leader := w.leader()
	if leader == nil || len(leader.agent.state.Policy.Groups) == 0 {
		return false
	}
	st := leader.agent.state
	group, node := pick(w.drainRNG, st.Policy.Groups...).Name, ""
	if n := w.drainRNG.IntN(len(w.nodes) + 1); n < len(w.nodes) {
		node = w.nodes[n].name
	}
	if gs := st.Groups[group]; gs.Drain != nil && w.drainRNG.IntN(3) == 0 {
		node = gs.Drain.Node // Move back to the node that is still draining.
	}
	c, refusal := scheduler.PlanMove(st.Policy, *st, leader.view(), leader.agent.machine.clock(), group, node)
	if refusal != nil || c.Command == nil {
		return false
	}
	w.addDrain(leader, &c)
	c.At = leader.agent.machine.wall()
	c.By = leader.agent.machine.name
	w.log("an administrator moves %s to %s", c.Group(), c.Node())
	leader.agent.appendCommand(&c)
	return c.Drain() != nil
}

// longestDrainTimeout returns the longest timeout of the drains in progress, or 0 if there are none.
func (w *World) longestDrainTimeout() (timeout time.Duration) {
	for _, group := range w.latestState().Groups {
		if group.Drain != nil {
			timeout = max(timeout, group.Drain.Timeout)
		}
	}
	return timeout
}

// describeDrains describes an unfinished drain, or returns "" if there is none.
func (w *World) describeDrains() string {
	st := w.latestState()
	for i := range w.specs {
		spec := &w.specs[i]
		if !spec.hotStandby || !spec.isVIP {
			continue
		}
		if d := st.Groups[spec.group].Drain; d != nil {
			return "connections of " + spec.group + " are still draining on " + d.Node
		}
		for _, m := range w.nodes {
			if m.isDraining(i) && !m.isActive(i) {
				return m.name + " still has a draining VIP of " + spec.group
			}
		}
	}
	return ""
}

// runSwitchoverEpilogue moves groups in the recovered cluster, often during an earlier drain, and verifies
// every connection.
func (w *World) runSwitchoverEpilogue() {
	if w.latestState().LeaseEnforcement != string(lease.Filter) {
		return
	}
	for _, m := range w.nodes {
		if slices.ContainsFunc(m.resources, func(res osResource) bool { return res.present && res.stopsAt != 0 }) {
			return // A previous agent began a stop, which will cause a failure.
		}
	}
	w.verifyConns = true
	for again := true; again && w.violation == nil; again = w.drainRNG.IntN(2) == 0 {
		w.switchOverWithDrain()
		w.runUntil(w.now + w.drainUpTo(1500*time.Millisecond))
	}
	for end := w.now + 20*time.Second; w.violation == nil && w.describeDrains() != ""; {
		if w.now > end {
			w.violate("switchover: %s", w.describeDrains())
		}
		w.runUntil(w.now + 100*time.Millisecond)
	}
}

// drainUpTo returns a random duration in [0, d) from the random source of drains.
func (w *World) drainUpTo(d time.Duration) time.Duration {
	return time.Duration(w.drainRNG.Int64N(int64(d)))
}
