package main

import (
	"fmt"
	"math/bits"
	"math/rand/v2"
	"time"
)

// The same protocol once more, without the abstractions of decisions.go: heartbeats and answers are messages that are
// lost, late, doubled and overtaken, clocks have rates of their own, and disks hold entries that may never be
// committed. Random runs, in milliseconds.

const (
	shortest = 100.0
	longest  = 400.0
	budget   = 150.0 // how long the kill of an exclusive service may take, after the lease
)

// drifting is the share of any time by which two clocks part: far more than real ones do, so that it matters.
var drifting = 0.1

type beat struct {
	process, seq, applied, set int
	bound                      float64
}

type answer struct{ process, seq, set, over int }

type parcel struct {
	from, to int
	beat     *beat
	answer   *answer
	lost     int // a refusal: the entry that took the group from the receiver
}

type sent struct{ at, bound float64 }

type simNode struct {
	log     []uint8 // on its disk, entry i at i-1; the end may never be committed
	applied int
	ready   bool
	process int
	began   float64
	rate    float64 // of its clock; its instants are its own
	stopped float64 // true time during which a hypervisor had stopped its clock

	// as a voter
	promised [2]float64      // to each owner
	broken   map[int]float64 // first entry that was news, when it took something from an owner -> end of the promise to it

	// as an owner
	seq     int
	beats   map[int]sent
	right   [nodes]float64
	before  float64
	over    [nodes]int
	cleared int
	revoked int                   // no answer counts until this entry is applied
	known   [capacity + 1]float64 // since when it knows that the takeovers up to this one have ended
	armed   float64               // true time at which the last layer has removed the address
	runs    float64               // true time at which the exclusive service is dead at the latest
}

type sim struct {
	r         *rules
	rnd       *rand.Rand
	now       float64 // true time, which nobody knows
	nodes     [nodes]simNode
	committed []uint8
	parcels   []parcel
	said      [2]int
	served    [2]int
	changed   float64 // when a majority had applied the present set, 0: it has not
	why       string

	// What happens to single nodes, for those who compare; all may be nil.
	started, applied func(n int)
	beaten           func(n, v int, bound float64)
	delivered        func(p parcel)
}

func (s *sim) clock(n int) float64 { return (s.now - s.nodes[n].stopped) * s.nodes[n].rate }

func (s *sim) view(k int) *view {
	var w world
	copy(w.e[1:], s.committed)
	return w.view(k)
}

func newSim(r *rules, seed uint64) *sim {
	s := &sim{r: r, rnd: rand.New(rand.NewPCG(seed, 2)), now: 1, changed: 1}
	for n := range nodes {
		s.nodes[n].rate = 1 - drifting/2*0.99 + drifting*0.99*s.rnd.Float64()
		s.start(n)
		s.nodes[n].began = -longest * 2
	}
	return s
}

func (s *sim) start(n int) {
	old := s.nodes[n]
	// numbers mean nothing between processes
	s.nodes[n] = simNode{log: old.log, rate: old.rate, process: old.process + 1, began: s.clock(n), seq: max(0, old.seq-4),
		ready: len(old.log) == 0, armed: old.armed, runs: old.runs,
		broken: map[int]float64{}, beats: map[int]sent{}}
	if s.started != nil {
		s.started(n)
	}
}

// act arms the address for as long as the rules allow.
func (s *sim) act(n int) {
	if n > B {
		return
	}
	o := &s.nodes[n]
	v := s.view(o.applied)
	if v.owner != n || v.releasing || !o.ready && !s.r.no("own log of an owner") ||
		o.cleared < v.taken && !s.r.no("clearance") {
		return
	}
	if until := max(majority(o.right, v.set), o.before); until > s.clock(n) {
		o.armed = max(o.armed, until/o.rate+o.stopped)
		other := &s.nodes[1-n]
		if other.armed > s.now {
			s.why = fmt.Sprintf("A and B both have the address for %.1f ms", min(o.armed, other.armed)-s.now)
		}
		if s.served[1-n] > v.epoch {
			s.why = "somebody acts for an epoch that has ended"
		}
		if v.taken > 0 && s.clock(n) < o.known[v.taken]+budget*(1+drifting) && !s.r.no("stop budget") {
			return // the service of the one before may still be dying
		}
		o.runs = max(o.runs, o.armed+budget)
		s.served[n] = v.epoch
		if other.runs > s.now {
			s.why = fmt.Sprintf("the exclusive service runs on A and on B for %.1f ms", min(o.runs, other.runs)-s.now)
		}
	}
}

