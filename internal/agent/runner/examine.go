package runner

import (
	"cmp"
	"context"
	"slices"
	"time"

	"hacluster/health"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
)

// Examiner collects diagnostics about a failing service. It may take long, because no decision waits for it.
type Examiner interface {
	// SaveExcerpt keeps the errors in a failed service's log on this node, and the error page if a probe has received one.
	// pid is 0 if the service has no main process.
	SaveExcerpt(ctx context.Context, spec resources.Spec, pid int, failed health.Result)
	// NoteRecovery records that a service passes its probes again. It does not block.
	NoteRecovery(spec resources.Spec)
	// Examine inspects a service that does not respond. It passes notable findings to report as soon as it has them, and
	// returns the file with the full diagnostics, or "".
	Examine(ctx context.Context, spec resources.Spec, pid int, report func(finding string)) (file string)
	// Inspect finds out what a silent service is doing. dependencies are its external_dependencies.
	Inspect(ctx context.Context, spec resources.Spec, pid int, dependencies []string) reconcile.ThreadsInspected
	// Discard removes the file about a problem that turned out to be transient.
	Discard(file string)
}

const (
	// examineInterval is the minimum time from a recorded examination to the next one.
	examineInterval = 10 * time.Minute
	// urgentExamineInterval applies instead if the service hangs and may be killed soon, or if the previous problem was
	// transient. If both are true, there is no limit.
	urgentExamineInterval = time.Minute
	// examineBeforeTimeout is how long before pending_timeout a service that is still starting is examined.
	examineBeforeTimeout = 10 * time.Second
	// inspectionTimeout limits Examiner.Inspect.
	inspectionTimeout = 10 * time.Second
	// excerptInterval is how often the excerpt is renewed while a probe keeps failing. It also limits Examiner.SaveExcerpt.
	excerptInterval = 15 * time.Second
)

// examination holds the diagnostics for the current problem of a service. Runner.mu guards it.
type examination struct {
	startedAt time.Time // zero if the problem has not been examined
	running   bool
	pid       int // the examined process
	finding   string
	file      string
	severe    bool // the health status became bad enough to cause a restart or a failover
	recorded  bool // the result is in the history

	notBefore       time.Time // rate limit for starting the examination
	notBeforeIfHung time.Time
}

func (e *examination) isFinished() bool { return !e.startedAt.IsZero() && !e.running }

// updateExamination starts, records or resets the examination after a probe result. The caller holds mu.
func (r *Runner) updateExamination(result health.Result, probes health.Assessment) {
	if r.cfg.Examiner == nil {
		return
	}
	pid := r.machine.PID()
	isWorking := probes.Serves && !probes.InDoubt && len(probes.FailedProbes) == 0
	restarted := pid != 0 && pid != r.examination.pid
	if r.examination.isFinished() && (restarted || isWorking) {
		r.resetExamination()
	}
	if isWorking {
		return
	}
	if probes.Health.IsDown() || probes.Health == cluster.HealthImpaired && len(probes.FailedProbes) > 0 {
		r.examination.severe = true
		r.recordExamination()
	}
	now := r.cfg.Clock()
	if !r.isExaminationDue(result, probes, now) {
		return
	}
	snap := r.machine.TakeSnapshot(now)
	if snap.State == cluster.StateOfflinePending || snap.State == cluster.StateOffline {
		return // A service that is being stopped closes its ports before it exits.
	}
	if snap.Action == reconcile.ActStart && r.machine.NextHealthChange().IsZero() {
		return // If the driver reports no start time, the grace period begins only when the start command returns.
	}
	r.examination.running = true
	r.examination.startedAt = now
	r.examination.pid = pid
	r.spawn(func() { r.examine(pid) })
}

// isExaminationDue reports whether a probe result justifies a new examination. The caller holds mu.
func (r *Runner) isExaminationDue(result health.Result, probes health.Assessment, now time.Time) bool {
	x := &r.examination
	isBad := result.Outcome.Failed() || result.Outcome == health.Pending && len(probes.FailedProbes) > 0
	if !isBad || !x.startedAt.IsZero() || checksOtherHost(r.cfg.Resource.Probes, result.Probe) {
		return false
	}
	if probes.Health == cluster.HealthStarting && r.machine.NextHealthChange().Sub(now) > examineBeforeTimeout {
		return false
	}
	if probes.Symptom == cluster.SymptomHung {
		return !now.Before(x.notBeforeIfHung)
	}
	return !now.Before(x.notBefore)
}

// checksOtherHost reports whether the named probe checks another machine instead of the service.
func checksOtherHost(probes []health.Spec, name string) bool {
	return slices.ContainsFunc(probes, func(p health.Spec) bool {
		return p.Name == name && p.Source() == health.FromOtherHost
	})
}

