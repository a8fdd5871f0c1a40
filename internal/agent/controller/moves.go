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

// maxPendingUpdates bounds the finished records that wait for a command to carry them; the oldest are dropped first.
const maxPendingUpdates = 256

// maxCommitLatency is longer than a commit needs to reach a node.
const maxCommitLatency = 250 * time.Millisecond

// MoveTracker measures the phases of each change of owner by the leader's clock. Between two messages of a node it takes that
// node's own measurement (phases.Own); the rest is network time. It begins anew with each term. Nothing waits
// for it and no decision depends on it.
type MoveTracker struct {
	clock clock.Clock
	log   *slog.Logger

	mu             sync.Mutex
	byGroup        map[string]*move         // the newest of each group
	triggers       map[string]*trigger      // reason of the next proposal about a group
	decisionStart  time.Time                // when the newest decision began
	pendingUpdates []cluster.DurationUpdate // finished, and not in the history yet
}

// unfinishedMoveTimeout is how long a move without an end counts as going on: the report about its end may have been lost.
const unfinishedMoveTimeout = 30 * time.Second

// trigger is the cause of a decision.
type trigger struct {
	rule     cluster.Rule
	at       time.Time // when the leader learned of it
	detected time.Duration
}

// move is one change of owner.
type move struct {
	kind        cluster.CommandKind // of the newest command of it
	rule        cluster.Rule
	from, to    string
	epoch       uint64    // the released epoch; after the handover, the new one
	seq         uint64    // of its event
	began       time.Time // its first sign
	releaseSeen time.Time
	proposed    time.Time
	applied     time.Time // when its newest command was applied here; zero: not yet
	took        cluster.MoveDurations
	done        bool
}

// reset begins a term. Finished records of an earlier one may still go into the history.
func (m *MoveTracker) reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.byGroup, m.triggers = map[string]*move{}, map[string]*trigger{}
}

// startDecision notes when a decision begins.
func (m *MoveTracker) startDecision(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.decisionStart = now
}

// SetTrigger notes the cause of the next proposal about a group.
func (m *MoveTracker) SetTrigger(group string, rule cluster.Rule, detected time.Duration, at time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.triggers != nil {
		m.triggers[group] = &trigger{rule, at, detected}
	}
}

// observeReport evaluates a changed report.
func (m *MoveTracker) observeReport(node string, old, report cluster.Report) {
	now := m.clock()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.byGroup == nil {
		return
	}
	for group, r := range report.Groups {
		if r.Fault != cluster.FaultNone && (old.Groups[group].Fault != r.Fault ||
			old.Groups[group].Phases.Detected != r.Phases.Detected) {
			m.triggers[group] = &trigger{cluster.RuleFailover, now, r.Phases.Detected}
		}
		mv := m.byGroup[group]
		switch {
		case mv == nil || mv.done:
		case mv.kind == cluster.CmdRelease && node == mv.from && r.Released >= mv.epoch && mv.releaseSeen.IsZero():
			mv.releaseSeen = now
			mv.took.Released = mv.splitRoundTrip(now, r.Phases.Epoch, r.Phases.Released)
			mv.addEarlierDowntime(r.Phases)
		case mv.kind != cluster.CmdRelease && node == mv.to && r.Phases.Epoch == mv.epoch && r.Phases.Acquired > 0:
			mv.splitRoundTrip(now, r.Phases.Epoch, r.Phases.Acquired+r.Phases.Announced+r.Phases.Online)
			mv.took.Acquired, mv.took.Announced, mv.took.Online, mv.took.Tickled = r.Phases.Acquired, r.Phases.Announced,
				r.Phases.Online, r.Phases.Tickled
			m.finish(group, mv)
		}
	}
}

// addEarlierDowntime adds the time for which the old owner had not served before the report that this leader decided on: through
// restarts, a maintenance, or the term of another leader. A brief rest is the way of the commit to that node.
func (mv *move) addEarlierDowntime(reported cluster.NodeDurations) {
	rest := reported.Downtime - mv.took.Detected - mv.took.Decided - mv.took.Committed
	if reported.Epoch == mv.epoch && rest >= maxCommitLatency {
		mv.took.Detected += rest
	}
}

// splitRoundTrip splits the time from a commit to a node's report about it into the node's own measurement and network time.
// Without a valid measurement the node is charged with all of it.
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

