package forecast

import (
	"container/heap"
	"maps"
	"slices"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/scheduler"
)

// hop is how long a message takes, or the answer of an operating system.
const hop = 200 * time.Microsecond

// fencing is how long a device takes to switch a node off.
const fencing = 3 * time.Second

// world is a cluster in simulated time.
type world struct {
	Cluster
	story
	now   time.Duration
	queue queue
	steps api.StepDurations
	nodes map[string]*node
	names []string // of the nodes, sorted
	truth cluster.State

	leader   *node // nil: there is none now
	term     uint64
	electing bool
	deciding bool // a decision is due
	busy     bool // the commands of the newest one are being committed
	wakes    int  // of the newest decision
	notes    []string
}

var boot = time.Unix(1_000_000, 0).UTC()

func (w *world) clock() time.Time { return boot.Add(w.now) }
func (w *world) wall() time.Time  { return w.Wall.Add(w.now) }

func newWorld(c Cluster) *world {
	w := &world{Cluster: c, steps: api.TypicalSteps(), nodes: map[string]*node{},
		names: slices.Sorted(maps.Keys(c.State.Nodes)), truth: c.State}
	for _, name := range w.names {
		w.nodes[name] = newNode(w, name)
	}
	for _, name := range w.names {
		if n := w.nodes[name]; n.up {
			n.run(boot.Add(-time.Hour))
		}
	}
	if l := w.nodes[c.Leader]; l != nil && l.linked() {
		w.lead(l)
	}
	w.disturbed()
	return w
}

// event is something that happens at an instant.
type event struct {
	at  time.Duration
	seq int
	do  func()
}

type queue struct {
	all []event
	seq int
}

func (q *queue) Len() int { return len(q.all) }
func (q *queue) Less(i, j int) bool {
	a, b := &q.all[i], &q.all[j]
	return a.at < b.at || a.at == b.at && a.seq < b.seq
}
func (q *queue) Swap(i, j int) { q.all[i], q.all[j] = q.all[j], q.all[i] }
func (q *queue) Push(e any)    { q.all = append(q.all, e.(event)) }
func (q *queue) Pop() any {
	e := q.all[len(q.all)-1]
	q.all = q.all[:len(q.all)-1]
	return e
}

// after has something happen later.
func (w *world) after(d time.Duration, do func()) {
	w.queue.seq++
	heap.Push(&w.queue, event{w.now + max(0, d), w.queue.seq, do})
}

// run lets time pass until an instant.
func (w *world) run(until time.Duration) {
	for w.queue.Len() > 0 && w.queue.all[0].at <= until {
		e := heap.Pop(&w.queue).(event)
		w.now = e.at
		e.do()
		w.look()
	}
	w.now = max(w.now, until)
}

// majority reports whether most voters reach each other.
func (w *world) majority() bool {
	linked := 0
	for _, name := range w.truth.Voters.Names {
		if n := w.nodes[name]; n != nil && n.linked() {
			linked++
		}
	}
	return linked > len(w.truth.Voters.Names)/2
}

// disturbed is called when a node has come or gone: Raft keeps its leader, elects another one, or has none.
func (w *world) disturbed() {
	if l := w.leader; l != nil && !(l.linked() && w.majority()) {
		w.leader, w.busy, w.notes = nil, false, nil
		l.after(w.Timing.RaftLease, func() { l.lead.Step(scheduler.Leading{}, w.clock()) })
	}
	if w.leader != nil || w.electing || !w.majority() {
		return
	}
	w.electing = true
	w.after(w.Timing.Election()/2, func() {
		w.electing = false
		if w.leader == nil && w.majority() {
			w.lead(w.candidate())
		}
	})
}

// candidate is a node that can lead. Which one is elected is chance; one that owns nothing soon takes over anyway.
func (w *world) candidate() (best *node) {
	for _, name := range w.names {
		n := w.nodes[name]
		if !n.linked() || w.truth.Nodes[name].Role == cluster.RoleWitness ||
			!slices.Contains(w.truth.Voters.Names, name) {
			continue
		}
		if best == nil || w.truth.OwnsAnyGroup(best.name) && !w.truth.OwnsAnyGroup(name) {
			best = n
		}
	}
	return best
}

// lead makes a node the leader, as Raft would.
func (w *world) lead(n *node) {
	if n == nil {
		return
	}
	w.term++
	w.leader, w.busy, w.deciding = n, false, false
	term := w.term
	n.lead.Step(scheduler.Leading{Term: term}, w.clock())
	n.after(w.steps.Commit, func() {
		n.know(w.truth)
		n.lead.Step(scheduler.CaughtUp{Term: term}, w.clock())
		w.decide()
	})
}

// decide has the leader look soon.
func (w *world) decide() {
	l := w.leader
	if l == nil || w.deciding {
		return
	}
	w.deciding = true
	w.after(w.steps.Decide, func() {
		if w.leader == l {
			w.deciding = false
			w.judge(l)
		}
	})
}

// judge runs one decision of the leader, and commits what it wants.
func (w *world) judge(l *node) {
	if w.busy || l.lead.Since().IsZero() {
		return
	}
	now := w.clock()
	out := l.lead.Step(scheduler.Evaluate{State: w.truth, Observations: l.known()}, now)
	w.notes = out.Notes
	if out.Record != nil {
		w.fence(l, out.Record)
	}
	if len(out.Commands) > 0 {
		w.busy = true
		w.propose(l, out.Commands...)
		return
	}
	w.wakes++
	if wakes := w.wakes; !out.Wake.IsZero() {
		l.after(max(time.Millisecond, out.Wake.Sub(now)), func() {
			if w.wakes == wakes {
				w.decide()
			}
		})
	}
}

// propose commits commands if the leader still leads by then.
func (w *world) propose(l *node, commands ...cluster.Proposal) {
	w.after(w.steps.Commit, func() {
		if w.leader != l {
			return
		}
		w.busy = false
		for _, c := range commands {
			w.truth.Index++
			seq := w.truth.Seq
			w.truth, _ = w.truth.Apply(c)
			if w.truth.Seq > seq {
				w.recorded(w.truth.Events[len(w.truth.Events)-1])
			}
		}
		w.touched = true
		for _, name := range w.names {
			if n := w.nodes[name]; n.linked() {
				n.know(w.truth)
			}
		}
		w.moveVote()
		w.decide()
	})
}

// order is a command of an administrator.
func (w *world) order(c cluster.Proposal) {
	if w.leader == nil {
		w.tell("the order is refused: there is no leader", "")
		return
	}
	c.At, c.By = w.wall(), w.leader.name
	w.propose(w.leader, c)
}

// fence switches a node off, as a device that works would.
func (w *world) fence(l *node, run *scheduler.FenceOperation) {
	w.order(cluster.Proposal{Command: cluster.RecordEvent{Node: run.Node}, Reason: run.Why})
	l.after(w.steps.Commit, func() {
		if l.lead.Step(scheduler.FenceRecorded{ID: run.ID, Heartbeat: l.heard[run.Node].Heartbeat}, w.clock()).Fence == nil {
			return
		}
		l.after(fencing, func() {
			w.nodes[run.Node].die()
			l.lead.Step(scheduler.FenceConfirmed{ID: run.ID, Heartbeat: l.heard[run.Node].Heartbeat, Why: "its fence device"},
				w.clock())
			l.lead.Step(scheduler.FenceEnded{ID: run.ID}, w.clock())
			w.decide()
		})
	})
}
