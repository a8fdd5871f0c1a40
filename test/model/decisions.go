package main

import (
	"math/bits"
)

// The corrected protocol. A and B can own the one group; A, B and W vote at first, D is a spare voter for changes of
// the set.
const (
	A, B, W, D = 0, 1, 2, 3
	nodes      = 4
	nobody     = 2 // as an owner
	capacity   = 9 // entries, those of the recovery at the end included
)

var names = [nodes]string{"A", "B", "W", "D"}

// Entries of the log.
const (
	take   = 1  // take+n: n becomes the owner, whatever the one before says
	free   = 3  // the owner is to release
	move   = 4  // move+n: n becomes the owner, the one before has released
	settle = 6  // a majority has cleared the takeover: whoever was before the owner is out for good
	drop   = 10 // taken, and nobody becomes the owner (messages.go only, as the next one)
	give   = 11 // give+n: nobody had it, n becomes the owner
	config = 16 // config+set
)

// world is one state. Times are ticks that remain. Everything of a node but logged and kernel is lost when its
// process ends.
type world struct {
	n       uint8                      // committed entries
	e       [capacity + 1]uint8        // from 1
	quiet   uint8                      // until the set of voters may change again
	logged  [nodes]uint8               // how far the log on its disk goes
	applied [nodes]uint8               // how far its copy of the state goes
	ready   [nodes]bool                // its copy has reached the end of its own log since the process began
	forgot  [nodes]uint8               // until every promise of the previous process has expired
	promise [nodes][2]uint8            // of a voter to an owner
	wait    [nodes][capacity + 1]uint8 // of a voter: the promise that the entry broke
	right   [2][nodes]uint8            // of an owner, by the answers of each voter
	before  [2]uint8                   // by the answers of the set of voters before
	over    [2][nodes]uint8            // newest takeover that has ended for a voter, as it answered
	cleared [2]uint8                   // and for a majority
	said    [2]uint8                   // newest epoch released; the report may come at any time
	served  [2]uint8                   // newest epoch it acted for; the same
	// voters whose answers to a process before are still under way (matters only without that rule)
	late   [2]uint8
	stale  uint8    // somebody acted for an epoch after another had acted for a later one
	kernel [2]uint8 // until the address is gone, whatever the process does
}

// rules says what is searched, and which rule is taken out.
type rules struct {
	entries, short, long, drift int
	releases, configs, settles  bool
	calm, standby               bool
	firstVoters                 int // the set of voters at the start; 0: A, B and W
	neverVote                   int // the set of nodes that get no vote
	without                     string

	stoppedClock bool // each random run ends with stopOwnersClock
}

func (r *rules) no(rule string) bool { return r.without != "" && r.without == rule }

// allowsVoters reports whether the search includes a set of voters. With dynamic quorum, one voter is enough.
func (r *rules) allowsVoters(set int) bool { return set != 0 && set&r.neverVote == 0 }

// start returns the first state. Index 0 of the log holds no entry, so it stores the first set of voters.
func (r *rules) start() world {
	s := world{ready: [nodes]bool{true, true, true, true}}
	if r.firstVoters != 0 {
		s.e[0] = uint8(config + r.firstVoters)
	}
	return s
}

// view is the replicated state after some entries.
type view struct {
	owner, epoch int
	releasing    bool
	taken        int    // the newest entry that took the group without a release and is not settled; 0: none
	lost         [3]int // per node: the newest entry that took something from it
	set, setAt   int
}

func (s *world) view(k int) *view {
	if s.e != known.log {
		h := histories[s.e]
		if h == nil {
			h = new([capacity + 1]view)
			for i := range h {
				h[i] = s.after(i)
			}
			histories[s.e] = h
		}
		known.log, known.views = s.e, h
	}
	return &known.views[k]
}

// What logs lead to is computed once.
var (
	histories = map[[capacity + 1]uint8]*[capacity + 1]view{}
	known     struct {
		log   [capacity + 1]uint8
		views *[capacity + 1]view
	}
)

func init() {
	known.log[0] = 1 // no log is like that
}

