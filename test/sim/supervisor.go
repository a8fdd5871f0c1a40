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
	tracker        deadline.Tracker
	restarts       deadline.RestartPolicy
	inbox          []deadline.Message // messages that arrived while the supervisor was paused
	activeReleases int
	timerGen       int           // incremented to cancel the timer
	timerAt        time.Duration // 0 if the timer is not set
	agentStartedAt time.Duration
}

const (
	unitRestartDelay = 100 * time.Millisecond // RestartSec of the unit
	exitStoreFailure = 74                     // exit code of an agent whose store cannot be written
)

// startSupervisor starts the supervisor unless one is running, as the init system does.
func (m *machine) startSupervisor() {
	if !m.up || m.supervisor != nil {
		return
	}
	d := &supervisor{actor: actor{machine: m}, restarts: deadline.RestartPolicy{StoreFailureCode: exitStoreFailure, CanRestartSupervisor: true},
		tracker: deadline.Tracker{WasSuspendedSince: m.wasSuspendedSince}}
	d.tracker.AgentStarted(m.clock())
	if m.world.opt.Weak != WeakSavedDeadlineIgnored {
		d.tracker.Inherit(deadline.Predecessor{Held: &m.savedDeadline, Lease: m.leaseFile}, m.clock())
	}
	if m.storeFailed {
		d.restarts.InheritStoreFailure()
	}
	m.supervisor, m.stoppedGracefully, m.storeFailed = d, false, false
	m.world.log("%s starts its supervisor", m.name)
	d.startAgent()
}

// wasSuspendedSince reports whether the machine's total suspend time has grown beyond slept.
func (m *machine) wasSuspendedSince(slept time.Duration) bool {
	return m.slept != slept && m.world.opt.Weak != WeakSuspendIgnored
}

// startAgent starts the agent. The start fails if the agent of a previous supervisor still holds the lock on
// the store.
func (d *supervisor) startAgent() {
	m := d.machine
	d.readInbox()
	d.tracker.AgentStarted(m.clock())
	d.agentStartedAt = m.world.now
	if m.agent != nil {
		d.armTimer()
		d.onAgentExit(deadline.NoExitCode)
		return
	}
	m.startAgent()
	d.armTimer()
	m.updateEnforcement()
}

// onAgentExit restarts the agent or the whole unit. It first reads the agent's remaining messages, as the
// real supervisor does.
func (d *supervisor) onAgentExit(code int) {
	w := d.machine.world
	d.readInbox()
	next, pause := d.restarts.AgentExited(code, w.now-d.agentStartedAt)
	if next == deadline.RestartSupervisor {
		w.log("%s: its supervisor ends, because the store cannot be written", d.machine.name)
		d.machine.storeFailed = true
		d.exit()
		w.afterAwake(w.drawRestartDelay(), d.machine.init, d.machine.startSupervisor)
		return
	}
	w.afterAwake(pause+w.upTo(10*time.Millisecond), &d.actor, func() {
		if d.machine.agent == nil {
			d.startAgent()
		} else if d.machine.agent.supervisor != d {
			d.onAgentExit(deadline.NoExitCode)
		}
	})
}

// send delivers a message from the agent. A paused supervisor reads it as soon as it resumes.
func (d *supervisor) send(m deadline.Message) {
	if d.isRunning() {
		d.readInbox() // Keep the messages in order.
		d.handleMessage(m)
		return
	}
	if len(d.inbox) == 0 {
		d.machine.world.after(0, &d.actor, d.readInbox)
	}
	d.inbox = append(d.inbox, m)
}

func (d *supervisor) readInbox() {
	all := d.inbox
	d.inbox = nil
	for _, m := range all {
		d.handleMessage(m)
	}
}

func (d *supervisor) handleMessage(m deadline.Message) {
	d.tracker.Receive(m, d.machine.clock())
	if m.Until != nil {
		d.armTimer()
	}
}

