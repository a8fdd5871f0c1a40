package sim

import (
	"time"

	"hacluster/health"
	"hacluster/internal/reconcile"
)

// Services have probes only in liveness runs, where each has one HTTP probe. To save time, a healthy service
// is not probed until a fault changes its outcome.

const (
	probeEvery   = 500 * time.Millisecond
	probeTimeout = 450 * time.Millisecond
	probeFall    = 3
	startLooks   = 250 * time.Millisecond
	hungTimeout  = 30 * time.Second
)

// probes returns the probes of a service. They wait as long as default probes do, but check more often.
func (w *World) probes() []health.Spec {
	return []health.Spec{{Name: "http", Kind: health.KindHTTP, Level: health.IsAlive, Interval: probeEvery,
		Timeout: probeTimeout, Fall: probeFall, Rise: 2, FailureDelay: w.timing.FailureDelay()}}
}

func (w *World) probed(i int) bool { return w.living && !w.keys[i].address }

// probeOutcome returns the outcome that a probe of service i would have now.
func (m *machine) answer(i int) health.Outcome {
	t := &m.things[i]
	switch {
	case t.hangs > 0, t.freeze.Confirmed:
		return health.Timeout
	case m.w.sick[i] != "":
		return m.w.sick[i]
	case m.w.now < t.warm:
		return health.Fail
	}
	return health.Pass
}

// probeUntilHealthy probes service i after a delay, and repeats that until the service is healthy.
func (p *proc) watchHealth(i int, s *runner, after time.Duration) {
	if s.probing || !p.w.probed(i) || !s.IsRunning() {
		return
	}
	s.probing = true
	p.w.timer(p.m.span(after), &p.actor, func() {
		s.probing = false
		if !s.IsRunning() {
			return
		}
		now := p.m.clock()
		r := health.Result{Probe: "http", Outcome: p.m.answer(i), At: now}
		if r.Outcome == health.Timeout {
			r.Latency = probeTimeout
		}
		if p.m.things[i].freeze.Confirmed {
			p.ask(i) // In production, every probe timeout triggers a status query.
		}
		before, _ := s.Health(now)
		p.drive(i, reconcile.ProbeCompleted{Result: r})
		verdict, _ := s.Health(now)
		if before != verdict {
			p.kickAct()
		}
		switch {
		case s.IsStarting(now):
			p.watchHealth(i, s, startLooks)
		case verdict != health.Healthy || p.m.answer(i) != health.Pass:
			p.watchHealth(i, s, probeEvery)
		}
	})
}

// ineligibleReason returns why the machine cannot hold VIP i now, or "" if it can.
func (m *machine) unfit(i int) string {
	switch {
	case m.things[i].on && m.w.now < m.carrierDeadline:
		return ""
	case m.unplugged:
		return "its interface has no carrier"
	case m.w.taken[i] && !m.things[i].on:
		return "it is in use by another machine"
	}
	return ""
}
