package sim

import (
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
)

// dataSnapshot is a hypervisor's snapshot of a mirrored directory. The Raft log is not reverted with it; revert.go does that.
type dataSnapshot struct {
	dataDisk
	kernel    *actor
	currentAt time.Time
}

// startMirror schedules the users and the faults of a run with a mirrored directory. The usual faults occur too.
func (w *World) startMirror() {
	w.mirror.firstCopyTime = w.upTo(2 * w.timing.ExtendedLease)
	w.after(0, nil, w.writeRepeatedly)
	w.after(2*w.timing.ExtendedLease, nil, w.injectMirrorFaultsRepeatedly)
	w.rates.meanInterval *= time.Duration(1 + w.rng.IntN(4)) // A copy needs quiet periods to become current.
}

// addMirror declares the directory in the policy of the only group.
func (w *World) addMirror(g *cluster.GroupPolicy) {
	w.mirror.maxAge = max(4*w.timing.ExtendedLease, cluster.MinMirrorMaxAge(w.timing.Longest))
	if w.opt.Pair != "" {
		w.mirror.maxAge, g.AutoFailback = time.Minute, false
	}
	g.MirroredData, g.MirrorMaxAge = []string{mirroredPath}, w.mirror.maxAge
}

func (w *World) injectMirrorFaultsRepeatedly() {
	if w.faultsOff {
		return
	}
	m, duration := w.nodes[w.rng.IntN(2)], w.upTo(3*w.mirror.maxAge)
	setFor := func(name string, flag *bool) {
		w.log("mirror fault for %s: %s", duration, name)
		*flag = true
		w.after(duration, nil, func() { *flag = false })
	}

	// Half of the runs revert and recreate nothing, so that they must recover without an administrator.
	kinds := 10
	if w.opt.Seed%4 >= 2 {
		kinds = 15
	}
	switch w.rng.IntN(kinds) {
	case 0:
		setFor("the stream stalls", &w.mirror.isStalled)
	case 1:
		setFor("a busy file prevents cuts", &w.mirror.isBusy)
	case 2:
		setFor("final passes fail", &w.mirror.failsFinalPass)
	case 3:
		setFor("confirmations are lost", &w.mirror.losesConfirmations)
	case 4:
		setFor("the data disk of "+m.name+" is full", &m.directory.isFull)
	case 5:
		m.unmount()
		w.after(duration, nil, m.mount)
	case 6:
		m.shutDown(true)
	case 7:
		if owner := w.ownerOf(0); owner.up {
			owner.powerOff()
			w.after(duration, nil, owner.powerOn)
		}
	case 8, 9:
		w.switchOver()
	case 10:
		m.takeDataSnapshot()
	case 11:
		m.revertData()
	case 12:
		m.revertDataAndMemory()
	case 13:
		m.recreateDirectory()
	case 14:
		w.allowDataLoss(m)
	}
	w.after(w.upTo(4*w.timing.ExtendedLease), nil, w.injectMirrorFaultsRepeatedly)
}

// endMirrorFaults repairs what has not ended by itself yet.
func (w *World) endMirrorFaults() {
	w.mirror.isStalled, w.mirror.isBusy, w.mirror.failsFinalPass, w.mirror.losesConfirmations = false, false, false, false
	for _, m := range w.nodes {
		m.directory.isFull = false
		m.mount()
	}
}

func (m *machine) unmount() {
	if m.directory.unmountedAt.IsZero() {
		m.world.log("%s: its data disk is unmounted", m.name)
		m.directory.unmountedAt = m.clock()
	}
}

func (m *machine) mount() { m.directory.unmountedAt = time.Time{} }

func (m *machine) takeDataSnapshot() {
	m.world.log("%s: a snapshot of its data is taken", m.name)
	m.directory.snapshot = &dataSnapshot{m.directory.dataDisk, m.kernel, m.directory.currentAt}
}

