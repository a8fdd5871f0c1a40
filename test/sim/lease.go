package sim

import (
	"slices"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
)

// lease.Machine makes all decisions about leases. The code below provides its messages and timers, as package
// heartbeat does in production.

// heartbeat is a heartbeat message together with the sender's report.
type heartbeat struct {
	lease.Heartbeat
	incarnation int
	reportRev   int
	report      *cluster.Report
	expired     []string
	exiting     bool
	sentAt      time.Time
	promiseEnds map[string]time.Time
}

func (h *heartbeat) isNewerThan(other *heartbeat) bool {
	if h.incarnation != other.incarnation {
		return h.incarnation > other.incarnation
	}
	return h.Number > other.Number
}

// receivedHeartbeat is the latest heartbeat that an agent has received from one node.
type receivedHeartbeat struct {
	msg   *heartbeat // nil if none has arrived
	at    time.Time
	since time.Time // start of the current series of heartbeats without a gap

	witnessVoteSince time.Time // see scheduler.Heartbeat
}

// updateCaughtUp sets p.caughtUp once the agent has received a commit index and has applied the whole log on its
// disk. It returns p.caughtUp.
func (p *agentProcess) updateCaughtUp() bool {
	if !p.caughtUp {
		log := p.machine.disk.log
		last := len(log)
		for last > 0 && log[last-1].cmd == nil && log[last-1].voters == nil { // Barriers never reach the state machine.
			last--
		}
		p.caughtUp = p.raft.applied >= uint64(last) && p.raft.hasCommitIndex
		if p.caughtUp {
			p.caughtUpAt = p.world.now
		}
	}
	return p.caughtUp
}

func (p *agentProcess) passStateToLease() {
	p.leaseKnowsCaughtUp = p.updateCaughtUp()
	p.stepLease(lease.Applied{State: p.state.Lease(p.machine.name, p.leaseKnowsCaughtUp)})
}

// stepLease passes an event to the lease machine and carries out the effects.
func (p *agentProcess) stepLease(e lease.Event) lease.Effects {
	p.updateCaughtUp()
	if p.caughtUp && !p.leaseKnowsCaughtUp { // A new leader may have truncated the uncommitted end of the log.
		p.passStateToLease()
		p.wakeReconciler()
	}
	out := p.lease.Step(e, p.machine.clock())
	// Worst case: the file is lowered immediately.
	p.machine.savedPromise = min(p.machine.savedPromise, p.lease.LongestPromise())
	if out.Heartbeat != nil && !p.abandoned {
		p.recordWitnessLease(*out.Heartbeat)
		p.sendHeartbeat(*out.Heartbeat)
	}
	if out.ExpiredChanged {
		p.controller.wake()
	}
	if out.Revoked {
		p.onLeaseRevoked()
	}
	if out.LeaseChanged {
		p.onLeaseChanged()
	}
	p.setLeaseTimer(out.Wake)
	return out
}

// setLeaseTimer schedules the next tick of the lease machine, in place of the previous one.
func (p *agentProcess) setLeaseTimer(at time.Time) {
	if at.Equal(p.leaseTimerAt) {
		return
	}
	p.leaseTimerAt = at
	p.leaseTimerGen++
	n := p.leaseTimerGen
	p.world.afterAwake(p.machine.delayUntil(at), &p.actor, func() {
		if p.leaseTimerGen == n {
			p.leaseTimerAt = time.Time{}
			p.detectSuspend()
			p.stepLease(lease.Tick{})
		}
	})
}

// sendHeartbeat sends a heartbeat to all voters.
func (p *agentProcess) sendHeartbeat(h lease.Heartbeat) {
	msg := &heartbeat{Heartbeat: h, incarnation: p.incarnation, reportRev: p.reportRev, report: p.report,
		expired: p.lease.Expired(), sentAt: p.machine.clock(), promiseEnds: p.lease.PromiseEnds(),
		exiting: p.needs.Exiting}
	p.recordHeartbeat(p.machine, msg)
	arrives := func(peer *agentProcess) {
		peer.recordHeartbeat(p.machine, msg)
		out := peer.stepLease(lease.Received{From: p.machine.name, Heartbeat: msg.Heartbeat})
		if out.Refusal != nil {
			refused := lease.Refused{Refusal: *out.Refusal, Witness: peer.machine.witness}
			p.world.sendLeaseMessage(peer.machine, p.machine, func(r *agentProcess) {
				r.detectSuspend()
				r.stepLease(refused)
			})
		}
		a := out.Answer
		if a == nil {
			return
		}
		p.world.sendLeaseMessage(peer.machine, p.machine, func(r *agentProcess) {
			r.detectSuspend()
			r.stepLease(lease.Answered{From: peer.machine.name, Answer: *a, Witness: peer.machine.witness})
		})
	}
	for _, m := range p.world.nodes {
		if m != p.machine && p.machine.countsVoteOf(m.name) {
			p.world.sendLeaseMessage(p.machine, m, arrives)
		}
	}
}

