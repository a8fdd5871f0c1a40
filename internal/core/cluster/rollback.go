package cluster

import (
	"maps"
	"slices"

	"hacluster/internal/core/catalog"
)

// A Rollback records that a planned move was undone, because a group did not work on the node to which it had moved.
type Rollback struct {
	From     string          `json:"from"`      // the node to which the group has returned
	FailedOn string          `json:"failed_on"` // the node on which the group did not work
	Cause    catalog.Message `json:"cause"`
	// CanceledDrain means that the move was part of a drain, and StoppedRun that the drain was a step of a rolling run.
	CanceledDrain bool `json:"canceled_drain,omitempty"`
	StoppedRun    bool `json:"stopped_run,omitempty"`
}

// Describe explains the rollback of a group. The remedy of the message says how to continue.
func (r Rollback) Describe(group string) catalog.Message {
	code := catalog.SwitchoverFailed
	switch {
	case r.StoppedRun:
		code = catalog.RollingDrainFailed
	case r.CanceledDrain:
		code = catalog.DrainFailed
	}
	return catalog.New(code, "group", group, "from", r.From, "node", r.FailedOn).With(r.Cause)
}

// rollBack cancels a node's drain and stops the rolling run that has started it. The node is resumed, because the drain
// would otherwise move the group away again and keep the node out of the rotation of load balancers.
func (s State) rollBack(p Proposal, g GroupState, r Rollback) (State, GroupState) {
	group := p.Group()
	if d := s.RunningDeployment(); d != nil && d.Group == group {
		g.Recovery.Trial = Trial{}
		s = s.withGroup(group, g)
		// If the move is from before the failure, its return is already part of the deployment's rollback.
		if turn := s.Rolling.Current(); d.Failure.IsZero() || turn.Node == r.From && turn.Step == RollingDraining {
			s = s.failDeployment(r.Cause, p)
		}
		return s, s.Groups[group]
	}

	if n := s.Nodes[r.From]; s.DrainApplies(r.From, group) {
		r.CanceledDrain = true
		n.Admin = AdminUp
		n.setDrainOptions(false, DrainOptions{})
		s = s.withNode(r.From, n)
		if s.Rolling.hasRequest(r.From) {
			s.Rolling = s.Rolling.withRequest(r.From, AdminUp)
		}
	}
	if turn := s.Rolling.Current(); turn != nil && s.Rolling.Deployment == nil && turn.Node == r.From && turn.Step == RollingDraining {
		r.StoppedRun = true
		s.Rolling = s.Rolling.withTurn(RollingTurn{Node: r.From, Step: RollingWaiting})
		s.Rolling.Stopped = r.Describe(group)
	}
	g.Recovery.Trial, g.Rollback = Trial{}, &r
	return s, g
}

// forgetRollbacks removes the rollbacks to a node, because its drain is tried again.
func (s State) forgetRollbacks(node string) State {
	for _, name := range slices.Sorted(maps.Keys(s.Groups)) {
		if g := s.Groups[name]; g.Rollback != nil && g.Rollback.From == node {
			g.Rollback = nil
			s = s.withGroup(name, g)
		}
	}
	return s
}

// HasFailureToClear reports whether ClearFailure would forget anything about a node, or about any node if node is empty.
func (g GroupState) HasFailureToClear(node string) bool {
	return g.Recovery.HasPersistentFailure(node) || g.Rollback.hasFailedOn(node)
}

// HasFailedOnStandby reports whether the group has failed on a node other than its owner, and nothing shows a repair yet.
// A sync from that node is refused. See AdviseOnCopy.
func (g GroupState) HasFailedOnStandby(node string) bool {
	return node != "" && node != g.Owner && g.HasFailureToClear(node)
}

func (r *Rollback) hasFailedOn(node string) bool {
	return r != nil && (node == "" || node == r.FailedOn)
}
