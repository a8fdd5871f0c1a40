package lease

import "time"

// promiseLimit bounds the promises of a voter while the timing changes. The next process of the node clears nothing for as
// long as its disk says (rule 7), so no promise may be longer than that.
type promiseLimit struct {
	promised  time.Duration // the longest promise that is or may be made, or that may still be in force
	retimedAt time.Time     // of the newest change of the timing
}

// raise notes the timing, and what the disk has taken.
func (l *promiseLimit) raise(e Retimed, v *Voter) {
	l.promised = max(l.promised, e.Timing.Longest)
	//safeguard:promised-beyond-the-disk
	v.longest = max(v.longest, min(e.Recorded, l.promised)) // longer ones may have expired while the disk wrote
}

// lower ends promises that are longer than the timing allows, in two steps. Other nodes first get time to follow the
// timing. Then the voter makes no such promise any more, and forgets them when the last has expired.
func (l *promiseLimit) lower(longest time.Duration, v *Voter, now time.Time) {
	if l.promised <= longest {
		return
	}
	age, promise := now.Sub(l.retimedAt), l.promised+drift(l.promised)
	//safeguard:long-promises-for-ever
	if age >= promise {
		v.longest = min(v.longest, longest)
	}
	//safeguard:promises-cut-short
	if age >= 2*promise {
		l.promised = longest
	}
}