func (s *world) after(k int) view {
	v := view{owner: A, epoch: 1, set: 1<<A | 1<<B | 1<<W}
	for i := 0; i <= k; i++ {
		switch e := int(s.e[i]); {
		case e >= config:
			v.set, v.setAt = e-config, i
		case e == take+A, e == take+B:
			v.lost[v.owner] = i
			v.owner, v.epoch, v.releasing, v.taken = e-take, v.epoch+1, false, i
		case e == drop:
			v.lost[v.owner] = i
			v.owner, v.releasing, v.taken = nobody, false, i
		case e == give+A, e == give+B:
			v.owner, v.epoch = e-give, v.epoch+1
		case e == free:
			v.releasing = true
		case e == move+A, e == move+B:
			v.owner, v.epoch, v.releasing = e-move, v.epoch+1, false
		case e == settle:
			v.taken = 0
		}
	}
	return v
}

func has(set, n int) bool { return set>>n&1 == 1 }
func need(set int) int    { return bits.OnesCount(uint(set))/2 + 1 }

// most is the largest value that a majority of the set reaches.
func most(of *[nodes]uint8, set int) uint8 {
	var sorted [nodes]uint8
	k := 0
	for n := range nodes {
		if has(set, n) {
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

func (r *rules) longest() uint8 { return uint8(r.long + r.drift) }

// isOver: the voter's clock may have gained the drift.
func (r *rules) isOver(left uint8) bool { return int(left) <= r.drift }

func (r *rules) lease(s *world, n int, v *view) uint8 {
	return max(most(&s.right[n], v.set), s.before[n])
}

// act: an address is there as soon and as long as the rules allow.
func (r *rules) act(s *world) {
	for n := range 2 {
		v := s.view(int(s.applied[n]))
		if v.owner != n || v.releasing || !s.ready[n] && !r.no("own log of an owner") {
			continue
		}
		if int(s.cleared[n]) < v.taken && !r.no("clearance") {
			continue
		}
		if t := r.lease(s, n, v); t > 0 {
			s.kernel[n] = max(s.kernel[n], t)
			if int(s.served[1-n]) > v.epoch {
				s.stale = 1
			}
			s.served[n] = uint8(v.epoch)
		}
	}
}

// takeover is the newest takeover up to an entry: only takeovers are cleared.
func (s *world) takeover(i int) uint8 {
	for ; i > 0; i-- {
		if s.e[i] == take+A || s.e[i] == take+B {
			return uint8(i)
		}
	}
	return 0
}

func (r *rules) overAt(s *world, v int) uint8 {
	if !r.isOver(s.forgot[v]) && !r.no("silence after a restart") {
		return 0
	}
	if r.no("only promises from before") {
		for n, i := range s.view(int(s.applied[v])).lost[:2] {
			if i > 0 && !r.isOver(s.promise[v][n]) {
				return s.takeover(i - 1)
			}
		}
	}
	for i := 1; i <= int(s.applied[v]); i++ {
		if !r.isOver(s.wait[v][i]) && !r.no("waiting for promises") {
			return s.takeover(i - 1)
		}
	}
	if r.no("clearance by voters that know") {
		return s.takeover(int(s.n))
	}
	return s.takeover(int(s.applied[v]))
}

// heartbeat: n says it to v, v answers, n hears it. Later arrivals only shorten what n may do.
func (r *rules) heartbeat(s *world, n, v, bound int) bool {
	vn, vv := s.view(int(s.applied[n])), s.view(int(s.applied[v]))
	switch {
	case !s.ready[v] && !r.no("own log of a voter"):
		return false
	case int(s.applied[n]) < vv.lost[n] && !r.no("refusal"):
		return false
	case !r.no("same voters") && vn.setAt != vv.setAt, !has(vn.set, v):
		return false
	}
	p := uint8(bound + r.drift)
	if r.no("drift") {
		p = uint8(bound)
	}
	if r.no("longest promise counts") {
		s.promise[v][n] = p
	} else {
		s.promise[v][n] = max(s.promise[v][n], p)
	}
	s.right[n][v] = max(s.right[n][v], uint8(bound))
	s.over[n][v] = max(s.over[n][v], r.overAt(s, v))
	s.cleared[n] = max(s.cleared[n], most(&s.over[n], vn.set))
	r.act(s)
	return true
}

func (r *rules) apply(s *world, n int) {
	i := int(s.applied[n]) + 1
	before := s.view(i - 1)
	if e := s.e[i]; e >= config && n < 2 {
		s.before[n] = r.lease(s, n, before)
		s.right[n], s.over[n] = [nodes]uint8{}, [nodes]uint8{}
	} else if e == take+A || e == take+B {
		s.wait[n][i] = s.promise[n][before.owner]
	}
	s.applied[n] = uint8(i)
	if i >= int(s.logged[n]) {
		s.ready[n] = true
	}
	r.act(s)
}

func (r *rules) restart(s *world, n int) {
	s.applied[n], s.ready[n] = 0, s.logged[n] == 0
	s.forgot[n], s.promise[n], s.wait[n] = r.longest(), [2]uint8{}, [capacity + 1]uint8{}
	if n < 2 {
		for v := range nodes {
			if r.no("answers to this process") && s.right[n][v] > 0 {
				s.late[n] |= 1 << v
			}
		}
		s.right[n], s.before[n], s.over[n], s.cleared[n] = [nodes]uint8{}, 0, [nodes]uint8{}, 0
	}
}

func (r *rules) tick(s *world) {
	dec := func(p *uint8) {
		if *p > 0 {
			*p--
		}
	}
	v := s.view(int(s.n))
	know := 0
	for n := range nodes {
		if has(v.set, n) && int(s.applied[n]) >= v.setAt {
			know++
		}
		dec(&s.forgot[n])
		for i := range s.wait[n] {
			dec(&s.wait[n][i])
		}
		for o := range 2 {
			dec(&s.promise[n][o])
			dec(&s.right[o][n])
		}
	}
	if know >= need(v.set) || s.quiet < r.longest() {
		dec(&s.quiet)
	}
	for o := range 2 {
		dec(&s.before[o])
		dec(&s.kernel[o])
	}
}

// propose: a majority writes the entry to its disks. Who leads, and why it decides so, has no part in the proof.
func (r *rules) propose(s *world, e uint8, by int) {
	s.n++
	s.e[s.n] = e
	for n := range nodes {
		if has(by, n) {
			s.logged[n] = s.n
		}
	}
	if e >= config {
		s.quiet = r.longest()
	}
}

// forget drops what no rule can ever look at again, so that states which differ in nothing that matters are one.
func (r *rules) forget(s *world) {
	ended := func(left *uint8) {
		if r.isOver(*left) {
			*left = 0
		}
	}
	for v := range nodes {
		ended(&s.forgot[v])
		ended(&s.promise[v][A])
		ended(&s.promise[v][B])
		for i := range s.wait[v] {
			ended(&s.wait[v][i])
		}
	}
	ended(&s.quiet)
	if int(s.n) < r.entries {
		return
	}
	last := s.view(int(s.n))
	for n := range 2 {
		owns := false
		for k := int(s.applied[n]); k <= int(s.n); k++ {
			owns = owns || s.view(k).owner == n
		}
		if !owns {
			s.right[n], s.before[n], s.over[n], s.cleared[n] = [nodes]uint8{}, 0, [nodes]uint8{}, 0
		}
		for v := range nodes {
			if s.view(int(s.applied[v])).lost[n] == last.lost[n] {
				s.promise[v][n] = 0
			}
		}
	}
}

func (r *rules) next(from world, emit func(world, string)) {
	try := func(say string, f func(*world)) {
		s := from
		f(&s)
		r.forget(&s)
		if s != from {
			emit(s, say)
		}
	}
	now := from.view(int(from.n))
	members := now.set | 1<<A | 1<<B
	for n := range 2 {
		for v := range nodes {
			if !has(members, v) || !r.standby && from.view(int(from.applied[n])).owner != n {
				continue
			}
			try(names[n]+" is answered by "+names[v], func(s *world) { r.heartbeat(s, n, v, r.long) })
			if r.short != r.long {
				try(names[n]+" is answered by "+names[v]+" (short bound)", func(s *world) { r.heartbeat(s, n, v, r.short) })
			}
		}
		for v := range nodes {
			if has(int(from.late[n]), v) && from.right[n][v] == 0 {
				try(names[n]+" counts a late answer to the previous process from "+names[v], func(s *world) {
					s.right[n][v] = uint8(r.long)
					r.act(s)
				})
			}
		}
		if v := from.view(int(from.applied[n])); v.owner == n && v.releasing && int(from.said[n]) < v.epoch {
			try(names[n]+" has released and says so", func(s *world) { s.kernel[n], s.said[n] = 0, uint8(v.epoch) })
		}
	}
	for n := range nodes {
		if !has(members, n) {
			continue
		}
		if from.applied[n] < from.logged[n] {
			try(names[n]+" applies "+entry(from.e[from.applied[n]+1]), func(s *world) { r.apply(s, n) })
		}
		if from.logged[n] < from.n {
			try(names[n]+" gets the next entry", func(s *world) { s.logged[n]++ })
		}
		if !r.calm {
			try(names[n]+" restarts", func(s *world) { r.restart(s, n) })
		}
	}
	try("a tick", r.tick)
	if int(from.n) >= r.entries {
		return
	}
	commit := func(e uint8) {
		set := now.set
		if e >= config {
			set = int(e) - config
		}
		for by := range 1 << nodes {
			if by&^set == 0 && bits.OnesCount(uint(by)) == need(set) {
				try("committed by "+namesOf(by)+": "+entry(e), func(s *world) { r.propose(s, e, by) })
			}
		}
	}
	commit(take + A)
	commit(take + B)
	if r.releases {
		if !now.releasing {
			commit(free)
		} else if int(from.said[now.owner]) >= now.epoch {
			commit(move + A)
			commit(move + B)
		}
	}
	if r.settles && now.taken > 0 && int(max(from.cleared[A], from.cleared[B])) >= now.taken { // whoever leads may know it
		commit(settle)
	}
	if r.configs && (r.isOver(from.quiet) || r.no("changes of voters apart")) {
		for n := range nodes {
			if set := now.set ^ 1<<n; r.allowsVoters(set) {
				commit(uint8(config + set))
			}
		}
	}
}

func entry(e uint8) string {
	switch {
	case e >= config:
		return "the voters are " + namesOf(int(e)-config)
	case e == free:
		return "the owner is to release"
	case e == settle:
		return "the owner is settled"
	case e >= move:
		return "released, now owned by " + names[e-move]
	}
	return "taken, now owned by " + names[e-take]
}

func namesOf(set int) (out string) {
	for n := range nodes {
		if has(set, n) {
			out += names[n]
		}
	}
	return out
}

func (r *rules) bad(s world) string {
	if s.kernel[A] > 0 && s.kernel[B] > 0 {
		return "A and B both have the address"
	}
	if s.stale > 0 {
		return "somebody acts for an epoch that has ended"
	}
	return ""
}

// recovers: the faults end but one node may stay dead; does somebody act soon, and go on?
func (r *rules) recovers(s world, dead int) bool {
	steady := 0
	for t, before := 0, s; t < 4*(r.long+r.drift)+4; t, before = t+1, s {
		for range 3 {
			now := s.view(int(s.n))
			for n := range nodes {
				if n == dead || !has(now.set, n) && n > B {
					continue
				}
				for s.logged[n] = s.n; s.applied[n] < s.n; {
					r.apply(&s, n)
				}
			}
			for n := range 2 {
				for v := range nodes {
					if n != dead && v != dead && has(now.set, v) {
						r.heartbeat(&s, n, v, r.long)
					}
				}
			}
			if int(s.n) == capacity {
				continue
			}
			alive := now.set
			if dead < nodes {
				alive &^= 1 << dead
			}
			if bits.OnesCount(uint(alive)) < need(now.set) {
				return true // nothing can be decided: not this protocol's promise
			}
			o := now.owner
			switch {
			case o == dead:
				quiet := 0
				for v := range nodes {
					if has(alive, v) && r.isOver(s.promise[v][o]) {
						quiet++
					}
				}
				if quiet >= need(now.set) {
					r.propose(&s, uint8(take+1-o), alive)
				}
			case now.releasing:
				s.kernel[o], s.said[o] = 0, uint8(now.epoch)
				to := 1 - o
				if to == dead {
					to = o
				}
				r.propose(&s, uint8(move+to), alive)
			}
		}
		now := s.view(int(s.n))
		if o := now.owner; o != dead && s.kernel[o] > 0 && int(s.served[o]) == now.epoch {
			steady++
		} else {
			steady = 0
		}
		if r.tick(&s); s == before { // from now on every tick is like this one
			return steady > 0
		}
	}
	return steady >= 2*r.long
}
