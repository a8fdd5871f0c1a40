package lease

import (
	"slices"
	"time"
)

// Machine is one node's part in the protocol, in both roles: it requests a lease, and it is a voter that promises. It
// does no I/O and never blocks: Step takes an event and returns what is to be done. Not safe for concurrent use.
// Instants are the node's own boot-time clock.
type Machine struct {
	name   string
	timing Timing
	holder *Holder
	voter  *Voter
	limit  promiseLimit
	needs  Needs

	nextHeartbeat time.Time // next heartbeat
	wake          time.Time // as requested last
	expired       []string
	// before that no other node is reported as expired: its heartbeats may wait in this machine's buffers
	deferExpiryUntil time.Time
	delays           delayTracker
	stall            stallDetector
	grace            quorumGrace
}

// Needs is what a node's lease is for.
type Needs struct {
	Exclusive        bool // a resource runs here that is killed when the lease ends
	Exiting          bool // this process shuts down in order: the lease must last until the next process has its own
	GroupUnavailable bool // this node owns a group that it does not serve
}

// Event is what has happened: exactly one of the types below.
type Event interface{ event() }

type (
	// Tick reports that the time of Effects.Wake has come.
	Tick struct{}
	// Applied is a newer copy of the state.
	Applied struct{ State State }
	// NeedsChanged sets what the lease is for from now on.
	NeedsChanged struct{ Needs Needs }
	// HeartbeatRequested requests a heartbeat at once: it carries news for the voters.
	HeartbeatRequested struct{}
	// Received is a heartbeat of another node.
	Received struct {
		From      string
		Heartbeat Heartbeat
	}
	// Answered is the answer of a voter.
	Answered struct {
		From    string
		Answer  Answer
		Witness bool // the voter is one
	}
	// Refused is the refusal of a voter.
	Refused struct {
		Refusal Refusal
		Witness bool // the voter is a witness
	}
	// Suspended reports that the machine was suspended: the layer that enforces the end of its lease may have been paused.
	Suspended struct{}
	// Retimed reports which timing is in force.
	Retimed struct {
		Timing Timing
		// the longest lease that the next process would wait for, by the disk; 0: the disk has refused the news
		Recorded time.Duration
	}
)

func (Tick) event()               {}
func (Applied) event()            {}
func (NeedsChanged) event()       {}
func (HeartbeatRequested) event() {}
func (Received) event()           {}
func (Answered) event()           {}
func (Refused) event()            {}
func (Suspended) event()          {}
func (Retimed) event()            {}

// Effects is what is to be done now.
type Effects struct {
	Heartbeat      *Heartbeat // to be sent to every other voter; nil: none is due
	Answer         *Answer    // to be sent to the sender of the heartbeat; nil: it is not answered
	Refusal        *Refusal   // to be sent instead of Answer; nil: no reason is given
	Revoked        bool       // a refusal has ended the lease, and any lease of the previous process
	LeaseChanged   bool       // Until or what is Cleared has changed
	ExpiredChanged bool       // Expired has changed
	Wake           time.Time  // of the next Tick
}

const (
	clearanceInterval = 10 * time.Millisecond // between two heartbeats of a node that waits for clearance
	pauseThreshold    = 10 * time.Millisecond // a later tick means that this machine was paused
	deferralInterval  = time.Second           // least time between two delays of an expiry for that
)

// NewMachine returns the Machine of a new process of a node; process is random, started is when it began or earlier.
// promised is the longest lease that previous processes may have promised.
func NewMachine(name, process string, t Timing, promised time.Duration, started time.Time) *Machine {
	promised = max(t.Longest, promised)
	m := &Machine{name: name, timing: t, holder: NewHolder(process), voter: NewVoter(name, promised, started),
		limit: promiseLimit{promised, started}}
	m.holder.slack, m.delays.voters = t.slack(), map[string]contact{}
	m.grace.lastSeen = map[string]time.Time{}
	return m
}

