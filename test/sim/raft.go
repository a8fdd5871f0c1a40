package sim

import (
	"math"
	"slices"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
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
	if w.opt.Weak != WeakNoDiskSync {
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

// tryWrite simulates a disk write and reports whether it succeeded. After a failure, the node takes no part in Raft
// until a retry finds that the disk works.
func (p *agentProcess) tryWrite() bool {
	if p.machine.disk.full && !p.storeFailed {
		p.storeFailed = true
		p.world.log("%s: its disk is full; it stalls", p.machine.name)
		p.world.after(p.world.upTo(time.Millisecond), &p.actor, p.retryWrite)
	}
	return !p.storeFailed
}

// retryWrite keeps a node from leading until its disk works.
func (p *agentProcess) retryWrite() {
	p.becomeFollower(p.machine.disk.term)
	p.storeFailed = p.machine.disk.full
	if p.storeFailed {
		p.world.after(diskRetryInterval, &p.actor, p.retryWrite)
	}
}

// diskRetryInterval has the same value in package raft.
const diskRetryInterval = 2 * time.Second

type role int

const (
	follower role = iota
	candidate
	leading
)

// ballot is the set of votes in one campaign, with one bit per node. Its address identifies the campaign, so
// that late responses to an earlier one are ignored.
type ballot uint64

// newRaftState returns the state for a cluster of n nodes. The tables have one more place, for a witness store.
func newRaftState(n int) raftState {
	return raftState{match: make([]uint64, n+1), acked: make([]time.Duration, n+1)}
}

// raftState is the part of Raft that a crash loses.
type raftState struct {
	role           role
	leader         *machine      // nil if unknown
	lastContact    time.Duration // time of the last message from a leader
	commit         uint64
	hasCommitIndex bool // a leader, which may be this process, has set the commit index
	applied        uint64
	votes          *ballot         // votes in the latest campaign
	match          []uint64        // by node: the highest replicated index
	acked          []time.Duration // by node: time of the last acknowledgment
	barrier        uint64          // index of this term's first entry
	applyScheduled bool
}

func (p *agentProcess) lastLogEntry() (index, term uint64) {
	log := p.machine.disk.log
	if len(log) == 0 {
		return 0, 0
	}
	return uint64(len(log)), log[len(log)-1].term
}

// isQuorum reports whether set, which has one bit per node, contains a majority of the voters.
func (p *agentProcess) isQuorum(set uint64) bool {
	count := 0
	for _, m := range p.world.nodes {
		if set&(1<<m.index) != 0 && p.machine.countsVoteOf(m.name) {
			count++
		}
	}
	if set&(1<<p.world.storeIndex()) != 0 && p.machine.hasStoreVoter() {
		count++
	}
	return count > len(p.machine.voters())/2
}

func (p *agentProcess) becomeFollower(term uint64) {
	if term > p.machine.disk.term && p.tryWrite() {
		p.machine.disk.term = term
		p.machine.disk.voted = ""
		p.raft.leader = nil
	}
	if p.raft.role == leading {
		p.world.log("%s steps down (term %d)", p.machine.name, term)
		p.controller.setTerm(0)
	}
	p.raft.role = follower
}

// startElectionTimer starts a campaign unless a leader makes contact within timeout. It then restarts itself
// with a random timeout.
func (p *agentProcess) startElectionTimer(timeout time.Duration) {
	p.world.afterAwake(p.machine.simDuration(timeout), &p.actor, func() {
		h := p.timing.RaftHeartbeat
		next := h + p.world.upTo(h)
		if p.raft.role == leading {
			p.startElectionTimer(next)
			return
		}
		if quiet := p.world.now - p.raft.lastContact; quiet < timeout {
			p.startElectionTimer(max(next-quiet, time.Millisecond))
			return
		}
		p.raft.leader = nil
		p.campaign(true)
		p.startElectionTimer(p.timing.RaftElection + p.world.upTo(p.timing.RaftElection))
	})
}

// campaign requests votes or pre-votes from all voters. A successful pre-vote starts the real election.
func (p *agentProcess) campaign(preVote bool) {
	if p.raft.role == leading {
		return // A leadership transfer arrived late.
	}
	if !p.machine.mayLead() || p.isGuarded {
		return
	}
	w, d := p.world, p.machine.disk
	term := d.term + 1
	votes := new(ballot)
	*votes = 1 << p.machine.index
	if p.votesTwice() {
		*votes |= 1 << w.storeIndex()
	}
	p.raft.role = candidate
	p.raft.votes = votes
	if !preVote {
		if !p.tryWrite() {
			return
		}
		d.term = term
		d.voted = p.machine.name
		d.unsynced = 0
	}
	count := func() {
		switch {
		case !p.isQuorum(uint64(*votes)):
		case preVote:
			p.campaign(false)
		default:
			p.becomeLeader()
		}
	}
	count() // A single voter elects itself.
	index, lastTerm := p.lastLogEntry()
	for _, m := range w.nodes {
		if m == p.machine || !p.machine.countsVoteOf(m.name) {
			continue
		}
		w.send(p.machine, m, func(peer *agentProcess) {
			ok := peer.handleVoteRequest(p.machine.name, term, index, lastTerm, preVote)
			voterTerm := peer.machine.disk.term
			w.send(peer.machine, p.machine, func(r *agentProcess) {
				if r != p || p.raft.role != candidate || p.raft.votes != votes {
					return
				}
				if voterTerm > p.machine.disk.term {
					p.becomeFollower(voterTerm)
					return
				}
				campaignTerm := d.term
				if preVote {
					campaignTerm++
				}
				if !ok || campaignTerm != term {
					return
				}
				*votes |= 1 << peer.machine.index
				count()
			})
		})
	}
}

// handleVoteRequest reports whether the node grants its vote to a candidate whose log ends at index and lastTerm.
func (p *agentProcess) handleVoteRequest(from string, term, index, lastTerm uint64, preVote bool) bool {
	if p.storeFailed {
		return false
	}
	if term < p.machine.disk.term || preVote && term == p.machine.disk.term {
		return false
	}
	myIndex, myTerm := p.lastLogEntry()
	upToDate := lastTerm > myTerm || lastTerm == myTerm && index >= myIndex
	eligible := upToDate && p.machine.countsVoteOf(from) // hashicorp/raft also rejects non-voters.
	if preVote {
		hasLiveLeader := p.raft.leader != nil && p.world.now-p.raft.lastContact <= p.timing.RaftHeartbeat
		return eligible && !hasLiveLeader && p.raft.role != leading
	}
	if term > p.machine.disk.term {
		p.becomeFollower(term)
	}
	if p.storeFailed || p.raft.role == leading {
		return false
	}
	votedForOther := p.machine.disk.voted != "" && p.machine.disk.voted != from
	if !eligible || votedForOther {
		return false
	}
	if !p.tryWrite() {
		return false
	}
	p.machine.disk.voted = from
	p.raft.lastContact = p.world.now
	p.machine.disk.votedAt = p.world.now
	return true
}

func (p *agentProcess) becomeLeader() {
	w := p.world
	w.Stats.Elections++
	w.log("%s is elected in term %d", p.machine.name, p.machine.disk.term)
	p.raft.role = leading
	p.raft.leader = p.machine
	clear(p.raft.match)
	for i := range p.raft.acked {
		p.raft.acked[i] = w.now
	}
	w.checkElected(p)
	p.controller.setTerm(p.machine.disk.term)
	p.tickLeader(p.machine.disk.term)
}

// tickLeader sends Raft heartbeats for as long as the node leads the term, and steps down if it loses quorum.
func (p *agentProcess) tickLeader(term uint64) {
	if p.raft.role != leading || p.machine.disk.term != term {
		return
	}
	alive := uint64(1) << p.machine.index
	for i := range p.raft.acked {
		if p.world.now-p.raft.acked[i] <= p.timing.RaftLease {
			alive |= 1 << i
		}
	}
	if !p.isQuorum(alive) {
		p.becomeFollower(term)
		p.raft.leader = nil
		return
	}
	p.replicate()
	p.world.afterAwake(p.machine.simDuration(p.timing.RaftHeartbeat/2), &p.actor, func() { p.tickLeader(term) })
}

// appendCommand appends a command to the leader's log, or a barrier if c is nil. It returns the entry's
// index, or math.MaxUint64 if the write failed.
func (p *agentProcess) appendCommand(c *cluster.Proposal) uint64 {
	return p.appendEntry(&entry{cmd: c})
}

func (p *agentProcess) appendEntry(e *entry) uint64 {
	d := p.machine.disk
	if !p.tryWrite() {
		return math.MaxUint64
	}
	e.term = d.term
	d.log = append(d.log[:len(d.log):len(d.log)], e)
	d.unsynced++
	p.raft.match[p.machine.index] = uint64(len(d.log))
	p.replicate()
	p.advanceCommit() // A single voter commits immediately.
	return uint64(len(d.log))
}

// replicate sends the whole log to all other nodes. That is cheap because they share the slice.
func (p *agentProcess) replicate() {
	w, term := p.world, p.machine.disk.term
	log := p.machine.disk.log[:len(p.machine.disk.log):len(p.machine.disk.log)]
	commit := p.raft.commit
	p.replicateToWitnessStore()
	for _, m := range w.nodes {
		if m == p.machine {
			continue
		}
		w.send(p.machine, m, func(peer *agentProcess) {
			ok := peer.handleAppend(p.machine, term, log, commit)
			theirs := peer.machine.disk.term
			w.send(peer.machine, p.machine, func(r *agentProcess) {
				if r != p || p.raft.role != leading || p.machine.disk.term != term {
					return
				}
				if theirs > term {
					p.becomeFollower(theirs)
					return
				}
				if ok {
					p.raft.acked[peer.machine.index] = w.now
					if n := uint64(len(log)); n > p.raft.match[peer.machine.index] {
						p.raft.match[peer.machine.index] = n
						p.advanceCommit()
					}
				}
			})
		})
	}
}

// handleAppend adopts a leader's log and commit index, and reports whether it succeeded.
func (p *agentProcess) handleAppend(from *machine, term uint64, log []*entry, commit uint64) bool {
	d := p.machine.disk
	if term < d.term {
		return false
	}
	if term > d.term || p.raft.role != follower {
		p.becomeFollower(term)
	}
	if p.storeFailed {
		return false
	}
	p.raft.leader = from
	p.raft.lastContact = p.world.now
	if n := len(log); n > 0 && (len(d.log) < n || d.log[n-1] != log[n-1]) {
		if !p.tryWrite() {
			return false
		}
		d.unsynced = max(0, n-len(d.log))
		d.log = log
	}
	commit = min(commit, uint64(len(log)))
	p.raft.hasCommitIndex = true
	if commit > p.raft.commit {
		p.raft.commit = commit
		p.scheduleApply()
	}
	return true
}

// advanceCommit commits the highest entry that a quorum has stored, provided that it is from the current
// term.
func (p *agentProcess) advanceCommit() {
	var all [maxNodes]uint64
	have := all[:0]
	for _, m := range p.world.nodes {
		if p.machine.countsVoteOf(m.name) {
			have = append(have, p.raft.match[m.index])
		}
	}
	if p.machine.hasStoreVoter() {
		have = append(have, p.raft.match[p.world.storeIndex()])
	}
	slices.Sort(have)
	n := have[(len(have)-1)/2]
	if n > p.raft.commit && p.machine.disk.log[n-1].term == p.machine.disk.term {
		p.raft.commit, p.raft.hasCommitIndex = n, true
		p.scheduleApply()
		p.replicate() // Send the new commit index.
	}
}

// scheduleApply applies the committed entries after a delay, which is usually short.
func (p *agentProcess) scheduleApply() {
	if p.raft.applyScheduled {
		return
	}
	p.raft.applyScheduled = true
	delay := p.world.upTo(500 * time.Microsecond)
	if p.world.chance(p.world.rates.lateApply) {
		delay = p.world.upTo(p.world.timing.ExtendedLease)
	}
	p.world.after(delay, &p.actor, func() {
		p.raft.applyScheduled = false
		upTo := p.raft.commit
		if n := int(upTo - p.raft.applied); n > 1 && p.world.chance(p.world.rates.lateApply) {
			upTo = p.raft.applied + 1 + uint64(p.world.rng.IntN(n-1)) // Expose an intermediate state.
		}
		for p.raft.applied < upTo {
			p.raft.applied++
			p.world.commit(p.raft.applied, p.machine.disk.log[p.raft.applied-1], p.machine.disk.term)
		}
		p.state = &p.world.committed[p.raft.applied].state
		if p.world.chance(p.world.rates.snapshot) {
			p.machine.disk.snapshot = p.raft.applied
		}
		p.onApplied()
		if p.raft.applied < p.raft.commit {
			p.scheduleApply()
		}
	})
}

// maxCommands detects a livelock. It is far above the number of commands in a normal run.
const maxCommands = 3000

// commit is called whenever a node applies an entry, with that node's term. The first call for an index
// computes the resulting state, and later calls verify that the nodes agree.
func (w *World) commit(index uint64, e *entry, term uint64) {
	if index < uint64(len(w.committed)) {
		if w.committed[index].entry != e {
			w.violate("bug in the Raft model: two different entries at index %d", index)
		}
		return
	}
	before := w.committed[index-1].state
	s := before
	s.Index = index
	next, res := s, cluster.Result{}
	if e.cmd != nil {
		next, res = s.Apply(*e.cmd)
		w.checkApply(&s, &next, e.cmd, res)
		if w.opt.CompareBlanked {
			w.checkBlankedCommand(s, next, *e.cmd)
		}
		if update, ok := e.cmd.Command.(cluster.UpdateIncidents); ok && res.Applied {
			w.checkIncidentLog(&s, &next, update)
		}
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
		w.violate("livelock: %d commands", index)
	}
	w.committed = append(w.committed, committedEntry{entry: e, term: term, state: next})
}
