package notify

import (
	"context"
	"errors"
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

// sendDue tells what is due, and returns how long to wait without an event.
func (s *sender) sendDue(ctx context.Context) time.Duration {
	now := role{isLeader: s.notifier.cfg.IsLeader(), hasQuorum: s.notifier.election.Leader() != "" && !s.notifier.election.IsCommitStalled()}
	if now != s.role { // what did not succeed for the former one may succeed now
		s.delivery.resetBackoff()
		s.role = now
		if !now.isLeader {
			s.cursor, s.dropped = 0, 0 // the state has what the next leader needs
		}
	}
	s.selfCheck()
	if left := s.delivery.remainingBackoff(s.notifier.cfg.Clock()); left > 0 {
		return left
	}
	wait := idlePollInterval
	if now.isLeader {
		wait = leaderPollInterval
	}
	if s.receiver.subscribesTo(Majority, "") {
		wait = min(wait, s.sendQuorumAlert(ctx, now.hasQuorum))
	}
	if now.isLeader && s.delivery.remainingBackoff(s.notifier.cfg.Clock()) == 0 && s.sendPending(ctx) {
		wait = 0
	}
	//safeguard:leader-unheard
	if !now.isLeader && s.notifier.election.Leader() == s.notifier.cfg.Node { // no event says when it knows every earlier decision
		wait = min(wait, settlePollInterval)
	}
	if left := s.delivery.remainingBackoff(s.notifier.cfg.Clock()); left > 0 {
		wait = left
	}
	return wait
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
	if s.trySend(ctx, quorumMessage(s.notifier.cfg.Cluster, s.notifier.cfg.Node, lasted, hasQuorum, status, time.Now())) {
		s.quorumAlert.markSent(hasQuorum)
	}
	return wait
}

// sendPending tells the receiver what it lacks, and notes how far it is: once for all of it. It reports whether more is due
// at once.
func (s *sender) sendPending(ctx context.Context) (more bool) {
	st := s.notifier.state.State()
	known, ok := st.Receivers[s.receiver.Name]
	if !ok {
		return false // its configuration is not in force yet, or not any more
	}
	s.cursor = max(s.cursor, known)
	q := s.receiver.pending(st, s.cursor)
	sent := 0
	if q.omitted+s.dropped > 0 {
		if !s.trySend(ctx, omissionMessage(st, q, s.dropped)) {
			return false
		}
		s.cursor, s.dropped, sent = max(s.cursor, q.lastOmitted), 0, 1
	}
	begin, wall := s.notifier.cfg.Clock(), time.Now()
	for ; len(q.waiting) > 0 && sent < maxBatchSize && s.dropped == 0; sent++ {
		i := q.waiting[0]
		left := st.Events[i].Time.Add(maxSettleDelay).Sub(wall) // a wrong clock changes it within these bounds only
		now := s.waitUntilSettled(ctx, st.Events[i].Group, begin.Add(min(max(left, minSettleDelay), maxSettleDelay)))
		if st.Events[i].Kind == string(cluster.CmdGroupFailed) {
			now = s.waitForStableRecovery(ctx, st.Events[i].Group, now)
		}
		m := composeMessage(st, i, now)
		if !s.notifier.cfg.IsLeader() || !s.trySend(ctx, m) {
			break
		}
		s.cursor, q.waiting = st.Events[i].Seq, q.waiting[1:]
	}
	if len(q.waiting) == 0 {
		s.cursor = q.end
	}
	// Without news for this receiver its position is only noted before the history forgets it.
	//safeguard:told-not-noted
	if s.cursor > known && (sent > 0 || s.cursor-known >= cluster.MaxEvents/2) {
		if err := s.notifier.saveCursor(ctx, s.receiver.Name, s.cursor); s.notifier.cfg.IsLeader() { // else the next leader tells it again
			s.notifier.warnOnError("noting what a receiver was told", s.receiver.Name, err)
		}
	}
	return sent > 0 && len(q.waiting)+s.dropped > 0
}

// waitUntilSettled waits until the groups of a message are not between two states, or the history says that this lasts. It
// returns the cluster as it is then.
func (s *sender) waitUntilSettled(ctx context.Context, group string, end time.Time) ClusterStatus {
	for {
		now := s.notifier.cfg.Status(ctx)
		if now.isSettled(group, s.notifier.state.State().OpenIncidents()) || !s.notifier.cfg.Clock().Before(end) ||
			!clock.Sleep(ctx, settlePollInterval) {
			return now
		}
	}
}

// waitForStableRecovery waits while a group that had failed is served, until the history says that this has lasted. Its message wakes
// nobody then. A service that dies a second after each start must not pass for that: its trouble is told only once.
// If an administrator moves it meanwhile, the message is about the moment before that.
func (s *sender) waitForStableRecovery(ctx context.Context, group string, now ClusterStatus) ClusterStatus {
	for before, end := now, s.notifier.cfg.Clock().Add(2*cluster.SteadyAfter); ; before, now = now, s.notifier.cfg.Status(ctx) {
		st, whole := s.notifier.state.State(), slices.ContainsFunc(now.selectGroups(group), GroupStatus.isFullyOnline)
		if rule := st.Groups[group].Why.Rule; !whole && (rule == cluster.RuleMove || rule == cluster.RuleDrain) {
			return before
		}
		if _, lasts := st.OpenIncidents()[group]; !lasts || !whole || !s.notifier.cfg.Clock().Before(end) || !clock.Sleep(ctx, settlePollInterval) {
			return now
		}
	}
}

// trySend makes one delivery attempt. It returns true if the message was delivered or has been dropped
// permanently.
func (s *sender) trySend(ctx context.Context, m Message) bool {
	m.By = s.notifier.cfg.Node
	response, err := s.receiver.send(ctx, m)
	//safeguard:leader-mute
	if err != nil && !errors.As(err, &rejectedError{}) && s.role.isLeader && s.notifier.cfg.Relay != nil {
		if said, sent := s.notifier.cfg.Relay(ctx, RelayRequest{s.receiver.Name, m}, s.receiver.Timeout); sent {
			s.notifier.warnOnError("another node has told a receiver that this one does not reach", s.receiver.Name, err)
			response, err = said, nil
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
	if s.delivery.setSetupError(s.receiver.checkPrerequisites()) {
		s.notifier.cfg.OnChange()
	}
}
