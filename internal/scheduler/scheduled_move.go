package scheduler

import (
	"fmt"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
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
			d.note(g, "stays on %s until %s, unless it fails there; `hactl group cancel %s` ends that", gs.Owner,
				timefmt.Timestamp(gs.PinnedUntil), g.Name)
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
		return newRefusal("end that first: hactl maintenance off", "%s is in maintenance", m.Scope)
	}
	return nil
}

// runScheduledMove starts one scheduled switchover if it is due and possible. It abandons the switchover after
// maxScheduleDelay.
func (d *decider) runScheduledMove(g cluster.GroupPolicy, gs cluster.GroupState, plan cluster.Plan) {
	if plan.At.After(d.snap.View.Wall) {
		d.wakeAtWallTime(plan.At)
		d.note(g, "moves to %s at %s; `hactl group cancel %s` cancels it", plan.To, timefmt.Timestamp(plan.At), g.Name)
		return
	}
	c, refusal := PlanMove(d.snap.Policy, d.snap.State, d.snap.View, d.snap.Now, g.Name, plan.To)
	if refusal == nil && c.Command != nil {
		refusal = CheckScheduledMove(d.snap.State, g.Name, plan.To)
	}
	deadline := plan.At.Add(maxScheduleDelay)
	switch {
	case !deadline.After(d.snap.View.Wall):
		why := "there was no leader at that time, or its clock was set"
		if refusal != nil {
			why = refusal.Why
		}
		c = cluster.Proposal{
			Command: cluster.ResolvePlan{Group: g.Name, Epoch: gs.Epoch},
			Reason: cluster.Reason{Rule: cluster.RulePlan,
				Text: fmt.Sprintf("the move of group %s to %s, planned for %s, is given up: %s", g.Name, plan.To,
					timefmt.Timestamp(plan.At), why)},
		}
	case refusal != nil:
		d.wakeAtWallTime(deadline)
		d.note(g, "its move to %s, planned for %s, waits until %s at most: %s; `hactl group cancel %s` cancels it", plan.To,
			timefmt.Timestamp(plan.At), timefmt.Timestamp(deadline), refusal.Why, g.Name)
		return
	case c.Command == nil:
		c = cluster.Proposal{
			Command: cluster.ResolvePlan{Group: g.Name, Epoch: gs.Epoch, Node: plan.To},
			Reason: cluster.Reason{Rule: cluster.RulePlan,
				Text: fmt.Sprintf("group %s is on %s already, where it was to move at %s",
					g.Name, plan.To, timefmt.Timestamp(plan.At))},
		}
	default:
		PlanDrain(d.snap.Policy, d.snap.State, d.snap.View, &c, plan.DrainTimeout)
		c.Reason.Text = fmt.Sprintf("group %s moves to %s, as planned for %s", g.Name, plan.To, timefmt.Timestamp(plan.At))
	}
	d.propose(c.WithPlan(plan))
}
