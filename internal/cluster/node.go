package cluster

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/lease"
)

// revoke makes the cluster refuse an identity from now on.
func (s State) revoke(id string, at time.Time) State {
	s.Revoked = writable(s.Revoked)
	s.Revoked[id] = at
	return s
}

// applyReplaceNode gives a member a new identity in one step: at no moment is its name free for another node, and at
// no moment are both identities valid. c.ID is the identity that is replaced.
func applyReplaceNode(s State, c Command) (State, Result) {
	if c.Node == "" || c.ID == "" || c.NodeInfo == nil {
		return s, refuse("replace-node command without node")
	}
	old, ok := s.Nodes[c.Node]
	n := *c.NodeInfo
	switch {
	case !ok:
		return s, stale("node %s is not a member", c.Node)
	case old.ID != c.ID:
		return s, stale("node %s has another identity by now", c.Node)
	case old.ID == n.ID:
		return s, refuse("node %s has that identity already", c.Node)
	case old.Role != n.Role:
		return s, refuse("node %s is a %s: to change its role remove it and join again", c.Node, old.Role)
	}
	if _, revoked := s.Revoked[n.ID]; revoked {
		return s, refuse("node %s was removed with this identity: join again with a new one", c.Node)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Groups)) {
		if s.Groups[name].Owner == c.Node {
			return s, refuse("node %s owns group %s", c.Node, name)
		}
	}
	n.Admin, n.Draining, n.Joined, n.Lost, n.Loss = old.Admin, old.Draining, c.At, old.Lost, s.Index
	//safeguard:apply-two-identities
	s = s.revoke(old.ID, c.At).withNode(c.Node, n)
	return s.record(c, "", ""), Result{}
}

// applyForce begins a new incarnation with c.Node as the only voter. All other identities are revoked, those of
// running nodes too: their logs differ, and they must rejoin with an empty one. The nodes stay members and owners:
// their groups move by the ordinary rule when their leases have expired.
func applyForce(s State, c Command) (State, Result) {
	if _, ok := s.Nodes[c.Node]; !ok {
		return s, refuse("node %s is not a member", c.Node)
	}
	if c.ID == "" || c.ID == s.Incarnation {
		return s, refuse("a forced quorum needs a new incarnation")
	}
	for _, name := range slices.Sorted(maps.Keys(s.Nodes)) {
		if name == c.Node {
			continue
		}
		n := s.Nodes[name]
		n.Lost, n.Demoted = true, true
		s = s.revoke(n.ID, c.At).withNode(name, n)
	}
	voters := lease.Voters{Index: s.Index, Names: []string{c.Node}}
	s = s.SetVoters(voters)
	s.Incarnation, s.Voters = c.ID, voters
	s.Tokens = nil // of the former incarnation
	return s.record(c, "", ""), Result{}
}

// applyKeys puts another authority in force. Join tokens contain the former one.
func applyKeys(s State, c Command) (State, Result) {
	if c.ID == "" {
		return s, refuse("keys command without an authority")
	}
	s.Keys, s.Tokens = c.ID, nil
	return s.record(c, "", ""), Result{}
}

func applyNode(s State, c Command) (State, Result) {
	if c.Node == "" || c.NodeInfo == nil {
		return s, refuse("node command without node")
	}
	n := *c.NodeInfo
	if n.Role != RoleMember && n.Role != RoleWitness {
		return s, refuse("node %s has the unknown role %q", c.Node, n.Role)
	}
	if old, ok := s.Nodes[c.Node]; ok {
		if old.ID != n.ID {
			return s, refuse("node name %s belongs to a member with another identity", c.Node)
		}
		if old.Role != n.Role {
			return s, refuse("node %s is a %s: to change its role remove it and join again", c.Node, old.Role)
		}
		n.Admin, n.Draining, n.Joined, n.Lost, n.Loss = old.Admin, old.Draining, old.Joined, old.Lost, old.Loss
		n.Flapping, n.Demoted = old.Flapping, old.Demoted
	} else {
		n.Admin, n.Joined, n.Loss = AdminUp, c.At, s.Index
	}
	//safeguard:apply-revoked-returns
	if _, revoked := s.Revoked[n.ID]; revoked {
		return s, refuse("node %s was removed with this identity: join again with a new one", c.Node)
	}
	if _, known := s.Nodes[c.Node]; !known {
		s = s.hope("node " + c.Node + " has joined")
	}
	s = s.withNode(c.Node, n)
	return s.record(c, "", ""), Result{}
}