// Until is when everything must have ended that this node's lease covers; the zero time if it never had one. It
// may lie in the past.
func (m *Machine) Until() time.Time { return m.holder.Until() }

// Cleared returns since when no former owner is known to hold a lease for a group taken by the entry of that index,
// or an earlier one. False: not known yet.
func (m *Machine) Cleared(index uint64) (since time.Time, ok bool) { return m.holder.Cleared(index) }

// GroupLease is the end of this node's lease for a group with that owner, and since when its former owners hold none; see
// Cleared. False: the node has had no lease for it.
func (m *Machine) GroupLease(owner string, takeoverIndex uint64) (until, cleared time.Time, ok bool) {
	cleared, ok = m.Cleared(takeoverIndex)
	//safeguard:lease-for-what-was-taken
	if owner != m.name || !ok {
		return time.Time{}, time.Time{}, false
	}
	return m.Until(), cleared, !m.Until().IsZero()
}

// LongestPromise is the longest lease that this node may promise, or may have promised lately. It belongs on the disk, for the
// next process.
func (m *Machine) LongestPromise() time.Duration { return m.limit.promised }

// Expired lists the other members to which this voter has no promise in force, sorted.
func (m *Machine) Expired() []string { return m.expired }

// Step takes an event that happened at now.
func (m *Machine) Step(e Event, now time.Time) (out Effects) {
	until, cleared := m.Until(), m.holder.clearedIndex()
	m.limit.lower(m.timing.Longest, m.voter, now)
	switch e := e.(type) {
	case Tick:
		m.detectPause(now)
	case Applied:
		// The voters have refused what a new process sent while it replayed its log.
		if e.State.PendingTakeover > m.holder.state.PendingTakeover || e.State.Ready && !m.holder.state.Ready {
			m.nextHeartbeat = now
		}
		m.holder.Apply(e.State)
		if m.stall.observeApplied(e.State.Applied, now) {
			m.nextHeartbeat = now
		}
		m.voter.Apply(e.State, now)
		m.updateGrace(m.name, now)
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
		if a, ok := m.voter.HandleHeartbeat(e.From, e.Heartbeat, now); ok {
			out.Answer = &a
		} else if r, ok := m.voter.Refusal(e.From, e.Heartbeat, now); ok {
			out.Refusal = &r
		}
	case Refused:
		out.Revoked = m.holder.Revoke(e)
	case Answered:
		if sent, ok := m.holder.HandleAnswer(e.From, e.Answer, now); ok {
			m.delays.observeAnswer(e.From, sent, m.timing, now)
			if !e.Witness { // a stolen one could name an index that never comes; whoever could take over answers, too
				m.stall.observeAnswer(e.Answer, m.holder.state.Applied, now)
			}
		}
	case Suspended:
		m.holder.Drop()
		m.nextHeartbeat, m.wake = now, time.Time{}
	case Retimed:
		if e.Timing != m.timing { // else the disk was tried again
			m.timing, m.limit.retimedAt = e.Timing, now
		}
		m.limit.raise(e, m.voter)
		// the present lease ends as before, on the layer that it was acquired with
		m.holder.slack, m.nextHeartbeat = e.Timing.slack(), now
	}
	next := m.updateExpired(now, &out)
	if silent := m.stall.maybeYield(m.timing, now); silent.After(m.nextHeartbeat) {
		m.nextHeartbeat = silent
	}
	if !m.nextHeartbeat.After(now) {
		out.Heartbeat = m.buildHeartbeat(now)
	}
	if m.wake = m.nextHeartbeat; !next.IsZero() && next.Before(m.wake) {
		m.wake = next
	}
	out.Wake = m.wake
	out.LeaseChanged = !m.Until().Equal(until) || m.holder.clearedIndex() != cleared
	return out
}

// Drop ends the lease as Suspended does, but asks for no new one.
func (m *Machine) Drop() Effects {
	m.holder.Drop()
	return Effects{LeaseChanged: true}
}

// detectPause detects a pause of this machine.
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

