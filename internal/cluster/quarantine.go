// This file remembers the sudden losses of a node. A node that is lost again and again would take its groups
// with it each time, so it is the last choice for a while. It is pure, as package placement is.

package cluster

import "time"

const (
	flapsPeriod  = time.Hour
	flapsOnce    = 30 * time.Second // losses in such a time are one: a plug that is put in, a switch that starts
	flapsAllowed = 2                // sudden losses within flapsPeriod; the next one begins the quarantine
	lasts        = 2 * time.Hour    // from the newest loss
)

// Flapping is what is remembered of the sudden losses of a node.
type Flapping struct {
	Losses []time.Time `json:"losses,omitempty"` // the newest, by the wall clock of the leader
	// until then it is the last choice for every group; zero: it is not
	QuarantinedUntil time.Time `json:"quarantine,omitzero"`
}

// WithLoss notes a sudden loss.
func (f Flapping) WithLoss(at time.Time) Flapping {
	var kept []time.Time
	for _, l := range f.Losses {
		if age := at.Sub(l); 0 <= age && age < flapsPeriod { // a time in the future is from a clock that was wrong
			kept = append(kept, l)
		}
	}
	if n := len(kept); n > 0 && at.Sub(kept[n-1]) < flapsOnce {
		f.Losses = kept
		return f
	}
	f.Losses = append(kept, at)
	if len(f.Losses) > flapsAllowed {
		f.Losses = f.Losses[len(f.Losses)-flapsAllowed-1:]
		f.QuarantinedUntil = at.Add(lasts)
	}
	return f
}

// IsQuarantined reports whether the node is in quarantine at a wall-clock time.
func (f Flapping) IsQuarantined(now time.Time) bool {
	left := f.QuarantinedUntil.Sub(now)
	return 0 < left && left <= lasts
}
