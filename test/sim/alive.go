package sim

import (
	"fmt"
	"time"

	"hacluster/health"
	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/lease"
	"hacluster/internal/reconcile"
)

// Liveness runs check L1 continuously: while the cluster has quorum and some node could run a group, the
// group comes online within the worst case that `hactl timing` prints. The check uses the true state of all
// machines, which no agent has.

// outageBound returns the worst case of `hactl timing` for a group that has to start the given number of
// services in sequence. Zero services means that the standby is ready.
func (w *World) outageBound(t lease.Timing, services int) time.Duration {
	load := api.Workload{Interval: probeInterval, Timeout: probeTimeout, Fall: probeFall, FailureDelay: w.timing.FailureDelay()}
	if services > 0 {
		load.StopBudget, load.Start, load.Stop = stopBudget, time.Duration(services)*(w.startupRange[1]+startupProbeInterval),
			time.Duration(services)*t.Patient
		load.Hung = probeFall * probeInterval // The check starts after hung_timeout; see isWithinHungTimeout.
	}
	worst := time.Duration(0)
	for _, o := range api.Outages(t, load) {
		worst = max(worst, o.Worst)
	}
	if services > 0 {
		worst += 500 * time.Millisecond // restart_delay
	}
	return worst
}

// groupOutageBound returns the outage bound of group g under the slowest timing that was ever configured.
func (w *World) groupOutageBound(g int) (bound time.Duration) {
	services := 0
	for i := range w.specs {
		if w.specs[i].groupIndex == g && !w.specs[i].isVIP && !w.specs[i].optional {
			services++
		}
	}
	for _, t := range w.timings {
		bound = max(bound, w.outageBound(t, max(1, services)))
	}
	return bound
}

// backoffResetAfter is how long a service must run before its earlier crashes no longer count.
const backoffResetAfter = 40 * time.Second

// restartBackoff returns the longest restart delay of a service in group g. The delay doubles with each crash
// soon after a start, up to 30 seconds.
func (w *World) restartBackoff(g int) (most time.Duration) {
	for i := range w.specs {
		for _, m := range w.nodes {
			if t := &m.resources[i]; w.specs[i].groupIndex == g && t.rapidCrashes > 0 {
				most = max(most, min(500*time.Millisecond<<min(t.rapidCrashes, 10), 30*time.Second))
			}
		}
	}
	return most
}

// checkLivenessRepeatedly checks L1 for every group and schedules the next check.
func (w *World) checkLivenessRepeatedly() {
	if w.violation != nil {
		return
	}
	if env := w.encodeEnvironment(); env != w.env {
		w.env, w.envChangedAt = env, w.now
	}
	st := w.latestState()
	stable := w.hasHealthyQuorum() && len(st.Maintenance) == 0
	for g := range w.initialPolicy.Groups {
		outage := &w.outages[g]
		name := w.initialPolicy.Groups[g].Name
		gp, _ := st.Policy.Group(name)
		capable := ""
		if stable && !st.Groups[name].Offline && gp.FailoverThreshold != 0 {
			capable = w.findCapableNode(st, &gp, g, false)
		}
		if capable == "" || w.isGroupAvailable(st, g) {
			outage.since = 0
			continue
		}
		if outage.since == 0 {
			outage.since = w.now
		}
		if since := max(outage.since, w.envChangedAt, w.takeoverBoundValidFrom()); w.now-since > w.groupOutageBound(g)+w.restartBackoff(g) {
			gs := st.Groups[name]
			w.violate("L1: group %s is not served for %s, and %s could; it is %s %s, failed %v: %s",
				name, (w.now - outage.since).Round(10*time.Millisecond), capable, gs.Phase, gs.Owner, gs.Failed, gs.Why.Text)
			return
		}
	}
	w.after(w.timing.Patient/4, nil, w.checkLivenessRepeatedly)
}

