package main

// This file is the model of the witness vote (raft/DESIGN.md). Members A and B share a store with compare-and-swap.
// The third voter has no process: a member answers for it after it has acquired the vote in the store.
//
// Raft is reduced to one committed log. Time is reduced to promises and leases that may expire at any moment.

const (
	maxWitnessEntries = 5
	witnessRecords    = 2 // Records are numbered from 1. The cluster starts with record 1.
	noRecord          = 0
	bothMembers       = 1<<A | 1<<B
)

// witnessEntry is a kind of log entry.
type witnessEntry uint8

const (
	barrier        witnessEntry = iota // any decision that changes neither the owner nor the voters
	takeover                           // the other member becomes the owner
	removeWitness                      // only A and B vote
	addWitness                         // the voter of the next record is added
	restoreWitness                     // the voter of the same record is added again, whoever holds its vote
	demoteA                            // B is the only voter
	demoteB                            // A is the only voter
	promoteMember                      // A and B vote again
	witnessEntryKinds
)

var witnessEntryNames = [...]string{"a barrier", "a takeover", "the removal of the witness", "a new witness",
	"the return of the witness", "the demotion of A", "the demotion of B", "the promotion of the other member"}

// storeWrite is a kind of compare-and-swap request.
type storeWrite uint8

const (
	writeAcquire storeWrite = iota // allow only the sender
	writeRelease                   // allow both members, and note a log index
	writeIndex                     // note a log index
	storeWriteKinds
)

var storeWriteNames = [...]string{"acquisition", "release", "log index"}

// pendingWrite is a request that the store has not processed yet. It outlives the process that sent it.
type pendingWrite struct {
	sent  bool
	index uint8 // the log index that the request writes
}

// witnessRecord is a record in the store.
type witnessRecord struct {
	allowed uint8 // the set of members that may acquire the vote; a closed record allows none
	index   uint8 // a member needs the log up to this index to acquire the vote
	// pending holds, by member, the requests that name the current generation. Requests that name an older generation
	// fail, so the model needs no generation number.
	pending [2][storeWriteKinds]pendingWrite
}

// witnessMember is the state of A or B.
type witnessMember struct {
	logged, applied uint8 // last index in the log on disk, and last index applied
	cleared         uint8 // index up to which a quorum has cleared the takeovers

	awaited   uint8 // the record for which this process awaits the response to an acquisition
	acquired  uint8 // the record that this process has acquired, until it sends a release
	required  uint8 // the index that the acquired record named
	using     bool  // the member answers for the voter of the acquired record
	stoppedAt uint8 // the end of the member's log when it stopped using the vote, or when its process started
	ownLease  bool  // a lease from the member's own vote, alone or with the witness vote, is valid

	promise  bool  // a promise to the peer is valid
	renewed  bool  // the member has made a promise since it applied the peer's latest loss
	brokenAt uint8 // the first loss of the peer that a promise from before still delays, or 0
}

type witnessState struct {
	members   [2]witnessMember
	records   [witnessRecords + 1]witnessRecord
	log       [maxWitnessEntries + 1]witnessEntry // the entries, starting at index 1
	committed uint8
	restored  bool    // a member was restored from a snapshot of its machine
	forced    bool    // B has forced the quorum, and runs the group in a new history
	hasUsed   [2]bool // the member has used the vote; recorded only for faultMemorySnapshot
}

// witnessRules sets the bounds of a search, and the rule to omit or the fault to add.
type witnessRules struct {
	entries      uint8 // maximum number of log entries
	storeChanges bool  // include the removal of the store and a new set-up
	dynamic      bool  // include the steps to an only voter and back to the same store
	restores     bool  // include the restore of a member whose decisions are all covered by the record's index
	forcedQuorum bool  // include a forced quorum on B while A is off
	// acquireOnly limits the search to acquisitions that succeed immediately and are never released. It makes room
	// for more log entries.
	acquireOnly bool
	weakness    weakness
}

// weakness is an omitted rule, or a fault that the protocol does not tolerate. Each must lead to a violation.
type weakness string

