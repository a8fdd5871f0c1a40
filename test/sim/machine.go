package sim

import (
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/internal/guard/supervisor/deadline"
	"hacluster/resources"
)

// resourceSpec holds the properties of a resource that do not change during a run.
type resourceSpec struct {
	group, resource             string
	groupIndex                  int
	isVIP, exclusive, everyNode bool
	optional                    bool // the group is available without this resource
	hotStandby                  bool // the group has a hot standby
	policy                      cluster.ResourcePolicy
}

// String returns the name of the resource in the form "group/resource".
func (s resourceSpec) String() string { return s.group + "/" + s.resource }

// isRequiredBy reports whether group g needs this resource to be available.
func (s *resourceSpec) isRequiredBy(g int) bool { return s.groupIndex == g && !s.optional }

// machine is one node with its clocks, disk, kernel and processes. Its services and its init system keep running when
// the agent and the supervisor die.
type machine struct {
	world          *World
	index          int
	name           string
	witness        bool
	up             bool
	clockRate      float64 // speed of the boot clock relative to simulated time
	clockOffset    time.Duration
	wallSkew       time.Duration
	disk           *disk
	resources      []osResource  // indexed like World.specs
	kernel         *actor        // replaced at every boot
	init           *actor        // all of user space except the agent and the supervisor
	frozenUntil    time.Duration // applies to all of user space
	suspendedUntil time.Duration
	slept          time.Duration // total time in suspend, including all of a current suspend

	savedTiming     int           // on disk: the last applied timing, as an index into World.timings
	leaseFile       time.Time     // on disk: the lease expiry that an agent wrote last
	savedPromise    time.Duration // on disk: the longest promise that an agent here may have made
	savedDeadline   deadline.Held // on disk: the record for a restarted supervisor
	storeFailed     bool          // the last supervisor exited because of a store failure
	filterInstalled bool
	flushed         bool // the nftables ruleset was flushed, so all packets pass
	flushedAt       time.Duration
	links           map[string]string // cached result of World.links

	tenures    map[string]reconcile.Tenure // on disk, for the next agent
	checkpoint checkpoint

	supervisor        *supervisor
	agent             *agentProcess // nil if no agent is running
	executor          *actor        // enforces the lease after the supervisor has exited
	executorDeadline  time.Time     // when the executor acts, unless a new agent has a lease by then
	stoppedGracefully bool          // the supervisor exited and left any resources to an executor
	boots             int
	nextReleaseKill   time.Duration // earliest time at which maybeKillAfterRelease acts again

	busyUntil       time.Duration // the operating system responds slowly until then
	vipRemovalDelay time.Duration // see Options.VIPRemovalDelay

	carrierDeadline time.Duration // until when an online VIP tolerates a missing carrier
	unplugged       bool          // the cable to the clients is disconnected

	clientFaults

	directory directory // see Options.Mirror

	witnessLease witnessLease

	unenforced     bool          // no process can enforce lease expiry, or none could until recently
	enforcementGen int           // incremented by updateEnforcement
	graceUntil     time.Duration // overlaps are excused until then, after a pause of the machine
}

// osResource is a resource as the operating system sees it: a VIP, or the processes of a service.
type osResource struct {
	present          bool
	failed           bool          // it crashed and has not been started or killed since
	hungSince        time.Duration // 0 if the service is not hung
	lastHangEnd      time.Duration
	lastHangDuration time.Duration
	startedAt        time.Duration
	readyAt          time.Duration // when the service finishes starting
	unkillable       bool
	deploymentFailed bool          // it was started with brokenApplication
	rapidCrashes     int           // consecutive crashes soon after a start
	stopGen          int           // incremented to cancel a pending stop
	stopsAt          time.Duration // in ticks; 0 if no stop is pending
	epoch            uint64

	command int // the settings.command that a service was started with

	freeze      resources.FreezeState
	thawedAt    time.Duration
	frozenEpoch uint64        // the latest epoch of its group when it was frozen
	budgetUsed  time.Duration // part of the kill timeout that a failed freeze took

	expiresAt time.Duration // end of a VIP's lifetime, in ticks
	nextCheck time.Duration // when the kernel next checks the lifetime, in ticks; 0 for never
	checkGen  int           // incremented to cancel a pending check
	openUntil time.Duration // when the filter starts to drop the VIP's packets, in ticks
	guarded   bool          // the filter has a rule for the VIP
	slept     time.Duration // machine.slept when the lifetime or the filter was last renewed
	conns     *connRules    // created on demand
}

// clock reads the machine's boot clock, which keeps counting during suspend.
func (m *machine) clock() time.Time {
	now := m.world.now
	if m.world.opt.Weak == WeakSuspendIgnored {
		now -= m.slept
	}
	return m.clockAt(now)
}

// clockAt converts a simulated instant to a reading of the boot clock.
func (m *machine) clockAt(now time.Duration) time.Time {
	return bootBase.Add(m.clockOffset + time.Duration(float64(now)*m.clockRate))
}

// wall reads the machine's wall clock, which may be wrong. Leases never depend on it.
func (m *machine) wall() time.Time { return wallBase.Add(m.world.now + m.wallSkew) }

