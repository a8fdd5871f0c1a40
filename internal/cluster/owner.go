package cluster

import (
	"maps"
	"slices"
	"time"
)

// The commands that change the owner of a group: the edges of Phase.

// maxFailovers bounds the failure times kept for a group; more than any sensible failover_threshold.
const maxFailovers = 100

// MaxUnwell bounds the moves away from an unwell service that are kept for a group (GroupState.Unwell).
const MaxUnwell = 3

// mayOwn refuses a new owner that is not a member.
func (s State) mayOwn(node string) Result {
	n, ok := s.Nodes[node]
	if !ok {
		return refuse("node %s is not a member", node)
	}
	//safeguard:apply-witness-owns
	if n.Role == RoleWitness {
		return refuse("node %s is a witness and owns nothing", node)
	}
	return Result{}
}

// becomeOwned is the only edge to a new owner; it raises the epoch.
func (s State) becomeOwned(c Command, g GroupState) (State, Result) {
	if res := s.mayOwn(c.Node); res.Why != "" {
		return s, res
	}
	from := g.Owner
	if from != "" {
		g.LastOwner = from
	}
	//safeguard:drain-lost-at-hand-over
	if !g.Drain.handedTo(c, g.Epoch) {
		g.Drain = nil
	}
	if g.Failed && from != c.Node { // that round ended on another node: a new one begins here
		g.Failed, g.RetryAt, g.Fresh = false, time.Time{}, ""
		g.Round++
	}
	g.Phase, g.Owner, g.MoveTo, g.Kill = PhaseOwned, c.Node, "", false
	if g.Moved = c.Reason.Rule == RuleMove && c.Reason.Cause != CauseHand; !g.Moved {
		g.Pinned = time.Time{}
	}
	//safeguard:apply-epoch-not-raised
	g.Epoch++
	g.Why, g.Since = c.Reason, c.At
	s = s.withGroup(c.Group, g)
	return s.record(c, from, c.Node), Result{}
}

// becomeUnowned is the edge to proven free.
func (s State) becomeUnowned(c Command, g GroupState) (State, Result) {
	from := g.Owner
	g.Phase, g.Owner, g.MoveTo, g.Kill, g.LastOwner, g.Drain = PhaseUnowned, "", "", false, from, nil
	g.Why, g.Since = c.Reason, c.At
	s = s.withGroup(c.Group, g)
	return s.record(c, from, ""), Result{}
}

func applyAssign(s State, c Command) (State, Result) {
	g, res := s.current(c, PhaseUnowned)
	if res.Why != "" {
		return s, res
	}
	if g.Offline {
		return s, stale("group %s is wanted offline", c.Group)
	}
	if g, res = g.obey(c); res.Why != "" {
		return s, res
	}
	return s.becomeOwned(c, g)
}

func applyRelease(s State, c Command) (State, Result) {
	g, res := s.current(c, PhaseOwned)
	if res.Why != "" {
		return s, res
	}
	if c.Node != "" {
		if res := s.mayOwn(c.Node); res.Why != "" {
			return s, res
		}
	}
	if g, res = g.obey(c); res.Why != "" {
		return s, res
	}
	if c.Reason.Rule == RuleMove || c.Reason.Rule == RuleDrain { // an administrator acted: old failures no longer count
		g = g.forgiven()
	}
	g.Phase, g.MoveTo, g.Why, g.Since, g.Drain = PhaseReleasing, c.Node, c.Reason, c.At, c.Drain
	if c.Counted {
		g.Failovers = append(slices.Clone(g.Failovers), c.At)
		if len(g.Failovers) > maxFailovers {
			g.Failovers = g.Failovers[len(g.Failovers)-maxFailovers:]
		}
	}
	if c.Reason.Cause == CauseUnwell {
		g.Unwell = append(slices.Clone(g.Unwell[max(0, len(g.Unwell)+1-MaxUnwell):]), c.At)
	}
	g = g.giveUpOn(c)
	s = s.withGroup(c.Group, g)
	return s.record(c, g.Owner, c.Node), Result{}
}

// applyKill makes the owner of a releasing group kill what does not stop at once.
func applyKill(s State, c Command) (State, Result) {
	g, res := s.current(c, PhaseReleasing)
	if res.Why != "" {
		return s, res
	}
	g.Kill = true
	return s.withGroup(c.Group, g).record(c, g.Owner, g.Owner), Result{}
}

// Stopping returns the groups that a node is releasing, sorted.
func (s State) Stopping(node string) (out []string) {
	for _, name := range slices.Sorted(maps.Keys(s.Groups)) {
		if g := s.Groups[name]; g.Owner == node && g.Phase == PhaseReleasing && !g.Kill {
			out = append(out, name)
		}
	}
	return out
}

func (g GroupState) giveUpOn(c Command) GroupState {
	if c.Failing == "" {
		return g
	}
	g.GivenUp = writable(g.GivenUp)
	g.GivenUp[c.Failing] = c.At
	return g
}

// applyReleased ends the ownership after the owner reported that it holds nothing of the group any more.
func applyReleased(s State, c Command) (State, Result) {
	g, res := s.current(c, PhaseReleasing)
	if res.Why != "" {
		return s, res
	}
	return s.handOn(c, g)
}

// applyTakeover ends the ownership without a report of the owner, at any time: the next owner waits until the former
// one is known to hold no lease.
func applyTakeover(s State, c Command) (State, Result) {
	g, res := s.current(c, PhaseOwned, PhaseReleasing)
	if res.Why != "" {
		return s, res
	}
	owner := s.Nodes[g.Owner]
	owner.Loss, g.Taken = s.Index, s.Index
	return s.withNode(g.Owner, owner).handOn(c, g)
}

// handOn gives the group to the next owner, or leaves it unowned.
func (s State) handOn(c Command, g GroupState) (State, Result) {
	if c.Node == "" || g.Offline {
		c.Node = ""
		return s.becomeUnowned(c, g)
	}
	return s.becomeOwned(c, g)
}

func applySettle(s State, c Command) (State, Result) {
	g, ok := s.Groups[c.Group]
	if !ok || g.Taken == 0 || g.Taken > c.Index {
		return s, stale("group %s is settled, or was taken over again", c.Group)
	}
	g.Taken = 0
	return s.withGroup(c.Group, g), Result{} // no event: not relevant for a reader
}
