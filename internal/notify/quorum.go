package notify

import "time"

// quorumAlert decides when a node reports that it has lost or regained quorum. Times come from the boot-time
// clock.
type quorumAlert struct {
	since  time.Time // When quorum was lost, or zero.
	raised bool      // The alert was sent, so a resolution must follow.
}

// update reports whether an alert or its resolution is due, and when to check again. An alert is due once
// quorum has been lost for delay.
func (a *quorumAlert) update(hasQuorum bool, now time.Time, delay time.Duration) (due bool, wait time.Duration) {
	switch {
	case hasQuorum && a.raised:
		return true, 0
	case hasQuorum:
		a.since = time.Time{}
		return false, delay
	case a.since.IsZero():
		a.since = now
	}
	wait = a.since.Add(delay).Sub(now)
	return !a.raised && wait <= 0, max(wait, time.Second)
}

// markSent records that the due message was sent.
func (a *quorumAlert) markSent(hasQuorum bool) {
	a.raised = !hasQuorum
	if hasQuorum {
		a.since = time.Time{}
	}
}
