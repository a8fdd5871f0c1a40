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
	until := since.Add(d.snap.Policy.GroupWaitDelay)
	if !d.snap.isWaitPending(until, d.snap.Policy.GroupWaitDelay) {
		return false
	}
	for _, name := range g.StartAfter {
		dependency, exists := d.groupPolicy(name)
		gs := d.snap.State.Groups[name]
		if exists && !gs.Offline && !d.snap.isOnline(dependency, gs) {
			d.wakeAtWallTime(until)
			d.note(g, "waits for group %s, until %s at most", name, timefmt.Timestamp(until))
			return true
		}
	}
	return false
}

// groupPolicy looks up a group in constant time. Policy.Group would make a decision quadratic in the number of groups.
func (d *decider) groupPolicy(name string) (cluster.GroupPolicy, bool) {
	if d.groupByName == nil {
		d.groupByName = make(map[string]cluster.GroupPolicy, len(d.snap.Policy.Groups))
		for _, g := range d.snap.Policy.Groups {
			d.groupByName[g.Name] = g
		}
	}
	g, ok := d.groupByName[name]
	return g, ok
}
