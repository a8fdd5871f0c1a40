package cluster

import "slices"

// applyBalancer notes or ends an administrator's order for the web servers in front of a node.
func applyBalancer(s State, c Command) (State, Result) {
	if _, ok := s.Nodes[c.Node]; !ok {
		return s, refuse("node %s is not a member", c.Node)
	}
	if c.Balancing == nil || s.Balancing.Orders[c.Node] == c.Balancing.Orders[c.Node] {
		return s, stale("nothing new about the balancers of node %s", c.Node)
	}
	s.Balancing = s.Balancing.Ordered(c.Node, c.Balancing.Orders[c.Node])
	return s.record(c, "", ""), Result{}
}

// applyTaken notes members of balancers that are about to be taken out; with Offline false: that were put back.
func applyTaken(s State, c Command) (State, Result) {
	if c.Balancing == nil {
		return s, refuse("members of which balancer?")
	}
	next := s.Balancing.Noted(c.Balancing.Taken, c.Offline)
	if slices.Equal(next.Taken, s.Balancing.Taken) {
		return s, stale("nothing new about these members")
	}
	s.Balancing = next
	return s.record(c, "", ""), Result{}
}
