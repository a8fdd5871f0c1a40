package sim

import (
	"fmt"
	"slices"
	"time"

	"hacluster/health"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/core/reconcile"
)

// Liveness runs check L1 continuously: while the cluster has quorum and some node could run a group, the
// group comes online within the time that its timers allow. The check uses the true state of all
// machines, which no agent has.

// outageBound returns the longest outage of a group that has to start the given number of services in sequence. Zero
// services means that the standby is ready. The bound must not come from package forecast, which runs the code under test.
func (w *World) outageBound(t lease.Timing, services int) time.Duration {
	const assignment, move, restartDelay = 90 * time.Millisecond, 160 * time.Millisecond, 500 * time.Millisecond
	if services == 0 {
		probe := health.Spec{Interval: probeInterval, Timeout: probeTimeout, Fall: probeFall, FailureDelay: w.timing.FailureDelay()}
		return max(t.TakeoverWait(0)+t.Election()+assignment, probeInterval+probe.HangDetectionTime()+move)
	}

	nodeLoss := t.TakeoverWait(killTimeout) + t.Election() + assignment
	hang := (probeFall+1)*probeInterval + move // The check starts after hung_timeout; see isWithinHungTimeout.
	switchover := time.Duration(services)*t.ExtendedLease + move
	return max(nodeLoss, hang, switchover) + restartDelay + time.Duration(services)*(w.startupRange[1]+startupProbeInterval)
}

// groupOutageBound returns the outage bound of group g under the slowest timing that was ever configured.
func (w *World) groupOutageBound(g int) (bound time.Duration) {
	services := 0
	for i := range w.specs {
		if w.specs[i].isRequiredBy(g) && !w.specs[i].isVIP {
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
			if res := &m.resources[i]; w.specs[i].groupIndex == g && res.rapidCrashes > 0 {
				most = max(most, min(500*time.Millisecond<<min(res.rapidCrashes, 10), 30*time.Second))
			}
		}
	}
	return most
}

// checkLivenessRepeatedly checks L1 for every group and schedules the next check.
func (w *World) checkLivenessRepeatedly() {
	if w.violation != nil || w.hasOwnLivenessCheck {
		return
	}
	if env := w.encodeEnvironment(); env != w.env {
		w.env = env
		w.envChangedAt = w.now
	}
	st := w.latestState()
	stable := w.hasHealthyQuorum() && len(st.Maintenance) == 0
	for g := range w.initialPolicy.Groups {
		outage := &w.outages[g]
		name := w.initialPolicy.Groups[g].Name
		gp, _ := st.Policy.Group(name)
		capable := ""
		if stable && !st.Groups[name].Offline && gp.FailoverThreshold != 0 {
			capable = w.findCapableNode(st, &gp, g)
		}
		if capable == "" || w.isGroupAvailable(g) {
			outage.since = 0
			continue
		}
		if outage.since == 0 {
			outage.since = w.now
		}
		since := max(outage.since, w.envChangedAt, w.takeoverBoundValidFrom())
		if w.now-since > w.groupOutageBound(g)+w.restartBackoff(g)+w.fenceWaitBound() {
			gs := st.Groups[name]
			w.violate("L1: group %s has been down for %s although %s could run it (phase %s, owner %q, %d retries): %s",
				name, (w.now - outage.since).Round(10*time.Millisecond), capable, gs.Phase, gs.Owner, gs.Recovery.Retries, gs.Why.Message.String())
			return
		}
	}
	w.after(w.timing.ExtendedLease/4, nil, w.checkLivenessRepeatedly)
}

