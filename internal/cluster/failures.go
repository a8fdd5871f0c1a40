package cluster

import "time"

func applyGroupFailed(s State, c Command) (State, Result) {
	g, res := s.current(c, PhaseUnowned, PhaseOwned, PhaseReleasing)
	if res.Why != "" {
		return s, res
	}
	if g.Failed {
		return s, stale("group %s has failed already", c.Group)
	}
	g.Failed, g.Why, g.Since, g.RetryAt, g.Broken = true, c.Reason, c.At, c.RetryAt, c.Broken
	s = s.withGroup(c.Group, g)
	return s.record(c, g.Owner, g.Owner), Result{}
}

func applyGroupWell(s State, c Command) (State, Result) {
	g, res := s.current(c, PhaseOwned)
	if res.Why != "" {
		return s, res
	}
	if !g.Failed && (g.Retries == 0 || !c.Steady) {
		return s, stale("group %s is not marked as failed", c.Group)
	}
	g.Failed, g.RetryAt, g.Fresh = false, time.Time{}, ""
	if c.Steady {
		g.Retries = 0
	}
	g.Why, g.Since = c.Reason, c.At
	s = s.withGroup(c.Group, g)
	return s.record(c, g.Owner, g.Owner), Result{}
}

func applyRetry(s State, c Command) (State, Result) {
	g, res := s.current(c, PhaseUnowned, PhaseOwned)
	if res.Why != "" {
		return s, res
	}
	if !g.Failed {
		return s, stale("group %s has not failed", c.Group)
	}
	retries, givenUp := g.Retries+1, g.GivenUp
	g = g.forgiven()
	g.Retries, g.GivenUp, g.Why = retries, givenUp, c.Reason // the next try is on the node where it failed longest ago
	if c.Resource != "" {                                    // it has failed since: its pauses start anew
		g.Retries = 0
	}
	s = s.withGroup(c.Group, g)
	return s.record(c, g.Owner, g.Owner), Result{}
}
