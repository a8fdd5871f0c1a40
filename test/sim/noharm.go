package sim

import (
	"time"

	"hacluster/internal/core/cluster"
)

// L4: a pause of any set of machines, of the network or of a service that ends within the tolerance of the timing
// profile causes no failover and no restart, and the virtual IPs stay reachable.

// checkRandomPause injects one tolerated pause into the healthy cluster at the end of a run.
func (w *World) checkRandomPause() {
	leader := w.leader()
	if w.violation != nil || leader == nil {
		return
	}
	tolerance := min(w.timing.PauseTolerance(), leader.agent.timing.PauseTolerance()) // Probes keep the initial timing.
	if tolerance == 0 {
		return
	}
	if leader.agent.timing.MinHoldTime() < tolerance+leader.agent.timing.Heartbeat {
		tolerance = tolerance * 9 / 10 // This is the lan profile without the filter (docs/reference/limitations.md).
	}
	d := min(tolerance, w.between(tolerance/10, 2*tolerance)) // About half of the pauses have the maximum length.
	pauses := []func(*machine, time.Duration){(*machine).freeze, (*machine).pauseNetwork}
	if w.isLivenessRun {
		pauses = append(pauses, (*machine).pauseLink, (*machine).pauseServices)
	}
	pause := pick(w.rng, pauses...)
	affected := 1 + w.rng.IntN(1<<len(w.nodes)-1) // a nonempty set, with one bit per node
	w.checkNoHarm(d, func() {
		for i, m := range w.nodes {
			if affected&(1<<i) != 0 {
				pause(m, d)
			}
		}
	})
	w.awaitRecovery()
}

// pauseNetwork drops all packets between a machine and the other nodes.
func (m *machine) pauseNetwork(d time.Duration) { m.world.cutFor(m, bothWays, d) }

// pauseLink removes the carrier from the interface that has the virtual IPs.
func (m *machine) pauseLink(d time.Duration) {
	m.world.setUnplugged(m, true)
	m.world.after(d, nil, func() { m.world.setUnplugged(m, false) })
}

// pauseServices stops the services of a machine, as a garbage collection does.
func (m *machine) pauseServices(d time.Duration) {
	w := m.world
	w.log("%s: the services are paused for %s", m.name, d)
	for i := range m.resources {
		if res := &m.resources[i]; res.present && !w.specs[i].isVIP {
			res.hungSince = w.now
			m.scheduleProbe(i)
			w.after(d, nil, func() { res.hungSince = 0 })
		}
	}
}

// checkNoHarm starts a pause of length d, and checks L4 after every event until the cluster has had time to react.
func (w *World) checkNoHarm(d time.Duration, pause func()) {
	var running []placement
	before := w.latestState().Groups
	for i, spec := range w.specs {
		if m := w.byName[before[spec.group].Owner]; m != nil && !spec.optional && m.isActive(i) {
			running = append(running, placement{m, i})
		}
	}
	failedBack := map[string]bool{} // A failback that was due anyway is not caused by the pause.
	measure := w.afterEvent
	defer func() { w.afterEvent = measure }()
	w.afterEvent = func() {
		if measure != nil {
			measure()
		}
		for _, r := range running {
			m, i := r.node, r.resource
			spec, res := &w.specs[i], &m.resources[i]
			blocked := spec.isVIP && !m.filterAllows(res)
			inactive := m.frozenUntil <= w.now && !m.isActive(i) // The pause itself does not count.
			gs := w.latestState().Groups[spec.group]
			moved := gs.Phase != cluster.PhaseOwned || gs.Epoch != before[spec.group].Epoch
			switch {
			case failedBack[spec.group]:
			case moved && gs.Why.Rule == cluster.RuleFailback:
				failedBack[spec.group] = true
			case moved:
				w.violate("L4: a pause of %s moved group %s: %s", d, spec.group, gs.Why.Message.String())
			case !res.present, blocked, inactive:
				w.violate("L4: a pause of %s interrupted %s on %s", d, spec, m.name)
			}
		}
	}
	lastIncident := w.latestState().Incidents.LastID
	fenceRequests := w.fence.requests
	pause()
	w.runUntil(w.now + d + w.timing.Lease/2)
	if w.fence.requests > fenceRequests {
		w.violate("L4: a pause of %s caused a fence operation", d)
	}
	for _, alert := range w.alerts {
		if alert.ID > lastIncident {
			w.violate("L4: a pause of %s caused the notification %s", d, alert.Code)
		}
	}
	w.Stats.ToleratedPauses++
}
