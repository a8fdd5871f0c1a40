package sim

import (
	"strconv"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/raft/votes"
)

// witnessStore is a file share or object store with compare-and-swap, and the network paths to it. It holds one record
// for each set-up.
type witnessStore struct {
	records map[string]*storedRecord // by cluster.WitnessStore.ID
	setUps  int

	unreachable  [2]bool       // by member
	maxDelay     time.Duration // upper bound of a random delay for each request and each response
	responseLoss float64       // probability that a request takes effect, but its response is lost
	lateWrites   float64       // probability that a write takes effect only after its sender has stopped waiting
}

type storedRecord struct {
	value   votes.WitnessRecord
	version int
}

// storeLatency is the longest one-way delay of a healthy store.
const storeLatency = 50 * time.Millisecond

var witnessStoreFaults = []fault{
	{"witness store slow", func(w *World) bool {
		w.store.maxDelay = w.upTo(w.timing.WitnessTimeout())
		w.log("the witness store delays each message by up to %s", w.store.maxDelay)
		w.after(w.drawStoreFaultDuration(), nil, func() { w.store.maxDelay = 0 })
		return true
	}},
	{"witness store unreachable", func(w *World) bool {
		w.cutStoreFor(w.drawStoreFaultDuration(), w.nodes...)
		return true
	}},
	{"witness store unreachable from one member", func(w *World) bool {
		w.cutStoreFor(w.drawStoreFaultDuration(), w.randomNode())
		return true
	}},
	{"witness store loses responses", func(w *World) bool {
		w.store.responseLoss = w.rng.Float64()
		w.log("the witness store loses responses")
		w.after(w.drawStoreFaultDuration(), nil, func() { w.store.responseLoss = 0 })
		return true
	}},
	{"witness store writes late", func(w *World) bool {
		w.store.lateWrites = w.rng.Float64()
		w.log("the witness store applies writes late")
		w.after(w.drawStoreFaultDuration(), nil, func() { w.store.lateWrites = 0 })
		return true
	}},
	{"witness store removed or replaced", func(w *World) bool {
		switch {
		case w.latestState().WitnessStore == nil:
		case w.chance(0.5):
			return false // The cluster should have a working store for most of the time.
		case w.chance(0.3):
			return w.submitWitnessStore(nil)
		}
		return w.setUpWitnessStore()
	}},
	{"member lost during a release", nil},
}

// drawStoreFaultDuration returns a duration that may include a whole cycle of acquisition and release.
func (w *World) drawStoreFaultDuration() time.Duration { return w.upTo(4 * w.timing.Longest) }

// cutStoreFor makes the store unreachable from some members for d.
func (w *World) cutStoreFor(d time.Duration, members ...*machine) {
	for _, m := range members {
		w.log("%s cannot reach the witness store for %s", m.name, d)
		w.store.unreachable[m.index] = true
		w.after(d, nil, func() { w.store.unreachable[m.index] = false })
	}
}

// injectStoreFaultsRepeatedly adds faults of the store to those of any profile.
func (w *World) injectStoreFaultsRepeatedly() {
	if w.faultsOff {
		return
	}
	if f := pick(w.rng, witnessStoreFaults...); f.inject != nil && f.inject(w) {
		w.countFault(f.name)
	}
	w.after(w.upTo(5*w.timing.Longest), nil, w.injectStoreFaultsRepeatedly)
}

// maybeDisturbRelease sometimes isolates or restarts a member soon after a release of the witness vote was sent. Both
// members may then acquire the vote while the release is still on its way.
func (w *World) maybeDisturbRelease() {
	if w.isLivenessRun || !w.faultChance(0.5) {
		return
	}
	w.after(w.upTo(pick(w.rng, storeLatency, w.timing.ExtendedLease)), nil, func() {
		m := w.randomNode()
		if w.faultsOff || m.agent == nil {
			return
		}
		w.countFault("member lost during a release")
		d := w.drawFaultDuration()
		w.cutFor(m, bothWays, d)
		switch w.rng.IntN(3) {
		case 0:
			w.cutStoreFor(d, m)
		case 1:
			w.log("%s: its agent is killed", m.name)
			m.exitAgent()
		}
	})
}

// endStoreFaults repairs the store, and sets it up again if it was removed. Late writes may still arrive.
func (w *World) endStoreFaults() {
	w.store = witnessStore{records: w.store.records, setUps: w.store.setUps}
	var restore func()
	restore = func() {
		if w.latestState().WitnessStore == nil {
			w.setUpWitnessStore()
		}
		w.after(2*w.timing.Longest, nil, restore) // A removal or this set-up may not be committed yet.
	}
	restore()
}

// createWitnessRecord creates the record of a new set-up, as `hactl witness set` does.
func (w *World) createWitnessRecord(st cluster.State) *cluster.WitnessStore {
	w.store.setUps++
	store := cluster.WitnessStore{ID: strconv.Itoa(w.store.setUps), Location: cluster.WitnessLocation{Path: "/mnt/witness"}}
	w.store.records[store.ID] = &storedRecord{value: votes.NewWitnessRecord(st, store)}
	return &store
}

