package cluster

import "time"

// Plan is a move that an administrator has ordered for later. Its times are those of the leader's wall clock.
type Plan struct {
	At    time.Time     `json:"at,omitzero"` // of a command: zero is now
	To    string        `json:"to,omitempty"`
	Drain time.Duration `json:"drain_ns,omitempty"` // as Drain.Timeout
	Pin   time.Time     `json:"pin_until,omitzero"` // Wanted.Pinned from then on
}

// obey notes what an administrator's command says beyond the owner. It ends the plan that the command carries out or
// gives up, in the same step: so no plan is carried out twice, or after it was cancelled. It pins the group to the node
// that the command names.
func (g GroupState) obey(c Command) (GroupState, Result) {
	if c.Plan == nil {
		return g, Result{}
	}
	if !c.Plan.At.IsZero() {
		//safeguard:planned-twice
		if g.Plan == nil || !g.Plan.At.Equal(c.Plan.At) || g.Plan.To != c.Plan.To {
			return g, stale("this is no longer planned for group %s", c.Group)
		}
		g.Plan = nil
	}
	if c.Node != "" {
		g.Pinned = c.Plan.Pin
	}
	return g, Result{}
}

// applyPlan gives a group another plan. Without one it cancels what was planned, and the pin.
func applyPlan(s State, c Command) (State, Result) {
	g, ok := s.Groups[c.Group]
	if !ok {
		return s, refuse("group %s does not exist", c.Group)
	}
	if p, _ := s.Policy.Group(c.Group); c.Plan != nil {
		if res := s.mayOwn(c.Plan.To); res.Why != "" {
			return s, res
		}
		if !p.Possible(c.Plan.To) {
			return s, refuse("node %s is not a possible owner of group %s", c.Plan.To, c.Group)
		}
	} else if g.Plan == nil && g.Pinned.IsZero() {
		return s, stale("nothing is planned for group %s", c.Group)
	} else if !g.Pinned.IsZero() {
		g.Moved, g.Pinned = false, time.Time{}
	}
	g.Plan = c.Plan
	return s.withGroup(c.Group, g).record(c, "", ""), Result{}
}

// applyPlanned ends a plan without a move: the group is on c.Node already, or, without a node, the plan is given up.
func applyPlanned(s State, c Command) (State, Result) {
	g, ok := s.Groups[c.Group]
	if !ok || c.Node != "" && (g.Owner != c.Node || g.Phase != PhaseOwned) {
		return s, stale("group %s is not on %s", c.Group, c.Node)
	}
	g, res := g.obey(c)
	if res.Why != "" {
		return s, res
	}
	g.Moved = g.Moved || c.Node != ""
	return s.withGroup(c.Group, g).record(c, "", ""), Result{}
}
