package main

import (
	"fmt"
	"math/bits"
	"math/rand/v2"
	"time"
)

// The message model describes the protocol without the abstractions of the exhaustive search. Heartbeats and
// answers can be lost, delayed, duplicated and reordered. Clocks run at different rates, and logs hold
// entries that may never be committed. The model is explored by random runs. Times are in milliseconds.

const (
	shortestLease = 100.0
	longestLease  = 400.0
	killTimeout   = 150.0 // maximum time to kill an exclusive service after the lease has expired
)

// clockDrift is the maximum relative difference between the rates of two clocks. It is far larger than in
// real clocks, so that mistakes show up.
var clockDrift = 0.1

type heartbeat struct {
	process, seq, applied, votersIndex int
	bound                              float64
}

type answer struct{ process, seq, votersIndex, cleared int }

// message is a heartbeat, an answer or a refusal in flight.
type message struct {
	from, to  int
	heartbeat *heartbeat
	answer    *answer
	lostAt    int // for a refusal: index of the entry that took the group from the receiver
}

type sentHeartbeat struct{ at, bound float64 }

type simNode struct {
	log       []uint8 // the log on disk, with entry i at i-1; its tail may never be committed
	applied   int
	ready     bool
	process   int
	startedAt float64
	rate      float64 // rate of the node's clock, which its timestamps use unless noted otherwise
	stopped   float64 // true time during which a hypervisor had stopped the clock

	// State of the node as a voter.
	promised     [2]float64      // expiry of the promise to each member
	takeoverWait map[int]float64 // expiry of the promise to an old owner, by the first index of the batch with the takeover

	// State of the node as a lease holder.
	seq           int
	heartbeats    map[int]sentHeartbeat
	grantedUntil  [nodeCount]float64
	previousLease float64
	clearedBy     [nodeCount]int
	cleared       int
	revoked       int                     // no answer counts until this entry is applied
	clearedAt     [maxEntries + 1]float64 // when the node learned that the takeovers up to each index were cleared
	vipUntil      float64                 // true time at which the VIP is removed at the latest
	serviceUntil  float64                 // true time at which the exclusive service is dead at the latest
}

// sim is one random run of the message model.
type sim struct {
	rules           *rules
	rnd             *rand.Rand
	now             float64 // true time, which no node knows
	nodes           [nodeCount]simNode
	committed       []uint8
	inFlight        []message
	releasedEpoch   [2]int
	activeEpoch     [2]int
	votersAppliedAt float64 // when a quorum had applied the current set of voters, or 0 if it has not yet
	violation       string

	// Optional hooks, which let a test drive package lease alongside the model.
	onStart, onApply func(n int)
	onHeartbeat      func(n, v int, bound float64)
	onDeliver        func(p message)
}

func (s *sim) clock(n int) float64 { return (s.now - s.nodes[n].stopped) * s.nodes[n].rate }

func (s *sim) view(k int) *view {
	var w state
	copy(w.log[1:], s.committed)
	return w.view(k)
}

func newSim(r *rules, seed uint64) *sim {
	s := &sim{rules: r, rnd: rand.New(rand.NewPCG(seed, 2)), now: 1, votersAppliedAt: 1}
	for n := range nodeCount {
		s.nodes[n].rate = 1 - clockDrift/2*0.99 + clockDrift*0.99*s.rnd.Float64()
		s.start(n)
		s.nodes[n].startedAt = -longestLease * 2
	}
	return s
}

// start starts a new process on node n. The log, the VIP and the service survive a restart.
func (s *sim) start(n int) {
	old := s.nodes[n]
	// The new process reuses some sequence numbers, because they are not unique across processes.
	s.nodes[n] = simNode{log: old.log, rate: old.rate, process: old.process + 1, startedAt: s.clock(n), seq: max(0, old.seq-4),
		ready: len(old.log) == 0, vipUntil: old.vipUntil, serviceUntil: old.serviceUntil,
		takeoverWait: map[int]float64{}, heartbeats: map[int]sentHeartbeat{}}
	if s.onStart != nil {
		s.onStart(n)
	}
}

