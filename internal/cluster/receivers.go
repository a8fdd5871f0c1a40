package cluster

import "maps"

// Receivers is how far the receivers of notifications are in the history, by name: the newest event that one of them
// has taken, or need not be told. So the next leader goes on where this one ends.
type Receivers map[string]uint64

// follow adapts them to a new configuration. A new receiver is told nothing of the past.
func (r Receivers) follow(names []string, newest uint64) Receivers {
	if len(names) == 0 {
		return nil
	}
	out := Receivers{}
	for _, name := range names {
		at, known := r[name]
		if !known {
			at = newest
		}
		out[name] = at
	}
	return out
}

// applyNotified notes how far a receiver is: c.ID is its name, c.Index the event.
func applyNotified(s State, c Command) (State, Result) {
	at, known := s.Receivers[c.ID]
	//safeguard:told-backwards
	if !known || c.Index <= at || c.Index > s.Seq {
		return s, stale("receiver %s is at event %d of %d", c.ID, at, s.Seq)
	}
	s.Receivers = maps.Clone(s.Receivers)
	s.Receivers[c.ID] = c.Index
	return s, Result{} // no event: it would have to be told as well
}
