package raft

import (
	"time"

	hraft "github.com/hashicorp/raft"

	"hacluster/internal/clock"
)

// removalCheckInterval is how long a node must be without a leader before it checks whether it was removed.
// It is longer than an election.
const removalCheckInterval = 2 * time.Second

// detectRemovalLoop dials the peers while there is no leader, which updates RefusedBy. A candidate dials
// anyway to request votes, but a witness does not, and neither does a node whose log contains its own
// removal.
func (g *group) detectRemovalLoop() {
	for clock.Sleep(g.ctx, removalCheckInterval) {
		if g.Leader() != "" {
			g.trans.stream.refusedBy.Store("") // The rejecting peer had stale state.
			continue
		}
		if time.Since(g.raft.LastContact()) < removalCheckInterval {
			continue
		}
		servers, _ := g.Servers() // This fails only during shutdown.
		for _, s := range servers {
			if s.Name == g.cfg.Name {
				continue
			}
			if c, err := g.trans.stream.Dial(hraft.ServerAddress(s.Name), removalCheckInterval); err == nil {
				c.Close()
			}
		}
	}
}
