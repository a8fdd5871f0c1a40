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
func (w *World) bound(t lease.Timing, services int) time.Duration {
	load := api.Workload{Interval: probeEvery, Timeout: probeTimeout, Fall: probeFall, FailureDelay: w.timing.FailureDelay()}
	if services > 0 {
		load.StopBudget, load.Start, load.Stop = longestBudget, time.Duration(services)*(w.starts[1]+startLooks),
			time.Duration(services)*t.Patient
		load.Hung = probeFall * probeEvery // The check starts after hung_timeout; see isWithinHungTimeout.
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
func (w *World) boundOf(g int) (bound time.Duration) {
	services := 0
	for i := range w.keys {
		if w.keys[i].g == g && !w.keys[i].address && !w.keys[i].side {
			services++
		}
	}
	for _, t := range w.timings {
		bound = max(bound, w.bound(t, max(1, services)))
	}
	return bound
}

// backoffResetAfter is how long a service must run before its earlier crashes no longer count.
const leftAlone = 40 * time.Second

// restartBackoff returns the longest restart delay of a service in group g. The delay doubles with each crash
// soon after a start, up to 30 seconds.
func (w *World) pause(g int) (most time.Duration) {
	for i := range w.keys {
		for _, m := range w.nodes {
			if t := &m.things[i]; w.keys[i].g == g && t.short > 0 {
				most = max(most, min(500*time.Millisecond<<min(t.short, 10), 30*time.Second))
			}
		}
	}
	return most
}

// checkLivenessRepeatedly checks L1 for every group and schedules the next check.
func (w *World) judgeLife() {
	if w.fail != nil {
		return
	}
	if env := w.environment(); env != w.env {
		w.env, w.changed = env, w.now
	}
	st := w.latest()
	calm := w.majority() && len(st.Maintenance) == 0
	for g := range w.shape.Groups {
		l := &w.lives[g]
		name := w.shape.Groups[g].Name
		gp, _ := st.Policy.Group(name)
		can := ""
		if calm && !st.Groups[name].Offline && gp.FailoverThreshold != 0 {
			can = w.canServe(st, &gp, g, false)
		}
		if can == "" || w.served(st, g) {
			l.down = 0
			continue
		}
		if l.down == 0 {
			l.down = w.now
		}
		if since := max(l.down, w.changed, w.vouched()); w.now-since > w.boundOf(g)+w.pause(g) {
			gs := st.Groups[name]
			w.broken("L1: group %s is not served for %s, and %s could; it is %s %s, failed %v: %s",
				name, (w.now - l.down).Round(10*time.Millisecond), can, gs.Phase, gs.Owner, gs.Failed, gs.Why.Text)
			return
		}
	}
	w.after(w.timing.Patient/4, nil, w.judgeLife)
}

// takeoverBoundValidFrom returns the time from which the outage bound applies after the latest agent start. A
// restarted voter confirms no takeover until the longest possible promise has expired, whereas the bound
// assumes a promise of normal length.
func (w *World) vouched() (at time.Duration) {
	for _, m := range w.nodes {
		for _, t := range w.timings {
			if m.proc != nil {
				at = max(at, m.proc.began+t.Longest-t.Patient)
			}
		}
	}
	return at
}

// groupOutage tracks an outage during which some node could have run the group.
type life struct {
	down time.Duration // 0 if there is no such outage
}

// isHealthy reports whether the machine, its agent and its supervisor are free of faults. It ignores services
// and the network.
func (m *machine) well() bool {
	p, d := m.proc, m.parent
	return m.up && !m.disk.full && m.stopped() <= m.w.now && p != nil && d != nil && p.runs() && d.runs() && !p.leaving &&
		!p.unreported && !p.abandoned && !p.failing
}

// hasHealthyQuorum reports whether the healthy nodes that are not isolated form a majority and all reach each
// other.
func (w *World) majority() bool {
	n := 0
	for _, m := range w.nodes {
		if !m.well() || w.alone(m) {
			continue
		}
		for _, o := range w.nodes {
			if o != m && o.well() && !w.alone(o) && w.apart(m, o) {
				return false
			}
		}
		n++
	}
	return n > len(w.nodes)/2
}

// isIsolated reports whether all links of a node are cut in both directions.
func (w *World) alone(m *machine) bool {
	for _, o := range w.nodes {
		if o != m && (!w.net.cut[m.i][o.i] || !w.net.cut[o.i][m.i]) {
			return false
		}
	}
	return true
}

// findCapableNode returns the name of a node that could run group g, or "" if there is none. If ready is set,
// the node's services must already be running and healthy.
func (w *World) canServe(st *cluster.State, gp *cluster.GroupPolicy, g int, ready bool) string {
	// A service that runs only on the owner is not replaced before hung_timeout.
	for _, m := range w.nodes {
		for i := range w.keys {
			if w.keys[i].g == g && !w.keys[i].everyNode && !w.keys[i].side && w.hangs(m, i) {
				return ""
			}
		}
	}
	for _, m := range w.nodes {
		if m.witness || !m.well() || w.alone(m) || m.unplugged {
			continue
		}
		ok, ready := true, ready
		if n := st.Nodes[m.name]; n.Admin != cluster.AdminUp && st.Groups[gp.Name].Owner != m.name {
			if n.DrainForce || !gp.OnlyAddressesMove() {
				continue
			}
			ready = true
		}
		for i := range w.keys {
			if w.keys[i].g != g || w.keys[i].side {
				continue
			}
			cold := !w.keys[i].address && (!m.things[i].on || m.answer(i) != health.Pass)
			ok = ok && !w.taken[i] && w.sick[i] == "" && !m.things[i].stuck && !w.hangs(m, i) && !(ready && cold)
		}
		if ok {
			return m.name
		}
	}
	return ""
}

// isWithinHungTimeout reports whether service i hangs on m but its agent is not yet expected to kill it.
func (w *World) hangs(m *machine, i int) bool {
	t := &m.things[i]
	if t.hangs == 0 {
		return false
	}
	known := t.hangs
	// A new agent restarts the timeout, and has to assume that the service is still starting.
	if p := m.proc; p != nil && p.began > known {
		known = max(p.began, t.since+w.keys[i].policy.PendingTimeout-hungTimeout)
	}
	// hung_timeout also starts again after a thaw (docs/limits.md).
	return w.now < max(known, t.thawed)+hungTimeout
}

// unresponsiveFor returns how long an unresponsive service or its dependency has been hung.
func (w *World) silent(m *machine, i int) time.Duration {
	since := m.things[i].hangs
	if w.sick[i] == health.Timeout && (since == 0 || w.sickAt[i] < since) {
		since = max(w.sickAt[i], m.things[i].since)
	}
	return w.now - since
}

// isGroupAvailable reports whether all required resources of group g work on one node.
func (w *World) served(st *cluster.State, g int) bool {
	for _, m := range w.nodes {
		ok := true
		for i := range w.keys {
			if t := &m.things[i]; w.keys[i].g == g && !w.keys[i].side &&
				(!m.serves(i) || w.now < t.warm || t.hangs > 0 || w.sick[i] != "" || w.keys[i].address && m.unplugged) {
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
func (w *World) environment() string {
	b := make([]byte, 0, 64)
	flag := func(v bool) {
		if v {
			b = append(b, '1')
		} else {
			b = append(b, '0')
		}
	}
	for _, m := range w.nodes {
		flag(m.well())
		flag(m.unplugged)
		flag(m.proc != nil && m.proc.dead)
		for _, o := range w.nodes {
			flag(w.net.cut[m.i][o.i])
		}
		for i := range m.things {
			flag(m.things[i].stuck)
			flag(m.things[i].hangs > 0)
		}
	}
	for i := range w.keys {
		flag(w.taken[i])
		flag(w.sick[i] != "")
	}
	return string(b) + fmt.Sprint(w.crashes, w.restarts, w.Stats.Moves)
}

// maxActionDelay is the longest time between the decision for an action and its start.
const beginWithin = 50 * time.Millisecond

// checkStopIsJustified runs when an agent acts on resource i. The owner of a group must not stop a resource
// that is merely slow or unhealthy (L1).
func (p *proc) checkSpared(i int, kind reconcile.ActionKind) {
	w, m := p.w, p.m
	k := &w.keys[i]
	gs := p.state.Groups[k.group]
	_, mask := p.leased()
	if !w.living || k.side || kind == reconcile.ActStart || !m.things[i].on || gs.Owner != m.name ||
		gs.Phase != cluster.PhaseOwned || gs.Offline || mask&(1<<k.g) == 0 ||
		p.unleased > 0 && w.now-p.unleased < beginWithin {
		return
	}
	for j := range w.keys {
		t := &m.things[j]
		mutedAgain := w.now - w.silent(m, j)
		switch {
		case w.keys[j].g != k.g || w.keys[j].side:
		case w.keys[j].address && (!t.on || m.unfit(j) != ""):
			return
		case !w.keys[j].address && (!t.on || w.now < t.warm ||
			m.answer(j) == health.Timeout && w.silent(m, j) >= hungTimeout-time.Second):
			return
		case k.address && w.sick[j] != "" && w.sickAt[j] <= max(t.since, t.warm):
			return
		case w.now-t.back < probeEvery+probeTimeout && t.mute >= hungTimeout-time.Second:
			return
		case m.answer(j) == health.Timeout && mutedAgain-t.back < probeEvery &&
			w.now-t.back+t.mute >= hungTimeout-time.Second:
			return
		}
	}
	w.broken("L1: %s ends %s/%s, and all of the group runs there and is wanted there", m.name, k.group, k.resource)
}
