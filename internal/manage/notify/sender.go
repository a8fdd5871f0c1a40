package notify

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

const (
	proposeTimeout      = 5 * time.Second
	idlePollInterval    = time.Minute // A safety net, and the interval of selfCheck.
	catchUpPollInterval = 100 * time.Millisecond

	// peerCheckInterval is how often a node without quorum checks whether another node still handles the alert.
	peerCheckInterval = 10 * time.Second

	// maxBatchSize is the number of messages after which the cursor is saved. It limits the duplicates after
	// a leader crash.
	maxBatchSize = 20
)

// sender delivers messages to one receiver. Only its loop uses the fields below wake.
type sender struct {
	receiver Receiver
	notifier *Notifier
	ctx      context.Context // Canceled when the receiver is replaced or the agent stops.
	cancel   context.CancelFunc
	attempts attemptTable
	delivery deliveryState
	wake     chan struct{}

	role          role            // This node's role in the previous pass.
	cursor        uint64          // The last event that was delivered or skipped. It can be ahead of the replicated cursor.
	finished      map[uint64]bool // The events after cursor that have overtaken an unconfirmed one.
	dropped       int             // Rejected messages that no omission notice has covered yet.
	lastSelfCheck time.Time
	nextPeerCheck time.Time   // Until then, another node is known to handle the quorum alert.
	rejectedAlert *quorumLoss // The loss of quorum whose alert the receiver has rejected.

	diskMessagePostponed bool // The latest message about the disk has not been delivered.

	awaited []awaitedMessage
}

// awaitedMessage is an unconfirmed message that is not in the event log, so that it could not be composed again.
type awaitedMessage struct {
	message Message
	onEnd   func(outcome)
}

// role is this node's standing in the cluster.
type role struct{ isLeader, knowsLeader bool }

// outcome is the result of a delivery attempt.
type outcome int

const (
	delivered   outcome = iota
	dropped             // The receiver has rejected the message too often.
	postponed           // The message must be sent again after the backoff.
	unconfirmed         // The receiver has the message but has not replied yet. Later messages may be sent.
)

func (s *sender) wakeUp() { clock.Wake(s.wake) }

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
	s.collectAwaited(ctx)
	if s.remainingBackoff() == 0 {
		s.sendQuorumMessages(ctx)
	}
	if s.remainingBackoff() == 0 {
		s.sendDiskMessage(ctx)
	}
	if s.role.isLeader && s.remainingBackoff() == 0 {
		more := s.sendPending(ctx)
		if more {
			wait = 0
		}
	}
	if !s.role.isLeader && s.notifier.election.Leader() == s.notifier.cfg.Node {
		// This node was just elected, and nothing signals when it has applied all earlier entries.
		wait = min(wait, catchUpPollInterval)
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
	current := role{isLeader: s.notifier.cfg.IsLeader(), knowsLeader: s.notifier.election.Leader() != ""}
	if current == s.role {
		return
	}
	s.role = current
	s.delivery.resetBackoff()
	if !current.isLeader {
		s.cursor, s.dropped = 0, 0 // The next leader starts from the replicated cursor.
		clear(s.finished)
	}
}

// sendQuorumMessages sends the resolutions of this node's earlier quorum alerts, and then the alert that is due.
func (s *sender) sendQuorumMessages(ctx context.Context) {
	n, name := s.notifier, s.receiver.Name
	for {
		resolved, ok := n.nextResolution(name)
		if !ok {
			break
		}
		result := s.sendLocal(ctx, quorumMessage(n.cfg.Cluster, resolved, n.observe(), time.Now()), func(result outcome) {
			if result != postponed {
				n.removeResolution(name, resolved)
			}
		})
		if result == postponed {
			return
		}
		if result == unconfirmed {
			break
		}
	}

	alert, due := n.dueQuorumAlert(s.receiver)
	if !due || alert.loss == s.rejectedAlert {
		return
	}
	if !alert.ownsGroups && s.isAlertHandledByPeer(ctx) {
		return
	}
	s.sendLocal(ctx, quorumMessage(n.cfg.Cluster, alert.incident, situation{}, time.Now()), func(result outcome) {
		switch result {
		case delivered:
			n.markAlerted(alert.loss, name)
			n.cfg.OnChange()
			s.wakeUp() // The loss may have ended in the meantime.
		case dropped:
			s.rejectedAlert = alert.loss
		}
	})
}

// sendLocal sends this node's own alert or resolution, unless a message about the same incident is unconfirmed. It calls
// onEnd when the attempt has ended, which may be in a later pass.
func (s *sender) sendLocal(ctx context.Context, m Message, onEnd func(outcome)) outcome {
	if slices.ContainsFunc(s.awaited, func(a awaitedMessage) bool { return a.message.DedupKey == m.DedupKey }) {
		return unconfirmed
	}
	result := s.trySend(ctx, m)
	if result == unconfirmed {
		s.awaited = append(s.awaited, awaitedMessage{m, onEnd})
	} else {
		onEnd(result)
	}
	return result
}

// collectAwaited handles the results of the awaited messages whose attempts have ended.
func (s *sender) collectAwaited(ctx context.Context) {
	s.awaited = slices.DeleteFunc(s.awaited, func(a awaitedMessage) bool {
		result := s.trySend(ctx, a.message)
		if result != unconfirmed {
			a.onEnd(result)
		}
		return result != unconfirmed
	})
}

