// Package votes decides which nodes of the Raft group vote. It is pure: the leader carries its results out.
package votes

import (
	"cmp"
	"slices"
	"time"
)

const (
	// MaxVoters bounds how many nodes vote: each entry waits for a majority of them, each further voter is work for the
	// leader, and no cluster loses four nodes at the same moment. The other nodes get the log, hold leases and own
	// groups without a vote.
	MaxVoters = 7
	// AbsenceTimeout is how long a voter is silent before a node without a vote takes its place: longer than a restart.
	AbsenceTimeout = time.Minute
)

// Slot is a member of the Raft group as its leader sees it.
type Slot struct {
	Name           string
	Voter          bool
	Witness        bool          // owns nothing; it only votes
	Steady         bool          // has responded for a while
	CaughtUp       bool          // has nearly all of the log
	UnreachableFor time.Duration // time since its newest answer
	RolledBack     bool          // has forgotten what it had confirmed, and perhaps a vote
}

// Next returns the next change of votes, as seen by the leader, at most one at a time: promote gets a vote,
// demote loses it, both may be empty. wait means that the result may change with time alone.
//
// A witness comes first, then names. Only one witness votes: witnesses do not lead, and cannot elect each other to hand
// entries over. An odd number is preferred: a fourth voter makes the majority larger without tolerating more failures,
// but as a node without a vote it can replace a voter that stays away. Two are still better than one: then no decision
// is on one disk only. The number of voters is never above Max.
func Next(self string, slots []Slot) (promote, demote string, wait bool) {
	v := newTally(self, slots)
	//safeguard:older-votes-on
	if i := slices.IndexFunc(v.voters, func(s Slot) bool { return s.RolledBack && s.Steady }); i >= 0 && v.allVotersRespond() {
		return "", v.voters[i].Name, true // it gets its vote back when it has caught up
	}
	if v.needsVoter() {
		return v.candidates[0], "", true
	}
	if name := v.surplusVoter(self); name != "" {
		return "", name, true
	}
	name, wait := v.absentVoter(self)
	return "", name, wait
}

// allVotersRespond reports that all voters answer.
func (v tally) allVotersRespond() bool { return v.responding == len(v.voters) }

// hasRedundantVoter reports that one voter less would tolerate as many failures.
func (v tally) hasRedundantVoter() bool { return len(v.voters) > 2 && len(v.voters)%2 == 0 }

// needsSwap reports that the first spare is to replace a voter that answers: the witness a member, or a member a second
// witness. It gets its vote first, because two voters could not spare one meanwhile.
func (v tally) needsSwap() bool {
	return v.allVotersRespond() && len(v.candidates) > 0 && (v.candidates[0] == v.spareWitness || v.witnesses > 1)
}

// needsVoter reports that the first spare gets a vote: as the second voter, towards an odd number, or in a swap.
func (v tally) needsVoter() bool {
	n := len(v.voters)
	return len(v.candidates) > 0 && n < MaxVoters && (n < 2 || n%2 == 0 || len(v.candidates) > 1 || v.needsSwap())
}

// surplusVoter is a voter that answers and loses its vote, the last by name: a second witness, or else a member.
func (v tally) surplusVoter(self string) string {
	if !v.allVotersRespond() || !(v.needsSwap() || v.witnesses > 1 || v.hasRedundantVoter() && !v.candidateExpected) {
		return ""
	}
	for _, s := range v.voters {
		if s.Witness == (v.witnesses > 1) && s.Name != self {
			return s.Name
		}
	}
	return ""
}

// absentVoter is a voter that stays away and can be replaced or spared, the one that is silent longest. wait is as in
// Next.
func (v tally) absentVoter(self string) (name string, wait bool) {
	wait = v.candidateExpected
	bySilence := func(a, b Slot) int { return cmp.Compare(b.UnreachableFor, a.UnreachableFor) }
	for _, s := range slices.SortedStableFunc(slices.Values(v.voters), bySilence) {
		replaced := len(v.candidates) > 0 || s.Witness && v.witnesses == 1 && v.spareWitness != ""
		if s.Steady || s.Name == self || !replaced && !v.hasRedundantVoter() {
			continue
		}
		if wait = true; s.UnreachableFor >= AbsenceTimeout && 2*v.responding >= len(v.voters) { // the others have a majority
			return s.Name, true
		}
	}
	return "", wait
}

// FinalVoters are the names of those that vote in the end, when all these nodes are well and the first one leads.
func FinalVoters(members, witnesses []string) (names []string) {
	var all []Slot
	for i, name := range slices.Concat(members, witnesses) {
		all = append(all, Slot{Name: name, Voter: i == 0, Witness: i >= len(members), Steady: true, CaughtUp: true})
	}
	for names = []string{all[0].Name}; ; {
		next, _, _ := Next(all[0].Name, all)
		if next == "" {
			return names
		}
		all[slices.IndexFunc(all, func(s Slot) bool { return s.Name == next && !s.Voter })].Voter = true
		names = append(names, next)
	}
}

// tally is who has a vote, and who could get one.
type tally struct {
	voters            []Slot   // the last by name first
	responding        int      // of the voters
	witnesses         int      // of the voters
	candidates        []string // who could get a vote now, in the order in which they would
	spareWitness      string   // the first witness without a vote that is ready for one; empty: none
	candidateExpected bool     // a node without a vote may be ready for one later
}

func newTally(self string, slots []Slot) (v tally) {
	var member, witness bool // one comes
	for _, s := range slots {
		switch {
		case s.Voter:
			v.voters = append(v.voters, s)
			if s.Steady || s.Name == self {
				v.responding++
			}
			if s.Witness {
				v.witnesses++
			}
		case !s.Steady || !s.CaughtUp:
			member, witness = member || !s.Witness && s.UnreachableFor < AbsenceTimeout, witness || s.Witness
		case !s.Witness:
			v.candidates = append(v.candidates, s.Name)
		case v.spareWitness == "" || s.Name < v.spareWitness:
			v.spareWitness = s.Name
		}
	}
	slices.SortFunc(v.voters, func(a, b Slot) int { return cmp.Compare(b.Name, a.Name) })
	slices.Sort(v.candidates)
	//safeguard:witnesses-outvote
	if v.witnesses == 0 && v.spareWitness != "" {
		v.candidates = append([]string{v.spareWitness}, v.candidates...)
	}
	v.candidateExpected = member && len(slots) <= MaxVoters || witness && v.witnesses == 0
	return v
}
