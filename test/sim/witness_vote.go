package sim

import (
	"math"
	"slices"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/raft/votes"
)

// votes.WitnessVote makes all decisions about the witness vote. The code below gathers its input and carries out its
// results, as packages agent and raft do in production.

const maxWitnessStepInterval = 100 * time.Millisecond // as in package agent

// witnessState is what an agent process keeps for the witness store.
type witnessState struct {
	storeID         string
	vote            *votes.WitnessVote // nil if the cluster has no store
	voter           string             // the voter for which this process answers, or ""
	leaderlessSince time.Time          // zero while a leader is known
}

// witnessLease is the latest lease that a member has granted to itself with a witness vote.
type witnessLease struct {
	voter string
	until time.Duration
}

func (p *agentProcess) stepWitnessRepeatedly() {
	p.stepWitness()
	p.world.afterAwake(p.machine.simDuration(min(p.timing.Heartbeat, maxWitnessStepInterval)), &p.actor, p.stepWitnessRepeatedly)
}

// stepWitness runs one step of the witness vote, and sends the resulting request to the store.
func (p *agentProcess) stepWitness() {
	now := p.machine.clock()
	switch {
	case p.raft.leader != nil:
		p.witness.leaderlessSince = time.Time{}
	case p.witness.leaderlessSince.IsZero():
		p.witness.leaderlessSince = now
	}
	in := p.witnessInput()
	p.followWitnessStore(in.State.WitnessStore)
	vote := p.witness.vote
	if vote == nil {
		return
	}
	request := vote.Step(in, now)
	p.castWitnessVote(vote.LeaseEvent())
	if vote.Report(in) != p.report.Witness {
		p.wakeReconciler()
	}
	if request == nil {
		return
	}
	isRelease := request.Write != nil && request.Write.Holder == "" && p.report.Witness.Holder == p.machine.name
	if isRelease {
		p.world.maybeDisturbRelease()
	}
	p.sendToStore(p.witness.storeID, *request, func(r votes.WitnessResponse) {
		if p.witness.vote != vote {
			return
		}
		vote.HandleResponse(r, p.machine.clock())
		if r.Failure == "" {
			p.stepLease(lease.WitnessStoreResponded{Voter: lease.WitnessStoreVoter(p.witness.storeID)})
		}
		p.stepWitness()
	})
}

// followWitnessStore starts with a new votes.WitnessVote when the store was set, replaced or removed.
func (p *agentProcess) followWitnessStore(store *cluster.WitnessStore) {
	id := ""
	if store != nil {
		id = store.ID
	}
	if id == p.witness.storeID {
		return
	}
	if applied := p.state.WitnessStore; p.caughtUp && (applied == nil || applied.ID != p.witness.storeID) {
		p.deleteWitnessRecord(p.witness.storeID)
	}
	p.witness.storeID, p.witness.vote = id, nil
	if store != nil {
		p.witness.vote = votes.NewWitnessVote(p.machine.name, *store, p.machine.clock())
	}
	p.castWitnessVote(lease.WitnessVoteChanged{})
	p.wakeReconciler()
}

func (p *agentProcess) witnessInput() votes.WitnessInput {
	w, now := p.world, p.machine.clock()
	other := w.nodes[1-p.machine.index]
	in := votes.WitnessInput{
		State:          p.storedState(),
		Voters:         p.machine.voters(),
		LastIndex:      uint64(len(p.machine.disk.log)),
		Applied:        p.state.Index,
		Timing:         p.timing,
		LongestPromise: p.lease.LongestPromise(),
		Leaving:        p.leaving,
		Yielding:       p.abandoned || p.lease.IsYielding(now),
		DiskFailing:    p.storeFailed,
		ClientLinkDown: p.machine.unplugged,
		Peer: votes.WitnessPeer{
			LastAnswer: p.lease.LastAnswer(other.name),
			Expired:    slices.Contains(p.lease.Expired(), other.name),
		},
	}
	if !p.witness.leaderlessSince.IsZero() {
		in.LeaderlessFor = max(1, now.Sub(p.witness.leaderlessSince))
	}
	if h := p.heartbeats[other.index]; h.msg != nil {
		in.Peer.LastHeartbeat, in.Peer.RespondingSince = h.at, h.since
		in.Peer.Applied, in.Peer.Report = h.msg.Applied, *h.msg.report
	}
	if w.opt.Weak == WeakReleaseWithoutWaiting {
		in.Peer.Applied, in.LongestPromise = math.MaxUint64, 0
	}
	return in
}

