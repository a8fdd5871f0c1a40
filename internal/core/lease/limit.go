package lease

import "time"

// promiseLimit limits a voter's promises while the timing changes. After a restart, the voter waits for the
// longest promise that is recorded on disk before it clears anything (DESIGN.md, rule 7). No promise may
// exceed that value.
type promiseLimit struct {
	promised  time.Duration // the longest promise that may be made or may still be valid
	retimedAt time.Time     // when the timing last changed
}

// raise allows the longer promises of a new timing, as far as they have been recorded on disk.
func (l *promiseLimit) raise(e TimingChanged, v *Voter) {
	l.promised = max(l.promised, e.Timing.Longest)
	//safeguard:promised-beyond-the-disk
	v.longest = max(v.longest, min(e.Recorded, l.promised)) // l.promised may have dropped during the write.
}

// lower reduces the limit to longest in two steps, each of which lasts as long as the old limit. In the
// first, the other nodes have time to adopt the new timing. In the second, the voter makes no more long
// promises and the existing ones expire.
func (l *promiseLimit) lower(longest time.Duration, v *Voter, now time.Time) {
	if l.promised <= longest {
		return
	}
	age := now.Sub(l.retimedAt)
	promise := l.promised + drift(l.promised)
	//safeguard:long-promises-for-ever
	if age >= promise {
		v.longest = min(v.longest, longest)
	}
	//safeguard:promises-cut-short
	if age >= 2*promise {
		l.promised = longest
	}
}
