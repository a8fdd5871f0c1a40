package notify

import (
	"context"
	"slices"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
)

const (
	proposeTimeout     = 5 * time.Second
	leaderPollInterval = 5 * time.Second // No signal announces a stalled commit, so the leader polls.
	idlePollInterval   = time.Minute     // A safety net, and the interval of selfCheck.

	// maxBatchSize is the number of messages after which the cursor is saved. It limits the duplicates after
	// a leader crash.
	maxBatchSize = 20

	// maxSettleDelay limits how long a message waits for its groups to finish starting or stopping, so that
	// it can state whether they are available.
	maxSettleDelay = 10 * time.Second
	// minSettleDelay is the limit for an old event. If every new leader waited for the full delay, a flapping
	// cluster would send nothing.
	minSettleDelay     = 2 * time.Second
	settlePollInterval = 100 * time.Millisecond
)

// sender delivers messages to one receiver. Only its loop uses the fields below wake.
type sender struct {
	receiver Receiver
	notifier *Notifier
	cancel   context.CancelFunc
	delivery deliveryState
	wake     chan struct{}

	role          role   // This node's role in the previous pass.
	cursor        uint64 // The last event that was delivered or skipped. It can be ahead of the replicated cursor.
	dropped       int    // Rejected messages that no omission notice has covered yet.
	lastSelfCheck time.Time
	quorumAlert   quorumAlert
}

// role is this node's standing in the cluster.
type role struct{ isLeader, hasQuorum bool }

// loop calls sendDue periodically and after each change, until ctx is canceled.
func (s *sender) loop(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		changed, elected := s.notifier.state.Changed(), s.notifier.election.LeadershipChanged()
		timer.Reset(s.sendDue(ctx))
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-elected:
		case <-s.wake:
		case <-timer.C:
		}
	}
}

// sendDue sends the messages that are due and returns the delay until the next pass.
func (s *sender) sendDue(ctx context.Context) time.Duration {
	s.updateRole()
	s.selfCheck()
	if backoff := s.remainingBackoff(); backoff > 0 {
		return backoff
	}
	wait := idlePollInterval
	if s.role.isLeader {
		wait = leaderPollInterval
	}
	if s.receiver.subscribesTo(Majority, "") {
		nextCheck := s.sendQuorumAlert(ctx, s.role.hasQuorum)
		wait = min(wait, nextCheck)
	}
	if s.role.isLeader && s.remainingBackoff() == 0 {
		more := s.sendPending(ctx)
		if more {
			wait = 0
		}
	}
	if !s.role.isLeader && s.notifier.election.Leader() == s.notifier.cfg.Node {
		// This node was just elected, and nothing signals when it has applied all earlier entries.
		wait = min(wait, settlePollInterval)
	}
	if backoff := s.remainingBackoff(); backoff > 0 {
		return backoff
	}
	return wait
}

func (s *sender) remainingBackoff() time.Duration {
	return s.delivery.remainingBackoff(s.notifier.cfg.Clock())
}

// updateRole refreshes s.role. A change ends the backoff, because delivery may work under the new conditions.
func (s *sender) updateRole() {
	election := s.notifier.election
	current := role{
		isLeader:  s.notifier.cfg.IsLeader(),
		hasQuorum: election.Leader() != "" && !election.IsCommitStalled(),
	}
	if current == s.role {
		return
	}
	s.role = current
	s.delivery.resetBackoff()
	if !current.isLeader {
		s.cursor, s.dropped = 0, 0 // The next leader starts from the replicated cursor.
	}
}

// sendQuorumAlert reports that this node has lost or regained quorum, if that is due. It returns the time
// until the next check.
func (s *sender) sendQuorumAlert(ctx context.Context, hasQuorum bool) time.Duration {
	now := s.notifier.cfg.Clock()
	due, wait := s.quorumAlert.update(hasQuorum, now, s.receiver.Leaderless)
	if !due {
		return wait
	}
	lasted, deadline := now.Sub(s.quorumAlert.since), now
	if hasQuorum { // The groups are about to start again.
		deadline = now.Add(maxSettleDelay)
	}
	status := s.waitUntilSettled(ctx, "", deadline)
	if status.Removed && !hasQuorum { // The remaining nodes report their own quorum.
		return s.receiver.Leaderless
	}
	m := quorumMessage(s.notifier.cfg.Cluster, s.notifier.cfg.Node, lasted, hasQuorum, status, time.Now())
	done := s.trySend(ctx, m)
	if done {
		s.quorumAlert.markSent(hasQuorum)
	}
	return wait
}

