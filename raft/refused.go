package raft

import (
	"time"

	hraft "github.com/hashicorp/raft"

	"hacluster/internal/clock"
)

// lonely is how long a node hears no leader before it finds out whether it was removed. An election has ended by then.
const lonely = 2 * time.Second

// inquire finds out whether the others refuse this node, for RefusedBy. A candidate learns it when it asks for votes.
// But a witness is never a candidate, and neither is a node whose log has its own removal. So this dials the others.
func (g *group) inquire() {
	for clock.Sleep(g.ctx, lonely) {
		if g.Leader() != "" {
			g.trans.stream.refusedBy.Store("") // that node did not know this one yet
			continue
		}
		if time.Since(g.raft.LastContact()) < lonely {
			continue
		}
		servers, _ := g.Servers() // fails only when this node ends
		for _, s := range servers {
			if s.Name == g.cfg.Name {
				continue
			}
			if c, err := g.trans.stream.Dial(hraft.ServerAddress(s.Name), lonely); err == nil {
				c.Close()
			}
		}
	}
}