// activateOwner gives node n the VIP and the exclusive service for as long as the rules allow, and records
// any violation.
func (s *sim) activateOwner(n int) {
	if n > B {
		return
	}
	node := &s.nodes[n]
	v := s.view(node.applied)
	if v.owner != n || v.releasing {
		return
	}
	if !node.ready && !s.rules.omits("own log of an owner") {
		return
	}
	if node.cleared < v.takeoverIndex && !s.rules.omits("clearance") {
		return
	}
	if until := max(quorumValue(node.grantedUntil, v.voters), node.previousLease); until > s.clock(n) {
		node.vipUntil = max(node.vipUntil, until/node.rate+node.stopped)
		other := &s.nodes[1-n]
		if other.vipUntil > s.now {
			s.violation = fmt.Sprintf("A and B both have the address for %.1f ms", min(node.vipUntil, other.vipUntil)-s.now)
		}
		if s.activeEpoch[1-n] > v.epoch {
			s.violation = "somebody acts for an epoch that has ended"
		}
		if v.takeoverIndex > 0 && s.clock(n) < node.clearedAt[v.takeoverIndex]+killTimeout*(1+clockDrift) && !s.rules.omits("kill timeout") {
			return // The previous owner's service may still be running.
		}
		node.serviceUntil = max(node.serviceUntil, node.vipUntil+killTimeout)
		s.activeEpoch[n] = v.epoch
		if other.serviceUntil > s.now {
			s.violation = fmt.Sprintf("the exclusive service runs on A and on B for %.1f ms",
				min(node.serviceUntil, other.serviceUntil)-s.now)
		}
	}
}

// quorumValue returns the largest value that a majority of the set reaches.
func quorumValue[T int | float64](of [nodeCount]T, set int) T {
	var sorted []T
	for n := range nodeCount {
		if inSet(set, n) {
			i := 0
			for i < len(sorted) && sorted[i] >= of[n] {
				i++
			}
			sorted = append(sorted[:i], append([]T{of[n]}, sorted[i:]...)...)
		}
	}
	return sorted[len(sorted)/2]
}

// apply advances node n to the log index to. Applying several entries in one step models a snapshot.
func (s *sim) apply(n, to int) {
	node := &s.nodes[n]
	was, is := s.view(node.applied), s.view(to)
	if is.votersIndex != was.votersIndex && n <= B {
		node.previousLease = max(node.previousLease, quorumValue(node.grantedUntil, was.voters))
		node.grantedUntil, node.clearedBy = [nodeCount]float64{}, [nodeCount]int{}
		node.heartbeats = map[int]sentHeartbeat{}
	}
	for owner := range 2 {
		if is.lostAt[owner] > node.applied {
			node.takeoverWait[node.applied+1] = max(node.takeoverWait[node.applied+1], node.promised[owner])
		}
	}
	node.applied = to
	node.ready = node.ready || to >= len(node.log)
	if s.onApply != nil {
		s.onApply(n)
	}
	s.activateOwner(n)
}

func (s *sim) sendHeartbeat(n, v int, bound float64) {
	node := &s.nodes[n]
	node.seq++
	node.heartbeats[node.seq] = sentHeartbeat{s.clock(n), bound}
	s.inFlight = append(s.inFlight, message{from: n, to: v,
		heartbeat: &heartbeat{
			process: node.process, seq: node.seq, applied: node.applied, votersIndex: s.view(node.applied).votersIndex, bound: bound,
		}})
	if s.onHeartbeat != nil {
		s.onHeartbeat(n, v, bound)
	}
}

