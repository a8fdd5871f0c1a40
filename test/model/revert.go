package main

import "hacluster/raft/votes"

// This model has two members without a witness, with Raft's terms, elections and log matching. One member is reverted
// to a snapshot of its disk. Package votes evaluates the comparisons. See "Reverted members" in raft/DESIGN.md.

// revertRules selects a variant of the model.
type revertRules struct {
	isolation   bool // the boot guard may give up, because the other member is unreachable
	omittedRule string
}

func revertChecks() []check {
	without := func(rule string, isolation bool) check {
		return check{name: "reverted member without: " + rule, revert: &revertRules{isolation, rule}, wantViolation: true}
	}
	return []check{
		{name: "reverted member: it catches up by itself", revert: &revertRules{}},
		{name: "reverted member: after its isolation, exactly one history continues", revert: &revertRules{isolation: true}},
		without("boot guard before the election", false),
		without("no election while behind", false),
		without("backfill", false),
		without("running hash", true),
	}
}

const (
	maxWrittenEntries = 5 // enough to move the vote away, and for both members to continue
	bothVote          = 1<<A | 1<<B
)

// pairEntry is a log entry. Its ID is unique, and stands for the running hash.
type pairEntry struct{ id, previous, term, voters uint8 }

type pairDisk struct {
	log        [maxWrittenEntries + 4]pairEntry // index 0 has the first set of voters; the recovery adds elections
	last, term uint8
}

type pairMember struct {
	pairDisk
	commit, target          uint8 // target is the other member's committed index at the latest comparison
	leads, guarded, stopped bool
}

type pairState struct {
	members                         [2]pairMember
	snapshot                        pairDisk
	snapshotOf, written             uint8
	hasSnapshot, reverted, compared bool // compared means that the members have a Raft connection
	violation                       string
}

func (d *pairDisk) voters() uint8 { return d.log[d.last].voters }

func (s *pairState) history(n int) votes.History {
	m := &s.members[n]
	h := votes.History{Node: nodeNames[n], Active: m.voters() == 1<<n && !m.guarded}
	for i := uint8(1); i <= m.last; i++ {
		before, after := m.log[i-1].voters, m.log[i].voters
		if before != bothVote || after != bothVote {
			h.Unilateral = uint64(i)
		}
		if before != after {
			h.Voters = uint64(i)
		}
	}
	if m.voters() != bothVote {
		h.OnlyVoter = nodeNames[m.voters()>>1]
	}
	h.Committed = max(h.Unilateral, uint64(m.commit))
	return h
}

func (r *revertRules) model() model[pairState] {
	var start pairState
	start.members[A].log[0].voters, start.members[B].log[0].voters = 1<<A, 1<<A
	start.members[A].leads = true
	return model[pairState]{start: start, next: r.emitSuccessors, check: r.check}
}

func (r *revertRules) emitSuccessors(from pairState, emit func(pairState, string)) {
	step := func(description string, change func(*pairState)) {
		s := from
		if change(&s); s != from {
			emit(s, description)
		}
	}
	step("the members compare their histories", r.compare)
	for n, m := range from.members {
		if m.stopped {
			continue
		}
		name := nodeNames[n]
		step(name+" sends an entry", func(s *pairState) { r.send(s, n) })
		step(name+" reboots", func(s *pairState) { r.boot(s, n, m.pairDisk) })
		if r.isolation && !from.compared {
			step("the boot guard of "+name+" gives up", func(s *pairState) { s.members[n].guarded, s.members[n].target = false, 0 })
		}

		if !from.hasSnapshot {
			step("snapshot of "+name, func(s *pairState) { s.snapshot, s.snapshotOf, s.hasSnapshot = m.pairDisk, uint8(n), true })
		} else if !from.reverted && from.snapshotOf == uint8(n) {
			step(name+" is reverted", func(s *pairState) {
				r.boot(s, n, s.snapshot)
				s.snapshot, s.reverted = pairDisk{}, true
			})
		}

		if from.written == maxWrittenEntries {
			continue
		}
		step(name+" is elected", func(s *pairState) { r.elect(s, n) })
		if m.leads {
			step(name+" writes a command", func(s *pairState) { s.write(n, m.voters()) })
		}
		// A promotion needs a member that responds, and any change needs a committed entry of the leader's term.
		if m.leads && m.commit == m.last && from.compared {
			step(name+" promotes or demotes the other member", func(s *pairState) { s.write(n, m.voters()^1<<(1-n)) })
		}
	}
}

