package reconcile

import (
	"slices"
	"time"

	"hacluster/internal/base/backoff"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// maxRestartBackoff limits the growing delay between the restarts of a service that keeps failing.
const maxRestartBackoff = 30 * time.Second

// planRestart kills what is left of a failed resource, and then restarts it within the configured limits.
func (p *groupPlanner) planRestart(res cluster.ResourcePolicy, snap Resource) {
	if snap.Running {
		p.kill(res, snap, catalog.New(catalog.ActionCleanUp).With(snap.Failure))
		return
	}
	if snap.Ineligible != "" || !p.isRestartAllowed(res, snap) || p.dependencyHold(res, snap) != "" {
		return
	}
	if !p.canExecute(res, snap) || p.hasRunningDependent(res) {
		return
	}
	delay := p.restartDelay(res, snap)
	if due := snap.FailedAt.Add(delay); due.After(p.now) {
		p.wakeAt(due)
		if delay > time.Second { // A shorter delay is over before an administrator could read about it.
			dueOnWallClock := snap.SinceWall.Add(due.Sub(snap.Since))
			p.reportNextAction(res, dueOnWallClock)
		}
		return
	}
	p.addAction(res, Action{Kind: ActStart, Restart: true, Reason: catalog.New(catalog.ActionRestart).With(snap.Failure)})
}

// restartDelay returns the time between a failure and the restart, which is normally restart_delay. A resource that
// runs on every node has no restart limit, so its delay doubles with each consecutive restart that did not last.
func (p *groupPlanner) restartDelay(res cluster.ResourcePolicy, snap Resource) time.Duration {
	if res.RunOn != cluster.RunOnEveryNode {
		return res.RestartDelay
	}
	// The backoff starts over when the node becomes the owner, because clients are waiting from then on.
	var ownedSince time.Time
	if tenure := p.local.Tenures[p.group.Name]; p.mayAct && tenure.Epoch == p.state.Epoch {
		ownedSince = tenure.Since
	}
	if snap.FailedAt.Before(ownedSince) {
		return 0
	}

	doubling := backoff.Policy{Initial: 100 * time.Millisecond, Max: backoff.Unlimited}
	delay := res.RestartDelay
	runEnd := snap.FailedAt
	minStableRun := cluster.SteadyAfter
	for _, restart := range slices.Backward(snap.Restarts) {
		if restart.Before(ownedSince) || runEnd.Sub(restart) >= minStableRun || delay >= maxRestartBackoff {
			break
		}
		delay = doubling.Next(delay)
		// For earlier runs only the time of the following restart is known, which includes a delay.
		runEnd = restart
		minStableRun = cluster.SteadyAfter + maxRestartBackoff
	}
	return min(delay, max(maxRestartBackoff, res.RestartDelay))
}

// isRestartAllowed reports whether the policy permits another restart on this node. If it does not, the leader moves
// the group or orders a restart.
func (p *groupPlanner) isRestartAllowed(res cluster.ResourcePolicy, snap Resource) bool {
	// After a start that stayed silent, the next one gets twice the time, or the whole time for a new application again.
	// Another node must not wait for that (L1), so the leader chooses where it happens.
	wasSilentSinceStart := snap.Symptom == cluster.SymptomHung && !snap.HasWorked || snap.HasUsedLongStart
	if wasSilentSinceStart && p.group.IsColdService(res) && p.group.RetryPeriod > 0 {
		return false
	}

	if res.RestartAction == cluster.RestartNone {
		return false
	}
	// A resource that runs on every node is the standby for the other nodes, and leaving it down gains nothing.
	//safeguard:standby-left-dead
	if res.RunOn == cluster.RunOnEveryNode {
		return true
	}
	return p.countRecentRestarts(res, snap) < res.RestartThreshold
}

// countRecentRestarts returns the number of restarts on this node within restart_period.
func (p *groupPlanner) countRecentRestarts(res cluster.ResourcePolicy, snap Resource) int {
	n := 0
	for _, restart := range snap.Restarts {
		if p.now.Sub(restart) < res.RestartPeriod {
			n++
		}
	}
	return n
}

// wakeWhenRestartExpires schedules a pass for when the oldest recent restart stops counting toward the limit.
func (p *groupPlanner) wakeWhenRestartExpires(res cluster.ResourcePolicy, snap Resource) {
	if n := p.countRecentRestarts(res, snap); n > 0 {
		p.wakeAt(snap.Restarts[len(snap.Restarts)-n].Add(res.RestartPeriod))
	}
}
