package runner

import (
	"context"

	"hacluster/health"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
	"hacluster/resources/driver"
)

// probeRun holds the running probes of a resource. It is empty while the resource is not probed.
type probeRun struct {
	prober       *health.Runner
	stop         context.CancelFunc
	certificates servedCertificates
}

// setProbing starts or stops the probes. The caller holds mu.
func (r *Runner) setProbing(run bool) {
	isProbing := r.probes.prober != nil
	if run == isProbing || len(r.cfg.Resource.Probes) == 0 {
		return
	}
	if !run {
		r.probes.stop()
		r.probes = probeRun{}
		return
	}
	ctx, cancel := context.WithCancel(r.ctx)
	specs := make([]health.Spec, len(r.cfg.Resource.Probes))
	for i, s := range r.cfg.Resource.Probes {
		specs[i] = s.ForNode(r.cfg.Host)
	}
	prober := health.NewRunner(specs, driver.UnitState, r.handleProbeResult, r.cfg.Clock)
	r.probes = probeRun{prober: prober, stop: cancel, certificates: servedCertificates{}}
	r.workers.Go(func() { prober.Run(ctx) })
}

// ProbeObserver is called with the result of each completed check. It must not block.
type ProbeObserver func(group, resource string, res health.Result)

func (r *Runner) handleProbeResult(res health.Result) {
	if (res.Outcome == health.Timeout || res.Outcome == health.Pending) && r.cfg.Resource.FreezeTimeout > 0 {
		r.Refresh() // The supervisor may have frozen the service just as the lease was renewed.
	}
	for _, observer := range r.cfg.ProbeObservers {
		if res.Outcome.IsVerdict() {
			observer(r.cfg.Group, r.cfg.Resource.Name, res)
		}
	}
	r.mu.Lock()
	if r.probes.prober != nil && !res.Remote && (res.Certificate != nil || res.Outcome.Passed()) {
		r.probes.certificates[res.Probe] = res.Certificate
		r.certificateExpiry = r.probes.certificates.findExpiry(r.cfg.Resource.Probes)
	}
	before := r.machine.Health(r.cfg.Clock())
	r.stepLocked(reconcile.ProbeCompleted{Result: res})
	after := r.machine.Health(r.cfg.Clock())
	r.updateExamination(res, after)
	r.updateExcerpt(res, after)
	r.mu.Unlock()
	if before.AllPass() && !after.AllPass() && r.cfg.Resource.Spec.Kind == resources.KindTomcat {
		r.Refresh() // The log may show a redeployment, which must be known before the probe counts as failed.
	}
	if before.Health != after.Health || before.Symptom != after.Symptom {
		r.cfg.Log.Info("resource health changed", "health", after.Health, "reason", after.Reason)
	}
	r.wakeIfChanged()
}