// takeoverBoundValidFrom returns the time from which the outage bound applies after the latest agent start. A
// restarted voter confirms no takeover until the longest possible promise has expired, whereas the bound
// assumes a promise of normal length.
func (w *World) takeoverBoundValidFrom() (at time.Duration) {
	for _, m := range w.nodes {
		for _, t := range w.timings {
			if m.agent != nil {
				at = max(at, m.agent.startedAt+t.Longest-t.ExtendedLease)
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
	if !m.isAgentRunning() || !m.isSupervisorRunning() || m.disk.full {
		return false
	}
	p := m.agent
	aboutToExit := p.leaving || p.exitOnNextLease || p.abandoned
	return !aboutToExit && !p.storeFailed
}

// isParticipating reports whether a node is healthy and has at least one link.
func (w *World) isParticipating(m *machine) bool { return m.isHealthy() && !w.isIsolated(m) }

// hasHealthyQuorum reports whether the healthy nodes that are not isolated form a majority and all reach each
// other. A witness store counts for a member that can use its vote.
func (w *World) hasHealthyQuorum() bool {
	n := 0
	for _, m := range w.nodes {
		if !w.isParticipating(m) {
			continue
		}
		for _, o := range w.nodes {
			if o != m && w.isParticipating(o) && w.isPartitioned(m, o) {
				return false
			}
		}
		n++
		if w.canUseWitnessVoteAlone(m) {
			n++
		}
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

// findCapableNode returns the name of a node that could run group g, or "" if there is none.
func (w *World) findCapableNode(st *cluster.State, gp *cluster.GroupPolicy, g int) string {
	// A hung service that runs only on the owner is not replaced before hung_timeout.
	for _, m := range w.nodes {
		for i := range w.specs {
			if w.specs[i].isRequiredBy(g) && !w.specs[i].everyNode && w.isWithinHungTimeout(m, i) {
				return ""
			}
		}
	}
	for _, m := range w.nodes {
		if m.witness || m.unplugged || !w.isParticipating(m) {
			continue
		}
		mustBeReady := false
		if n := st.Nodes[m.name]; n.Admin != cluster.AdminUp && st.Groups[gp.Name].Owner != m.name {
			if n.DrainForce || !gp.OnlyAddressesMove() {
				continue
			}
			mustBeReady = true // A paused or drained node may take the VIP, but starts no service.
		}
		if w.canRunResources(m, g, mustBeReady) {
			return m.name
		}
	}
	return ""
}

// canRunResources reports whether all required resources of group g could work on m.
func (w *World) canRunResources(m *machine, g int, mustBeReady bool) bool {
	for i := range w.specs {
		if !w.specs[i].isRequiredBy(g) {
			continue
		}
		if w.vipConflict[i] || w.dependencyFailure[i] != "" {
			return false
		}
		if m.resources[i].unkillable || w.isWithinHungTimeout(m, i) {
			return false
		}
		isReady := m.resources[i].present && m.probeOutcome(i) == health.Pass
		if mustBeReady && !w.specs[i].isVIP && !isReady {
			return false
		}
	}
	return true
}

// isWithinHungTimeout reports whether service i hangs on m but its agent is not yet expected to kill it.
func (w *World) isWithinHungTimeout(m *machine, i int) bool {
	res := &m.resources[i]
	if res.hungSince == 0 {
		return false
	}
	known := res.hungSince
	// A new agent restarts the timeout, and has to assume that the service is still starting.
	if p := m.agent; p != nil && p.startedAt > known {
		known = max(p.startedAt, res.startedAt+w.specs[i].policy.PendingTimeout-hungTimeout)
	}
	// hung_timeout also starts again after a thaw (internal/agent/DESIGN.md).
	return w.now < max(known, res.thawedAt)+hungTimeout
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
func (w *World) isGroupAvailable(g int) bool {
	return slices.ContainsFunc(w.nodes, func(m *machine) bool {
		for i := range w.specs {
			if w.specs[i].isRequiredBy(g) && !w.isResourceAvailable(m, i) {
				return false
			}
		}
		return true
	})
}

// isResourceAvailable reports whether clients can use resource i on m.
func (w *World) isResourceAvailable(m *machine, i int) bool {
	if w.specs[i].isVIP && !m.isReachableByClients() {
		return false
	}
	return m.isActive(i) && m.probeOutcome(i) == health.Pass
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
	spec := &w.specs[i]
	stopsResource := kind != reconcile.ActStart && m.resources[i].present
	if !w.isLivenessRun || !stopsResource || spec.optional {
		return
	}
	gs := p.state.Groups[spec.group]
	wantedHere := gs.Owner == m.name && gs.Phase == cluster.PhaseOwned && !gs.Offline
	decidedWithoutLease := p.lastWithoutLease > 0 && w.now-p.lastWithoutLease < maxActionDelay
	if !wantedHere || !p.holdsLease(i) || decidedWithoutLease {
		return
	}
	for j := range w.specs {
		if !w.specs[j].isRequiredBy(spec.groupIndex) {
			continue
		}
		if w.mayCountAsFailed(m, j) || gs.IsResourceOffline(w.specs[j].resource, m.name) {
			return
		}
		// A service whose dependency has been failing since its startup is still starting, so its VIP may be removed.
		other := &m.resources[j]
		neverReady := w.dependencyFailure[j] != "" && w.dependencyChangedAt[j] <= max(other.startedAt, other.readyAt)
		if spec.isVIP && neverReady {
			return
		}
	}
	w.violate("L1: %s stops %s although it owns the group and all of its resources are running", m.name, spec)
}

// mayCountAsFailed reports whether an agent is entitled to treat resource i on m as failed or not yet started.
func (w *World) mayCountAsFailed(m *machine, i int) bool {
	res := &m.resources[i]
	if !res.present || res.stopsAt != 0 { // A stop in progress was checked when it began.
		return true
	}
	if w.specs[i].isVIP {
		return m.ineligibleReason(i) != ""
	}
	if w.now < res.readyAt || m.hasNeverWorked(i) {
		return true
	}
	if m.respondsWithErrors(i) && w.now-m.databaseLostAt >= defaults.FailingTimeout {
		return true
	}

	longHang := hungTimeout - time.Second // allows for clock drift and the probe interval
	sinceLastHang := w.now - res.lastHangEnd
	if res.lastHangDuration >= longHang && sinceLastHang < probeInterval+probeTimeout {
		return true // No probe has seen the recovery yet.
	}
	if m.probeOutcome(i) != health.Timeout {
		return false
	}
	currentHang := w.unresponsiveFor(m, i)
	if currentHang >= longHang {
		return true
	}
	// Two hangs look like one if the service responded only between two probes.
	gap := sinceLastHang - currentHang
	return gap < probeInterval && res.lastHangDuration+sinceLastHang >= longHang
}
