package scheduler

import (
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// waitForDependencies reports whether a group must wait for the groups that it starts after, and if so adds a
// note and a wake-up. The wait ends group_wait_delay after the wall-clock time since, so that one broken
// group does not keep others down. Groups that were taken offline are ignored.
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
