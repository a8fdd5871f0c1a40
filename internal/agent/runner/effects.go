package runner

import (
	"context"
	"errors"
	"time"

	"hacluster/health"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
)

// Perform starts an action and returns without waiting for it. A stop interrupts a start, and a kill
// interrupts any other action. A request for the action in progress is ignored.
func (r *Runner) Perform(a reconcile.Action) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx.Err() != nil {
		return
	}
	effects := r.stepLocked(reconcile.ActionRequested{Action: a})
	if !effects.Accepted {
		return
	}
	r.cfg.Log.Info("running resource operation", "action", a.Kind, "epoch", a.Epoch, "reason", a.Reason)
	if a.Kind == reconcile.ActKill && a.Step == "" { // The machine records an action with a Step itself.
		r.recordKill(a)
	}
}

// standbyKillInterval is the minimum time between two records of a killed standby. A standby that hangs after
// each start must not fill the history.
const standbyKillInterval = time.Hour

// recordKill writes to the history that had is killing a service. Cleaning up after a crash is not recorded. The caller
// holds mu.
func (r *Runner) recordKill(a reconcile.Action) {
	alive, failed := r.machine.IsLiveService()
	if !alive {
		return
	}
	if r.cfg.Resource.RunOn == cluster.RunOnEveryNode && !r.cfg.holdsLease() {
		if r.cfg.Clock().Sub(r.lastStandbyKill) < standbyKillInterval {
			return
		}
		r.lastStandbyKill = r.cfg.Clock()
	}
	reason := a.Reason
	if failed {
		reason = catalog.New(catalog.ActionCleanUp) // The failure has its own record with the details.
	}
	r.record(cluster.Step{Kind: cluster.StepKilled, Why: reason})
}

// record completes a step with the resource's name and the time, and writes it to the cluster's history.
func (r *Runner) record(step cluster.Step) {
	if r.cfg.Record == nil {
		return
	}
	step.Group = r.cfg.Group
	step.Resource = r.cfg.Resource.Name
	step.At = time.Now()
	r.cfg.Record(step)
}

// handleEvent passes an event to the machine, starts or stops the probes, and wakes the reconcile loop if
// necessary.
func (r *Runner) handleEvent(e reconcile.Event) {
	r.mu.Lock()
	effects := r.stepLocked(e)
	r.setProbing(r.machine.IsRunning())
	r.mu.Unlock()
	if effects.Reconcile {
		r.Refresh()
		r.cfg.Wake()
		return
	}
	r.wakeIfChanged()
}

// stepLocked passes an event to the machine and carries out the effects. The caller holds mu.
func (r *Runner) stepLocked(e reconcile.Event) reconcile.Effects {
	now := r.cfg.Clock()
	wasCheckable := r.isCheckable()
	effects := r.machine.Step(e, now, r.cfg.holdsLease())
	r.calls.limitStart(r.machine.StartLimit())
	if wasCheckable != r.isCheckable() {
		r.restartStartChecks()
	}
	err := errors.Join(r.cfg.handover.saveNeeded(r.machine.IsNeeded()), r.cfg.handover.saveReadyStart(effects.ReadyStart))
	if err != nil {
		r.cfg.Log.Warn("failed to save the resource state; outages may be reported incorrectly after had restarts",
			"err", err)
	}
	if effects.Cancel {
		r.cancelCalls()
		r.callCtx, r.cancelCalls = context.WithCancel(r.ctx)
	}
	if effects.Call.Number != 0 {
		ctx := r.callCtx
		r.spawn(func() {
			err := r.calls.execute(ctx, effects.Call)
			r.handleEvent(reconcile.CallReturned{Call: effects.Call.Number, Err: err})
		})
	}
	if effects.Query != 0 {
		r.spawn(func() { r.queryStatus(effects.Query) })
	}
	if effects.InspectThreads != 0 {
		pid := r.machine.PID()
		r.spawn(func() { r.inspectThreads(effects.InspectThreads, pid) })
	}
	if effects.CheckProbes && r.probes.prober != nil {
		r.probes.prober.CheckNow()
	}
	if !effects.Wake.IsZero() {
		r.spawn(func() {
			select {
			case <-r.ctx.Done():
			case <-time.After(effects.Wake.Sub(now)):
				r.handleEvent(reconcile.Tick{})
			}
		})
	}
	r.logEffects(effects)
	if !effects.Failure.IsZero() && r.cfg.Examiner != nil {
		r.saveExcerpt(health.Result{})
	}
	return effects
}

// spawn runs fn in a goroutine that Close waits for. It does nothing once the Runner is closed.
func (r *Runner) spawn(fn func()) {
	if r.ctx.Err() == nil {
		r.workers.Go(fn)
	}
}

// logEffects writes what has happened to the log and to the cluster's history.
func (r *Runner) logEffects(effects reconcile.Effects) {
	if !effects.Failure.IsZero() {
		r.cfg.Log.Error("resource failed", "reason", effects.Failure)
	}
	if effects.Err != nil {
		r.cfg.Log.Warn("resource operation failed", "action", effects.Finished, "err", effects.Err)
	}
	for _, s := range effects.Steps {
		switch s.Kind {
		case cluster.StepThawed:
			r.cfg.Log.Info("service was thawed", "frozen_for", s.For)
		case cluster.StepNotFrozen:
			r.cfg.Log.Warn("cannot freeze the service; killing it instead", "reason", s.Why)
		default:
			r.cfg.Log.Warn("resource did not stop normally; escalating", "step", s.Kind, "reason", s.Why)
		}
		r.record(s)
	}
}
