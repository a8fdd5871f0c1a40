package reconcile

import (
	"slices"
	"time"

	"hacluster/internal/backoff"
	"hacluster/internal/cluster"
)

// failed applies the local half of the failure algorithm: terminate, then restart within the limits.
func (r *groupPlanner) failed(res cluster.ResourcePolicy, lr Resource) {
	if lr.Running {
		if lr.Action != ActKill {
			r.do(ActKill, res, false, "failed: "+lr.Failure)
		}
		return
	}
	if lr.Action != "" || lr.Ineligible != "" || !r.mayRun(res) || r.halted(res, lr) || !res.DependsOn.IsSatisfied(r.sustained) ||
		!r.order().dependentsDown(res) {
		return
	}
	pause := r.pause(res, lr)
	at := lr.FailedAt.Add(pause)
	if at.After(r.now) {
		r.wakeAt(at)
		if pause > time.Second { // a shorter one ends before anybody reads it
			r.announce(res, lr.SinceWall.Add(at.Sub(lr.Since))) // both are times of the failure
		}
		return
	}
	r.do(ActStart, res, true, "restart after: "+lr.Failure)
}

func (r *groupPlanner) announce(res cluster.ResourcePolicy, at time.Time) {
	if r.next == nil {
		r.next = map[string]time.Time{}
	}
	r.next[res.Name] = at
}

// longestPause bounds the growing pauses between the restarts of a service that does not stay up.
const longestPause = 30 * time.Second

// pause is what comes before the next restart: restart_delay. For a resource that is restarted without limit it
// doubles with each consecutive restart after which the resource did not stay up. Restarts before the node owned the
// group do not count: no client waited then.
func (r *groupPlanner) pause(res cluster.ResourcePolicy, lr Resource) time.Duration {
	pause := res.RestartDelay
	if res.RunOn != cluster.RunOnEveryNode {
		return pause
	}
	var owned time.Time
	if t := r.l.Tenures[r.g.Name]; r.act && t.Epoch == r.gs.Epoch {
		owned = t.Since
	}
	if lr.FailedAt.Before(owned) {
		return 0
	}
	next, short := lr.FailedAt, cluster.SteadyAfter
	for _, at := range slices.Backward(lr.Restarts) {
		if at.Before(owned) || next.Sub(at) >= short || pause >= longestPause {
			break
		}
		pause = backoff.Policy{Initial: 100 * time.Millisecond, Max: backoff.Unlimited}.Next(pause)
		next, short = at, cluster.SteadyAfter+longestPause // the time between two restarts includes a pause
	}
	return min(pause, max(longestPause, res.RestartDelay))
}

// halted reports whether the resource is not restarted here now. A resource that runs on every node is always
// restarted: it is the standby of the other nodes, and leaving it dead gains nothing.
func (r *groupPlanner) halted(res cluster.ResourcePolicy, lr Resource) bool {
	switch {
	case res.RestartAction == cluster.RestartNone:
		return true
	//safeguard:standby-left-dead 2 lines
	case res.RunOn == cluster.RunOnEveryNode:
		return false
	}
	return r.spent(res, lr) // the leader starts the next round
}

// lately counts the restarts on this node within restart_period.
func (r *groupPlanner) lately(res cluster.ResourcePolicy, lr Resource) (n int) {
	for _, at := range lr.Restarts {
		if r.now.Sub(at) < res.RestartPeriod {
			n++
		}
	}
	return n
}

// spent reports whether restart_threshold restarts within restart_period were made. It sets the wake time to when the
// oldest no longer counts.
func (r *groupPlanner) spent(res cluster.ResourcePolicy, lr Resource) bool {
	n := r.lately(res, lr)
	if n > 0 {
		r.wakeAt(lr.Restarts[len(lr.Restarts)-n].Add(res.RestartPeriod))
	}
	return n >= res.RestartThreshold
}
