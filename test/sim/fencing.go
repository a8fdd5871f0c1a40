package sim

import (
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/scheduler"
)

// fencing describes the fence devices of a run. A device may fail, be slow or act without confirming, but it
// never confirms falsely.
type fencing struct {
	when   cluster.FenceWhen
	action cluster.FenceAction
	nodes  []string
	fails  float64 // probability that the device does nothing
	silent float64 // probability that it acts without confirming
	slow   time.Duration
	unsure int // index of a node that reports that it cannot enforce its lease, or -1
}

func (w *World) drawFencing(always bool) {
	w.fence.unsure = -1
	if !always && !w.chance(0.3) {
		return
	}
	f := &w.fence
	f.when = []cluster.FenceWhen{cluster.FenceNever, cluster.FenceWhenUnsure, cluster.FenceAlways,
		cluster.FenceAlways}[w.rng.IntN(4)]
	f.action = []cluster.FenceAction{cluster.FenceReboot, cluster.FenceOff}[w.rng.IntN(2)]
	f.fails, f.silent = []float64{0, 0.3, 1}[w.rng.IntN(3)], []float64{0, 0.3}[w.rng.IntN(2)]
	f.slow = w.upTo([]time.Duration{w.timing.Patient / 4, 3 * w.timing.Patient}[w.rng.IntN(2)])
	for _, m := range w.nodes {
		if w.chance(0.9) {
			f.nodes = append(f.nodes, m.name)
		}
	}
	if w.chance(0.4) {
		f.unsure = w.rng.IntN(len(w.nodes))
	}
}

// fenceRun is a fence operation in progress.
type fenceRun struct {
	*scheduler.FenceOperation
	index uint64 // the log entry that must be applied before the node is fenced
	begun bool
}

// recordFence writes a fence operation to the log before it is carried out.
func (l *controller) record(run *scheduler.FenceOperation) {
	p := l.p
	l.run = &fenceRun{FenceOperation: run}
	p.w.log("%s orders to fence %s (%s): %s", p.m.name, run.Node, run.Action, run.Why.Text)
	l.run.index = p.append(&cluster.Proposal{
		Command: cluster.RecordEvent{Node: run.Node},
		At:      p.m.wall(),
		By:      p.m.name,
		Reason:  run.Why,
	})
}

// startFenceIfCommitted starts the pending fence operation once its log entry is applied, unless the node has
// sent a heartbeat in the meantime.
func (l *controller) committed() {
	run := l.run
	if run == nil || run.begun || l.p.raft.applied < run.index || l.Since().IsZero() {
		return
	}
	run.begun = true
	m := l.p.w.byName[run.Node]
	if out := l.Step(scheduler.FenceRecorded{ID: run.ID, Heartbeat: l.p.heardOf(m)}, l.p.m.clock()); out.Fence == nil {
		l.p.w.log("%s spoke: its fencing is called off", run.Node)
		l.run = nil
		l.kick()
		return
	}
	l.p.w.device(l, run)
}

// runFenceDevice powers a node off. If the leader dies, the operation continues and only its result is lost.
func (w *World) device(l *controller, run *fenceRun) {
	f, m := &w.fence, w.byName[run.Node]
	fails, silent := !w.quiet && w.chance(f.fails), !w.quiet && w.chance(f.silent)
	answer := func(confirmed bool) {
		w.after(w.between(time.Millisecond, 20*time.Millisecond), &l.p.actor, func() {
			if l.run == run {
				l.answered(run, confirmed)
			}
		})
	}
	w.after(20*time.Millisecond+w.upTo(f.slow), nil, func() {
		if fails {
			w.inject("fence device failed")
			w.log("the device of %s fails", m.name)
			answer(false)
			return
		}
		if m.up {
			m.powerOff()
		}
		w.inject("node fenced")
		answer(!silent)
		back := w.between(w.timing.Patient, 4*w.timing.Patient)
		if run.Action == cluster.FenceOff {
			back *= 3 // An administrator has to power the node on.
		}
		w.after(back, nil, m.powerOn)
	})
}

// finishFence passes the result of a fence operation to the scheduler.
func (l *controller) answered(run *fenceRun, confirmed bool) {
	p, why := l.p, "not confirmed"
	if confirmed {
		why = ""
		if l.Step(scheduler.FenceConfirmed{ID: run.ID, Heartbeat: p.heardOf(p.w.byName[run.Node]), Why: "a device said so"},
			p.m.clock()).Proven {
			p.w.log("fencing of %s is confirmed", run.Node)
		}
	}
	l.run = nil
	l.Step(scheduler.FenceEnded{ID: run.ID, Why: why}, p.m.clock())
	l.kick()
}

// transferLeadership makes another node campaign, because the leader would have to fence itself.
func (l *controller) yield(why string) {
	w := l.p.w
	for _, m := range w.nodes {
		if m != l.p.m && m.proc != nil && !w.net.cut[l.p.m.i][m.i] {
			w.log("%s hands leadership to %s: %s", l.p.m.name, m.name, why)
			w.send(l.p.m, m, func(q *proc) { q.campaign(false) })
			return
		}
	}
}
