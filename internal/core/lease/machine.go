package lease

import (
	"slices"
	"time"
)

// Machine runs both sides of the protocol for one node: its Holder and its Voter. It does no I/O and never
// blocks: Step takes an event and returns the effects for the caller to carry out. All times are on the
// node's own boot-time clock. A Machine is not safe for concurrent use.
type Machine struct {
	name   string
	timing Timing
	holder *Holder
	voter  *Voter
	limit  promiseLimit
	needs  Needs
	// witnessVote names the voter of a witness store for which this node answers, if any.
	witnessVote WitnessVoteChanged

	nextHeartbeat time.Time
	wake          time.Time // the latest Effects.Wake
	expired       []string
	// deferExpiryUntil delays new expiries after this machine was paused, because heartbeats may still be
	// waiting in its receive buffers.
	deferExpiryUntil time.Time
	delays           delayTracker
	stall            stallDetector
	grace            quorumGrace
}

// Needs describes the conditions on a node that affect which lease it requests.
type Needs struct {
	Exclusive        bool // A running resource would be frozen or killed if the lease expired.
	Exiting          bool // The agent is exiting, and the lease must last until the next process has its own.
	GroupUnavailable bool // A group that the node owns is unavailable.
}

// Event is an input to Machine.Step. The types below implement it.
type Event interface{ event() }

type (
	// Tick reports that the time of Effects.Wake has come.
	Tick struct{}
	// Applied delivers a newer copy of the state.
	Applied struct{ State State }
	// NeedsChanged sets the node's Needs.
	NeedsChanged struct{ Needs Needs }
	// HeartbeatRequested triggers an immediate heartbeat, for example to deliver a changed report.
	HeartbeatRequested struct{}
	// Received delivers another node's heartbeat.
	Received struct {
		From      string
		Heartbeat Heartbeat
	}
	// Answered delivers a voter's answer.
	Answered struct {
		From    string
		Answer  Answer
		Witness bool // whether the voter is a witness
	}
	// Refused delivers a voter's refusal.
	Refused struct {
		Refusal Refusal
		Witness bool // whether the voter is a witness
	}
	// Suspended reports that the machine was suspended. The kernel timers that enforce the lease may have
	// stood still, so the lease is dropped.
	Suspended struct{}
	// WitnessVoteChanged sets the voter of a witness store for which this node answers. "" means none.
	WitnessVoteChanged struct {
		Voter string
		// MinApplied is the Raft index in the store's record. A node that was restored from a backup may have stored
		// these entries without applying them, so it gets no answers of that voter before it has applied the index.
		MinApplied uint64
	}
	// WitnessStoreResponded reports a successful request to a witness store. It counts as a heartbeat of that voter.
	WitnessStoreResponded struct{ Voter string }
	// TimingChanged sets the current timing.
	TimingChanged struct {
		Timing Timing
		// Recorded is the longest promise that is now stored on disk, or 0 if the write failed.
		Recorded time.Duration
	}
)

func (Tick) event()                  {}
func (Applied) event()               {}
func (NeedsChanged) event()          {}
func (HeartbeatRequested) event()    {}
func (Received) event()              {}
func (Answered) event()              {}
func (Refused) event()               {}
func (Suspended) event()             {}
func (TimingChanged) event()         {}
func (WitnessVoteChanged) event()    {}
func (WitnessStoreResponded) event() {}

// Effects is what the caller of Machine.Step must do.
type Effects struct {
	Heartbeat      *Heartbeat // if set, must be sent to all other voters
	Answer         *Answer    // if set, must be sent to the sender of the received heartbeat
	Refusal        *Refusal   // if set, must be sent instead of an answer
	Revoked        bool       // A refusal has ended the lease, including any lease of the previous process.
	LeaseChanged   bool       // The result of Until or Cleared has changed.
	ExpiredChanged bool       // The result of Expired has changed.
	Wake           time.Time  // when the next Tick is due
}