// isAlertHandledByPeer reports whether another node sends the quorum alert. It caches a positive result.
func (s *sender) isAlertHandledByPeer(ctx context.Context) bool {
	now := s.notifier.cfg.Clock()
	if now.Before(s.nextPeerCheck) {
		return true
	}
	handled := s.notifier.cfg.Agent.PeerHandlesQuorumAlert(ctx, s.receiver.Name)
	if handled {
		s.nextPeerCheck = now.Add(peerCheckInterval)
	}
	return handled
}

// sendPending sends one batch of the backlog and then saves the cursor. It reports whether another batch is due.
func (s *sender) sendPending(ctx context.Context) (more bool) {
	st := s.notifier.state.State()
	savedCursor, ok := st.Receivers[s.receiver.Name]
	if !ok {
		return false // The receiver is not part of the committed configuration.
	}
	s.cursor = max(s.cursor, savedCursor)
	q := s.receiver.pending(st, s.cursor, s.finished)
	sent := 0
	if count := q.omitted + s.dropped; count > 0 {
		notice := omissionMessage(st.Cluster, q, s.dropped, s.notifier.observe(), time.Now())
		switch s.trySend(ctx, notice) {
		case postponed:
			return false
		case unconfirmed:
			s.awaited = append(s.awaited, awaitedMessage{notice, func(result outcome) {
				if result == postponed {
					s.dropped += count // The next notice covers them.
				}
			}})
		}
		s.cursor = max(s.cursor, q.lastOmitted)
		s.dropped = 0
		sent++
	}

	// The cursor stays before a message that is not confirmed, so that a late failure or a new leader repeats it.
	// A resolution waits for its alert, whose retry would otherwise reopen the incident at the receiver.
	awaited := map[string]bool{} // By Message.DedupKey.
	for len(q.waiting) > 0 && sent < maxBatchSize && s.dropped == 0 && s.notifier.cfg.IsLeader() {
		event := q.waiting[0]
		m, result := eventMessage(st.Cluster, event, s.notifier.observe(), time.Now()), unconfirmed
		if !m.Resolved || !awaited[m.DedupKey] {
			result = s.trySend(ctx, m)
		}
		if result == postponed {
			break
		}
		if result == unconfirmed {
			awaited[m.DedupKey] = true
		} else {
			s.finished[event.Seq] = true
			sent++
		}
		if len(awaited) == 0 {
			s.cursor = event.Seq
		}
		q.waiting = q.waiting[1:]
	}
	if len(q.waiting) == 0 && len(awaited) == 0 {
		s.cursor = q.end
	}
	maps.DeleteFunc(s.finished, func(event uint64, _ bool) bool { return event <= s.cursor })

	// If all events were filtered out, the cursor only has to be saved before they leave the log.
	farBehind := s.cursor-savedCursor >= cluster.MaxEvents/2
	if s.cursor > savedCursor && (sent > 0 || farBehind) {
		err := s.notifier.saveCursor(ctx, s.receiver.Name, s.cursor)
		if s.notifier.cfg.IsLeader() { // After a loss of leadership, the next leader resends the batch.
			s.notifier.warnOnError("failed to record which notifications were sent; some may be sent again", s.receiver.Name, err)
		}
	}
	return sent > 0 && len(q.waiting)+s.dropped > 0
}

// trySend makes one delivery attempt. If it returns unconfirmed, a later call for the same message gets the result.
func (s *sender) trySend(ctx context.Context, m Message) outcome {
	m.By = s.notifier.cfg.Node
	response, ended, err := s.attempt(m)
	if errors.Is(err, errUnconfirmed) {
		return unconfirmed
	}

	if err != nil && !isRejected(err) && s.role.isLeader {
		// The leader may be the only node that has lost the receiver's network.
		req := RelayRequest{Receiver: s.receiver.Name, Message: m}
		relayedResponse, sent := s.notifier.cfg.Agent.RelayNotification(ctx, req, s.receiver.Timeout)
		if sent {
			s.notifier.warnOnError("failed to reach the receiver; another node has sent the notification instead", s.receiver.Name, err)
			response, err = relayedResponse, nil
		}
	}
	if ctx.Err() != nil {
		return postponed
	}
	drop := s.delivery.recordAttempt(m, err, s.role.isLeader, ended)
	s.notifier.cfg.OnChange()
	switch {
	case err == nil:
		s.notifier.cfg.Log.Info("notification sent", "receiver", s.receiver.Name, "event", m.Event, "title", m.Title,
			"response", response)
		return delivered
	case drop:
		if m.Kind != Omitted {
			s.dropped++
		}
		s.notifier.warnOnError("dropped a notification that the receiver has rejected repeatedly", s.receiver.Name, err)
		return dropped
	}
	s.notifier.warnOnError("failed to send a notification; it will be retried", s.receiver.Name, err)
	s.wakeUp() // The backoff may be over already.
	return postponed
}

// selfCheck periodically verifies that this node has the receiver's secrets and program, so that a mistake
// shows up before an incident does.
func (s *sender) selfCheck() {
	now := s.notifier.cfg.Clock()
	if !s.lastSelfCheck.IsZero() && now.Sub(s.lastSelfCheck) < idlePollInterval {
		return
	}
	s.lastSelfCheck = now
	if s.notifier.cfg.Witness && !s.receiver.subscribesTo(Kind(catalog.CategoryQuorum), "") {
		return
	}
	changed := s.delivery.setSetupError(s.receiver.checkPrerequisites())
	if changed {
		s.notifier.cfg.OnChange()
	}
}
