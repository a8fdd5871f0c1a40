package cluster

import "time"

// A node that is lost repeatedly would cause a failover each time. It is therefore quarantined: for a while it is the
// last choice for every group.
const (
	// maxLosses is how many unexpected losses within lossPeriod are tolerated. The next one starts the quarantine.
	maxLosses  = 2
	lossPeriod = time.Hour
	// Losses within lossMergeInterval count as one, as when a cable is being plugged in or a switch is starting.
	lossMergeInterval = 30 * time.Second
	// quarantineDuration is counted from the latest loss.
	quarantineDuration = 2 * time.Hour
)

// WithLoss records an unexpected loss of the node at the wall-clock time now, and quarantines the node if necessary.
func (n NodeState) WithLoss(now time.Time) NodeState {
	var recent []time.Time
	for _, loss := range n.Losses {
		if age := now.Sub(loss); 0 <= age && age < lossPeriod { // A time in the future came from a wrong clock.
			recent = append(recent, loss)
		}
	}
	if len(recent) > 0 && now.Sub(recent[len(recent)-1]) < lossMergeInterval {
		n.Losses = recent
		return n
	}
	n.Losses = appendBounded(recent, now, maxLosses+1)
	if len(n.Losses) > maxLosses {
		n.QuarantinedUntil = now.Add(quarantineDuration)
	}
	return n
}

// IsQuarantined reports whether the node is in quarantine at the wall-clock time now. A quarantine that would last
// longer than is possible came from a wrong clock, and is ignored.
func (n NodeState) IsQuarantined(now time.Time) bool {
	remaining := n.QuarantinedUntil.Sub(now)
	return 0 < remaining && remaining <= quarantineDuration
}
