package votes

import (
	"time"

	"hacluster/internal/core/cluster"
)

// Spacing keeps two changes of the voters apart (internal/core/lease/DESIGN.md, rule 8). Each new leader starts with the zero value.
type Spacing struct {
	voters       uint64    // index of the latest set of voters
	appliedSince time.Time // since when a majority is known to have applied that set, or zero
}

// AllowsVoterChange reports whether the voters may change again, because every lease granted by the previous set has expired.
// applied returns the log index that a node has reported, and longest is the longest lease.
func (s *Spacing) AllowsVoterChange(st cluster.State, applied func(node string) uint64, longest time.Duration, now time.Time) bool {
	idle := true // Without an owner there is no lease to wait for.
	// order-free: all groups are idle, or not
	for _, gs := range st.Groups {
		idle = idle && gs.Owner == "" && gs.TakeoverIndex == 0
	}
	informed := 0
	for _, name := range st.Voters.Names {
		if applied(name) >= st.Voters.Index {
			informed++
		}
	}
	if s.voters != st.Voters.Index {
		*s = Spacing{voters: st.Voters.Index}
	}
	if informed <= len(st.Voters.Names)/2 {
		s.appliedSince = time.Time{}
	} else if s.appliedSince.IsZero() {
		s.appliedSince = now
	}
	if idle {
		return true
	}
	return !s.appliedSince.IsZero() && now.Sub(s.appliedSince) > withDrift(longest)
}

// withDrift returns a wait after which a lease of length d has expired on every clock.
func withDrift(d time.Duration) time.Duration { return d * 102 / 100 }
