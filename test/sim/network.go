package sim

import (
	"slices"
	"time"
)

// network holds the links between nodes, with losses and delays.
type network struct {
	cut [][]bool // [from][to]
	// a third node carries what two do not exchange directly; without it the cluster looks as it does before a new
	// connection by way of that node is there
	carried bool
	loss    float64
	slow    time.Duration   // added at random to every message
	lag     []time.Duration // added to every message to that node

	// For heartbeats and their answers only: some arrive twice, some late and out of order.
	twice, late float64
	lateness    time.Duration
}

// apart reports whether nothing gets from one node to another.
func (w *World) apart(from, to *machine) bool {
	if !w.net.cut[from.i][to.i] {
		return false
	}
	meet := func(a, b *machine) bool { return !w.net.cut[a.i][b.i] && !w.net.cut[b.i][a.i] }
	return !w.net.carried || !slices.ContainsFunc(w.nodes, func(via *machine) bool {
		return via != from && via != to && via.proc != nil && via.proc.runs() && meet(from, via) && meet(via, to)
	})
}

// send delivers fn at another node's agent, if the link is up at both ends of the way.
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
