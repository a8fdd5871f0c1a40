package sim

import (
	"slices"
	"time"

	"hacluster/internal/lease"
	"hacluster/internal/supervisor/deadline"
	"hacluster/resources"
)

// supervisor is the parent process of the agent. Package deadline makes its decisions, as in production.
type supervisor struct {
	actor
	clock   deadline.Tracker
	starts  deadline.RestartPolicy
	waiting []deadline.Message // messages that arrived while the supervisor was paused
	busy    int
	gen     int           // incremented to cancel the timer
	set     time.Duration // 0 if the timer is not set
	begun   time.Duration
}

const (
	restartAfter = 100 * time.Millisecond // RestartSec of the unit
	storeBroken  = 74                     // exit code of an agent whose store cannot be written
)

// startSupervisor starts the supervisor unless one is running, as the init system does.
func (m *machine) startParent() {
	if !m.up || m.parent != nil {
		return
	}
	d := &supervisor{actor: actor{m: m}, starts: deadline.RestartPolicy{StoreFailureCode: storeBroken, CanRestartSupervisor: true},
		clock: deadline.Tracker{WasSuspendedSince: m.suspended}}
	d.clock.AgentStarted(m.clock())
	if m.w.opt.Weak != WeakFile {
		d.clock.Inherit(deadline.Predecessor{Held: &m.held, Lease: m.leaseFile}, m.clock())
	}
	if m.renew {
		d.starts.InheritStoreFailure()
	}
	m.parent, m.orderly, m.renew = d, false, false
	m.w.log("%s starts its supervisor", m.name)
	d.startAgent()
}

// wasSuspendedSince reports whether the machine's total suspend time has grown beyond slept.
func (m *machine) suspended(slept time.Duration) bool {
	return m.slept != slept && m.w.opt.Weak != WeakSuspend
}

// startAgent starts the agent. The start fails if the agent of a previous supervisor still holds the lock on
// the store.
func (d *supervisor) startAgent() {
	m := d.m
	d.drain()
	d.clock.AgentStarted(m.clock())
	d.begun = m.w.now
	if m.proc != nil {
		d.arm()
		d.ended(deadline.NoExitCode)
		return
	}
	m.startAgent()
	d.arm()
	m.guard()
}

// onAgentExit restarts the agent or the whole unit. It first reads the agent's remaining messages, as the
// real supervisor does.
func (d *supervisor) ended(code int) {
	w := d.m.w
	d.drain()
	next, pause := d.starts.AgentExited(code, w.now-d.begun)
	if next == deadline.RestartSupervisor {
		w.log("%s: its supervisor ends, because the store cannot be written", d.m.name)
		d.m.renew = true
		d.end()
		w.timer(w.restart(), d.m.init, d.m.startParent)
		return
	}
	w.timer(pause+w.upTo(10*time.Millisecond), &d.actor, func() {
		if d.m.proc == nil {
			d.startAgent()
		} else if d.m.proc.parent != d {
			d.ended(deadline.NoExitCode)
		}
	})
}

// send delivers a message from the agent. A paused supervisor reads it as soon as it resumes.
func (d *supervisor) tell(m deadline.Message) {
	if d.runs() {
		d.drain() // Keep the messages in order.
		d.hear(m)
		return
	}
	if len(d.waiting) == 0 {
		d.m.w.after(0, &d.actor, d.drain)
	}
	d.waiting = append(d.waiting, m)
}

func (d *supervisor) drain() {
	all := d.waiting
	d.waiting = nil
	for _, m := range all {
		d.hear(m)
	}
}

func (d *supervisor) hear(m deadline.Message) {
	d.clock.Receive(m, d.m.clock())
	if m.Until != nil {
		d.arm()
	}
}

