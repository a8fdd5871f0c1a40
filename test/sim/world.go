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

	opt     Options
	rng     *rand.Rand
	now     time.Duration
	queue   events
	seq     uint64
	timing  lease.Timing   // at the start: faults last about as long as its leases
	timings []lease.Timing // every one that a configuration had
	nodes   []*machine
	byName  map[string]*machine
	names   []string // of all nodes
	net     network
	truth   []truth // by Raft index: the committed entry and the resulting state; index 0 is the empty state
	acted   []uint64
	quiet   bool // the faults have ended
	keys    []key
	faults  regime
	shape   cluster.Policy // the configuration at the start
	trace   []string
	traced  int
	fail    error
	Stats   Stats
	watched map[int]string // during an epilogue: what must not stop, by node and resource
	lost    string         // the node without groups that was lost at the end
	handed  bool           // and got a group nevertheless
	fence   fencing
	profile Profile
	pairing Pairing // empty: the voters never change

	// revisions holds the settings of all resources, indexed like keys, for each change of the settings.
	revisions [][]settings

	lrng                   *rand.Rand // for lives
	living                 bool
	sick                   []health.Outcome // by key: result of its page on every node; empty: nothing is missing
	sickAt                 []time.Duration  // since when
	taken                  []bool           // by key: a machine outside of the cluster uses the address
	lives                  []life
	env                    string
	changed                time.Duration // when the environment changed last
	crashes                int
	restarts               int           // of agents, from outside: a new one promises nothing to an owner for a while
	aged                   time.Duration // in all
	ages                   []age
	starts                 [2]time.Duration // how long services take to start, at least and at most
	maxEvents, maxCommands int
	each                   func() // after every event; nil: none

	drng   *rand.Rand // for moves that let connections finish, and for their clients
	crowds []*crowd   // by key; nil: none
	moving bool       // the run consists of such moves
	gentle bool       // and nothing fails: every connection is checked
	// except those from before then: a leader was elected, and an owner may have lost its lease meanwhile
	shaken time.Duration
}

// truth is one committed entry.
type truth struct {
	entry *entry
	term  uint64 // in which it was committed, or a later one
	state cluster.State
}

// actor is a process or the kernel of a machine. Events that are due while it cannot run happen when it runs again,
// slightly out of order.
type actor struct {
	m      *machine
	dead   bool
	kernel bool          // a frozen user space does not stop it
	frozen time.Duration // until then
}

// stopped is until when the actor cannot run.
func (a *actor) stopped() time.Duration {
	if a.kernel {
		return a.m.asleep
	}
	return max(a.frozen, a.m.frozen, a.m.asleep)
}

// runs reports whether the actor is alive and not stopped.
func (a *actor) runs() bool { return !a.dead && a.stopped() <= a.m.w.now }

// maxEvents is far more than any run has.
const maxEvents = 2_000_000

// bootTime marks an external event, or one on the clock that keeps counting in suspend.
const bootTime = -1

// event happens at an instant, to an actor if on is set.
type event struct {
	at    time.Duration
	seq   uint64
	slept time.Duration // the machine's suspend time when it was set, for timers that stop in suspend; or bootTime
	on    *actor
	fn    func()
}

func (e *event) before(o *event) bool { return e.at < o.at || e.at == o.at && e.seq < o.seq }

// events is its own heap implementation: container/heap took half of the time of a run.
type events []event

func (q *events) push(e event) {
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

func (q *events) pop() event {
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

// after runs fn on an actor (nil: none) once d has passed, including time in suspend.
func (w *World) after(d time.Duration, on *actor, fn func()) {
	w.seq++
	w.queue.push(event{at: w.now + max(0, d), seq: w.seq, slept: bootTime, on: on, fn: fn})
}

// timer runs fn on an actor once its machine has been awake for d: timers of the kernel and of the Go runtime.
func (w *World) timer(d time.Duration, on *actor, fn func()) {
	w.seq++
	w.queue.push(event{at: w.now + max(0, d), seq: w.seq, slept: on.m.slept, on: on, fn: fn})
}

// later reports whether an event cannot happen yet, and postpones it.
func (w *World) later(e *event) bool {
	m := e.on.m
	if e.slept >= 0 && e.slept < m.slept { // a timer that stops in suspend is due later by the time in suspend
		e.at, e.slept = max(w.now, e.at+m.slept-e.slept), m.slept
		return true
	}
	if until := e.on.stopped(); until > w.now {
		e.at = until + w.upTo(2*time.Millisecond)
		return true
	}
	return false
}

// run lets time pass until an instant or the first broken guarantee.
func (w *World) run(until time.Duration) {
	for len(w.queue) > 0 && w.fail == nil && w.queue[0].at <= until {
		e := w.queue.pop()
		w.now = e.at
		if e.on != nil {
			if e.on.dead {
				continue
			}
			if w.later(&e) {
				w.seq++
				e.seq = w.seq
				w.queue.push(e)
				continue
			}
		}
		if w.Stats.Events++; w.Stats.Events > w.maxEvents {
			w.broken("the simulator turns in circles: %d events", maxEvents)
		}
		e.fn()
		if w.each != nil {
			w.each()
		}
	}
	if w.fail == nil {
		w.now = until
	}
}

// log keeps the newest events for the report.
func (w *World) log(format string, args ...any) {
	if w.opt.Trace == 0 {
		return
	}
	line := fmt.Sprintf("%9.3fs ", w.now.Seconds()) + fmt.Sprintf(format, args...)
	if len(w.trace) < w.opt.Trace {
		w.trace = append(w.trace, line)
	} else {
		w.trace[w.traced%w.opt.Trace] = line
	}
	w.traced++
}

// broken ends the run.
func (w *World) broken(format string, args ...any) {
	if w.fail == nil {
		w.log("BROKEN: "+format, args...)
		w.fail = fmt.Errorf(format, args...)
	}
}

// Trace is the newest events, oldest first.
func (w *World) Trace() string {
	if w.traced <= len(w.trace) {
		return strings.Join(w.trace, "\n")
	}
	at := w.traced % w.opt.Trace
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

func (w *World) node() *machine { return w.nodes[w.rng.IntN(len(w.nodes))] }

// latest is the newest committed state.
func (w *World) latest() *cluster.State { return &w.truth[len(w.truth)-1].state }

var (
	wallBase = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	bootBase = time.Unix(1_000_000, 0).UTC()
)
