package scheduler

import (
	"cmp"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// A RestartPlan is the proposal that begins a manual restart, together with its effect on clients.
type RestartPlan struct {
	Proposal cluster.Proposal
	MovesTo  string // the hot standby that takes the group first, or ""
	Outage   bool   // whether the group is unavailable during the restart
}

// InPlace returns the plan without the move to the standby, for an owner that has newer files.
func (p RestartPlan) InPlace() RestartPlan {
	c := p.Proposal.Command.(cluster.SetManualRestart)
	c.Restart.Step = cluster.RestartStopping
	p.Proposal.Command, p.MovesTo, p.Outage = c, "", true
	return p
}

// AllowingOlder returns the plan with a move that proceeds even if the standby has older files.
func (p RestartPlan) AllowingOlder() RestartPlan {
	c := p.Proposal.Command.(cluster.SetManualRestart)
	c.Restart.AllowOlder = true
	p.Proposal.Command = c
	return p
}

// PlanManualRestart plans the restart of a resource. An empty node means the group's owner. It refuses a resource that
// is not running, because the restart would start something that was stopped on purpose.
func PlanManualRestart(s cluster.State, v View, now time.Time, group, resource, node string) (RestartPlan, *Refusal) {
	snap := newSnapshot(s.Policy, s, v, now)
	g, _ := s.Policy.Group(group)
	res, exists := g.Resource(resource)
	gs, deployment := s.Groups[group], s.RunningDeployment()
	node = cmp.Or(node, gs.Owner)
	report, isReported := snap.Report(node, group).Resources[resource]

	switch {
	case !exists:
		return RestartPlan{}, newRefusal(catalog.NoSuchResource, "group", group, "resource", resource)
	case res.MonitorOnly:
		return RestartPlan{}, newRefusal(catalog.RestartMonitorOnly, "resource", resource)
	case gs.ManualRestart.IsActive(), gs.Phase == cluster.PhaseReleasing, deployment != nil && deployment.Group == group:
		return RestartPlan{}, newRefusal(catalog.RestartBusy, "group", group)
	case node != "" && !snap.IsReachable(node), v.Nodes[node].Report.DiskFailing:
		return RestartPlan{}, newRefusal(catalog.RestartNodeFailing, "resource", resource, "node", node)
	case !isReported, report.IsVerifiedStopped(), gs.Offline, gs.IsTakenOffline(resource, node):
		return RestartPlan{}, newRefusal(catalog.RestartNotRunning, "group", group, "resource", resource, "node", node)
	}

	pl := newPlacer(snap)
	pl.countCurrentPlacements(s.Policy.Groups)
	standby, _ := pl.pickOwner(g, Doubtful, node, catalog.New(catalog.NodeIsOwner, "node", node))
	hasStandby := standby.Level == SeenWorking

	var plan RestartPlan
	restart := cluster.ManualRestart{Resource: resource, Node: node, Epoch: gs.Epoch, Step: cluster.RestartStopping}
	switch {
	case !gs.Needs(g, res):
	case g.RunsEverywhere():
		plan.Outage = !hasStandby
	case node != gs.Owner: // A standby may still have the connections of a recent switchover.
		restart.Step = cluster.RestartDraining
	case hasStandby && res.RunOn == cluster.RunOnEveryNode:
		restart.Step, plan.MovesTo = cluster.RestartDraining, standby.Node
	default:
		plan.Outage = true
	}
	plan.Proposal = cluster.Proposal{
		Command: cluster.SetManualRestart{Group: group, Epoch: gs.Epoch, From: gs.ManualRestart.Step, Restart: restart},
		Reason: cluster.Reason{Rule: cluster.RuleRestart,
			Message: catalog.New(catalog.RestartRequested, "resource", resource, "node", node)},
	}
	return plan, nil
}

// advanceManualRestart takes the next step of a group's manual restart. Whatever goes wrong ends the restart, because
// the recovery policy and the outage alert do not apply to a resource that counts as offline.
func (d *decider) advanceManualRestart(g cluster.GroupPolicy, gs cluster.GroupState) {
	r := gs.ManualRestart
	changesOwner := func(p cluster.Proposal) bool { return p.Group() == g.Name && p.Trigger != "" }
	if !r.IsActive() || slices.ContainsFunc(d.decision.Commands, changesOwner) {
		return
	}

	advance := func(step cluster.RestartStep, code catalog.Code, details ...catalog.Message) {
		event := catalog.New(code, "resource", r.Resource, "node", r.Node).With(details...)
		next := r
		next.Step = step
		if step == cluster.RestartCanceled {
			next.Why = event
		}
		d.propose(cluster.Proposal{
			Command: cluster.SetManualRestart{Group: g.Name, Epoch: gs.Epoch, From: r.Step, Restart: next},
			Reason:  cluster.Reason{Rule: cluster.RuleRestart, Message: event},
		})
	}
	cancel := func(why catalog.Message) { advance(cluster.RestartCanceled, catalog.RestartCanceled, why) }

	_, isConfigured := g.Resource(r.Resource)
	node, isMember := d.snap.State.Nodes[r.Node]
	report, isReachable := d.snap.CurrentReport(r.Node, g.Name)
	isGone := !isMember || node.Lost
	switch {
	case !isConfigured, gs.Offline, gs.IsTakenOffline(r.Resource, r.Node):
		cancel(catalog.New(catalog.RestartUnwanted))
	case !isReachable && isGone:
		cancel(catalog.New(catalog.NodeIsUnreachable, "node", r.Node))
	case !isReachable: // The node may only be paused.

	case r.Step == cluster.RestartStopping:
		if report.Resources[r.Resource].IsVerifiedStopped() {
			advance(cluster.RestartStopped, catalog.RestartStarts)
		} else if !report.Blocked.IsZero() {
			cancel(describeBlocked(r.Node, report.Blocked))
		}

	// The administrator expects no downtime, so the resource keeps running for as long as clients may need it.
	case gs.Phase == cluster.PhaseReleasing:
	case gs.Owner != r.Node:
		if d.stillNeededReason(plannedStop{node: r.Node, group: g.Name}).IsZero() {
			advance(cluster.RestartStopping, catalog.RestartStops)
		}
	case gs.Epoch != r.Epoch:
		cancel(catalog.New(catalog.RestartNodeNeeded, "group", g.Name))
	default:
		if why := d.switchOverForRestart(g, gs); !why.IsZero() {
			cancel(why)
		}
	}
}

// switchOverForRestart moves a group to a hot standby as soon as that standby has confirmed. It returns why the move has
// become impossible, or the zero Message.
func (d *decider) switchOverForRestart(g cluster.GroupPolicy, gs cluster.GroupState) catalog.Message {
	target, rejected := d.placer.pickOwner(g, Doubtful, gs.Owner, catalog.New(catalog.NodeIsOwner, "node", gs.Owner))
	if target.Level < SeenWorking {
		// A new leader has no reports yet.
		mayReportSoon := func(node string) bool { return !d.snap.IsReachable(node) && !d.snap.State.Nodes[node].Lost }
		if slices.ContainsFunc(d.snap.State.PossibleOwners(g), mayReportSoon) {
			return catalog.Message{}
		}
		return FirstMessage(target.Why, noOtherNode(rejected))
	}

	// The restart does not wait, because a standby that has missed sessions cannot be restarted until this restart has ended.
	if obstacles := target.Obstacles.Preventing(OverridingMove); len(obstacles) > 0 {
		return obstacles.Why()
	}

	move := cluster.Proposal{
		Command: cluster.Release{Group: g.Name, Epoch: gs.Epoch, To: target.Node, Trial: d.snap.planTrial(&g, gs)},
		Trigger: cluster.TriggerRestart,
		Reason: cluster.Reason{Rule: cluster.RuleMove, Rejected: rejected, Message: catalog.New(catalog.MoveForRestart,
			"group", g.Name, "to", target.Node, "resource", gs.ManualRestart.Resource, "node", gs.Owner)},
	}
	PlanDrain(d.snap.Policy, d.snap.State, d.snap.View, &move, automaticDrainTimeout)
	d.proposePlannedMove(g, move)
	return d.findBlockingLosses(g.Name, gs.Owner, cluster.TriggerRestart).Why()
}