const (
	clearanceInterval = 10 * time.Millisecond // heartbeat interval while the node waits for clearance
	pauseThreshold    = 10 * time.Millisecond // A tick that is later than this indicates a pause.
	deferralInterval  = time.Second           // minimum time between two deferrals of expiry
)

// NewMachine returns the Machine for a new agent process. process is its random ID, and started is its start
// time. promised is the longest lease that previous processes may have promised.
func NewMachine(name, process string, t Timing, promised time.Duration, started time.Time) *Machine {
	promised = max(t.Longest, promised)
	holder := NewHolder(process)
	holder.slack = t.slack()
	return &Machine{
		name:   name,
		timing: t,
		holder: holder,
		voter:  NewVoter(name, promised, started),
		limit:  promiseLimit{promised: promised, retimedAt: started},
		delays: delayTracker{voters: map[string]contact{}},
		grace:  quorumGrace{lastSeen: map[string]time.Time{}},
	}
}

// Until returns when this node's lease expires or expired. It is zero if there has been no lease or it was
// dropped.
func (m *Machine) Until() time.Time { return m.holder.Until() }

// Cleared returns since when the previous owners' leases are known to have expired for all takeovers up to
// the Raft index. ok is false if that is not known yet.
func (m *Machine) Cleared(index uint64) (since time.Time, ok bool) { return m.holder.Cleared(index) }

// GroupLease returns the expiry of this node's lease for a group, and when the group's latest takeover was
// cleared. ok is false if this node is not the owner, the takeover is not cleared, or there has been no
// lease.
func (m *Machine) GroupLease(owner string, takeoverIndex uint64) (until, cleared time.Time, ok bool) {
	cleared, ok = m.Cleared(takeoverIndex)
	//safeguard:lease-for-what-was-taken
	if owner != m.name || !ok {
		return time.Time{}, time.Time{}, false
	}
	return m.Until(), cleared, !m.Until().IsZero()
}

// LongestPromise returns the longest promise that this node may make or may still have to keep. The caller
// must store it on disk for the next process.
func (m *Machine) LongestPromise() time.Duration { return m.limit.promised }

// Expired returns the sorted names of the other nodes to which this voter has no valid promise.
func (m *Machine) Expired() []string { return m.expired }

// PromiseEnds returns when the last promise to each node of Expired has ended at the latest, or nil if there is no such node.
func (m *Machine) PromiseEnds() (ends map[string]time.Time) {
	for _, node := range m.expired {
		if p := m.voter.peer(node); p != nil {
			if ends == nil {
				ends = map[string]time.Time{}
			}
			ends[node] = m.voter.promiseEnd(p)
		}
	}
	return ends
}

// Step processes an event that happened at now.
func (m *Machine) Step(e Event, now time.Time) Effects {
	oldUntil, oldCleared := m.Until(), m.holder.clearedIndex()
	m.limit.lower(m.timing.Longest, m.voter, now)
	out := m.handle(e, now)
	nextExpiry := m.updateExpired(now, &out)

	m.nextHeartbeat = later(m.nextHeartbeat, m.stall.maybeYield(m.timing, now))
	if !m.nextHeartbeat.After(now) {
		out.Heartbeat = m.buildHeartbeat(now)
	}

	m.wake = m.nextHeartbeat
	if !nextExpiry.IsZero() && nextExpiry.Before(m.wake) {
		m.wake = nextExpiry
	}
	out.Wake = m.wake
	out.LeaseChanged = !m.Until().Equal(oldUntil) || m.holder.clearedIndex() != oldCleared
	return out
}

