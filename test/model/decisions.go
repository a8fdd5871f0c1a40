package main

import (
	"math/bits"
)

// The nodes of the model. A and B are members and can own the only group. A, B and the witness W vote
// initially. D is a spare node that can become a voter. A set of nodes is a bit mask.
const (
	A, B, W, D = 0, 1, 2, 3
	nodeCount  = 4
	noOwner    = 2 // the owner of an unowned group
	maxEntries = 9 // capacity of the log, including the entries that the liveness check adds
)

var nodeNames = [nodeCount]string{"A", "B", "W", "D"}

// Kinds of log entries. Some take an argument, which is added to the constant.
const (
	entryTakeover = 1  // +n: node n becomes the owner without a release by the previous owner
	entryRelease  = 3  // the owner must release the group
	entryMove     = 4  // +n: node n becomes the owner after the previous owner has released the group
	entrySettle   = 6  // a quorum has cleared the takeover, so no previous owner can be active
	entryUnassign = 10 // a takeover that leaves the group unowned (message model only)
	entryAssign   = 11 // +n: node n becomes the owner of an unowned group (message model only)
	entryVoters   = 16 // +set: the set of voters changes
)

// state is one state of the exhaustive search. Times are remaining ticks. Arrays of length 2 are indexed by
// member. When a node restarts, its log and its VIP survive, but its memory is lost.
type state struct {
	committed        uint8                            // number of committed entries
	log              [maxEntries + 1]uint8            // the entries, starting at index 1
	voterChangeDelay uint8                            // time until the set of voters may change again
	logged           [nodeCount]uint8                 // last index in the node's log on disk
	applied          [nodeCount]uint8                 // last index that the node has applied
	ready            [nodeCount]bool                  // the node has applied its whole log since it started
	restartDelay     [nodeCount]uint8                 // time until all promises of the node's previous process have expired
	promise          [nodeCount][2]uint8              // time left of each voter's promise to each member
	takeoverWait     [nodeCount][maxEntries + 1]uint8 // by voter and takeover entry: time left of the promise to the old owner
	granted          [2][nodeCount]uint8              // lease time that each member holds from each voter
	previousLease    [2]uint8                         // lease time left from the previous set of voters
	clearedBy        [2][nodeCount]uint8              // latest takeover that each voter has reported to the member as cleared
	cleared          [2]uint8                         // latest takeover that a quorum has reported as cleared
	releasedEpoch    [2]uint8                         // latest epoch that the member has released; the leader may learn it at any time
	activeEpoch      [2]uint8                         // latest epoch in which the member was active
	// lateVoters is the set of voters whose answers to the member's previous process are still in flight. It
	// is used only when the rule "answers to this process" is omitted.
	lateVoters  [2]uint8
	staleEpoch  uint8    // 1 if a member was active in an older epoch than the other member
	vipLifetime [2]uint8 // time until the kernel removes the VIP, even if the agent is dead
}

// rules sets the bounds of a search and the protocol rule to omit.
type rules struct {
	entries               int  // maximum number of log entries
	shortLease, longLease int  // lease lengths that a heartbeat may request, in ticks
	drift                 int  // ticks by which a clock may be ahead
	releases              bool // include switchovers
	voterChanges          bool // include changes of the set of voters
	settles               bool // include entries that settle a takeover
	noRestarts            bool // exclude restarts
	standbyHeartbeats     bool // include heartbeats of the member that is not the owner
	firstVoters           int  // the initial set of voters; 0 means A, B and W
	neverVote             int  // the set of nodes that get no vote
	omittedRule           string

	stoppedClock bool // each random run ends with stopOwnersClock
}

func (r *rules) omits(rule string) bool { return r.omittedRule != "" && r.omittedRule == rule }

// allowsVoters reports whether the search includes a set of voters. With dynamic quorum, one voter is enough.
func (r *rules) allowsVoters(set int) bool { return set != 0 && set&r.neverVote == 0 }

// start returns the first state. Index 0 of the log holds no entry, so it stores the first set of voters.
func (r *rules) start() state {
	s := state{ready: [nodeCount]bool{true, true, true, true}}
	if r.firstVoters != 0 {
		s.log[0] = uint8(entryVoters + r.firstVoters)
	}
	return s
}

