package controller

import (
	"context"
	"time"
)

// contactInterval is the time between two calls to a silent node, and bounds each.
const contactInterval = time.Second

// greeter calls the nodes that send no heartbeats: a node that cannot call this one needs a connection to send them.
type greeter struct {
	c    *Controller
	last map[string]time.Time // node -> when this leader called it
}

// greet calls the silent nodes.
func (g *greeter) greet() {
	now := g.c.cfg.Clock()
	for node := range g.c.raft.State().Nodes { // order-free: each once
		silent, _, leads := g.c.HeartbeatAge(node)
		if node == g.c.cfg.Name || !leads || silent <= g.c.cfg.Timing.Current().Suspect || now.Sub(g.last[node]) < contactInterval {
			continue
		}
		g.last[node] = now
		g.c.background.Go(func() {
			ctx, cancel := context.WithTimeout(g.c.cfg.Ctx, contactInterval)
			defer cancel()
			g.c.cfg.Network.EnsureConnected(ctx, node)
		})
	}
}