const (
	omitWriteBeforeUse weakness = "without: a successful write before the vote is used"
	omitPeerCatchesUp  weakness = "without: the peer catches up before a release"
	omitPeerApplies    weakness = "without: the peer applies the barrier, not only stores it"
	omitLeaseWait      weakness = "without: the own lease expires before a release"
	omitIndexCheck     weakness = "without: a log shorter than the record's index cannot acquire"
	omitIndexApplied   weakness = "without: no lease until the record's index is applied"
	omitVoterOfRecord  weakness = "without: the vote counts only for the voter of its record"
	omitChangesApart   weakness = "without: changes of voters apart"
	omitDemotionApart  weakness = "without: the leases of the witness vote expire before a member is demoted"
	omitNewRecord      weakness = "without: a new record for each set-up"
	omitCloseRemoved   weakness = "without: the record of a removed store is closed"
	omitCloseForced    weakness = "without: a forced quorum closes the record"

	faultNoCondition    weakness = "limit: the store ignores the condition"
	faultStoreRestored  weakness = "limit: the store is restored from a backup"
	faultIndexOutdated  weakness = "limit: a restore loses decisions after the record's index"
	faultOnlyCopy       weakness = "limit: a restore loses decisions that the peer lacks"
	faultMemorySnapshot weakness = "limit: a member is restored with its memory"
)

func (r *witnessRules) model() model[witnessState] {
	var start witnessState
	for id := 1; id <= witnessRecords; id++ {
		start.records[id].allowed = bothMembers
	}
	return model[witnessState]{start: start, next: r.emitSuccessors, check: r.checkSafety}
}

// witnessView is the replicated state after a prefix of the log.
type witnessView struct {
	owner         int
	takeoverIndex uint8
	lostAt        [2]uint8 // by member: index of the latest entry that took the group from it
	record        uint8    // the record whose voter is in the set of voters, or noRecord
	setUps        uint8    // number of set-ups so far
	votersIndex   uint8
	demoted       [2]bool // by member: the peer is the only voter
}

func (r *witnessRules) view(s *witnessState, length uint8) witnessView {
	v := witnessView{owner: A, record: 1, setUps: 1}
	for i := uint8(1); i <= length; i++ {
		switch s.log[i] {
		case takeover:
			v.lostAt[v.owner] = i
			v.owner, v.takeoverIndex = 1-v.owner, i
		case removeWitness:
			v.record, v.votersIndex = noRecord, i
		case addWitness:
			v.record, v.votersIndex = r.nextRecord(v), i
			v.setUps++
		case restoreWitness:
			v.record, v.votersIndex = v.setUps, i
		case demoteA:
			v.demoted[A], v.votersIndex = true, i
		case demoteB:
			v.demoted[B], v.votersIndex = true, i
		case promoteMember:
			v.demoted, v.votersIndex = [2]bool{}, i
		}
	}
	return v
}

// nextRecord returns the record that the next set-up uses.
func (r *witnessRules) nextRecord(v witnessView) uint8 {
	if r.weakness == omitNewRecord {
		return 1
	}
	return v.setUps + 1
}

// votesTwice reports whether the member answers for the witness voter of the view. Raft takes its voters from the
// stored log, and the lease takes them from the applied state.
func (r *witnessRules) votesTwice(m witnessMember, v witnessView) bool {
	if !m.using || v.record == noRecord {
		return false
	}
	return m.acquired == v.record || r.weakness == omitVoterOfRecord
}

// isQuorumAlone reports whether member n needs no answer from its peer.
func (r *witnessRules) isQuorumAlone(n int, m witnessMember, v witnessView) bool {
	return v.demoted[1-n] || r.votesTwice(m, v)
}

// clearedByVoter returns the index that the member names in its answers (lease rule 5).
func (m witnessMember) clearedByVoter() uint8 {
	if m.brokenAt > 0 {
		return min(m.applied, m.brokenAt-1)
	}
	return m.applied
}

// restart forgets what only the process knew. Promises and leases remain, because lease rule 7 waits for them.
func (m *witnessMember) restart() {
	m.awaited, m.acquired, m.using, m.stoppedAt = noRecord, noRecord, false, m.logged
}

func (r *witnessRules) isActive(s *witnessState, n int) bool {
	if s.forced && n == B {
		return true
	}
	m := s.members[n]
	v := r.view(s, m.applied)
	hasLease := m.ownLease || s.members[1-n].promise
	return v.owner == n && hasLease && m.cleared >= v.takeoverIndex
}