func majority[T int | float64](of [nodes]T, set int) T {
	var sorted []T
	for n := range nodes {
		if has(set, n) {
			i := 0
			for i < len(sorted) && sorted[i] >= of[n] {
				i++
			}
			sorted = append(sorted[:i], append([]T{of[n]}, sorted[i:]...)...)
		}
	}
	return sorted[len(sorted)/2]
}

// apply takes a node's copy of the state on: by one entry, or by several at once, as a snapshot does.
func (s *sim) apply(n, to int) {
	o := &s.nodes[n]
	was, is := s.view(o.applied), s.view(to)
	if is.setAt != was.setAt && n <= B {
		o.before = max(o.before, majority(o.right, was.set))
		o.right, o.over = [nodes]float64{}, [nodes]int{}
		o.beats = map[int]sent{}
	}
	for owner := range 2 {
		if is.lost[owner] > o.applied {
			o.broken[o.applied+1] = max(o.broken[o.applied+1], o.promised[owner])
		}
	}
	o.applied = to
	o.ready = o.ready || to >= len(o.log)
	if s.applied != nil {
		s.applied(n)
	}
	s.act(n)
}

func (s *sim) beat(n, v int, bound float64) {
	o := &s.nodes[n]
	o.seq++
	o.beats[o.seq] = sent{s.clock(n), bound}
	s.parcels = append(s.parcels, parcel{from: n, to: v,
		beat: &beat{o.process, o.seq, o.applied, s.view(o.applied).setAt, bound}})
	if s.beaten != nil {
		s.beaten(n, v, bound)
	}
}

func (s *sim) deliver(p parcel) {
	if s.delivered != nil {
		defer s.delivered(p)
	}
	o := &s.nodes[p.to]
	if p.lost > 0 {
		s.revoke(p)
		return
	}
	if b := p.beat; b != nil {
		if lost := s.refusal(p); lost > 0 {
			s.parcels = append(s.parcels, parcel{from: p.to, to: p.from, lost: lost})
		}
		v := s.view(o.applied)
		if !o.ready && !s.r.no("own log of a voter") || b.applied < v.lost[p.from] && !s.r.no("refusal") ||
			b.set != v.setAt && !s.r.no("same voters") {
			return
		}
		end := s.clock(p.to) + b.bound*(1+drifting)
		if s.r.no("drift") {
			end = s.clock(p.to) + b.bound*(1-drifting)
		}
		if o.promised[p.from] < end || s.r.no("longest promise counts") {
			o.promised[p.from] = end
		}
		s.parcels = append(s.parcels, parcel{from: p.to, to: p.from,
			answer: &answer{b.process, b.seq, v.setAt, s.over(p.to)}})
		return
	}
	a := p.answer
	b, ok := o.beats[a.seq]
	v := s.view(o.applied)
	if !ok || a.process != o.process && !s.r.no("answers to this process") || a.set != v.setAt && !s.r.no("same voters") {
		return
	}
	if o.applied < o.revoked && !s.r.no("no lease until the loss is applied") {
		return
	}
	if s.r.no("t0 before sending") {
		b.at = s.clock(p.to)
	}
	o.right[p.from] = max(o.right[p.from], b.at+b.bound)
	o.over[p.from] = max(o.over[p.from], a.over)
	for c := majority(o.over, v.set); o.cleared < c; {
		o.cleared++
		o.known[o.cleared] = s.clock(p.to)
	}
	s.act(p.to)
}

