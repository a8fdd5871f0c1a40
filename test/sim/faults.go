package sim

import "time"

// maxFaults is an upper bound for len(faults).
const maxFaults = 60

// fault is one kind of fault. A fault ends by itself, or at the latest in World.endFaults. An entry without
// an inject function is injected elsewhere and is listed only to be counted.
type fault struct {
	name   string
	inject func(w *World) bool // returns false if the fault does not apply now
}

var (
	faults     []fault
	faultIndex = map[string]int{}
)

func init() { // A variable initializer would form an initialization cycle.
	faults = append(faults, networkFaults...)
	faults = append(faults, processFaults...)
	faults = append(faults, machineFaults...)
	faults = append(faults, adminFaults...)
	faults = append(faults, drainFaults...)
	faults = append(faults, leaseFaults...)
	faults = append(faults, livenessFaults...)
	for i, f := range faults {
		faultIndex[f.name] = i
	}
}

// countFault counts a fault that has no inject function.
func (w *World) countFault(name string) { w.Stats.Faults[faultIndex[name]]++ }

var networkFaults = []fault{
	{"isolated", func(w *World) bool { return w.cutFor(w.randomNode(), true, true, w.drawFaultDuration()) }},
	{"no way in", func(w *World) bool { return w.cutFor(w.randomNode(), true, false, w.drawFaultDuration()) }},
	{"no way out", func(w *World) bool { return w.cutFor(w.randomNode(), false, true, w.drawFaultDuration()) }},
	{"no way out for a takeover wait", func(w *World) bool { // The node returns just at the takeover.
		l := w.leader()
		if l == nil || len(l.agent.state.Policy.Groups) == 0 {
			return false
		}
		wait := l.agent.timing.TakeoverWait(0)
		return w.cutFor(w.randomNode(), false, true, wait+w.between(-wait/50, wait/50))
	}},
	{"one way between two", func(w *World) bool {
		a, b := w.randomNode(), w.randomNode()
		w.net.cut[a.index][b.index] = true
		w.log("cut %s -> %s", a.name, b.name)
		w.after(w.drawFaultDuration(), nil, func() { w.net.cut[a.index][b.index] = false })
		return a != b
	}},
	{"loss", func(w *World) bool {
		w.net.loss = w.rng.Float64() * 0.5
		w.after(w.drawFaultDuration(), nil, func() { w.net.loss = 0 })
		return true
	}},
	{"delay", func(w *World) bool {
		if w.rates.alwaysSlow {
			return false
		}
		w.net.maxDelay = w.upTo(w.timing.Patient)
		w.after(w.drawFaultDuration(), nil, func() { w.net.maxDelay = 0 })
		return true
	}},
	{"leases late and doubled", func(w *World) bool {
		w.net.duplicateRate, w.net.reorderRate, w.net.maxReorderDelay = w.rng.Float64()*0.5, w.rng.Float64()*0.5, w.upTo(2*w.timing.Patient)
		w.after(w.drawFaultDuration(), nil, func() { w.net.duplicateRate, w.net.reorderRate = 0, 0 })
		return true
	}},
	{"laggard", func(w *World) bool {
		m, d := w.randomNode(), w.timing.Patient
		w.net.lag[m.index] = w.between(d/4, d/2)
		w.log("%s hears everything %s late", m.name, w.net.lag[m.index])
		w.after(w.upTo(2*d), nil, func() {
			if !w.faultsOff {
				w.cutFor(m, false, true, w.drawFaultDuration())
			}
		})
		w.after(4*d, nil, func() { w.net.lag[m.index] = 0 })
		return true
	}},
	// This fault exposes a timeout that is set to a full lease duration instead of the remaining time.
	{"late, then mute, then frozen", func(w *World) bool {
		m, d := w.randomNode(), w.timing.Patient
		if !m.up || m.pausedUntil() > w.now {
			return false
		}
		lag := w.between(d/4, d*3/4)
		w.net.lag[m.index] = lag
		w.log("%s hears everything %s late", m.name, lag)
		w.after(w.between(d, 2*d), nil, func() {
			if w.faultsOff {
				return
			}
			w.cutFor(m, false, true, 6*d)
			w.after(lag, nil, func() {
				w.net.lag[m.index] = 0
				if !w.faultsOff {
					w.freezeRandomScope(m, w.between(3*d, 5*d))
				}
			})
		})
		return true
	}},
}

// freezeRandomScope freezes the agent, the agent and the supervisor, or all of user space. It returns false
// if any of them is already paused or not running.
func (w *World) freezeRandomScope(m *machine, d time.Duration) bool {
	if !m.up || m.pausedUntil() > w.now || m.agent == nil || m.supervisor == nil {
		return false
	}
	switch w.rng.IntN(3) {
	case 0:
		m.agent.freeze(d)
		w.log("%s: its agent is frozen until %.3fs", m.name, m.agent.frozenUntil.Seconds())
	case 1:
		m.agent.freeze(d)
		m.supervisor.freeze(d)
	default:
		m.freeze(d)
	}
	return true
}