// updateExpired finds the promises that have expired. The other nodes are notified at once.
func (m *Machine) updateExpired(now time.Time, out *Effects) (next time.Time) {
	if now.Before(m.deferExpiryUntil) {
		return m.deferExpiryUntil
	}
	nodes, next := m.voter.Expired(now)
	if !slices.Equal(nodes, m.expired) {
		m.expired, m.nextHeartbeat, out.ExpiredChanged = nodes, now, true
	}
	return next
}

func (m *Machine) buildHeartbeat(now time.Time) *Heartbeat {
	bound := m.chooseBound(now)
	if m.voter.longest < m.timing.Longest { // its disk has refused the timing: it would not get its own vote
		bound = min(bound, m.voter.longest)
	}
	h := m.holder.NextHeartbeat(bound, now)
	if a, ok := m.voter.HandleHeartbeat(m.name, h, now); ok {
		m.holder.HandleAnswer(m.name, a, now)
	}
	interval := min(m.timing.Heartbeat, bound/3)
	if _, ok := m.holder.Cleared(m.holder.state.PendingTakeover); !ok {
		interval = min(interval, clearanceInterval)
	}
	// The first heartbeat of a slower timing is refused by voters that do not know it yet. The next must not come after
	// the lease of the former timing.
	//safeguard:slower-timing-expires
	if !m.Until().IsZero() && now.Sub(m.limit.retimedAt) < m.timing.Heartbeat {
		interval = min(interval, max(m.Until().Sub(now)/3, clearanceInterval))
	}
	m.nextHeartbeat = now.Add(interval)
	return &h
}

// chooseBound is how long the next lease is to last. A short lease allows a fast takeover; a long one survives pauses.
func (m *Machine) chooseBound(now time.Time) time.Duration {
	voters := len(m.holder.state.Voters.Names)
	switch {
	case m.needs.Exiting:
		return m.timing.Longest
	//safeguard:impatient
	case m.needs.Exclusive, m.holder.countPromises(now) <= voters/2+1:
		// A service that is killed because of a pause has to start again. With no voter to spare a short lease gains
		// nothing: if this node is a voter, no takeover can be decided without it.
		return m.timing.Patient
	}
	return m.delays.bound(m.timing)
}

// delayTracker records how late heartbeats, answers and ticks were in the last minutes. Delays often repeat.
type delayTracker struct {
	worst       [2]time.Duration // of this period, and of the previous one
	periodStart time.Time        // when this period began
	voters      map[string]contact
}

// contact with a voter: when its newest answer came, and since when it answers.
type contact struct{ lastAnswer, since time.Time }

const delayPeriod = 5 * time.Minute // at least, and for less than twice as long

// observeAnswer notes how late an answer is. A voter that starts, or whose cable is plugged in again, first answers what has
// waited for it. That was no delay.
func (l *delayTracker) observeAnswer(voter string, sent time.Time, t Timing, now time.Time) {
	c := l.voters[voter]
	if now.Sub(c.lastAnswer) > t.Patient {
		c.since = now
	}
	c.lastAnswer = now
	l.voters[voter] = c
	//safeguard:late-since-cut
	if sent.After(c.since) {
		l.observe(now.Sub(sent), t, now)
	}
}

func (l *delayTracker) observe(delay time.Duration, t Timing, now time.Time) {
	switch age := now.Sub(l.periodStart); {
	case age >= 2*delayPeriod:
		l.worst, l.periodStart = [2]time.Duration{}, now
	case age >= delayPeriod:
		l.worst, l.periodStart = [2]time.Duration{0, l.worst[0]}, now
	}
	if delay <= t.Patient { // otherwise this node was partitioned
		l.worst[0] = max(l.worst[0], delay)
	}
}

// bound is a lease that would have survived twice the worst delay.
func (l *delayTracker) bound(t Timing) time.Duration {
	return max(t.Lease, min(t.Layer.earlyMargin()+t.Heartbeat+2*max(l.worst[0], l.worst[1]), t.Patient/2))
}