func (r *revertRules) boot(s *pairState, n int, d pairDisk) {
	s.members[n] = pairMember{pairDisk: d, guarded: d.voters() == 1<<n && r.omittedRule != "boot guard before the election"}
	s.compared = false
}

func (s *pairState) write(n int, voters uint8) {
	m := &s.members[n]
	s.written++
	m.last++
	m.log[m.last] = pairEntry{id: s.written, previous: m.log[m.last-1].id, term: m.term, voters: voters}
	if voters == 1<<n {
		m.commit = m.last
	}
}

// elect makes n the leader if it can win an election.
func (r *revertRules) elect(s *pairState, n int) {
	m, other := &s.members[n], &s.members[1-n]
	switch {
	case m.leads || m.stopped || m.voters()&(1<<n) == 0:
		return
	case m.voters() == bothVote:
		own, theirs := m.log[m.last].term, other.log[other.last].term
		isUpToDate := own > theirs || own == theirs && m.last >= other.last
		if !s.compared || !isUpToDate || other.voters()&(1<<n) == 0 {
			return
		}
		m.term = max(m.term, other.term)
		other.term, other.leads = m.term+1, false
	case m.guarded, m.last < m.target && r.omittedRule != "no election while behind":
		return
	}
	m.term++
	m.leads = true
	s.write(n, m.voters())
}

// compare is the start of a Raft connection.
func (r *revertRules) compare(s *pairState) {
	if s.members[A].stopped || s.members[B].stopped {
		return
	}
	histories := [2]votes.History{s.history(A), s.history(B)}
	common := min(histories[A].Committed, histories[B].Committed)
	a, b := s.members[A].log[common], s.members[B].log[common]
	diverged := a.id != b.id
	if r.omittedRule == "running hash" {
		diverged = a.term != b.term
	}

	s.compared = !diverged
	for n := range s.members {
		m, c := &s.members[n], votes.Comparison{Own: histories[n], Other: histories[1-n], Diverged: diverged}
		m.guarded, m.target, m.stopped = false, 0, c.MustStop()
		m.leads = m.leads && !m.stopped
		if c.IsBehind() {
			m.target = uint8(c.Other.Committed)
		}
		if c.WasReverted() && !s.reverted {
			s.violation = "a member is reported as reverted although it was not"
		}
		if c.WasReverted() && m.leads {
			m.leads = false // It sends nothing, and the first request of the other member deposes it.
		}
	}
	if diverged && !r.isolation {
		s.violation = "the histories have diverged although the boot guard never gave up"
	}
}

// send passes the next entry from n to the other member, by replication or by backfill. Like Raft, it takes entries
// with the same index and term to be equal.
func (r *revertRules) send(s *pairState, n int) {
	m, other := &s.members[n], &s.members[1-n]
	c := votes.Comparison{Own: s.history(n), Other: s.history(1 - n)}
	backfills := c.OtherNeedsBackfill() && r.omittedRule != "backfill"
	if !s.compared || !m.leads && !backfills {
		return
	}
	if m.leads && m.term < other.term {
		m.term, m.leads = other.term, false
		return
	}
	other.term, other.leads = max(m.term, other.term), false

	match := min(m.last, other.last)
	for m.log[match].term != other.log[match].term {
		match--
	}
	if match < m.last {
		if uint64(match) < c.Other.Committed {
			s.violation = "S4: a committed entry is truncated"
		}
		match++
		clear(other.log[match:])
		other.log[match], other.last = m.log[match], match
	}
	if other.log[match].id != m.log[match].id || match > 0 && other.log[match].previous != other.log[match-1].id {
		s.violation = "Raft takes two different histories for the same"
	}
	if m.leads {
		if m.log[match].term == m.term {
			m.commit = max(m.commit, match)
		}
		other.commit = max(other.commit, min(m.commit, match))
	}
}

// check lets the members communicate without further faults. Then exactly one must lead, and the other one must have
// the same log or have stopped.
func (r *revertRules) check(s pairState) string {
	a, b := &s.members[A], &s.members[B]
	if a.stopped || b.stopped {
		a.guarded, b.guarded = false, false // The boot guard gives up on a member that has stopped.
	}
	for range 2 * len(a.log) {
		r.compare(&s)
		for n := range s.members {
			r.send(&s, n)
			if !a.leads && !b.leads {
				r.elect(&s, n)
			}
		}
		hasRecovered := a.leads != b.leads && (a.stopped || b.stopped || a.log == b.log)
		if s.violation != "" || hasRecovered {
			return s.violation
		}
	}
	return "no single leader emerges although the members reach each other"
}
