package sim

import (
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/reconcile"
	"hacluster/internal/supervisor/deadline"
	"hacluster/resources"
)

// resourceSpec holds the properties of a resource that do not change during a run.
type key struct {
	group, resource               string
	g                             int
	address, exclusive, everyNode bool
	side                          bool // the group is available without this resource
	hot                           bool // the group has a hot standby
	policy                        cluster.ResourcePolicy
}

// machine is one node with its clocks, disk, kernel and processes. Its services and its init system keep
// running when the agent and the supervisor die.
type machine struct {
	w       *World
	i       int
	name    string
	witness bool
	up      bool
	rate    float64 // speed of the boot clock relative to simulated time
	offset  time.Duration
	skew    time.Duration
	disk    *disk
	things  []thing       // indexed like World.specs
	kernel  *actor        // replaced at every boot
	init    *actor        // all of user space except the agent and the supervisor
	frozen  time.Duration // applies to all of user space
	asleep  time.Duration
	slept   time.Duration // total time in suspend, including all of a current suspend

	kept      int           // on disk: the last applied timing, as an index into World.timings
	leaseFile time.Time     // on disk: the lease expiry that an agent wrote last
	promised  time.Duration // on disk: the longest promise that an agent here may have made
	held      deadline.Held // on disk: the record for a restarted supervisor
	renew     bool          // the last supervisor exited because of a store failure
	gate      bool
	flushed   bool // the nftables ruleset was flushed, so all packets pass
	emptied   time.Duration
	links     map[string]string // cached result of World.links

	tenures    map[string]reconcile.Tenure // on disk, for the next agent
	checkpoint checkpoint

	parent   *supervisor
	proc     *proc     // nil if no agent is running
	heir     *actor    // enforces the lease after the supervisor has exited
	inherits time.Time // when the executor acts, unless a new agent has a lease by then
	orderly  bool      // the supervisor exited and left any resources to an executor
	boots    int
	bounced  time.Duration // earliest time at which maybeKillAfterRelease acts again

	slow time.Duration // the operating system responds slowly until then
	late time.Duration // see Options.VIPRemovalDelay

	carrierDeadline time.Duration // until when an online VIP tolerates a missing carrier
	unplugged       bool          // the cable to the clients is disconnected

	bare  bool // no process can enforce lease expiry, or none could until recently
	watch int  // incremented by updateEnforcement
	grace time.Duration
}

// osResource is a resource as the operating system sees it: a VIP, or the processes of a service.
type thing struct {
	on     bool
	failed bool          // it crashed and has not been started or killed since
	hangs  time.Duration // 0 if the service is not hung
	back   time.Duration
	mute   time.Duration
	since  time.Duration
	warm   time.Duration // when the service finishes starting
	stuck  bool
	short  int           // consecutive crashes soon after a start
	gen    int           // incremented to cancel a pending stop
	ends   time.Duration // in ticks; 0 if no stop is pending
	epoch  uint64

	command int // the settings.command that a service was started with

	freeze      resources.FreezeState
	thawed      time.Duration
	frozenEpoch uint64        // the latest epoch of its group when it was frozen
	budgetUsed  time.Duration // part of the stop budget that a failed freeze took

	life    time.Duration // end of a VIP's lifetime, in ticks
	timed   time.Duration // when the kernel next checks the lifetime, in ticks; 0 for never
	tick    int           // incremented to cancel a pending check
	open    time.Duration // when the filter starts to drop the VIP's packets, in ticks
	guarded bool          // the filter has a rule for the VIP
	slept   time.Duration // machine.slept when the lifetime or the filter was last renewed
	lane    *lane         // created on demand
}

// clock reads the machine's boot clock, which keeps counting during suspend.
func (m *machine) clock() time.Time {
	now := m.w.now
	if m.w.opt.Weak == WeakSuspend {
		now -= m.slept
	}
	return m.clockAt(now)
}

// clockAt converts a simulated instant to a reading of the boot clock.
func (m *machine) clockAt(now time.Duration) time.Time {
	return bootBase.Add(m.offset + time.Duration(float64(now)*m.rate))
}

// wall reads the machine's wall clock, which may be wrong. Leases never depend on it.
func (m *machine) wall() time.Time { return wallBase.Add(m.w.now + m.skew) }

