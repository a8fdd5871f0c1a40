package lease

import (
	"cmp"
	"slices"
	"time"
)

// Holder is the side of the protocol that requests a lease. All times are on the node's own boot-time clock.
// A Holder is not safe for concurrent use.
type Holder struct {
	process        string
	slack          time.Duration // how late the kernel may enforce the expiry; applies to future heartbeats
	state          State
	number         uint64          // sequence number of the latest heartbeat
	sent           []sentHeartbeat // the latest heartbeats, oldest first
	promisedUntil  []time.Time     // how long each voter's answers are valid, in the order of state.Voters
	quorumUntil    time.Time       // how long the answers of a majority are valid
	previousUntil  time.Time       // expiry of the lease that the previous set of voters granted
	clearedByVoter []uint64        // each voter's highest Answer.Cleared
	clearances     []clearance     // what a majority has cleared, in ascending order
	revokedIndex   uint64          // answers are ignored until this Raft index is applied
}

type sentHeartbeat struct {
	at    time.Time
	bound time.Duration // the requested bound minus the slack
}

// clearance records since when all takeovers up to a Raft index have been cleared.
type clearance struct {
	index uint64
	since time.Time
}

const (
	maxSent = 1024 // Answers to older heartbeats are ignored. Fewer are sent within the longest lease.
	// maxClearances limits Holder.clearances. Dropping one is safe, because lookups then find a later time.
	maxClearances = 4096
)

// NewHolder returns the Holder for a new agent process. process is its random ID.
func NewHolder(process string) *Holder { return &Holder{process: process} }

// discardAnswers invalidates all answers, including those that are still in transit.
func (h *Holder) discardAnswers() {
	voters := len(h.state.Voters.Names)
	h.sent = nil
	h.promisedUntil = make([]time.Time, voters)
	h.clearedByVoter = make([]uint64, voters)
	h.quorumUntil = time.Time{}
}

// Apply sets a newer copy of the state. If the voters have changed, the current lease remains valid, but only
// answers to new heartbeats can extend it.
func (h *Holder) Apply(next State) {
	changed := next.Voters.Index != h.state.Voters.Index || len(next.Voters.Names) != len(h.promisedUntil)
	if changed {
		h.previousUntil = h.Until()
	}
	h.state = next
	if changed {
		h.discardAnswers()
	}
}

// Drop ends the lease. Answers to heartbeats sent so far no longer count.
func (h *Holder) Drop() {
	h.previousUntil = time.Time{}
	h.discardAnswers()
}

// Revoke ends the lease because a voter reports a takeover that this node has not applied. The lease has usually expired
// already, but not if a hypervisor stopped this machine's clock. It returns false if the refusal changes nothing.
func (h *Holder) Revoke(r Refused) bool {
	//safeguard:revoked-by-a-witness
	if r.Witness {
		return false // A stolen witness key must not be enough to stop the owner.
	}
	if !h.state.Ready {
		return false // The takeover may be an old one, in the part of the log that is still being replayed.
	}
	//safeguard:refusal-ignored
	if r.Refusal.TakeoverIndex <= max(h.state.Applied, h.revokedIndex) {
		return false
	}
	h.revokedIndex = r.Refusal.TakeoverIndex
	h.Drop()
	return true
}

// NextHeartbeat returns a heartbeat that requests a lease of length bound. The caller must read now before
// sending it.
func (h *Holder) NextHeartbeat(bound time.Duration, now time.Time) Heartbeat {
	h.number++
	if len(h.sent) == 2*maxSent {
		h.sent = h.sent[:copy(h.sent, h.sent[maxSent:])]
	}
	h.sent = append(h.sent, sentHeartbeat{at: now, bound: bound - h.slack})
	return Heartbeat{Process: h.process, Number: h.number, Bound: bound, Applied: h.state.Applied,
		Voters: h.state.Voters.Index}
}

// HandleAnswer processes a voter's answer that arrived at now. It returns when the heartbeat was sent, or
// false if the answer is ignored.
func (h *Holder) HandleAnswer(voter string, a Answer, now time.Time) (time.Time, bool) {
	//safeguard:lease-any-process
	if a.Process != h.process {
		return time.Time{}, false
	}
	from := slices.Index(h.state.Voters.Names, voter)
	age := h.number - a.Number // in heartbeats; wraps around for a number that was never sent
	if from < 0 || age >= uint64(min(maxSent, len(h.sent))) {
		return time.Time{}, false
	}
	if h.state.Applied < h.revokedIndex { // A voter that lags behind must not restore a revoked lease.
		return time.Time{}, false
	}
	s := h.sent[uint64(len(h.sent))-1-age]
	//safeguard:lease-from-answer
	h.promisedUntil[from] = later(h.promisedUntil[from], s.at.Add(s.bound))
	h.quorumUntil = quorumValue(h.promisedUntil, time.Time.Compare)
	h.clearedByVoter[from] = max(h.clearedByVoter[from], a.Cleared)
	if index := quorumValue(h.clearedByVoter, cmp.Compare[uint64]); index > h.clearedIndex() {
		h.clearances = append(h.clearances, clearance{index, now})
		h.clearances = h.clearances[max(0, len(h.clearances)-maxClearances):]
	}
	return s.at, true
}

// Until returns when the lease expires or expired. It is zero if there has been no lease or it was dropped.
func (h *Holder) Until() time.Time { return later(h.previousUntil, h.quorumUntil) }

// Cleared returns since when all takeovers up to the Raft index are known to be cleared, which means that the
// previous owners' leases have expired. ok is false if that is not known yet. Index 0 is always cleared.
func (h *Holder) Cleared(index uint64) (since time.Time, ok bool) {
	if index == 0 {
		return time.Time{}, true
	}
	i, _ := slices.BinarySearchFunc(h.clearances, index,
		func(c clearance, index uint64) int { return cmp.Compare(c.index, index) })
	if i == len(h.clearances) {
		return time.Time{}, false
	}
	return h.clearances[i].since, true
}

// clearedIndex returns the Raft index up to which all takeovers are cleared.
func (h *Holder) clearedIndex() uint64 {
	if len(h.clearances) == 0 {
		return 0
	}
	return h.clearances[len(h.clearances)-1].index
}

// countPromises returns how many voters have an unexpired promise to this node.
func (h *Holder) countPromises(now time.Time) (n int) {
	for _, end := range h.promisedUntil {
		if end.After(now) {
			n++
		}
	}
	return n
}
