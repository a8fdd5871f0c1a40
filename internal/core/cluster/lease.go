package cluster

import (
	"slices"

	"hacluster/internal/core/lease"
)

// Lease returns the part of the state that the lease protocol on a node uses. ready means that the node's agent has
// replayed the log on its own disk.
func (s State) Lease(node string, ready bool) lease.State {
	out := lease.State{Applied: s.Index, Ready: ready, Voters: s.Voters, Takeovers: make(map[string]uint64, len(s.Nodes))}
	// order-free: fills another map
	for name, n := range s.Nodes {
		out.Takeovers[name] = n.TakeoverIndex
	}
	// order-free: the loop computes a maximum.
	for _, g := range s.Groups {
		if g.Owner == node {
			out.PendingTakeover = max(out.PendingTakeover, g.TakeoverIndex)
		}
	}
	return out
}

// SetVoters records the voters of the Raft group and updates NodeState.Demoted. If only non-voters have changed, the
// set keeps its index.
func (s State) SetVoters(v lease.Voters) State {
	if slices.Equal(s.Voters.Names, v.Names) {
		return s
	}
	for _, name := range slices.Concat(s.Voters.Names, v.Names) {
		demoted := !slices.Contains(v.Names, name)
		if n, ok := s.Nodes[name]; ok && n.Demoted != demoted {
			n.Demoted = demoted
			s = s.withNode(name, n)
		}
	}
	s.Voters = v
	return s
}

// OwnsAnyGroup reports whether a node is the owner of any group.
func (s State) OwnsAnyGroup(node string) bool {
	// order-free: any match gives the same result.
	for _, g := range s.Groups {
		if g.Owner == node {
			return true
		}
	}
	return false
}

// Members returns the sorted names of the nodes that are not witnesses.
func (s State) Members() (names []string) {
	// order-free: sorted below
	for name, n := range s.Nodes {
		if n.Role == RoleMember {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// UsesDynamicQuorum reports whether one member may become the only voter.
func (s State) UsesDynamicQuorum() bool {
	return !s.Policy.StaticQuorum && len(s.Members()) == 2
}

// OnlyVoter returns the voter if there is exactly one, and "" otherwise.
func (s State) OnlyVoter() string {
	if len(s.Voters.Names) != 1 {
		return ""
	}
	return s.Voters.Names[0]
}
