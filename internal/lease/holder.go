package lease

import (
	"cmp"
	"slices"
	"time"
)

// Holder is the half of a node that requests a lease. Instants are the node's own boot-time clock. Not safe for
// concurrent use.
type Holder struct {
	process        string
	slack          time.Duration // how late the kernel may end a lease from heartbeats sent from now on
	state          State
	number         uint64
	sent           []sentHeartbeat // the newest heartbeats; the last one has that number
	promisedUntil  []time.Time     // until when the answers of each voter let this node act, in the order of state.Voters
	quorumUntil    time.Time       // the same by a majority of them
	previousUntil  time.Time       // the same by the previous set of voters
	clearedByVoter []uint64        // what each voter has cleared
	clearances     []clearance     // by a majority; indexes and instants grow
	revokedIndex   uint64          // no answer counts until this Raft index is applied
}

type sentHeartbeat struct {
	at    time.Time
	bound time.Duration // less the slack
}

type clearance struct {
	index uint64
	since time.Time
}

const (
	maxSent = 1024 // heartbeats whose answers count; more than are sent within the longest lease
	// maxClearances bounds how many are kept. A dropped one counts as the next, which is newer.
	maxClearances = 4096
)

// NewHolder returns the Holder of a new process with that random name.
func NewHolder(process string) *Holder { return &Holder{process: process} }

// discardAnswers drops all answers, also those that are on their way.
func (h *Holder) discardAnswers() {
	voters := len(h.state.Voters.Names)
	h.sent, h.promisedUntil, h.clearedByVoter, h.quorumUntil = nil, make([]time.Time, voters), make([]uint64, voters), time.Time{}
}

// Apply sets a newer copy of the state. If the voters change, the lease stays, and answers are counted from zero.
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
		return false // whoever steals the key of a witness must not be able to stop the owner
	}
	if !h.state.Ready {
		return false // the takeover may be an old one, in the part of the log that is still being replayed
	}
	//safeguard:refusal-ignored
	if r.Refusal.TakeoverIndex <= max(h.state.Applied, h.revokedIndex) {
		return false
	}
	h.revokedIndex = r.Refusal.TakeoverIndex
	h.Drop()
	return true
}

// NextHeartbeat returns the next heartbeat. now must be read before the first byte leaves.
func (h *Holder) NextHeartbeat(bound time.Duration, now time.Time) Heartbeat {
	h.number++
	if len(h.sent) == 2*maxSent {
		h.sent = h.sent[:copy(h.sent, h.sent[maxSent:])]
	}
	h.sent = append(h.sent, sentHeartbeat{now, bound - h.slack})
	return Heartbeat{Process: h.process, Number: h.number, Bound: bound, Applied: h.state.Applied,
		Voters: h.state.Voters.Index}
}

// HandleAnswer handles the answer of a voter received at now. It returns when the heartbeat was sent; false: the answer
// does not count.
func (h *Holder) HandleAnswer(voter string, a Answer, now time.Time) (time.Time, bool) {
	age, from := h.number-a.Number, slices.Index(h.state.Voters.Names, voter)
	//safeguard:lease-any-process
	if age >= uint64(min(maxSent, len(h.sent))) || from < 0 || a.Process != h.process {
		return time.Time{}, false
	}
	if h.state.Applied < h.revokedIndex { // a voter that lags behind must not restore a revoked lease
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

// Until is when the lease ends; the zero time if there was none. It may lie in the past.
func (h *Holder) Until() time.Time { return later(h.previousUntil, h.quorumUntil) }

// Cleared returns since when every node that lost a group by the entry of that index, or an earlier one, is known to
// hold no lease for it. False: not known yet.
func (h *Holder) Cleared(index uint64) (since time.Time, ok bool) {
	i, _ := slices.BinarySearchFunc(h.clearances, index,
		func(c clearance, index uint64) int { return cmp.Compare(c.index, index) })
	if index == 0 || i == len(h.clearances) {
		return time.Time{}, index == 0
	}
	return h.clearances[i].since, true
}

// clearedIndex is the index up to which everything is cleared.
func (h *Holder) clearedIndex() uint64 {
	if len(h.clearances) == 0 {
		return 0
	}
	return h.clearances[len(h.clearances)-1].index
}

// countPromises counts the voters whose promises to this node are in force at now.
func (h *Holder) countPromises(now time.Time) (n int) {
	for _, end := range h.promisedUntil {
		if end.After(now) {
			n++
		}
	}
	return n
}