// finish keeps the record of a move for the history. The caller holds mu.
func (m *MoveTracker) finish(group string, mv *move) {
	mv.done = true
	m.pendingUpdates = append(m.pendingUpdates, cluster.DurationUpdate{Seq: mv.seq, Took: mv.took})
	m.pendingUpdates = slices.Clone(m.pendingUpdates[max(0, len(m.pendingUpdates)-maxPendingUpdates):])
	t := mv.took
	m.log.Info("a change of owner is done", "group", group,
		"from", mv.from, "to", mv.to, "epoch", mv.epoch, "rule", mv.rule, "detected", t.Detected,
		"decided", t.Decided, "committed", t.Committed, "released", t.Released, "handover", t.Handover,
		"acquired", t.Acquired, "announced", t.Announced, "online", t.Online, "network", t.Network, "tickled", t.Tickled)
}

// annotate completes a command before its proposal. failed takes back the records that it carries if it was not
// applied.
func (m *MoveTracker) annotate(c *cluster.Proposal, st cluster.State) (failed func()) {
	now := m.clock()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.byGroup == nil {
		return func() {}
	}
	switch c.Kind() {
	case cluster.CmdAssign, cluster.CmdRelease, cluster.CmdTakeover:
		mv := &move{kind: c.Kind(), rule: c.Reason.Rule, from: st.Groups[c.Group()].Owner, epoch: c.Epoch(), proposed: now}
		at := m.decisionStart
		if t := m.triggers[c.Group()]; t != nil && t.rule == c.Reason.Rule {
			at, mv.took.Detected = t.at, t.detected
		}
		delete(m.triggers, c.Group())
		// The owner has never begun to serve, so the outage is still that of the move to it.
		if last := m.byGroup[c.Group()]; last != nil && !last.done && last.kind == cluster.CmdReleased &&
			c.Kind() == cluster.CmdTakeover && now.Sub(last.proposed) < unfinishedMoveTimeout && !last.began.IsZero() {
			mv.took.Detected = max(mv.took.Detected, at.Sub(last.began))
		}
		mv.began = at.Add(-mv.took.Detected)
		mv.took.Decided = max(1, now.Sub(at))
		m.byGroup[c.Group()], c.Took = mv, mv.took
	case cluster.CmdReleased:
		mv := m.byGroup[c.Group()]
		if mv == nil || mv.done || mv.epoch != c.Epoch() {
			mv = &move{rule: c.Reason.Rule, from: st.Groups[c.Group()].Owner, epoch: c.Epoch()}
			m.byGroup[c.Group()] = mv
		}
		if mv.kind, mv.proposed, mv.applied = c.Kind(), now, (time.Time{}); mv.releaseSeen.IsZero() {
			mv.releaseSeen = m.decisionStart
		}
		c.Took = mv.took
	}
	riding := m.pendingUpdates[:min(len(m.pendingUpdates), cluster.MaxDurationUpdates)]
	c.DurationUpdates, m.pendingUpdates = riding, m.pendingUpdates[len(riding):]
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.pendingUpdates = slices.Concat(riding, m.pendingUpdates)
	}
}

// ObserveEvent notes the event of an entry that was just applied; on the leader that is the time of the commit.
func (m *MoveTracker) ObserveEvent(e cluster.Event) {
	now := m.clock()
	m.mu.Lock()
	defer m.mu.Unlock()
	mv := m.byGroup[e.Group]
	if mv == nil || mv.done || e.Kind != string(mv.kind) || !mv.applied.IsZero() {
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
	if mv.epoch, mv.to = e.Epoch, e.To; e.To == "" {
		m.finish(e.Group, mv)
	}
}

// AddLeaderDurations adds to a new owner's report what it measured as the leader that chose itself. Such a leader transfers
// leadership as soon as it owns the group, and the next leader cannot know these times.
func (m *MoveTracker) AddLeaderDurations(report cluster.Report, self string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for group, r := range report.Groups {
		if mv := m.byGroup[group]; mv != nil && mv.to == self && mv.epoch == r.Phases.Epoch && !mv.applied.IsZero() &&
			r.Phases.Acquired > 0 {
			r.Phases.Committed, r.Phases.Handover = mv.took.Committed, mv.took.Handover
			report.Groups[group] = r
		}
	}
}

// Status is a recorded change of owner with its phase times so far. The new owner's measurement counts also where an
// earlier leader began to measure.
func (m *MoveTracker) Status(e cluster.Event, reported cluster.NodeDurations) *api.Move {
	m.mu.Lock()
	defer m.mu.Unlock()
	took := e.Took
	if mv := m.byGroup[e.Group]; mv != nil && mv.seq == e.Seq {
		took = mv.took
	}
	if took.Acquired == 0 && reported.Epoch == e.Epoch {
		took.Acquired, took.Announced, took.Online, took.Tickled = reported.Acquired, reported.Announced, reported.Online, reported.Tickled
		took.Committed, took.Handover = max(took.Committed, reported.Committed), max(took.Handover, reported.Handover)
	}
	out := api.NewMove(e, took, e.To == "" || took.Acquired > 0)
	return &out
}
