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

// L1: while a majority runs and some possible owner can serve a group, the group is online there within the bound of
// `hactl timing`. The check knows more than any agent: what runs, what responds, and what could.

// bound is the worst case of `hactl timing` for a group that starts that many services, one after the other; 0: its
// standby is ready.
func (w *World) bound(t lease.Timing, services int) time.Duration {
	load := api.Workload{Interval: probeEvery, Timeout: probeTimeout, Fall: probeFall, FailureDelay: w.timing.FailureDelay()}
	if services > 0 {
		load.StopBudget, load.Start, load.Stop = longestBudget, time.Duration(services)*(w.starts[1]+startLooks),
			time.Duration(services)*t.Patient
		load.Hung = probeFall * probeEvery // a hung service counts from hung_timeout on (World.hangs)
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

// boundOf is the bound of a group, with the longest timing that was ever applied.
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

// leftAlone is how long a service must run until its former crashes no longer count.
const leftAlone = 40 * time.Second

// pause is the longest delay before the next start of a service that crashes soon after each start: it doubles, up to
// 30 s.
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

// judgeLife checks every group repeatedly.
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

// vouched is from when the bound of a takeover holds after the newest start of an agent: a voter that was started
// confirms none before the longest promise of its former process has ended, and the bound counts the usual one.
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

// life is the state of the check for a group.
type life struct {
	down time.Duration // since when it is not served although it could be; 0: it is
}

// well reports whether a node has no fault except perhaps in its services.
func (m *machine) well() bool {
	p, d := m.proc, m.parent
	return m.up && !m.disk.full && m.stopped() <= m.w.now && p != nil && d != nil && p.runs() && d.runs() && !p.leaving &&
		!p.unreported && !p.abandoned && !p.failing
}

// majority reports whether the nodes without a fault are one majority, and no other node disturbs it.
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

// alone reports whether a node is completely partitioned, in both directions.
func (w *World) alone(m *machine) bool {
	for _, o := range w.nodes {
		if o != m && (!w.net.cut[m.i][o.i] || !w.net.cut[o.i][m.i]) {
			return false
		}
	}
	return true
}

// canServe returns a node that could serve the group, or one that only lacks its address; empty: there is none.
func (w *World) canServe(st *cluster.State, gp *cluster.GroupPolicy, g int, ready bool) string {
	// a service that hangs on its owner only is not killed before hung_timeout, and the state of the others is unknown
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
			ready = true // it takes the address to a service that runs there, and starts nothing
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

// hangs reports whether a service hangs, and for less than hung_timeout.
func (w *World) hangs(m *machine, i int) bool {
	t := &m.things[i]
	if t.hangs == 0 {
		return false
	}
	known := t.hangs
	// a new agent counts from zero, and does not know whether the service was starting
	if p := m.proc; p != nil && p.began > known {
		known = max(p.began, t.since+w.keys[i].policy.PendingTimeout-hungTimeout)
	}
	// hung_timeout also starts again after a thaw (docs/limits.md).
	return w.now < max(known, t.thawed)+hungTimeout
}

// silent is how long a service has not responded: it hangs, or a dependency does.
func (w *World) silent(m *machine, i int) time.Duration {
	since := m.things[i].hangs
	if w.sick[i] == health.Timeout && (since == 0 || w.sickAt[i] < since) {
		since = max(w.sickAt[i], m.things[i].since)
	}
	return w.now - since
}

// served reports whether the group serves its clients.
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

// environment is everything that may excuse an outage. The reaction of the cluster is not part of it.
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

// beginWithin is how long a decided action may take until it begins.
const beginWithin = 50 * time.Millisecond

// checkSpared runs when an agent ends a resource: the last instance that responds is never ended for being slow or
// unwell. A resource may end if it must not or cannot run on this node, if it has lost a dependency, or if it has
// been silent for hung_timeout.
func (p *proc) checkSpared(i int, kind reconcile.ActionKind) {
	w, m := p.w, p.m
	k := &w.keys[i]
	gs := p.state.Groups[k.group]
	_, mask := p.leased()
	if !w.living || k.side || kind == reconcile.ActStart || !m.things[i].on || gs.Owner != m.name ||
		gs.Phase != cluster.PhaseOwned || gs.Offline || mask&(1<<k.g) == 0 ||
		p.unleased > 0 && w.now-p.unleased < beginWithin { // its lease had ended when that was decided
		return
	}
	for j := range w.keys {
		t := &m.things[j]
		mutedAgain := w.now - w.silent(m, j) // if it is silent
		switch {
		case w.keys[j].g != k.g || w.keys[j].side:
		case w.keys[j].address && (!t.on || m.unfit(j) != ""):
			return
		case !w.keys[j].address && (!t.on || w.now < t.warm ||
			m.answer(j) == health.Timeout && w.silent(m, j) >= hungTimeout-time.Second):
			return
		case k.address && w.sick[j] != "" && w.sickAt[j] <= max(t.since, t.warm): // its service still starts
			return
		case w.now-t.back < probeEvery+probeTimeout && t.mute >= hungTimeout-time.Second: // it was probed slightly too early
			return
		case m.answer(j) == health.Timeout && mutedAgain-t.back < probeEvery &&
			w.now-t.back+t.mute >= hungTimeout-time.Second: // it responded only between two probes
			return
		}
	}
	w.broken("L1: %s ends %s/%s, and all of the group runs there and is wanted there", m.name, k.group, k.resource)
}