func applyRemoveNode(s State, c Command) (State, Result) {
	n, ok := s.Nodes[c.Node]
	if !ok {
		return s, stale("node %s is not a member", c.Node)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Groups)) {
		g := s.Groups[name].without(c.Node)
		if g.Owner == c.Node {
			//safeguard:apply-owner-removed
			if !c.Force {
				return s, refuse("node %s owns group %s", c.Node, name)
			}
			g.LastOwner, g.Owner, g.Phase, g.MoveTo, g.Why, g.Since = g.Owner, "", PhaseUnowned, "", c.Reason, c.At
			g.Kill, g.Drain, g.Taken = false, nil, s.Index
		}
		s = s.withGroup(name, g)
	}
	s.Nodes = maps.Clone(s.Nodes)
	delete(s.Nodes, c.Node)
	s.Maintenance = s.Maintenance.keep(func(m Maintenance) bool { return m.Node != c.Node })
	s.Balancing = s.Balancing.Ordered(c.Node, "")
	// else whoever has kept a token could come back in place of a later node of that name
	s.Tokens = maps.Clone(s.Tokens)
	maps.DeleteFunc(s.Tokens, func(_ string, t Token) bool { return t.Rejoin == c.Node })
	s = s.revoke(n.ID, c.At)
	return s.record(c, "", ""), Result{}
}

func applyAdmin(s State, c Command) (State, Result) {
	n, ok := s.Nodes[c.Node]
	if !ok {
		return s, refuse("node %s is not a member", c.Node)
	}
	if c.Admin != AdminUp && c.Admin != AdminPaused && c.Admin != AdminDrain {
		return s, refuse("node state %q is unknown", c.Admin)
	}
	n.Admin, n.Draining = c.Admin, Draining{Force: c.Force}
	if c.Drain != nil {
		n.Finish, n.To = c.Drain.Timeout, c.Drain.To
	}
	if res := s.mayOwn(n.To); n.To != "" && res.Why != "" {
		return s, res
	}
	if n.To == c.Node {
		return s, refuse("node %s cannot take its own groups", c.Node)
	}
	s = s.withNode(c.Node, n)
	if c.Admin == AdminDrain && c.Force {
		for _, name := range s.Stopping(c.Node) {
			g := s.Groups[name]
			g.Kill = true
			s = s.withGroup(name, g)
		}
	}
	if c.Admin == AdminUp {
		//safeguard:resumed-maintained
		s.Maintenance = s.Maintenance.keep(func(m Maintenance) bool { return m.Node != c.Node || m.Reason != rollingReason })
		n.Flapping = Flapping{}
		s = s.withNode(c.Node, n).hope("node " + c.Node + " was resumed")
	}
	return s.record(c, "", ""), Result{}
}

func applyNodeSeen(s State, c Command) (State, Result) {
	n, ok := s.Nodes[c.Node]
	if !ok || n.Lost == c.Lost {
		return s, stale("nothing new about node %s", c.Node)
	}
	if n.Lost = c.Lost; c.Lost && !c.Steady {
		n.Flapping = n.Loses(c.At)
	}
	s = s.withNode(c.Node, n)
	if !c.Lost {
		s = s.hope("node " + c.Node + " is back")
	}
	return s.record(c, "", ""), Result{}
}

func applyToken(s State, c Command) (State, Result) {
	if c.ID == "" || c.Token == nil {
		return s, refuse("token command without token")
	}
	// Else a stolen witness, which gets tokens for itself, could come back after its removal. That of a node that was
	// removed before has no role.
	if _, member := s.Nodes[c.Token.Rejoin]; c.Token.Rejoin != "" && c.Token.Role != "" && !member {
		return s, refuse("node %s is not a member", c.Token.Rejoin)
	}
	tokens := map[string]Token{}
	maps.Copy(tokens, s.Tokens) // used ones stay: they bound how often a witness can have an identity revoked
	maps.DeleteFunc(tokens, func(_ string, t Token) bool { return t.Expired(c.At) })
	tokens[c.ID] = *c.Token
	s.Tokens = tokens
	return s.record(c, "", ""), Result{}
}

func applyUseToken(s State, c Command) (State, Result) {
	t, ok := s.Tokens[c.ID]
	switch {
	case !ok:
		return s, refuse("join token %s is unknown", c.ID)
	case t.Used != "":
		return s, refuse("join token %s was used by node %s already", c.ID, t.Used)
	case t.Expired(c.At):
		return s, refuse("join token %s has expired", c.ID)
	}
	t.Used = c.Node
	s.Tokens = maps.Clone(s.Tokens)
	s.Tokens[c.ID] = t
	return s.record(c, "", ""), Result{}
}
