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
	if w.fail != nil || l == nil || w.fence.when == cluster.FenceAlways {
		return
	}
	tolerance := min(w.timing.PauseTolerance(), l.p.timing.PauseTolerance()) // Probes keep the initial timing.
	if tolerance == 0 {
		return
	}
	if l.p.timing.MinHoldTime() < tolerance+l.p.timing.Heartbeat {
		tolerance = tolerance * 9 / 10 // This is the lan profile without the filter (docs/limits.md).
	}
	d := min(tolerance, w.between(tolerance/10, 2*tolerance)) // About half of the pauses have the maximum length.
	pauses := []func(*machine, time.Duration){(*machine).freeze, (*machine).pauseNetwork}
	if w.living {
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
	w.settleDown()
}

// pauseNetwork drops all packets between a machine and the other nodes.
func (m *machine) pauseNetwork(d time.Duration) { m.w.cutFor(m, true, true, d) }

// pauseLink removes the carrier from the interface that has the virtual IPs.
func (m *machine) pauseLink(d time.Duration) {
	m.w.plug(m, true)
	m.w.after(d, nil, func() { m.w.plug(m, false) })
}

// pauseServices stops the services of a machine, as a garbage collection does.
func (m *machine) pauseServices(d time.Duration) {
	w := m.w
	w.log("%s: the services are paused for %s", m.name, d)
	for i := range m.things {
		if t := &m.things[i]; t.on && !w.keys[i].address {
			t.hangs = w.now
			m.askAbout(i)
			w.after(d, nil, func() { t.hangs = 0 })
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
	before := w.latest().Groups
	for i, k := range w.keys {
		if m := w.byName[before[k.group].Owner]; m != nil && !k.side && m.serves(i) {
			running = append(running, instance{m, i})
		}
	}
	failedBack := map[string]bool{} // A failback that was due anyway is not caused by the pause.
	measure := w.each
	defer func() { w.each = measure }()
	w.each = func() {
		if measure != nil {
			measure()
		}
		for _, r := range running {
			k, t := &w.keys[r.i], &r.m.things[r.i]
			gs := w.latest().Groups[k.group]
			moved := gs.Phase != cluster.PhaseOwned || gs.Epoch != before[k.group].Epoch
			switch {
			case failedBack[k.group]:
			case moved && gs.Why.Rule == cluster.RuleFailback:
				failedBack[k.group] = true
			case moved:
				w.broken("L4: a pause of %s moved group %s: %s", d, k.group, gs.Why.Text)
			case !t.on, k.address && !r.m.passes(t), r.m.frozen <= w.now && !r.m.serves(r.i):
				w.broken("L4: a pause of %s interrupted %s/%s on %s", d, k.group, k.resource, r.m.name)
			}
		}
	}
	pause()
	w.run(w.now + d + w.timing.Lease/2)
	w.Stats.Harmless++
}

// pauseForSnapshot pauses a machine as a hypervisor does when it creates or deletes a snapshot.
func (w *World) snapshot(m *machine) {
	d := w.drawn(200*time.Millisecond, 7*time.Second)
	if m == w.ownerOf(0) {
		w.ownerSnapshotEnds = w.now + d
	}
	if d <= w.timing.PauseTolerance() {
		w.checkNoHarm(d, func() { m.freeze(d) })
	} else {
		m.freeze(d)
	}
}
