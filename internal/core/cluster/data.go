package cluster

import "hacluster/internal/core/catalog"

// RecordData replaces GroupState.DataOn. It adds no event.
type RecordData struct {
	Group string   `json:"group" format:"3"`
	Nodes []string `json:"nodes,omitempty"`
}

// Kind implements Command.
func (RecordData) Kind() CommandKind { return CmdData }

func (c RecordData) subject() subject { return subject{group: c.Group} }

func (c RecordData) apply(s State, p Proposal) (State, Result) {
	g, exists := s.Groups[c.Group]
	if !exists {
		return s, stale(catalog.NoSuchGroup, "group", c.Group)
	}
	g.DataOn = c.Nodes
	return s.withGroup(c.Group, g), Result{}
}