// view is the replicated state after a prefix of the log.
type view struct {
	owner, epoch        int
	releasing           bool
	takeoverIndex       int    // index of the latest takeover if it is not settled, otherwise 0
	lostAt              [3]int // by owner: index of the latest entry that took the group from it
	voters, votersIndex int
}

// view returns the replicated state after k entries. The caller must not modify it.
func (s *state) view(k int) *view {
	if s.log != lastViews.log {
		h := viewCache[s.log]
		if h == nil {
			h = new([maxEntries + 1]view)
			for i := range h {
				h[i] = s.computeView(i)
			}
			viewCache[s.log] = h
		}
		lastViews.log, lastViews.views = s.log, h
	}
	return &lastViews.views[k]
}

// The views of each log are cached, and those of the last log are kept outside the map for speed. The caches
// are not safe for concurrent use.
var (
	viewCache = map[[maxEntries + 1]uint8]*[maxEntries + 1]view{}
	lastViews struct {
		log   [maxEntries + 1]uint8
		views *[maxEntries + 1]view
	}
)

func init() {
	lastViews.log[0] = 1 // No real log starts with this value, so the first lookup misses.
}

func (s *state) computeView(k int) view {
	v := view{owner: A, epoch: 1, voters: 1<<A | 1<<B | 1<<W}
	for i := 0; i <= k; i++ {
		switch e := int(s.log[i]); {
		case e >= entryVoters:
			v.voters, v.votersIndex = e-entryVoters, i
		case e == entryTakeover+A, e == entryTakeover+B:
			v.lostAt[v.owner] = i
			v.owner, v.epoch, v.releasing, v.takeoverIndex = e-entryTakeover, v.epoch+1, false, i
		case e == entryUnassign:
			v.lostAt[v.owner] = i
			v.owner, v.releasing, v.takeoverIndex = noOwner, false, i
		case e == entryAssign+A, e == entryAssign+B:
			v.owner, v.epoch = e-entryAssign, v.epoch+1
		case e == entryRelease:
			v.releasing = true
		case e == entryMove+A, e == entryMove+B:
			v.owner, v.epoch, v.releasing = e-entryMove, v.epoch+1, false
		case e == entrySettle:
			v.takeoverIndex = 0
		}
	}
	return v
}

func inSet(set, n int) bool  { return set>>n&1 == 1 }
func quorumSize(set int) int { return bits.OnesCount(uint(set))/2 + 1 }

// isMinimalQuorum reports whether subset is a smallest possible majority of voters.
func isMinimalQuorum(subset, voters int) bool {
	return subset&^voters == 0 && bits.OnesCount(uint(subset)) == quorumSize(voters)
}

// quorumTicks returns the largest value that a majority of the set reaches. Unlike quorumValue, it does not
// allocate.
func quorumTicks(of *[nodeCount]uint8, set int) uint8 {
	var sorted [nodeCount]uint8
	k := 0
	for n := range nodeCount {
		if inSet(set, n) {
			i := k
			for ; i > 0 && sorted[i-1] < of[n]; i-- {
				sorted[i] = sorted[i-1]
			}
			sorted[i] = of[n]
			k++
		}
	}
	return sorted[k/2]
}

func (r *rules) longestPromise() uint8 { return uint8(r.longLease + r.drift) }

// mayHaveExpired reports whether a node may consider a timer expired, because its clock may be ahead by the
// drift.
func (r *rules) mayHaveExpired(left uint8) bool { return int(left) <= r.drift }

func (r *rules) remainingLease(s *state, n int, v *view) uint8 {
	return max(quorumTicks(&s.granted[n], v.voters), s.previousLease[n])
}

// activateOwners gives each member the VIP as early and for as long as the rules allow, which is the worst
// case.
func (r *rules) activateOwners(s *state) {
	for n := range 2 {
		v := s.view(int(s.applied[n]))
		if v.owner != n || v.releasing {
			continue
		}
		if !s.ready[n] && !r.omits("own log of an owner") {
			continue
		}
		if int(s.cleared[n]) < v.takeoverIndex && !r.omits("clearance") {
			continue
		}
		if t := r.remainingLease(s, n, v); t > 0 {
			s.vipLifetime[n] = max(s.vipLifetime[n], t)
			if int(s.activeEpoch[1-n]) > v.epoch {
				s.staleEpoch = 1
			}
			s.activeEpoch[n] = uint8(v.epoch)
		}
	}
}

