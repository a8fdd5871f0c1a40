package cluster

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/lease"
)

// InitCluster names a new cluster. It is the first command in every log.
type InitCluster struct {
	Cluster string `json:"cluster"`
	ID      string `json:"id"`
	// Tokens holds the join tokens, by ID, that `hactl init` has derived from a setup token.
	Tokens map[string]Token `json:"tokens,omitempty"`
}

// Kind implements Command.
func (InitCluster) Kind() CommandKind { return CmdInit }

func (InitCluster) subject() subject { return subject{} }

func (c InitCluster) apply(s State, p Proposal) (State, Result) {
	if s.ID != "" {
		return s, stale(catalog.AlreadyInitialized)
	}
	if c.Cluster == "" || c.ID == "" {
		return s, incomplete(c)
	}
	s.Cluster, s.ID, s.Tokens = c.Cluster, c.ID, c.Tokens
	return s.withEvent(p), Result{}
}

// UpsertNode adds a node, or updates the addresses and the version of an existing one.
type UpsertNode struct {
	Node string     `json:"node"`
	Info *NodeState `json:"node_info"`
}

// Kind implements Command.
func (UpsertNode) Kind() CommandKind { return CmdNode }

func (c UpsertNode) subject() subject { return subject{node: c.Node} }

func (c UpsertNode) apply(s State, p Proposal) (State, Result) {
	if c.Node == "" || c.Info == nil {
		return s, incomplete(c)
	}
	if c.Info.Role != RoleMember && c.Info.Role != RoleWitness {
		return s, refuse(catalog.UnknownRole, "node", c.Node, "role", c.Info.Role)
	}
	n, exists := s.Nodes[c.Node]
	if exists && n.ID != c.Info.ID {
		return s, refuse(catalog.NodeNameInUse, "node", c.Node)
	}
	if exists && n.Role != c.Info.Role {
		return s, refuse(catalog.RoleChangeRefused, "node", c.Node, "role", n.Role)
	}
	//safeguard:apply-revoked-returns
	if _, revoked := s.Revoked[c.Info.ID]; revoked {
		return s, refuse(catalog.IdentityRevoked, "node", c.Node)
	}
	if !exists && s.WitnessStoreExcludes(c.Info.Role) {
		return s, refuse(catalog.WitnessStoreNeedsTwoMembers)
	}
	if exists {
		n.Addresses, n.Gossip = c.Info.Addresses, c.Info.Gossip
		n.Version = c.Info.Version
	} else {
		n = *c.Info
		n.Admin = AdminUp
		n.Joined = p.At
		n.TakeoverIndex = s.Index
	}
	return s.withNode(c.Node, n).withEvent(p), Result{}
}

// ReplaceNode gives a rejoining node a new identity and revokes the old one. Both happen in one step, so the node's
// name is never free for another machine, and the two identities are never valid at the same time.
type ReplaceNode struct {
	Node  string     `json:"node"`
	OldID string     `json:"id"`
	Info  *NodeState `json:"node_info"`
}

// Kind implements Command.
func (ReplaceNode) Kind() CommandKind { return CmdReplaceNode }

func (c ReplaceNode) subject() subject { return subject{node: c.Node} }

func (c ReplaceNode) apply(s State, p Proposal) (State, Result) {
	if c.Node == "" || c.OldID == "" || c.Info == nil {
		return s, incomplete(c)
	}
	old, ok := s.Nodes[c.Node]
	n := *c.Info
	switch {
	case !ok:
		return s, stale(catalog.NoSuchNode, "node", c.Node)
	case old.ID != c.OldID:
		return s, stale(catalog.IdentityChanged, "node", c.Node)
	case old.ID == n.ID:
		return s, refuse(catalog.IdentityUnchanged, "node", c.Node)
	case old.Role != n.Role:
		return s, refuse(catalog.RoleChangeRefused, "node", c.Node, "role", old.Role)
	}
	if _, revoked := s.Revoked[n.ID]; revoked {
		return s, refuse(catalog.IdentityRevoked, "node", c.Node)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Groups)) {
		if s.Groups[name].Owner == c.Node {
			return s, refuse(catalog.NodeOwnsGroup, "node", c.Node, "group", name)
		}
	}
	n.Admin = old.Admin
	n.DrainForce, n.DrainTimeout, n.DrainTo = old.DrainForce, old.DrainTimeout, old.DrainTo
	n.DrainAllowsOlder = old.DrainAllowsOlder
	n.Lost, n.LostAt = old.Lost, p.At
	n.Joined = p.At
	n.TakeoverIndex = s.Index
	//safeguard:apply-two-identities
	s = s.revoke(old.ID, p.At).withNode(c.Node, n)
	return s.withEvent(p), Result{}
}

