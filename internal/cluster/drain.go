package cluster

import "time"

// Drain describes how open connections end after a group has moved: they finish on the node that released it. It is
// part of a group's state from the release until that node has reported the result, or until another change replaces
// the plan.
type Drain struct {
	Timeout time.Duration `json:"timeout_ns"`
	Node    string        `json:"node"`  // that releases the group, and where the connections are
	To      string        `json:"to"`    // that takes it, and forwards the connections
	Epoch   uint64        `json:"epoch"` // that is released
	// Links is how the two reach each other: node, then address resource, then what that node reported
	// (GroupReport.Links).
	Links map[string]map[string]string `json:"links"`
}

// DrainReport is a node's report on connections that finish there.
type DrainReport struct {
	Epoch uint64    `json:"epoch"` // that it released
	Left  int       `json:"left"`  // connections still open
	Total int       `json:"total"` // open when it began
	Cut   int       `json:"cut,omitempty"`
	Until time.Time `json:"until,omitzero"` // wall clock of that node, for display only
	Done  bool      `json:"done,omitempty"`
	Fault string    `json:"fault,omitempty"` // why connections could not go on
}

// handedTo reports whether a change of owner is the one that the drain was planned for.
func (d *Drain) handedTo(c Command, epoch uint64) bool {
	//safeguard:drain-for-anybody
	return d != nil && c.Kind == CmdReleased && c.Node == d.To && epoch == d.Epoch
}

func applyDrained(s State, c Command) (State, Result) {
	g, res := s.current(c, PhaseOwned)
	if res.Why != "" {
		return s, res
	}
	if g.Drain == nil {
		return s, stale("no connections of group %s are being drained", c.Group)
	}
	c.Node = g.Drain.Node
	g.Drain = nil
	s = s.withGroup(c.Group, g)
	return s.record(c, g.Owner, g.Owner), Result{}
}
