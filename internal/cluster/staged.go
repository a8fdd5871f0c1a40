package cluster

import "strings"

// Staged is a failure that an administrator has ordered, to see what follows. All happens as after a real one, but
// nothing is counted: no restart, no failover, and no node on which the group has failed.
type Staged struct {
	Resource string `json:"resource"`
	Node     string `json:"node"`  // on which it fails
	Event    uint64 `json:"event"` // that says so
	Why      string `json:"why"`   // with the person who ordered it
}

// StagedOn returns the newest one of a resource on a node; the zero value: there is none.
func (g GroupState) StagedOn(resource, node string) Staged {
	if g.Staged == nil || g.Staged.Resource != resource || g.Staged.Node != node {
		return Staged{}
	}
	return *g.Staged
}

// applyTest has a resource fail on one node.
func applyTest(s State, c Command) (State, Result) {
	g, res := s.current(c, PhaseOwned)
	if res.Why != "" {
		return s, res
	}
	p, _ := s.Policy.Group(c.Group)
	if _, ok := p.Resource(c.Resource); !ok {
		return s, refuse("group %s has no resource %s", c.Group, c.Resource)
	}
	if _, ok := s.Nodes[c.Node]; !ok {
		return s, refuse("node %s is not a member", c.Node)
	}
	s = s.record(c, "", "")
	g.Staged = &Staged{c.Resource, c.Node, s.Seq, strings.Join(append([]string{"a test"}, c.Reason.Evidence...), ", ")}
	return s.withGroup(c.Group, g), Result{}
}
