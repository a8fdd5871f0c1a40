package sim

import (
	"time"

	"hacluster/internal/cluster"
)

// L4: a pause of any set of machines, of the network or of a service that ends within the tolerance of the timing
// profile causes no failover and no restart, and the virtual IPs stay reachable.

// checkRandomPause injects one tolerated pause into the healthy cluster at the end of a run.
func (w *World) checkRandomPause() {
	l := w.leader()
	if w.violation != nil || l == nil || w.fence.when == cluster.FenceAlways {
		return
	}
	tolerance := min(w.timing.PauseTolerance(), l.agent.timing.PauseTolerance()) // Probes keep the initial timing.
	if tolerance == 0 {
		return
	}
	if l.agent.timing.MinHoldTime() < tolerance+l.agent.timing.Heartbeat {
		tolerance = tolerance * 9 / 10 // This is the lan profile without the filter (docs/limits.md).
	}
	d := min(tolerance, w.between(tolerance/10, 2*tolerance)) // About half of the pauses have the maximum length.
	pauses := []func(*machine, time.Duration){(*machine).freeze, (*machine).pauseNetwork}
	if w.isLivenessRun {
		pauses = append(pauses, (*machine).pauseLink, (*machine).pauseServices)
	}
	pause := pauses[w.rng.IntN(len(pauses))]
	affected := 1 + w.rng.IntN(1<<len(w.nodes)-1)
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
func (m *machine) pauseNetwork(d time.Duration) { m.world.cutFor(m, true, true, d) }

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
		if t := &m.resources[i]; t.present && !w.specs[i].isVIP {
			t.hungSince = w.now
			m.scheduleProbe(i)
			w.after(d, nil, func() { t.hungSince = 0 })
		}
	}
}

// checkNoHarm starts a pause of length d, and checks L4 after every event until the cluster has had time to react.
func (w *World) checkNoHarm(d time.Duration, pause func()) {
	type instance struct {
		m *machine
		i int
	}
	var running []instance
	before := w.latestState().Groups
	for i, k := range w.specs {
		if m := w.byName[before[k.group].Owner]; m != nil && !k.optional && m.isActive(i) {
			running = append(running, instance{m, i})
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
			k, t := &w.specs[r.i], &r.m.resources[r.i]
			gs := w.latestState().Groups[k.group]
			moved := gs.Phase != cluster.PhaseOwned || gs.Epoch != before[k.group].Epoch
			switch {
			case failedBack[k.group]:
			case moved && gs.Why.Rule == cluster.RuleFailback:
				failedBack[k.group] = true
			case moved:
				w.violate("L4: a pause of %s moved group %s: %s", d, k.group, gs.Why.Text)
			case !t.present, k.isVIP && !r.m.filterAllows(t), r.m.frozenUntil <= w.now && !r.m.isActive(r.i):
				w.violate("L4: a pause of %s interrupted %s/%s on %s", d, k.group, k.resource, r.m.name)
			}
		}
	}
	pause()
	w.runUntil(w.now + d + w.timing.Lease/2)
	w.Stats.ToleratedPauses++
}

// pauseForSnapshot pauses a machine as a hypervisor does when it creates or deletes a snapshot.
func (w *World) pauseForSnapshot(m *machine) {
	d := w.livenessBetween(200*time.Millisecond, 7*time.Second)
	if m == w.ownerOf(0) {
		w.ownerSnapshotEnds = w.now + d
	}
	if d <= w.timing.PauseTolerance() {
		w.checkNoHarm(d, func() { m.freeze(d) })
	} else {
		m.freeze(d)
	}
}
