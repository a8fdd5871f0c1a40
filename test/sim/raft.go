package sim

import (
	"math"
	"slices"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/lease"
)

// entry is a Raft log entry. An entry with neither cmd nor voters is the barrier of a new leader.
type entry struct {
	term   uint64
	cmd    *cluster.Proposal
	voters []string // a new set of voters, sorted
}

// disk holds the Raft state that survives a crash.
type disk struct {
	term  uint64
	voted string
	log   []*entry // log[0] is index 1
	// snapshot is the index of the state that a new process begins with.
	snapshot uint64

	full bool // every write fails
	// unsynced is the number of recent entries that a power cut loses with WeakNoDiskSync.
	unsynced int
	votedAt  time.Duration // WeakNoDiskSync also loses a recent vote
}

// crash applies a power cut to the disk. Nothing is lost unless syncing is disabled.
func (d *disk) crash(w *World) {
	if w.opt.Weak != WeakSync {
		return
	}
	if n := max(int(d.snapshot), len(d.log)-d.unsynced); n < len(d.log) {
		d.log = d.log[:n:n]
	}
	d.unsynced = 0
	if w.now-d.votedAt < w.timing.RaftHeartbeat {
		d.voted = ""
	}
}

// tryWrite simulates a disk write and reports whether it succeeded. A failure makes the agent exit.
func (p *proc) write() bool {
	if !p.m.disk.full {
		return true
	}
	if !p.failing {
		p.failing = true
		p.w.log("%s: its disk is full; the agent ends", p.m.name)
		p.w.after(p.w.upTo(time.Millisecond), &p.actor, p.m.endAgent)
	}
	return false
}

type role int

const (
	follower role = iota
	candidate
	leading
)

// ballot is the set of votes in one campaign, with one bit per node. Its address identifies the campaign, so
// that late responses to an earlier one are ignored.
type ballot uint64

func newRaftState(n int) raftState {
	return raftState{match: make([]uint64, n), acked: make([]time.Duration, n)}
}

// raftState is the part of Raft that a crash loses.
type raftState struct {
	role    role
	leader  *machine      // nil if unknown
	contact time.Duration // time of the last message from a leader
	commit  uint64
	applied uint64
	votes   *ballot  // votes in the latest campaign
	match   []uint64 // by node: the highest replicated index
	acked   []time.Duration
	barrier uint64 // index of this term's first entry
	applyAt bool
}

func (p *proc) last() (index, term uint64) {
	log := p.m.disk.log
	if len(log) == 0 {
		return 0, 0
	}
	return uint64(len(log)), log[len(log)-1].term
}

// isQuorum reports whether set, which has one bit per node, contains a majority of the voters.
func (p *proc) quorum(set uint64) bool {
	count := 0
	for _, m := range p.w.nodes {
		if set&(1<<m.i) != 0 && p.m.countsVoteOf(m.name) {
			count++
		}
	}
	return count > len(p.m.voters())/2
}

func (p *proc) follow(term uint64) {
	if term > p.m.disk.term && p.write() {
		p.m.disk.term, p.m.disk.voted = term, ""
		p.raft.leader = nil
	}
	if p.raft.role == leading {
		p.w.log("%s leads no longer (term %d)", p.m.name, term)
		p.lead.leads(0)
	}
	p.raft.role = follower
}

// startElectionTimer starts a campaign unless a leader makes contact within timeout. It then restarts itself
// with a random timeout.
func (p *proc) watchLeader(timeout time.Duration) {
	p.w.timer(p.m.span(timeout), &p.actor, func() {
		h := p.timing.RaftHeartbeat
		next := h + p.w.upTo(h)
		if p.raft.role == leading {
			p.watchLeader(next)
			return
		}
		if quiet := p.w.now - p.raft.contact; quiet < timeout {
			p.watchLeader(max(next-quiet, time.Millisecond))
			return
		}
		p.raft.leader = nil
		p.campaign(true)
		p.watchLeader(p.timing.RaftElection + p.w.upTo(p.timing.RaftElection))
	})
}

