// Package votes decides which nodes of the Raft group are voters. It is pure: package controller carries out
// its decisions.
package votes

import (
	"cmp"
	"slices"
	"time"
)

const (
	// MaxVoters limits the number of voters. Each one adds work for the leader, and seven already tolerate
	// three simultaneous failures. Non-voters still receive the log, hold leases and own groups.
	MaxVoters = 7
	// AbsenceTimeout is how long a voter may be unreachable before a non-voter replaces it. It is longer than
	// a restart takes.
	AbsenceTimeout = time.Minute
)

// Slot is a member of the Raft group as its leader sees it.
type Slot struct {
	Name           string
	Voter          bool
	Witness        bool
	Steady         bool          // has responded without interruption for a while
	CaughtUp       bool          // has nearly all of the log
	UnreachableFor time.Duration // time since its latest heartbeat, if it is not Steady
	RolledBack     bool          // has lost log entries that it had acknowledged, and possibly a vote
}

// Next returns the next change of voters for the leader self. At most one of promote and demote is set. wait
// means that the result may change with time alone.
//
// A witness is promoted first, and then members by name. Only one witness votes, because witnesses never lead
// and so cannot pass entries on. An odd number of voters is preferred: a fourth voter raises the quorum
// without tolerating more failures, while as a non-voter it can replace an absent one. Two voters are still
// better than one, because each decision is then stored on two disks.
func Next(self string, slots []Slot) (promote, demote string, wait bool) {
	v := newTally(self, slots)
	rolledBack := slices.IndexFunc(v.voters, func(s Slot) bool { return s.RolledBack && s.Steady })
	//safeguard:older-votes-on
	if rolledBack >= 0 && v.allVotersRespond() {
		return "", v.voters[rolledBack].Name, true // The node is promoted again when it has caught up.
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

func (t tally) allVotersRespond() bool { return t.responding == len(t.voters) }

// hasRedundantVoter reports whether one voter fewer would tolerate as many failures.
func (t tally) hasRedundantVoter() bool { return len(t.voters) > 2 && len(t.voters)%2 == 0 }

// needsSwap reports whether the best candidate should replace a responding voter: a witness replaces a member, or a
// member replaces a second witness. The promotion comes first, because two voters could not tolerate a failure.
func (t tally) needsSwap() bool {
	if !t.allVotersRespond() || len(t.candidates) == 0 {
		return false
	}
	return t.candidates[0] == t.spareWitness || t.witnesses > 1
}

// needsVoter reports whether the best candidate should be promoted.
func (t tally) needsVoter() bool {
	n := len(t.voters)
	if len(t.candidates) == 0 || n >= MaxVoters {
		return false
	}
	canReachOddNumber := n%2 == 0 || len(t.candidates) > 1
	return n < 2 || canReachOddNumber || t.needsSwap()
}

// surplusVoter returns a responding voter that should be demoted, or "". It chooses a witness if several vote, and
// otherwise a member, in both cases the last by name.
func (t tally) surplusVoter(self string) string {
	tooManyWitnesses := t.witnesses > 1
	staysEven := t.hasRedundantVoter() && !t.candidateExpected
	hasSurplus := tooManyWitnesses || staysEven || t.needsSwap()
	if !hasSurplus || !t.allVotersRespond() {
		return ""
	}
	for _, s := range t.voters {
		if s.Witness == tooManyWitnesses && s.Name != self {
			return s.Name
		}
	}
	return ""
}

// absentVoter returns the longest-absent voter that can be replaced or is redundant, or "". wait is as in Next.
func (t tally) absentVoter(self string) (name string, wait bool) {
	wait = t.candidateExpected
	othersHaveQuorum := 2*t.responding >= len(t.voters)
	longestFirst := func(a, b Slot) int { return cmp.Compare(b.UnreachableFor, a.UnreachableFor) }
	for _, s := range slices.SortedStableFunc(slices.Values(t.voters), longestFirst) {
		if s.Steady || s.Name == self {
			continue
		}
		witnessCanReplace := s.Witness && t.witnesses == 1 && t.spareWitness != ""
		replaceable := len(t.candidates) > 0 || witnessCanReplace
		if !replaceable && !t.hasRedundantVoter() {
			continue
		}
		if s.UnreachableFor >= AbsenceTimeout && othersHaveQuorum {
			return s.Name, true
		}
		wait = true
	}
	return "", wait
}

// FinalVoters returns the nodes that eventually vote if all nodes are healthy and the first member leads.
func FinalVoters(members, witnesses []string) (names []string) {
	var all []Slot
	for i, name := range slices.Concat(members, witnesses) {
		all = append(all, Slot{Name: name, Voter: i == 0, Witness: i >= len(members), Steady: true, CaughtUp: true})
	}
	names = []string{all[0].Name}
	for {
		next, _, _ := Next(all[0].Name, all)
		if next == "" {
			return names
		}
		all[slices.IndexFunc(all, func(s Slot) bool { return s.Name == next && !s.Voter })].Voter = true
		names = append(names, next)
	}
}

// tally summarizes the voters and the candidates for a vote.
type tally struct {
	voters            []Slot   // in descending order of name
	responding        int      // number of voters that respond
	witnesses         int      // number of voters that are witnesses
	candidates        []string // non-voters that could be promoted now, best first
	spareWitness      string   // the first non-voting witness that is ready, or ""
	candidateExpected bool     // whether a non-voter may become a candidate soon
}

func newTally(self string, slots []Slot) (v tally) {
	var memberExpected, witnessExpected bool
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
			if s.Witness {
				witnessExpected = true
			} else if s.UnreachableFor < AbsenceTimeout {
				memberExpected = true
			}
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
	memberWouldVote := memberExpected && len(slots) <= MaxVoters
	witnessWouldVote := witnessExpected && v.witnesses == 0
	v.candidateExpected = memberWouldVote || witnessWouldVote
	return v
}
