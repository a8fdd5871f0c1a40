package cluster

import (
	"cmp"
	"slices"
)

// Moves reports whether the event gave a group another owner, or none.
func (e Event) Moves() bool {
	switch CommandKind(e.Kind) {
	case CmdAssign, CmdReleased, CmdTakeover:
		return true
	}
	return false
}

// FailsOver reports whether it did so because of a failure.
func (e Event) FailsOver() bool {
	return e.Moves() && e.Reason.Failure()
}

// Failure reports whether the reason for a change of owner is a failure.
func (r Reason) Failure() bool {
	return r.Rule == RuleFailover || r.Rule == RuleNodeLost || r.Rule == RuleFenced
}

// Unplanned reports that clients wait for the new owner, and nobody has ordered that.
func (r Reason) Unplanned() bool { return r.Failure() || r.Cause == CauseStranded }

// timed completes the records of former changes of owner. Events that are no longer kept are skipped.
func (s State) timed(list []Timed) State {
	owned := false
	for _, t := range list[:min(len(list), MaxTimed)] {
		i, ok := slices.BinarySearchFunc(s.Events, t.Seq, func(e Event, seq uint64) int { return cmp.Compare(e.Seq, seq) })
		if !ok || !s.Events[i].Moves() {
			continue
		}
		if !owned {
			s.Events, owned = slices.Clone(s.Events), true
		}
		s.Events[i].Took = t.Took
	}
	return s
}
