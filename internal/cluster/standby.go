package cluster

import (
	"time"

	"hacluster/internal/backoff"
)

// The history tells when a hot standby fails, and when it is ready again: until then a failure of the owner is an
// outage. The newest event about a standby is the memory of this: a standby without one counts as ready.

const (
	// settleAfter is how long the two nodes of a move, and a node that is back, have before their standbys are judged.
	// A service there may have failed, or ended with the machine, and the event of the move or the node says so already.
	settleAfter = 10 * time.Second
	// These bound the events about a standby that fails again and again. After a failure and a return, the pause
	// before the next event doubles with each event within flapPeriod.
	firstFlap            = time.Minute
	MaxStandbyEventDelay = 30 * time.Minute
	flapPeriod           = 6 * time.Hour
)

// StandbyKey names a standby: a node, and a group that it does not own; no group: all of the node's standbys.
type StandbyKey struct{ Group, Node string }

// StandbyHistory is what the history says about a standby.
type StandbyHistory struct {
	Failed  bool
	Blocked bool      // with Failed: a service that should be stopped may still run on the standby
	Since   time.Time // of the failure
	Next    time.Time // no event before
	events  int       // within flapPeriod
}

// Covers reports whether the history already says this about the standby. Being blocked is worse than any other
// failure, so an earlier failure does not cover it.
func (h StandbyHistory) Covers(failed, blocked bool) bool {
	return h.Failed == failed && (h.Blocked || !blocked)
}

// StandbyHistories reads the history once.
func (s State) StandbyHistories(now time.Time) map[StandbyKey]StandbyHistory {
	told := map[StandbyKey]StandbyHistory{}
	for _, e := range s.Events {
		switch {
		case e.ChangesOwner():
			fresh := StandbyHistory{Next: e.Time.Add(settleAfter)}
			told[StandbyKey{e.Group, e.From}], told[StandbyKey{e.Group, e.To}] = fresh, fresh
		case e.Kind == string(CmdNodeSeen):
			told[StandbyKey{Node: e.Node}] = StandbyHistory{Next: e.Time.Add(settleAfter)}
		case e.Reason.Rule == RuleStandby:
			of := StandbyKey{e.Group, e.Node}
			t := told[of]
			t.Failed = e.Reason.Cause != CauseReady
			t.Blocked = e.Reason.Cause == CauseStandbyBlocked
			if t.Failed {
				t.Since = e.Time
			}
			if age := now.Sub(e.Time); age < flapPeriod {
				t.events++
			}
			if t.Next = e.Time; t.events > 1 {
				t.Next = e.Time.Add(backoff.Policy{Initial: firstFlap, Max: MaxStandbyEventDelay}.Delay(t.events - 2))
			}
			told[of] = t
		}
	}
	return told
}
