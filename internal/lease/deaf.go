package lease

import "time"

// stallDetector detects that the leader's decisions do not arrive at this node although its lease is extended: its disk hangs.
// Then no service that fails here could be moved. So a node that is deaf, and where a group is not served, gives its
// lease up for a while, and the leader replaces it like a silent one (L1).
type stallDetector struct {
	missingIndex     uint64    // Raft index that a voter has applied, and this node has not; 0: none
	missingSince     time.Time // since when
	unavailableSince time.Time // since when a group of this node is not served; zero: all are
	yieldUntil       time.Time // no heartbeat is sent until then
}

const (
	// stallTimeout is how long a decision may take to arrive, in addition to a tolerated pause.
	stallTimeout = 2 * time.Second
	// recoveryTimeout is how long a deaf node tries to restart a service.
	recoveryTimeout = 5 * time.Second
	// takeoverTimeout is how long the leader may take once the lease has expired.
	takeoverTimeout = 2 * time.Second
)

// observeAnswer notes the answer of a voter. applied is the newest Raft index that this node has applied.
func (d *stallDetector) observeAnswer(a Answer, applied uint64, now time.Time) {
	if a.Cleared > applied && d.missingIndex == 0 {
		d.missingIndex, d.missingSince = a.Cleared, now
	}
}

// observeApplied notes the newest Raft index that this node has applied. True: that ends its silence. It hears the leader
// again, and may serve again long before its lease has expired.
func (d *stallDetector) observeApplied(index uint64, now time.Time) bool {
	if index < d.missingIndex {
		return false
	}
	d.missingIndex = 0
	//safeguard:silent-although-it-hears
	if !d.yieldUntil.After(now) {
		return false
	}
	if d.yieldUntil = now; d.unavailableSince.After(now) {
		d.unavailableSince = now
	}
	return true
}

// setAvailable notes whether this node serves every group that it owns.
func (d *stallDetector) setAvailable(available bool, now time.Time) {
	switch {
	case available:
		d.unavailableSince = time.Time{}
	case d.unavailableSince.IsZero():
		d.unavailableSince = now
	}
}

// maybeYield returns until when this node sends no heartbeat, so that its lease expires. If
// nobody has replaced it by then, it tries again itself.
func (d *stallDetector) maybeYield(t Timing, now time.Time) time.Time {
	is := d.missingIndex > 0 && now.Sub(d.missingSince) >= stallTimeout+t.FailureDelay()
	//safeguard:deaf-in-vain
	if is && !d.unavailableSince.IsZero() && now.Sub(d.unavailableSince) >= recoveryTimeout {
		d.yieldUntil = now.Add(t.Longest + drift(t.Longest) + takeoverTimeout)
		d.unavailableSince = d.yieldUntil
	}
	return d.yieldUntil
}