// campaign requests votes or pre-votes from all voters. A successful pre-vote starts the real election.
func (p *proc) campaign(pre bool) {
	if p.raft.role == leading {
		return // A leadership transfer arrived late.
	}
	if !p.m.mayLead() {
		return
	}
	w, d := p.w, p.m.disk
	term := d.term + 1
	votes := new(ballot)
	*votes = 1 << p.m.i
	p.raft.role, p.raft.votes = candidate, votes
	if !pre {
		if !p.write() {
			return
		}
		d.term, d.voted = term, p.m.name
		d.unsynced = 0
	}
	count := func() {
		switch {
		case !p.quorum(uint64(*votes)):
		case pre:
			p.campaign(false)
		default:
			p.win()
		}
	}
	count() // A single voter elects itself.
	index, lastTerm := p.last()
	for _, m := range w.nodes {
		if m == p.m || !p.m.countsVoteOf(m.name) {
			continue
		}
		w.send(p.m, m, func(q *proc) {
			ok := q.vote(p.m.name, term, index, lastTerm, pre)
			voterTerm := q.m.disk.term
			w.send(q.m, p.m, func(r *proc) {
				if r != p || p.raft.role != candidate || p.raft.votes != votes {
					return
				}
				if voterTerm > p.m.disk.term {
					p.follow(voterTerm)
					return
				}
				if !ok || !pre && d.term != term || pre && d.term+1 != term {
					return
				}
				*votes |= 1 << q.m.i
				count()
			})
		})
	}
}

func (p *proc) vote(from string, term, index, lastTerm uint64, pre bool) bool {
	if p.failing {
		return false
	}
	if term < p.m.disk.term || pre && term == p.m.disk.term {
		return false
	}
	myIndex, myTerm := p.last()
	current := lastTerm > myTerm || lastTerm == myTerm && index >= myIndex
	current = current && p.m.countsVoteOf(from)
	if pre {
		return current && (p.raft.leader == nil || p.w.now-p.raft.contact > p.timing.RaftHeartbeat) && p.raft.role != leading
	}
	if term > p.m.disk.term {
		p.follow(term)
	}
	if p.failing || !current || p.m.disk.voted != "" && p.m.disk.voted != from || p.raft.role == leading {
		return false
	}
	if !p.write() {
		return false
	}
	p.m.disk.voted, p.raft.contact = from, p.w.now
	p.m.disk.votedAt = p.w.now
	return true
}

func (p *proc) win() {
	w := p.w
	w.Stats.Elected++
	w.log("%s is elected in term %d", p.m.name, p.m.disk.term)
	p.raft.role, p.raft.leader = leading, p.m
	clear(p.raft.match)
	for i := range p.raft.acked {
		p.raft.acked[i] = w.now
	}
	w.checkElected(p)
	p.lead.leads(p.m.disk.term)
	p.leads(p.m.disk.term)
}

// tickLeader sends Raft heartbeats for as long as the node leads the term, and steps down if it loses quorum.
func (p *proc) leads(term uint64) {
	if p.raft.role != leading || p.m.disk.term != term {
		return
	}
	alive := uint64(1) << p.m.i
	for i := range p.w.nodes {
		if p.w.now-p.raft.acked[i] <= p.timing.RaftLease {
			alive |= 1 << i
		}
	}
	if !p.quorum(alive) {
		p.follow(term)
		p.raft.leader = nil
		return
	}
	p.replicate()
	p.w.timer(p.m.span(p.timing.RaftHeartbeat/2), &p.actor, func() { p.leads(term) })
}

// appendCommand appends a command to the leader's log, or a barrier if c is nil. It returns the entry's
// index, or math.MaxUint64 if the write failed.
func (p *proc) append(c *cluster.Proposal) uint64 { return p.appendEntry(&entry{cmd: c}) }

func (p *proc) appendEntry(e *entry) uint64 {
	d := p.m.disk
	if !p.write() {
		return math.MaxUint64
	}
	e.term = d.term
	d.log = append(d.log[:len(d.log):len(d.log)], e)
	d.unsynced++
	p.raft.match[p.m.i] = uint64(len(d.log))
	p.replicate()
	p.advance() // A single voter commits immediately.
	return uint64(len(d.log))
}