// simDuration converts a duration on this machine's clock to simulated time.
func (m *machine) simDuration(d time.Duration) time.Duration {
	return time.Duration(float64(d) / m.clockRate)
}

// delayUntil returns the simulated time until the boot clock reads at. The result is always positive, so that a loop
// cannot spin without advancing time.
func (m *machine) delayUntil(at time.Time) time.Duration {
	return max(10*time.Microsecond, m.simDuration(at.Sub(m.clock())))
}

// ticks reads the clock of the kernel's timers, which stops during suspend.
func (m *machine) ticks() time.Duration { return m.world.now - m.slept }

// isAwake reports whether the machine is powered on and not suspended.
func (m *machine) isAwake() bool { return m.up && m.suspendedUntil <= m.world.now }

func (m *machine) isUserSpaceRunning() bool { return m.isAwake() && m.frozenUntil <= m.world.now }

func (m *machine) isAgentRunning() bool { return m.agent != nil && m.agent.isRunning() }

func (m *machine) isSupervisorRunning() bool { return m.supervisor != nil && m.supervisor.isRunning() }

// isActive reports whether resource i is a VIP that responds to clients or a service that is executing. S1 and S2 are
// defined in these terms.
func (m *machine) isActive(i int) bool {
	res := &m.resources[i]
	switch {
	case !res.present || !m.isAwake():
		return false
	case !m.world.specs[i].isVIP:
		return m.frozenUntil <= m.world.now && !res.freeze.Confirmed
	}
	return m.filterAllows(res)
}

// activate adds a VIP or starts a service, and checks S1, S2 and S3.
func (m *machine) activate(i int, epoch uint64) {
	res := &m.resources[i]
	if res.present {
		if res.epoch != epoch { // The VIP was still present for a drain.
			res.epoch = epoch
			m.world.checkEpoch(m, i, epoch)
		}
		return
	}
	res.present = true
	res.unkillable = false
	res.failed = false
	res.epoch = epoch
	res.hungSince = 0
	res.startedAt = m.world.now
	res.readyAt = 0
	m.world.log("%s runs %s (epoch %d)", m.name, m.world.specs[i], epoch)
	m.world.checkEpoch(m, i, epoch)
	if m.world.opt.Mirror && !m.world.specs[i].isVIP {
		m.world.checkLiveContent(m)
	}
	if m.isActive(i) {
		m.world.checkStart(m, i)
	}
	m.notifyAgent(i)
}

// isBusy reports whether the operating system currently responds late and loses events.
func (m *machine) isBusy() bool { return m.busyUntil > m.world.now && !m.world.faultsOff }

// notifyAgent delivers the operating system's change event for resource i. A busy system loses half of its
// events.
func (m *machine) notifyAgent(i int) {
	if m.agent == nil {
		return
	}
	lost := m.isBusy() && m.world.chance(0.5)
	if !lost {
		m.agent.scheduleStatusQuery(i)
	}
}

// deactivate removes a VIP or ends a service immediately.
func (m *machine) deactivate(i int, why string) {
	res := &m.resources[i]
	res.stopGen++
	res.stopsAt = 0
	res.freeze = resources.FreezeState{}
	res.budgetUsed = 0
	if res.present {
		res.present = false
		res.unkillable = false
		res.openUntil = 0
		if res.conns != nil {
			res.conns.draining = false
		}
		m.world.log("%s no longer runs %s: %s", m.name, m.world.specs[i], why)
		m.world.recordInterruption(m, i, why)
	}
	m.notifyAgent(i)
}

// crash makes a service exit with a failure.
func (m *machine) crash(i int, why string) {
	m.resources[i].failed = true
	m.deactivate(i, why)
}

// stopAfter stops a service after a delay, even if the requesting process exits first. If several stops are
// pending, the earliest applies.
func (m *machine) stopAfter(i int, after time.Duration, why string) {
	res := &m.resources[i]
	if res.stopsAt != 0 && res.stopsAt <= m.ticks()+after {
		return
	}
	res.stopGen++
	gen := res.stopGen
	res.stopsAt = m.ticks() + after
	m.world.afterAwake(after, m.init, func() {
		if res.stopGen == gen {
			m.deactivate(i, why)
		}
	})
}

// kill starts to kill a service. It returns how long that takes and whether the service will die. A service
// that survives is unkillable for the supervisor too, and is reported as blocked.
func (m *machine) kill(i int) (time.Duration, bool) {
	res, w := &m.resources[i], m.world
	takes := w.upTo(w.specs[i].policy.KillTimeout - res.budgetUsed)
	if w.opt.Weak == WeakSlowKill {
		takes *= 3
	}
	if res.present && (res.unkillable || w.faultChance(w.rates.failedKill)) {
		res.unkillable = true
		w.log("%s: %s cannot be killed", m.name, w.specs[i])
		return takes, false
	}
	m.stopAfter(i, takes, "killed")
	return takes, true
}

