package cluster

// rollingReason is of the maintenance of a node that is worked on.
const rollingReason = "hactl rolling run"

// applyRolling begins a run.
func applyRolling(s State, c Command) (State, Result) {
	switch {
	case c.Rolling == nil || len(c.Rolling.Turns) == 0:
		return s, refuse("a rolling run needs nodes")
	case s.Rolling != nil:
		return s, refuse("another rolling run has not ended: hactl rolling run --continue, or hactl rolling end")
	}
	for _, t := range c.Rolling.Turns {
		if _, ok := s.Nodes[t.Node]; !ok {
			return s, refuse("node %s is not a member", t.Node)
		}
	}
	r := *c.Rolling
	r.Since = c.At
	s.Rolling = &r
	return s.record(c, "", ""), Result{}
}

// applyTurn brings the present node to its next step.
func applyTurn(s State, c Command) (State, Result) {
	now := s.Rolling.Now()
	if now == nil || c.Rolling == nil || len(c.Rolling.Turns) != 1 || c.Rolling.Turns[0].Node != now.Node {
		return s, stale("it is not the turn of this node")
	}
	next := c.Rolling.Turns[0]
	if !now.Allows(next.Step) {
		return s, stale("node %s is %s", now.Node, now.Step)
	}
	n, ok := s.Nodes[now.Node]
	here := Scope{Node: now.Node}
	notHere := func(m Maintenance) bool { return m.Scope != here }
	switch next.Step {
	case Drains:
		if ok && n.Role == RoleMember {
			n.Admin, n.Draining = AdminDrain, Draining{Finish: s.Rolling.Finish}
		}
	case Free:
		s.Maintenance = s.Maintenance.keep(notHere,
			Maintenance{Scope: here, Since: c.At, Reason: rollingReason, Event: s.Seq})
	case Back:
		n.Admin, n.Draining = AdminUp, Draining{}
		s.Maintenance = s.Maintenance.keep(notHere)
		s = s.hope("node " + now.Node + " was resumed")
	case Failed:
		s.Maintenance = s.Maintenance.keep(notHere)
	}
	if ok {
		s = s.withNode(now.Node, n)
	}
	s.Rolling = s.Rolling.With(next)
	s = s.record(c, "", "")
	if s.Rolling.Now() == nil && s.Rolling.Stopped == "" {
		s.Rolling = nil
	}
	return s, Result{}
}

// applyRolled ends a run before its time. A node that is being worked on stays drained.
func applyRolled(s State, c Command) (State, Result) {
	if s.Rolling == nil {
		return s, stale("there is no rolling run")
	}
	//safeguard:rolled-maintained
	s.Maintenance = s.Maintenance.keep(func(m Maintenance) bool { return m.Reason != rollingReason })
	s.Rolling = nil
	return s.record(c, "", ""), Result{}
}
