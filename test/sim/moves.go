package sim

import (
	"slices"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/lease"
	"hacluster/internal/scheduler"
)

// Switchovers with a drain use a separate random source, World.drainRNG, so that they do not affect the draws
// of other runs.

var drainFaults = []fault{
	{"move with open connections", (*World).drainedMove},
}

// drawDrainRun decides whether this is a drain run, and whether it verifies every connection.
func (w *World) drawMoves() {
	w.moving = w.opt.Profile == ProfileDrain || w.opt.Profile == NoProfile && w.opt.Pairing == "" && w.drng.Float64() < 0.08
	w.gentle = w.moving && w.drng.IntN(2) == 0
}

// applyDrainProfile selects the faults of a drain run. If connections are verified, agent restarts are the
// only other faults.
func (w *World) brewMoves() {
	r := &w.faults
	r.every = 200*time.Millisecond + time.Duration(w.drng.Int64N(int64(time.Second)))
	only := map[string]int{drainFaults[0].name: 4}
	if w.gentle {
		*r = regime{every: r.every, snapshot: r.snapshot, lateApply: r.lateApply, margin: r.margin, weights: r.weights}
		w.net.slow = 0
		if w.drng.IntN(2) == 0 {
			only["upgrade"], only["agent killed"], r.lateApply = 1, 1, 0
		}
	} else {
		r.badStart, r.longStop = 0, 0
		for _, name := range []string{"isolated", "agent killed", "agent frozen", "both frozen", "both killed", "upgrade",
			"user space frozen", "suspend", "power cut", "nft flush ruleset", "configuration applied", "agent stopped in order",
			"address removed by others", "no way out", "supervisor killed", "administrator", "leadership moved"} {
			only[name] = w.drng.IntN(2)
		}
	}
	for i := range faults {
		r.weights[i] = only[faults[i].name]
	}
}

// disableAutomaticMoves keeps a group where the administrator has moved it, in drain runs only.
func (w *World) gentlePolicy(g *cluster.GroupPolicy) {
	if w.moving {
		g.AutoFailback, g.AntiAffinity = false, nil
	}
}

// hotStandby returns the resources of a group whose service runs on every member.
func hotStandby(address, service cluster.ResourcePolicy) []cluster.ResourcePolicy {
	service.RunOn, service.RestartAction = cluster.RunOnEveryNode, cluster.RestartFailoverFirst
	address.DependsOn = &cluster.Dependency{Name: "service"}
	return []cluster.ResourcePolicy{address, service}
}

// drainableVIP returns the index of the group's VIP, or -1 if it cannot be drained. A drain needs a hot
// standby and the filter.
func (w *World) hot(p *cluster.Policy, group string) int {
	i := w.index(group, "address")
	if i < 0 || !w.keys[i].hot || !p.NeedsFilter {
		return -1
	}
	return i
}

// addDrain adds a drain with a random timeout to most switchover commands, and starts client traffic for it.
func (w *World) withDrain(l *controller, c *cluster.Proposal) {
	i := w.hot(&l.p.state.Policy, c.Group())
	if i < 0 || c.Kind() != cluster.CmdRelease {
		return
	}
	timeout := 200*time.Millisecond + time.Duration(w.drng.Int64N(int64(time.Second)))
	switch w.drng.IntN(6) {
	case 0:
		return
	case 1, 2:
		timeout = time.Second + time.Duration(w.drng.Int64N(int64(4*time.Second)))
	}
	if why := scheduler.PlanDrain(l.p.state.Policy, *l.p.state, l.view(), c, timeout); why != "" {
		w.log("open connections of %s end with its move: %s", c.Group(), why)
		return
	}
	w.arrive(i, timeout)
}

// switchOverWithDrain moves a random group, possibly during an earlier drain. It reports whether the
// switchover has a drain.
func (w *World) drainedMove() bool {
	l := w.leader()
	if l == nil || len(l.p.state.Policy.Groups) == 0 {
		return false
	}
	st := l.p.state
	group, node := st.Policy.Groups[w.drng.IntN(len(st.Policy.Groups))].Name, ""
	if n := w.drng.IntN(len(w.nodes) + 1); n < len(w.nodes) {
		node = w.nodes[n].name
	}
	if gs := st.Groups[group]; gs.Drain != nil && w.drng.IntN(3) == 0 {
		node = gs.Drain.Node // Move back to the node that is still draining.
	}
	c, refusal := scheduler.PlanMove(st.Policy, *st, l.view(), l.p.m.clock(), group, node)
	if refusal != nil || c.Command == nil {
		return false
	}
	w.withDrain(l, &c)
	c.At, c.By = l.p.m.wall(), l.p.m.name
	w.log("an administrator moves %s to %s", c.Group(), c.Node())
	l.p.append(&c)
	return c.Drain() != nil
}

// describeDrains describes an unfinished drain, or returns "" if there is none.
func (w *World) drains() string {
	st := w.latest()
	for i := range w.keys {
		k := &w.keys[i]
		if !k.hot || !k.address {
			continue
		}
		if d := st.Groups[k.group].Drain; d != nil {
			return "connections of " + k.group + " are still to finish on " + d.Node
		}
		for _, m := range w.nodes {
			if m.gave(i) && !m.serves(i) {
				return m.name + " still has an address of " + k.group + " that it gave away"
			}
		}
	}
	return ""
}

// runSwitchoverEpilogue moves groups in the recovered cluster, often during an earlier drain, and verifies
// every connection.
func (w *World) moveAtLast() {
	if w.fence.when == cluster.FenceAlways || w.fence.unsure >= 0 || w.latest().KernelLease != string(lease.Filter) {
		return
	}
	for _, m := range w.nodes {
		if slices.ContainsFunc(m.things, func(t thing) bool { return t.on && t.ends != 0 }) {
			return // A previous agent began a stop, which will cause a failure.
		}
	}
	w.gentle = true
	for again := true; again && w.fail == nil; again = w.drng.IntN(2) == 0 {
		w.drainedMove()
		w.run(w.now + time.Duration(w.drng.Int64N(int64(1500*time.Millisecond))))
	}
	for end := w.now + 20*time.Second; w.fail == nil && w.drains() != ""; {
		if w.now > end {
			w.broken("planned move: %s", w.drains())
		}
		w.run(w.now + 100*time.Millisecond)
	}
}
