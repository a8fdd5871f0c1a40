package cluster

import (
	"time"

	"hacluster/internal/backoff"
)

// The history tells when a hot standby fails, and when it is ready again: until then a failure of the owner is an
// outage. The newest event about a standby is the memory of this: a standby without one counts as ready.

const (
	// standbySettleDelay is how long the two nodes of a move, and a node that is back, have before their standbys are judged.
	// A service there may have failed, or ended with the machine, and the event of the move or the node says so already.
	standbySettleDelay = 10 * time.Second
	// These bound the events about a standby that fails again and again. After a failure and a return, the pause
	// before the next event doubles with each event within standbyFlapPeriod.
	initialStandbyEventDelay = time.Minute
	MaxStandbyEventDelay     = 30 * time.Minute
	standbyFlapPeriod        = 6 * time.Hour
)

// StandbyKey names a standby: a node, and a group that it does not own; no group: all of the node's standbys.
type StandbyKey struct{ Group, Node string }

// StandbyHistory is what the history says about a standby.
type StandbyHistory struct {
	Failed  bool
	Blocked bool      // with Failed: a service that should be stopped may still run on the standby
	Since   time.Time // of the failure
	Next    time.Time // no event before
	events  int       // within standbyFlapPeriod
}

// Covers reports whether the history already says this about the standby. Being blocked is worse than any other
// failure, so an earlier failure does not cover it.
func (h StandbyHistory) Covers(failed, blocked bool) bool {
	return h.Failed == failed && (h.Blocked || !blocked)
}

// StandbyHistories reads the history once.
func (s State) StandbyHistories(now time.Time) map[StandbyKey]StandbyHistory {
	histories := map[StandbyKey]StandbyHistory{}
	for _, e := range s.Events {
		switch {
		case e.ChangesOwner():
			fresh := StandbyHistory{Next: e.Time.Add(standbySettleDelay)}
			histories[StandbyKey{e.Group, e.From}], histories[StandbyKey{e.Group, e.To}] = fresh, fresh
		case e.Kind == string(CmdNodeSeen):
			histories[StandbyKey{Node: e.Node}] = StandbyHistory{Next: e.Time.Add(standbySettleDelay)}
		case e.Reason.Rule == RuleStandby:
			key := StandbyKey{e.Group, e.Node}
			history := histories[key]
			history.Failed = e.Reason.Cause != CauseReady
			history.Blocked = e.Reason.Cause == CauseStandbyBlocked
			if history.Failed {
				history.Since = e.Time
			}
			if age := now.Sub(e.Time); age < standbyFlapPeriod {
				history.events++
			}
			if history.Next = e.Time; history.events > 1 {
				history.Next = e.Time.Add(backoff.Policy{Initial: initialStandbyEventDelay, Max: MaxStandbyEventDelay}.Delay(history.events - 2))
			}
			histories[key] = history
		}
	}
	return histories
}