// lastTakeover returns the index of the latest takeover at or before index i, or 0 if there is none.
func (s *state) lastTakeover(i int) uint8 {
	for ; i > 0; i-- {
		if s.log[i] == entryTakeover+A || s.log[i] == entryTakeover+B {
			return uint8(i)
		}
	}
	return 0
}

// clearedByVoter returns the latest takeover up to which the promises of voter v to old owners have all expired.
func (r *rules) clearedByVoter(s *state, v int) uint8 {
	if !r.mayHaveExpired(s.restartDelay[v]) && !r.omits("silence after a restart") {
		return 0
	}
	if r.omits("only promises from before") {
		for n, i := range s.view(int(s.applied[v])).lostAt[:2] {
			if i > 0 && !r.mayHaveExpired(s.promise[v][n]) {
				return s.lastTakeover(i - 1)
			}
		}
	}
	for i := 1; i <= int(s.applied[v]); i++ {
		if !r.mayHaveExpired(s.takeoverWait[v][i]) && !r.omits("waiting for promises") {
			return s.lastTakeover(i - 1)
		}
	}
	if r.omits("clearance by voters that know") {
		return s.lastTakeover(int(s.committed))
	}
	return s.lastTakeover(int(s.applied[v]))
}

// heartbeat models a heartbeat from member n to voter v and its answer as one step, because a delay would
// only shorten the lease. It reports whether the voter answered.
func (r *rules) heartbeat(s *state, n, v, bound int) bool {
	memberView, voterView := s.view(int(s.applied[n])), s.view(int(s.applied[v]))
	switch {
	case !s.ready[v] && !r.omits("own log of a voter"):
		return false
	case int(s.applied[n]) < voterView.lostAt[n] && !r.omits("refusal"):
		return false
	case !r.omits("same voters") && memberView.votersIndex != voterView.votersIndex, !inSet(memberView.voters, v):
		return false
	}
	p := uint8(bound + r.drift)
	if r.omits("drift") {
		p = uint8(bound)
	}
	if r.omits("longest promise counts") {
		s.promise[v][n] = p
	} else {
		s.promise[v][n] = max(s.promise[v][n], p)
	}
	s.granted[n][v] = max(s.granted[n][v], uint8(bound))
	s.clearedBy[n][v] = max(s.clearedBy[n][v], r.clearedByVoter(s, v))
	s.cleared[n] = max(s.cleared[n], quorumTicks(&s.clearedBy[n], memberView.voters))
	r.activateOwners(s)
	return true
}

// apply applies the next log entry on node n.
func (r *rules) apply(s *state, n int) {
	i := int(s.applied[n]) + 1
	before := s.view(i - 1)
	if e := s.log[i]; e >= entryVoters && n < 2 {
		s.previousLease[n] = r.remainingLease(s, n, before)
		s.granted[n], s.clearedBy[n] = [nodeCount]uint8{}, [nodeCount]uint8{}
	} else if e == entryTakeover+A || e == entryTakeover+B {
		s.takeoverWait[n][i] = s.promise[n][before.owner]
	}
	s.applied[n] = uint8(i)
	if i >= int(s.logged[n]) {
		s.ready[n] = true
	}
	r.activateOwners(s)
}

func (r *rules) restart(s *state, n int) {
	s.applied[n], s.ready[n] = 0, s.logged[n] == 0
	s.restartDelay[n], s.promise[n], s.takeoverWait[n] = r.longestPromise(), [2]uint8{}, [maxEntries + 1]uint8{}
	if n < 2 {
		for v := range nodeCount {
			if r.omits("answers to this process") && s.granted[n][v] > 0 {
				s.lateVoters[n] |= 1 << v
			}
		}
		s.granted[n], s.previousLease[n], s.clearedBy[n], s.cleared[n] = [nodeCount]uint8{}, 0, [nodeCount]uint8{}, 0
	}
}

// tick advances all timers by one tick.
func (r *rules) tick(s *state) {
	dec := func(p *uint8) {
		if *p > 0 {
			*p--
		}
	}
	v := s.view(int(s.committed))
	appliedVoters := 0
	for n := range nodeCount {
		if inSet(v.voters, n) && int(s.applied[n]) >= v.votersIndex {
			appliedVoters++
		}
		dec(&s.restartDelay[n])
		for i := range s.takeoverWait[n] {
			dec(&s.takeoverWait[n][i])
		}
		for o := range 2 {
			dec(&s.promise[n][o])
			dec(&s.granted[o][n])
		}
	}
	// The delay between changes of the voters starts when a quorum has applied the last change.
	if appliedVoters >= quorumSize(v.voters) || s.voterChangeDelay < r.longestPromise() {
		dec(&s.voterChangeDelay)
	}
	for o := range 2 {
		dec(&s.previousLease[o])
		dec(&s.vipLifetime[o])
	}
}

