package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"hacluster/health"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
)

// A liveness run tests L1 with occasional faults of services, their dependencies, links, clocks and power. It
// uses a separate random source, World.livenessRNG.

var livenessFaults = []fault{
	{"service of the owner killed", func(w *World) bool { return w.killService(true) }},
	{"service of a standby killed", func(w *World) bool { return w.killService(false) }},
	{"service hangs", func(w *World) bool {
		m, i := w.pickRunningService(w.livenessRNG.IntN(3) > 0)
		if m == nil || m.probeOutcome(i) != health.Pass {
			return false
		}
		// A hang during startup is governed by pending_timeout, which the check does not model.
		healthySince := max(m.resources[i].readyAt, w.dependencyChangedAt[i])
		if w.now < healthySince+2*time.Second {
			return false
		}
		w.log("%s: %s hangs", m.name, w.specs[i])
		m.resources[i].hungSince = w.now
		m.scheduleProbe(i)
		return true
	}},
	{"service dependency down", func(w *World) bool { // For example, a shared database fails.
		i := w.livenessRNG.IntN(len(w.specs))
		if w.specs[i].isVIP || w.dependencyFailure[i] != "" {
			return false
		}
		how := pick(w.livenessRNG, health.Wrong, health.Timeout)
		d := w.livenessBetween(time.Second, 30*time.Second)
		w.setDependencyFailure(i, how)
		w.after(d, nil, func() { w.setDependencyFailure(i, "") })
		return true
	}},
	{"address conflict", func(w *World) bool {
		i := w.livenessRNG.IntN(len(w.specs))
		if !w.specs[i].isVIP || w.vipConflict[i] {
			return false
		}
		w.setVIPConflict(i, true)
		w.after(w.livenessBetween(time.Second, 30*time.Second), nil, func() { w.setVIPConflict(i, false) })
		return true
	}},
	{"carrier lost", func(w *World) bool {
		m := pick(w.livenessRNG, w.nodes...)
		if !m.up || m.unplugged {
			return false
		}
		w.setUnplugged(m, true)
		w.after(w.livenessBetween(100*time.Millisecond, 20*time.Second), nil, func() { w.setUnplugged(m, false) })
		return true
	}},
	{"wall clock a year ahead", func(w *World) bool {
		m := pick(w.livenessRNG, w.nodes...)
		w.log("the wall clock of %s is a year ahead", m.name)
		m.wallSkew += oneYear
		w.after(w.livenessBetween(time.Second, 20*time.Second), nil,
			func() { m.wallSkew -= oneYear; w.log("the wall clock of %s is right again", m.name) })
		return true
	}},
	{"power cut of the site", func(w *World) bool {
		for _, m := range w.nodes {
			if m.up {
				m.powerOff()
			}
		}
		for _, m := range w.nodes {
			w.after(w.livenessBetween(time.Second, 10*time.Second), nil, m.powerOn)
		}
		return true
	}},
	{"idle hours", func(w *World) bool {
		if w.describeOffline() != "" {
			return false
		}
		w.skipTime(w.livenessBetween(10*time.Minute, 10*time.Hour))
		return true
	}},
}

const oneYear = 365 * 24 * time.Hour

// livenessBetween returns a random duration in [a, b) from the random source of liveness runs.
func (w *World) livenessBetween(a, b time.Duration) time.Duration {
	return a + time.Duration(w.livenessRNG.Int64N(int64(b-a)))
}

// drawLivenessRun decides whether this is a liveness run.
func (w *World) drawLivenessRun() {
	w.livenessRNG = rand.New(rand.NewPCG(w.opt.Seed, 34))
	switch {
	case w.opt.Profile == ProfileLife, w.opt.Pair != "":
		w.isLivenessRun = true
	case w.opt.Profile == NoProfile && w.opt.Pairing == "" && !w.isDrainRun:
		w.isLivenessRun = w.livenessRNG.IntN(8) == 0
	}
}