// handle updates the machine for one event and returns the effects that are specific to it.
func (m *Machine) handle(e Event, now time.Time) (out Effects) {
	switch e := e.(type) {
	case Tick:
		m.detectPause(now)
	case Applied:
		m.applyState(e.State, now)
	case NeedsChanged:
		if e.Needs != m.needs {
			m.nextHeartbeat = now
		}
		m.needs = e.Needs
		m.stall.setAvailable(!e.Needs.GroupUnavailable, now)
	case HeartbeatRequested:
		m.nextHeartbeat = now
	case Received:
		m.updateGrace(e.From, now)
		if answer, ok := m.voter.HandleHeartbeat(e.From, e.Heartbeat, now); ok {
			out.Answer = &answer
		} else if refusal, ok := m.voter.Refusal(e.From, e.Heartbeat, now); ok {
			out.Refusal = &refusal
		}
	case Refused:
		out.Revoked = m.holder.Revoke(e)
	case Answered:
		m.handleAnswer(e, now)
	case Suspended:
		m.holder.Drop()
		m.nextHeartbeat = now
		m.wake = time.Time{} // The next tick must not count as late.
	case TimingChanged:
		m.applyTiming(e, now)
	case WitnessVoteChanged:
		m.witnessVote = e
		m.nextHeartbeat = now
	case WitnessStoreResponded:
		m.updateGrace(e.Voter, now)
	}
	return out
}

func (m *Machine) applyState(next State, now time.Time) {
	needsClearance := next.PendingTakeover > m.holder.state.PendingTakeover
	// The voters have refused the heartbeats that this process sent while it replayed its log.
	finishedReplay := next.Ready && !m.holder.state.Ready
	stallEnded := m.stall.observeApplied(next.Applied, now)
	if needsClearance || finishedReplay || stallEnded {
		m.nextHeartbeat = now
	}
	m.holder.Apply(next)
	m.voter.Apply(next, now)
	m.updateGrace(m.name, now)
}

func (m *Machine) handleAnswer(e Answered, now time.Time) {
	sent, ok := m.holder.HandleAnswer(e.From, e.Answer, now)
	if !ok {
		return
	}
	m.delays.observeAnswer(e.From, sent, m.timing, now)
	// A stolen witness could report an index that never arrives. Ignoring witnesses loses nothing, because a member
	// that could take over answers too.
	if !e.Witness {
		m.stall.observeAnswer(e.Answer, m.holder.state.Applied, now)
	}
}

func (m *Machine) applyTiming(e TimingChanged, now time.Time) {
	if e.Timing != m.timing { // Otherwise only the write to disk was retried.
		m.timing = e.Timing
		m.limit.retimedAt = now
	}
	m.limit.raise(e, m.voter)
	// The current lease keeps the slack of the layer with which it was acquired.
	m.holder.slack = e.Timing.slack()
	m.nextHeartbeat = now
}

// Drop ends the lease like a Suspended event, but does not request a new one.
func (m *Machine) Drop() Effects {
	m.holder.Drop()
	return Effects{LeaseChanged: true}
}

// detectPause measures how late a Tick is, and defers expiries if this machine was paused.
func (m *Machine) detectPause(now time.Time) {
	if m.wake.IsZero() {
		return
	}
	late := now.Sub(m.wake)
	m.delays.observe(late, m.timing, now)
	//safeguard:expired-in-a-pause
	if late > pauseThreshold && now.Sub(m.deferExpiryUntil) > deferralInterval {
		m.deferExpiryUntil = now.Add(m.timing.Heartbeat)
	}
}

// updateExpired updates the list of expired nodes and returns when to check again, or zero. A change triggers
// a heartbeat, which carries the list to the other nodes.
func (m *Machine) updateExpired(now time.Time, out *Effects) (next time.Time) {
	if now.Before(m.deferExpiryUntil) {
		return m.deferExpiryUntil
	}
	nodes, next := m.voter.Expired(now)
	if !slices.Equal(nodes, m.expired) {
		m.expired = nodes
		m.nextHeartbeat = now
		out.ExpiredChanged = true
	}
	return next
}