// replicate sends the whole log to all other nodes. That is cheap because they share the slice.
func (p *proc) replicate() {
	w, term := p.w, p.m.disk.term
	log := p.m.disk.log[:len(p.m.disk.log):len(p.m.disk.log)]
	commit := p.raft.commit
	for _, m := range w.nodes {
		if m == p.m {
			continue
		}
		w.send(p.m, m, func(q *proc) {
			ok := q.receive(p.m, term, log, commit)
			theirs := q.m.disk.term
			w.send(q.m, p.m, func(r *proc) {
				if r != p || p.raft.role != leading || p.m.disk.term != term {
					return
				}
				if theirs > term {
					p.follow(theirs)
					return
				}
				if ok {
					p.raft.acked[q.m.i] = w.now
					if n := uint64(len(log)); n > p.raft.match[q.m.i] {
						p.raft.match[q.m.i] = n
						p.advance()
					}
				}
			})
		})
	}
}

func (p *proc) receive(from *machine, term uint64, log []*entry, commit uint64) bool {
	d := p.m.disk
	if term < d.term {
		return false
	}
	if term > d.term || p.raft.role != follower {
		p.follow(term)
	}
	if p.failing {
		return false
	}
	p.raft.leader = from
	p.raft.contact = p.w.now
	if n := len(log); n > 0 && (len(d.log) < n || d.log[n-1] != log[n-1]) {
		if !p.write() {
			return false
		}
		d.unsynced = max(0, n-len(d.log))
		d.log = log
	}
	if commit = min(commit, uint64(len(log))); commit > p.raft.commit {
		p.raft.commit = commit
		p.applySoon()
	}
	return true
}

// advanceCommit commits the highest entry that a quorum has stored, provided that it is from the current
// term.
func (p *proc) advance() {
	var all [maxNodes]uint64
	have := all[:0]
	for _, m := range p.w.nodes {
		if p.m.countsVoteOf(m.name) {
			have = append(have, p.raft.match[m.i])
		}
	}
	slices.Sort(have)
	n := have[(len(have)-1)/2]
	if n > p.raft.commit && p.m.disk.log[n-1].term == p.m.disk.term {
		p.raft.commit = n
		p.applySoon()
		p.replicate() // Send the new commit index.
	}
}

// scheduleApply applies the committed entries after a delay, which is usually short.
func (p *proc) applySoon() {
	if p.raft.applyAt {
		return
	}
	p.raft.applyAt = true
	delay := p.w.upTo(500 * time.Microsecond)
	if p.w.chance(p.w.faults.lateApply) {
		delay = p.w.upTo(p.w.timing.Patient)
	}
	p.w.after(delay, &p.actor, func() {
		p.raft.applyAt = false
		upTo := p.raft.commit
		if n := int(upTo - p.raft.applied); n > 1 && p.w.chance(p.w.faults.lateApply) {
			upTo = p.raft.applied + 1 + uint64(p.w.rng.IntN(n-1)) // Expose an intermediate state.
		}
		for p.raft.applied < upTo {
			p.raft.applied++
			p.w.commit(p.raft.applied, p.m.disk.log[p.raft.applied-1], p.m.disk.term)
		}
		p.state = &p.w.truth[p.raft.applied].state
		if p.w.chance(p.w.faults.snapshot) {
			p.m.disk.snapshot = p.raft.applied
		}
		p.applied()
		if p.raft.applied < p.raft.commit {
			p.applySoon()
		}
	})
}

// maxCommands detects a livelock. It is far above the number of commands in a normal run.
const maxCommands = 3000

// commit is called whenever a node applies an entry, with that node's term. The first call for an index
// computes the resulting state, and later calls verify that the nodes agree.
func (w *World) commit(index uint64, e *entry, term uint64) {
	if index < uint64(len(w.truth)) {
		if w.truth[index].entry != e {
			w.broken("the model of Raft is wrong: two entries at index %d", index)
		}
		return
	}
	before := w.truth[index-1].state
	s := before
	s.Index = index
	next, res := s, cluster.Result{}
	if e.cmd != nil {
		next, res = s.Apply(*e.cmd)
		w.checkApply(&s, &next, e.cmd, res)
		if e.cmd.Kind() == cluster.CmdInit { // In production, Raft's configuration entry sets the voters.
			next = next.SetVoters(lease.Voters{Index: index, Names: w.names})
		}
	}
	if e.voters != nil {
		next = next.SetVoters(lease.Voters{Index: index, Names: e.voters})
		if len(e.voters) == 1 {
			w.Stats.OnlyVoters++
		}
	}
	if int(index) > w.maxCommands {
		w.broken("the cluster turns in circles: %d commands", index)
	}
	w.truth = append(w.truth, truth{entry: e, term: term, state: next})
}