// armTimer sets the timer to the tracker's next wakeup, unless it is already set to fire sooner. The timer
// counts time in suspend.
func (d *supervisor) arm() {
	w := d.m.w
	at := w.now + max(10*time.Microsecond, d.m.span(d.clock.NextWakeup().Sub(d.m.clock())))
	if d.set != 0 && d.set <= at {
		return
	}
	d.gen++
	gen := d.gen
	d.set = max(at, 1)
	ring := func() {
		if d.gen == gen {
			d.set = 0
			d.due()
		}
	}
	if w.opt.Weak == WeakSuspend {
		w.timer(at-w.now, &d.actor, ring)
	} else {
		w.after(at-w.now, &d.actor, ring)
	}
}

func (d *supervisor) due() {
	m := d.m
	if m.w.opt.Weak != WeakThaw {
		d.drain()
	}
	now := m.clock()
	t := d.clock.Step(now)
	if !t.Release || m.w.opt.Weak == WeakDeaf {
		d.did(t)
		return
	}
	if p := m.proc; p != nil && p.parent == d && p.ends.After(now) && m.w.opt.Weak != WeakFresh {
		m.w.broken("L3: the supervisor of %s ends what runs under a lease", m.name)
	}
	d.busy++
	d.arm()
	m.release(&d.actor, "the supervisor", t, func(gone bool, frozen []resources.Spec) {
		d.busy--
		d.clock.RecordRelease(t.Until, gone, m.clock(), frozen...)
		d.did(t)
	})
}

// finishTask kills an unresponsive agent if the task requires that, and sets the timer again.
func (d *supervisor) did(t deadline.Task) {
	if p := d.m.proc; t.RestartAgent && p != nil && p.parent == d {
		d.m.w.log("%s: the supervisor kills its silent agent", d.m.name)
		d.m.endAgent()
	}
	d.arm()
}

// release removes all VIPs and freezes or kills the task's exclusive services. done receives the frozen
// services, and whether all others are gone.
func (m *machine) release(by *actor, who string, t deadline.Task, done func(gone bool, frozen []resources.Spec)) {
	w := m.w
	w.after(w.between(100*time.Microsecond, 3*time.Millisecond), by, func() {
		for i := range m.things {
			if w.keys[i].address && m.things[i].on && !t.Recheck {
				// Draining connections break too, because only the agent knows about drains.
				w.excuse(w.keys[i].group, func(on *machine) bool { return on == m })
				m.turnOff(i, who)
			}
		}
		if !t.Recheck {
			m.endDrains(false)
		}
		m.freezeOrKillAll(by, t, func(frozen []resources.Spec) {
			done(!slices.ContainsFunc(slices.Concat(t.Kill, t.Freeze), func(s resources.Spec) bool {
				same := func(o resources.Spec) bool { return o.Group == s.Group && o.Name == s.Name }
				return m.things[w.index(s.Group, s.Name)].on && !slices.ContainsFunc(frozen, same)
			}), frozen)
		})
	})
}

// killAll starts to kill the given services and returns how long the caller has to wait.
func (m *machine) killAll(all []resources.Spec) (longest time.Duration) {
	for _, s := range all {
		if i := m.w.index(s.Group, s.Name); m.things[i].on {
			takes, _ := m.kill(i)
			longest = max(longest, min(takes, longestBudget)+time.Millisecond)
		}
	}
	return longest
}