// simDuration converts a duration on this machine's clock to simulated time.
func (m *machine) span(d time.Duration) time.Duration { return time.Duration(float64(d) / m.rate) }

// ticks reads the clock of the kernel's timers, which stops during suspend.
func (m *machine) ticks() time.Duration { return m.w.now - m.slept }

// isActive reports whether resource i is a VIP that responds to clients or a service that is executing. S1
// and S2 are defined in these terms.
func (m *machine) serves(i int) bool {
	t := &m.things[i]
	switch {
	case !t.on || !m.up || m.asleep > m.w.now:
		return false
	case !m.w.keys[i].address:
		return m.frozen <= m.w.now && !t.freeze.Confirmed
	}
	return m.passes(t)
}

// activate adds a VIP or starts a service, and checks S1, S2 and S3.
func (m *machine) turnOn(i int, epoch uint64) {
	t := &m.things[i]
	if t.on {
		if t.epoch != epoch { // The VIP was still present for a drain.
			t.epoch = epoch
			m.w.checkEpoch(m, i, epoch)
		}
		return
	}
	t.on, t.stuck, t.failed, t.epoch, t.hangs, t.since, t.warm = true, false, false, epoch, 0, m.w.now, 0
	m.w.log("%s runs %s/%s (epoch %d)", m.name, m.w.keys[i].group, m.w.keys[i].resource, epoch)
	m.w.checkEpoch(m, i, epoch)
	if m.serves(i) {
		m.w.checkStart(m, i)
	}
	m.changed(i)
}

// isBusy reports whether the operating system currently responds late and loses events.
func (m *machine) busy() bool { return m.slow > m.w.now && !m.w.quiet }

// notifyAgent delivers the operating system's change event for resource i. A busy system loses half of its
// events.
func (m *machine) changed(i int) {
	if m.proc != nil && !(m.busy() && m.w.chance(0.5)) {
		m.proc.ask(i)
	}
}

func (m *machine) turnOff(i int, why string) {
	t := &m.things[i]
	t.gen++
	t.ends, t.freeze, t.budgetUsed = 0, resources.FreezeState{}, 0
	if t.on {
		t.on, t.stuck, t.open = false, false, 0
		if t.lane != nil {
			t.lane.gave = false
		}
		m.w.log("%s no longer runs %s/%s: %s", m.name, m.w.keys[i].group, m.w.keys[i].resource, why)
		m.w.gone(m, i, why)
	}
	m.changed(i)
}

// crash makes a service exit with a failure.
func (m *machine) crash(i int, why string) {
	m.things[i].failed = true
	m.turnOff(i, why)
}

// stopAfter stops a service after a delay, even if the requesting process exits first. If several stops are
// pending, the earliest applies.
func (m *machine) end(i int, after time.Duration, why string) {
	t := &m.things[i]
	if t.ends != 0 && t.ends <= m.ticks()+after {
		return
	}
	t.gen++
	gen := t.gen
	t.ends = m.ticks() + after
	m.w.timer(after, m.init, func() {
		if t.gen == gen {
			m.turnOff(i, why)
		}
	})
}

// kill starts to kill a service. It returns how long that takes and whether the service will die. A service
// that survives is unkillable for the supervisor too, and is reported as blocked.
func (m *machine) kill(i int) (time.Duration, bool) {
	t, w := &m.things[i], m.w
	takes := w.upTo(w.keys[i].policy.StopBudget - t.budgetUsed)
	if w.opt.Weak == WeakSlow {
		takes *= 3
	}
	if t.on && (t.stuck || !w.quiet && w.chance(w.faults.refusal)) {
		t.stuck = true
		w.log("%s: %s/%s does not die", m.name, w.keys[i].group, w.keys[i].resource)
		return takes, false
	}
	m.end(i, takes, "killed")
	return takes, true
}

func (m *machine) boot() {
	m.boots++
	m.up, m.leaseFile, m.held, m.frozen, m.asleep = true, time.Time{}, deadline.Held{}, 0, 0
	m.things, m.tenures = make([]thing, len(m.w.keys)), map[string]reconcile.Tenure{}
	m.kernel, m.init = &actor{m: m, kernel: true}, &actor{m: m}
	m.gate, m.flushed, m.orderly, m.heir = false, false, false, nil
	m.bare, m.grace, m.renew = false, 0, false
	m.startParent()
}

