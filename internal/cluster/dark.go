package cluster

import "time"

// Dark is a time without a majority of the nodes, as after a power cut of all machines. Its instants are of the wall
// clocks of the nodes, for people.
type Dark struct {
	Since time.Time `json:"since"` // the last node lost its leader
	Until time.Time `json:"until"` // the first node knew one again
	Why   string    `json:"why"`   // half a sentence
}

// darkened notes the newest such time, and for the clients of which groups it goes on: until these are served again.
func (s State) darkened(d Dark) State {
	s.Dark = d
	// order-free: each for itself
	for name, g := range s.Groups {
		//safeguard:dark-until-elected
		if !g.Offline && g.Owner != "" && g.Dark == nil {
			g.Dark = &d
			s = s.withGroup(name, g)
		}
	}
	return s
}

// applyServed notes that a group is served again after a dark time. Without a text its clients have noticed nothing.
func applyServed(s State, c Command) (State, Result) {
	g, res := s.current(c, PhaseOwned)
	if res.Why != "" {
		return s, res
	}
	if g.Dark == nil {
		return s, stale("group %s is served already", c.Group)
	}
	g.Dark = nil
	s = s.withGroup(c.Group, g)
	if c.Reason.Text == "" {
		return s, Result{}
	}
	return s.record(c, "", ""), Result{}
}