// storedState returns the applied state or, until the process has caught up, the state at the end of its stored log.
func (p *agentProcess) storedState() cluster.State {
	if p.caughtUp {
		return *p.state
	}
	log, committed := p.machine.disk.log, p.world.committed
	n := min(len(log), len(committed)-1)
	for log[n-1] != committed[n].entry {
		n--
	}
	st := committed[n].state
	for _, e := range log[n:] {
		st.Index++
		switch {
		case e.cmd != nil:
			st, _ = st.Apply(*e.cmd)
		case e.voters != nil:
			st = st.SetVoters(lease.Voters{Index: st.Index, Names: e.voters})
		}
	}
	return st
}

// castWitnessVote makes Raft and the lease answer for a voter, or stop answering.
func (p *agentProcess) castWitnessVote(change lease.WitnessVoteChanged) {
	voter := change.Voter
	if voter == p.witness.voter {
		return
	}
	p.witness.voter = voter
	p.world.log("%s casts the witness vote: %t", p.machine.name, voter != "")
	if voter != "" {
		p.world.checkWitnessVoteMoved(p)
	}
	p.stepLease(change)
	switch {
	case !p.votesTwice():
	case p.raft.role == leading:
		p.replicateToWitnessStore()
	case p.raft.role == candidate: // The real transport delays the store's pre-vote until this moment.
		p.campaign(true)
	}
}

// votesTwice reports whether this process answers for a voter of its latest Raft configuration.
func (p *agentProcess) votesTwice() bool {
	return p.witness.voter != "" && p.machine.countsVoteOf(p.witness.voter)
}

// storeIndex is the position of the witness store's voter in ballots and in the leader's tables.
func (w *World) storeIndex() int { return len(w.nodes) }

// hasStoreVoter reports whether a witness store is a voter according to the log of this machine.
func (m *machine) hasStoreVoter() bool { return slices.ContainsFunc(m.voters(), lease.IsWitnessStore) }

// replicateToWitnessStore acknowledges the leader's log for the witness store. The acknowledgment is processed later,
// when the leader may have stopped casting the vote.
func (p *agentProcess) replicateToWitnessStore() {
	if !p.votesTwice() {
		return
	}
	w, term, length := p.world, p.machine.disk.term, uint64(len(p.machine.disk.log))
	voter := p.witness.voter
	w.send(p.machine, p.machine, func(*agentProcess) {
		if p.raft.role != leading || p.machine.disk.term != term || !p.machine.countsVoteOf(voter) {
			return
		}
		p.raft.acked[w.storeIndex()] = w.now
		if length > p.raft.match[w.storeIndex()] {
			p.raft.match[w.storeIndex()] = length
			p.advanceCommit()
		}
	})
}

// addWitnessReport adds the use of the store to the node's report.
func (p *agentProcess) addWitnessReport(r *cluster.Report) {
	r.ID = p.machine.name
	if p.witness.vote != nil {
		in := p.witnessInput()
		r.Witness = p.witness.vote.Report(in)
		r.Conditions = slices.Concat(r.Conditions, p.witness.vote.Conditions(in))
	}
}

// recordWitnessLease notes the lease that a heartbeat has obtained with the witness vote.
func (p *agentProcess) recordWitnessLease(h lease.Heartbeat) {
	if p.witness.voter == "" || p.state.Voters.WitnessStore() != p.witness.voter {
		return
	}
	m := p.machine
	until := p.world.now + m.simDuration(min(h.Bound, p.lease.Until().Sub(m.clock()), p.timing.Longest))
	m.witnessLease = witnessLease{p.witness.voter, max(until, m.witnessLease.until)}
}

// checkWitnessVoteMoved runs when a process starts to cast a witness vote. The proofs of Raft and of the lease need a
// voter that is in one place and forgets nothing. Checking that directly finds a bug long before it causes a split brain.
func (w *World) checkWitnessVoteMoved(p *agentProcess) {
	voter, other := p.witness.voter, w.nodes[1-p.machine.index]
	switch {
	case other.agent != nil && other.agent.witness.voter == voter:
		w.violate("S1: %s and %s both cast the witness vote", p.machine.name, other.name)
	case other.witnessLease.voter == voter && other.witnessLease.until > w.now:
		w.violate("S1: %s casts the witness vote while it still gives %s a lease", p.machine.name, other.name)
	case p.votesTwice() && !w.hasLastCommittedEntry(p.machine):
		w.violate("S4: %s casts the witness vote without the committed entry %d", p.machine.name, len(w.committed)-1)
	}
}