// takeoverBoundValidFrom returns the time from which the outage bound applies after the latest agent start. A
// restarted voter confirms no takeover until the longest possible promise has expired, whereas the bound
// assumes a promise of normal length.
func (w *World) takeoverBoundValidFrom() (at time.Duration) {
	for _, m := range w.nodes {
		for _, t := range w.timings {
			if m.agent != nil {
				at = max(at, m.agent.startedAt+t.Longest-t.Patient)
			}
		}
	}
	return at
}

// groupOutage tracks an outage during which some node could have run the group.
type groupOutage struct {
	since time.Duration // 0 if there is no such outage
}

// isHealthy reports whether the machine, its agent and its supervisor are free of faults. It ignores services
// and the network.
func (m *machine) isHealthy() bool {
	p, d := m.agent, m.supervisor
	return m.up && !m.disk.full && m.pausedUntil() <= m.world.now && p != nil && d != nil && p.isRunning() && d.isRunning() && !p.leaving &&
		!p.exitOnNextLease && !p.abandoned && !p.storeFailed
}

// hasHealthyQuorum reports whether the healthy nodes that are not isolated form a majority and all reach each
// other.
func (w *World) hasHealthyQuorum() bool {
	n := 0
	for _, m := range w.nodes {
		if !m.isHealthy() || w.isIsolated(m) {
			continue
		}
		for _, o := range w.nodes {
			if o != m && o.isHealthy() && !w.isIsolated(o) && w.isPartitioned(m, o) {
				return false
			}
		}
		n++
	}
	return n > len(w.nodes)/2
}

// isIsolated reports whether all links of a node are cut in both directions.
func (w *World) isIsolated(m *machine) bool {
	for _, o := range w.nodes {
		if o != m && (!w.net.cut[m.index][o.index] || !w.net.cut[o.index][m.index]) {
			return false
		}
	}
	return true
}

// findCapableNode returns the name of a node that could run group g, or "" if there is none. If ready is set,
// the node's services must already be running and healthy.
func (w *World) findCapableNode(st *cluster.State, gp *cluster.GroupPolicy, g int, ready bool) string {
	// A service that runs only on the owner is not replaced before hung_timeout.
	for _, m := range w.nodes {
		for i := range w.specs {
			if w.specs[i].groupIndex == g && !w.specs[i].everyNode && !w.specs[i].optional && w.isWithinHungTimeout(m, i) {
				return ""
			}
		}
	}
	for _, m := range w.nodes {
		if m.witness || !m.isHealthy() || w.isIsolated(m) || m.unplugged {
			continue
		}
		ok, ready := true, ready
		if n := st.Nodes[m.name]; n.Admin != cluster.AdminUp && st.Groups[gp.Name].Owner != m.name {
			if n.DrainForce || !gp.OnlyAddressesMove() {
				continue
			}
			ready = true
		}
		for i := range w.specs {
			if w.specs[i].groupIndex != g || w.specs[i].optional {
				continue
			}
			cold := !w.specs[i].isVIP && (!m.resources[i].present || m.probeOutcome(i) != health.Pass)
			ok = ok && !w.vipConflict[i] && w.dependencyFailure[i] == "" && !m.resources[i].unkillable && !w.isWithinHungTimeout(m, i) && !(ready && cold)
		}
		if ok {
			return m.name
		}
	}
	return ""
}

// isWithinHungTimeout reports whether service i hangs on m but its agent is not yet expected to kill it.
func (w *World) isWithinHungTimeout(m *machine, i int) bool {
	t := &m.resources[i]
	if t.hungSince == 0 {
		return false
	}
	known := t.hungSince
	// A new agent restarts the timeout, and has to assume that the service is still starting.
	if p := m.agent; p != nil && p.startedAt > known {
		known = max(p.startedAt, t.startedAt+w.specs[i].policy.PendingTimeout-hungTimeout)
	}
	// hung_timeout also starts again after a thaw (docs/limits.md).
	return w.now < max(known, t.thawedAt)+hungTimeout
}

