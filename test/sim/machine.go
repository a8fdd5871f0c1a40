package sim

import (
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/reconcile"
	"hacluster/internal/supervisor/deadline"
	"hacluster/resources"
)

// key is a resource with its constant properties.
type key struct {
	group, resource               string
	g                             int // index of the group
	address, exclusive, everyNode bool
	side                          bool // its group is served without it
	hot                           bool // its group is a hot standby
	policy                        cluster.ResourcePolicy
}

// machine is one node: power, clock, disk, a kernel, and an init that continues when agent and supervisor have died.
type machine struct {
	w       *World
	i       int
	name    string
	witness bool
	up      bool
	rate    float64 // of the boot clock
	offset  time.Duration
	skew    time.Duration // of the wall clock
	disk    *disk
	things  []thing       // by index into World.keys
	kernel  *actor        // of this boot
	init    *actor        // systemd and the services: all user space but agent and supervisor
	frozen  time.Duration // the whole user space, until then
	asleep  time.Duration // suspended until then
	slept   time.Duration // total time in suspend, including all of the present one

	kept      int               // newest timing that the agent applied, on disk: index into World.timings
	leaseFile time.Time         // end of the lease, as written by the newest agent
	promised  time.Duration     // the longest lease that a process of this machine may have promised, on file
	held      deadline.Held     // as an agent wrote it for a restarted supervisor
	renew     bool              // the last supervisor ended because the store could not be written
	gate      bool              // the gate is set up here
	flushed   bool              // and was flushed: everything passes
	emptied   time.Duration     // when
	links     map[string]string // how it reports that it is reached

	tenures    map[string]reconcile.Tenure // on file, for the next agent
	checkpoint checkpoint

	parent   *supervisor
	proc     *proc     // the agent; nil: does not run
	heir     *actor    // an executor
	inherits time.Time // when that acts, if no successor has a lease by then
	orderly  bool      // the supervisor ended in order: an executor handles what it knew of
	boots    int
	bounced  time.Duration // not again before

	slow time.Duration // its operating system is busy until then
	late time.Duration // see Options.Late

	carrierDeadline time.Duration // until when an online address waits for the cable
	unplugged       bool          // the cable to the clients is disconnected

	bare  bool // neither agent nor supervisor could enforce the end of a lease, now or just before
	watch int  // generation of that
	grace time.Duration
}

// thing is one resource as the operating system sees it: an address, or the processes of a service.
type thing struct {
	on     bool
	failed bool          // it crashed, and was neither started nor killed since
	hangs  time.Duration // since when it runs without responding, until its restart; 0: it responds
	back   time.Duration // when it responded again
	mute   time.Duration // how long it had not responded by then
	since  time.Duration // when it was turned on
	warm   time.Duration // when it serves
	stuck  bool          // survives a kill
	short  int           // crashes in a row without a long run in between
	gen    int           // of a stop in progress
	ends   time.Duration // when that ends it; 0: none is in progress
	epoch  uint64

	command int // the settings.command that a service was started with

	freeze      resources.FreezeState
	thawed      time.Duration // time of the latest thaw
	frozenEpoch uint64        // the latest epoch of its group when it was frozen
	budgetUsed  time.Duration // part of the stop budget that a failed freeze took

	life    time.Duration // of an address: the kernel removes it then; by the ticks of the kernel
	timed   time.Duration // when the kernel checks it next; 0: never
	tick    int           // generation of that
	open    time.Duration // its gate is open until then
	guarded bool          // it is behind the gate
	slept   time.Duration // of the machine, when it was armed
	lane    *lane         // the rules for its connections; nil: there were none
}

// clock is the boot-time clock. It keeps counting in suspend.
func (m *machine) clock() time.Time {
	now := m.w.now
	if m.w.opt.Weak == WeakSuspend {
		now -= m.slept
	}
	return m.clockAt(now)
}

// clockAt is what that clock said at an instant.
func (m *machine) clockAt(now time.Duration) time.Time {
	return bootBase.Add(m.offset + time.Duration(float64(now)*m.rate))
}

// wall is a machine's wall clock; slightly wrong, and used for windows only.
func (m *machine) wall() time.Time { return wallBase.Add(m.w.now + m.skew) }

// span turns a duration of this machine's clock into one of the simulation.
func (m *machine) span(d time.Duration) time.Duration { return time.Duration(float64(d) / m.rate) }

// ticks is the kernel's clock for its timers: it stops in suspend.
func (m *machine) ticks() time.Duration { return m.w.now - m.slept }

// serves reports whether the address answers clients, or the service runs: the subject of S1 and S2.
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

// turnOn makes a resource run; the guarantees are checked at once.
func (m *machine) turnOn(i int, epoch uint64) {
	t := &m.things[i]
	if t.on {
		if t.epoch != epoch { // it was here for connections that finish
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

// busy reports whether the operating system answers late now, and loses events.
func (m *machine) busy() bool { return m.slow > m.w.now && !m.w.quiet }

// changed is an event of the operating system.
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

// crash is the end of a service that nobody wanted.
func (m *machine) crash(i int, why string) {
	m.things[i].failed = true
	m.turnOff(i, why)
}

// end stops a service after a while, even if the requesting process ends. Of several requests the earliest end counts.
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

// kill kills a service and returns how long that takes; false: it does not die. A supervisor cannot end such a
// service either: it is reported as blocked, and only fencing ends it.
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

// powerOn boots a machine, unless the end of another fault has done so.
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

// suspend stops the machine and all its timers but the boot-time clock.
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

// wakeGrace is the time that a supervisor's timer and the removal of an address take after the machine has resumed.
// Until then the node may answer for what it lost meanwhile: a limit in docs/limits.md.
const wakeGrace = 10 * time.Millisecond

// lateKill is how long a late kill takes, by a resumed process that finds it due.
const lateKill = longestBudget + 500*time.Millisecond + wakeGrace

// backFrom is the end of a freeze or a sleep, in the boot that it began in.
func (m *machine) backFrom(boot *actor, what string) {
	w, grace := m.w, wakeGrace
	if !m.up || m.kernel != boot || m.asleep > w.now || m.frozen > w.now {
		return
	}
	w.log("%s %s", m.name, what)
	if m.proc != nil { // an agent with a valid lease detects it at its next heartbeat
		grace += m.proc.timing.Heartbeat + w.faults.margin/3
	}
	m.grace = w.now + grace
	m.guard()
	if m.proc != nil && !m.clock().Before(m.proc.lease.Until()) {
		m.proc.kickAct() // its timer for the end of the lease counts suspend
	}
	w.after(grace+time.Microsecond, nil, func() {
		if m.grace <= w.now {
			w.recheck(m, true)
		}
	})
	w.after(grace+lateKill+time.Microsecond, nil, func() { w.recheck(m, false) })
}

// stopped is until when a part of the machine is frozen or suspended.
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

// guarded reports whether agent or supervisor could enforce the end of the lease here: an agent that has a
// configuration, or a supervisor, which has the agent's report or the file. An agent that starts without state and
// receives no messages cannot, and an executor does not know of its successor's lease before its own time has come.
func (m *machine) guarded() bool {
	return m.proc != nil && m.proc.runs() && m.proc.knows() || m.parent != nil && m.parent.runs() ||
		m.heir != nil && m.heir.runs() && !m.inherits.After(m.leaseFile) || m.orderly && max(m.frozen, m.asleep) <= m.w.now
}

// guard is called whenever that may have changed. A resumed process finds what is overdue, and has the time of a kill.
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
