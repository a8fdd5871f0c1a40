package cluster

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
)

// maxFailovers limits GroupState.Failovers. It is higher than any sensible failover_threshold.
const maxFailovers = 100

// Assign gives an unowned group to the node To.
type Assign struct {
	Group string `json:"group"`
	Epoch uint64 `json:"epoch"`
	To    string `json:"node"`
	// Plan is set if an administrator requested the move. See Proposal.WithPlan.
	Plan *Plan `json:"plan,omitempty"`
}

// Kind implements Command.
func (Assign) Kind() CommandKind { return CmdAssign }

func (c Assign) subject() subject {
	return subject{group: c.Group, epoch: c.Epoch, node: c.To}
}

func (c Assign) apply(s State, p Proposal) (State, Result) {
	g, res := s.groupAt(c.Group, c.Epoch, PhaseUnowned)
	if res.isRejected() {
		return s, res
	}
	if g.Offline {
		return s, stale(catalog.GroupTakenOffline, "group", c.Group)
	}
	g, res = g.consumePlan(c.Group, c.To, c.Plan)
	if res.isRejected() {
		return s, res
	}
	g.Trigger = p.Trigger
	return s.setOwner(p, g, c.To)
}

// Release makes the owner stop a group. The group stays in PhaseReleasing until a ConfirmRelease or a Takeover.
type Release struct {
	Group string `json:"group"`
	Epoch uint64 `json:"epoch"`
	// To is the intended next owner. If it is empty, the leader chooses one after the release.
	To string `json:"node,omitempty"`
	// Counted means that the move counts against the group's failover_threshold.
	Counted bool `json:"counted,omitempty"`
	// Recovery is set for a step of the recovery policy, and replaces the group's record.
	Recovery *Recovery `json:"recovery,omitempty"`
	// Trial is set for a planned move that is undone if it makes things worse.
	Trial Trial `json:"trial,omitzero"`
	// Rollback is set for the step that undoes it.
	Rollback *Rollback `json:"rollback,omitempty"`
	// RebootWait, if set, reserves the group for the releasing node. To is empty then.
	RebootWait *RebootWait `json:"reboot_wait,omitempty" format:"3"`
	// AllowDataLoss means that To gets the group even if the final pass of a mirrored directory fails.
	AllowDataLoss bool `json:"allow_data_loss,omitempty" format:"3"`
	// Drain, if set, lets open connections finish on the releasing node.
	Drain *Drain `json:"drain,omitempty"`
	// Plan is set if an administrator requested the move. See Proposal.WithPlan.
	Plan *Plan `json:"plan,omitempty"`
}

// Kind implements Command.
func (Release) Kind() CommandKind { return CmdRelease }

func (c Release) subject() subject {
	return subject{group: c.Group, epoch: c.Epoch, node: c.To}
}

func (c Release) apply(s State, p Proposal) (State, Result) {
	g, res := s.groupAt(c.Group, c.Epoch, PhaseOwned)
	if res.isRejected() {
		return s, res
	}
	if c.To != "" {
		if res := s.checkCanOwn(c.To); res.isRejected() {
			return s, res
		}
	}
	g, res = g.consumePlan(c.Group, c.To, c.Plan)
	if res.isRejected() {
		return s, res
	}
	switch {
	case c.Recovery != nil:
		g.Recovery = *c.Recovery
	case c.Plan != nil:
		g = g.withoutBackoff()
		g.Recovery.Trial = c.Trial
	case c.Trial.From != "":
		g.Recovery.Trial = c.Trial
	}
	if c.Rollback != nil {
		s, g = s.rollBack(p, g, *c.Rollback)
	}
	g.Phase = PhaseReleasing
	g.MoveTo, g.Trigger = c.To, p.Trigger
	g.Drain, g.RebootWait = c.Drain, c.RebootWait
	g.Mirror.AllowsDataLoss, g.Mirror.PassFailedAt = c.AllowDataLoss, time.Time{}
	g.Why, g.Since = p.Reason, p.At
	if c.Counted {
		g.Failovers = appendBounded(g.Failovers, p.At, maxFailovers)
	}
	return s.withGroup(c.Group, g).withOwnerEvent(p, g.Owner, c.To), Result{}
}

// Kill makes the owner of a releasing group kill the resources that have not stopped yet.
type Kill struct {
	Group string `json:"group"`
	Epoch uint64 `json:"epoch"`
}

// Kind implements Command.
func (Kill) Kind() CommandKind { return CmdKill }

func (c Kill) subject() subject { return subject{group: c.Group, epoch: c.Epoch} }

func (c Kill) apply(s State, p Proposal) (State, Result) {
	g, res := s.groupAt(c.Group, c.Epoch, PhaseReleasing)
	if res.isRejected() {
		return s, res
	}
	g.Kill = true
	return s.withGroup(c.Group, g).withOwnerEvent(p, g.Owner, g.Owner), Result{}
}

// ConfirmRelease completes a Release after the owner has reported that it holds nothing of the group.
type ConfirmRelease struct {
	Group string `json:"group"`
	Epoch uint64 `json:"epoch"`
	To    string `json:"node,omitempty"` // empty leaves the group unowned
	// VIPsWereHeld is the new value of GroupState.VIPsWereHeld.
	VIPsWereHeld bool `json:"vips_were_held,omitempty"`
	// PassFailed means that a planned move is abandoned, because the final pass of a mirrored directory has failed.
	PassFailed bool `json:"pass_failed,omitempty" format:"3"`
	// RebootWait, if set, reserves the group for the releasing node for the same reason. To is empty then.
	RebootWait *RebootWait `json:"reboot_wait,omitempty" format:"3"`
}

// Kind implements Command.
func (ConfirmRelease) Kind() CommandKind { return CmdReleased }

