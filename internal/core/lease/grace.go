package lease

import "time"

// quorumGrace detects when this node regains contact with a quorum of the voters. Switch ports do not all return
// together, so an owner that is still unreachable then gets one more lease period before the leader replaces it.
//
// Contact is measured by heartbeats and not by Raft leadership. When an owner that is also the leader dies, the other
// voters still exchange heartbeats, so the election starts no grace period.
type quorumGrace struct {
	lastSeen  map[string]time.Time // latest heartbeat of each node
	hadQuorum bool                 // whether there was contact with a quorum at the latest update
	until     time.Time            // end of the latest grace period
}

// updateGrace records a heartbeat from a node. It is called with this node's own name when the state changes.
func (m *Machine) updateGrace(from string, now time.Time) {
	g := &m.grace
	uninterrupted := g.hadQuorum && m.seesQuorum(now)
	g.lastSeen[from] = now
	g.hadQuorum = m.seesQuorum(now)
	if uninterrupted || !g.hadQuorum {
		return
	}
	// A running grace period is not extended. Otherwise a lossy network could postpone a takeover indefinitely.
	if !now.Before(g.until) {
		g.until = now.Add(m.timing.Lease)
	}
}

// seesQuorum reports whether a majority of the voters, including this node, has sent a heartbeat recently.
func (m *Machine) seesQuorum(now time.Time) bool {
	voters, seen := m.holder.state.Voters.Names, 0
	for _, name := range voters {
		maxAge := m.timing.Suspect
		if IsWitnessStore(name) {
			maxAge = 2 * m.timing.WitnessPoll()
		}
		if name == m.name || now.Sub(m.grace.lastSeen[name]) <= maxAge {
			seen++
		}
	}
	return seen > len(voters)/2
}

// GraceUntil returns the end of the grace period that began when this node last regained quorum. As the leader, the
// node takes no group from an unreachable owner before that time, which may be in the past.
func (m *Machine) GraceUntil() time.Time { return m.grace.until }