func (s *sim) over(v int) int {
	o := &s.nodes[v]
	if s.clock(v) < o.began+longest*(1+drifting) && !s.r.no("silence after a restart") {
		return 0
	}
	for i := 1; i <= o.applied; i++ {
		if s.clock(v) < o.broken[i] && !s.r.no("waiting for promises") {
			return i - 1
		}
	}
	if s.r.no("clearance by voters that know") {
		return len(s.committed)
	}
	return o.applied
}

// commit has a majority write an entry; whatever else its disks hold beyond what is committed goes.
func (s *sim) commit(e uint8, by int) {
	s.committed = append(s.committed, e)
	for n := range nodes {
		if has(by, n) {
			s.nodes[n].log = append([]uint8(nil), s.committed...)
		}
	}
	if e >= config {
		s.changed = 0
	}
}

func (s *sim) proposals() (out []uint8) {
	now := s.view(len(s.committed))
	if len(s.committed) >= s.r.entries {
		return nil
	}
	if now.owner == nobody {
		return []uint8{give + A, give + B}
	}
	out = append(out, take+A, take+B, drop)
	if !now.releasing {
		out = append(out, free)
	} else if s.said[now.owner] >= now.epoch {
		out = append(out, move+A, move+B, move+A, move+B)
	}
	for n := range 2 { // whoever leads may know that it is cleared, and that what was killed is dead
		if o := &s.nodes[n]; now.taken > 0 && o.cleared >= now.taken &&
			(s.clock(n) >= o.known[now.taken]+budget*(1+drifting) || s.r.no("stop budget")) {
			out = append(out, settle)
			break
		}
	}
	know := 0
	for n := range nodes {
		if has(now.set, n) && s.nodes[n].applied >= now.setAt {
			know++
		}
	}
	if know >= need(now.set) && s.changed == 0 {
		s.changed = s.now
	}
	if s.r.no("changes of voters apart") || s.changed > 0 && s.now > s.changed+longest*(1+2*drifting) {
		for n := range nodes {
			if set := now.set ^ 1<<n; set != 0 {
				out = append(out, uint8(config+set))
			}
		}
	}
	return out
}

func (s *sim) step() {
	pick := func(n int) int { return s.rnd.IntN(n) }
	switch k := pick(100); {
	case k < 12:
		n := pick(2)
		bound := longest
		if pick(2) == 0 {
			bound = shortest
		}
		for v := range nodes {
			if pick(4) > 0 {
				s.beat(n, v, bound)
			}
		}
	case k < 66:
		if len(s.parcels) == 0 {
			return
		}
		i := pick(len(s.parcels))
		p := s.parcels[i]
		if pick(4) > 0 { // else it comes once more
			s.parcels[i] = s.parcels[len(s.parcels)-1]
			s.parcels = s.parcels[:len(s.parcels)-1]
		}
		if pick(8) > 0 {
			s.deliver(p)
		}
		if len(s.parcels) > 12 { // most are not that late
			s.parcels = s.parcels[1:]
		}
	case k < 72:
		s.now += s.rnd.ExpFloat64() * shortest / 2
	case k < 88:
		n := pick(nodes)
		if o := &s.nodes[n]; o.applied < min(len(o.log), len(s.committed)) && o.log[o.applied] == s.committed[o.applied] {
			to := o.applied + 1
			for pick(4) == 0 && to < min(len(o.log), len(s.committed)) && o.log[to] == s.committed[to] {
				to++
			}
			s.apply(n, to)
		} else if len(s.committed) > 0 && pick(2) == 0 { // replication: the end that differs is cut off
			o.log = append([]uint8(nil), s.committed[:max(o.applied, pick(len(s.committed))+1)]...)
			if o.applied == len(o.log) {
				o.ready = true
				if s.applied != nil {
					s.applied(n)
				}
			}
		}
	case k < 91:
		s.start(pick(nodes))
	case k < 92: // a leader that fails leaves an entry that nobody else has
		n := pick(nodes)
		if o := &s.nodes[n]; len(o.log) == len(s.committed) && len(s.committed) < s.r.entries {
			o.log = append(append([]uint8(nil), o.log...), free)
		}
	case k < 95:
		n := pick(2)
		if v := s.view(s.nodes[n].applied); v.owner == n && v.releasing {
			s.nodes[n].armed, s.nodes[n].runs, s.said[n] = s.now, s.now, max(s.said[n], v.epoch)
		}
	default:
		out := s.proposals()
		if len(out) == 0 || pick(3) > 0 {
			return
		}
		e := out[pick(len(out))]
		set := s.view(len(s.committed)).set
		if e >= config {
			set = int(e) - config
		}
		var by []int
		for m := range 1 << nodes {
			if m&^set == 0 && bits.OnesCount(uint(m)) == need(set) {
				by = append(by, m)
			}
		}
		s.commit(e, by[pick(len(by))])
	}
}

