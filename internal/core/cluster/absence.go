package cluster

import "time"

// An Absence is a period in which a standby's Tomcat was out of the owner's reach for longer than its membership timeout.
// Tomcat never repeats the session changes of that period, and copies all sessions only when it starts.
type Absence struct {
	Resource string        `json:"resource"`
	Length   time.Duration `json:"length_ns"`
}

// IsZero reports whether there was no absence.
func (a Absence) IsZero() bool { return a.Resource == "" }

// AbsenceTracker remembers the Absence of one replicating Tomcat on one node for as long as it matters.
type AbsenceTracker struct {
	Node, Group, Resource string `json:"-"`

	MembershipTimeout time.Duration `json:"membership_timeout_ns"`
	Length            time.Duration `json:"length_ns"` // 0 without an absence
}

// Update returns the current Absence. separations holds, by node, the periods without contact that have ended since the
// previous call.
func (t *AbsenceTracker) Update(s *State, r ResourceReport, separations map[string]time.Duration) Absence {
	gs := s.Groups[t.Group]

	// A tolerated pause causes no restart (L4), even if Tomcat's timeout is shorter. The heartbeats need a moment to resume.
	tolerated := s.Policy.PauseTolerance + 2*s.Policy.SuspectAfter
	if length := separations[gs.Owner]; length > max(t.MembershipTimeout, tolerated) {
		t.Length = length.Round(time.Second)
	}

	// The sessions of a node that has taken over are the valid ones, complete or not.
	hasTakenOver := gs.Owner == t.Node && gs.Recovery.Trial.From == ""
	hasEnded := r.IsVerifiedStopped() || r.RestartedExternally
	if hasTakenOver || hasEnded {
		t.Length = 0
	}

	if t.Length == 0 {
		return Absence{}
	}
	return Absence{Resource: t.Resource, Length: t.Length}
}
