package cluster

import (
	"maps"
	"strings"
)

// Rename is a new name for a group or a resource in a new configuration. What runs continues under the new name.
type Rename struct {
	Group    string `json:"group"`              // of a resource: its group, by its new name
	Resource string `json:"resource,omitempty"` // empty: the group itself
	To       string `json:"to"`
}

// renamed gives groups and resources their new names and keeps their state. The owner of a group and its lease stay.
func (s State) renamed(names []Rename) (State, Result) {
	s.Groups, s.Retired = maps.Clone(s.Groups), maps.Clone(s.Retired)
	for _, r := range names {
		g, ok := s.Groups[r.Group]
		if !ok {
			return s, stale("group %s does not exist", r.Group)
		}
		if r.Resource != "" {
			s.Groups[r.Group] = g.renamed(r.Resource, r.To)
			continue
		}
		if _, taken := s.Groups[r.To]; taken {
			return s, stale("group %s exists already", r.To)
		}
		if g.Phase == PhaseReleasing {
			return s, refuse("group %s is leaving %s, and cannot get another name now: apply the file again in a moment",
				r.Group, g.Owner)
		}
		if s.Retired == nil {
			s.Retired = map[string]uint64{}
		}
		s.Retired[r.Group] = g.Epoch
		// no lease counts for an epoch of a former group of this name
		if former, used := s.Retired[r.To]; used && former >= g.Epoch {
			g.Epoch = former + 1
		}
		delete(s.Groups, r.Group)
		delete(s.Retired, r.To)
		g.Drain = nil
		s.Groups[r.To] = g
	}
	return s, Result{}
}

// renamed gives one resource another name.
func (g GroupState) renamed(from, to string) GroupState {
	g.Resources, g.Orders, g.Proven = renameKeys(g.Resources, from, to), renameKeys(g.Orders, from, to),
		renameKeys(g.Proven, from, to)
	return g
}

// renameKeys also renames the keys for one node (onNode).
func renameKeys[V any](m map[string]V, from, to string) map[string]V {
	if m == nil {
		return nil
	}
	out := make(map[string]V, len(m))
	// order-free: fills another map
	for k, v := range m {
		name, node, one := strings.Cut(k, "@")
		if name == from {
			if name = to; one {
				name = onNode(to, node)
			}
			k = name
		}
		out[k] = v
	}
	return out
}