// runMessages plays random runs for a while; each ends without faults, and then somebody must act soon.
func runMessages(r *rules, seed uint64, limit time.Duration) (why string, runs int, at uint64) {
	for began := time.Now(); time.Since(began) < limit; seed, runs = seed+1, runs+1 {
		s := newSim(r, seed)
		for range 400 {
			s.step()
			if s.why != "" {
				return s.why, runs + 1, seed
			}
		}
		if r.stoppedClock {
			if w := s.stopOwnersClock(); w != "" {
				return w, runs + 1, seed
			}
			continue
		}
		if w := s.heal(int(seed % (nodes + 1))); w != "" {
			return w, runs + 1, seed
		}
	}
	return "", runs, 0
}

// heal ends the faults, but one node stays dead. The leader takes the group from an owner whose promises have expired
// for a majority.
func (s *sim) heal(dead int) string {
	s.parcels = nil
	began, since := s.now, -1.0
	now := s.view(len(s.committed))
	alive := now.set
	if dead < nodes {
		alive &^= 1 << dead
	}
	if bits.OnesCount(uint(alive)) < need(now.set) {
		return ""
	}
	for ; s.now < began+4*longest; s.now += 10 {
		now := s.view(len(s.committed))
		for n := range nodes {
			o := &s.nodes[n]
			if n == dead {
				continue
			}
			if o.log = append([]uint8(nil), s.committed...); o.applied == len(o.log) {
				o.ready = true
			}
			for o.applied < len(s.committed) {
				s.apply(n, o.applied+1)
			}
		}
		for n := range 2 {
			for v := range nodes {
				if n != dead && v != dead && has(now.set, v) {
					s.beat(n, v, shortest)
				}
			}
		}
		for len(s.parcels) > 0 {
			p := s.parcels[0]
			s.parcels = s.parcels[1:]
			s.deliver(p)
		}
		if s.why != "" {
			return s.why
		}
		o := now.owner
		if o == nobody {
			to := A
			if dead == A {
				to = B
			}
			s.commit(uint8(give+to), alive)
			continue
		}
		silent := 0
		for v := range nodes {
			if has(alive, v) && s.nodes[v].promised[o] < s.clock(v) {
				silent++
			}
		}
		switch {
		case o == dead && silent >= need(now.set):
			s.commit(uint8(take+1-o), alive)
		case now.releasing && o != dead:
			s.nodes[o].armed, s.nodes[o].runs, s.said[o] = s.now, s.now, now.epoch
			s.commit(uint8(move+o), alive)
		case o != dead && s.nodes[o].armed > s.now && s.served[o] == now.epoch:
			if since < 0 {
				since = s.now
			}
			continue
		}
		since = -1
	}
	if since < 0 || since > began+2*longest+2*shortest+budget*(1+2*drifting) {
		return fmt.Sprintf("nobody acts %.0f ms after the faults; dead: %d", 4*longest, dead)
	}
	return ""
}
