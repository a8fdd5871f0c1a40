package runner

import (
	"context"

	"hacluster/health"
	"hacluster/internal/reconcile"
	"hacluster/resources/driver"
)

// probes are the running probes of a resource.
type probes struct {
	prober *health.Runner // nil: nothing is probed
	stop   context.CancelFunc
}

// probe starts or ends the probes with the resource. The caller holds mu.
func (r *Runner) probe(run bool) {
	if run == (r.probes.prober != nil) || len(r.Resource.Probes) == 0 {
		return
	}
	if !run {
		r.probes.stop()
		r.probes.stop, r.probes.prober = nil, nil
		return
	}
	ctx, cancel := context.WithCancel(r.ctx)
	specs := make([]health.Spec, len(r.Resource.Probes))
	for i, s := range r.Resource.Probes {
		specs[i] = s.ForNode(r.Host)
	}
	prober := health.NewRunner(specs, driver.UnitState, r.result, r.Clock)
	r.probes.prober, r.probes.stop = prober, cancel
	r.workers.Go(func() { prober.Run(ctx) })
}

// ProbeObserver is called after each check. It must not wait.
type ProbeObserver func(group, resource string, res health.Result)

func (r *Runner) result(res health.Result) {
	if res.Outcome == health.Timeout && r.Resource.FreezeTimeout > 0 {
		r.Refresh() // the supervisor may have frozen the service just as the lease was renewed
	}
	for _, tell := range r.ProbeObservers {
		if res.Outcome != health.Skip && res.Outcome != health.Late {
			tell(r.Group, r.Resource.Name, res)
		}
	}
	r.mu.Lock()
	before, _ := r.machine.Health(r.Clock())
	r.advance(reconcile.ProbeCompleted{Result: res})
	after, why := r.machine.Health(r.Clock())
	r.examination.heard(r, res, after)
	r.mu.Unlock()
	if before != after {
		r.Log.Info("health changed", "verdict", after, "reason", why)
	}
	r.wakeForNews()
}
