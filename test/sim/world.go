package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"hacluster/health"
	"hacluster/internal/cluster"
	"hacluster/internal/lease"
)

// World is one cluster in simulated time.
type World struct {
	ownerSnapshotEnds time.Duration // when the latest snapshot pause of an owner ends

	opt              Options
	rng              *rand.Rand
	now              time.Duration
	queue            eventQueue
	seq              uint64
	timing           lease.Timing   // initial timing; fault durations scale with its lease
	timings          []lease.Timing // every timing that was ever configured
	nodes            []*machine
	byName           map[string]*machine
	names            []string // names of all nodes
	net              network
	committed        []committedEntry // by Raft index; index 0 holds the empty state
	startedEpochs    []uint64
	faultsOff        bool // no further faults are injected
	specs            []resourceSpec
	rates            faultRates
	initialPolicy    cluster.Policy // later policies have the same groups and resources
	trace            []string
	traced           int
	violation        error
	Stats            Stats
	watched          map[int]string
	lostNode         string // the idle node that the epilogue powered off
	lostNodeGotGroup bool   // a group was switched over to lostNode
	fence            fencing
	profile          Profile
	pairing          Pairing // empty if the voters never change

	// revisions holds the settings of all resources, indexed like specs, for each change of the settings.
	revisions [][]settings

	livenessRNG            *rand.Rand // random source of liveness runs
	isLivenessRun          bool
	dependencyFailure      []health.Outcome // by resource: probe outcome on all nodes, or empty
	dependencyChangedAt    []time.Duration  // by resource
	vipConflict            []bool           // by resource: a host outside the cluster uses the VIP
	outages                []groupOutage
	env                    string
	envChangedAt           time.Duration
	crashes                int
	agentRestarts          int           // injected kills and upgrades of agents
	skippedTime            time.Duration // sum of all skips
	skips                  []timeSkip
	startupRange           [2]time.Duration // minimum and maximum startup time of a service
	maxEvents, maxCommands int
	afterEvent             func() // optional hook

	drainRNG    *rand.Rand    // random source of drains and their clients
	clientPools []*clientPool // by resource; created on demand
	isDrainRun  bool          // the run consists of switchovers with drains
	verifyConns bool          // nothing fails, so a broken connection is a violation
	// Connections opened before this time may break, because an owner can lose its lease during an election.
	connsExcusedUntil time.Duration
}

// committedEntry is a committed Raft entry and the state that results from it.
type committedEntry struct {
	entry *entry
	term  uint64 // the term in which it was committed, or a later one
	state cluster.State
}

// actor is a process or the kernel of a machine. Events that become due while an actor is paused are
// delivered when it resumes, slightly out of order.
type actor struct {
	machine     *machine
	dead        bool
	kernel      bool // the kernel keeps running while user space is frozen
	frozenUntil time.Duration
}

// pausedUntil returns the end of the latest freeze or suspend that affects the actor.
func (a *actor) pausedUntil() time.Duration {
	if a.kernel {
		return a.machine.suspendedUntil
	}
	return max(a.frozenUntil, a.machine.frozenUntil, a.machine.suspendedUntil)
}

// isRunning reports whether the actor is alive and not paused.
func (a *actor) isRunning() bool { return !a.dead && a.pausedUntil() <= a.machine.world.now }

// maxEvents detects a livelock. It is far above the number of events in a normal run.
const maxEvents = 2_000_000

// bootTime in event.slept marks an event whose delay includes time spent in suspend.
const bootTime = -1

// event is a scheduled callback. If actor is set, the event waits while the actor is paused and is dropped if
// the actor is dead.
type event struct {
	at    time.Duration
	seq   uint64
	slept time.Duration // the machine's total suspend time when the event was scheduled, or bootTime
	actor *actor
	fn    func()
}

func (e *event) before(o *event) bool { return e.at < o.at || e.at == o.at && e.seq < o.seq }

// eventQueue is a 4-ary min-heap. It does not use container/heap, which took half of the CPU time of a run.
type eventQueue []event

func (q *eventQueue) push(e event) {
	h := append(*q, e)
	i := len(h) - 1
	for i > 0 {
		up := (i - 1) / 4
		if !e.before(&h[up]) {
			break
		}
		h[i] = h[up]
		i = up
	}
	h[i] = e
	*q = h
}

