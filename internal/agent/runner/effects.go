package runner

import (
	"context"
	"errors"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/reconcile"
)

// Perform starts an action unless it is already in progress. A stop ends a start, a kill ends both.
func (r *Runner) Perform(a reconcile.Action) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx.Err() == nil && r.advance(reconcile.ActionRequested{Action: a}).Accepted {
		r.Log.Info("acting", "action", a.Kind, "epoch", a.Epoch, "reason", a.Reason)
		if a.Kind == reconcile.ActKill && a.Step == "" {
			r.recordKill(a)
		}
	}
}

// standbyKillInterval is the least time between two records of a killed standby. A standby that hangs after each start
// must not fill the history.
const standbyKillInterval = time.Hour

// recordKill writes to the history that had is killing a service. Cleaning up after a crash is not recorded. The caller
// holds mu.
func (r *Runner) recordKill(a reconcile.Action) {
	alive, failed := r.machine.IsLiveService()
	if !alive || r.Record == nil {
		return
	}
	if r.Resource.RunOn == cluster.RunOnEveryNode && !r.HoldsLease() {
		if r.Clock().Sub(r.standbyKilled) < standbyKillInterval {
			return
		}
		r.standbyKilled = r.Clock()
	}
	why := a.Reason
	if failed {
		why = "it was marked as failed" // the failure has a record of its own, with the details
	}
	r.Record(cluster.Step{Group: r.Group, Resource: r.Resource.Name, Kind: cluster.StepKilled, Why: why, At: time.Now()})
}

// step gives an event to the machine, and wakes the act loop if that has changed anything.
func (r *Runner) step(e reconcile.Event) {
	r.mu.Lock()
	out := r.advance(e)
	r.probe(r.machine.IsRunning())
	r.mu.Unlock()
	if out.Reconcile {
		r.Refresh()
		r.Wake()
		return
	}
	r.wakeForNews()
}

// advance gives an event to the machine and carries out what it asks for. The caller holds mu.
func (r *Runner) advance(e reconcile.Event) reconcile.Effects {
	now := r.Clock()
	out := r.machine.Step(e, now, r.HoldsLease())
	if err := errors.Join(r.kept.note(r.machine.IsNeeded()), r.kept.noteUp(out.ReadyStart)); err != nil {
		r.Log.Warn("the next agent may misjudge an outage", "err", err)
	}
	if out.Cancel {
		r.abort()
		r.acting, r.abort = context.WithCancel(r.ctx)
	}
	if out.Call.Number != 0 {
		ctx := r.acting
		r.work(func() { r.step(reconcile.CallReturned{Call: out.Call.Number, Err: r.calls.make(ctx, out.Call)}) })
	}
	if out.Query != 0 {
		r.work(func() { r.question(out.Query) })
	}
	if !out.Wake.IsZero() {
		r.work(func() {
			select {
			case <-r.ctx.Done():
			case <-time.After(out.Wake.Sub(now)):
				r.step(reconcile.Tick{})
			}
		})
	}
	r.tell(out)
	if out.Failure != "" && r.Examiner != nil { // no decision waits for it
		r.work(func() { r.step(reconcile.LogCollected{Lines: r.Examiner.Words(r.ctx, r.Spec, out.Failure)}) })
	}
	return out
}

// work runs fn in a goroutine, unless this Runner ends.
func (r *Runner) work(fn func()) {
	if r.ctx.Err() == nil {
		r.workers.Go(fn)
	}
}

// tell writes effects to the log and to the cluster's history.
func (c *Config) tell(out reconcile.Effects) {
	if out.Failure != "" {
		c.Log.Error("resource failed", "reason", out.Failure)
	}
	if out.Err != nil {
		c.Log.Warn("action did not succeed", "action", out.Finished, "err", out.Err)
	}
	for _, s := range out.Steps {
		s.Group, s.Resource, s.At = c.Group, c.Resource.Name, time.Now()
		switch s.Kind {
		case cluster.StepRecovered:
			c.Log.Warn("resource serves again", "after", s.For, "reason", s.Why)
		case cluster.StepThawed:
			c.Log.Info("service was thawed", "frozen_for", s.For)
		case cluster.StepNotFrozen:
			c.Log.Warn("killing the service", "reason", s.Why)
		case cluster.StepLastOutput:
			c.Log.Error("resource wrote before it ended", "words", s.Why)
		case cluster.StepDown:
			c.Log.Warn("resource does not serve", "for", s.For, "reason", s.Why)
		case cluster.StepProbeNeverPassed:
			c.Log.Warn("a probe has never passed", "for", s.For, "reason", s.Why)
		case cluster.StepProbeUnavailable:
			c.Log.Warn("a probe cannot be asked", "reason", s.Why)
		default:
			c.Log.Warn("a stop escalates", "step", s.Kind, "reason", s.Why)
		}
		if c.Record != nil {
			c.Record(s)
		}
	}
}

// owns notes that this node serves the clients from now on.
func (r *Runner) owns() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.advance(reconcile.TenureStarted{})
}
