package cluster

import (
	"time"

	"hacluster/internal/backoff"
)

const (
	// standbySettleDelay is how long standby events are suppressed for both nodes of a move, and for a node
	// that was lost or is back. The event about the move or the node already explains a service that is down
	// there.
	standbySettleDelay = 10 * time.Second
	// These constants rate-limit the events about a flapping standby. After one failure and recovery, the
	// delay doubles with each event within standbyFlapPeriod.
	initialStandbyEventDelay = time.Minute
	MaxStandbyEventDelay     = 30 * time.Minute
	standbyFlapPeriod        = 6 * time.Hour
)

// StandbyKey identifies the standby of a group on a node. An empty Group stands for all standbys on the node.
type StandbyKey struct{ Group, Node string }

// StandbyHistory is the last recorded condition of a standby. A standby without events counts as ready.
type StandbyHistory struct {
	Failed  bool
	Blocked bool      // A failed service may still be running on the standby.
	Since   time.Time // when the standby failed
	Next    time.Time // the earliest time for the next event
	events  int       // number of events within standbyFlapPeriod
}

// Covers reports whether the history already says this about the standby. Being blocked is worse than any other
// failure, so an earlier failure does not cover it.
func (h StandbyHistory) Covers(failed, blocked bool) bool {
	return h.Failed == failed && (h.Blocked || !blocked)
}

// StandbyHistories scans the history and returns what it records about each standby. now is wall-clock time.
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
			history.Next = e.Time
			if history.events > 1 {
				rateLimit := backoff.Policy{Initial: initialStandbyEventDelay, Max: MaxStandbyEventDelay}
				history.Next = e.Time.Add(rateLimit.Delay(history.events - 2))
			}
			histories[key] = history
		}
	}
	return histories
}
