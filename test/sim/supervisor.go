package sim

import (
	"slices"
	"time"

	"hacluster/internal/core/lease"
	"hacluster/internal/guard/supervisor/deadline"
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
	sup := &supervisor{actor: actor{machine: m}, restarts: deadline.RestartPolicy{StoreFailureCode: exitStoreFailure,
		CanRestartSupervisor: true},
		tracker: deadline.Tracker{WasSuspendedSince: m.wasSuspendedSince}}
	sup.tracker.AgentStarted(m.clock())
	if m.world.opt.Weak != WeakSavedDeadlineIgnored {
		sup.tracker.Inherit(deadline.Predecessor{Held: &m.savedDeadline, Lease: m.leaseFile}, m.clock())
	}
	if m.storeFailed {
		sup.restarts.InheritStoreFailure()
	}
	m.supervisor = sup
	m.stoppedGracefully = false
	m.storeFailed = false
	m.world.log("%s starts its supervisor", m.name)
	sup.startAgent()
}

// wasSuspendedSince reports whether the machine's total suspend time has grown beyond slept.
func (m *machine) wasSuspendedSince(slept time.Duration) bool {
	return m.slept != slept && m.world.opt.Weak != WeakSuspendIgnored
}

// startAgent starts the agent. The start fails if the agent of a previous supervisor still holds the lock on
// the store.
func (sup *supervisor) startAgent() {
	m := sup.machine
	sup.readInbox()
	sup.tracker.AgentStarted(m.clock())
	sup.agentStartedAt = m.world.now
	if m.agent != nil {
		sup.armTimer()
		sup.onAgentExit(deadline.NoExitCode)
		return
	}
	if m.disk.full {
		sup.armTimer()
		sup.onAgentExit(exitStoreFailure)
		return
	}
	m.startAgent()
	sup.armTimer()
	m.updateEnforcement()
}

// onAgentExit restarts the agent or the whole unit. It first reads the agent's remaining messages, as the
// real supervisor does.
func (sup *supervisor) onAgentExit(code int) {
	w := sup.machine.world
	sup.readInbox()
	next, pause := sup.restarts.AgentExited(code, w.now-sup.agentStartedAt)
	if next == deadline.RestartSupervisor {
		w.log("%s: its supervisor exits because the store cannot be written", sup.machine.name)
		sup.machine.storeFailed = true
		sup.exit()
		w.afterAwake(w.drawRestartDelay(), sup.machine.init, sup.machine.startSupervisor)
		return
	}
	w.afterAwake(pause+w.upTo(10*time.Millisecond), &sup.actor, func() {
		if sup.machine.agent == nil {
			sup.startAgent()
		} else if sup.machine.agent.supervisor != sup {
			sup.onAgentExit(deadline.NoExitCode)
		}
	})
}

// send delivers a message from the agent. A paused supervisor reads it as soon as it resumes.
func (sup *supervisor) send(m deadline.Message) {
	if sup.isRunning() {
		sup.readInbox() // Keep the messages in order.
		sup.handleMessage(m)
		return
	}
	if len(sup.inbox) == 0 {
		sup.machine.world.after(0, &sup.actor, sup.readInbox)
	}
	sup.inbox = append(sup.inbox, m)
}

func (sup *supervisor) readInbox() {
	all := sup.inbox
	sup.inbox = nil
	for _, m := range all {
		sup.handleMessage(m)
	}
}

func (sup *supervisor) handleMessage(m deadline.Message) {
	sup.tracker.Receive(m, sup.machine.clock())
	if m.Until != nil {
		sup.armTimer()
	}
}

// armTimer sets the timer to the tracker's next wakeup, unless it is already set to fire sooner. The timer
// counts time in suspend.
func (sup *supervisor) armTimer() {
	w := sup.machine.world
	at := w.now + sup.machine.delayUntil(sup.tracker.NextWakeup())
	if sup.timerAt != 0 && sup.timerAt <= at {
		return
	}
	sup.timerGen++
	gen := sup.timerGen
	sup.timerAt = max(at, 1)
	fire := func() {
		if sup.timerGen == gen {
			sup.timerAt = 0
			sup.onTimer()
		}
	}
	if w.opt.Weak == WeakSuspendIgnored {
		w.afterAwake(at-w.now, &sup.actor, fire)
	} else {
		w.after(at-w.now, &sup.actor, fire)
	}
}

