package sim

import (
	"slices"
	"time"

	"hacluster/internal/lease"
	"hacluster/internal/supervisor/deadline"
	"hacluster/resources"
)

// supervisor is the parent of the agent. Package deadline decides, as in package supervisor; this file has its line,
// its timer and its processes.
type supervisor struct {
	actor
	clock   deadline.Tracker
	starts  deadline.RestartPolicy
	waiting []deadline.Message // received while it was frozen
	busy    int                // releases that are not complete
	gen     int                // of the timer
	set     time.Duration      // when it fires; 0: not set
	begun   time.Duration      // of the agent
}

const (
	restartAfter = 100 * time.Millisecond // RestartSec of the unit
	storeBroken  = 74                     // exit code of an agent whose store cannot be written
)

// startParent starts the supervisor, as init does.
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

// suspended reports whether the machine was suspended since its total suspend time was this.
func (m *machine) suspended(slept time.Duration) bool {
	return m.slept != slept && m.w.opt.Weak != WeakSuspend
}

// startAgent starts the agent, unless one of a previous supervisor still runs: that one has the store locked.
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

// ended is called when the agent has ended. Its last message counts: a supervisor that was frozen reads the line to its
// end first.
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

// tell is a message of the agent. A frozen supervisor reads it when it resumes, before it does anything else.
func (d *supervisor) tell(m deadline.Message) {
	if d.runs() {
		d.drain() // the messages stay in order
		d.hear(m)
		return
	}
	if len(d.waiting) == 0 {
		d.m.w.after(0, &d.actor, d.drain)
	}
	d.waiting = append(d.waiting, m)
}

// drain reads the messages received meanwhile.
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

// arm sets the timer, which counts boot time; one that fires too early is set again.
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

// did follows a release.
func (d *supervisor) did(t deadline.Task) {
	if p := d.m.proc; t.RestartAgent && p != nil && p.parent == d {
		d.m.w.log("%s: the supervisor kills its silent agent", d.m.name)
		d.m.endAgent()
	}
	d.arm()
}

// release removes every address and freezes or kills exclusive resources. done gets those that are frozen, and whether
// all others are proven gone.
func (m *machine) release(by *actor, who string, t deadline.Task, done func(gone bool, frozen []resources.Spec)) {
	w := m.w
	w.after(w.between(100*time.Microsecond, 3*time.Millisecond), by, func() {
		for i := range m.things {
			if w.keys[i].address && m.things[i].on && !t.Recheck {
				// With the address, connections end that finish here: after a crash nobody knows what else it serves.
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

// killAll kills resources and returns how long that takes.
func (m *machine) killAll(all []resources.Spec) (longest time.Duration) {
	for _, s := range all {
		if i := m.w.index(s.Group, s.Name); m.things[i].on {
			takes, _ := m.kill(i)
			longest = max(longest, min(takes, longestBudget)+time.Millisecond)
		}
	}
	return longest
}

// leaveExecutor starts an executor: at the end of the lease it ends everything, unless a successor has a later lease.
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
		m.heir.dead = true // the newest has the latest data; both would do the same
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

// inherited is the end of an executor.
func (m *machine) inherited(heir *actor) {
	heir.dead = true
	if m.heir == heir {
		m.heir = nil
	}
	m.guard()
}

// killParent is SIGKILL for the supervisor. The agent detects it by the closed socket, when it runs; init starts
// another supervisor.
func (m *machine) killParent(back time.Duration) {
	d := m.parent
	d.dead, m.parent = true, nil
	m.guard()
	if p := m.proc; p != nil {
		m.w.after(m.w.upTo(time.Millisecond), &p.actor, p.abandon)
	}
	m.w.timer(back, m.init, m.startParent)
}

// abandon is the reaction of an agent whose supervisor has died: if the agent were frozen now, nothing would end what
// it holds.
func (p *proc) abandon() {
	m, w := p.m, p.w
	w.log("%s: its agent ends because the supervisor has died", m.name)
	p.abandoned = true
	kill := func() time.Duration { return m.killAll(p.exclusive()) }
	w.after(kill(), &p.actor, func() { // then what was about to start, as node.Node does
		p.ended = true
		w.after(kill(), &p.actor, m.endAgent)
	})
}

// stop ends supervisor and agent in order; an executor stays. then is called afterwards.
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
	look = func() { // the next process must find a lease that is still valid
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

// endBoth ends supervisor and agent now.
func (m *machine) endBoth() {
	if d := m.parent; d != nil && !d.runs() {
		m.endAgent() // a frozen process does not end in order; the agent is started again
		return
	} else if d != nil {
		d.end()
	}
	m.endAgent()
	m.guard()
}

// end is the end of a supervisor that leaves an executor.
func (d *supervisor) end() {
	m := d.m
	d.leaveExecutor()
	m.orderly = true
	if d.busy > 0 { // it does not end before the release is complete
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
