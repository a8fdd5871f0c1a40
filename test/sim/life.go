package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"hacluster/health"
	"hacluster/internal/cluster"
	"hacluster/internal/reconcile"
)

// A liveness run tests L1 with occasional faults of services, their dependencies, links, clocks and power. It
// uses a separate random source, World.livenessRNG.

var lifeFaults = []fault{
	{"service of the owner killed", func(w *World) bool { return w.killService(true) }},
	{"service of a standby killed", func(w *World) bool { return w.killService(false) }},
	{"service hangs", func(w *World) bool {
		m, i := w.anyService(w.lrng.IntN(3) > 0)
		// A hang during startup is governed by pending_timeout, which the check does not model.
		if m == nil || w.now < max(m.things[i].warm, w.sickAt[i])+2*time.Second || m.answer(i) != health.Pass {
			return false
		}
		w.log("%s: %s/%s hangs", m.name, w.keys[i].group, w.keys[i].resource)
		m.things[i].hangs = w.now
		m.askAbout(i)
		return true
	}},
	{"dependency of a service away", func(w *World) bool { // For example, a shared database fails.
		i := w.lrng.IntN(len(w.keys))
		if w.keys[i].address || w.sick[i] != "" {
			return false
		}
		how, d := []health.Outcome{health.Wrong, health.Timeout}[w.lrng.IntN(2)], w.drawn(time.Second, 30*time.Second)
		w.setSick(i, how)
		w.after(d, nil, func() { w.setSick(i, "") })
		return true
	}},
	{"address in use by a stranger", func(w *World) bool {
		i := w.lrng.IntN(len(w.keys))
		if !w.keys[i].address || w.taken[i] {
			return false
		}
		w.setTaken(i, true)
		w.after(w.drawn(time.Second, 30*time.Second), nil, func() { w.setTaken(i, false) })
		return true
	}},
	{"carrier lost", func(w *World) bool {
		m := w.nodes[w.lrng.IntN(len(w.nodes))]
		if !m.up || m.unplugged {
			return false
		}
		w.plug(m, true)
		w.after(w.drawn(100*time.Millisecond, 20*time.Second), nil, func() { w.plug(m, false) })
		return true
	}},
	{"wall clock a year ahead", func(w *World) bool {
		m := w.nodes[w.lrng.IntN(len(w.nodes))]
		w.log("the wall clock of %s is a year ahead", m.name)
		m.skew += aYear
		w.after(w.drawn(time.Second, 20*time.Second), nil,
			func() { m.skew -= aYear; w.log("the wall clock of %s is right again", m.name) })
		return true
	}},
	{"power cut of the site", func(w *World) bool {
		for _, m := range w.nodes {
			if m.up {
				m.powerOff()
			}
		}
		for _, m := range w.nodes {
			w.after(w.drawn(time.Second, 10*time.Second), nil, m.powerOn)
		}
		return true
	}},
	{"hours in which nothing happens", func(w *World) bool {
		return w.offline() == "" && w.age(w.drawn(10*time.Minute, 10*time.Hour))
	}},
}

const aYear = 365 * 24 * time.Hour

// livenessBetween returns a random duration in [a, b) from the random source of liveness runs.
func (w *World) drawn(a, b time.Duration) time.Duration {
	return a + time.Duration(w.lrng.Int64N(int64(b-a)))
}

// drawLivenessRun decides whether this is a liveness run.
func (w *World) drawLife() {
	w.lrng = rand.New(rand.NewPCG(w.opt.Seed, 34))
	w.living = w.opt.Profile == ProfileLife || w.opt.Pair != "" ||
		w.opt.Profile == NoProfile && w.opt.Pairing == "" && !w.moving && w.lrng.IntN(8) == 0
}

// applyLivenessProfile selects the faults of a liveness run, which has no background delays or losses.
func (w *World) brewLife() {
	bound := w.bound(w.timing, 1)
	w.faults = regime{every: w.drawn(bound/4, 3*bound/2), snapshot: w.faults.snapshot, margin: w.faults.margin,
		weights: w.faults.weights}
	w.net.slow = 0
	weights := map[string]int{"service of the owner killed": 6, "service of a standby killed": 2, "service hangs": 2,
		"dependency of a service away": 2, "address in use by a stranger": 1,
		"carrier lost": 2, "wall clock a year ahead": 1, "power cut of the site": 1, "hours in which nothing happens": 2,
		"power cut": 2, "administrator": 2, "configuration applied": 1, "upgrade": 1, "isolated": 1, "agent killed": 1}
	for i, f := range faults {
		w.faults.weights[i] = 0
		if n := weights[f.name]; w.lrng.IntN(3) > 0 {
			w.faults.weights[i] = n
		}
	}
}

// applyDefaultLimits gives a group the default restart and failover limits of package config. Only liveness
// runs also use the default pending_timeout.
func (w *World) limits(g *cluster.GroupPolicy) {
	if w.opt.Pair != "" {
		g.PreferredOwners, g.AutoFailback = nil, false
	}
	g.FailoverThreshold, g.FailoverPeriod, g.RetryPeriod = -1, 6*time.Hour, time.Hour
	if w.living {
		g.AntiAffinity = nil
	}
	if w.opt.Weak == WeakRetry {
		g.RetryPeriod = 0
	}
	for i := range g.Resources {
		r := &g.Resources[i]
		r.RestartThreshold, r.RestartPeriod, r.RestartDelay = 1, 15*time.Minute, 500*time.Millisecond
		if w.living {
			r.PendingTimeout = 3 * time.Minute
		}
	}
}

