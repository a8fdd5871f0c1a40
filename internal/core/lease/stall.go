package lease

import "time"

// stallDetector detects that this node has stopped applying the Raft log, typically because its disk hangs,
// while the voters keep renewing its lease. Such a node cannot release a group whose service fails. If one of
// its groups is unavailable, it therefore lets its lease expire, so that the leader takes the group over
// (L1).
type stallDetector struct {
	missingIndex     uint64    // a Raft index that a voter has applied and this node has not, or 0
	missingSince     time.Time // when missingIndex was first seen
	unavailableSince time.Time // since when an owned group has been unavailable, or zero
	yieldUntil       time.Time // no heartbeats are sent before this time
}

const (
	// stallTimeout is how long a log entry may take to arrive, in addition to a tolerated pause.
	stallTimeout = 2 * time.Second
	// recoveryTimeout is how long a stalled node tries to restart a service before it yields.
	recoveryTimeout = 5 * time.Second
	// takeoverTimeout is how long the leader gets for the takeover once the lease has expired.
	takeoverTimeout = 2 * time.Second
)

// observeAnswer checks whether a voter is ahead of applied, the latest Raft index that this node has applied.
func (d *stallDetector) observeAnswer(a Answer, applied uint64, now time.Time) {
	if a.Cleared > applied && d.missingIndex == 0 {
		d.missingIndex, d.missingSince = a.Cleared, now
	}
}

// observeApplied records the latest Raft index that this node has applied. It returns true if the node was
// yielding and has now caught up. Heartbeats should then resume, because the lease may not have expired yet.
func (d *stallDetector) observeApplied(index uint64, now time.Time) bool {
	if index < d.missingIndex {
		return false
	}
	d.missingIndex = 0
	//safeguard:silent-although-it-hears
	if !d.yieldUntil.After(now) {
		return false
	}
	d.yieldUntil = now
	if d.unavailableSince.After(now) {
		d.unavailableSince = now
	}
	return true
}

// setAvailable records whether all groups that this node owns are available.
func (d *stallDetector) setAvailable(available bool, now time.Time) {
	switch {
	case available:
		d.unavailableSince = time.Time{}
	case d.unavailableSince.IsZero():
		d.unavailableSince = now
	}
}

// maybeYield starts yielding if necessary, and returns the time before which no heartbeat may be sent. If no
// takeover has happened by then, the node gets its lease back and tries to recover again.
func (d *stallDetector) maybeYield(t Timing, now time.Time) time.Time {
	stalled := d.missingIndex > 0 && now.Sub(d.missingSince) >= stallTimeout+t.FailureDelay()
	recoveryFailed := !d.unavailableSince.IsZero() && now.Sub(d.unavailableSince) >= recoveryTimeout
	//safeguard:deaf-in-vain
	if stalled && recoveryFailed {
		d.yieldUntil = now.Add(t.Longest + drift(t.Longest) + takeoverTimeout)
		d.unavailableSince = d.yieldUntil
	}
	return d.yieldUntil
}