// powerOn boots the machine unless it is already up.
func (m *machine) powerOn() {
	if !m.up {
		m.boot()
	}
}

func (m *machine) powerOff() {
	m.w.log("%s loses power", m.name)
	if m.proc != nil {
		m.disk.crash(m.w)
		m.proc.dead, m.proc = true, nil
	}
	if m.parent != nil {
		m.parent.dead, m.parent = true, nil
	}
	m.kernel.dead, m.init.dead = true, true
	if m.heir != nil {
		m.heir.dead = true
	}
	m.up = false
	m.things = make([]thing, len(m.w.keys))
}

// suspend stops the machine for d, including all clocks except the boot and wall clocks.
func (m *machine) suspend(d time.Duration) {
	w := m.w
	m.asleep = w.now + d
	m.slept += d
	w.log("%s is suspended until %.3fs", m.name, m.asleep.Seconds())
	boot := m.kernel
	w.after(d, nil, func() { m.backFrom(boot, "wakes up") })
}

// freeze pauses the whole user space, including services. The kernel continues.
func (m *machine) freeze(d time.Duration) {
	w := m.w
	m.frozen = w.now + d
	w.log("%s: all of user space is frozen until %.3fs", m.name, m.frozen.Seconds())
	m.guard()
	boot := m.kernel
	w.after(d, nil, func() { m.backFrom(boot, "goes on") })
}

// wakeGrace is the time that the supervisor needs to remove a VIP after the machine resumes. Until then, the
// node may respond on a VIP that it no longer owns (docs/limits.md).
const wakeGrace = 10 * time.Millisecond

// overdueKillTime is the time that a resumed process needs to kill a service whose lease has already expired.
const lateKill = longestBudget + 500*time.Millisecond + wakeGrace

// resume handles the end of a freeze or suspend. boot is the kernel that was running when the pause began.
func (m *machine) backFrom(boot *actor, what string) {
	w, grace := m.w, wakeGrace
	if !m.up || m.kernel != boot || m.asleep > w.now || m.frozen > w.now {
		return
	}
	w.log("%s %s", m.name, what)
	if m.proc != nil { // An agent with a valid lease detects the pause at its next heartbeat.
		grace += m.proc.timing.Heartbeat + w.faults.margin/3
	}
	m.grace = w.now + grace
	m.guard()
	if m.proc != nil && !m.clock().Before(m.proc.lease.Until()) {
		m.proc.kickAct() // The agent's lease expiry timer counts time in suspend.
	}
	w.after(grace+time.Microsecond, nil, func() {
		if m.grace <= w.now {
			w.recheck(m, true)
		}
	})
	w.after(grace+lateKill+time.Microsecond, nil, func() { w.recheck(m, false) })
}

// pausedUntil returns when the last paused part of the machine resumes.
func (m *machine) stopped() time.Duration {
	until := max(m.frozen, m.asleep)
	if m.proc != nil {
		until = max(until, m.proc.frozen)
	}
	if m.parent != nil {
		until = max(until, m.parent.frozen)
	}
	return until
}

// canEnforceLease reports whether a process on the machine could release resources when the lease expires.
func (m *machine) guarded() bool {
	return m.proc != nil && m.proc.runs() && m.proc.knows() || m.parent != nil && m.parent.runs() ||
		m.heir != nil && m.heir.runs() && !m.inherits.After(m.leaseFile) || m.orderly && max(m.frozen, m.asleep) <= m.w.now
}

// updateEnforcement must be called whenever the result of canEnforceLease may have changed. When enforcement
// returns, the machine gets time to release overdue resources before overlaps count as violations again.
func (m *machine) guard() {
	w := m.w
	if !m.up {
		return
	}
	m.watch++
	if !m.guarded() {
		m.bare = true
		return
	}
	if !m.bare {
		return
	}
	watch := m.watch
	wait := max(0, m.span(m.leaseFile.Sub(m.clock()))) + lateKill
	w.after(wait, nil, func() {
		if m.watch == watch && m.up {
			m.bare = false
			w.recheck(m, true)
			w.recheck(m, false)
		}
	})
}