func (m *machine) boot() {
	m.boots++
	m.up = true
	m.leaseFile = time.Time{}
	m.savedDeadline = deadline.Held{}
	m.frozenUntil = 0
	m.suspendedUntil = 0
	m.resources = make([]osResource, len(m.world.specs))
	m.tenures = map[string]reconcile.Tenure{}
	m.kernel = &actor{machine: m, kernel: true}
	m.init = &actor{machine: m}
	m.filterInstalled = false
	m.flushed = false
	m.stoppedGracefully = false
	m.executor = nil
	m.unenforced = false
	m.graceUntil = 0
	m.storeFailed = false
	m.startSupervisor()
}

// powerOn boots the machine unless it is already up.
func (m *machine) powerOn() {
	if !m.up {
		m.boot()
	}
}

func (m *machine) powerOff() {
	m.world.log("%s loses power", m.name)
	if m.agent != nil {
		m.disk.crash(m.world)
		m.agent.dead = true
		m.agent = nil
	}
	if m.supervisor != nil {
		m.supervisor.dead = true
		m.supervisor = nil
	}
	m.kernel.dead, m.init.dead = true, true
	if m.executor != nil {
		m.executor.dead = true
	}
	m.up = false
	m.resources = make([]osResource, len(m.world.specs))
}

// suspend stops the machine for d, including all clocks except the boot and wall clocks.
func (m *machine) suspend(d time.Duration) {
	w := m.world
	m.suspendedUntil = w.now + d
	m.slept += d
	w.log("%s is suspended until %.3fs", m.name, m.suspendedUntil.Seconds())
	boot := m.kernel
	w.after(d, nil, func() { m.resume(boot, "wakes up") })
}

// freeze pauses the whole user space, including services. The kernel continues.
func (m *machine) freeze(d time.Duration) {
	w := m.world
	m.frozenUntil = w.now + d
	w.log("%s: all of user space is frozen until %.3fs", m.name, m.frozenUntil.Seconds())
	m.updateEnforcement()
	boot := m.kernel
	w.after(d, nil, func() { m.resume(boot, "resumes") })
}

// wakeGrace is the time that the supervisor needs to remove a VIP after the machine resumes. Until then, the
// node may respond on a VIP that it no longer owns (docs/reference/limitations.md).
const wakeGrace = 10 * time.Millisecond

// overdueKillTime is the time that a resumed process needs to kill a service whose lease has already expired.
const overdueKillTime = killTimeout + 500*time.Millisecond + wakeGrace

// resume handles the end of a freeze or suspend. boot is the kernel that was running when the pause began.
func (m *machine) resume(boot *actor, what string) {
	w, grace := m.world, wakeGrace
	if m.kernel != boot || !m.isUserSpaceRunning() {
		return
	}
	w.log("%s %s", m.name, what)
	if m.agent != nil { // An agent with a valid lease detects the pause at its next heartbeat.
		grace += m.agent.timing.Heartbeat + w.rates.margin/3
	}
	m.graceUntil = w.now + grace
	m.updateEnforcement()
	if m.agent != nil && !m.clock().Before(m.agent.lease.Until()) {
		m.agent.wakeReconciler() // The agent's lease expiry timer counts time in suspend.
	}
	w.after(grace+time.Microsecond, nil, func() {
		if m.graceUntil <= w.now {
			w.recheckOverlaps(m, true)
		}
	})
	w.after(grace+overdueKillTime+time.Microsecond, nil, func() { w.recheckOverlaps(m, false) })
}

// pausedUntil returns when the last paused part of the machine resumes.
func (m *machine) pausedUntil() time.Duration {
	until := max(m.frozenUntil, m.suspendedUntil)
	if m.agent != nil {
		until = max(until, m.agent.frozenUntil)
	}
	if m.supervisor != nil {
		until = max(until, m.supervisor.frozenUntil)
	}
	return until
}

// canEnforceLease reports whether a process on the machine could release resources when the lease expires.
func (m *machine) canEnforceLease() bool {
	// An agent without a configuration does not know what to release. The supervisor reads that from disk.
	if m.isAgentRunning() && m.agent.hasConfig() {
		return true
	}
	if m.isSupervisorRunning() {
		return true
	}
	// An executor acts only at its own deadline, which is too late for a new agent's shorter lease.
	if m.executor != nil && m.executor.isRunning() && !m.executorDeadline.After(m.leaseFile) {
		return true
	}
	return m.stoppedGracefully && max(m.frozenUntil, m.suspendedUntil) <= m.world.now
}

// updateEnforcement must be called whenever the result of canEnforceLease may have changed. When enforcement
// returns, the machine gets time to release overdue resources before overlaps count as violations again.
func (m *machine) updateEnforcement() {
	w := m.world
	if !m.up {
		return
	}
	m.enforcementGen++
	if !m.canEnforceLease() {
		m.unenforced = true
		return
	}
	if !m.unenforced {
		return
	}
	gen := m.enforcementGen
	wait := max(0, m.simDuration(m.leaseFile.Sub(m.clock()))) + overdueKillTime
	w.after(wait, nil, func() {
		if m.enforcementGen == gen && m.up {
			m.unenforced = false
			w.recheckOverlaps(m, true)
			w.recheckOverlaps(m, false)
		}
	})
}