func (q *eventQueue) pop() event {
	h := *q
	top := h[0]
	n := len(h) - 1
	e := h[n]
	h[n] = event{}
	h = h[:n]
	*q = h
	if n == 0 {
		return top
	}
	i := 0
	for {
		least, first := i, 4*i+1
		if first >= n {
			break
		}
		least = first
		for c := first + 1; c < min(first+4, n); c++ {
			if h[c].before(&h[least]) {
				least = c
			}
		}
		if !h[least].before(&e) {
			break
		}
		h[i] = h[least]
		i = least
	}
	h[i] = e
	return top
}

// after schedules fn to run once d has passed, including time in suspend. The actor may be nil.
func (w *World) after(d time.Duration, on *actor, fn func()) {
	w.seq++
	w.queue.push(event{at: w.now + max(0, d), seq: w.seq, slept: bootTime, actor: on, fn: fn})
}

// afterAwake schedules fn to run once the actor's machine has been awake for d. Like the timers of the kernel
// and the Go runtime, it does not count time in suspend.
func (w *World) afterAwake(d time.Duration, on *actor, fn func()) {
	w.seq++
	w.queue.push(event{at: w.now + max(0, d), seq: w.seq, slept: on.machine.slept, actor: on, fn: fn})
}

// postponeIfPaused moves a due event to a later time if a suspend or freeze delays it, and reports whether it
// did.
func (w *World) postponeIfPaused(e *event) bool {
	m := e.actor.machine
	if e.slept >= 0 && e.slept < m.slept { // The machine was suspended while the timer was pending.
		e.at, e.slept = max(w.now, e.at+m.slept-e.slept), m.slept
		return true
	}
	if until := e.actor.pausedUntil(); until > w.now {
		e.at = until + w.upTo(2*time.Millisecond)
		return true
	}
	return false
}

// runUntil processes events up to the given time. It stops at the first violation.
func (w *World) runUntil(until time.Duration) {
	for len(w.queue) > 0 && w.violation == nil && w.queue[0].at <= until {
		e := w.queue.pop()
		w.now = e.at
		if e.actor != nil {
			if e.actor.dead {
				continue
			}
			if w.postponeIfPaused(&e) {
				w.seq++
				e.seq = w.seq
				w.queue.push(e)
				continue
			}
		}
		if w.Stats.Events++; w.Stats.Events > w.maxEvents {
			w.violate("the simulator turns in circles: %d events", maxEvents)
		}
		e.fn()
		if w.afterEvent != nil {
			w.afterEvent()
		}
	}
	if w.violation == nil {
		w.now = until
	}
}

// log adds a line to the trace, which is a ring buffer.
func (w *World) log(format string, args ...any) {
	if w.opt.TraceLines == 0 {
		return
	}
	line := fmt.Sprintf("%9.3fs ", w.now.Seconds()) + fmt.Sprintf(format, args...)
	if len(w.trace) < w.opt.TraceLines {
		w.trace = append(w.trace, line)
	} else {
		w.trace[w.traced%w.opt.TraceLines] = line
	}
	w.traced++
}

// violate records a violation, which ends the run. Only the first violation is kept.
func (w *World) violate(format string, args ...any) {
	if w.violation == nil {
		w.log("BROKEN: "+format, args...)
		w.violation = fmt.Errorf(format, args...)
	}
}

// Trace returns the last Options.TraceLines lines of the trace, oldest first.
func (w *World) Trace() string {
	if w.traced <= len(w.trace) {
		return strings.Join(w.trace, "\n")
	}
	at := w.traced % w.opt.TraceLines
	return strings.Join(append(append([]string{}, w.trace[at:]...), w.trace[:at]...), "\n")
}

func (w *World) chance(p float64) bool { return p > 0 && w.rng.Float64() < p }

func (w *World) upTo(d time.Duration) time.Duration {
	if d <= 0 {
		return 0
	}
	return time.Duration(w.rng.Int64N(int64(d)))
}

func (w *World) between(a, b time.Duration) time.Duration { return a + w.upTo(b-a) }

func (w *World) randomNode() *machine { return w.nodes[w.rng.IntN(len(w.nodes))] }

// latestState returns the latest committed state.
func (w *World) latestState() *cluster.State { return &w.committed[len(w.committed)-1].state }

var (
	wallBase = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	bootBase = time.Unix(1_000_000, 0).UTC()
)