// revertData powers a machine off, and boots it with the data of its snapshot.
func (m *machine) revertData() {
	dir := &m.directory
	if dir.snapshot == nil {
		return
	}
	if m.up {
		m.powerOff()
	}
	m.world.log("%s: its data is reverted", m.name)
	dir.dataDisk, dir.revertedTo, m.world.mirror.isTampered = dir.snapshot.dataDisk, &dir.snapshot.record, true
	m.powerOn()
}

// revertDataAndMemory reverts the data without a boot, so the permit of an owner remains valid.
func (m *machine) revertDataAndMemory() {
	w, dir := m.world, &m.directory
	if dir.snapshot == nil || dir.snapshot.kernel != m.kernel || dir.snapshot.record.Position.Epoch != dir.record.Position.Epoch {
		return
	}
	isSameRole := dir.snapshot.record.Kind == dir.record.Kind && dir.snapshot.record.Claim == dir.record.Claim
	if !isSameRole || dir.snapshot.record.Declaration != dir.record.Declaration {
		return // The agent would have to be reverted too. Only the model covers that.
	}
	w.log("%s: its data and its memory are reverted", m.name)
	dir.dataDisk, dir.currentAt, w.mirror.isTampered = dir.snapshot.dataDisk, dir.snapshot.currentAt, true
	if m == w.mirror.liveOn { // This is the documented exception to M1.
		w.mirror.live = dir.content
	}
	if m.agent != nil {
		m.agent.reportDirectory()
	}
}

func (m *machine) recreateDirectory() {
	m.world.log("%s: its directory is recreated", m.name)
	m.directory.dataDisk, m.world.mirror.isTampered = dataDisk{}, true
	if m.agent != nil {
		m.agent.reportDirectory()
	}
}

// shutDown stops the agent as systemd does, and powers the machine off. After a reboot it is back within a minute.
func (m *machine) shutDown(isReboot bool) {
	const stopTimeout = 45 * time.Second
	w, p := m.world, m.agent
	if p == nil || p.leaving {
		return
	}
	w.log("%s shuts down", m.name)
	p.leaving, m.directory.isRebooting = true, isReboot
	p.wakeReconciler()

	deadline := w.now + stopTimeout
	var awaitRelease func()
	awaitRelease = func() {
		if p.state.Groups[mirroredGroup].Owner == m.name && w.now < deadline {
			w.after(100*time.Millisecond, &p.actor, awaitRelease)
			return
		}
		m.powerOff()
		if isReboot {
			w.after(w.between(30*time.Second, time.Minute), nil, m.powerOn)
		}
	}
	w.after(time.Second, &p.actor, awaitRelease)
}

// switchOver requests a move to the standby, and returns the refusal if there is one.
func (w *World) switchOver() *scheduler.Refusal {
	leader := w.leader()
	if leader == nil {
		return &scheduler.Refusal{Why: catalog.Quote("no leader")}
	}
	st := leader.agent.state
	c, refusal := scheduler.PlanMove(st.Policy, *st, leader.view(), leader.agent.machine.clock(), mirroredGroup, "")
	if refusal == nil {
		w.log("administrator command: switchover to %s", c.Node())
		leader.agent.appendCommand(&c)
	}
	return refusal
}

// allowDataLoss runs `hactl switchover --to NODE --allow-data-loss`, and reports whether the leader has proposed anything.
func (w *World) allowDataLoss(m *machine) bool {
	leader := w.leader()
	if leader == nil {
		return false
	}
	c, refusal := scheduler.PlanDataLoss(*leader.agent.state, leader.view(), leader.agent.machine.clock(), mirroredGroup, m.name)
	if refusal != nil || c.Command == nil {
		return false
	}
	w.log("administrator command: %s, which allows data loss on %s", c.Kind(), m.name)
	w.Stats.AllowedLosses++
	leader.agent.appendCommand(&c)
	return true
}