// deliver lets the receiver handle a refusal, a heartbeat or an answer.
func (s *sim) deliver(p message) {
	if s.onDeliver != nil {
		defer s.onDeliver(p)
	}
	receiver := &s.nodes[p.to]
	if p.lostAt > 0 {
		s.revoke(p)
		return
	}
	if b := p.heartbeat; b != nil {
		if lost := s.refusal(p); lost > 0 {
			s.inFlight = append(s.inFlight, message{from: p.to, to: p.from, lostAt: lost})
		}
		v := s.view(receiver.applied)
		if !receiver.ready && !s.rules.omits("own log of a voter") {
			return
		}
		if b.applied < v.lostAt[p.from] && !s.rules.omits("refusal") {
			return
		}
		if b.votersIndex != v.votersIndex && !s.rules.omits("same voters") {
			return
		}
		end := s.clock(p.to) + b.bound*(1+clockDrift)
		if s.rules.omits("drift") {
			end = s.clock(p.to) + b.bound*(1-clockDrift)
		}
		if receiver.promised[p.from] < end || s.rules.omits("longest promise counts") {
			receiver.promised[p.from] = end
		}
		s.inFlight = append(s.inFlight, message{from: p.to, to: p.from,
			answer: &answer{process: b.process, seq: b.seq, votersIndex: v.votersIndex, cleared: s.clearedByVoter(p.to)}})
		return
	}
	a := p.answer
	b, ok := receiver.heartbeats[a.seq]
	v := s.view(receiver.applied)
	if !ok {
		return
	}
	if a.process != receiver.process && !s.rules.omits("answers to this process") {
		return
	}
	if a.votersIndex != v.votersIndex && !s.rules.omits("same voters") {
		return
	}
	if receiver.applied < receiver.revoked && !s.rules.omits("no lease until the loss is applied") {
		return
	}
	if s.rules.omits("t0 before sending") {
		b.at = s.clock(p.to)
	}
	receiver.grantedUntil[p.from] = max(receiver.grantedUntil[p.from], b.at+b.bound)
	receiver.clearedBy[p.from] = max(receiver.clearedBy[p.from], a.cleared)
	for c := quorumValue(receiver.clearedBy, v.voters); receiver.cleared < c; {
		receiver.cleared++
		receiver.clearedAt[receiver.cleared] = s.clock(p.to)
	}
	s.activateOwner(p.to)
}

// clearedByVoter returns the log index up to which the promises of voter v to old owners have all expired.
func (s *sim) clearedByVoter(v int) int {
	voter := &s.nodes[v]
	if s.clock(v) < voter.startedAt+longestLease*(1+clockDrift) && !s.rules.omits("silence after a restart") {
		return 0
	}
	for i := 1; i <= voter.applied; i++ {
		if s.clock(v) < voter.takeoverWait[i] && !s.rules.omits("waiting for promises") {
			return i - 1
		}
	}
	if s.rules.omits("clearance by voters that know") {
		return len(s.committed)
	}
	return voter.applied
}

// commit writes entry e to the logs of the given set of nodes, replacing their uncommitted entries.
func (s *sim) commit(e uint8, quorum int) {
	s.committed = append(s.committed, e)
	for n := range nodeCount {
		if inSet(quorum, n) {
			s.nodes[n].log = append([]uint8(nil), s.committed...)
		}
	}
	if e >= entryVoters {
		s.votersAppliedAt = 0
	}
}