// armTimer sets the timer to the tracker's next wakeup, unless it is already set to fire sooner. The timer
// counts time in suspend.
func (d *supervisor) armTimer() {
	w := d.machine.world
	at := w.now + max(10*time.Microsecond, d.machine.simDuration(d.tracker.NextWakeup().Sub(d.machine.clock())))
	if d.timerAt != 0 && d.timerAt <= at {
		return
	}
	d.timerGen++
	gen := d.timerGen
	d.timerAt = max(at, 1)
	fire := func() {
		if d.timerGen == gen {
			d.timerAt = 0
			d.onTimer()
		}
	}
	if w.opt.Weak == WeakSuspendIgnored {
		w.afterAwake(at-w.now, &d.actor, fire)
	} else {
		w.after(at-w.now, &d.actor, fire)
	}
}

func (d *supervisor) onTimer() {
	m := d.machine
	if m.world.opt.Weak != WeakSupervisorSkipsInbox {
		d.readInbox()
	}
	now := m.clock()
	t := d.tracker.Step(now)
	if !t.Release || m.world.opt.Weak == WeakSupervisorIgnoresExpiry {
		d.finishTask(t)
		return
	}
	if p := m.agent; p != nil && p.supervisor == d && p.reportedExpiry.After(now) && m.world.opt.Weak != WeakLateSupervisorDeadline {
		m.world.violate("L3: the supervisor of %s ends what runs under a lease", m.name)
	}
	d.activeReleases++
	d.armTimer()
	m.release(&d.actor, "the supervisor", t, func(gone bool, frozen []resources.Spec) {
		d.activeReleases--
		d.tracker.RecordRelease(t.Until, gone, m.clock(), frozen...)
		d.finishTask(t)
	})
}

// finishTask kills an unresponsive agent if the task requires that, and sets the timer again.
func (d *supervisor) finishTask(t deadline.Task) {
	if p := d.machine.agent; t.RestartAgent && p != nil && p.supervisor == d {
		d.machine.world.log("%s: the supervisor kills its silent agent", d.machine.name)
		d.machine.exitAgent()
	}
	d.armTimer()
}

// release removes all VIPs and freezes or kills the task's exclusive services. done receives the frozen
// services, and whether all others are gone.
func (m *machine) release(by *actor, who string, t deadline.Task, done func(gone bool, frozen []resources.Spec)) {
	w := m.world
	w.after(w.between(100*time.Microsecond, 3*time.Millisecond), by, func() {
		for i := range m.resources {
			if w.specs[i].isVIP && m.resources[i].present && !t.Recheck {
				// Draining connections break too, because only the agent knows about drains.
				w.excuseConns(w.specs[i].group, func(on *machine) bool { return on == m })
				m.deactivate(i, who)
			}
		}
		if !t.Recheck {
			m.endDrains(false)
		}
		m.freezeOrKillAll(by, t, func(frozen []resources.Spec) {
			done(!slices.ContainsFunc(slices.Concat(t.Kill, t.Freeze), func(s resources.Spec) bool {
				same := func(o resources.Spec) bool { return o.Group == s.Group && o.Name == s.Name }
				return m.resources[w.resourceIndex(s.Group, s.Name)].present && !slices.ContainsFunc(frozen, same)
			}), frozen)
		})
	})
}

// killAll starts to kill the given services and returns how long the caller has to wait.
func (m *machine) killAll(all []resources.Spec) (longest time.Duration) {
	for _, s := range all {
		if i := m.world.resourceIndex(s.Group, s.Name); m.resources[i].present {
			takes, _ := m.kill(i)
			longest = max(longest, min(takes, stopBudget)+time.Millisecond)
		}
	}
	return longest
}

// startExecutor starts the process that outlives the supervisor. It releases all resources when the lease
// expires, unless a new agent has obtained a later lease.
func (d *supervisor) startExecutor() {
	m, w := d.machine, d.machine.world
	if !d.tracker.IsHolding() {
		m.savedDeadline = deadline.Held{}
	}
	job, held := d.tracker.ExecutorJob(m.leaseFile)
	if !held {
		return
	}
	if w.opt.Weak == WeakExecutorAssumesSuccessor {
		job.LastLease = 0
	}
	executor := &actor{machine: m}
	if m.executor != nil {
		m.executor.dead = true // The new executor has the same job and more recent data.
	}
	m.executor, m.executorDeadline = executor, time.Unix(0, job.Until)
	tracker := job.NewTracker(m.clock(), m.wasSuspendedSince)
	var until time.Time
	var wait, carryOut func()
	wait = func() {
		t := tracker.Step(m.clock())
		if !t.Release {
			w.after(max(10*time.Microsecond, m.simDuration(t.Next.Sub(m.clock()))), executor, wait)
			return
		}
		until = t.Until
		carryOut()
	}
	carryOut = func() {
		if job.HasSuccessor(until, m.leaseFile) {
			m.exitExecutor(executor)
			return
		}
		m.release(executor, "the executor", deadline.Task{Kill: job.Kill}, func(gone bool, _ []resources.Spec) {
			if gone || m.clock().Sub(until) > deadline.MinReleaseTimeout {
				m.exitExecutor(executor)
				return
			}
			w.afterAwake(deadline.RetryInterval, executor, carryOut)
		})
	}
	wait()
}

