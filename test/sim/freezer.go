package sim

import (
	"errors"
	"time"

	"hacluster/internal/guard/supervisor/deadline"
	"hacluster/resources"
)

// The cgroup freezer holds an exclusive service after its lease has expired. A thaw in a later epoch is a
// violation, and so is a freeze that outlasts freeze_timeout.

// freezeFailureRate is the share of freezes that the kernel does not confirm in time, while faults are injected.
const freezeFailureRate = 0.1

var errNotFrozen = errors.New("the kernel does not confirm the freeze")

// freezeTimeout chooses between the default, no freezing, and a timeout that expires within the run.
func (w *World) freezeTimeout() time.Duration {
	if w.opt.Pair != "" {
		return time.Minute
	}
	return []time.Duration{time.Minute, 0, 2 * w.timing.ExtendedLease}[w.opt.Seed/4%3]
}

// freezeService begins a freeze, and returns how long the caller waits for the result. The service executes until the
// freeze is confirmed. A failed freeze uses up a part of the kill timeout.
func (m *machine) freezeService(i int, leaseEnd time.Time) (time.Duration, error) {
	w, res := m.world, &m.resources[i]
	budget := resources.FreezeBudget(w.specs[i].policy.KillTimeout)
	switch {
	case !res.present || res.stopsAt != 0:
		return 0, errors.New("the service is not running")
	case res.freeze.Confirmed:
		return 0, nil
	case res.unkillable || w.faultChance(freezeFailureRate):
		if w.opt.Weak == WeakFreezeUnconfirmed {
			return budget, nil
		}
		res.budgetUsed = budget + 10*time.Millisecond
		return budget, errNotFrozen
	}
	if !res.freeze.Active() {
		res.freeze.Since = leaseEnd
		res.frozenEpoch = w.latestState().Groups[w.specs[i].group].Epoch
	}
	since, takes := res.freeze.Since, w.upTo(budget/10)
	w.afterAwake(takes, m.kernel, func() {
		if res.freeze != (resources.FreezeState{Since: since}) {
			return
		}
		res.freeze.Confirmed = true
		w.Stats.Frozen++
		w.log("%s has frozen %s", m.name, w.specs[i])
		w.recordInterruption(m, i, "frozen")
		m.scheduleProbe(i)
		m.checkFreezeTimeout(i, since)
	})
	return takes + time.Microsecond, nil
}

// checkFreezeTimeout verifies that a service does not stay frozen, with its locks, beyond freeze_timeout.
func (m *machine) checkFreezeTimeout(i int, since time.Time) {
	w, res, spec := m.world, &m.resources[i], &m.world.specs[i]
	left := max(0, m.simDuration(since.Add(spec.policy.FreezeTimeout).Sub(m.clock())))
	w.after(left, m.kernel, func() {
		// With a renewed lease the supervisor's deadline has moved, and the agent is about to thaw or kill the service.
		undisturbed := m.supervisor != nil && m.supervisor.isRunning()
		gen := m.enforcementGen
		w.after(2*deadline.RetryInterval+overdueKillTime, m.kernel, func() {
			renewed := m.savedDeadline.Until > since.UnixNano()
			if renewed || !undisturbed || gen != m.enforcementGen {
				return
			}
			if res.freeze.Since.Equal(since) && !w.isOverlapExcused(m, i) {
				w.violate("freeze_timeout: %s is still frozen on %s", spec, m.name)
			}
		})
	})
}

// freezeOrKillAll kills the services in t.Kill and freezes those in t.Freeze. A service that cannot be frozen
// is killed. done receives the frozen services.
func (m *machine) freezeOrKillAll(by *actor, t deadline.Task, done func(frozen []resources.Spec)) {
	var frozen []resources.Spec
	waiting := len(t.Freeze) + 1
	finish := func() {
		waiting--
		if waiting == 0 {
			done(frozen)
		}
	}
	for _, s := range t.Freeze {
		i := m.world.resourceIndex(s.Group, s.Name)
		takes, err := m.freezeService(i, t.Until)
		switch {
		case err == nil:
			frozen = append(frozen, s)
			m.world.afterAwake(takes, by, finish)
		case !m.resources[i].present:
			finish()
		default:
			m.world.afterAwake(takes, by, func() { m.world.afterAwake(m.killAll([]resources.Spec{s}), by, finish) })
		}
	}
	m.world.afterAwake(m.killAll(t.Kill), by, finish)
}

func (p *agentProcess) freezeService(c *driverCall) {
	takes, err := p.machine.freezeService(c.resource, c.LeaseEnd)
	p.world.afterAwake(takes, &p.actor, func() { p.finishCall(c, err) })
}

// thawService checks the lease and thaws in one step, as the driver does under its lock. The agent may be paused
// between its decision and that step.
func (p *agentProcess) thawService(c *driverCall) {
	w, m, res := p.world, p.machine, &p.machine.resources[c.resource]
	// Thaws are rare, so this pause is much more likely than the pauses before other system calls.
	if w.faultChance(10 * w.rates.pauseBeforeSyscall) {
		w.countFault("agent paused before a system call")
		w.freezeRandomScope(m, w.between(time.Millisecond, 4*p.timing.ExtendedLease))
	}
	w.after(w.upTo(time.Millisecond), &p.actor, func() {
		if !m.clock().Before(c.LeaseEnd) && w.opt.Weak != WeakThawLate {
			p.finishCall(c, resources.ErrNoLease)
			return
		}
		if res.freeze.Active() && res.stopsAt == 0 { // A process that has received SIGKILL never executes again.
			spec := &w.specs[c.resource]
			w.log("%s thaws %s (epoch %d)", m.name, spec, c.Epoch)
			if c.Epoch > res.frozenEpoch {
				w.violate("S3: %s thaws %s of epoch %d in epoch %d", m.name, spec, res.frozenEpoch, c.Epoch)
			}
			res.freeze = resources.FreezeState{}
			res.thawedAt = w.now
			w.Stats.Thawed++
			w.checkEpoch(m, c.resource, c.Epoch)
			w.checkStart(m, c.resource)
		}
		p.finishCall(c, nil)
	})
}
