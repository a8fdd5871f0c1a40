package longrun

import (
	"net/http"
	"reflect"
	"strings"
	"time"

	"hacluster/health"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
)

// startupProbeInterval is how often a starting service is probed.
const startupProbeInterval = time.Second

const followUpTimeout = 10 * time.Minute

var outcomes = [...]health.Outcome{correct: health.Pass, forbidden: health.Wrong, errorStatus: health.Wrong,
	noResponse: health.Timeout, refused: health.Fail}

// prober runs one probe against one process, as health.Runner does.
type prober struct {
	runner  *runner
	spec    health.Spec
	process *process
	checks  alarm
	latest  health.Outcome // of a check that has ended

	fastPasses                                             int // in a row
	isChecking, isRequested, isFollowingUp, isCheckingLate bool
}

func pageOf(spec health.Spec) page { return page(strings.TrimPrefix(spec.URL, serviceURL)) }

// startProbes starts the probes if the process is new.
func (r *runner) startProbes() {
	if !r.machine.IsRunning() || r.probed == r.node.process || r.node.process == nil {
		return
	}
	r.probed, r.probers = r.node.process, nil
	for _, spec := range r.resource.Probes {
		pr := &prober{runner: r, spec: spec, process: r.probed}
		pr.checks = alarm{world: r.node.world, ring: pr.check}
		r.probers = append(r.probers, pr)
		pr.check()
	}
}

// after schedules do, unless the process ends first.
func (pr *prober) after(d time.Duration, do func()) {
	pr.runner.node.world.after(d, func() {
		if !pr.process.ended {
			do()
		}
	})
}

// request calls done when the response has arrived or the timeout has expired.
func (pr *prober) request(to page, timeout time.Duration, done func(health.Outcome, time.Duration)) {
	n := pr.runner.node

	// The request stays in the queue until a thread is free.
	if n.hasNoFreeThread() && timeout > time.Second {
		pr.after(time.Second, func() {
			pr.request(to, timeout-time.Second, func(outcome health.Outcome, took time.Duration) { done(outcome, took+time.Second) })
		})
		return
	}

	latency := min(n.latency(to), timeout)
	pr.after(latency, func() {
		if got := n.respond(to); got != noResponse && latency < timeout {
			done(outcomes[got], latency)
			return
		}
		pr.after(timeout-latency, func() { done(health.Timeout, timeout) })
	})
}

// check runs one check and schedules the next one. A request during a check causes another check after it.
func (pr *prober) check() {
	if pr.isChecking || pr.process.ended {
		pr.isRequested = true
		return
	}
	w := pr.runner.node.world
	began, isDone := w.now, false
	pr.isChecking, pr.isRequested = true, false

	pr.request(pageOf(pr.spec), pr.spec.Timeout, func(outcome health.Outcome, took time.Duration) {
		isDone, pr.isChecking, pr.latest = true, false, outcome
		pr.deliver(outcome, took)
		if outcome == health.Timeout {
			pr.followUp()
			pr.checkLate()
		}

		switch {
		case pr.isRequested:
			pr.checks.setAfter(0)
		case pr.runner.instance.Observed.Resource.State == cluster.StateOnlinePending:
			pr.checks.setAfter(startupProbeInterval - took)
		default:
			pr.checks.setAfter(pr.spec.Interval - took)
		}
	})

	w.poll(pr.spec.PendingPeriod(), func() bool {
		waited := w.now - began
		if isDone || pr.process.ended || waited >= pr.spec.Timeout {
			return true
		}
		pr.deliver(health.Pending, waited)
		if waited == pr.spec.PendingPeriod() {
			pr.followUp()
		}
		return false
	})
}

// followUp finds out whether Tomcat responds to anything.
func (pr *prober) followUp() {
	if pr.isFollowingUp {
		return
	}
	pr.isFollowingUp = true
	pr.request(serverPage, followUpTimeout, func(outcome health.Outcome, took time.Duration) {
		pr.isFollowingUp = false
		if outcome.Passed() {
			pr.deliver(health.Alive, took)
		}
	})
}

// checkLate waits much longer for the page.
func (pr *prober) checkLate() {
	if pr.isCheckingLate {
		return
	}
	pr.isCheckingLate = true
	pr.request(pageOf(pr.spec), followUpTimeout, func(outcome health.Outcome, took time.Duration) {
		pr.isCheckingLate = false
		switch {
		case pr.latest != health.Timeout: // Another outcome has canceled this check.
		case outcome.Passed():
			pr.deliver(health.LatePass, took)
		default:
			pr.deliver(health.LateFailure, took)
		}
	})
}

func (pr *prober) deliver(outcome health.Outcome, took time.Duration) {
	r := pr.runner
	isAwaited := r.machine.AwaitsChecks()
	result := health.Result{Probe: pr.spec.Name, Outcome: outcome, Latency: took, At: r.node.world.clock()}
	if outcome == health.Wrong && r.node.respond(pageOf(pr.spec)) == forbidden {
		result.HTTPStatus = http.StatusForbidden
	}
	r.step(reconcile.ProbeCompleted{Result: result})

	// A long series of fast passes changes nothing. The periodic pass would notice if it did.
	pr.fastPasses++
	if outcome != health.Pass || took > responseTime {
		pr.fastPasses = 0
	}
	if pr.fastPasses > 12 && !isAwaited {
		return
	}

	// The wording changes with every failed check, and no decision depends on it.
	observed, previous := r.observe(), &r.instance.Observed
	observed.Resource.Detail = previous.Resource.Detail
	if !reflect.DeepEqual(&observed, previous) {
		r.agent.passes.setAfter(0)
	}
}