func (r *witnessRules) checkSafety(s witnessState) string {
	if r.isActive(&s, A) && r.isActive(&s, B) {
		return "two owners are active"
	}
	if max(s.members[A].logged, s.members[B].logged) < s.committed {
		return "both members lack a decision, and together they are a quorum"
	}
	current := s.records[r.view(&s, s.committed).record]
	for n, m := range s.members {
		if m.logged < s.committed && r.isQuorumAlone(n, m, r.view(&s, m.logged)) {
			return nodeNames[n] + " lacks a decision and can decide alone"
		}
		if !s.restored && inSet(int(current.allowed), n) && m.logged < current.index {
			return "the record's index locks out " + nodeNames[n] + ", which was never restored"
		}
	}
	return ""
}

// witnessSteps emits the successors of one state.
type witnessSteps struct {
	*witnessRules
	from witnessState
	next witnessState // the successor that is being built
	emit func(witnessState, string)
}

// step emits the state that results from change. The callback gets the new state and its member n.
func (w *witnessSteps) step(n int, description string, change func(*witnessState, *witnessMember)) {
	w.next = w.from
	change(&w.next, &w.next.members[n])
	w.normalize(&w.next)
	w.emit(w.next, nodeNames[n]+" "+description)
}

// normalize clears values that no longer matter, so that equivalent states are equal.
func (r *witnessRules) normalize(s *witnessState) {
	for n := range s.members {
		mayRelease := false
		for _, record := range s.records {
			mayRelease = mayRelease || record.allowed == 1<<n
		}
		m := &s.members[n]
		if m.using || !mayRelease || r.acquireOnly {
			m.stoppedAt = 0
		}
		if m.acquired == noRecord {
			m.required = 0
		}
	}
}

func (r *witnessRules) emitSuccessors(from witnessState, emit func(witnessState, string)) {
	w := witnessSteps{witnessRules: r, from: from, emit: emit}
	for n := range from.members {
		// After a forced quorum, B has left this history. Only the requests that it has sent can still arrive.
		if !from.forced || n == A {
			w.commits(n)
			w.replication(n)
			w.leases(n)
			w.voteUse(n)
			w.requests(n)
			w.restoresOf(n)
		}
		w.storeWrites(n)
	}
	w.administration()
}

// commits lets member n, as the leader, decide anything, with the peer's vote or with the witness vote.
func (w *witnessSteps) commits(n int) {
	m := w.from.members[n]
	if m.logged < w.from.committed || w.from.committed == w.entries {
		return
	}
	for entry := barrier; entry < witnessEntryKinds; entry++ {
		if !w.allowsEntry(entry) {
			continue
		}
		appendEntry := func(s *witnessState, m *witnessMember) {
			s.committed++
			s.log[s.committed], m.logged = entry, s.committed
			if entry == addWitness && w.weakness == omitNewRecord {
				s.records[1] = witnessRecord{allowed: bothMembers}
			}
		}
		if !w.from.forced {
			w.step(n, "and its peer commit "+witnessEntryNames[entry], func(s *witnessState, m *witnessMember) {
				appendEntry(s, m)
				s.members[1-n].logged = s.committed
			})
		}
		// A change of voters is committed by the new voters. So a removal needs both members, even if one of them uses
		// the vote, but the new witness voter can help to commit its own addition.
		after := w.from
		after.log[after.committed+1] = entry
		if w.isQuorumAlone(n, m, w.view(&after, after.committed+1)) {
			w.step(n, "alone commits "+witnessEntryNames[entry], appendEntry)
		}
	}
}

func (w *witnessSteps) allowsEntry(entry witnessEntry) bool {
	v := w.view(&w.from, w.from.committed)
	switch entry {
	case removeWitness:
		return (w.storeChanges || w.dynamic) && v.record != noRecord
	case addWitness:
		mayChange := w.areTwoVotersSettled() || v.record == noRecord && w.weakness == omitChangesApart
		return w.storeChanges && v.setUps < witnessRecords && mayChange
	case restoreWitness:
		return w.dynamic && w.areTwoVotersSettled()
	case demoteA, demoteB:
		return w.dynamic && (w.areTwoVotersSettled() || v.hasTwoVoters() && w.weakness == omitDemotionApart)
	case promoteMember:
		return v.demoted[A] || v.demoted[B]
	}
	return true
}

