package notify

import (
	"context"
	"slices"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/incident"
)

// diskAlertDelay is how long a disk must fail before the alert, and work before the resolution. It is shorter than the
// leader's delay for the same incident, so that the leader learns in time that the alert was sent.
const diskAlertDelay = 30 * time.Second

// diskTracker follows the failures of this node's disk. The node sends this alert itself, because a leader can notify
// only what a quorum has stored.
type diskTracker struct {
	failure          incident.Incident // The latest failure that has lasted for diskAlertDelay, or the zero value.
	failing, working stopwatch
	alerted          map[string]incident.Incident // The alerts that await their resolution, by receiver.
}

func (t *diskTracker) isOpen() bool { return t.failure.Code != "" && !t.failure.Resolved }

// updateDisk advances the tracker, and wakes the senders if a message has become due.
func (n *Notifier) updateDisk(problem incident.Condition) {
	n.mu.Lock()
	defer n.mu.Unlock()
	t, now, wall := &n.disk, n.cfg.Clock(), time.Now().Round(0)
	t.failing.update(problem.Code != "", now)
	t.working.update(problem.Code == "", now)

	switch {
	case !t.isOpen() && t.failing.elapsed >= diskAlertDelay:
		problem.Subject.Node, problem.Since = n.cfg.Node, wall.Add(-t.failing.elapsed)
		t.failure = incident.Incident{Condition: problem}
	case t.isOpen() && t.working.elapsed >= diskAlertDelay:
		t.failure.End, t.failure.Resolved = wall.Add(-t.working.elapsed), true
	default:
		return
	}
	for _, s := range n.senders {
		clock.Wake(s.wake)
	}
}

// dueDiskMessage returns the alert or the resolution that a receiver should get now, if any.
func (n *Notifier) dueDiskMessage(r Receiver) (incident.Incident, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	latest := n.disk.failure
	if alert, sent := n.disk.alerted[r.Name]; sent {
		alert.End, alert.Resolved = latest.End, latest.Resolved
		return alert, alert.Resolved
	}
	return latest, n.disk.isOpen() && r.wantsIncident(latest)
}

// SentDiskAlert returns the value of cluster.Report.SentDiskAlert.
func (n *Notifier) SentDiskAlert() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.disk.alerted) > 0 && !slices.ContainsFunc(n.senders, func(s *sender) bool {
		_, sent := n.disk.alerted[s.receiver.Name]
		return !sent && s.receiver.wantsIncident(n.disk.failure)
	})
}

// sendDiskMessage sends the message about this node's disk that is due.
func (s *sender) sendDiskMessage(ctx context.Context) {
	n := s.notifier
	in, due := n.dueDiskMessage(s.receiver)
	if !due {
		if s.diskMessagePostponed { // No further attempt would show that the receiver works again.
			s.diskMessagePostponed = false
			s.delivery.resetBackoff()
		}
		return
	}

	// A witness often lacks the secrets of a receiver. The leader then sends the alert.
	if n.cfg.Witness && s.receiver.checkPrerequisites() != nil {
		return
	}

	m := diskMessage(n.cfg.Cluster, in, n.cfg.Agent.QuorumStatus(), n.observe(), time.Now())
	s.sendLocal(ctx, m, func(result outcome) {
		s.diskMessagePostponed = result == postponed
		if !s.diskMessagePostponed {
			n.markDiskMessageSent(s.receiver.Name, in)
		}
	})
}

// markDiskMessageSent records that a receiver needs no further attempt for an alert or a resolution.
func (n *Notifier) markDiskMessageSent(receiver string, in incident.Incident) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if in.Resolved {
		delete(n.disk.alerted, receiver)
	} else {
		n.disk.alerted[receiver] = in
	}
	n.cfg.OnChange()
}
