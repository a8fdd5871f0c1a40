package sim

import (
	"slices"
	"time"
)

// network holds the links between nodes, with losses and delays.
type network struct {
	cut [][]bool // [from][to]
	// relaying lets a third node forward messages between two nodes whose link is cut. Runs without it cover
	// the time before a relayed connection is established.
	relaying bool
	loss     float64
	maxDelay time.Duration   // upper bound of a random delay for every message
	lag      []time.Duration // by receiver: a fixed delay for every message

	// Only heartbeats and their responses are duplicated and reordered.
	duplicateRate, reorderRate float64
	maxReorderDelay            time.Duration
}

// isPartitioned reports whether no message gets from one node to the other, either directly or through a
// relay.
func (w *World) isPartitioned(from, to *machine) bool {
	if !w.net.cut[from.index][to.index] {
		return false
	}
	connected := func(a, b *machine) bool { return !w.net.cut[a.index][b.index] && !w.net.cut[b.index][a.index] }
	return !w.net.relaying || !slices.ContainsFunc(w.nodes, func(via *machine) bool {
		return via != from && via != to && via.agent != nil && via.agent.isRunning() && connected(from, via) && connected(via, to)
	})
}

// send runs fn on the receiver's current agent after a network delay. The message is lost if the nodes are
// partitioned when it is sent or when it arrives.
func (w *World) send(from, to *machine, fn func(p *agentProcess)) {
	w.carry(from, to, 0, fn)
}

func (w *World) carry(from, to *machine, extra time.Duration, fn func(p *agentProcess)) {
	p := to.agent
	if from == to {
		if p != nil {
			w.after(extra+w.upTo(50*time.Microsecond), &p.actor, func() { fn(p) })
		}
		return
	}
	if p == nil || w.isPartitioned(from, to) || w.chance(w.net.loss) {
		return
	}
	delay := extra + 100*time.Microsecond + w.upTo(400*time.Microsecond) + w.net.lag[to.index]
	if w.net.maxDelay > 0 {
		delay += w.upTo(w.net.maxDelay)
	}
	w.after(delay, &p.actor, func() {
		if !w.isPartitioned(from, to) && to.up {
			fn(p)
		}
	})
}