// areTwoVotersSettled reports whether the voters may change again while only A and B vote (lease rule 8): both
// members have applied that change, and the leases from the previous voters have expired.
func (w *witnessSteps) areTwoVotersSettled() bool {
	v := w.view(&w.from, w.from.committed)
	for _, m := range w.from.members {
		if m.applied < v.votersIndex || m.ownLease {
			return false
		}
	}
	return v.hasTwoVoters()
}

func (v witnessView) hasTwoVoters() bool {
	return v.record == noRecord && !v.demoted[A] && !v.demoted[B]
}

func (w *witnessSteps) replication(n int) {
	m := w.from.members[n]
	if m.logged < w.from.members[1-n].logged && !w.from.forced {
		w.step(n, "stores an entry", func(_ *witnessState, m *witnessMember) { m.logged++ })
	}
	if m.applied < m.logged {
		w.step(n, "applies an entry", func(s *witnessState, m *witnessMember) {
			m.applied++
			peerLoses := w.view(s, m.applied).lostAt[1-n] == m.applied
			if peerLoses && m.promise {
				m.renewed = false
				if m.brokenAt == 0 {
					m.brokenAt = m.applied
				}
			}
		})
	}
}

func (w *witnessSteps) leases(n int) {
	m, peer := w.from.members[n], w.from.members[1-n]
	own, peers := w.view(&w.from, m.applied), w.view(&w.from, peer.applied)
	peerAnswers := m.applied >= peers.lostAt[n] && own.votersIndex == peers.votersIndex // lease rule 2
	if peerAnswers && !own.demoted[1-n] && !w.from.forced {
		w.step(n, "gets an answer from its peer", func(s *witnessState, m *witnessMember) {
			s.members[1-n].promise, s.members[1-n].renewed = true, true
			m.cleared = max(m.cleared, min(m.clearedByVoter(), peer.clearedByVoter()))
			if own.demoted[n] {
				m.cleared = max(m.cleared, peer.clearedByVoter())
			}
		})
	}
	if own.demoted[1-n] || w.votesTwice(m, own) && (m.applied >= m.required || w.weakness == omitIndexApplied) {
		w.step(n, "grants its own lease", func(_ *witnessState, m *witnessMember) {
			m.ownLease, m.cleared = true, max(m.cleared, m.clearedByVoter())
		})
	}
	if m.ownLease {
		w.step(n, "sees its own lease expire", func(_ *witnessState, m *witnessMember) { m.ownLease = false })
	}
	if m.brokenAt > 0 {
		w.step(n, "sees its promises from before the takeover expire", func(_ *witnessState, m *witnessMember) {
			m.brokenAt, m.promise = 0, m.renewed
		})
	}
	if m.promise {
		w.step(n, "sees all its promises expire", func(_ *witnessState, m *witnessMember) {
			m.brokenAt, m.promise, m.renewed = 0, false, false
		})
	}
}

func (w *witnessSteps) voteUse(n int) {
	w.step(n, "restarts", func(_ *witnessState, m *witnessMember) { m.restart() })
	if w.acquireOnly {
		return
	}
	switch m := w.from.members[n]; {
	case m.using:
		w.step(n, "stops using the vote", func(_ *witnessState, m *witnessMember) { m.using, m.stoppedAt = false, m.logged })
	case m.acquired != noRecord:
		w.step(n, "starts using the vote", func(s *witnessState, m *witnessMember) {
			m.using, s.hasUsed[n] = true, w.weakness == faultMemorySnapshot
		})
	case m.awaited != noRecord:
		w.step(n, "stops waiting for the store", func(_ *witnessState, m *witnessMember) { m.awaited = noRecord })
	}
}

