package notify

import "time"

// quorumAlert decides when a node tells that it knows no leader, and that it knows one again. Instants are of the node's
// boot-time clock.
type quorumAlert struct {
	since  time.Time // since when it knows no leader; zero: it knows one
	raised bool      // its beginning was told, so its end is to be told
}

// update returns whether something is due to be told, and how long to wait until it may be.
func (l *quorumAlert) update(hasQuorum bool, now time.Time, delay time.Duration) (due bool, wait time.Duration) {
	switch {
	case hasQuorum && l.raised:
		return true, 0
	case hasQuorum:
		l.since = time.Time{}
		return false, delay
	case l.since.IsZero():
		l.since = now
	}
	wait = l.since.Add(delay).Sub(now)
	return !l.raised && wait <= 0, max(wait, time.Second)
}

// markSent notes that it was told.
func (l *quorumAlert) markSent(hasQuorum bool) {
	l.raised = !hasQuorum
	if hasQuorum {
		l.since = time.Time{}
	}
}
