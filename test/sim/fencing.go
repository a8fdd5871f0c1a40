package sim

import (
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
)

// fencing describes the fence devices of a run. A device may fail, be slow or act without confirming, but it
// never confirms falsely.
type fencing struct {
	action          cluster.FenceAction
	nodes           []string
	failureRate     float64 // probability that the device does nothing
	unconfirmedRate float64 // probability that it acts without confirming
	maxDelay        time.Duration
	unsafeNode      int // index of a node that reports that it cannot enforce its lease, or -1
	requests        int // number of operations that leaders have started
}

// drawFencing configures fence devices in some runs, or in every run if always is set.
func (w *World) drawFencing(always bool) {
	w.fence.unsafeNode = -1
	if !always && !w.chance(0.3) {
		return
	}
	f := &w.fence
	coverage := pick(w.rng, 0.5, 0.9, 0.9, 1) // probability that a node has a device
	f.action = pick(w.rng, cluster.FenceReboot, cluster.FenceOff)
	f.failureRate = pick(w.rng, 0, 0.3, 1)
	f.unconfirmedRate = pick(w.rng, 0, 0.3)
	f.maxDelay = w.upTo(pick(w.rng, w.timing.ExtendedLease/4, 3*w.timing.ExtendedLease))
	for _, m := range w.nodes {
		if w.chance(coverage) {
			f.nodes = append(f.nodes, m.name)
		}
	}
	if w.chance(0.4) {
		f.unsafeNode = w.rng.IntN(len(w.nodes))
	}
}

// installWorkingFenceDevices implements Options.Fencing.
func (w *World) installWorkingFenceDevices() {
	w.fence = fencing{action: cluster.FenceReboot, maxDelay: 10 * time.Second, unsafeNode: -1}
	for _, m := range w.nodes {
		w.fence.nodes = append(w.fence.nodes, m.name)
	}
}

// fenceWaitBound returns how long a takeover may wait for a fence device (docs/setup/fencing.md). It is 0 without devices.
func (w *World) fenceWaitBound() time.Duration { return min(w.fence.maxDelay, time.Minute) }

// fenceRun is a fence operation in progress.
type fenceRun struct {
	op    *scheduler.FenceOperation
	index uint64 // the log entry that must be applied before the node is fenced
	begun bool
}

// recordFence writes a fence operation to the log before it is carried out.
func (l *controller) recordFence(run *scheduler.FenceOperation) {
	p := l.agent
	l.fence = &fenceRun{op: run}
	p.world.fence.requests++
	p.world.log("%s requests fencing of %s (%s): %s", p.machine.name, run.Node, run.Action, run.Why.Message.String())
	l.fence.index = p.appendCommand(&cluster.Proposal{
		Command: cluster.RecordFence{Node: run.Node, Stage: cluster.FenceStarted},
		At:      p.machine.wall(),
		By:      p.machine.name,
		Reason:  run.Why,
	})
}

// startFenceIfCommitted starts the pending fence operation once its log entry is applied, unless the node has
// sent a heartbeat in the meantime.
func (l *controller) startFenceIfCommitted() {
	run := l.fence
	if run == nil || run.begun {
		return
	}
	if l.agent.raft.applied < run.index || !l.hasAppliedBarrier() {
		return
	}
	run.begun = true
	m := l.agent.world.byName[run.op.Node]
	recorded := scheduler.FenceRecorded{ID: run.op.ID, Heartbeat: l.agent.lastHeartbeatOf(m)}
	out := l.scheduler.Step(recorded, l.agent.machine.clock())
	if out.Fence == nil {
		l.agent.world.log("%s sent a heartbeat, so fencing is canceled", run.op.Node)
		l.fence = nil
		l.wake()
		return
	}
	l.agent.world.runFenceDevice(l, run)
}

// runFenceDevice powers a node off. If the leader dies, the operation continues and only its result is lost.
func (w *World) runFenceDevice(leader *controller, run *fenceRun) {
	f, m := &w.fence, w.byName[run.op.Node]
	fails := w.faultChance(f.failureRate)
	unconfirmed := w.faultChance(f.unconfirmedRate)
	answer := func(confirmed bool) {
		w.after(w.between(time.Millisecond, 20*time.Millisecond), &leader.agent.actor, func() {
			if leader.fence == run {
				leader.finishFence(run, confirmed)
			}
		})
	}
	w.after(20*time.Millisecond+w.upTo(f.maxDelay), nil, func() {
		if fails {
			w.countFault("fence device failed")
			w.log("the fence device of %s fails", m.name)
			answer(false)
			return
		}
		if m.up {
			m.powerOff()
		}
		w.countFault("node fenced")
		answer(!unconfirmed)
		downtime := w.between(w.timing.ExtendedLease, 4*w.timing.ExtendedLease)
		if run.op.Action == cluster.FenceOff {
			downtime *= 3 // An administrator has to power the node on.
		}
		w.after(downtime, nil, m.powerOn)
	})
}

// finishFence passes the result of a fence operation to the scheduler.
func (l *controller) finishFence(run *fenceRun, confirmed bool) {
	p, why := l.agent, "not confirmed"
	if confirmed {
		why = ""
		heartbeat := p.lastHeartbeatOf(p.world.byName[run.op.Node])
		event := scheduler.FenceConfirmed{ID: run.op.ID, Heartbeat: heartbeat, Why: "confirmed by the device"}
		out := l.scheduler.Step(event, p.machine.clock())
		if out.Proven {
			p.world.log("fencing of %s is confirmed", run.op.Node)
		}
	}
	l.fence = nil
	l.scheduler.Step(scheduler.FenceEnded{ID: run.op.ID, Why: why}, p.machine.clock())
	l.wake()
}

// transferLeadership makes another node campaign, because the leader would have to fence itself.
func (l *controller) transferLeadership(why string) {
	w := l.agent.world
	for _, m := range w.nodes {
		if m != l.agent.machine && m.agent != nil && !w.net.cut[l.agent.machine.index][m.index] {
			w.log("%s hands leadership to %s: %s", l.agent.machine.name, m.name, why)
			w.send(l.agent.machine, m, func(peer *agentProcess) { peer.campaign(false) })
			return
		}
	}
}