// onTimer releases the node's resources if the deadline has passed.
func (sup *supervisor) onTimer() {
	m := sup.machine
	if m.world.opt.Weak != WeakSupervisorSkipsInbox {
		sup.readInbox()
	}
	now := m.clock()
	t := sup.tracker.Step(now)
	if !t.Release || m.world.opt.Weak == WeakSupervisorIgnoresExpiry {
		sup.finishTask(t)
		return
	}
	p := m.agent
	hasValidLease := p != nil && p.supervisor == sup && p.reportedExpiry.After(now)
	if hasValidLease && m.world.opt.Weak != WeakLateSupervisorDeadline {
		m.world.violate("L3: the supervisor of %s releases resources although the lease is valid", m.name)
	}
	sup.activeReleases++
	sup.armTimer()
	m.release(&sup.actor, "the supervisor", t, func(gone bool, frozen []resources.Spec) {
		sup.activeReleases--
		sup.tracker.RecordRelease(t.Until, gone, m.clock(), frozen...)
		sup.finishTask(t)
	})
}

// finishTask kills an unresponsive agent if the task requires that, and sets the timer again.
func (sup *supervisor) finishTask(t deadline.Task) {
	if p := sup.machine.agent; t.RestartAgent && p != nil && p.supervisor == sup {
		sup.machine.world.log("%s: the supervisor kills its unresponsive agent", sup.machine.name)
		sup.machine.exitAgent()
	}
	sup.armTimer()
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
			gone := true
			for _, s := range slices.Concat(t.Kill, t.Freeze) {
				isSame := func(o resources.Spec) bool { return o.Group == s.Group && o.Name == s.Name }
				if m.resources[w.resourceIndex(s.Group, s.Name)].present && !slices.ContainsFunc(frozen, isSame) {
					gone = false
				}
			}
			done(gone, frozen)
		})
	})
}

// killAll starts to kill the given services and returns how long the caller has to wait.
func (m *machine) killAll(all []resources.Spec) (longest time.Duration) {
	for _, s := range all {
		if i := m.world.resourceIndex(s.Group, s.Name); m.resources[i].present {
			takes, _ := m.kill(i)
			longest = max(longest, min(takes, killTimeout)+time.Millisecond)
		}
	}
	return longest
}

// startExecutor starts the process that outlives the supervisor. It releases all resources when the lease
// expires, unless a new agent has obtained a later lease.
func (sup *supervisor) startExecutor() {
	m, w := sup.machine, sup.machine.world
	if !sup.tracker.IsHolding() {
		m.savedDeadline = deadline.Held{}
	}
	job, held := sup.tracker.ExecutorJob(m.leaseFile)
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
	m.executor = executor
	m.executorDeadline = time.Unix(0, job.Until)
	tracker := job.NewTracker(m.clock(), m.wasSuspendedSince)
	var until time.Time
	var wait, carryOut func()
	wait = func() {
		t := tracker.Step(m.clock())
		if !t.Release {
			w.after(m.delayUntil(t.Next), executor, wait)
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
	sup := m.supervisor
	sup.dead = true
	m.supervisor = nil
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
	w.log("%s: its agent exits because the supervisor has died", m.name)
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
	if sup := m.supervisor; sup != nil {
		if !sup.isRunning() {
			m.exitAgent() // A paused supervisor cannot exit. It restarts the agent later.
			return
		}
		sup.exit()
	}
	m.exitAgent()
	m.updateEnforcement()
}

// exit ends the supervisor gracefully and leaves an executor behind.
func (sup *supervisor) exit() {
	m := sup.machine
	sup.startExecutor()
	m.stoppedGracefully = true
	if sup.activeReleases > 0 { // The real supervisor completes a release before it exits.
		m.release(&actor{machine: m}, "the supervisor",
			deadline.Task{Kill: sup.tracker.KillList()}, func(bool, []resources.Spec) {})
	}
	sup.dead = true
	m.supervisor = nil
	m.updateEnforcement()
}

// exitAgent ends the agent process immediately and notifies its supervisor.
func (m *machine) exitAgent() {
	p := m.agent
	if p == nil {
		return
	}
	p.dead = true
	m.agent = nil
	m.updateEnforcement()
	if sup := m.supervisor; sup != nil && p.supervisor == sup {
		m.world.after(m.world.upTo(time.Millisecond), &sup.actor, func() { sup.onAgentExit(deadline.NoExitCode) })
	}
}
