package cluster

import (
	"slices"
	"time"
)

// MoveDurations is the new owner's measurement of a change of owner. No decision depends on it.
type MoveDurations struct {
	// Total is the time from the decision until the group was online. It excludes the detection of a failure, and is zero
	// if the new owner's agent started during the move.
	Total time.Duration `json:"total_ns,omitempty"`
	// Start is the part of the time in which the new owner started the resources.
	Start time.Duration `json:"start_ns,omitempty"`
	// Tickled counts the lost owner's client connections to which the new owner sent a tickle ACK.
	Tickled int `json:"tickled,omitempty"`
	// Held counts the connections that waited for the start.
	Held HeldConnections `json:"held,omitzero" format:"3"`
}

// MeasuredMove holds the durations that belong to the event Seq.
type MeasuredMove struct {
	Seq  uint64        `json:"seq"`
	Took MoveDurations `json:"took"`
}

// LacksDurations reports whether the history has the event of a move, but not its durations.
func (s State) LacksDurations(m MeasuredMove) bool {
	_, found := s.findUnmeasuredEvent(m)
	return found
}

func (s State) findUnmeasuredEvent(m MeasuredMove) (index int, found bool) {
	age := s.Seq - m.Seq // The sequence numbers have no gaps.
	if m.Took.Start <= 0 || age >= uint64(len(s.Events)) {
		return 0, false
	}
	index = len(s.Events) - 1 - int(age)
	return index, s.Events[index].ChangesOwner() && s.Events[index].Took.Start == 0
}

// LastStartDuration returns how long the group's last measured start took, or 0 if the event log has none. It is for
// display only.
func (s *State) LastStartDuration(group string) time.Duration {
	gs := s.Groups[group]
	for i := len(s.Events) - 1; i >= 0; i-- {
		e := &s.Events[i]
		if e.Group != group || e.Took.Start == 0 {
			continue
		}
		if wasAdopted := e.Epoch == gs.InitialEpoch+1 && slices.Contains(gs.FoundRunningOn, e.To); !wasAdopted {
			return e.Took.Start
		}
	}
	return 0
}

// RecordDurations adds the durations of completed moves to their events.
type RecordDurations struct {
	Moves []MeasuredMove `json:"moves"`
}

// Kind implements Command.
func (RecordDurations) Kind() CommandKind { return CmdDurations }

func (RecordDurations) subject() subject { return subject{} }

func (c RecordDurations) apply(s State, _ Proposal) (State, Result) {
	if !slices.ContainsFunc(c.Moves, s.LacksDurations) {
		return s, alreadyApplied()
	}
	s.Events = slices.Clone(s.Events)
	for _, m := range c.Moves {
		if i, found := s.findUnmeasuredEvent(m); found {
			s.Events[i].Took = m.Took
		}
	}
	return s, Result{}
}
