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

// planner begins the planned moves whose time has come, and says what is planned.
type planner struct{ *decider }

func (d *planner) runScheduledMoves(groups []cluster.GroupPolicy) {
	for _, g := range groups {
		gs := d.State.Groups[g.Name]
		if d.isPinned(gs) && !d.decided[g.Name] {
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

func (d *planner) runScheduledMove(g cluster.GroupPolicy, gs cluster.GroupState, p cluster.Plan) {
	if p.At.After(d.View.Wall) {
		d.wakeAtWallTime(p.At)
		d.note(g, "moves to %s at %s; `hactl group cancel %s` cancels it", p.To, timefmt.Timestamp(p.At), g.Name)
		return
	}
	c, refusal := PlanMove(d.Policy, d.State, d.View, d.Now, g.Name, p.To)
	if refusal == nil && c.Command != nil {
		refusal = CheckScheduledMove(d.State, g.Name, p.To)
	}
	end := p.At.Add(maxScheduleDelay)
	switch {
	//safeguard:planned-late
	case !end.After(d.View.Wall):
		why := "there was no leader at that time, or its clock was set"
		if refusal != nil {
			why = refusal.Why
		}
		c = cluster.Proposal{
			Command: cluster.ResolvePlan{Group: g.Name, Epoch: gs.Epoch},
			Reason: cluster.Reason{Rule: cluster.RulePlan,
				Text: fmt.Sprintf("the move of group %s to %s, planned for %s, is given up: %s", g.Name, p.To,
					timefmt.Timestamp(p.At), why)},
		}
	case refusal != nil:
		d.wakeAtWallTime(end)
		d.note(g, "its move to %s, planned for %s, waits until %s at most: %s; `hactl group cancel %s` cancels it", p.To,
			timefmt.Timestamp(p.At), timefmt.Timestamp(end), refusal.Why, g.Name)
		return
	case c.Command == nil:
		c = cluster.Proposal{
			Command: cluster.ResolvePlan{Group: g.Name, Epoch: gs.Epoch, Node: p.To},
			Reason: cluster.Reason{Rule: cluster.RulePlan,
				Text: fmt.Sprintf("group %s is on %s already, where it was to move at %s", g.Name, p.To, timefmt.Timestamp(p.At))},
		}
	default:
		PlanDrain(d.Policy, d.State, d.View, &c, p.DrainTimeout)
		c.Reason.Text = fmt.Sprintf("group %s moves to %s, as planned for %s", g.Name, p.To, timefmt.Timestamp(p.At))
	}
	d.propose(c.WithPlan(p))
}