// requests lets member n read a record and send a write that names its generation. The member may choose any record
// that it can know, because after a restart its applied state can be older than its log.
func (w *witnessSteps) requests(n int) {
	m := w.from.members[n]
	if m.awaited != noRecord {
		return
	}
	stored := w.view(&w.from, m.logged)
	latest := stored.setUps
	if stored.record == noRecord && w.storeChanges {
		latest = min(latest+1, witnessRecords) // A set-up creates its record before the voter is added.
	}
	for id := uint8(1); id <= latest; id++ {
		record := w.from.records[id]
		hasLog := m.logged >= record.index || w.weakness == omitIndexCheck
		mayAcquire := m.acquired == noRecord && inSet(int(record.allowed), n) && hasLog
		if w.acquireOnly {
			if mayAcquire {
				w.step(n, "acquires the vote", func(s *witnessState, m *witnessMember) {
					s.records[id].allowed, m.acquired, m.using = 1<<n, id, true
				})
			}
			continue
		}
		if mayAcquire {
			w.step(n, "sends an acquisition", func(s *witnessState, m *witnessMember) {
				m.awaited, s.records[id].pending[n][writeAcquire] = id, pendingWrite{true, record.index}
			})
		}
		if record.allowed == 1<<n && w.weakness == omitWriteBeforeUse {
			w.step(n, "reads that it has the vote", func(_ *witnessState, m *witnessMember) { m.acquired = id })
		}
		// The index matters only to a restored member. Other searches omit it, because it multiplies the states.
		index := record.index
		if w.restores {
			index = max(index, m.applied)
		}
		if record.allowed == 1<<n && w.allowsRelease(n) {
			w.step(n, "sends a release", func(s *witnessState, m *witnessMember) {
				m.acquired, s.records[id].pending[n][writeRelease] = noRecord, pendingWrite{true, index}
			})
		}
		applied := w.view(&w.from, m.applied)
		isConfigured := id == applied.record || w.dynamic && id == applied.setUps
		if index > record.index && isConfigured {
			w.step(n, "sends its log index", func(s *witnessState, _ *witnessMember) {
				s.records[id].pending[n][writeIndex] = pendingWrite{true, index}
			})
		}
	}
}

// allowsRelease reports whether the peer knows all that the witness voter has acknowledged and promised to member n.
func (w *witnessSteps) allowsRelease(n int) bool {
	m, peer := w.from.members[n], w.from.members[1-n]
	if m.using || m.ownLease && w.weakness != omitLeaseWait {
		return false
	}
	switch w.weakness {
	case omitPeerCatchesUp:
		return true
	case omitPeerApplies:
		return peer.logged > m.stoppedAt
	}
	return peer.applied > m.stoppedAt
}

// storeWrites lets the store process a request of member n, however late. The response to an acquisition can be lost.
func (w *witnessSteps) storeWrites(n int) {
	for id := uint8(1); id <= witnessRecords; id++ {
		for kind := writeAcquire; kind < storeWriteKinds; kind++ {
			if !w.from.records[id].pending[n][kind].sent {
				continue
			}
			w.step(n, "has its "+storeWriteNames[kind]+" written", func(s *witnessState, _ *witnessMember) {
				w.write(&s.records[id], n, kind)
			})
			if kind == writeAcquire && w.from.members[n].awaited == id {
				w.step(n, "has its acquisition written and confirmed", func(s *witnessState, m *witnessMember) {
					w.write(&s.records[id], n, kind)
					m.awaited, m.acquired, m.required = noRecord, id, s.records[id].index
				})
			}
		}
	}
}

func (r *witnessRules) write(record *witnessRecord, n int, kind storeWrite) {
	switch kind {
	case writeAcquire:
		record.allowed = 1 << n
	case writeRelease:
		record.allowed = bothMembers
	}
	record.index = record.pending[n][kind].index
	record.pending[n][kind] = pendingWrite{}
	if r.weakness != faultNoCondition {
		clear(record.pending[:])
	}
}

// restoresOf restores member n, once in a run, from an older snapshot of its machine.
func (w *witnessSteps) restoresOf(n int) {
	if w.from.restored {
		return
	}
	if w.from.hasUsed[n] {
		w.step(n, "is restored with the memory of a process that used the vote", func(s *witnessState, m *witnessMember) {
			s.restored, m.awaited, m.acquired, m.using = true, noRecord, 1, true
		})
	}
	if !w.restores || !w.toleratesRestore(n) {
		return
	}
	for length := range w.from.members[n].logged {
		w.step(n, "is restored from an older disk", func(s *witnessState, m *witnessMember) {
			// The restored process cannot use an answer to its predecessor (lease rule 3), so that promise no longer matters.
			peer := &s.members[1-n]
			s.restored, peer.promise, peer.renewed, peer.brokenAt = true, false, false, 0
			m.logged, m.applied, m.cleared, m.ownLease = length, min(m.applied, length), 0, false
			m.restart()
		})
	}
}

