package sim

import (
	"slices"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/lease"
)

// lease.Machine makes all decisions about leases. The code below provides its messages and timers, as package
// heartbeat does in production.

// heartbeat is a heartbeat message together with the sender's report.
type beat struct {
	lease.Heartbeat
	boot    int
	rev     int
	report  *cluster.Report
	expired []string
	exiting bool
}

// receivedHeartbeat is the latest heartbeat that an agent has received from one node.
type heard struct {
	*beat // nil if none has arrived
	at    time.Time
	since time.Time // start of the current series of heartbeats without a gap
}

// updateCaughtUp sets p.caughtUp once the agent has applied the whole log on its disk and the boot guard
// allows a lease. It returns p.caughtUp.
func (p *proc) caughtUp() bool {
	if !p.ready {
		log := p.m.disk.log
		last := len(log)
		for last > 0 && log[last-1].cmd == nil && log[last-1].voters == nil { // Barriers never reach the state machine.
			last--
		}
		if p.ready = p.raft.applied >= uint64(last) && !p.held(); p.ready {
			p.readied = p.w.now
		}
	}
	return p.ready
}

func (p *proc) stateChanged() {
	p.told = p.caughtUp()
	p.step(lease.Applied{State: p.state.Lease(p.m.name, p.told)})
}

// stepLease passes an event to the lease machine and carries out the effects.
func (p *proc) step(e lease.Event) lease.Effects {
	if !p.told && p.caughtUp() { // A new leader may have truncated the uncommitted end of the log.
		p.stateChanged()
		p.kickAct()
	}
	out := p.lease.Step(e, p.m.clock())
	p.m.promised = min(p.m.promised, p.lease.LongestPromise()) // Worst case: the file is lowered immediately.
	if out.Heartbeat != nil && !p.abandoned {
		p.beat(*out.Heartbeat)
	}
	if out.ExpiredChanged {
		p.lead.kick()
	}
	if out.Revoked {
		p.revoked()
	}
	if out.LeaseChanged {
		p.leaseChanged()
	}
	if out.Wake.Equal(p.wakes) {
		return out
	}
	p.wakes = out.Wake
	p.wakeN++
	n := p.wakeN
	p.w.timer(max(10*time.Microsecond, p.m.span(out.Wake.Sub(p.m.clock()))), &p.actor, func() {
		if p.wakeN == n {
			p.wakes = time.Time{}
			p.noticed()
			p.step(lease.Tick{})
		}
	})
	return out
}

// sendHeartbeat sends a heartbeat to all voters.
func (p *proc) beat(h lease.Heartbeat) {
	b := &beat{Heartbeat: h, boot: p.boot, rev: p.rev, report: p.report, expired: p.lease.Expired(),
		exiting: p.needs.Exiting}
	p.hear(p.m, b)
	arrives := func(q *proc) {
		q.hear(p.m, b)
		out := q.step(lease.Received{From: p.m.name, Heartbeat: b.Heartbeat})
		if out.Refusal != nil {
			refused := lease.Refused{Refusal: *out.Refusal, Witness: q.m.witness}
			p.w.carryBeat(q.m, p.m, func(r *proc) {
				r.noticed()
				r.step(refused)
			})
		}
		a := out.Answer
		if a == nil {
			return
		}
		p.w.carryBeat(q.m, p.m, func(r *proc) {
			r.noticed()
			r.step(lease.Answered{From: q.m.name, Answer: *a, Witness: q.m.witness})
		})
	}
	for _, m := range p.w.nodes {
		if m != p.m && p.m.countsVoteOf(m.name) {
			p.w.carryBeat(p.m, m, arrives)
		}
	}
}

// recordHeartbeat stores a heartbeat unless a later one from the same node has already arrived.
func (q *proc) hear(from *machine, b *beat) {
	old := &q.heard[from.i]
	if old.beat != nil && (b.boot < old.boot || b.boot == old.boot && b.Number <= old.Number) {
		return
	}
	fresh := old.beat == nil || b.boot != old.boot
	news := fresh || b.rev != old.rev || !slices.Equal(b.expired, old.expired)
	now := q.m.clock()
	if fresh || now.Sub(old.at) > q.timing.Suspect {
		old.since = now
	}
	old.beat, old.at = b, now
	if fresh && q.raft.role == leading {
		q.replicate() // A new process needs the commit index immediately.
	}
	if news {
		q.lead.kick()
	}
}

