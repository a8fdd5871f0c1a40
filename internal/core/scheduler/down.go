package scheduler

import (
	"time"

	"hacluster/internal/core/cluster"
)

// downDelay is how long a group is unavailable before it is marked as down. No write then delays a quick move.
const downDelay = time.Second

// markGroupsDown keeps GroupState.Down up to date.
func (d *decider) markGroupsDown(groups []cluster.GroupPolicy) {
	changes := map[string]bool{}
	for _, g := range groups {
		gs, exists := d.snap.State.Groups[g.Name]
		availability := cluster.Assess(g, &d.snap.State, d.snap).Availability
		isDown := availability.IsUnavailable()
		if availability == cluster.Unknown {
			isDown = gs.Down || d.snap.IsLeaseExpired(gs.Owner) || d.snap.isFenced(gs.Owner)
		}
		isBetweenOwners := isDown && gs.Phase != cluster.PhaseOwned
		if !exists || isDown == gs.Down || isBetweenOwners {
			continue
		}

		if isDown {
			due := d.keepTimer(Timer{condition: timerDown, group: g.Name}).Add(downDelay)
			if due.After(d.snap.Now) {
				d.wakeAt(due)
				continue
			}
		}
		changes[g.Name] = isDown
	}
	if len(changes) > 0 {
		d.propose(cluster.Proposal{Command: cluster.MarkDown{Groups: changes}})
	}
}
