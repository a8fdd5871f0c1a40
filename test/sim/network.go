package sim

import (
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
	if !w.net.relaying {
		return true
	}
	for _, via := range w.nodes {
		if via == from || via == to || !via.isAgentRunning() {
			continue
		}
		if w.hasLink(from, via) && w.hasLink(via, to) {
			return false
		}
	}
	return true
}

// hasLink reports whether the direct link between two nodes works in both directions.
func (w *World) hasLink(a, b *machine) bool {
	return !w.net.cut[a.index][b.index] && !w.net.cut[b.index][a.index]
}

// send runs fn on the receiver's current agent after a network delay. The message is lost if the nodes are
// partitioned when it is sent or when it arrives.
func (w *World) send(from, to *machine, fn func(p *agentProcess)) {
	p := to.agent
	if from == to {
		if p != nil {
			w.after(w.upTo(50*time.Microsecond), &p.actor, func() { fn(p) })
		}
		return
	}
	if p == nil || w.isPartitioned(from, to) || w.chance(w.net.loss) {
		return
	}
	delay := 100*time.Microsecond + w.upTo(400*time.Microsecond) + w.net.lag[to.index]
	if w.net.maxDelay > 0 {
		delay += w.upTo(w.net.maxDelay)
	}
	w.after(delay, &p.actor, func() {
		if !w.isPartitioned(from, to) && to.up {
			fn(p)
		}
	})
}