// possibleEntries lists the entries that a leader may commit now; duplicates make an entry more likely. It also
// records when a quorum has applied the current set of voters.
func (s *sim) possibleEntries() (out []uint8) {
	current := s.view(len(s.committed))
	if len(s.committed) >= s.rules.entries {
		return nil
	}
	if current.owner == noOwner {
		return []uint8{entryAssign + A, entryAssign + B}
	}
	out = append(out, entryTakeover+A, entryTakeover+B, entryUnassign)
	if !current.releasing {
		out = append(out, entryRelease)
	} else if s.releasedEpoch[current.owner] >= current.epoch {
		out = append(out, entryMove+A, entryMove+B, entryMove+A, entryMove+B)
	}
	for n := range 2 { // Either member may be the leader.
		o := &s.nodes[n]
		if current.takeoverIndex == 0 || o.cleared < current.takeoverIndex {
			continue
		}
		oldServiceStopped := s.clock(n) >= o.clearedAt[current.takeoverIndex]+killTimeout*(1+clockDrift)
		if oldServiceStopped || s.rules.omits("kill timeout") {
			out = append(out, entrySettle)
			break
		}
	}
	appliedVoters := 0
	for n := range nodeCount {
		if inSet(current.voters, n) && s.nodes[n].applied >= current.votersIndex {
			appliedVoters++
		}
	}
	if appliedVoters >= quorumSize(current.voters) && s.votersAppliedAt == 0 {
		s.votersAppliedAt = s.now
	}
	oldLeasesExpired := s.votersAppliedAt > 0 && s.now > s.votersAppliedAt+longestLease*(1+2*clockDrift)
	if oldLeasesExpired || s.rules.omits("changes of voters apart") {
		for n := range nodeCount {
			if set := current.voters ^ 1<<n; set != 0 {
				out = append(out, uint8(entryVoters+set))
			}
		}
	}
	return out
}

// step performs one random event.
func (s *sim) step() {
	pick := func(n int) int { return s.rnd.IntN(n) }
	switch k := pick(100); {
	case k < 12: // A member sends heartbeats.
		n := pick(2)
		bound := longestLease
		if pick(2) == 0 {
			bound = shortestLease
		}
		for v := range nodeCount {
			if pick(4) > 0 {
				s.sendHeartbeat(n, v, bound)
			}
		}
	case k < 66: // A message is delivered or lost.
		if len(s.inFlight) == 0 {
			return
		}
		i := pick(len(s.inFlight))
		p := s.inFlight[i]
		if pick(4) > 0 { // Otherwise the message stays in flight and is duplicated.
			s.inFlight[i] = s.inFlight[len(s.inFlight)-1]
			s.inFlight = s.inFlight[:len(s.inFlight)-1]
		}
		if pick(8) > 0 {
			s.deliver(p)
		}
		if len(s.inFlight) > 12 { // Limit the number of very late messages.
			s.inFlight = s.inFlight[1:]
		}
	case k < 72: // Time passes.
		s.now += s.rnd.ExpFloat64() * shortestLease / 2
	case k < 88: // A node applies or receives entries.
		n := pick(nodeCount)
		node := &s.nodes[n]
		isCommitted := func(i int) bool { return i < min(len(node.log), len(s.committed)) && node.log[i] == s.committed[i] }
		if isCommitted(node.applied) {
			to := node.applied + 1
			for pick(4) == 0 && isCommitted(to) {
				to++
			}
			s.apply(n, to)
		} else if len(s.committed) > 0 && pick(2) == 0 { // Replication truncates a conflicting tail.
			node.log = append([]uint8(nil), s.committed[:max(node.applied, pick(len(s.committed))+1)]...)
			if node.applied == len(node.log) {
				node.ready = true
				if s.onApply != nil {
					s.onApply(n)
				}
			}
		}
	case k < 91: // A node restarts.
		s.start(pick(nodeCount))
	case k < 92: // A failing leader leaves an entry that no other node has.
		n := pick(nodeCount)
		if node := &s.nodes[n]; len(node.log) == len(s.committed) && len(s.committed) < s.rules.entries {
			node.log = append(append([]uint8(nil), node.log...), entryRelease)
		}
	case k < 95: // The owner completes a release.
		n := pick(2)
		if v := s.view(s.nodes[n].applied); v.owner == n && v.releasing {
			s.nodes[n].vipUntil, s.nodes[n].serviceUntil, s.releasedEpoch[n] = s.now, s.now, max(s.releasedEpoch[n], v.epoch)
		}
	default: // The leader commits an entry.
		out := s.possibleEntries()
		if len(out) == 0 || pick(3) > 0 {
			return
		}
		e := out[pick(len(out))]
		set := s.view(len(s.committed)).voters
		if e >= entryVoters {
			set = int(e) - entryVoters
		}
		var quorum []int
		for m := range 1 << nodeCount {
			if isMinimalQuorum(m, set) {
				quorum = append(quorum, m)
			}
		}
		s.commit(e, quorum[pick(len(quorum))])
	}
}