// buildHeartbeat returns the next heartbeat, lets this node's own voter answer it, and schedules the one after it.
func (m *Machine) buildHeartbeat(now time.Time) *Heartbeat {
	bound := m.chooseBound(now)
	if m.voter.longest < m.timing.Longest { // The timing is not on disk, so this node's own voter would refuse it.
		bound = min(bound, m.voter.longest)
	}
	h := m.holder.NextHeartbeat(bound, now)
	if a, ok := m.voter.HandleHeartbeat(m.name, h, now); ok {
		m.holder.HandleAnswer(m.name, a, now)
		if m.witnessVote.Voter != "" && h.Applied >= m.witnessVote.MinApplied {
			m.holder.HandleAnswer(m.witnessVote.Voter, a, now)
		}
	}
	interval := min(m.timing.Heartbeat, bound/3)
	if _, ok := m.holder.Cleared(m.holder.state.PendingTakeover); !ok {
		interval = min(interval, clearanceInterval)
	}
	// After a change to a slower timing, voters that have not applied it yet refuse the first heartbeat. The
	// next one must be sent before the old, shorter lease expires.
	//safeguard:slower-timing-expires
	if !m.Until().IsZero() && now.Sub(m.limit.retimedAt) < m.timing.Heartbeat {
		interval = min(interval, max(m.Until().Sub(now)/3, clearanceInterval))
	}
	m.nextHeartbeat = now.Add(interval)
	return &h
}

// chooseBound returns the length of the next lease. A short lease allows a fast takeover, and a long one
// survives pauses.
func (m *Machine) chooseBound(now time.Time) time.Duration {
	voters := len(m.holder.state.Voters.Names)
	switch {
	case m.needs.Exiting:
		return m.timing.Longest
	//safeguard:impatient
	case m.needs.Exclusive, m.holder.countPromises(now) <= voters/2+1:
		// An exclusive service that is killed because of a pause has to start again. And if only a bare
		// quorum answers, a short lease gains nothing: if this node is a voter, no takeover can be committed
		// without it.
		return m.timing.ExtendedLease
	}
	return m.delays.bound(m.timing)
}

// delayTracker records the worst delay of answers and ticks in the last minutes, because delays tend to
// repeat.
type delayTracker struct {
	worst       [2]time.Duration // in the current and in the previous period
	periodStart time.Time
	voters      map[string]contact
}

// contact records a voter's latest answer, and since when it has answered without interruption.
type contact struct{ lastAnswer, since time.Time }

const delayPeriod = 5 * time.Minute // A delay is remembered for one to two periods.

// observeAnswer records a heartbeat's round-trip time. It ignores heartbeats that were queued while the voter
// was down or disconnected.
func (d *delayTracker) observeAnswer(voter string, sent time.Time, t Timing, now time.Time) {
	c := d.voters[voter]
	if now.Sub(c.lastAnswer) > t.ExtendedLease {
		c.since = now
	}
	c.lastAnswer = now
	d.voters[voter] = c
	//safeguard:late-since-cut
	if sent.After(c.since) {
		d.observe(now.Sub(sent), t, now)
	}
}

func (d *delayTracker) observe(delay time.Duration, t Timing, now time.Time) {
	switch age := now.Sub(d.periodStart); {
	case age >= 2*delayPeriod:
		d.worst, d.periodStart = [2]time.Duration{}, now
	case age >= delayPeriod:
		d.worst, d.periodStart = [2]time.Duration{0, d.worst[0]}, now
	}
	if delay <= t.ExtendedLease { // A longer delay was a partition.
		d.worst[0] = max(d.worst[0], delay)
	}
}

// bound returns a lease length that would have survived twice the worst delay.
func (d *delayTracker) bound(t Timing) time.Duration {
	needed := t.Layer.earlyMargin() + t.Heartbeat + 2*max(d.worst[0], d.worst[1])
	return max(t.Lease, min(needed, t.ExtendedLease/2))
}