// unresponsiveFor returns how long an unresponsive service or its dependency has been hung.
func (w *World) unresponsiveFor(m *machine, i int) time.Duration {
	since := m.resources[i].hungSince
	if w.dependencyFailure[i] == health.Timeout && (since == 0 || w.dependencyChangedAt[i] < since) {
		since = max(w.dependencyChangedAt[i], m.resources[i].startedAt)
	}
	return w.now - since
}

// isGroupAvailable reports whether all required resources of group g work on one node.
func (w *World) isGroupAvailable(st *cluster.State, g int) bool {
	for _, m := range w.nodes {
		ok := true
		for i := range w.specs {
			if t := &m.resources[i]; w.specs[i].groupIndex == g && !w.specs[i].optional &&
				(!m.isActive(i) || w.now < t.readyAt || t.hungSince > 0 || w.dependencyFailure[i] != "" || w.specs[i].isVIP && m.unplugged) {
				ok = false
				break
			}
		}
		if ok {
			return true
		}
	}
	return false
}

// encodeEnvironment encodes all external conditions that can cause an outage. Whenever the result changes,
// the cluster gets the full outage bound again.
func (w *World) encodeEnvironment() string {
	b := make([]byte, 0, 64)
	flag := func(v bool) {
		if v {
			b = append(b, '1')
		} else {
			b = append(b, '0')
		}
	}
	for _, m := range w.nodes {
		flag(m.isHealthy())
		flag(m.unplugged)
		flag(m.agent != nil && m.agent.dead)
		for _, o := range w.nodes {
			flag(w.net.cut[m.index][o.index])
		}
		for i := range m.resources {
			flag(m.resources[i].unkillable)
			flag(m.resources[i].hungSince > 0)
		}
	}
	for i := range w.specs {
		flag(w.vipConflict[i])
		flag(w.dependencyFailure[i] != "")
	}
	return string(b) + fmt.Sprint(w.crashes, w.agentRestarts, w.Stats.Switchovers)
}

// maxActionDelay is the longest time between the decision for an action and its start.
const maxActionDelay = 50 * time.Millisecond

// checkStopIsJustified runs when an agent acts on resource i. The owner of a group must not stop a resource
// that is merely slow or unhealthy (L1).
func (p *agentProcess) checkStopIsJustified(i int, kind reconcile.ActionKind) {
	w, m := p.world, p.machine
	k := &w.specs[i]
	gs := p.state.Groups[k.group]
	_, leased := p.leasedGroups()
	if !w.isLivenessRun || k.optional || kind == reconcile.ActStart || !m.resources[i].present || gs.Owner != m.name ||
		gs.Phase != cluster.PhaseOwned || gs.Offline || leased&(1<<k.groupIndex) == 0 ||
		p.lastWithoutLease > 0 && w.now-p.lastWithoutLease < maxActionDelay {
		return
	}
	for j := range w.specs {
		t := &m.resources[j]
		mutedAgain := w.now - w.unresponsiveFor(m, j)
		switch {
		case w.specs[j].groupIndex != k.groupIndex || w.specs[j].optional:
		case w.specs[j].isVIP && (!t.present || m.ineligibleReason(j) != ""):
			return
		case !w.specs[j].isVIP && (!t.present || w.now < t.readyAt ||
			m.probeOutcome(j) == health.Timeout && w.unresponsiveFor(m, j) >= hungTimeout-time.Second):
			return
		case k.isVIP && w.dependencyFailure[j] != "" && w.dependencyChangedAt[j] <= max(t.startedAt, t.readyAt):
			return
		case w.now-t.lastHangEnd < probeInterval+probeTimeout && t.lastHangDuration >= hungTimeout-time.Second:
			return
		case m.probeOutcome(j) == health.Timeout && mutedAgain-t.lastHangEnd < probeInterval &&
			w.now-t.lastHangEnd+t.lastHangDuration >= hungTimeout-time.Second:
			return
		}
	}
	w.violate("L1: %s ends %s/%s, and all of the group runs there and is wanted there", m.name, k.group, k.resource)
}