// onLeaseRevoked expires the saved and the inherited lease as well.
func (p *proc) revoked() {
	p.w.log("%s: its lease is revoked", p.m.name)
	if now := p.m.clock(); p.inherited.After(now) {
		p.inherited = now
	}
	if now := p.m.clock(); p.m.leaseFile.After(now) {
		p.m.leaseFile = now
	}
	p.kickAct()
}

// onLeaseChanged reacts to a new lease expiry or to a cleared takeover.
func (p *proc) leaseChanged() {
	if until := p.lease.Until(); !until.IsZero() {
		p.m.leaseFile = until
	}
	p.dirty = p.dirty || p.behind || !p.inherited.IsZero()
	if p.unsettled() {
		p.dirty = true
		p.lead.kick()
	}
	if p.unreported {
		p.w.log("%s: its agent ends with its last lease unreported", p.m.name)
		p.m.endBoth()
		p.w.timer(p.w.long(), p.m.init, p.m.startParent)
		return
	}
	switch {
	case p.acting:
	case p.w.faults.starved > 0:
		p.acting = true
		p.w.after(p.w.faults.jitter(p.w), &p.actor, p.turn)
	default:
		p.turn()
	}
}

// hasPendingTakeover reports whether a group was taken over and its previous owners may still be active.
func (p *proc) unsettled() bool {
	for _, gs := range p.state.Groups { // The iteration order does not matter.
		if gs.TakeoverIndex > 0 {
			return true
		}
	}
	return false
}

// detectSuspend drops the lease and removes the VIPs if the machine was suspended since the last call. The
// kernel's timeouts would otherwise expire late by the length of the suspend.
func (p *proc) noticed() {
	m := p.m
	if p.slept == m.slept {
		return
	}
	p.slept = m.slept
	p.w.log("%s was suspended; its lease has expired", m.name)
	m.leaseFile = m.clock()
	for i := range m.things {
		if p.w.keys[i].address && m.things[i].on {
			m.unleased(i)
			p.removed(i, &p.runners[i], "the machine was suspended")
		}
	}
	p.step(lease.Suspended{})
	p.kickAct()
}

// sendLeaseMessage runs fn on whichever agent is running when the message arrives. The message may be lost,
// delayed or duplicated.
func (w *World) carryBeat(from, to *machine, fn func(p *proc)) {
	n := 1
	if w.chance(w.net.twice) {
		n = 2
	}
	for range n {
		if w.apart(from, to) || w.chance(w.net.loss) {
			continue
		}
		delay := 100*time.Microsecond + w.upTo(400*time.Microsecond) + w.net.lag[to.i] + w.upTo(w.net.slow)
		if w.chance(w.net.late) {
			delay += w.upTo(w.net.lateness)
		}
		w.after(delay, nil, func() {
			p := to.proc
			if w.apart(from, to) || !to.up || p == nil {
				return
			}
			if p.runs() {
				fn(p)
				return
			}
			w.after(0, &p.actor, func() { fn(p) }) // The message waits in the socket buffer.
		})
	}
}

var leaseFaults = []fault{
	{"cut off from some", func(w *World) bool { // The other nodes still reach each other.
		m, way := w.node(), w.rng.IntN(3)
		some := 0
		for _, o := range w.nodes {
			if o == m || w.rng.IntN(2) == 0 {
				continue
			}
			some++
			set := func(v bool) {
				if way != 1 {
					w.net.cut[m.i][o.i] = v
				}
				if way != 2 {
					w.net.cut[o.i][m.i] = v
				}
			}
			set(true)
			w.log("cut between %s and %s (%d)", m.name, o.name, way)
			w.after(w.long(), nil, func() { set(false) })
		}
		return some > 0
	}},
}
