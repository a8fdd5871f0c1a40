package controller

import (
	"log/slog"
	"slices"
	"sync"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
)

// maxPendingUpdates limits the measurements that wait for a proposal to carry them. The oldest are dropped
// first.
const maxPendingUpdates = 256

// maxCommitLatency is more than a commit normally needs to reach a node.
const maxCommitLatency = 250 * time.Millisecond

// MoveTracker measures the phases of each change of owner on the leader. It splits the time between a commit
// and a node's report into the node's own measurement and network time. No decision depends on the results.
type MoveTracker struct {
	clock clock.Clock
	log   *slog.Logger

	mu             sync.Mutex
	byGroup        map[string]*move         // the latest move of each group; nil until this node first leads
	triggers       map[string]*trigger      // by group, the cause of its next proposal
	decisionStart  time.Time                // when the scheduler's latest round started
	pendingUpdates []cluster.DurationUpdate // finished measurements that are not in the history yet
}

// unfinishedMoveTimeout is how long a move counts as in progress. The report of its end may have been lost.
const unfinishedMoveTimeout = 30 * time.Second

// trigger is the cause of a decision.
type trigger struct {
	rule     cluster.Rule
	at       time.Time // when the leader learned of it
	detected time.Duration
}

// move is one change of owner.
type move struct {
	kind        cluster.CommandKind // the move's latest command
	rule        cluster.Rule
	from, to    string
	epoch       uint64    // the released epoch; after the handover, the new one
	seq         uint64    // sequence number of the latest command's event
	began       time.Time // when the first symptom appeared
	releaseSeen time.Time // when the previous owner reported the release
	proposed    time.Time // when the latest command was proposed
	applied     time.Time // when the latest command was applied here, or zero
	took        cluster.MoveDurations
	done        bool
}

// reset starts a new term. Finished measurements of earlier terms are kept for the history.
func (m *MoveTracker) reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.byGroup, m.triggers = map[string]*move{}, map[string]*trigger{}
}

// startDecision records the start of a round of the scheduler.
func (m *MoveTracker) startDecision(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.decisionStart = now
}

// SetTrigger records the cause of the next proposal about a group. The leader learned of the cause at the
// time at, and detecting it took the duration detected.
func (m *MoveTracker) SetTrigger(group string, rule cluster.Rule, detected time.Duration, at time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.triggers != nil {
		m.triggers[group] = &trigger{rule: rule, at: at, detected: detected}
	}
}

// observeReport processes a node's changed report: a new fault may trigger a failover, and a move may have progressed.
func (m *MoveTracker) observeReport(node string, old, report cluster.Report) {
	now := m.clock()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.byGroup == nil {
		return
	}
	for group, r := range report.Groups {
		mv := m.byGroup[group]
		if mv == nil || mv.done {
			continue
		}
		if mv.kind == cluster.CmdRelease {
			if node == mv.from && r.Released >= mv.epoch && mv.releaseSeen.IsZero() {
				mv.releaseSeen = now
				mv.took.Released = mv.splitRoundTrip(now, r.Phases.Epoch, r.Phases.Released)
				mv.addEarlierDowntime(r.Phases)
			}
		} else if mv.isAcquiredBy(node, r.Phases) {
			mv.splitRoundTrip(now, r.Phases.Epoch, r.Phases.Acquired+r.Phases.Announced+r.Phases.Online)
			copyNewOwnerDurations(&mv.took, r.Phases)
			m.finish(group, mv)
		}
	}
}

// isAcquiredBy reports whether node is the target of the move and has reported that it acquired the group.
func (mv *move) isAcquiredBy(node string, reported cluster.NodeDurations) bool {
	return node == mv.to && reported.Epoch == mv.epoch && reported.Acquired > 0
}

// copyNewOwnerDurations copies the values that only the new owner can measure.
func copyNewOwnerDurations(dst *cluster.MoveDurations, reported cluster.NodeDurations) {
	dst.Acquired = reported.Acquired
	dst.Announced = reported.Announced
	dst.Online = reported.Online
	dst.Tickled = reported.Tickled
}

// addEarlierDowntime adds the downtime that preceded the report which caused this move, for example during
// restarts, maintenance mode or another leader's term. A small difference is only the latency of the commit.
func (mv *move) addEarlierDowntime(reported cluster.NodeDurations) {
	rest := reported.Downtime - mv.took.Detected - mv.took.Decided - mv.took.Committed
	if reported.Epoch == mv.epoch && rest >= maxCommitLatency {
		mv.took.Detected += rest
	}
}

// splitRoundTrip divides the time from the latest commit to a node's report. It returns the node's share and
// adds the rest to the network time. Without a valid measurement from the node, all of the time is the node's
// share.
func (mv *move) splitRoundTrip(now time.Time, epoch uint64, reported time.Duration) time.Duration {
	var whole time.Duration
	if !mv.applied.IsZero() {
		whole = now.Sub(mv.applied)
	}
	if epoch != mv.epoch || reported <= 0 || mv.applied.IsZero() {
		return max(whole, reported)
	}
	mv.took.Network += max(0, whole-reported)
	return reported
}

// finish logs a completed move and queues its durations for the history. The caller holds m.mu.
func (m *MoveTracker) finish(group string, mv *move) {
	mv.done = true
	m.pendingUpdates = append(m.pendingUpdates, cluster.DurationUpdate{Seq: mv.seq, Took: mv.took})
	m.pendingUpdates = slices.Clone(m.pendingUpdates[max(0, len(m.pendingUpdates)-maxPendingUpdates):])
	t := mv.took
	m.log.Info("group moved to a new owner", "group", group,
		"from", mv.from, "to", mv.to, "epoch", mv.epoch, "rule", mv.rule, "detected", t.Detected,
		"decided", t.Decided, "committed", t.Committed, "released", t.Released, "handover", t.Handover,
		"acquired", t.Acquired, "announced", t.Announced, "online", t.Online, "network", t.Network, "tickled", t.Tickled)
}