// toleratesRestore states when a restore of member n is safe: the peer has every decision, and each record that was
// ever set up is closed or names the index of the latest decision.
func (w *witnessSteps) toleratesRestore(n int) bool {
	if w.from.members[1-n].logged < w.from.committed && w.weakness != faultOnlyCopy {
		return false
	}
	v := w.view(&w.from, w.from.committed)
	for id := uint8(1); id <= v.setUps; id++ {
		if id != v.record && w.weakness == omitCloseRemoved {
			continue
		}
		record := w.from.records[id]
		if record.allowed != 0 && record.index < w.from.committed && w.weakness != faultIndexOutdated {
			return false
		}
	}
	return true
}

// administration emits what an administrator causes.
func (w *witnessSteps) administration() {
	if w.restores && w.storeChanges && w.areTwoVotersSettled() {
		w.step(A, "closes the record of the removed store", func(s *witnessState, _ *witnessMember) {
			s.records[w.view(s, s.committed).setUps] = witnessRecord{}
		})
	}
	if w.forcedQuorum && !w.from.forced {
		// The administrator has switched A off, so no lease remains. A may start again at any time.
		w.step(B, "forces the quorum while A is off", func(s *witnessState, m *witnessMember) {
			s.forced, s.members[A].ownLease = true, false
			s.members[A].restart()
			*m = witnessMember{logged: m.logged}
			if w.weakness != omitCloseForced {
				s.records[1] = witnessRecord{}
			}
		})
	}
	if w.weakness == faultStoreRestored {
		w.step(A, "has the store restored from a backup", func(s *witnessState, _ *witnessMember) {
			s.records[1].allowed = bothMembers
		})
	}
}

func witnessChecks() []check {
	var list []check
	holds := func(name string, r witnessRules, deep bool) {
		list = append(list, check{name: "witness vote: " + name, witness: &r, deep: deep})
	}
	holds("two decisions", witnessRules{entries: 2}, false)
	holds("four decisions", witnessRules{entries: 4}, true)
	holds("the store is removed and replaced, two decisions", witnessRules{entries: 2, storeChanges: true}, true)
	replaced := witnessRules{entries: 3, storeChanges: true, acquireOnly: true}
	holds("the store is removed and replaced, three decisions, no releases", replaced, false)
	shrunk := witnessRules{entries: 3, dynamic: true, acquireOnly: true}
	holds("dynamic quorum, three decisions, no releases", shrunk, false)
	holds("dynamic quorum, five decisions, no releases", witnessRules{entries: 5, dynamic: true, acquireOnly: true}, true)
	holds("dynamic quorum, three decisions", witnessRules{entries: 3, dynamic: true}, true)
	holds("dynamic quorum and a restored member, one decision", witnessRules{entries: 1, dynamic: true, restores: true}, false)
	holds("a restored member, one decision", witnessRules{entries: 1, restores: true}, false)
	holds("a restored member, two decisions", witnessRules{entries: 2, restores: true}, true)
	holds("a restored member and a removed store, one decision",
		witnessRules{entries: 1, restores: true, storeChanges: true}, true)
	holds("a forced quorum, one decision", witnessRules{entries: 1, forcedQuorum: true}, false)
	holds("a forced quorum, three decisions", witnessRules{entries: 3, forcedQuorum: true}, true)

	refuted := func(r witnessRules, weaknesses ...weakness) {
		for _, w := range weaknesses {
			weakened := r
			weakened.weakness = w
			list = append(list, check{name: "witness vote " + string(w), witness: &weakened, wantViolation: true})
		}
	}
	refuted(witnessRules{entries: 2}, omitWriteBeforeUse, omitPeerCatchesUp, omitPeerApplies, omitLeaseWait,
		faultNoCondition, faultStoreRestored, faultMemorySnapshot)
	refuted(shrunk, omitDemotionApart)
	refuted(replaced, omitVoterOfRecord, omitChangesApart, omitNewRecord)
	refuted(witnessRules{entries: 1, restores: true}, omitIndexCheck, omitIndexApplied, faultIndexOutdated, faultOnlyCopy)
	refuted(witnessRules{entries: 1, restores: true, storeChanges: true}, omitCloseRemoved)
	refuted(witnessRules{entries: 1, forcedQuorum: true}, omitCloseForced)
	return list
}