// RemoveNode removes a node from the cluster and revokes its identity.
type RemoveNode struct {
	Node string `json:"node"`
	// Force removes the node even if it owns groups. The administrator has confirmed that it holds nothing.
	Force bool `json:"force,omitempty"`
}

// Kind implements Command.
func (RemoveNode) Kind() CommandKind { return CmdRemoveNode }

func (c RemoveNode) subject() subject { return subject{node: c.Node} }

func (c RemoveNode) apply(s State, p Proposal) (State, Result) {
	n, ok := s.Nodes[c.Node]
	if !ok {
		return s, stale(catalog.NoSuchNode, "node", c.Node)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Groups)) {
		g := s.Groups[name].withoutRequestsForNode(c.Node).withoutHistoryOn(c.Node)
		if g.Owner == c.Node {
			//safeguard:apply-owner-removed
			if !c.Force {
				return s, refuse(catalog.NodeOwnsGroup, "node", c.Node, "group", name)
			}
			g = g.withoutOwner(p)
			g.Trigger = TriggerNotPossible
			g.TakeoverIndex = s.Index
		}
		s = s.withGroup(name, g)
	}
	s.Nodes = maps.Clone(s.Nodes)
	delete(s.Nodes, c.Node)
	s.RemovedNodes = writableCopy(s.RemovedNodes)
	s.RemovedNodes[c.Node] = n.Role
	s.Maintenance = s.Maintenance.without(func(m Maintenance) bool { return m.Node == c.Node })
	s.Balancing = s.Balancing.WithRequest(c.Node, "")
	// A leftover rejoin token would let its holder replace a later node of the same name.
	s.Tokens = maps.Clone(s.Tokens)
	maps.DeleteFunc(s.Tokens, func(_ string, t Token) bool { return t.Rejoin == c.Node })
	return s.revoke(n.ID, p.At).withEvent(p), Result{}
}

// revoke makes the cluster refuse a node identity permanently.
func (s State) revoke(id string, at time.Time) State {
	s.Revoked = writableCopy(s.Revoked)
	s.Revoked[id] = at
	return s
}

// ForceQuorum starts a new incarnation of the cluster with Node as the only voter. It is never proposed through Raft:
// `hactl cluster force-quorum` applies it to the state on disk.
//
// All other identities are revoked, even those of running nodes, because their logs may differ and they must rejoin
// with empty ones. The nodes remain members and owners, so their groups move by an ordinary takeover.
type ForceQuorum struct {
	Node        string `json:"node"`
	Incarnation string `json:"id"`
	// CompleteCopies lists the mirrored directories of which Node has a complete copy. They are accepted as with AcceptCopy.
	CompleteCopies []string `json:"complete_copies,omitempty" format:"3"`
}

// Kind implements Command.
func (ForceQuorum) Kind() CommandKind { return CmdForce }

func (c ForceQuorum) subject() subject { return subject{node: c.Node} }

func (c ForceQuorum) apply(s State, p Proposal) (State, Result) {
	if _, ok := s.Nodes[c.Node]; !ok {
		return s, refuse(catalog.NoSuchNode, "node", c.Node)
	}
	if c.Incarnation == "" || c.Incarnation == s.Incarnation {
		return s, refuse(catalog.IncarnationUnchanged)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Nodes)) {
		if name == c.Node {
			continue
		}
		n := s.Nodes[name]
		if !n.Lost {
			n.LostAt = p.At
		}
		n.Lost, n.Demoted = true, true
		s = s.revoke(n.ID, p.At).withNode(name, n)
	}
	for _, g := range s.Policy.Groups {
		// Files that belong together must not come from two members.
		isIncomplete := func(path string) bool { return !slices.Contains(c.CompleteCopies, path) }
		if g.IsMirrored() && !slices.ContainsFunc(g.MirroredData, isIncomplete) {
			s = s.withGroup(g.Name, s.Groups[g.Name].withCopyAccepted(c.Node, g.MirroredData, s.Index))
		}
	}
	voters := lease.Voters{Index: s.Index, Names: []string{c.Node}}
	s = s.SetVoters(voters)
	s.Voters = voters // SetVoters keeps the old index if the node already was the only voter.
	s = s.supersedeWitnessRecord()
	s.Incarnation = c.Incarnation
	s.Tokens = nil // They belong to the previous incarnation.
	return s.withEvent(p), Result{}
}