// recordHeartbeat stores a heartbeat unless a later one from the same node has already arrived.
func (p *agentProcess) recordHeartbeat(from *machine, msg *heartbeat) {
	old := &p.heartbeats[from.index]
	if old.msg != nil && !msg.isNewerThan(old.msg) {
		return
	}
	isNewProcess := old.msg == nil || msg.incarnation != old.msg.incarnation
	changed := isNewProcess || msg.reportRev != old.msg.reportRev || !slices.Equal(msg.expired, old.msg.expired)
	now := p.machine.clock()
	if isNewProcess || now.Sub(old.at) > p.timing.Suspect {
		old.since = now
	}
	if isNewProcess || !old.msg.report.Witness.InUse {
		old.witnessVoteSince = now
	}
	old.msg = msg
	old.at = now
	if isNewProcess && p.raft.role == leading {
		p.replicate() // A new process needs the commit index immediately.
	}
	if changed {
		p.controller.wake()
	}
}

// onLeaseRevoked expires the saved and the inherited lease as well.
func (p *agentProcess) onLeaseRevoked() {
	p.world.log("%s: its lease is revoked", p.machine.name)
	if now := p.machine.clock(); p.inheritedLease.After(now) {
		p.inheritedLease = now
	}
	if now := p.machine.clock(); p.machine.leaseFile.After(now) {
		p.machine.leaseFile = now
	}
	p.wakeReconciler()
}

// onLeaseChanged reacts to a new lease expiry or to a cleared takeover.
func (p *agentProcess) onLeaseChanged() {
	if until := p.lease.Until(); !until.IsZero() {
		p.machine.leaseFile = until
	}
	p.dirty = p.dirty || p.stale || !p.inheritedLease.IsZero()
	if p.hasPendingTakeover() {
		p.dirty = true
		p.controller.wake()
	}
	if p.exitOnNextLease {
		p.world.log("%s: its agent exits with its last lease unreported", p.machine.name)
		p.machine.exitSupervisorAndAgent()
		p.world.afterAwake(p.world.drawFaultDuration(), p.machine.init, p.machine.startSupervisor)
		return
	}
	switch {
	case p.passScheduled:
	case p.world.rates.lateWakeup > 0:
		p.passScheduled = true
		p.world.after(p.world.rates.jitter(p.world), &p.actor, p.runPass)
	default:
		p.runPass()
	}
}

// hasPendingTakeover reports whether a group was taken over and its previous owners may still be active.
func (p *agentProcess) hasPendingTakeover() bool {
	for _, gs := range p.state.Groups { // The iteration order does not matter.
		if gs.TakeoverIndex > 0 {
			return true
		}
	}
	return false
}

// detectSuspend drops the lease and removes the VIPs if the machine was suspended since the last call. The
// kernel's timeouts would otherwise expire late by the length of the suspend.
func (p *agentProcess) detectSuspend() {
	m := p.machine
	if p.slept == m.slept {
		return
	}
	p.slept = m.slept
	p.world.log("%s was suspended; its lease has expired", m.name)
	m.leaseFile = m.clock()
	for i := range m.resources {
		if p.world.specs[i].isVIP && m.resources[i].present {
			m.excuseConnsForLostLease(i)
			p.removeVIPNow(i, &p.runners[i], "the machine was suspended")
		}
	}
	p.stepLease(lease.Suspended{})
	p.wakeReconciler()
}

// sendLeaseMessage runs fn on whichever agent is running when the message arrives. The message may be lost,
// delayed or duplicated.
func (w *World) sendLeaseMessage(from, to *machine, fn func(p *agentProcess)) {
	n := 1
	if w.chance(w.net.duplicateRate) {
		n = 2
	}
	for range n {
		if w.isPartitioned(from, to) || w.chance(w.net.loss) {
			continue
		}
		delay := 100*time.Microsecond + w.upTo(400*time.Microsecond) + w.net.lag[to.index] + w.upTo(w.net.maxDelay)
		if w.chance(w.net.reorderRate) {
			delay += w.upTo(w.net.maxReorderDelay)
		}
		w.after(delay, nil, func() {
			p := to.agent
			if w.isPartitioned(from, to) || !to.up || p == nil {
				return
			}
			if p.isRunning() {
				fn(p)
				return
			}
			w.after(0, &p.actor, func() { fn(p) }) // The message waits in the socket buffer.
		})
	}
}

var leaseFaults = []fault{
	{"partial partition", func(w *World) bool { // The other nodes still reach each other.
		m := w.randomNode()
		dir := pick(w.rng, bothWays, inbound, outbound)
		injected := false
		for _, other := range w.nodes {
			if other == m || w.rng.IntN(2) == 0 {
				continue
			}
			injected = true
			w.setLinkCut(m, other, dir, true)
			w.log("%s: %s traffic blocked on the link to %s", m.name, dir, other.name)
			w.after(w.drawFaultDuration(), nil, func() { w.setLinkCut(m, other, dir, false) })
		}
		return injected
	}},
}