// propose commits entry e by writing it to the logs of the given set of nodes. The proof does not depend on
// which node leads or why it proposes the entry.
func (r *rules) propose(s *state, e uint8, quorum int) {
	s.committed++
	s.log[s.committed] = e
	for n := range nodeCount {
		if inSet(quorum, n) {
			s.logged[n] = s.committed
		}
	}
	if e >= entryVoters {
		s.voterChangeDelay = r.longestPromise()
	}
}

// normalize clears the values that no rule can read again, so that equivalent states become equal.
func (r *rules) normalize(s *state) {
	clearIfExpired := func(left *uint8) {
		if r.mayHaveExpired(*left) {
			*left = 0
		}
	}
	for v := range nodeCount {
		clearIfExpired(&s.restartDelay[v])
		clearIfExpired(&s.promise[v][A])
		clearIfExpired(&s.promise[v][B])
		for i := range s.takeoverWait[v] {
			clearIfExpired(&s.takeoverWait[v][i])
		}
	}
	clearIfExpired(&s.voterChangeDelay)
	if int(s.committed) < r.entries {
		return
	}
	// The log is complete. A lease matters only to a present or future owner, and a promise only to a voter that has
	// yet to apply a takeover from that member.
	last := s.view(int(s.committed))
	for n := range 2 {
		owns := false
		for k := int(s.applied[n]); k <= int(s.committed); k++ {
			owns = owns || s.view(k).owner == n
		}
		if !owns {
			s.granted[n], s.previousLease[n], s.clearedBy[n], s.cleared[n] = [nodeCount]uint8{}, 0, [nodeCount]uint8{}, 0
		}
		for v := range nodeCount {
			if s.view(int(s.applied[v])).lostAt[n] == last.lostAt[n] {
				s.promise[v][n] = 0
			}
		}
	}
}

// emitSuccessors calls emit for every state that one step can reach, with a description of the step.
func (r *rules) emitSuccessors(from state, emit func(state, string)) {
	try := func(description string, f func(*state)) {
		s := from
		f(&s)
		r.normalize(&s)
		if s != from {
			emit(s, description)
		}
	}
	current := from.view(int(from.committed))
	members := current.voters | 1<<A | 1<<B
	for n := range 2 {
		sendsHeartbeats := r.standbyHeartbeats || from.view(int(from.applied[n])).owner == n
		for v := range nodeCount {
			if !inSet(members, v) || !sendsHeartbeats {
				continue
			}
			try(nodeNames[n]+" is answered by "+nodeNames[v], func(s *state) { r.heartbeat(s, n, v, r.longLease) })
			if r.shortLease != r.longLease {
				try(nodeNames[n]+" is answered by "+nodeNames[v]+" (short bound)", func(s *state) { r.heartbeat(s, n, v, r.shortLease) })
			}
		}
		for v := range nodeCount {
			if inSet(int(from.lateVoters[n]), v) && from.granted[n][v] == 0 {
				try(nodeNames[n]+" counts a late answer to the previous process from "+nodeNames[v], func(s *state) {
					s.granted[n][v] = uint8(r.longLease)
					r.activateOwners(s)
				})
			}
		}
		if v := from.view(int(from.applied[n])); v.owner == n && v.releasing && int(from.releasedEpoch[n]) < v.epoch {
			try(nodeNames[n]+" has released and says so", func(s *state) { s.vipLifetime[n], s.releasedEpoch[n] = 0, uint8(v.epoch) })
		}
	}
	for n := range nodeCount {
		if !inSet(members, n) {
			continue
		}
		if from.applied[n] < from.logged[n] {
			try(nodeNames[n]+" applies "+describeEntry(from.log[from.applied[n]+1]), func(s *state) { r.apply(s, n) })
		}
		if from.logged[n] < from.committed {
			try(nodeNames[n]+" gets the next entry", func(s *state) { s.logged[n]++ })
		}
		if !r.noRestarts {
			try(nodeNames[n]+" restarts", func(s *state) { r.restart(s, n) })
		}
	}
	try("a tick", r.tick)
	if int(from.committed) >= r.entries {
		return
	}
	commit := func(e uint8) {
		set := current.voters
		if e >= entryVoters {
			set = int(e) - entryVoters
		}
		for quorum := range 1 << nodeCount {
			if isMinimalQuorum(quorum, set) {
				try("committed by "+formatSet(quorum)+": "+describeEntry(e), func(s *state) { r.propose(s, e, quorum) })
			}
		}
	}
	commit(entryTakeover + A)
	commit(entryTakeover + B)
	if r.releases {
		if !current.releasing {
			commit(entryRelease)
		} else if int(from.releasedEpoch[current.owner]) >= current.epoch {
			commit(entryMove + A)
			commit(entryMove + B)
		}
	}
	// Either member may be the leader.
	if r.settles && current.takeoverIndex > 0 && int(max(from.cleared[A], from.cleared[B])) >= current.takeoverIndex {
		commit(entrySettle)
	}
	if r.voterChanges && (r.mayHaveExpired(from.voterChangeDelay) || r.omits("changes of voters apart")) {
		for n := range nodeCount {
			if set := current.voters ^ 1<<n; r.allowsVoters(set) {
				commit(uint8(entryVoters + set))
			}
		}
	}
}

