package main

// refusal returns the entry that the receiver of a heartbeat names in its refusal, or 0 if it names none (rule 9).
func (s *sim) refusal(p message) int {
	voter := &s.nodes[p.to]
	lost := s.view(voter.applied).lostAt[p.from]
	if p.heartbeat.applied >= lost || voter.promised[p.from] > s.clock(p.to) {
		return 0
	}
	return lost
}

// revoke handles a refusal. The address stays armed, because the agent may die before it has removed the address.
func (s *sim) revoke(p message) {
	node := &s.nodes[p.to]
	switch {
	case s.rules.omits("revocation"):
	case p.from == W && !s.rules.omits("revocation by members only"):
	case !node.ready, p.lostAt <= max(node.applied, node.revoked):
	default:
		node.revoked, node.previousLease = p.lostAt, 0
		node.grantedUntil, node.clearedBy, node.heartbeats = [nodeCount]float64{}, [nodeCount]int{}, map[int]sentHeartbeat{}
	}
}

// hasLease reports whether a node believes that it holds a lease.
func (s *sim) hasLease(n int) bool {
	o := &s.nodes[n]
	return max(quorumValue(o.grantedUntil, s.view(o.applied).voters), o.previousLease) > s.clock(n)
}

// exchangeHeartbeat sends one heartbeat and delivers all messages, including the reply.
func (s *sim) exchangeHeartbeat(n, voter int) {
	s.sendHeartbeat(n, voter, longestLease)
	for len(s.inFlight) > 0 {
		p := s.inFlight[0]
		s.inFlight = s.inFlight[1:]
		s.deliver(p)
	}
}

// stopOwnersClock ends a run: a hypervisor stops the owner and its clock until the group has been taken over. When the
// owner resumes, it receives nothing from the log. One heartbeat to the other member must end its lease permanently.
func (s *sim) stopOwnersClock() (violation string) {
	if violation := s.checkRecovery(nodeCount); violation != "" {
		return violation
	}
	before := s.view(len(s.committed))
	old, next := before.owner, 1-before.owner
	others := before.voters &^ (1 << old)
	if before.voters != 1<<A|1<<B|1<<W {
		return "" // the scenario needs two members and a witness
	}
	s.deliver(message{from: W, to: old, lostAt: maxEntries})
	if !s.hasLease(old) {
		return "a lying witness has stopped the owner"
	}

	const pause = 2 * longestLease
	s.now += pause
	s.nodes[old].stopped += pause
	s.commit(uint8(entryTakeover+next), others)
	s.apply(next, len(s.committed)) // the witness has not applied the takeover yet

	s.exchangeHeartbeat(old, next)
	if s.hasLease(old) {
		return "the old owner keeps its lease although it has reached a member"
	}
	s.exchangeHeartbeat(old, old)
	s.exchangeHeartbeat(old, W)
	if s.hasLease(old) {
		return "a voter that lags behind has restored the revoked lease"
	}
	return ""
}