// applyLivenessProfile selects the faults of a liveness run, which has no background delays or losses.
func (w *World) applyLivenessProfile() {
	bound := w.outageBound(w.timing, 1)
	w.rates = faultRates{meanInterval: w.livenessBetween(bound/4, 3*bound/2), snapshot: w.rates.snapshot,
		margin:  w.rates.margin,
		weights: w.rates.weights}
	w.net.maxDelay = 0
	weights := map[string]int{"service of the owner killed": 6, "service of a standby killed": 2, "service hangs": 2,
		"service dependency down": 2, "address conflict": 1,
		"carrier lost": 2, "wall clock a year ahead": 1, "power cut of the site": 1, "idle hours": 2,
		"power cut": 2, "administrator command": 2, "configuration applied": 1, "upgrade": 1, "isolated": 1,
		"agent killed": 1}
	for i, f := range faults {
		w.rates.weights[i] = 0
		if w.livenessRNG.IntN(3) > 0 { // Each run omits a third of the faults.
			w.rates.weights[i] = weights[f.name]
		}
	}
}

// defaults is a group with one service for which the configuration sets no limit.
var defaults = func() config.Group {
	const text = `name = "sim"
[[group]]
name = "g1"
[[group.resource]]
name = "service"
type = "systemd"
unit = "service.service"`
	c, err := config.ParseCluster("cluster.toml", []byte(text), config.Environment{})
	if err != nil {
		panic(err)
	}
	return c.Groups[0]
}()

var hungTimeout = defaults.Resources[0].HungTimeout

// applyDefaultLimits gives a group the default restart and failover limits of package config. Only liveness
// runs also use the default pending_timeout.
func (w *World) applyDefaultLimits(g *cluster.GroupPolicy) {
	if w.opt.Pair != "" {
		g.PreferredOwners = nil
		g.AutoFailback = false
	}
	g.FailoverThreshold, g.FailoverPeriod = defaults.FailoverThreshold, defaults.FailoverPeriod
	g.RetryPeriod, g.FailingTimeout = defaults.RetryPeriod, defaults.FailingTimeout
	if w.isLivenessRun {
		g.AntiAffinity = nil
	}
	g.HasOutsideCheck = w.opt.OutsideChecks
	switch w.opt.Weak {
	case WeakNoRetry:
		g.RetryPeriod = 0
	case WeakNoGuess:
		g.FailingTimeout = 0
	case WeakEagerGuess:
		g.FailingTimeout, g.RetryPeriod = time.Minute, 10*time.Minute
	}
	for i := range g.Resources {
		r, service := &g.Resources[i], &defaults.Resources[0]
		r.RestartThreshold, r.RestartPeriod = service.RestartThreshold, service.RestartPeriod
		r.RestartDelay, r.RecoveryWait = service.RestartDelay, service.RecoveryWait
		if w.isLivenessRun {
			r.PendingTimeout = service.PendingTimeout
		}
	}
}

// addOptionalResource adds a log shipper in some liveness runs. The group is available without it, so it may
// stay failed.
func (w *World) addOptionalResource(all []cluster.ResourcePolicy) []cluster.ResourcePolicy {
	if !w.isLivenessRun {
		return all
	}
	wanted := w.opt.OptionalResource
	if w.opt.Pair == "" {
		wanted = w.livenessRNG.IntN(4) == 0
	}
	if !wanted {
		return all
	}
	r := all[0]
	r.Name = "shipper"
	r.Address = false
	r.DependsOn = nil
	r.RunOn = cluster.RunOnOwner
	r.Exclusive = false
	r.RestartAction = cluster.RestartNone
	return append(all, r)
}

// skipTime pretends that d passes without events. It advances the wall clocks and ages recorded failures, but
// does not affect leases or timers.
func (w *World) skipTime(d time.Duration) {
	w.log("skipping %s", d.Round(time.Minute))
	w.skips = append(w.skips, timeSkip{at: w.now, duration: d})
	for _, m := range w.nodes {
		m.wallSkew += d
	}
}

// timeSkip records one call of skipTime.
type timeSkip struct{ at, duration time.Duration }

// backdateFailures moves a resource's failure and restart times back by the time that was skipped since.
func (w *World) backdateFailures(m *machine, lr *reconcile.Resource) {
	if lr.FailedAt.IsZero() {
		return
	}
	for _, a := range w.skips {
		at := m.clockAt(a.at)
		if !lr.FailedAt.After(at) {
			lr.FailedAt = lr.FailedAt.Add(-a.duration)
		}
		for n, r := range lr.Restarts {
			if !r.After(at) {
				lr.Restarts = slices.Clone(lr.Restarts)
				lr.Restarts[n] = r.Add(-a.duration)
			}
		}
	}
}

