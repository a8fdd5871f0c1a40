package lease

import (
	"maps"
	"slices"
	"time"
)

// Voter is the half of a node that promises. The zero value is not usable: see NewVoter. Instants are the node's own
// boot-time clock. Not safe for concurrent use.
type Voter struct {
	name     string
	longest  time.Duration
	state    State
	peers    []peer // every member, by name
	blocking []blockingPromise
	// inheritedUntil is when every promise of previous processes has expired; this process does not know them.
	inheritedUntil time.Time
}

// peer is a member, as this voter knows it.
type peer struct {
	name          string
	takeoverIndex uint64    // Raft index of the newest takeover from it
	promisedUntil time.Time // until when no successor of it is confirmed; zero: this process has not answered it
}

// blockingPromise is a promise that was in force when its node lost a group.
type blockingPromise struct {
	index uint64 // the first one at which the loss may have been decided
	until time.Time
}

// NewVoter returns the Voter of a new process. longest bounds every promise, those of former processes included.
func NewVoter(name string, longest time.Duration, started time.Time) *Voter {
	return &Voter{name: name, longest: longest, inheritedUntil: started.Add(longest + drift(longest))}
}

// Apply sets a newer copy of the state. A snapshot skips entries: a loss among them may be as old as the first.
func (v *Voter) Apply(next State, now time.Time) {
	first := v.state.Applied + 1
	for _, p := range v.peers {
		lost, member := next.Takeovers[p.name]
		//safeguard:voter-breaks-promises
		if (!member || lost >= first) && p.promisedUntil.After(now) {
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

// peer returns a member; nil: there is none of that name.
func (v *Voter) peer(name string) *peer {
	for i := range v.peers {
		if v.peers[i].name == name {
			return &v.peers[i]
		}
	}
	return nil
}

// HandleHeartbeat handles a heartbeat received at now, which must be read after its arrival. False: it is not answered.
func (v *Voter) HandleHeartbeat(node string, h Heartbeat, now time.Time) (Answer, bool) {
	p := v.peer(node)
	switch {
	//safeguard:voter-replaying
	case !v.state.Ready, p == nil:
		return Answer{}, false
	//safeguard:voter-other-voters
	//safeguard:voter-unaware
	case h.Applied < p.takeoverIndex, h.Voters != v.state.Voters.Index:
		return Answer{}, false // it does not know its loss yet, or uses another set of voters
	//safeguard:voter-for-ever
	case h.Bound <= 0, h.Bound > v.longest:
		return Answer{}, false
	}
	//safeguard:voter-without-drift
	p.promisedUntil = later(p.promisedUntil, now.Add(h.Bound+drift(h.Bound)))
	return Answer{Process: h.Process, Number: h.Number, Cleared: v.clearedIndex(now)}, true
}

// Refusal returns the reason for not answering a heartbeat, if the sender must stop because of it. While a promise to
// the sender is in force there is no such reason: this voter has confirmed no successor, and the sender may be about to
// apply a takeover that concerns only one of its groups.
func (v *Voter) Refusal(node string, h Heartbeat, now time.Time) (Refusal, bool) {
	p := v.peer(node)
	if p == nil || h.Applied >= p.takeoverIndex || p.promisedUntil.After(now) {
		return Refusal{}, false
	}
	return Refusal{TakeoverIndex: p.takeoverIndex}, true
}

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

// Expired lists the other members to which no promise is in force, sorted, and returns when the next one follows;
// zero: none does. A member that this process has never answered is listed only after the promises of previous
// processes have expired.
func (v *Voter) Expired(now time.Time) (nodes []string, next time.Time) {
	if !v.state.Ready {
		return nil, time.Time{}
	}
	for i := range v.peers {
		p := &v.peers[i]
		end := p.promisedUntil
		if end.IsZero() {
			end = v.inheritedUntil
		}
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