func describeEntry(e uint8) string {
	switch {
	case e >= entryVoters:
		return "the voters are " + formatSet(int(e)-entryVoters)
	case e == entryRelease:
		return "the owner is to release"
	case e == entrySettle:
		return "the owner is settled"
	case e >= entryMove:
		return "released, now owned by " + nodeNames[e-entryMove]
	}
	return "taken, now owned by " + nodeNames[e-entryTakeover]
}

func formatSet(set int) (out string) {
	for n := range nodeCount {
		if inSet(set, n) {
			out += nodeNames[n]
		}
	}
	return out
}

// checkSafety describes the invariant that s violates, or returns "".
func (r *rules) checkSafety(s state) string {
	if s.vipLifetime[A] > 0 && s.vipLifetime[B] > 0 {
		return "A and B both have the address"
	}
	if s.staleEpoch > 0 {
		return "somebody acts for an epoch that has ended"
	}
	return ""
}

// canRecover checks liveness. It continues from s without faults and reports whether an owner soon becomes
// active and stays active. The node dead stays down; nodeCount means that all nodes are up.
func (r *rules) canRecover(s state, dead int) bool {
	activeTicks := 0
	for t, before := 0, s; t < 4*(r.longLease+r.drift)+4; t, before = t+1, s {
		for range 3 {
			current := s.view(int(s.committed))
			for n := range nodeCount {
				inCluster := n <= B || inSet(current.voters, n)
				if n == dead || !inCluster {
					continue
				}
				s.logged[n] = s.committed
				for s.applied[n] < s.committed {
					r.apply(&s, n)
				}
			}
			for n := range 2 {
				for v := range nodeCount {
					if n != dead && v != dead && inSet(current.voters, v) {
						r.heartbeat(&s, n, v, r.longLease)
					}
				}
			}
			if int(s.committed) == maxEntries {
				continue
			}
			alive := current.voters
			if dead < nodeCount {
				alive &^= 1 << dead
			}
			if bits.OnesCount(uint(alive)) < quorumSize(current.voters) {
				return true // The protocol promises no progress without a quorum.
			}
			o := current.owner
			switch {
			case o == dead:
				expiredPromises := 0
				for v := range nodeCount {
					if inSet(alive, v) && r.mayHaveExpired(s.promise[v][o]) {
						expiredPromises++
					}
				}
				if expiredPromises >= quorumSize(current.voters) {
					r.propose(&s, uint8(entryTakeover+1-o), alive)
				}
			case current.releasing:
				s.vipLifetime[o], s.releasedEpoch[o] = 0, uint8(current.epoch)
				to := 1 - o
				if to == dead {
					to = o
				}
				r.propose(&s, uint8(entryMove+to), alive)
			}
		}
		current := s.view(int(s.committed))
		if o := current.owner; o != dead && s.vipLifetime[o] > 0 && int(s.activeEpoch[o]) == current.epoch {
			activeTicks++
		} else {
			activeTicks = 0
		}
		r.tick(&s)
		if s == before { // This is a fixed point, so later ticks change nothing.
			return activeTicks > 0
		}
	}
	return activeTicks >= 2*r.longLease
}
