package runner

import (
	"cmp"
	"context"
	"slices"
	"time"

	"hacluster/health"
	"hacluster/internal/cluster"
	"hacluster/resources"
)

// Examiner finds out why a service does not serve. No decision waits for it, and it may take long.
type Examiner interface {
	// Words returns what the service wrote about a failure; empty: nothing is known.
	Words(ctx context.Context, s resources.Spec, failure string) string
	// Examine looks at a service that does not answer. It passes on what stands out, and returns the file with the rest;
	// empty: there is none.
	Examine(ctx context.Context, s resources.Spec, pid int, tell func(found string)) (file string)
	// Forget removes the file of a trouble that was none.
	Forget(file string)
}

const (
	// examineAgain is how long after the beginning of a trouble the next one is examined. One that may end with a kill is
	// examined sooner, and at once if the one before passed.
	examineAgain = 10 * time.Minute
	examineSoon  = time.Minute
	// lastMoment is how long before the end of its time a service that does not become ready is examined.
	lastMoment = 10 * time.Second
)

// examination is what was found out about the present trouble of a resource.
type examination struct {
	busy   bool
	pid    int // of the process that was examined
	begun  time.Time
	next   time.Time // none begins before; or before urgent, if the service may be killed soon
	urgent time.Time
	found  string // what stands out; empty: nothing does
	file   string
	severe bool // something followed from the trouble, or may follow
	told   bool // it is in the history
}

// heard notes a result of a probe, and the verdict that follows from it: it begins to examine a service that does not
// answer, and ends with the trouble. The caller holds the lock of r, as for the other methods.
func (x *examination) heard(r *Runner, res health.Result, verdict health.Status) {
	if r.Examiner == nil {
		return
	}
	now := r.Clock()
	if pid := r.machine.PID(); pid != 0 && pid != x.pid && !x.busy && !x.begun.IsZero() { // it was started again
		x.end(r.Examiner)
	}
	switch verdict {
	case health.Healthy:
		if !x.busy && !x.begun.IsZero() {
			x.end(r.Examiner)
		}
		return
	case health.Hung, health.Unhealthy, health.Dead:
		x.severe = true
		x.tell(r)
	}
	tooSoon := now.Before(x.next) && (verdict != health.Hung || now.Before(x.urgent))
	if !res.Outcome.Failed() || !x.begun.IsZero() || tooSoon || asksElsewhere(r.Resource.Probes, res.Probe) ||
		verdict == health.Starting && r.machine.NextHealthChange().Sub(now) > lastMoment {
		return
	}
	if s := r.machine.TakeSnapshot(now).State; s == cluster.StateOfflinePending || s == cluster.StateOffline {
		return // a service that is stopped closes its ports before it ends
	}
	pid := r.machine.PID()
	x.busy, x.begun, x.pid = true, now, pid
	r.work(func() {
		kept, over := make(chan string, 1), false
		// it reads files and memory of a service that hangs, and may hang with it: the agent must be able to end
		_ = callOrAbandon(r.ctx, examineAgain, time.Second, func(ctx context.Context) error {
			kept <- r.Examiner.Examine(ctx, r.Spec, pid, func(found string) {
				r.mu.Lock()
				if !over {
					x.found = found // it may still become part of the reason for a move
				}
				r.mu.Unlock()
				r.wakeForNews()
			})
			return nil
		})
		file := ""
		select {
		case file = <-kept:
		default:
		}
		r.mu.Lock()
		over, x.busy, x.file = true, false, file
		x.tell(r)
		r.mu.Unlock()
	})
}

// asksElsewhere reports that the service has nothing to do with what the probe of that name found.
func asksElsewhere(probes []health.Spec, name string) bool {
	return slices.ContainsFunc(probes, func(p health.Spec) bool {
		return p.Name == name && p.Source() == health.FromOtherHost
	})
}

// end forgets the trouble: the service is well.
func (x *examination) end(e Examiner) {
	next := examination{next: x.begun.Add(examineAgain), urgent: x.begun.Add(examineSoon)}
	if !x.told {
		next = examination{next: next.urgent}
		if x.file != "" {
			e.Forget(x.file)
		}
	}
	*x = next
}

// tell has what was found recorded, once, when all of it is known and the trouble was no passing one.
func (x *examination) tell(r *Runner) {
	if x.busy || !x.severe || x.told || x.file == "" {
		return
	}
	x.told = true
	text := cmp.Or(x.found, "nothing stands out")
	r.Log.Warn("the service was examined while it did not answer", "found", text, "file", x.file)
	if r.Record != nil {
		r.Record(cluster.Step{Group: r.Group, Resource: r.Resource.Name, Kind: cluster.StepHangDiagnostics,
			Why: text, File: x.file, At: time.Now()})
	}
}

// explain adds what was found to the detail of a resource that does not serve.
func (x *examination) explain(detail string) string {
	if x.found == "" {
		return detail
	}
	return detail + cluster.Meanwhile + x.found
}