// examine runs the Examiner and stores its result. Reading the files and the memory of a hung service can hang too, so
// the call is abandoned if it would keep the agent from exiting.
func (r *Runner) examine(pid int) {
	finished := false // guarded by mu
	report := func(finding string) {
		r.mu.Lock()
		if !finished {
			r.examination.finding = finding // An early finding can still become part of the reason for a failover.
		}
		r.mu.Unlock()
		r.wakeIfChanged()
	}
	file := make(chan string, 1)
	_ = callOrAbandon(r.ctx, examineInterval, closeTimeout, func(ctx context.Context) error {
		file <- r.cfg.Examiner.Examine(ctx, r.cfg.Spec, pid, report)
		return nil
	})

	r.mu.Lock()
	defer r.mu.Unlock()
	finished = true
	r.examination.running = false
	select {
	case r.examination.file = <-file:
	default: // The call was abandoned.
	}
	r.recordExamination()
}

// inspectThreads carries out reconcile.Effects.InspectThreads.
func (r *Runner) inspectThreads(number uint64, pid int) {
	found := make(chan reconcile.ThreadsInspected, 1)
	if r.cfg.Examiner == nil {
		found <- reconcile.ThreadsInspected{}
	} else {
		_ = callOrAbandon(r.ctx, inspectionTimeout, closeTimeout, func(ctx context.Context) error {
			found <- r.cfg.Examiner.Inspect(ctx, r.cfg.Spec, pid, r.cfg.Resource.ExternalDependencies)
			return nil
		})
	}

	// The next inspection waits even for an abandoned call, so that calls do not pile up.
	select {
	case result := <-found:
		result.Inspection = number
		r.handleEvent(result)
	case <-r.ctx.Done():
	}
}

// resetExamination forgets a problem that is over, and sets the rate limit for the next one. The caller holds mu.
func (r *Runner) resetExamination() {
	previous := r.examination
	if previous.recorded {
		r.examination = examination{
			notBefore:       previous.startedAt.Add(examineInterval),
			notBeforeIfHung: previous.startedAt.Add(urgentExamineInterval),
		}
		return
	}
	r.examination = examination{notBefore: previous.startedAt.Add(urgentExamineInterval)}
	if previous.file != "" {
		r.cfg.Examiner.Discard(previous.file)
	}
}

// recordExamination writes the result to the history once, if the problem is severe. The caller holds mu.
func (r *Runner) recordExamination() {
	x := &r.examination
	hasResult := !x.running && x.file != ""
	if !hasResult || !x.severe || x.recorded {
		return
	}
	x.recorded = true
	r.cfg.Log.Warn("service is not responding; collected diagnostics", "likely_cause", cmp.Or(x.finding, "none found"), "file", x.file)
	r.record(cluster.Step{Kind: cluster.StepHangDiagnostics, Why: catalog.Quote(x.finding), File: x.file})
}

// updateExcerpt saves an excerpt while a probe counts as failed. The caller holds mu.
func (r *Runner) updateExcerpt(result health.Result, probes health.Assessment) {
	if r.cfg.Examiner == nil || checksOtherHost(r.cfg.Resource.Probes, result.Probe) {
		return
	}
	if probes.AllPass() {
		r.cfg.Examiner.NoteRecovery(r.cfg.Spec)
		clear(r.nextExcerpt)
	}

	isBad := result.Outcome.Failed() || result.Outcome == health.Pending
	counts := probes.Health.IsDown() || len(probes.FailedProbes) > 0
	if now := r.cfg.Clock(); isBad && counts && !now.Before(r.nextExcerpt[result.Probe]) {
		r.nextExcerpt[result.Probe] = now.Add(excerptInterval)
		r.saveExcerpt(result)
	}
}

// updateStartExcerpt saves an excerpt while a start is overdue and no probe runs, as when Tomcat never finishes its
// deployments. The caller holds mu.
func (r *Runner) updateStartExcerpt(snap reconcile.Resource) {
	if r.cfg.Examiner == nil || snap.OverdueAfter == 0 || r.probes.prober != nil {
		return
	}
	const noProbe = ""
	if now := r.cfg.Clock(); !now.Before(r.nextExcerpt[noProbe]) {
		r.nextExcerpt[noProbe] = now.Add(excerptInterval)
		r.saveExcerpt(health.Result{})
	}
}

// saveExcerpt calls the Examiner in the background. failed is zero unless a probe has failed. The caller holds mu.
func (r *Runner) saveExcerpt(failed health.Result) {
	pid := r.machine.PID()
	r.spawn(func() {
		_ = callOrAbandon(r.ctx, excerptInterval, closeTimeout, func(ctx context.Context) error {
			r.cfg.Examiner.SaveExcerpt(ctx, r.cfg.Spec, pid, failed)
			return nil
		})
	})
}
