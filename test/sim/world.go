package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"hacluster/health"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/lease"
)

// World is one cluster in simulated time.
type World struct {
	opt   Options
	rng   *rand.Rand
	Stats Stats

	// The event loop.
	now         time.Duration
	queue       eventQueue
	seq         uint64 // orders events that are due at the same time
	afterEvent  func() // optional hook
	maxEvents   int
	maxCommands int
	trace       []string
	traced      int // number of lines ever added to trace

	// The cluster.
	nodes         []*machine
	byName        map[string]*machine
	names         []string
	net           network
	fence         fencing
	pairing       Pairing      // empty if the voters never change
	store         witnessStore // used only with WithWitnessStore
	specs         []resourceSpec
	initialPolicy cluster.Policy   // later policies have the same groups and resources
	timing        lease.Timing     // initial timing; fault durations scale with its lease
	timings       []lease.Timing   // every timing that was ever configured
	committed     []committedEntry // by Raft index; index 0 holds the empty state

	// revisions holds the settings of all resources, indexed like specs, for each change of the settings.
	revisions [][]settings

	// Fault injection.
	profile      Profile
	rates        faultRates
	diskSnapshot *diskSnapshot // nil if none was taken
	faultsOff    bool          // no further faults are injected

	// The checks.
	violation        error
	startedEpochs    []uint64             // by group: the highest epoch for which a resource was started
	watched          map[placement]string // during the epilogue: how a resource was interrupted, or ""
	lostNode         string               // the idle node that the epilogue powered off
	alerts           []incident.Incident  // the incidents whose start was notified
	lostNodeGotGroup bool                 // a group was switched over to lostNode

	// Liveness runs.
	isLivenessRun       bool
	livenessRNG         *rand.Rand
	dependencyFailure   []health.Outcome // by resource: the probe outcome on all nodes, or empty
	dependencyChangedAt []time.Duration  // by resource
	vipConflict         []bool           // by resource: a host outside the cluster uses the VIP
	outages             []groupOutage    // by group
	env                 string           // last result of encodeEnvironment
	envChangedAt        time.Duration
	crashes             int // injected service crashes
	agentRestarts       int // injected kills and upgrades of agents
	skips               []timeSkip
	startupRange        [2]time.Duration // minimum and maximum startup time of a service

	// The scenarios with long faults (client_faults.go).
	needsRestartAfterOutage bool // a service that has met a database outage responds with errors until its restart
	hasOwnLivenessCheck     bool // the scenario replaces the bounds of checkLivenessRepeatedly

	mirror mirrorWorld // see Options.Mirror

	// Switchovers with a drain.
	drainRNG    *rand.Rand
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
		first := 4*i + 1
		if first >= n {
			break
		}
		least := first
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
		e.at = max(w.now, e.at+m.slept-e.slept)
		e.slept = m.slept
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
		w.Stats.Events++
		if w.Stats.Events > w.maxEvents {
			w.violate("livelock: more than %d events", maxEvents)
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
		w.log("VIOLATION: "+format, args...)
		w.violation = fmt.Errorf(format, args...)
	}
}

// Trace returns the last Options.TraceLines lines of the trace, oldest first.
func (w *World) Trace() string {
	if w.traced <= len(w.trace) {
		return strings.Join(w.trace, "\n")
	}
	at := w.traced % w.opt.TraceLines
	return strings.Join(slices.Concat(w.trace[at:], w.trace[:at]), "\n")
}

// faultChance returns true with probability p during the fault phase, and false afterwards.
func (w *World) faultChance(p float64) bool { return !w.faultsOff && w.chance(p) }

// pick returns one of the values at random.
func pick[T any](rng *rand.Rand, values ...T) T { return values[rng.IntN(len(values))] }

// chance returns true with probability p. It consumes no random number if p is zero.
func (w *World) chance(p float64) bool { return p > 0 && w.rng.Float64() < p }

// upTo returns a random duration in [0, d).
func (w *World) upTo(d time.Duration) time.Duration {
	if d <= 0 {
		return 0
	}
	return time.Duration(w.rng.Int64N(int64(d)))
}

// between returns a random duration in [a, b).
func (w *World) between(a, b time.Duration) time.Duration { return a + w.upTo(b-a) }

func (w *World) randomNode() *machine { return pick(w.rng, w.nodes...) }

// latestState returns the latest committed state.
func (w *World) latestState() *cluster.State { return &w.committed[len(w.committed)-1].state }

var (
	wallBase = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	bootBase = time.Unix(1_000_000, 0).UTC()
)

// resetLivelockLimits allows another maxEvents events and maxCommands commands.
func (w *World) resetLivelockLimits() {
	w.maxEvents = w.Stats.Events + maxEvents
	w.maxCommands = len(w.committed) + maxCommands
}

// ownerOf returns the owner of group g, or the first node if the group has no owner.
func (w *World) ownerOf(g int) *machine {
	if m := w.byName[w.latestState().Groups[w.initialPolicy.Groups[g].Name].Owner]; m != nil {
		return m
	}
	return w.nodes[0]
}
