package main

// refusal returns the entry that the receiver of a heartbeat names in its refusal, or 0 if it names none (rule 9).
func (s *sim) refusal(p parcel) int {
	voter := &s.nodes[p.to]
	lost := s.view(voter.applied).lost[p.from]
	if p.beat.applied >= lost || voter.promised[p.from] > s.clock(p.to) {
		return 0
	}
	return lost
}

// revoke handles a refusal. The address stays armed, because the agent may die before it has removed the address.
func (s *sim) revoke(p parcel) {
	o := &s.nodes[p.to]
	switch {
	case s.r.no("revocation"):
	case p.from == W && !s.r.no("revocation by members only"):
	case !o.ready, p.lost <= max(o.applied, o.revoked):
	default:
		o.revoked, o.before = p.lost, 0
		o.right, o.over, o.beats = [nodes]float64{}, [nodes]int{}, map[int]sent{}
	}
}

// hasLease reports whether a node believes that it holds a lease.
func (s *sim) hasLease(n int) bool {
	o := &s.nodes[n]
	return max(majority(o.right, s.view(o.applied).set), o.before) > s.clock(n)
}

// exchange delivers one heartbeat and its reply.
func (s *sim) exchange(n, voter int) {
	s.beat(n, voter, longest)
	for len(s.parcels) > 0 {
		p := s.parcels[0]
		s.parcels = s.parcels[1:]
		s.deliver(p)
	}
}

// stopOwnersClock ends a run: a hypervisor stops the owner and its clock until the group has been taken over. When the
// owner resumes, it receives nothing from the log. One heartbeat to the other member must end its lease permanently.
func (s *sim) stopOwnersClock() (violation string) {
	if why := s.heal(nodes); why != "" {
		return why
	}
	before := s.view(len(s.committed))
	old, next := before.owner, 1-before.owner
	others := before.set &^ (1 << old)
	if before.set != 1<<A|1<<B|1<<W {
		return "" // the scenario needs two members and a witness
	}
	s.deliver(parcel{from: W, to: old, lost: capacity})
	if !s.hasLease(old) {
		return "a lying witness has stopped the owner"
	}

	const pause = 2 * longest
	s.now += pause
	s.nodes[old].stopped += pause
	s.commit(uint8(take+next), others)
	s.apply(next, len(s.committed)) // the witness has not applied the takeover yet

	s.exchange(old, next)
	if s.hasLease(old) {
		return "the old owner keeps its lease although it has reached a member"
	}
	s.exchange(old, old)
	s.exchange(old, W)
	if s.hasLease(old) {
		return "a voter that lags behind has restored the revoked lease"
	}
	return ""
}
