package forecast

import (
	"container/heap"
	"maps"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
	"hacluster/raft/votes"
)

// These are the durations of single steps on a quiet LAN with disks that sync in a few milliseconds.
const (
	latency       = 200 * time.Microsecond // a network message or a query to the operating system
	eventDelay    = 10 * time.Millisecond  // an event of the operating system reaches the agent
	decideDelay   = 5 * time.Millisecond   // the leader wakes up and runs the scheduler
	commitDelay   = 12 * time.Millisecond  // a quorum stores a Raft entry, and the nodes apply it
	releaseDelay  = 8 * time.Millisecond   // a VIP is removed, or a process is killed
	announceDelay = 10 * time.Millisecond  // a VIP is added and announced
)

// fenceDuration is how long a fence device takes to power a node off.
const fenceDuration = 3 * time.Second

// simulation is a cluster in simulated time.
type simulation struct {
	initial   Cluster
	timeline  timeline
	now       time.Duration
	timers    timerQueue
	nodes     map[string]*node
	nodeNames []string // sorted
	committed cluster.State

	witnessRecord votes.WitnessRecord // the content of the witness store, if there is one

	leader        *node // nil while there is no leader
	term          uint64
	electing      bool
	schedulerDue  bool
	committing    bool // the scheduler's latest commands have not been applied yet
	schedulerRuns int  // lets only the latest run's timer fire
	notes         []scheduler.Note
}

// bootTime is the arbitrary value of all boot-time clocks at the start of a simulation.
var bootTime = time.Unix(1_000_000, 0).UTC()

func (sim *simulation) clock() time.Time { return bootTime.Add(sim.now) }
func (sim *simulation) wall() time.Time  { return sim.initial.Wall.Add(sim.now) }

// newSimulation returns a simulation that starts in the state of c. Running agents get a start time well in the past,
// so that they keep their resources and do not behave as if they had just restarted.
func newSimulation(c Cluster) *simulation {
	sim := &simulation{initial: c, nodes: map[string]*node{},
		nodeNames: slices.Sorted(maps.Keys(c.State.Nodes)), committed: withoutMirrors(c.State)}
	if c.State.WitnessStore != nil {
		sim.witnessRecord = initialWitnessRecord(c)
	}
	for _, name := range sim.nodeNames {
		sim.nodes[name] = newNode(sim, name)
	}
	for _, name := range sim.nodeNames {
		if n := sim.nodes[name]; n.up {
			n.startAgent(bootTime.Add(-time.Hour))
		}
	}
	if leader := sim.nodes[c.Leader]; leader != nil && leader.isConnected() {
		sim.makeLeader(leader)
	}
	sim.updateLeadership()
	return sim
}

// timer is a function that is due at a simulated time. Timers with the same time run in the order of seq.
type timer struct {
	at  time.Duration
	seq int
	do  func()
}

// timerQueue implements heap.Interface.
type timerQueue struct {
	all []timer
	seq int
}

func (q *timerQueue) Len() int { return len(q.all) }
func (q *timerQueue) Less(i, j int) bool {
	a, b := &q.all[i], &q.all[j]
	if a.at != b.at {
		return a.at < b.at
	}
	return a.seq < b.seq
}
func (q *timerQueue) Swap(i, j int) { q.all[i], q.all[j] = q.all[j], q.all[i] }
func (q *timerQueue) Push(e any)    { q.all = append(q.all, e.(timer)) }
func (q *timerQueue) Pop() any {
	e := q.all[len(q.all)-1]
	q.all = q.all[:len(q.all)-1]
	return e
}

// after schedules do to run after d of simulated time.
func (sim *simulation) after(d time.Duration, do func()) {
	sim.timers.seq++
	heap.Push(&sim.timers, timer{at: sim.now + max(0, d), seq: sim.timers.seq, do: do})
}

// runUntil advances the simulated time and runs all timers that become due.
func (sim *simulation) runUntil(until time.Duration) {
	for sim.timers.Len() > 0 && sim.timers.all[0].at <= until {
		e := heap.Pop(&sim.timers).(timer)
		sim.now = e.at
		e.do()
		sim.trackDowntime()
	}
	sim.now = max(sim.now, until)
}

// hasQuorum reports whether more than half of the voters are connected. A member that casts the witness vote is a
// quorum by itself.
func (sim *simulation) hasQuorum() bool {
	if sim.witnessVoteCaster() != nil {
		return true
	}
	connected := 0
	for _, name := range sim.committed.Voters.Names {
		if n := sim.nodes[name]; n != nil && n.isConnected() {
			connected++
		}
	}
	return connected > len(sim.committed.Voters.Names)/2
}

// isInQuorum reports whether a node belongs to the quorum.
func (sim *simulation) isInQuorum(n *node) bool {
	if caster := sim.witnessVoteCaster(); caster != nil {
		return n == caster || n.isConnected() && caster.isConnected()
	}
	return n.isConnected() && sim.hasQuorum()
}