var processFaults = []fault{
	// The agent still considers itself the leader when it resumes, and no message can correct it.
	{"leader frozen and cut off", func(w *World) bool {
		l, d := w.leader(), w.timing.Patient
		if l == nil {
			return false
		}
		m := l.agent.machine
		l.agent.freeze(w.between(d, 4*d))
		w.log("the agent of %s, which leads, is frozen until %.3fs", m.name, l.agent.frozenUntil.Seconds())
		w.cutFor(m, true, true, 5*d)
		return true
	}},
	{"agent killed", func(w *World) bool {
		m := w.randomNode()
		if m.agent == nil {
			return false
		}
		w.log("%s: its agent is killed", m.name)
		w.agentRestarts++
		m.exitAgent()
		return true
	}},
	{"agent frozen", func(w *World) bool {
		m := w.randomNode()
		if m.agent == nil || !m.agent.isRunning() {
			return false
		}
		m.agent.freeze(w.drawFaultDuration())
		w.log("%s: its agent is frozen until %.3fs", m.name, m.agent.frozenUntil.Seconds())
		return true
	}},
	{"supervisor killed", func(w *World) bool {
		m := w.randomNode()
		if m.supervisor == nil {
			return false
		}
		w.log("%s: its supervisor is killed", m.name)
		m.killSupervisor(w.drawRestartDelay())
		return true
	}},
	{"supervisor frozen", func(w *World) bool {
		m := w.randomNode()
		return m.supervisor != nil && m.supervisor.isRunning() && m.supervisor.freeze(w.drawFaultDuration())
	}},
	{"both killed", func(w *World) bool {
		m := w.randomNode()
		if m.supervisor == nil || m.agent == nil {
			return false
		}
		back := w.drawRestartDelay()
		if w.chance(0.3) { // A late restart is the documented exception to S2.
			back = w.between(2*w.timing.Patient, 8*w.timing.Patient)
		}
		w.log("%s: its agent and its supervisor are killed", m.name)
		m.killSupervisor(back)
		m.exitAgent()
		return true
	}},
	{"both killed and cut off", func(w *World) bool {
		m := w.randomNode()
		if m.supervisor == nil || m.agent == nil {
			return false
		}
		w.log("%s: its agent and its supervisor are killed", m.name)
		m.killSupervisor(w.drawRestartDelay())
		m.exitAgent()
		return w.cutFor(m, true, true, w.between(w.timing.Patient, 8*w.timing.Patient))
	}},
	{"both frozen", func(w *World) bool {
		m := w.randomNode()
		if m.supervisor == nil || m.agent == nil || !m.agent.isRunning() {
			return false
		}
		d := w.drawFaultDuration()
		m.agent.freeze(d)
		if w.chance(0.3) {
			d = w.drawFaultDuration()
		}
		return m.supervisor.freeze(d)
	}},
	{"upgrade", func(w *World) bool {
		m := w.randomNode()
		if m.supervisor == nil || !m.supervisor.isRunning() {
			return false
		}
		w.upgrade(m)
		return true
	}},
	// The latest lease is in the lease file, but the supervisor has not received it.
	{"agent ends with a lease unreported", func(w *World) bool {
		p := w.randomNode().agent
		if p == nil || p.supervisor == nil || p.supervisor.dead {
			return false
		}
		p.exitOnNextLease = true
		return true
	}},
	{"agent killed after a promise", nil},
	{"agent stopped between clock and system call", nil},
	{"service crashed", func(w *World) bool {
		m, i := w.randomNode(), w.rng.IntN(len(w.specs))
		if t := &m.resources[i]; !m.up || !t.present || t.unkillable || w.specs[i].isVIP {
			return false
		}
		w.crashes++
		m.crash(i, "it crashed")
		return true
	}},
}

