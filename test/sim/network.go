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
	carried bool
	loss    float64
	slow    time.Duration   // upper bound of a random delay for every message
	lag     []time.Duration // by receiver: a fixed delay for every message

	// Only heartbeats and their responses are duplicated and reordered.
	twice, late float64
	lateness    time.Duration
}

// isPartitioned reports whether no message gets from one node to the other, either directly or through a
// relay.
func (w *World) apart(from, to *machine) bool {
	if !w.net.cut[from.i][to.i] {
		return false
	}
	meet := func(a, b *machine) bool { return !w.net.cut[a.i][b.i] && !w.net.cut[b.i][a.i] }
	return !w.net.carried || !slices.ContainsFunc(w.nodes, func(via *machine) bool {
		return via != from && via != to && via.proc != nil && via.proc.runs() && meet(from, via) && meet(via, to)
	})
}

// send runs fn on the receiver's current agent after a network delay. The message is lost if the nodes are
// partitioned when it is sent or when it arrives.
func (w *World) send(from, to *machine, fn func(p *proc)) {
	w.carry(from, to, 0, fn)
}

func (w *World) carry(from, to *machine, extra time.Duration, fn func(p *proc)) {
	p := to.proc
	if from == to {
		if p != nil {
			w.after(extra+w.upTo(50*time.Microsecond), &p.actor, func() { fn(p) })
		}
		return
	}
	if p == nil || w.apart(from, to) || w.chance(w.net.loss) {
		return
	}
	delay := extra + 100*time.Microsecond + w.upTo(400*time.Microsecond) + w.net.lag[to.i]
	if w.net.slow > 0 {
		delay += w.upTo(w.net.slow)
	}
	w.after(delay, &p.actor, func() {
		if !w.apart(from, to) && to.up {
			fn(p)
		}
	})
}