func (c ConfirmRelease) subject() subject {
	return subject{group: c.Group, epoch: c.Epoch, node: c.To}
}

func (c ConfirmRelease) apply(s State, p Proposal) (State, Result) {
	g, res := s.groupAt(c.Group, c.Epoch, PhaseReleasing)
	if res.isRejected() {
		return s, res
	}
	g.VIPsWereHeld = c.VIPsWereHeld
	g.RebootWait = cmp.Or(c.RebootWait, g.RebootWait)
	if c.PassFailed {
		g.Mirror.PassFailedAt = p.At
	}
	return s.handOver(p, g, c.To)
}

// Takeover gives a group to the node To without waiting for its owner to release it. This is safe at any time, because
// the next owner does not act until the voters confirm that the previous owner's lease has expired.
type Takeover struct {
	Group string `json:"group"`
	Epoch uint64 `json:"epoch"`
	To    string `json:"node,omitempty"` // empty leaves the group unowned
	// VIPsWereHeld is the new value of GroupState.VIPsWereHeld.
	VIPsWereHeld bool `json:"vips_were_held,omitempty"`
}

// Kind implements Command.
func (Takeover) Kind() CommandKind { return CmdTakeover }

func (c Takeover) subject() subject {
	return subject{group: c.Group, epoch: c.Epoch, node: c.To}
}

func (c Takeover) apply(s State, p Proposal) (State, Result) {
	g, res := s.groupAt(c.Group, c.Epoch, PhaseOwned, PhaseReleasing)
	if res.isRejected() {
		return s, res
	}
	owner := s.Nodes[g.Owner]
	owner.TakeoverIndex = s.Index
	g.TakeoverIndex = s.Index
	g.Trigger, g.VIPsWereHeld = p.Trigger, c.VIPsWereHeld
	g.TakenFrom = writableCopy(g.TakenFrom)
	g.TakenFrom[g.Owner] = g.Epoch
	return s.withNode(g.Owner, owner).handOver(p, g, c.To)
}

// Settle records that all takeovers of a group up to the Raft index Index have been cleared: no previous owner can
// still act. It adds no event to the history.
type Settle struct {
	Group string `json:"group"`
	Index uint64 `json:"index"`
}

// Kind implements Command.
func (Settle) Kind() CommandKind { return CmdSettle }

func (c Settle) subject() subject { return subject{group: c.Group} }

func (c Settle) apply(s State, p Proposal) (State, Result) {
	g, ok := s.Groups[c.Group]
	if !ok || g.TakeoverIndex == 0 || g.TakeoverIndex > c.Index {
		return s, stale(catalog.TakeoverChanged, "group", c.Group)
	}
	g.TakeoverIndex = 0
	return s.withGroup(c.Group, g), Result{}
}

// handOver gives the proposal's group, whose state is g, to the next owner. The group becomes unowned instead if there
// is no next owner or the group should be offline.
func (s State) handOver(p Proposal, g GroupState, to string) (State, Result) {
	g.Mirror.AllowsDataLoss = false
	if to != "" && !g.Offline {
		return s.setOwner(p, g, to)
	}
	s = s.withGroup(p.Group(), g.withoutOwner(p))
	return s.withEventAbout(subject{group: p.Group()}, p, g.Owner, ""), Result{}
}

// setOwner gives the proposal's group, whose state is g, to a node. It is the only way for a group to get an owner,
// and it always raises the epoch (S3).
func (s State) setOwner(p Proposal, g GroupState, to string) (State, Result) {
	if res := s.checkCanOwn(to); res.isRejected() {
		return s, res
	}
	from := g.Owner
	if from != "" {
		g.LastOwner = from
	}
	// Connections continue to drain only in the switchover for which the drain was planned.
	if p.Kind() != CmdReleased || !g.Drain.isPlannedFor(to, g.Epoch) {
		g.Drain = nil
	}
	g = g.withOwnershipEnded(to, p.At)
	g.MovedManually = g.Trigger == TriggerMove
	if !g.MovedManually {
		g.PinnedUntil = time.Time{}
	}
	if g.Rollback != nil && to == g.Rollback.FailedOn {
		g.Rollback = nil
	}
	g.Phase, g.Owner = PhaseOwned, to
	g.MoveTo, g.RebootWait = "", nil
	g.Kill = false
	//safeguard:apply-epoch-not-raised
	g.Epoch++
	g.Why, g.Since = p.Reason, p.At
	return s.withGroup(p.Group(), g).withOwnerEvent(p, from, to), Result{}
}

// withoutOwner makes the group unowned, for the reason that the proposal gives.
func (g GroupState) withoutOwner(p Proposal) GroupState {
	g.LastOwner, g.VIPsWereHeld = g.Owner, false
	g = g.withOwnershipEnded("", p.At)
	g.Phase, g.Owner = PhaseUnowned, ""
	g.MoveTo = ""
	g.Kill = false
	g.Drain = nil
	g.Why, g.Since = p.Reason, p.At
	return g
}

// checkCanOwn refuses an unknown node or a witness as an owner.
func (s State) checkCanOwn(node string) Result {
	n, ok := s.Nodes[node]
	if !ok {
		return refuse(catalog.NoSuchNode, "node", node)
	}
	//safeguard:apply-witness-owns
	if n.Role == RoleWitness {
		return refuse(catalog.NodeIsWitness, "node", node)
	}
	return Result{}
}

// ReleasingGroups returns the sorted names of the groups that a node is releasing and is not killing yet.
func (s State) ReleasingGroups(node string) []string {
	var names []string
	for _, name := range slices.Sorted(maps.Keys(s.Groups)) {
		if g := s.Groups[name]; g.Owner == node && g.Phase == PhaseReleasing && !g.Kill {
			names = append(names, name)
		}
	}
	return names
}