var machineFaults = []fault{
	{"user space frozen", func(w *World) bool {
		m := w.randomNode()
		if !m.up || m.frozenUntil > w.now || m.suspendedUntil > w.now {
			return false
		}
		m.freeze(w.drawFaultDuration())
		return true
	}},
	{"suspend", func(w *World) bool {
		m := w.randomNode()
		if !m.up || m.frozenUntil > w.now || m.suspendedUntil > w.now {
			return false
		}
		length := w.drawFaultDuration()
		m.suspend(length)
		// If the network returns later than the machine, no member can revoke its lease, and only its clock stops it.
		if w.chance(0.3) {
			w.cutFor(m, true, true, length+w.drawFaultDuration())
		}
		return true
	}},
	{"power cut", func(w *World) bool {
		m := w.randomNode()
		if !m.up {
			return false
		}
		m.powerOff()
		w.after(w.drawFaultDuration()+w.timing.Patient, nil, m.powerOn)
		return true
	}},
	{"operating system busy", func(w *World) bool { // It responds late or not at all, and loses events.
		m := w.randomNode()
		m.busyUntil = w.now + w.drawFaultDuration()
		w.log("%s: its operating system is busy until %.3fs", m.name, m.busyUntil.Seconds())
		return true
	}},
	{"disk full", func(w *World) bool {
		m := w.randomNode()
		if m.disk.full {
			return false
		}
		w.log("%s: its disk is full", m.name)
		m.disk.full = true
		w.after(w.drawFaultDuration(), nil, func() { m.disk.full = false })
		return true
	}},
	{"node fenced", nil},
	{"fence device failed", nil},
	{"nft flush ruleset", func(w *World) bool {
		m := w.randomNode()
		if !m.up || !m.filterInstalled || m.suspendedUntil > w.now || m.frozenUntil > w.now {
			return false
		}
		m.flushRuleset()
		return true
	}},
	{"address removed by others", func(w *World) bool {
		m, i := w.randomNode(), w.rng.IntN(len(w.specs))
		if !m.up || !w.specs[i].isVIP || !m.resources[i].present || m.suspendedUntil > w.now || m.frozenUntil > w.now {
			return false
		}
		m.deactivate(i, "somebody removed it")
		return true
	}},
}

var adminFaults = []fault{
	{"leadership moved", func(w *World) bool {
		p := w.randomNode().agent
		if p == nil || p.raft.role == leading {
			return false
		}
		w.after(0, &p.actor, func() { p.campaign(false) })
		return true
	}},
	{"administrator", (*World).submitRandomCommand},
	{"administrator", (*World).submitRandomCommand},
	{"configuration applied", func(w *World) bool {
		l := w.leader()
		if l == nil {
			return false
		}
		c := w.drawConfigCommand(l.agent.state.ConfigVersion)
		c.At, c.By = l.agent.machine.wall(), l.agent.machine.name
		l.agent.appendCommand(&c)
		return true
	}},
	{"agent stopped in order", func(w *World) bool {
		p := w.randomNode().agent
		if p == nil || p.supervisor == nil || p.supervisor.dead {
			return false
		}
		p.leaving = true
		w.log("%s: its agent leaves", p.machine.name)
		p.wakeReconciler()
		w.after(w.drawFaultDuration(), &p.actor, func() {
			p.machine.stopGracefully(func() { w.afterAwake(w.drawFaultDuration(), p.machine.init, p.machine.startSupervisor) })
		})
		return true
	}},
}

// drawRestartDelay returns how long the init system takes to restart the supervisor.
func (w *World) drawRestartDelay() time.Duration { return unitRestartDelay + w.upTo(unitRestartDelay) }

// freeze pauses only the supervisor.
func (d *supervisor) freeze(duration time.Duration) bool {
	w := d.machine.world
	d.frozenUntil = max(d.frozenUntil, w.now+duration)
	w.log("%s: its supervisor is frozen until %.3fs", d.machine.name, d.frozenUntil.Seconds())
	d.machine.updateEnforcement()
	w.after(duration, nil, d.machine.updateEnforcement)
	return true
}

// drawFaultDuration returns a random duration that may be much shorter or much longer than a lease.
func (w *World) drawFaultDuration() time.Duration {
	return w.between(w.timing.Patient/10, 4*w.timing.Patient)
}

func (w *World) cutFor(m *machine, in, out bool, d time.Duration) bool {
	w.log("cut %s (in %v, out %v)", m.name, in, out)
	set := func(v bool) {
		for _, o := range w.nodes {
			if o == m {
				continue
			}
			if in {
				w.net.cut[o.index][m.index] = v
			}
			if out {
				w.net.cut[m.index][o.index] = v
			}
		}
	}
	set(true)
	w.after(d, nil, func() { set(false); w.log("%s is reachable again", m.name) })
	return true
}

// injectFaultsRepeatedly injects random faults at random intervals until the fault phase ends.
func (w *World) injectFaultsRepeatedly() {
	if w.faultsOff {
		return
	}
	sum := 0
	for i, n := range w.rates.weights {
		if faults[i].inject != nil {
			sum += n
		}
	}
	if sum > 0 {
		at := w.rng.IntN(sum)
		for i, n := range w.rates.weights {
			if faults[i].inject == nil {
				continue
			}
			if at -= n; at < 0 {
				if faults[i].inject(w) {
					w.Stats.Faults[i]++
				}
				break
			}
		}
	}
	w.after(w.upTo(2*w.rates.meanInterval), nil, w.injectFaultsRepeatedly)
}