// annotate adds the durations known so far to a proposal, including pending updates for earlier events. If the proposal
// is not applied, the caller must call requeue, so that the next proposal carries these updates.
func (m *MoveTracker) annotate(p *cluster.Proposal, st cluster.State) (requeue func()) {
	now := m.clock()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.byGroup == nil {
		return func() {}
	}
	owner := st.Groups[p.Group()].Owner
	switch p.Kind() {
	case cluster.CmdAssign, cluster.CmdRelease, cluster.CmdTakeover:
		p.Took = m.startMove(p, owner, now).took
	case cluster.CmdReleased:
		p.Took = m.startHandover(p, owner, now).took
	}
	updates := m.pendingUpdates[:min(len(m.pendingUpdates), cluster.MaxDurationUpdates)]
	m.pendingUpdates = m.pendingUpdates[len(updates):]
	p.DurationUpdates = updates
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.pendingUpdates = slices.Concat(updates, m.pendingUpdates)
	}
}

// startMove starts to measure the move that p begins. The caller holds m.mu.
func (m *MoveTracker) startMove(p *cluster.Proposal, owner string, now time.Time) *move {
	group := p.Group()
	mv := &move{kind: p.Kind(), rule: p.Reason.Rule, from: owner, epoch: p.Epoch(), proposed: now}
	triggeredAt := m.decisionStart
	if t := m.triggers[group]; t != nil && t.rule == p.Reason.Rule {
		triggeredAt = t.at
		mv.took.Detected = t.detected
	}
	delete(m.triggers, group)
	// If the lost owner never brought the group online, the outage of the previous move still continues.
	previous := m.byGroup[group]
	if p.Kind() == cluster.CmdTakeover && previous.isAwaitingNewOwner(now) && !previous.began.IsZero() {
		mv.took.Detected = max(mv.took.Detected, triggeredAt.Sub(previous.began))
	}
	mv.began = triggeredAt.Add(-mv.took.Detected)
	mv.took.Decided = max(time.Nanosecond, now.Sub(triggeredAt)) // Zero would mean unknown.
	m.byGroup[group] = mv
	return mv
}

// isAwaitingNewOwner reports whether the group was handed over recently and has not been acquired. mv may be nil.
func (mv *move) isAwaitingNewOwner(now time.Time) bool {
	if mv == nil || mv.done {
		return false
	}
	return mv.kind == cluster.CmdReleased && now.Sub(mv.proposed) < unfinishedMoveTimeout
}

// startHandover continues a move with the proposal that confirms the release. The caller holds m.mu.
func (m *MoveTracker) startHandover(p *cluster.Proposal, owner string, now time.Time) *move {
	mv := m.byGroup[p.Group()]
	if mv == nil || mv.done || mv.epoch != p.Epoch() { // The release started in an earlier term.
		mv = &move{rule: p.Reason.Rule, from: owner, epoch: p.Epoch()}
		m.byGroup[p.Group()] = mv
	}
	mv.kind = p.Kind()
	mv.proposed = now
	mv.applied = time.Time{}
	if mv.releaseSeen.IsZero() {
		mv.releaseSeen = m.decisionStart
	}
	return mv
}

// ObserveEvent must be called when an event has just been applied. On the leader, that is the time of the
// commit.
func (m *MoveTracker) ObserveEvent(e cluster.Event) {
	now := m.clock()
	m.mu.Lock()
	defer m.mu.Unlock()
	mv := m.byGroup[e.Group]
	if mv == nil || mv.done {
		return
	}
	if e.Kind != string(mv.kind) || !mv.applied.IsZero() {
		return
	}
	mv.seq, mv.applied = e.Seq, now
	switch mv.kind {
	case cluster.CmdRelease:
		mv.took.Committed = now.Sub(mv.proposed)
		return
	case cluster.CmdReleased:
		mv.took.Handover = now.Sub(mv.releaseSeen)
	default:
		mv.took.Committed = now.Sub(mv.proposed)
	}
	mv.epoch, mv.to = e.Epoch, e.To
	if e.To == "" {
		m.finish(e.Group, mv)
	}
}

// AddLeaderDurations adds to this node's report what it measured as the leader when it made itself the owner.
// It then transfers the leadership, and the next leader cannot know these durations otherwise.
func (m *MoveTracker) AddLeaderDurations(report cluster.Report, self string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for group, r := range report.Groups {
		if mv := m.byGroup[group]; mv != nil && !mv.applied.IsZero() && mv.isAcquiredBy(self, r.Phases) {
			r.Phases.Committed, r.Phases.Handover = mv.took.Committed, mv.took.Handover
			report.Groups[group] = r
		}
	}
}

// Status returns the durations known so far for the change of owner in e. reported is the new owner's
// measurement, which completes a move that an earlier leader started.
func (m *MoveTracker) Status(e cluster.Event, reported cluster.NodeDurations) *api.Move {
	m.mu.Lock()
	defer m.mu.Unlock()
	took := e.Took
	if mv := m.byGroup[e.Group]; mv != nil && mv.seq == e.Seq {
		took = mv.took
	}
	if took.Acquired == 0 && reported.Epoch == e.Epoch {
		copyNewOwnerDurations(&took, reported)
		took.Committed, took.Handover = max(took.Committed, reported.Committed), max(took.Handover, reported.Handover)
	}
	out := api.NewMove(e, took, e.To == "" || took.Acquired > 0)
	return &out
}
