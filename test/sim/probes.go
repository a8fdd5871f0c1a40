package sim

import (
	"time"

	"hacluster/health"
	"hacluster/internal/core/reconcile"
)

// Services have probes only in liveness runs, where each has one HTTP probe. To save time, a healthy service
// is not probed until a fault changes its outcome.

const (
	probeInterval        = 500 * time.Millisecond
	probeTimeout         = 450 * time.Millisecond
	probeFall            = 3
	startupProbeInterval = 250 * time.Millisecond
)

// probes returns the probes of a service. They wait as long as default probes do, but check more often.
func (w *World) probes() []health.Spec {
	return []health.Spec{{Name: "http", Kind: health.KindHTTP, Level: health.IsAlive, Interval: probeInterval,
		Timeout: probeTimeout, Fall: probeFall, Rise: 2, FailureDelay: w.timing.FailureDelay()}}
}

func (w *World) hasProbe(i int) bool { return w.isLivenessRun && !w.specs[i].isVIP }

// probeOutcome returns the outcome that a probe of service i would have now.
func (m *machine) probeOutcome(i int) health.Outcome {
	res := &m.resources[i]
	switch {
	case res.hungSince > 0, res.freeze.Confirmed:
		return health.Timeout
	case m.world.dependencyFailure[i] != "":
		return m.world.dependencyFailure[i]
	case m.world.now < res.readyAt:
		return health.Fail
	case !m.world.specs[i].isVIP && m.respondsWithErrors(i):
		return health.Wrong
	}
	return health.Pass
}

// probeUntilHealthy probes service i after a delay, and repeats that until the service is healthy.
func (p *agentProcess) probeUntilHealthy(i int, s *runner, delay time.Duration) {
	if s.probing || !p.world.hasProbe(i) || !s.fsm.IsRunning() {
		return
	}
	s.probing = true
	p.world.afterAwake(p.machine.simDuration(delay), &p.actor, func() {
		s.probing = false
		if !s.fsm.IsRunning() {
			return
		}
		now := p.machine.clock()
		r := health.Result{Probe: "http", Outcome: p.machine.probeOutcome(i), At: now}
		if r.Outcome == health.Timeout {
			r.Latency = probeTimeout
		}
		if p.machine.resources[i].freeze.Confirmed {
			p.scheduleStatusQuery(i) // In production, every probe timeout triggers a status query.
		}
		before, isAwaited := s.fsm.Health(now), s.fsm.AwaitsChecks()
		p.stepResource(i, reconcile.ProbeCompleted{Result: r})
		after := s.fsm.Health(now)
		if isAwaited || before.Health != after.Health || before.Symptom != after.Symptom || before.InDoubt != after.InDoubt {
			p.wakeReconciler()
		}
		switch {
		case s.fsm.IsStarting(now):
			p.probeUntilHealthy(i, s, startupProbeInterval)
		case !after.AllPass() || p.machine.probeOutcome(i) != health.Pass:
			p.probeUntilHealthy(i, s, probeInterval)
		}
	})
}

// ineligibleReason returns why the machine cannot hold VIP i now, or "" if it can.
func (m *machine) ineligibleReason(i int) string {
	switch {
	case m.resources[i].present && m.world.now < m.carrierDeadline:
		return ""
	case m.unplugged:
		return "its interface has no carrier"
	case m.world.vipConflict[i] && !m.resources[i].present:
		return "it is in use by another machine"
	}
	return ""
}
