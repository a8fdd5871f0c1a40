package sim

import (
	"slices"
	"time"
)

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
	faults = slices.Concat(networkFaults, processFaults, machineFaults, adminFaults,
		drainFaults, leaseFaults, livenessFaults, witnessStoreFaults)
	for i, f := range faults {
		faultIndex[f.name] = i
	}
}

// countFault counts a fault that has no inject function.
func (w *World) countFault(name string) { w.Stats.Faults[faultIndex[name]]++ }

var networkFaults = []fault{
	{"isolated", func(w *World) bool { return w.cutFor(w.randomNode(), bothWays, w.drawFaultDuration()) }},
	{"inbound traffic blocked", func(w *World) bool { return w.cutFor(w.randomNode(), inbound, w.drawFaultDuration()) }},
	{"outbound traffic blocked", func(w *World) bool { return w.cutFor(w.randomNode(), outbound, w.drawFaultDuration()) }},
	{"outbound blocked until takeover", func(w *World) bool { // The node returns just at the takeover.
		leader := w.leader()
		if leader == nil || len(leader.agent.state.Policy.Groups) == 0 {
			return false
		}
		wait := leader.agent.timing.TakeoverWait(0)
		return w.cutFor(w.randomNode(), outbound, wait+w.between(-wait/50, wait/50))
	}},
	{"one-way link failure", func(w *World) bool {
		a, b := w.randomNode(), w.randomNode()
		w.net.cut[a.index][b.index] = true
		w.log("cut %s -> %s", a.name, b.name)
		w.after(w.drawFaultDuration(), nil, func() { w.net.cut[a.index][b.index] = false })
		return a != b
	}},
	{"packet loss", func(w *World) bool {
		w.net.loss = w.rng.Float64() * 0.5
		w.after(w.drawFaultDuration(), nil, func() { w.net.loss = 0 })
		return true
	}},
	{"packet delay", func(w *World) bool {
		if w.rates.alwaysSlow {
			return false
		}
		w.net.maxDelay = w.upTo(w.timing.ExtendedLease)
		w.after(w.drawFaultDuration(), nil, func() { w.net.maxDelay = 0 })
		return true
	}},
	{"heartbeats reordered and duplicated", func(w *World) bool {
		w.net.duplicateRate = w.rng.Float64() * 0.5
		w.net.reorderRate = w.rng.Float64() * 0.5
		w.net.maxReorderDelay = w.upTo(2 * w.timing.ExtendedLease)
		w.after(w.drawFaultDuration(), nil, func() { w.net.duplicateRate, w.net.reorderRate = 0, 0 })
		return true
	}},
	{"inbound delayed, outbound blocked", func(w *World) bool {
		m, d := w.randomNode(), w.timing.ExtendedLease
		w.net.lag[m.index] = w.between(d/4, d/2)
		w.log("%s receives all messages %s late", m.name, w.net.lag[m.index])
		w.after(w.upTo(2*d), nil, func() {
			if !w.faultsOff {
				w.cutFor(m, outbound, w.drawFaultDuration())
			}
		})
		w.after(4*d, nil, func() { w.net.lag[m.index] = 0 })
		return true
	}},
	// This fault exposes a timeout that is set to a full lease duration instead of the remaining time.
	{"delayed, blocked, then frozen", func(w *World) bool {
		m, d := w.randomNode(), w.timing.ExtendedLease
		if !m.up || m.pausedUntil() > w.now {
			return false
		}
		lag := w.between(d/4, d*3/4)
		w.net.lag[m.index] = lag
		w.log("%s receives all messages %s late", m.name, lag)
		w.after(w.between(d, 2*d), nil, func() {
			if w.faultsOff {
				return
			}
			w.cutFor(m, outbound, 6*d)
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
	if !m.isAgentRunning() || !m.isSupervisorRunning() {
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
	{"leader frozen and isolated", func(w *World) bool {
		leader, d := w.leader(), w.timing.ExtendedLease
		if leader == nil {
			return false
		}
		m := leader.agent.machine
		leader.agent.freeze(w.between(d, 4*d))
		w.log("the agent of leader %s is frozen until %.3fs", m.name, leader.agent.frozenUntil.Seconds())
		w.cutFor(m, bothWays, 5*d)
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
		if !m.isAgentRunning() {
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
		if !m.isSupervisorRunning() {
			return false
		}
		m.supervisor.freeze(w.drawFaultDuration())
		return true
	}},
	{"agent and supervisor killed", func(w *World) bool {
		m := w.randomNode()
		if m.supervisor == nil || m.agent == nil {
			return false
		}
		back := w.drawRestartDelay()
		if w.chance(0.3) { // A late restart is the documented exception to S2.
			back = w.between(2*w.timing.ExtendedLease, 8*w.timing.ExtendedLease)
		}
		w.log("%s: its agent and its supervisor are killed", m.name)
		m.killSupervisor(back)
		m.exitAgent()
		return true
	}},
	{"agent and supervisor killed and isolated", func(w *World) bool {
		m := w.randomNode()
		if m.supervisor == nil || m.agent == nil {
			return false
		}
		w.log("%s: its agent and its supervisor are killed", m.name)
		m.killSupervisor(w.drawRestartDelay())
		m.exitAgent()
		return w.cutFor(m, bothWays, w.between(w.timing.ExtendedLease, 8*w.timing.ExtendedLease))
	}},
	{"agent and supervisor frozen", func(w *World) bool {
		m := w.randomNode()
		if m.supervisor == nil || !m.isAgentRunning() {
			return false
		}
		d := w.drawFaultDuration()
		m.agent.freeze(d)
		if w.chance(0.3) {
			d = w.drawFaultDuration()
		}
		m.supervisor.freeze(d)
		return true
	}},
	{"upgrade", func(w *World) bool {
		m := w.randomNode()
		if !m.isSupervisorRunning() {
			return false
		}
		w.upgrade(m)
		return true
	}},
	// The latest lease is in the lease file, but the supervisor has not received it.
	{"agent exits with an unreported lease", func(w *World) bool {
		p := w.randomNode().agent
		if p == nil || p.supervisor == nil || p.supervisor.dead {
			return false
		}
		p.exitOnNextLease = true
		return true
	}},
	{"agent killed after a release", nil},
	{"agent paused before a system call", nil},
	{"service crashed", func(w *World) bool {
		m, i := w.randomNode(), w.rng.IntN(len(w.specs))
		if res := &m.resources[i]; w.specs[i].isVIP || !res.present || res.unkillable {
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
		if !m.isUserSpaceRunning() {
			return false
		}
		m.freeze(w.drawFaultDuration())
		return true
	}},
	{"suspend", func(w *World) bool {
		m := w.randomNode()
		if !m.isUserSpaceRunning() {
			return false
		}
		length := w.drawFaultDuration()
		m.suspend(length)
		// If the network returns later than the machine, no member can revoke its lease, and only its clock stops it.
		if w.chance(0.3) {
			w.cutFor(m, bothWays, length+w.drawFaultDuration())
		}
		return true
	}},
	{"power cut", func(w *World) bool {
		m := w.randomNode()
		if !m.up {
			return false
		}
		m.powerOff()
		w.after(w.drawFaultDuration()+w.timing.ExtendedLease, nil, m.powerOn)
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
		if !m.isUserSpaceRunning() || !m.filterInstalled {
			return false
		}
		m.flushRuleset()
		return true
	}},
	{"VIP removed externally", func(w *World) bool {
		m, i := w.randomNode(), w.rng.IntN(len(w.specs))
		if !m.isUserSpaceRunning() || !w.specs[i].isVIP || !m.resources[i].present {
			return false
		}
		m.deactivate(i, "removed externally")
		return true
	}},
}

var adminFaults = []fault{
	{"leadership transferred", func(w *World) bool {
		p := w.randomNode().agent
		if p == nil || p.raft.role == leading {
			return false
		}
		w.after(0, &p.actor, func() { p.campaign(false) })
		return true
	}},
	{"administrator command", (*World).submitRandomCommand},
	{"administrator command", (*World).submitRandomCommand},
	{"configuration applied", func(w *World) bool {
		leader := w.leader()
		if leader == nil {
			return false
		}
		c := w.drawConfigCommand(leader.agent.state.ConfigVersion)
		c.At = leader.agent.machine.wall()
		c.By = leader.agent.machine.name
		leader.agent.appendCommand(&c)
		return true
	}},
	{"agent stopped gracefully", func(w *World) bool {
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
func (sup *supervisor) freeze(duration time.Duration) {
	w := sup.machine.world
	sup.frozenUntil = max(sup.frozenUntil, w.now+duration)
	w.log("%s: its supervisor is frozen until %.3fs", sup.machine.name, sup.frozenUntil.Seconds())
	sup.machine.updateEnforcement()
	w.after(duration, nil, sup.machine.updateEnforcement)
}

// drawFaultDuration returns a random duration that may be much shorter or much longer than a lease.
func (w *World) drawFaultDuration() time.Duration {
	return w.between(w.timing.ExtendedLease/10, 4*w.timing.ExtendedLease)
}

// direction selects the traffic of a node that a fault blocks.
type direction string

const (
	inbound  direction = "inbound"
	outbound direction = "outbound"
	bothWays direction = "inbound and outbound"
)

// setLinkCut blocks or restores the traffic between m and other. The direction is relative to m.
func (w *World) setLinkCut(m, other *machine, dir direction, cut bool) {
	if dir != outbound {
		w.net.cut[other.index][m.index] = cut
	}
	if dir != inbound {
		w.net.cut[m.index][other.index] = cut
	}
}

// cutFor blocks the traffic between m and all other nodes for d. It always returns true, for use as the result of
// fault.inject.
func (w *World) cutFor(m *machine, dir direction, d time.Duration) bool {
	setCut := func(cut bool) {
		for _, other := range w.nodes {
			if other != m {
				w.setLinkCut(m, other, dir, cut)
			}
		}
	}
	w.log("%s: %s traffic blocked", m.name, dir)
	setCut(true)
	w.after(d, nil, func() {
		setCut(false)
		w.log("%s: %s traffic restored", m.name, dir)
	})
	return true
}

// injectFaultsRepeatedly injects random faults at random intervals until the fault phase ends.
func (w *World) injectFaultsRepeatedly() {
	if w.faultsOff {
		return
	}
	if index, ok := w.drawFault(); ok {
		injected := faults[index].inject(w)
		if injected {
			w.Stats.Faults[index]++
		}
	}
	w.after(w.upTo(2*w.rates.meanInterval), nil, w.injectFaultsRepeatedly)
}

// drawFault draws an index into faults according to the run's weights. It returns false if all weights are zero.
func (w *World) drawFault() (index int, ok bool) {
	var candidates []int // each index appears as often as its weight
	for index, weight := range w.rates.weights {
		if faults[index].inject != nil {
			candidates = append(candidates, slices.Repeat([]int{index}, weight)...)
		}
	}
	if len(candidates) == 0 {
		return 0, false
	}
	return pick(w.rng, candidates...), true
}