func (m *machine) exitExecutor(executor *actor) {
	executor.dead = true
	if m.executor == executor {
		m.executor = nil
	}
	m.updateEnforcement()
}

// killSupervisor sends SIGKILL to the supervisor. The agent detects the closed socket, and the init system
// starts a new supervisor after restartDelay.
func (m *machine) killSupervisor(restartDelay time.Duration) {
	d := m.supervisor
	d.dead, m.supervisor = true, nil
	m.updateEnforcement()
	if p := m.agent; p != nil {
		m.world.after(m.world.upTo(time.Millisecond), &p.actor, p.onSupervisorDeath)
	}
	m.world.afterAwake(restartDelay, m.init, m.startSupervisor)
}

// onSupervisorDeath kills the exclusive services and exits. Without a supervisor, nothing would stop them if
// the agent froze.
func (p *agentProcess) onSupervisorDeath() {
	m, w := p.machine, p.world
	w.log("%s: its agent ends because the supervisor has died", m.name)
	p.abandoned = true
	kill := func() time.Duration { return m.killAll(p.exclusiveResources()) }
	w.after(kill(), &p.actor, func() { // The second kill catches starts that were in progress.
		p.driversClosed = true
		w.after(kill(), &p.actor, m.exitAgent)
	})
}

// stopGracefully stops the supervisor and the agent, leaves the resources running, and calls then.
func (m *machine) stopGracefully(then func()) {
	p := m.agent
	if p == nil || !p.isRunning() {
		m.exitSupervisorAndAgent()
		then()
		return
	}
	p.needs.Exiting = true
	p.stepLease(lease.NeedsChanged{Needs: p.needs})
	giveUpAt := m.world.now + time.Second
	var waitForLease func()
	waitForLease = func() { // The next agent needs a lease that is still valid.
		if m.agent == p && m.world.now < giveUpAt && p.lease.Until().Sub(m.clock()) < p.timing.Longest/2 {
			m.world.after(time.Millisecond, m.init, waitForLease)
			return
		}
		if m.agent == p {
			m.exitSupervisorAndAgent()
		}
		then()
	}
	waitForLease()
}

// exitSupervisorAndAgent makes both processes exit now.
func (m *machine) exitSupervisorAndAgent() {
	if d := m.supervisor; d != nil && !d.isRunning() {
		m.exitAgent() // A paused supervisor cannot exit. It restarts the agent later.
		return
	} else if d != nil {
		d.exit()
	}
	m.exitAgent()
	m.updateEnforcement()
}

// exit ends the supervisor gracefully and leaves an executor behind.
func (d *supervisor) exit() {
	m := d.machine
	d.startExecutor()
	m.stoppedGracefully = true
	if d.activeReleases > 0 { // The real supervisor completes a release before it exits.
		m.release(&actor{machine: m}, "the supervisor", deadline.Task{Kill: d.tracker.KillList()}, func(bool, []resources.Spec) {})
	}
	d.dead, m.supervisor = true, nil
	m.updateEnforcement()
}

func (m *machine) exitAgent() {
	p := m.agent
	if p == nil {
		return
	}
	p.dead, m.agent = true, nil
	m.updateEnforcement()
	code := deadline.NoExitCode
	if p.storeFailed {
		code = exitStoreFailure
	}
	if d := m.supervisor; d != nil && p.supervisor == d {
		m.world.after(m.world.upTo(time.Millisecond), &d.actor, func() { d.onAgentExit(code) })
	}
}