func (w *World) setUpWitnessStore() bool {
	return w.submitWitnessStore(w.createWitnessRecord(*w.latestState()))
}

// submitWitnessStore sets, replaces or removes the store. Like the real command, it requires that both members are up.
func (w *World) submitWitnessStore(store *cluster.WitnessStore) bool {
	leader := w.leader()
	if leader == nil || !w.isReachable(w.nodes[0]) || !w.isReachable(w.nodes[1]) {
		return false
	}
	w.log("administrator command: witness store %+v", store)
	leader.agent.appendCommand(&cluster.Proposal{Command: cluster.SetWitnessStore{Store: store},
		At: leader.agent.machine.wall(), Reason: cluster.Reason{Rule: cluster.RuleNode, Message: catalog.Quote("an administrator")}})
	return true
}

// sendToStore sends a request for a record, and calls respond exactly once unless the process exits first. The request
// can take effect after the timeout, and after the exit.
func (p *agentProcess) sendToStore(id string, request votes.WitnessRequest, respond func(votes.WitnessResponse)) {
	w, member, timeout := p.world, p.machine.index, p.timing.WitnessTimeout()
	responded := false
	respondOnce := func(r votes.WitnessResponse) {
		if !responded {
			responded = true
			respond(r)
		}
	}
	w.afterAwake(p.machine.simDuration(timeout), &p.actor, func() { respondOnce(votes.WitnessResponse{Failure: "timeout"}) })
	if w.store.unreachable[member] {
		if w.chance(0.5) {
			w.after(w.upTo(storeLatency), &p.actor, func() { respondOnce(votes.WitnessResponse{Failure: "connection refused"}) })
		}
		return
	}
	delay := w.upTo(storeLatency) + w.upTo(w.store.maxDelay)
	if request.Write != nil && w.chance(w.store.lateWrites) {
		delay = timeout + w.upTo(3*w.timing.Longest)
	}
	w.after(delay, nil, func() {
		response := w.executeInStore(w.store.records[id], request)
		if w.store.unreachable[member] || w.chance(w.store.responseLoss) {
			return
		}
		w.after(w.upTo(storeLatency)+w.upTo(w.store.maxDelay), &p.actor, func() { respondOnce(response) })
	})
}

// deleteWitnessRecord deletes the record of a previous store, unless the store is unreachable.
func (p *agentProcess) deleteWitnessRecord(id string) {
	if !p.world.store.unreachable[p.machine.index] {
		delete(p.world.store.records, id)
	}
}

// executeInStore reads a record or compares and swaps it.
func (w *World) executeInStore(record *storedRecord, request votes.WitnessRequest) votes.WitnessResponse {
	if record == nil {
		return votes.WitnessResponse{Failure: "the record does not exist"}
	}
	if request.Write == nil {
		return votes.WitnessResponse{Record: record.value, Version: strconv.Itoa(record.version)}
	}
	if request.Version != strconv.Itoa(record.version) && w.opt.Weak != WeakStoreIgnoresCondition {
		return votes.WitnessResponse{Conflict: true}
	}
	if holder := request.Write.Holder; holder != record.value.Holder {
		w.log("the holder of the vote of witness store %s is now %q", record.value.Store, holder)
		if holder == "" {
			w.Stats.WitnessReleases++
		}
	}
	record.value = *request.Write
	record.version++
	return votes.WitnessResponse{Version: strconv.Itoa(record.version)}
}

// witnessVoteHolder returns the member that the record of the current store names, or nil.
func (w *World) witnessVoteHolder() *machine {
	store := w.latestState().WitnessStore
	if store == nil {
		return nil
	}
	return w.byName[w.store.records[store.ID].value.Holder] // The ID of a simulated node is its name.
}

// canUseWitnessVoteAlone reports whether the other member is off, and nothing keeps m from acquiring the witness vote.
func (w *World) canUseWitnessVoteAlone(m *machine) bool {
	store := w.latestState().WitnessStore
	if store == nil || !m.countsVoteOf(store.Voter()) || !m.countsVoteOf(m.name) {
		return false
	}
	other := w.nodes[1-m.index]
	isFaulty := w.store.unreachable[m.index] || w.store.maxDelay > 0 || w.store.responseLoss > 0 || w.store.lateWrites > 0
	return !other.up && !isFaulty && w.witnessVoteHolder() != other
}

// hasNormalWitnessVote reports whether the current store is a voter and its vote is free.
func (w *World) hasNormalWitnessVote() bool {
	st := w.latestState()
	isVoter := st.WitnessStore != nil && st.Voters.WitnessStore() == st.WitnessStore.Voter()
	return isVoter && len(st.Voters.Names) == 3 && w.witnessVoteHolder() == nil
}
