package scheduler

import (
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// maxScheduleDelay is how late a scheduled switchover may start. A later one would cause downtime at an
// unexpected time.
const maxScheduleDelay = 10 * time.Minute

// runScheduledMoves starts the scheduled switchovers that are due, and adds notes about pending ones and about pins.
func (d *decider) runScheduledMoves(groups []cluster.GroupPolicy) {
	for _, g := range groups {
		gs := d.snap.State.Groups[g.Name]
		if d.snap.isPinned(gs) && !d.decided[g.Name] {
			d.wakeAtWallTime(gs.PinnedUntil)
			d.note(g, catalog.New(catalog.WaitPinned, "group", g.Name, "owner", gs.Owner, "until", gs.PinnedUntil))
		}
		if gs.Plan != nil && !d.decided[g.Name] {
			d.runScheduledMove(g, gs, *gs.Plan)
		}
	}
}

// CheckScheduledMove refuses an unattended switchover if maintenance mode affects the group or the target. It
// returns nil if the group is already on the target.
func CheckScheduledMove(s cluster.State, group, to string) *Refusal {
	if m := s.Maintenance.Overlapping(group, to); m != nil && s.Groups[group].Owner != to {
		return newRefusal(catalog.MoveInMaintenance, "scope", m.Scope)
	}
	return nil
}

// runScheduledMove starts one scheduled switchover if it is due and possible. It abandons the switchover after
// maxScheduleDelay.
func (d *decider) runScheduledMove(g cluster.GroupPolicy, gs cluster.GroupState, plan cluster.Plan) {
	if plan.At.After(d.snap.View.Wall) {
		d.wakeAtWallTime(plan.At)
		d.note(g, catalog.New(catalog.ScheduledPending, "group", g.Name, "to", plan.To, "at", plan.At))
		return
	}
	c, refusal := PlanMove(d.snap.Policy, d.snap.State, d.snap.View, d.snap.Now, g.Name, plan.To)
	refusal = refusal.Overridden(plan.AllowOlder)
	if refusal == nil && c.Command != nil {
		refusal = CheckScheduledMove(d.snap.State, g.Name, plan.To)
	}
	if refusal == nil && c.Command != nil {
		if obstacles := d.awaitTarget(g, &c); len(obstacles) > 0 {
			refusal = &Refusal{Why: obstacles.Why()}
		}
	}
	deadline := plan.At.Add(maxScheduleDelay)
	switch {
	case !deadline.After(d.snap.View.Wall):
		why := catalog.New(catalog.ScheduledMissed)
		if refusal != nil {
			why = refusal.Why
		}
		c = cluster.Proposal{
			Command: cluster.ResolvePlan{Group: g.Name, Epoch: gs.Epoch},
			Reason: cluster.Reason{Rule: cluster.RulePlan,
				Message: catalog.New(catalog.ScheduledAbandoned, "group", g.Name, "to", plan.To, "at", plan.At).With(why)},
		}
	case refusal != nil:
		d.wakeAtWallTime(deadline)
		d.note(g, catalog.New(catalog.ScheduledDelayed, "group", g.Name, "at", plan.At,
			"until", deadline).With(refusal.Why))
		return
	case c.Command == nil:
		c = cluster.Proposal{
			Command: cluster.ResolvePlan{Group: g.Name, Epoch: gs.Epoch, Node: plan.To},
			Reason: cluster.Reason{Rule: cluster.RulePlan,
				Message: catalog.New(catalog.ScheduledUnneeded, "group", g.Name, "to", plan.To, "at", plan.At)},
		}
	default:
		PlanDrain(d.snap.Policy, d.snap.State, d.snap.View, &c, plan.DrainTimeout)
		c.Reason.Message = catalog.New(catalog.MoveAsScheduled, "group", g.Name, "to", plan.To, "at", plan.At)
	}
	d.propose(c.WithPlan(plan))
}