// startExecutor starts the process that outlives the supervisor. It releases all resources when the lease
// expires, unless a new agent has obtained a later lease.
func (d *supervisor) leaveExecutor() {
	m, w := d.m, d.m.w
	if !d.clock.IsHolding() {
		m.held = deadline.Held{}
	}
	o, held := d.clock.ExecutorJob(m.leaseFile)
	if !held {
		return
	}
	if w.opt.Weak == WeakHeir {
		o.LastLease = 0
	}
	heir := &actor{m: m}
	if m.heir != nil {
		m.heir.dead = true // The new executor has the same job and more recent data.
	}
	m.heir, m.inherits = heir, time.Unix(0, o.Until)
	c := o.NewTracker(m.clock(), m.suspended)
	var until time.Time
	var wait, carryOut func()
	wait = func() {
		t := c.Step(m.clock())
		if !t.Release {
			w.after(max(10*time.Microsecond, m.span(t.Next.Sub(m.clock()))), heir, wait)
			return
		}
		until = t.Until
		carryOut()
	}
	carryOut = func() {
		if o.HasSuccessor(until, m.leaseFile) {
			m.inherited(heir)
			return
		}
		m.release(heir, "the executor", deadline.Task{Kill: o.Kill}, func(gone bool, _ []resources.Spec) {
			if gone || m.clock().Sub(until) > deadline.MinReleaseTimeout {
				m.inherited(heir)
				return
			}
			w.timer(deadline.RetryInterval, heir, carryOut)
		})
	}
	wait()
}

func (m *machine) inherited(heir *actor) {
	heir.dead = true
	if m.heir == heir {
		m.heir = nil
	}
	m.guard()
}

// killSupervisor sends SIGKILL to the supervisor. The agent detects the closed socket, and the init system
// starts a new supervisor after restartDelay.
func (m *machine) killParent(back time.Duration) {
	d := m.parent
	d.dead, m.parent = true, nil
	m.guard()
	if p := m.proc; p != nil {
		m.w.after(m.w.upTo(time.Millisecond), &p.actor, p.abandon)
	}
	m.w.timer(back, m.init, m.startParent)
}

// onSupervisorDeath kills the exclusive services and exits. Without a supervisor, nothing would stop them if
// the agent froze.
func (p *proc) abandon() {
	m, w := p.m, p.w
	w.log("%s: its agent ends because the supervisor has died", m.name)
	p.abandoned = true
	kill := func() time.Duration { return m.killAll(p.exclusive()) }
	w.after(kill(), &p.actor, func() { // The second kill catches starts that were in progress.
		p.ended = true
		w.after(kill(), &p.actor, m.endAgent)
	})
}

// stopGracefully stops the supervisor and the agent, leaves the resources running, and calls then.
func (m *machine) stop(then func()) {
	p := m.proc
	if p == nil || !p.runs() {
		m.endBoth()
		then()
		return
	}
	p.needs.Exiting = true
	p.step(lease.NeedsChanged{Needs: p.needs})
	last := m.w.now + time.Second
	var look func()
	look = func() { // The next agent needs a lease that is still valid.
		if m.proc == p && m.w.now < last && p.lease.Until().Sub(m.clock()) < p.timing.Longest/2 {
			m.w.after(time.Millisecond, m.init, look)
			return
		}
		if m.proc == p {
			m.endBoth()
		}
		then()
	}
	look()
}

// exitSupervisorAndAgent makes both processes exit now.
func (m *machine) endBoth() {
	if d := m.parent; d != nil && !d.runs() {
		m.endAgent() // A paused supervisor cannot exit. It restarts the agent later.
		return
	} else if d != nil {
		d.end()
	}
	m.endAgent()
	m.guard()
}

// exit ends the supervisor gracefully and leaves an executor behind.
func (d *supervisor) end() {
	m := d.m
	d.leaveExecutor()
	m.orderly = true
	if d.busy > 0 { // The real supervisor completes a release before it exits.
		m.release(&actor{m: m}, "the supervisor", deadline.Task{Kill: d.clock.KillList()}, func(bool, []resources.Spec) {})
	}
	d.dead, m.parent = true, nil
	m.guard()
}

func (m *machine) endAgent() {
	p := m.proc
	if p == nil {
		return
	}
	p.dead, m.proc = true, nil
	m.guard()
	code := deadline.NoExitCode
	if p.failing {
		code = storeBroken
	}
	if d := m.parent; d != nil && p.parent == d {
		m.w.after(m.w.upTo(time.Millisecond), &d.actor, func() { d.ended(code) })
	}
}