// sendPending sends one batch of the backlog and then saves the cursor. It reports whether another batch is due.
func (s *sender) sendPending(ctx context.Context) (more bool) {
	st := s.notifier.state.State()
	savedCursor, ok := st.Receivers[s.receiver.Name]
	if !ok {
		return false // The receiver is not part of the committed configuration.
	}
	s.cursor = max(s.cursor, savedCursor)
	q := s.receiver.pending(st, s.cursor)
	sent := 0
	if q.omitted+s.dropped > 0 {
		done := s.trySend(ctx, omissionMessage(st, q, s.dropped))
		if !done {
			return false
		}
		s.cursor = max(s.cursor, q.lastOmitted)
		s.dropped = 0
		sent++
	}
	start, wallStart := s.notifier.cfg.Clock(), time.Now()
	for len(q.waiting) > 0 && sent < maxBatchSize && s.dropped == 0 {
		i := q.waiting[0]
		event := &st.Events[i]
		status := s.waitUntilSettled(ctx, event.Group, start.Add(settleDelay(event.Time, wallStart)))
		if event.Kind == string(cluster.CmdGroupFailed) {
			status = s.waitForStableRecovery(ctx, event.Group, status)
		}
		if !s.notifier.cfg.IsLeader() {
			break
		}
		done := s.trySend(ctx, composeMessage(st, i, status))
		if !done {
			break
		}
		s.cursor = event.Seq
		q.waiting = q.waiting[1:]
		sent++
	}
	if len(q.waiting) == 0 {
		s.cursor = q.end
	}
	// If all events were filtered out, the cursor only has to be saved before they leave the log.
	farBehind := s.cursor-savedCursor >= cluster.MaxEvents/2
	if s.cursor > savedCursor && (sent > 0 || farBehind) {
		err := s.notifier.saveCursor(ctx, s.receiver.Name, s.cursor)
		if s.notifier.cfg.IsLeader() { // After a loss of leadership, the next leader resends the batch.
			s.notifier.warnOnError("noting what a receiver was told", s.receiver.Name, err)
		}
	}
	return sent > 0 && len(q.waiting)+s.dropped > 0
}

// settleDelay returns how long the message for an event may still wait. The bounds limit the effect of a wrong wall
// clock.
func settleDelay(eventTime, now time.Time) time.Duration {
	remaining := eventTime.Add(maxSettleDelay).Sub(now)
	return min(max(remaining, minSettleDelay), maxSettleDelay)
}

// waitUntilSettled waits until a group (all groups, if empty) is in a stable state or has a lasting incident, but
// not past the deadline. It returns the latest status.
func (s *sender) waitUntilSettled(ctx context.Context, group string, deadline time.Time) ClusterStatus {
	for {
		status := s.notifier.cfg.Agent.NotificationSummary(ctx)
		settled := status.isSettled(group, s.notifier.state.State().OpenIncidents())
		if settled || !s.notifier.cfg.Clock().Before(deadline) {
			return status
		}
		if !clock.Sleep(ctx, settlePollInterval) {
			return status
		}
	}
}

// waitForStableRecovery waits while a failed group is online again but its incident is still open, and returns the
// status to report. A recovery lowers the severity, and an incident is sent only once, so a service that crashes a
// second after each start must not count as recovered. If an administrator moves the group meanwhile, the status
// from before the switchover is returned.
func (s *sender) waitForStableRecovery(ctx context.Context, group string, status ClusterStatus) ClusterStatus {
	deadline := s.notifier.cfg.Clock().Add(2 * cluster.SteadyAfter)
	previous := status
	for {
		st := s.notifier.state.State()
		if !slices.ContainsFunc(status.selectGroups(group), GroupStatus.isFullyOnline) {
			if rule := st.Groups[group].Why.Rule; rule == cluster.RuleMove || rule == cluster.RuleDrain {
				return previous
			}
			return status
		}
		_, incidentOpen := st.OpenIncidents()[group]
		if !incidentOpen || !s.notifier.cfg.Clock().Before(deadline) {
			return status
		}
		if !clock.Sleep(ctx, settlePollInterval) {
			return status
		}
		previous = status
		status = s.notifier.cfg.Agent.NotificationSummary(ctx)
	}
}

// trySend makes one delivery attempt. It returns true if the message was delivered or has been dropped
// permanently.
func (s *sender) trySend(ctx context.Context, m Message) bool {
	m.By = s.notifier.cfg.Node
	response, err := s.receiver.send(ctx, m)
	if err != nil && !isRejected(err) && s.role.isLeader {
		// The leader may be the only node that has lost the receiver's network.
		req := RelayRequest{Receiver: s.receiver.Name, Message: m}
		relayedResponse, sent := s.notifier.cfg.Agent.RelayNotification(ctx, req, s.receiver.Timeout)
		if sent {
			s.notifier.warnOnError("another node has told a receiver that this one does not reach", s.receiver.Name, err)
			response, err = relayedResponse, nil
		}
	}
	if ctx.Err() != nil {
		return false
	}
	dropped := s.delivery.recordAttempt(err, s.role.isLeader, s.notifier.cfg.Clock())
	s.notifier.cfg.OnChange()
	switch {
	case err == nil:
		s.notifier.cfg.Log.Info("notified", "receiver", s.receiver.Name, "event", m.Event, "title", m.Title, "answer", response)
	case dropped:
		s.dropped++
		s.notifier.warnOnError("a receiver refuses a message, and is not told it", s.receiver.Name, err)
	default:
		s.notifier.warnOnError("a receiver does not take a message", s.receiver.Name, err)
	}
	return err == nil || dropped
}

// selfCheck periodically verifies that this node has the receiver's secrets and program, so that a mistake
// shows up before an incident does.
func (s *sender) selfCheck() {
	now := s.notifier.cfg.Clock()
	if !s.lastSelfCheck.IsZero() && now.Sub(s.lastSelfCheck) < idlePollInterval {
		return
	}
	s.lastSelfCheck = now
	if s.notifier.cfg.Witness && !s.receiver.subscribesTo(Majority, "") {
		return
	}
	changed := s.delivery.setSetupError(s.receiver.checkPrerequisites())
	if changed {
		s.notifier.cfg.OnChange()
	}
}
