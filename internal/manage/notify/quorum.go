package notify

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

const (
	// quorumPollInterval is the time between two updates of the quorumTracker. No channel signals the expiry of the
	// lease or a stalled commit.
	quorumPollInterval = time.Second
	// maxPollGap is the time between two updates beyond which the machine is assumed to have been paused.
	maxPollGap = 3 * quorumPollInterval
	// ownerAlertDelay is how long an owner must be without both a lease and a leader before it sends the alert. It lets
	// a machine that wakes from a pause find the leader, which then reports the failover.
	ownerAlertDelay = 5 * time.Second
	// quorumResolveDelay is how long everything must work again before the alert is resolved. It joins intermittent
	// losses into one incident.
	quorumResolveDelay = 5 * time.Second
	// maxRecoveryTime is how long after the return of quorum the alert waits for its groups. A group that is still down
	// then has another problem, and the leader must be free to send alerts again.
	maxRecoveryTime = 2 * time.Minute
	// leaderSilenceTime is how long Report.SentQuorumAlert stays set after the resolution, so that the leader still sees
	// it when it closes its own record of the outage.
	leaderSilenceTime = 15 * time.Second
)

// QuorumStatus is what a node knows about its own standing in the cluster.
type QuorumStatus struct {
	HasQuorum bool          // The node knows a leader that can commit.
	Removed   bool          // The other nodes reject this node, so they are responsible for all alerts.
	Lease     time.Duration // The time until the node's lease expires, or 0.
	// DiskFailure describes why the node cannot write to its disk. It is the zero value if the disk works.
	DiskFailure incident.Condition
	// Owned lists the groups that should be online on this node and that stop when its lease expires.
	Owned []string
	// Unavailable lists the groups that should be online, and that either have no owner or are not available although
	// this node owns them.
	Unavailable []string
	Missing     []string // The voters from which no heartbeats arrive.
	// Cause is set if the node cannot regain quorum without one particular member. Its remedy names the command to run.
	Cause catalog.Message
}

// quorumLoss is one loss of quorum on this node. The exported fields are saved, so that an agent that is restarted
// during the outage still sends the resolution.
type quorumLoss struct {
	Incident incident.Incident `json:"incident"`
	Groups   []string          `json:"groups,omitempty"`  // The groups that stopped when the lease expired.
	Alerted  []string          `json:"alerted,omitempty"` // The receivers that have accepted the alert.
	Logged   bool              `json:"logged,omitempty"`  // The start of the incident is in the log.

	// These timers measure how long a condition has held without interruption.
	leaderless, stopped, hasQuorum, recovered stopwatch
}

// stopwatch measures how long a condition has been true.
type stopwatch struct {
	since   time.Time // Zero while the condition is false.
	elapsed time.Duration
}

func (w *stopwatch) update(condition bool, now time.Time) {
	switch {
	case !condition:
		*w = stopwatch{}
	case w.since.IsZero():
		w.since = now
	default:
		w.elapsed = now.Sub(w.since)
	}
}

func (w stopwatch) isRunning() bool { return !w.since.IsZero() }

// isDue reports whether the loss has lasted long enough for an alert. delay applies if no group has stopped.
func (l *quorumLoss) isDue(delay time.Duration) bool {
	return l.stopped.elapsed >= ownerAlertDelay || !l.stopped.isRunning() && l.leaderless.elapsed >= delay
}

// replacesLeaderAlert reports whether the receivers know from this node that its groups are down.
func (l *quorumLoss) replacesLeaderAlert() bool { return len(l.Groups) > 0 && len(l.Alerted) > 0 }

// quorumTracker follows the losses of quorum on one node. It is pure. Durations are measured on the boot-time clock,
// and the wall clock is used only for the times in the incident.
type quorumTracker struct {
	node       string
	loss       *quorumLoss // Nil if there is no current loss.
	ownsGroups bool
	lastUpdate time.Time
	// leaseEnd is when the lease expires or has expired. It is zero until this process has held a lease: the state of a
	// machine that has just booted may name it as the owner of groups that failed over long ago.
	leaseEnd time.Time
	// silenceUntil is the end of leaderSilenceTime.
	silenceUntil time.Time
}

