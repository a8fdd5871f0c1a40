package scheduler

import (
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// waitForDependencies waits for the groups after which this one starts: for group_wait_delay at most since it has no owner,
// because a group that does not start must not keep others down. One that is wanted offline is not waited for.
func (d *decider) waitForDependencies(g cluster.GroupPolicy, since time.Time) bool {
	until := since.Add(d.Policy.GroupWaitDelay)
	if left := until.Sub(d.View.Wall); left <= 0 || left > d.Policy.GroupWaitDelay {
		return false
	}
	if d.groupByName == nil && len(g.StartAfter) > 0 {
		d.groupByName = make(map[string]cluster.GroupPolicy, len(d.Policy.Groups))
		for _, other := range d.Policy.Groups {
			d.groupByName[other.Name] = other
		}
	}
	for _, name := range g.StartAfter {
		other, ok := d.groupByName[name]
		//safeguard:start-order
		if gs := d.State.Groups[name]; ok && !gs.Offline && !d.isOnline(other, gs) {
			d.wakeAtWallTime(until)
			d.note(g, "waits for group %s, until %s at most", name, timefmt.Timestamp(until))
			return true
		}
	}
	return false
}