// pickRunningService returns a random running service on its group's owner or, if owner is false, on another
// node. The machine is nil if there is no such service.
func (w *World) pickRunningService(owner bool) (*machine, int) {
	at := w.livenessRNG.IntN(len(w.specs))
	for n := range w.specs {
		i := (at + n) % len(w.specs)
		if w.specs[i].isVIP {
			continue
		}
		for _, m := range w.nodes {
			res := &m.resources[i]
			running := res.present && !res.unkillable && m.pausedUntil() <= w.now
			isOwner := w.latestState().Groups[w.specs[i].group].Owner == m.name
			if running && isOwner == owner {
				return m, i
			}
		}
	}
	return nil, 0
}

// killService crashes a service on an owner or on a standby, and reports whether it found one.
func (w *World) killService(owner bool) bool {
	m, i := w.pickRunningService(owner)
	if m == nil {
		return false
	}
	res := &m.resources[i]
	res.rapidCrashes++
	if w.now-res.startedAt > backoffResetAfter {
		res.rapidCrashes = 0
	}
	w.crashes++
	m.crash(i, "it crashed")
	return true
}

// scheduleProbe makes the agent resume probing service i after its outcome may have changed.
func (m *machine) scheduleProbe(i int) {
	if m.agent != nil && m.resources[i].present {
		m.agent.probeUntilHealthy(i, &m.agent.runners[i], probeInterval)
	}
}

// recordEndOfHang records how long service i was unresponsive on each node. The agents do not see the
// recovery until their next probe.
func (w *World) recordEndOfHang(i int) {
	for _, m := range w.nodes {
		if res := &m.resources[i]; m.probeOutcome(i) == health.Timeout {
			res.lastHangEnd = w.now
			res.lastHangDuration = w.unresponsiveFor(m, i)
		}
	}
}

// setDependencyFailure makes the probes of service i return the given outcome on all nodes. An empty outcome ends the
// failure.
func (w *World) setDependencyFailure(i int, how health.Outcome) {
	w.recordEndOfHang(i)
	w.dependencyFailure[i] = how
	w.dependencyChangedAt[i] = w.now
	if how == "" {
		w.log("the dependency of %s has recovered", w.specs[i])
	} else {
		w.log("the dependency of %s is down: probes return %s on every node", w.specs[i], how)
	}
	for _, m := range w.nodes {
		m.scheduleProbe(i)
	}
}

// setVIPConflict sets whether a host outside the cluster uses VIP i. The agents detect the change within a
// second.
func (w *World) setVIPConflict(i int, taken bool) {
	if w.vipConflict[i] == taken {
		return
	}
	w.vipConflict[i] = taken
	w.log("address conflict on the VIP of %s: %v", w.specs[i].group, taken)
	for _, m := range w.nodes {
		if p := m.agent; p != nil {
			w.afterAwake(w.livenessBetween(time.Millisecond, time.Second), &p.actor, p.wakeReconciler)
		}
	}
}

// endServiceFaults ends all hangs, dependency failures, address conflicts and carrier losses.
func (w *World) endServiceFaults() {
	for i := range w.specs {
		if w.dependencyFailure[i] != "" {
			w.setDependencyFailure(i, "")
		}
		w.setVIPConflict(i, false)
		w.recordEndOfHang(i)
		for _, m := range w.nodes {
			m.resources[i].hungSince = 0
		}
	}
	for _, m := range w.nodes {
		if m.unplugged {
			w.setUnplugged(m, false)
		}
	}
}

// setUnplugged disconnects or reconnects the machine's link to the clients.
func (w *World) setUnplugged(m *machine, unplugged bool) {
	m.unplugged = unplugged
	w.log("%s: carrier to the clients: %v", m.name, !unplugged)
	if unplugged && m.agent != nil {
		delay := m.simDuration(m.agent.timing.CarrierDelay())
		m.carrierDeadline = w.now + delay
		w.after(delay, nil, func() { w.notifyLinkChange(m) })
	}
	w.notifyLinkChange(m)
}

// notifyLinkChange makes the machine's agent check the status of its VIPs.
func (w *World) notifyLinkChange(m *machine) {
	if m.agent != nil {
		m.agent.wakeReconciler()
		for i := range w.specs {
			if w.specs[i].isVIP {
				m.agent.scheduleStatusQuery(i)
			}
		}
	}
}