// silencesLeader returns the value of Report.SentQuorumAlert.
func (t *quorumTracker) silencesLeader(now time.Time) bool {
	return t.loss != nil && t.loss.replacesLeaderAlert() || now.Before(t.silenceUntil)
}

// update processes the current status, and returns the loss if it has just ended.
func (t *quorumTracker) update(s QuorumStatus, now, wall time.Time) (ended *quorumLoss) {
	wasPaused := now.Sub(t.lastUpdate) > maxPollGap
	t.lastUpdate, t.ownsGroups = now, len(s.Owned) > 0
	if s.Lease > 0 {
		t.leaseEnd = wall.Add(s.Lease)
	}
	leaderless := !s.HasQuorum && !s.Removed
	if t.loss == nil && !leaderless {
		return nil
	}
	if t.loss == nil {
		t.loss = &quorumLoss{}
		t.loss.Incident.Condition = incident.Condition{Code: catalog.QuorumLost, Subject: incident.Subject{Node: t.node}, Since: wall}
	}
	l := t.loss
	if wasPaused { // The node had no chance to find a leader during the pause.
		l.leaderless, l.stopped = stopwatch{}, stopwatch{}
	}
	stopped := leaderless && t.ownsGroups && s.Lease == 0 && !t.leaseEnd.IsZero()
	if stopped {
		l.Groups = s.Owned
		l.Incident.Related = []catalog.Code{catalog.GroupDown}
		l.beginDowntime(t.leaseEnd, wall)
	}
	if leaderless {
		l.Incident.Args = catalog.NewArgs("groups", l.Groups, "missing", s.Missing)
		l.Incident.Cause = s.Cause
	}
	stillDown := slices.ContainsFunc(l.Groups, func(g string) bool { return slices.Contains(s.Unavailable, g) })
	recovered := s.Removed || s.HasQuorum && !stillDown
	if recovered {
		l.endDowntime(s.Owned, wall)
	}
	l.leaderless.update(leaderless, now)
	l.stopped.update(stopped, now)
	l.hasQuorum.update(!leaderless, now)
	l.recovered.update(recovered, now)

	// Without an alert the leader reports groups that stay down, so this node need not wait for them.
	lasting := l.recovered
	if len(l.Alerted) == 0 || !recovered && l.hasQuorum.elapsed >= maxRecoveryTime {
		lasting = l.hasQuorum
	}
	if lasting.elapsed < quorumResolveDelay {
		return nil
	}
	l.endDowntime(nil, wall)
	l.Incident.End, l.Incident.Resolved = wall.Add(-lasting.elapsed), true
	if l.replacesLeaderAlert() {
		t.silenceUntil = now.Add(leaderSilenceTime)
	}
	t.loss = nil
	return l
}

// beginDowntime records that the groups have been down since the lease expired.
func (l *quorumLoss) beginDowntime(leaseEnd, wall time.Time) {
	downtime := &l.Incident.Downtime
	if len(downtime.Periods) > 0 {
		return
	}
	if leaseEnd.After(wall) { // The lease was dropped early, as after a suspend.
		leaseEnd = wall
	}
	downtime.Periods = []incident.Period{{From: leaseEnd}}
}

// endDowntime ends the current period of downtime. If none of the stopped groups is still owned by this node, it cannot
// know when they became available elsewhere, and leaves the period out.
func (l *quorumLoss) endDowntime(owned []string, wall time.Time) {
	downtime := l.Incident.Downtime
	if slices.ContainsFunc(l.Groups, func(g string) bool { return slices.Contains(owned, g) }) {
		downtime.Earlier = downtime.Total(wall)
	}
	l.Incident.Downtime = incident.Downtime{Earlier: downtime.Earlier}
}
