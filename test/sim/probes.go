package sim

import (
	"time"

	"hacluster/health"
	"hacluster/internal/reconcile"
)

// The health of services, in runs that test it (World.living). Each service has one probe of an HTTP page. While a page
// responds as before it is not probed, because the result would not change.

const (
	probeEvery   = 500 * time.Millisecond
	probeTimeout = 450 * time.Millisecond
	probeFall    = 3
	startLooks   = 250 * time.Millisecond // between two probes of a starting service
	hungTimeout  = 30 * time.Second
)

// probes returns the probes of a service. They wait as long as default probes do, but check more often.
func (w *World) probes() []health.Spec {
	return []health.Spec{{Name: "http", Kind: health.KindHTTP, Level: health.IsAlive, Interval: probeEvery,
		Timeout: probeTimeout, Fall: probeFall, Rise: 2, FailureDelay: w.timing.FailureDelay()}}
}

// probed reports whether a resource has a probe.
func (w *World) probed(i int) bool { return w.living && !w.keys[i].address }

// answer is the present result of a service's page.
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

// watchHealth probes a service until it is known to be healthy.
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
			p.ask(i) // as after any timeout of a probe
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

// unfit is why an address cannot be held on this machine now; empty: it can.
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