// runMessages plays random runs with consecutive seeds until the time limit or the first violation. Each run
// ends with a liveness check.
func runMessages(r *rules, seed uint64, limit time.Duration) (violation string, runs int, failedSeed uint64) {
	for began := time.Now(); time.Since(began) < limit; seed, runs = seed+1, runs+1 {
		s := newSim(r, seed)
		for range 400 {
			s.step()
			if s.violation != "" {
				return s.violation, runs + 1, seed
			}
		}
		if r.stoppedClock {
			if w := s.stopOwnersClock(); w != "" {
				return w, runs + 1, seed
			}
			continue
		}
		if w := s.checkRecovery(int(seed % (nodeCount + 1))); w != "" {
			return w, runs + 1, seed
		}
	}
	return "", runs, 0
}

// checkRecovery continues without faults and returns a violation unless an owner soon becomes and stays
// active. The node dead stays down; nodeCount means that all nodes are up. The leader takes the group from a
// dead owner once the promises of a quorum have expired.
func (s *sim) checkRecovery(dead int) string {
	s.inFlight = nil
	began, activeSince := s.now, -1.0
	current := s.view(len(s.committed))
	alive := current.voters
	if dead < nodeCount {
		alive &^= 1 << dead
	}
	if bits.OnesCount(uint(alive)) < quorumSize(current.voters) {
		return ""
	}
	for ; s.now < began+4*longestLease; s.now += 10 {
		current := s.view(len(s.committed))
		for n := range nodeCount {
			o := &s.nodes[n]
			if n == dead {
				continue
			}
			o.log = append([]uint8(nil), s.committed...)
			if o.applied == len(o.log) {
				o.ready = true
			}
			for o.applied < len(s.committed) {
				s.apply(n, o.applied+1)
			}
		}
		for n := range 2 {
			for v := range nodeCount {
				if n != dead && v != dead && inSet(current.voters, v) {
					s.sendHeartbeat(n, v, shortestLease)
				}
			}
		}
		for len(s.inFlight) > 0 {
			p := s.inFlight[0]
			s.inFlight = s.inFlight[1:]
			s.deliver(p)
		}
		if s.violation != "" {
			return s.violation
		}
		o := current.owner
		if o == noOwner {
			to := A
			if dead == A {
				to = B
			}
			s.commit(uint8(entryAssign+to), alive)
			continue
		}
		expiredPromises := 0
		for v := range nodeCount {
			if inSet(alive, v) && s.nodes[v].promised[o] < s.clock(v) {
				expiredPromises++
			}
		}
		switch {
		case o == dead && expiredPromises >= quorumSize(current.voters):
			s.commit(uint8(entryTakeover+1-o), alive)
		case current.releasing && o != dead:
			s.nodes[o].vipUntil, s.nodes[o].serviceUntil, s.releasedEpoch[o] = s.now, s.now, current.epoch
			s.commit(uint8(entryMove+o), alive)
		case o != dead && s.nodes[o].vipUntil > s.now && s.activeEpoch[o] == current.epoch:
			if activeSince < 0 {
				activeSince = s.now
			}
			continue
		}
		activeSince = -1
	}
	if activeSince < 0 || activeSince > began+2*longestLease+2*shortestLease+killTimeout*(1+2*clockDrift) {
		return fmt.Sprintf("nobody acts %.0f ms after the faults; dead: %d", 4*longestLease, dead)
	}
	return ""
}