// updateLeadership models Raft's reaction to a node that has left or returned: the leader steps down if it
// has lost quorum, and an election starts if one can succeed.
func (sim *simulation) updateLeadership() {
	if leader := sim.leader; leader != nil && !sim.isInQuorum(leader) {
		sim.leader = nil
		sim.committing = false
		sim.notes = nil
		leader.after(sim.initial.Timing.RaftLease, func() { leader.agent.scheduler.Step(scheduler.Leading{}, sim.clock()) })
	}
	if sim.leader != nil || sim.electing || !sim.hasQuorum() {
		return
	}
	sim.electing = true
	delay := sim.initial.Timing.Election() / 2
	if sim.witnessVoteCaster() != nil {
		delay = commitDelay // The member is a candidate already, and waits only for the witness vote.
	}
	sim.after(delay, func() {
		sim.electing = false
		if sim.leader == nil && sim.hasQuorum() {
			sim.makeLeader(sim.pickLeader())
		}
	})
}

// pickLeader returns a node that can lead, or nil. It prefers a node that owns no group, because a real
// cluster soon transfers leadership to such a node.
func (sim *simulation) pickLeader() (best *node) {
	for _, name := range sim.nodeNames {
		n := sim.nodes[name]
		if !sim.isInQuorum(n) || sim.committed.Nodes[name].Role == cluster.RoleWitness ||
			!slices.Contains(sim.committed.Voters.Names, name) {
			continue
		}
		if best == nil || (sim.committed.OwnsAnyGroup(best.name) && !sim.committed.OwnsAnyGroup(name)) {
			best = n
		}
	}
	return best
}

// makeLeader starts a new term with n as the leader. It does nothing if n is nil.
func (sim *simulation) makeLeader(n *node) {
	if n == nil {
		return
	}
	sim.term++
	sim.leader = n
	sim.committing = false
	sim.schedulerDue = false
	term := sim.term
	n.agent.scheduler.Step(scheduler.Leading{Term: term}, sim.clock())
	n.after(commitDelay, func() {
		n.applyState(sim.committed)
		n.agent.scheduler.Step(scheduler.CaughtUp{Term: term}, sim.clock())
		sim.wakeScheduler()
	})
}

// wakeScheduler schedules a run of the leader's scheduler, unless one is already due.
func (sim *simulation) wakeScheduler() {
	leader := sim.leader
	if leader == nil || sim.schedulerDue {
		return
	}
	sim.schedulerDue = true
	sim.after(decideDelay, func() {
		if sim.leader == leader {
			sim.schedulerDue = false
			sim.runScheduler(leader)
		}
	})
}

// runScheduler runs the scheduler once and proposes its commands.
func (sim *simulation) runScheduler(leader *node) {
	if sim.committing || leader.agent.scheduler.Since().IsZero() {
		return
	}
	now := sim.clock()
	out := leader.agent.scheduler.Step(scheduler.Evaluate{State: sim.committed, Observations: leader.schedulerInput()}, now)
	sim.notes = out.Notes
	if out.Record != nil {
		sim.fence(leader, out.Record)
	}
	if len(out.Commands) > 0 {
		sim.committing = true
		sim.propose(leader, out.Commands...)
		return
	}
	sim.schedulerRuns++
	generation := sim.schedulerRuns
	if !out.Wake.IsZero() {
		leader.after(max(time.Millisecond, out.Wake.Sub(now)), func() {
			if sim.schedulerRuns == generation {
				sim.wakeScheduler()
			}
		})
	}
}

// propose commits and replicates commands after the typical delay, unless the leader has changed by then.
func (sim *simulation) propose(leader *node, commands ...cluster.Proposal) {
	sim.after(commitDelay, func() {
		if sim.leader != leader {
			return
		}
		sim.committing = false
		for _, c := range commands {
			sim.committed.Index++
			seq := sim.committed.Seq
			sim.committed, _ = sim.committed.Apply(c)
			if sim.committed.Seq > seq {
				sim.addEvent(sim.committed.Events[len(sim.committed.Events)-1])
			}
		}
		sim.timeline.dirty = true
		sim.replicate()
		sim.moveVote()
		sim.wakeScheduler()
	})
}

// replicate delivers the committed state to all nodes that the leader reaches.
func (sim *simulation) replicate() {
	for _, name := range sim.nodeNames {
		if n := sim.nodes[name]; sim.isInQuorum(n) {
			n.applyState(sim.committed)
		}
	}
}

// submit sends a command to the current leader.
func (sim *simulation) submit(c cluster.Proposal) {
	if sim.leader == nil {
		sim.addStep(catalog.New(catalog.ForecastNoLeader), catalog.Message{})
		return
	}
	c.At = sim.wall()
	c.By = sim.leader.name
	sim.propose(sim.leader, c)
}

// fence models a successful fence operation: it is recorded first, and then the node is powered off.
func (sim *simulation) fence(leader *node, run *scheduler.FenceOperation) {
	sim.submit(cluster.Proposal{Command: cluster.RecordFence{Node: run.Node, Stage: cluster.FenceStarted}, Reason: run.Why})
	leader.after(commitDelay, func() {
		latest := leader.agent.heartbeats[run.Node].received
		out := leader.agent.scheduler.Step(scheduler.FenceRecorded{ID: run.ID, Heartbeat: latest}, sim.clock())
		if out.Fence == nil {
			return
		}
		leader.after(fenceDuration, func() {
			sim.nodes[run.Node].powerOff()
			latest := leader.agent.heartbeats[run.Node].received
			leader.agent.scheduler.Step(scheduler.FenceConfirmed{ID: run.ID, Heartbeat: latest,
				Why: "confirmed by the fence device"},
				sim.clock())
			leader.agent.scheduler.Step(scheduler.FenceEnded{ID: run.ID}, sim.clock())
			sim.wakeScheduler()
		})
	})
}
