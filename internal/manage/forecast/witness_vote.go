package forecast

import (
	"slices"
	"strconv"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/lease"
	"hacluster/raft/votes"
)

// storeRoundTrip is the duration of a request to a witness store.
const storeRoundTrip = 50 * time.Millisecond

// initialWitnessRecord returns the record in the witness store of c, which names the holder that its members report.
func initialWitnessRecord(c Cluster) votes.WitnessRecord {
	record := votes.NewWitnessRecord(c.State, *c.State.WitnessStore)
	newest := time.Duration(-1)
	for _, member := range c.State.Members() {
		view, known := c.Nodes[member]
		if known && view.LastSeen >= 0 && (newest < 0 || view.LastSeen < newest) {
			newest = view.LastSeen
			record.Holder = c.State.Nodes[view.Report.Witness.Holder].ID
		}
	}
	return record
}

// startWitnessVote starts the loop that acquires and releases the vote of the witness store, if there is a store.
func (n *node) startWitnessVote() {
	store := n.sim.committed.WitnessStore
	if store == nil {
		return
	}
	n.agent.witnessVote = votes.NewWitnessVote(n.name, *store, n.sim.clock())
	var tick func()
	tick = func() {
		n.stepWitnessVote()
		n.after(n.sim.initial.Timing.Heartbeat, tick)
	}
	// The first step waits for the first heartbeats, because the other member's promise looks expired until then.
	n.after(n.sim.initial.Timing.Heartbeat, tick)
}

// stepWitnessVote runs one step, and sends the resulting request to the store.
func (n *node) stepWitnessVote() {
	sim, vote := n.sim, n.agent.witnessVote
	if sim.leader != nil && n.isConnected() {
		n.agent.leaderSeenAt = sim.clock()
	}
	in := n.witnessInput()
	request := vote.Step(in, sim.clock())
	n.castWitnessVote()
	if report := vote.Report(in); report != n.agent.witnessReport {
		n.agent.witnessReport = report
		n.wakeReconciler()
	}
	if request == nil {
		return
	}
	n.after(storeRoundTrip, func() {
		response := n.sendToStore(*request)
		vote.HandleResponse(response, sim.clock())
		if response.Failure == "" {
			n.stepLease(lease.WitnessStoreResponded{Voter: sim.committed.WitnessStore.Voter()})
		}
		n.castWitnessVote()
		n.stepWitnessVote()
	})
}

func (n *node) witnessInput() votes.WitnessInput {
	st, machine := n.agent.state, n.agent.lease
	other := st.OtherMember(n.name)
	latest := n.agent.heartbeats[other]
	return votes.WitnessInput{
		State: st, Voters: st.Voters.Names, LastIndex: st.Index, Applied: st.Index,
		Timing: n.sim.initial.Timing, LongestPromise: machine.LongestPromise(),
		LeaderlessFor: n.sim.clock().Sub(n.agent.leaderSeenAt),
		Peer: votes.WitnessPeer{
			LastHeartbeat: latest.received.At, RespondingSince: latest.respondingSince,
			LastAnswer: machine.LastAnswer(other), Expired: slices.Contains(machine.Expired(), other),
			Applied: latest.applied, Report: latest.received.Report,
		},
	}
}

// sendToStore reads the record, or compares and swaps it. The generation serves as the version.
func (n *node) sendToStore(request votes.WitnessRequest) votes.WitnessResponse {
	sim := n.sim
	if !n.reachesStore() {
		return votes.WitnessResponse{Failure: "the store is unreachable"}
	}
	version := func() string { return strconv.FormatUint(sim.witnessRecord.Generation, 10) }
	if request.Write == nil {
		return votes.WitnessResponse{Record: sim.witnessRecord, Version: version()}
	}
	if request.Version != version() {
		return votes.WitnessResponse{Conflict: true}
	}
	switch request.Write.Holder {
	case sim.witnessRecord.Holder:
	case "":
		sim.addStep(catalog.New(catalog.ForecastWitnessVoteReleased, "node", n.name), catalog.Message{})
	default:
		sim.addStep(catalog.New(catalog.ForecastWitnessVoteAcquired, "node", n.name), catalog.Message{})
	}
	sim.witnessRecord = *request.Write
	return votes.WitnessResponse{Version: version()}
}

// reachesStore reports whether the node's requests to the witness store succeed. A store that the real node cannot use
// stays unusable during the forecast.
func (n *node) reachesStore() bool { return n.isConnected() && !n.storeUnusable }

// castWitnessVote passes a change of the witness vote on to the lease and to Raft.
func (n *node) castWitnessVote() {
	if voter := n.agent.witnessVote.Voter(); voter != n.agent.witnessVoter {
		n.agent.witnessVoter = voter
		n.stepLease(n.agent.witnessVote.LeaseEvent())
		n.sim.updateLeadership()
	}
}

// witnessVoteCaster returns the running member that answers for the witness store's voter, or nil.
func (sim *simulation) witnessVoteCaster() *node {
	for _, name := range sim.nodeNames {
		n := sim.nodes[name]
		if n.up && n.agent.witnessVoter != "" && n.agent.witnessVoter == sim.committed.Voters.WitnessStore() {
			return n
		}
	}
	return nil
}

// witnessVoteNotes explains why a member that is up cannot get quorum from the witness store.
func (sim *simulation) witnessVoteNotes() (notes []catalog.Message) {
	st := sim.committed
	if st.WitnessStore == nil || sim.leader != nil && sim.leader.isConnected() {
		return nil
	}
	for _, name := range st.Members() {
		n, other := sim.nodes[name], st.OtherMember(name)
		switch {
		case !n.isConnected() || other == "":
		case !n.reachesStore():
			notes = append(notes, catalog.New(catalog.QuorumWitnessStoreMissing, "node", name, "other", other))
		case sim.witnessRecord.Holder == st.Nodes[other].ID:
			notes = append(notes, catalog.New(catalog.QuorumWitnessVoteHeld, "node", name, "other", other))
		}
	}
	return notes
}
