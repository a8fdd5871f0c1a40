package lease

import "time"

// deaf detects that the leader's decisions do not arrive at this node although its lease is extended: its disk hangs.
// Then no service that fails here could be moved. So a node that is deaf, and where a group is not served, gives its
// lease up for a while, and the leader replaces it like a silent one (L1).
type deaf struct {
	missing uint64    // Raft index that a voter has applied, and this node has not; 0: none
	misses  time.Time // since when
	vain    time.Time // since when a group of this node is not served; zero: all are
	silent  time.Time // no heartbeat is sent until then
}

const (
	// deafAfter is how long a decision may take to arrive, in addition to a tolerated pause.
	deafAfter = 2 * time.Second
	// vainAfter is how long a deaf node tries to restart a service.
	vainAfter = 5 * time.Second
	// replaced is how long the leader may take once the lease has expired.
	replaced = 2 * time.Second
)

// answered notes the answer of a voter. applied is the newest Raft index that this node has applied.
func (d *deaf) answered(a Answer, applied uint64, now time.Time) {
	if a.Cleared > applied && d.missing == 0 {
		d.missing, d.misses = a.Cleared, now
	}
}

// applied notes the newest Raft index that this node has applied. True: that ends its silence. It hears the leader
// again, and may serve again long before its lease has expired.
func (d *deaf) applied(index uint64, now time.Time) bool {
	if index < d.missing {
		return false
	}
	d.missing = 0
	//safeguard:silent-although-it-hears
	if !d.silent.After(now) {
		return false
	}
	if d.silent = now; d.vain.After(now) {
		d.vain = now
	}
	return true
}

// serves notes whether this node serves every group that it owns.
func (d *deaf) serves(all bool, now time.Time) {
	switch {
	case all:
		d.vain = time.Time{}
	case d.vain.IsZero():
		d.vain = now
	}
}

// yields returns until when this node sends no heartbeat, so that its lease expires. If
// nobody has replaced it by then, it tries again itself.
func (d *deaf) yields(t Timing, now time.Time) time.Time {
	is := d.missing > 0 && now.Sub(d.misses) >= deafAfter+t.FailureDelay()
	//safeguard:deaf-in-vain
	if is && !d.vain.IsZero() && now.Sub(d.vain) >= vainAfter {
		d.silent = now.Add(t.Longest + drift(t.Longest) + replaced)
		d.vain = d.silent
	}
	return d.silent
}
