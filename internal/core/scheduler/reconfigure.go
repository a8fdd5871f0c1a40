package scheduler

import (
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// automaticDrainTimeout is how long connections may drain in a switchover for which no administrator has chosen a time.
const automaticDrainTimeout = 30 * time.Second

// switchOverForNewConfig moves a group whose owner needs a restart to apply new settings, as soon as another
// node is ready with those settings.
func (d *decider) switchOverForNewConfig(g cluster.GroupPolicy, gs cluster.GroupState) {
	target, rejected := d.placer.pickOwner(g, Doubtful, gs.Owner, catalog.New(catalog.NodeHasOldSettings, "node", gs.Owner))
	to := target.Node
	var why catalog.Message
	switch {
	case d.snap.isPinned(gs):
		why = catalog.New(catalog.WaitPinned, "group", g.Name, "owner", gs.Owner, "until", gs.PinnedUntil)
	case to == "":
		why = noOtherNode(rejected)
	case d.snap.View.Nodes[to].Report.ConfigVersion != d.snap.State.ConfigVersion:
		why = catalog.New(catalog.NodeHasOldConfig, "node", to, "version", d.snap.State.ConfigVersion)
	default: // Wait even if the owner's service is down, because the new settings may not work anywhere.
		why = target.Why
	}
	if !why.IsZero() {
		d.note(g, catalog.New(catalog.WaitNewSettings, "group", g.Name, "owner", gs.Owner).With(why))
		return
	}
	c := cluster.Proposal{
		Command: cluster.Release{Group: g.Name, Epoch: gs.Epoch, To: to},
		Trigger: cluster.TriggerReconfigure,
		Reason: cluster.Reason{Rule: cluster.RuleReconfigure, Rejected: rejected,
			Message: catalog.New(catalog.MoveForNewConfig, "group", g.Name, "owner", gs.Owner, "to", to,
				"version", d.snap.State.ConfigVersion)},
	}
	PlanDrain(d.snap.Policy, d.snap.State, d.snap.View, &c, automaticDrainTimeout)
	d.proposePlannedMove(g, c)
}

// PlanRestarts describes the restarts that a configuration change causes and their impact on clients. s is
// the state after the change. outage reports whether the impact is worse than a switchover.
func PlanRestarts(s cluster.State, v View, now time.Time, restarts []cluster.Restart) (lines []catalog.Message, outage bool) {
	pl := newPlacer(newSnapshot(s.Policy, s, v, now))
	for _, g := range s.Policy.Groups {
		var rolling, inPlace, addresses, removed, removedEverywhere []string
		for _, r := range restarts {
			switch {
			case r.Group != g.Name:
			case r.Removed && r.RunOn == cluster.RunOnEveryNode:
				removedEverywhere = append(removedEverywhere, r.Resource)
			case r.Removed:
				removed = append(removed, r.Resource)
			case r.Address:
				addresses = append(addresses, r.Resource)
			case r.RunOn == cluster.RunOnEveryNode && s.DefersRestart(g.Name, s.Groups[g.Name].Owner):
				rolling = append(rolling, r.Resource)
			default:
				inPlace = append(inPlace, r.Resource)
			}
		}
		owner := s.Groups[g.Name].Owner
		if owner == "" {
			continue // The group has no clients to affect.
		}
		describe := func(code catalog.Code, resources []string, args ...any) {
			if len(resources) > 0 {
				args = append(args, "group", g.Name, "owner", owner, "resources", resources)
				lines = append(lines, catalog.New(code, args...))
			}
		}
		var lastStart any
		if took := s.LastStartDuration(g.Name); took > 0 {
			lastStart = took
		}
		if !g.IsPossibleOwner(owner) && !g.HasHotStandby() {
			lines = append(lines, catalog.New(catalog.PreviewOwnerChange, "group", g.Name, "owner", owner,
				"duration", lastStart))
		}
		describe(catalog.PreviewRemovedEverywhere, removedEverywhere)
		describe(catalog.PreviewRemoved, removed)
		describe(catalog.PreviewRestart, inPlace, "duration", lastStart)
		moving := s.Groups[g.Name].Phase == cluster.PhaseReleasing && !s.Groups[g.Name].Offline
		// A changed VIP always cuts off its clients. A restart matters if the group is available or about to
		// be.
		available := moving || pl.snap.RunsOnOwner(g, s.Groups[g.Name])
		interruptsService := len(inPlace) > 0 && available
		if len(addresses) > 0 || interruptsService {
			outage = true
		}
		describe(catalog.PreviewAddressChange, addresses)
		target, rejected := pl.pickOwner(g, Doubtful, owner, catalog.New(catalog.NodeIsOwner, "node", owner))
		to := target.Node
		switch gs := s.Groups[g.Name]; {
		case pl.snap.isPinned(gs):
			describe(catalog.PreviewRestartPinned, rolling, "until", gs.PinnedUntil)
		case to != "":
			describe(catalog.PreviewRestartRolling, rolling, "to", to)
		case len(rolling) > 0:
			line := catalog.New(catalog.PreviewRestartDeferred, "group", g.Name, "owner", owner, "resources", rolling)
			lines = append(lines, line.With(explainRejected(rejected)...))
		}
	}
	return lines, outage
}
