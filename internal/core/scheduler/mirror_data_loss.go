package scheduler

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// PlanDataLoss returns the proposal for `hactl switchover --to NODE --allow-data-loss`. Its evidence names the age of each copy.
//
// While the owner can send, the proposal is a cluster.Release, which first tries a final pass. Otherwise it is a
// cluster.AcceptCopy, after which the cluster starts the group on that node by itself, unless the group is offline. The
// proposal has no command if the node has all files, so that an ordinary switchover will do.
func PlanDataLoss(s cluster.State, v View, now time.Time, group, to string) (cluster.Proposal, *Refusal) {
	g, exists := s.Policy.Group(group)
	switch {
	case !exists:
		return cluster.Proposal{}, newRefusal(catalog.NoSuchGroup, "group", group)
	case !g.IsMirrored():
		return cluster.Proposal{}, newRefusal(catalog.MirrorNotDeclared, "group", group)
	}
	gs := s.Groups[group]
	snap := newSnapshot(s.Policy, s, v, now)
	refuseTarget := func(why catalog.Message) (cluster.Proposal, *Refusal) {
		return cluster.Proposal{}, &Refusal{Why: catalog.New(catalog.MoveBadTarget, "group", group, "to", to).With(why)}
	}

	// The other member's files are set aside afterwards, so the chosen one must be able to start.
	pl := newPlacer(snap)
	pl.ignoresCopies = true
	if target := pl.suitabilityIfResumed(&g, to); target.Level == Impossible && (to != gs.Owner || !snap.IsReachable(to)) {
		return refuseTarget(target.Why)
	}
	if !snap.canAcceptCopies(&g, to) {
		return refuseTarget(snap.CheckCopies(&g, to).Why)
	}

	canSend := slices.ContainsFunc(g.MirroredData, func(path string) bool { return snap.isSending(snap.readCopy(&g, gs.Owner, path)) })
	if to == gs.Owner || !canSend || !snap.IsReachable(gs.Owner) {
		return snap.planAcceptCopy(&g, to), nil
	}
	if gs.Phase == cluster.PhaseReleasing {
		return cluster.Proposal{}, &Refusal{Why: catalog.New(catalog.MoveInProgress, "group", group, "owner", gs.Owner).With(gs.Why.Message)}
	}
	if target := pl.suitability(&g, to); target.Level < Doubtful {
		return refuseTarget(target.Why)
	}
	return cluster.Proposal{
		Command: cluster.Release{Group: group, Epoch: gs.Epoch, To: to, Plan: &cluster.Plan{}, AllowDataLoss: true},
		At:      v.Wall,
		By:      v.Self,
		Trigger: cluster.TriggerMove,
		Reason: cluster.Reason{Rule: cluster.RuleMove, Message: catalog.New(catalog.MoveRequested, "group", group, "to", to),
			Evidence: snap.describeCopies(&g, to, g.MirroredData)},
	}, nil
}

// canAcceptCopies reports whether a member has the disks of all mirrored directories of a group.
func (s *Snapshot) canAcceptCopies(g *cluster.GroupPolicy, node string) bool {
	return !slices.ContainsFunc(g.MirroredData, func(path string) bool {
		c := s.readCopy(g, node, path)
		return !c.isRead || c.Fault != ""
	})
}

// planAcceptCopy returns the proposal that makes a member exact by definition. It has no command if the member is exact already.
func (s *Snapshot) planAcceptCopy(g *cluster.GroupPolicy, node string) cluster.Proposal {
	paths := s.findInexactCopies(g, node)
	if len(paths) == 0 {
		return cluster.Proposal{}
	}
	return cluster.Proposal{
		Command: cluster.AcceptCopy{Group: g.Name, Epoch: s.State.Groups[g.Name].Epoch, Node: node, Paths: paths},
		At:      s.View.Wall,
		By:      s.View.Self,
		Reason: cluster.Reason{Rule: cluster.RuleMove, Evidence: s.describeCopies(g, node, paths),
			Message: catalog.New(catalog.CopyAccepted, "group", g.Name, "node", node, "paths", paths)},
	}
}

// describeCopies names the age of some of a member's copies.
func (s *Snapshot) describeCopies(g *cluster.GroupPolicy, node string, paths []string) (ages []catalog.Message) {
	for _, path := range paths {
		age, isKnown := s.CopyAge(g, node, path)
		code := catalog.CopyAge
		switch {
		case !s.readCopy(g, node, path).record.IsComplete():
			code = catalog.CopyAgeIncomplete
		case !isKnown:
			code = catalog.CopyAgeNotKnown
		}
		ages = append(ages, catalog.New(code, "path", path, "node", node, "age", formatAge(age, isKnown)))
	}
	return ages
}
