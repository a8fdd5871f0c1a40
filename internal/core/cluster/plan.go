package cluster

import (
	"time"

	"hacluster/internal/core/catalog"
)

// Plan is a switchover that an administrator has requested. Its times refer to the leader's wall clock.
type Plan struct {
	// At is when a scheduled switchover is due. It is zero for an immediate one.
	At time.Time `json:"at,omitzero"`
	To string    `json:"to,omitempty"`
	// DrainTimeout is how long open connections may continue on the previous owner.
	DrainTimeout time.Duration `json:"drain_ns,omitempty"`
	// PinUntil is the group's GroupState.PinnedUntil after the switchover.
	PinUntil time.Time `json:"pin_until,omitzero"`
	// AllowOlder means that a scheduled switchover proceeds even if the target has older files.
	AllowOlder bool `json:"allow_older,omitempty" format:"1"`
}

// Plan returns the plan that the command carries out or resolves, or nil.
func (p Proposal) Plan() *Plan {
	switch c := p.Command.(type) {
	case Assign:
		return c.Plan
	case Release:
		return c.Plan
	case ResolvePlan:
		return c.Plan
	}
	return nil
}

// WithPlan attaches a plan to an Assign, Release or ResolvePlan command, and leaves any other command unchanged.
// The command then pins the group as the plan says. If plan.At is set, the command is stale unless the plan is still
// scheduled.
func (p Proposal) WithPlan(plan Plan) Proposal {
	switch c := p.Command.(type) {
	case Assign:
		c.Plan = &plan
		p.Command = c
	case Release:
		c.Plan = &plan
		p.Command = c
	case ResolvePlan:
		c.Plan = &plan
		p.Command = c
	}
	return p
}

// consumePlan removes the scheduled switchover that a command carries out or abandons, and pins the group if the command
// has a target. Because this is part of the same command, no plan is carried out twice or after it was canceled.
func (g GroupState) consumePlan(group, target string, plan *Plan) (GroupState, Result) {
	if plan == nil {
		return g, Result{}
	}
	if !plan.At.IsZero() {
		stillScheduled := g.Plan != nil && g.Plan.At.Equal(plan.At) && g.Plan.To == plan.To
		if !stillScheduled {
			return g, stale(catalog.PlanChanged, "group", group)
		}
		g.Plan = nil
	}
	if target != "" {
		g.PinnedUntil = plan.PinUntil
	}
	return g, Result{}
}

// SetPlan schedules a switchover, replacing any earlier one. If Plan is nil, it cancels both the scheduled switchover
// and the group's pin.
type SetPlan struct {
	Group string `json:"group"`
	Node  string `json:"node,omitempty"` // the node that the event names
	Plan  *Plan  `json:"plan,omitempty"`
}

// Kind implements Command.
func (SetPlan) Kind() CommandKind { return CmdPlan }

func (c SetPlan) subject() subject { return subject{group: c.Group, node: c.Node} }

func (c SetPlan) apply(s State, p Proposal) (State, Result) {
	g, ok := s.Groups[c.Group]
	if !ok {
		return s, refuse(catalog.NoSuchGroup, "group", c.Group)
	}
	switch {
	case c.Plan != nil:
		if res := s.checkCanOwn(c.Plan.To); res.isRejected() {
			return s, res
		}
		if policy, _ := s.Policy.Group(c.Group); !policy.IsPossibleOwner(c.Plan.To) {
			return s, refuse(catalog.NodeNotPossibleOwner, "node", c.Plan.To)
		}
	case !g.PinnedUntil.IsZero():
		g.MovedManually = false
		g.PinnedUntil = time.Time{}
	case g.Plan == nil:
		return s, stale(catalog.NothingScheduled, "group", c.Group)
	}
	g.Plan = c.Plan
	return s.withGroup(c.Group, g).withEvent(p), Result{}
}

// ResolvePlan ends a plan without moving the group. If Node is set, the group is already there and is only pinned.
// Otherwise the plan is abandoned.
type ResolvePlan struct {
	Group string `json:"group"`
	Epoch uint64 `json:"epoch,omitempty"` // informational; it is not checked
	Node  string `json:"node,omitempty"`
	Plan  *Plan  `json:"plan,omitempty"`
}

// Kind implements Command.
func (ResolvePlan) Kind() CommandKind { return CmdResolvePlan }

func (c ResolvePlan) subject() subject {
	return subject{group: c.Group, epoch: c.Epoch, node: c.Node}
}

func (c ResolvePlan) apply(s State, p Proposal) (State, Result) {
	g, ok := s.Groups[c.Group]
	isElsewhere := c.Node != "" && (g.Owner != c.Node || g.Phase != PhaseOwned)
	if !ok || isElsewhere {
		return s, stale(catalog.GroupNotOnNode, "group", c.Group, "node", c.Node)
	}
	g, res := g.consumePlan(c.Group, c.Node, c.Plan)
	if res.isRejected() {
		return s, res
	}
	if c.Node != "" {
		g.MovedManually = true
	}
	return s.withGroup(c.Group, g).withEvent(p), Result{}
}
