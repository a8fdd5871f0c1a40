package notify

import "time"

// lone decides when a node tells that it knows no leader, and that it knows one again. Instants are of the node's
// boot-time clock.
type lone struct {
	since time.Time // since when it knows no leader; zero: it knows one
	open  bool      // its beginning was told, so its end is to be told
}

// look returns whether something is due to be told, and how long to wait until it may be.
func (l *lone) look(led bool, now time.Time, after time.Duration) (due bool, wait time.Duration) {
	switch {
	case led && l.open:
		return true, 0
	case led:
		l.since = time.Time{}
		return false, after
	case l.since.IsZero():
		l.since = now
	}
	wait = l.since.Add(after).Sub(now)
	return !l.open && wait <= 0, max(wait, time.Second)
}

// done notes that it was told.
func (l *lone) done(led bool) {
	l.open = !led
	if led {
		l.since = time.Time{}
	}
}