// addOptionalResource adds a log shipper in some liveness runs. The group is available without it, so it may
// stay failed.
func (w *World) withAside(all []cluster.ResourcePolicy) []cluster.ResourcePolicy {
	if !w.living || w.opt.Pair != "" && !w.opt.Side || w.opt.Pair == "" && w.lrng.IntN(4) > 0 {
		return all
	}
	r := all[0]
	r.Name, r.Address, r.DependsOn, r.RunOn, r.Exclusive, r.RestartAction = "shipper", false, nil, cluster.RunOnOwner,
		false, cluster.RestartNone
	return append(all, r)
}

// skipTime pretends that d passes without events. It advances the wall clocks and ages recorded failures, but
// does not affect leases or timers.
func (w *World) age(d time.Duration) bool {
	w.log("%s pass in which nothing happens", d.Round(time.Minute))
	w.aged += d
	w.ages = append(w.ages, age{w.now, d})
	for _, m := range w.nodes {
		m.skew += d
	}
	return true
}

// timeSkip records one call of skipTime.
type age struct{ at, lasted time.Duration }

// backdateFailures moves a resource's failure and restart times back by the time that was skipped since.
func (w *World) older(m *machine, lr *reconcile.Resource) {
	if lr.FailedAt.IsZero() {
		return
	}
	for _, a := range w.ages {
		at := m.clockAt(a.at)
		if !lr.FailedAt.After(at) {
			lr.FailedAt = lr.FailedAt.Add(-a.lasted)
		}
		for n, r := range lr.Restarts {
			if !r.After(at) {
				lr.Restarts = slices.Clone(lr.Restarts)
				lr.Restarts[n] = r.Add(-a.lasted)
			}
		}
	}
}

// pickRunningService returns a random running service on its group's owner or, if owner is false, on another
// node. The machine is nil if there is no such service.
func (w *World) anyService(owner bool) (*machine, int) {
	at := w.lrng.IntN(len(w.keys))
	for n := range w.keys {
		i := (at + n) % len(w.keys)
		if w.keys[i].address {
			continue
		}
		for _, m := range w.nodes {
			if t := &m.things[i]; m.up && t.on && !t.stuck && m.stopped() <= w.now &&
				(w.latest().Groups[w.keys[i].group].Owner == m.name) == owner {
				return m, i
			}
		}
	}
	return nil, 0
}

// killService crashes a service on an owner or on a standby, and reports whether it found one.
func (w *World) killService(owner bool) bool {
	m, i := w.anyService(owner)
	if m == nil {
		return false
	}
	t := &m.things[i]
	if t.short++; w.now-t.since > leftAlone {
		t.short = 0
	}
	w.crashes++
	m.crash(i, "it crashed")
	return true
}

// scheduleProbe makes the agent resume probing service i after its outcome may have changed.
func (m *machine) askAbout(i int) {
	if m.proc != nil && m.things[i].on {
		m.proc.watchHealth(i, &m.proc.runners[i], probeEvery)
	}
}

// recordEndOfHang records how long service i was unresponsive on each node. The agents do not see the
// recovery until their next probe.
func (w *World) speakAgain(i int) {
	for _, m := range w.nodes {
		if t := &m.things[i]; m.answer(i) == health.Timeout {
			t.back, t.mute = w.now, w.silent(m, i)
		}
	}
}

func (w *World) setSick(i int, how health.Outcome) {
	w.speakAgain(i)
	w.sick[i], w.sickAt[i] = how, w.now
	if how == "" {
		w.log("what %s/%s needs is back", w.keys[i].group, w.keys[i].resource)
	} else {
		w.log("what %s/%s needs is away: its page says %s on every node", w.keys[i].group, w.keys[i].resource, how)
	}
	for _, m := range w.nodes {
		m.askAbout(i)
	}
}

// setVIPConflict sets whether a host outside the cluster uses VIP i. The agents detect the change within a
// second.
func (w *World) setTaken(i int, taken bool) {
	if w.taken[i] == taken {
		return
	}
	w.taken[i] = taken
	w.log("a stranger has the address of %s: %v", w.keys[i].group, taken)
	for _, m := range w.nodes {
		if p := m.proc; p != nil {
			w.timer(w.drawn(time.Millisecond, time.Second), &p.actor, p.kickAct)
		}
	}
}

// endServiceFaults ends all hangs, dependency failures, address conflicts and carrier losses.
func (w *World) heal() {
	for i := range w.keys {
		if w.sick[i] != "" {
			w.setSick(i, "")
		}
		w.setTaken(i, false)
		w.speakAgain(i)
		for _, m := range w.nodes {
			m.things[i].hangs = 0
		}
	}
	for _, m := range w.nodes {
		if m.unplugged {
			w.plug(m, false)
		}
	}
}

// setUnplugged disconnects or reconnects the machine's link to the clients.
func (w *World) plug(m *machine, out bool) {
	m.unplugged = out
	w.log("%s: carrier to the clients: %v", m.name, !out)
	if out && m.proc != nil {
		delay := m.span(m.proc.timing.CarrierDelay())
		m.carrierDeadline = w.now + delay
		w.after(delay, nil, func() { w.checkAddresses(m) })
	}
	w.checkAddresses(m)
}

// notifyLinkChange makes the machine's agent check the status of its VIPs.
func (w *World) checkAddresses(m *machine) {
	if m.proc != nil {
		m.proc.kickAct()
		for i := range w.keys {
			if w.keys[i].address {
				m.proc.ask(i)
			}
		}
	}
}
