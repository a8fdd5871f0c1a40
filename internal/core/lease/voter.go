package lease

import (
	"maps"
	"slices"
	"time"
)

// Voter is the side of the protocol that makes promises. Create it with NewVoter. All times are on the node's
// own boot-time clock. A Voter is not safe for concurrent use.
type Voter struct {
	name     string
	longest  time.Duration // the longest promise that a heartbeat may request
	state    State
	peers    []peer // all nodes including this one, sorted by name
	blocking []blockingPromise
	// inheritedUntil is when all promises of previous processes, which this process does not know, have
	// expired.
	inheritedUntil time.Time
}

// peer is what a voter knows about one node.
type peer struct {
	name          string
	takeoverIndex uint64    // Raft index of the latest takeover from the node
	promisedUntil time.Time // zero if this process has never answered the node
}

// blockingPromise is a promise that was still valid when a group was taken from its node. The takeover is not
// cleared until the promise expires.
type blockingPromise struct {
	index uint64 // the earliest Raft index that the takeover can have
	until time.Time
}

// NewVoter returns the Voter for a new agent process. longest limits all promises, including those of
// previous processes.
func NewVoter(name string, longest time.Duration, started time.Time) *Voter {
	return &Voter{name: name, longest: longest, inheritedUntil: started.Add(longest + drift(longest))}
}

// Apply sets a newer copy of the state. If it skips entries, as a snapshot does, any takeover among them is
// assumed to be the first skipped entry.
func (v *Voter) Apply(next State, now time.Time) {
	first := v.state.Applied + 1
	for _, p := range v.peers {
		takeoverIndex, isMember := next.Takeovers[p.name]
		lostGroups := !isMember || takeoverIndex >= first
		//safeguard:voter-breaks-promises
		if lostGroups && p.promisedUntil.After(now) {
			//safeguard:voter-last-loss
			v.blocking = append(v.blocking, blockingPromise{first, p.promisedUntil})
		}
	}
	peers := make([]peer, 0, len(next.Takeovers))
	for _, name := range slices.Sorted(maps.Keys(next.Takeovers)) {
		p := peer{name: name, takeoverIndex: next.Takeovers[name]}
		if old := v.peer(name); old != nil {
			p.promisedUntil = old.promisedUntil
		}
		peers = append(peers, p)
	}
	v.state, v.peers = next, peers
}

// peer returns the named node, or nil.
func (v *Voter) peer(name string) *peer {
	for i := range v.peers {
		if v.peers[i].name == name {
			return &v.peers[i]
		}
	}
	return nil
}

// HandleHeartbeat makes the promise that a heartbeat requests, or returns false. The caller must read now
// after the heartbeat has arrived.
func (v *Voter) HandleHeartbeat(node string, h Heartbeat, now time.Time) (Answer, bool) {
	p := v.peer(node)
	switch {
	//safeguard:voter-replaying
	case !v.state.Ready, p == nil:
		return Answer{}, false
	//safeguard:voter-other-voters
	//safeguard:voter-unaware
	case h.Applied < p.takeoverIndex, h.Voters != v.state.Voters.Index:
		return Answer{}, false // The sender has missed a takeover, or uses another set of voters.
	//safeguard:voter-for-ever
	case h.Bound <= 0, h.Bound > v.longest:
		return Answer{}, false
	}
	//safeguard:voter-without-drift
	p.promisedUntil = later(p.promisedUntil, now.Add(h.Bound+drift(h.Bound)))
	return Answer{Process: h.Process, Number: h.Number, Cleared: v.clearedIndex(now)}, true
}

// Refusal returns the reason for not answering a heartbeat, if the sender must stop because of it. There is
// no such reason while a promise to the sender is valid: this voter has cleared no successor, and the sender
// may be about to apply a takeover that concerns only one of its groups.
func (v *Voter) Refusal(node string, h Heartbeat, now time.Time) (Refusal, bool) {
	p := v.peer(node)
	if p == nil || h.Applied >= p.takeoverIndex || p.promisedUntil.After(now) {
		return Refusal{}, false
	}
	return Refusal{TakeoverIndex: p.takeoverIndex}, true
}

// clearedIndex returns the value for Answer.Cleared, and drops the blocking promises that have expired.
func (v *Voter) clearedIndex(now time.Time) uint64 {
	//safeguard:voter-forgetful
	if now.Before(v.inheritedUntil) {
		return 0
	}
	v.blocking = slices.DeleteFunc(v.blocking, func(b blockingPromise) bool { return !b.until.After(now) })
	index := v.state.Applied
	for _, b := range v.blocking {
		index = min(index, b.index-1)
	}
	return index
}

// Expired returns the sorted names of the other nodes that have no valid promise, and the time of the next
// expiry, or zero. A node that this process has never answered is listed only after the promises of previous
// processes have expired.
func (v *Voter) Expired(now time.Time) (nodes []string, next time.Time) {
	if !v.state.Ready {
		return nil, time.Time{}
	}
	for i := range v.peers {
		p := &v.peers[i]
		end := v.promiseEnd(p)
		switch {
		case p.name == v.name:
		case !end.After(now):
			nodes = append(nodes, p.name)
		case next.IsZero() || end.Before(next):
			next = end
		}
	}
	return nodes, next
}

// promiseEnd returns when the last promise to a node ends at the latest.
func (v *Voter) promiseEnd(p *peer) time.Time {
	if p.promisedUntil.IsZero() {
		return v.inheritedUntil
	}
	return p.promisedUntil
}
