// Package longrun judges the recovery policy by what users lose. It simulates a pair with default settings for hours,
// and puts a single server through the same faults as a control.
//
// # Real and simulated parts
//
// Package config parses the configuration. All decisions come from scheduler.Leader, cluster.State,
// reconcile.Reconciler, reconcile.Machine and health.Tracker. No time is skipped, and every probe runs at its interval.
//
// A run is fast because it has no Raft or lease messages, which package sim covers. A command commits after a fixed
// delay, a running member always holds its lease, all clocks agree, and the witness never fails.
//
// The model of the application (server.go) knows what users get, which can differ from what probes see. The checks of
// L1 and L5 (judge.go) rely on that model, and never on the cluster's opinion of a service.
//
// A time.Duration that denotes an instant counts from the start of the run.
package longrun

import (
	"container/heap"
	"fmt"
	"io"
	"time"
)

// never is an instant long before the start of a run.
const never = -1000 * time.Hour

// maxEvents detects a livelock. It is far above the number of events in a normal run.
const maxEvents = 1_000_000

// world is the event loop of one run.
type world struct {
	now        time.Duration
	queue      eventQueue
	scheduled  int
	afterEvent func()
	trace      io.Writer // may be nil
	violations []error
}

type event struct {
	at  time.Duration
	seq int
	do  func()
}

// eventQueue implements heap.Interface.
type eventQueue []*event

func (q eventQueue) Len() int      { return len(q) }
func (q eventQueue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *eventQueue) Push(e any)   { *q = append(*q, e.(*event)) }

func (q eventQueue) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].seq < q[j].seq
}

func (q *eventQueue) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}

var clockBase = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// clock reads the boot-time clock and the wall clock of every machine.
func (w *world) clock() time.Time { return clockBase.Add(w.now) }

func (w *world) after(d time.Duration, do func()) {
	w.scheduled++
	heap.Push(&w.queue, &event{at: w.now + max(0, d), seq: w.scheduled, do: do})
}

// poll calls step at every interval until it is done.
func (w *world) poll(interval time.Duration, step func() (done bool)) {
	w.after(interval, func() {
		if done := step(); !done {
			w.poll(interval, step)
		}
	})
}

// runUntil processes events up to the given instant. It continues after a violation, so that the losses are complete.
func (w *world) runUntil(end time.Duration) {
	w.after(end-w.now, func() {})
	for len(w.queue) > 0 && w.queue[0].at <= end {
		if w.scheduled > maxEvents {
			w.violate("livelock: more than %d events", maxEvents)
			return
		}
		e := heap.Pop(&w.queue).(*event)
		w.now = e.at
		e.do()
		w.afterEvent()
	}
}

func (w *world) log(format string, args ...any) {
	if w.trace != nil {
		fmt.Fprintf(w.trace, "%s %s\n", w.clock().Format("15:04:05.000"), fmt.Sprintf(format, args...))
	}
}

func (w *world) violate(format string, args ...any) {
	w.log("VIOLATION: "+format, args...)
	w.violations = append(w.violations, fmt.Errorf("%s (at %s)", fmt.Sprintf(format, args...), w.clock().Format(time.TimeOnly)))
}

// alarm wakes a level-triggered loop. Of several pending requests, only the earliest counts.
type alarm struct {
	world *world
	ring  func()
	due   time.Duration // 0 if the alarm is not set
}

func (a *alarm) setAfter(d time.Duration) {
	due := a.world.now + max(d, time.Millisecond)
	if a.due != 0 && a.due <= due {
		return
	}
	a.due = due
	a.world.after(due-a.world.now, func() {
		if a.due == due {
			a.due = 0
			a.ring()
		}
	})
}

// setAt ignores the zero time.
func (a *alarm) setAt(at time.Time) {
	if !at.IsZero() {
		a.setAfter(at.Sub(a.world.clock()))
	}
}