// SetNodeAdmin pauses, drains or resumes a node.
type SetNodeAdmin struct {
	Node  string `json:"node"`
	Admin Admin  `json:"admin"`
	// Force is the new value of NodeState.DrainForce. A forced drain also kills what the node is already releasing.
	Force bool         `json:"force,omitempty"`
	Drain DrainOptions `json:"drain,omitzero"`
	// OutlastsRun means that the current rolling run leaves the node in this state after its turn.
	OutlastsRun bool `json:"outlasts_run,omitempty" format:"1"`
}

// DrainOptions holds the new values of NodeState.DrainTimeout, NodeState.DrainTo and NodeState.DrainAllowsOlder.
type DrainOptions struct {
	Timeout    time.Duration `json:"timeout_ns"`
	To         string        `json:"to"`
	AllowOlder bool          `json:"allow_older,omitempty" format:"1"`
}

func (n *NodeState) setDrainOptions(force bool, o DrainOptions) {
	n.DrainForce, n.DrainTimeout, n.DrainTo, n.DrainAllowsOlder = force, o.Timeout, o.To, o.AllowOlder
}

// Kind implements Command.
func (SetNodeAdmin) Kind() CommandKind { return CmdAdmin }

func (c SetNodeAdmin) subject() subject { return subject{node: c.Node} }

func (c SetNodeAdmin) apply(s State, p Proposal) (State, Result) {
	if res := c.validate(s); res.isRejected() {
		return s, res
	}
	n := s.Nodes[c.Node]
	if c.Admin == AdminDrain {
		s = s.forgetRollbacks(c.Node)
	}
	outlastsRun := c.OutlastsRun && s.Rolling != nil
	if outlastsRun || s.Rolling.hasRequest(c.Node) {
		s.Rolling = s.Rolling.withRequest(c.Node, c.Admin)
	}
	n.Admin = c.Admin
	n.setDrainOptions(c.Force, c.Drain)
	if c.Admin == AdminDrain && c.Force {
		for _, name := range s.ReleasingGroups(c.Node) {
			g := s.Groups[name]
			g.Kill = true
			s = s.withGroup(name, g)
		}
	}
	if c.Admin == AdminUp {
		// Resuming a node ends its quarantine, and the maintenance mode that a rolling run turned on.
		n.Losses, n.QuarantinedUntil = nil, time.Time{}
		s.Maintenance = s.Maintenance.without(func(m Maintenance) bool { return m.Node == c.Node && m.ForRollingRun })
	}
	return s.withNode(c.Node, n).withEvent(p), Result{}
}

func (c SetNodeAdmin) validate(s State) Result {
	if _, ok := s.Nodes[c.Node]; !ok {
		return refuse(catalog.NoSuchNode, "node", c.Node)
	}
	if c.Admin != AdminUp && c.Admin != AdminPaused && c.Admin != AdminDrain {
		return refuse(catalog.UnknownNodeState, "state", c.Admin)
	}
	extendsDrain := c.OutlastsRun && c.Admin == AdminDrain && !c.Force
	if res := s.checkNotDeploying(c.Node); res.isRejected() && !extendsDrain {
		return res
	}
	if c.Drain.To == "" {
		return Result{}
	}
	if res := s.checkCanOwn(c.Drain.To); res.isRejected() {
		return res
	}
	if c.Drain.To == c.Node {
		return refuse(catalog.DrainToSelf, "node", c.Node)
	}
	return Result{}
}

// SetNodeLost records that the leader has lost contact with a node, or that the node is back.
type SetNodeLost struct {
	Node string `json:"node"`
	Lost bool   `json:"lost,omitempty"`
	// Graceful means that the node was drained or its agent shut down. Such a loss does not lead to quarantine.
	Graceful bool `json:"graceful,omitempty"`
}

// Kind implements Command.
func (SetNodeLost) Kind() CommandKind { return CmdNodeSeen }

func (c SetNodeLost) subject() subject { return subject{node: c.Node} }

func (c SetNodeLost) apply(s State, p Proposal) (State, Result) {
	n, ok := s.Nodes[c.Node]
	if !ok || n.Lost == c.Lost {
		return s, alreadyApplied()
	}
	n.Lost = c.Lost
	if c.Lost {
		n.LostAt = p.At
	}
	if c.Lost && !c.Graceful {
		n = n.WithLoss(p.At)
	}
	if !c.Lost {
		n.FencingLeader = "" // Its agent stops everything that runs without a lease.
	}
	return s.withNode(c.Node, n).withEvent(p), Result{}
}
