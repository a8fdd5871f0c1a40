package reconcile

import (
	"fmt"
	"time"

	"hacluster/health"
	"hacluster/internal/cluster"
	"hacluster/resources"
)

// sameStart is how much two answers about the start of one process may differ: systemd's clock has to be converted.
const sameStart = 100 * time.Millisecond

// saw notes the answer of the OS.
func (m *Machine) saw(st resources.Status) {
	m.noteFreeze(st)
	m.forgiven = m.forgiven && st.Failed && !st.Leftovers
	st.Failed = st.Failed && !m.forgiven
	if m.status.Ineligible != "" && st.Ineligible == "" && m.doing == "" { // the cause is gone, and its failures
		m.failure, m.restarts, m.forgiven, st.Failed = "", nil, st.Failed, false
	}
	deployed := st.Running && m.status.Pending && !m.status.Progress.IsZero() && m.doing == ""
	m.status, m.known = st, true
	switch {
	case !st.Pending || m.doing != "":
		m.pending = time.Time{}
	case m.pending.IsZero():
		m.pending = m.now
	//safeguard:start-by-hand-killed
	case st.Progress.After(m.pending):
		m.pending = st.Progress
	}
	// heeded: the failure came from a start since
	if m.heeded = m.heeded && st.ManualStop; st.ManualStop && !m.heeded && m.doing == "" {
		m.failure = ""
	}
	// A start by another process may still be in progress: its grace counts from when it was made.
	//safeguard:adopted-without-grace
	if st.Running && st.Since.Sub(m.fold.StartedAt()) > 0 && m.doing == "" {
		m.fold, m.used, m.launch = m.fold.WithStart(st.Since), true, launch{begun: st.Since}
		//safeguard:new-start-old-failure
		if st.Since.After(m.failedAt) {
			m.failure = "" // somebody has started it again
		}
		//safeguard:new-probe-new-start
		if cameUp(m) {
			m.fold = m.fold.WithStartCompleted()
		}
	}
	// The probes have rested during a start by hand. Their results are of its beginning, and its grace may be used up.
	//safeguard:deployed-by-hand-killed
	if deployed {
		m.fold = m.fold.WithStart(m.now)
	}
}

// cameUp reports that what runs now has passed its probes: these, or those of a former Machine or agent.
func cameUp(m *Machine) bool { return m.status.Since.Sub(m.outage.ReadyStart).Abs() < sameStart }

// judge decides from the OS and the probes whether the resource has failed.
func (m *Machine) judge() {
	defer m.account()
	//safeguard:frozen-is-hung
	if m.isFrozen() {
		return
	}
	verdict, why := m.fold.Status(m.now)
	//safeguard:killed-after-recovery
	if passes(verdict) && len(m.Probes) > 0 && m.status.Running && !m.test && m.doing == "" {
		m.failure = "" // it was left alone, and has recovered
		if !cameUp(m) {
			m.outage.ReadyStart, m.out.ReadyStart = m.status.Since, m.status.Since
		}
	}
	if !m.known || m.doing != "" || m.failure != "" {
		return
	}
	if verdict == health.Unhealthy && !m.status.Running { // it answered until now: that it has ended is another trouble
		m.sign = m.now
	}
	switch {
	case m.status.ManualStop:
		m.expected = false
	case m.status.Escaped:
		m.fail(m.status.Detail)
	case m.status.Failed:
		m.fail("ended unexpectedly: " + m.status.Detail)
	case !m.pending.IsZero() && m.now.Sub(m.pending) >= m.PendingTimeout:
		m.fail(fmt.Sprintf("not done after %s (pending_timeout): %s", m.PendingTimeout, m.status.Detail))
	case !m.status.Running && !m.status.Pending && m.expected && !m.Address:
		m.fail("is not running any more: " + m.status.Detail)
	case !m.status.Running:
		if !m.status.Pending {
			m.expected = false
		}
	//safeguard:unwell-killed
	case verdict == health.Dead, m.stuck(m.now, m.HungTimeout):
		if why = string(verdict) + ": " + why; !m.fold.HasComeUp() && m.PendingTimeout > 0 {
			why += fmt.Sprintf("; it did not become ready: if its start takes longer, raise pending_timeout (%s)",
				m.PendingTimeout)
		}
		m.fail(why)
	default:
		m.expected = true
		if passes(verdict) || doubted(m, verdict) || m.fold.HasNoWorkingProbe() {
			m.sign = time.Time{}
		}
	}
}

// passes reports that no probe speaks against a service. One that warns has passed.
func passes(v health.Status) bool { return v == health.Healthy || v == health.Degraded }

// doubted reports that only probes that have never passed speak against a service. That is no sign of a failure.
func doubted(m *Machine, v health.Status) bool {
	return (v == health.Failing || v == health.Unhealthy) && m.fold.OnlyUnprovenProbesFail()
}

func (m *Machine) fail(why string) {
	m.failure, m.failedAt, m.expected, m.test, m.words = why, m.now, false, false, ""
	m.out.Failure = why
	m.suspect(m.now) // the answer that shows it may come before the event that announces it
}

// ordered reports whether an administrator has ordered a failure since the last check. An order from before the first
// one may have been carried out by the previous process.
func (f *failing) ordered(s cluster.InjectedFailure, first bool) bool {
	news := s.Event > f.staged
	f.staged = max(f.staged, s.Event)
	//safeguard:test-again
	return news && !first
}

// suspect notes a sign of a possible failure.
func (f *failing) suspect(at time.Time) {
	if f.sign.IsZero() {
		f.sign = at
	}
}

// forget drops a failure that no longer matters. If all is set, it also drops the restarts so far.
func (m *Machine) forget(all bool) {
	if all {
		m.restarts = nil
	} else {
		m.heeded = m.status.ManualStop // a stop by hand no longer matters either
	}
	if m.failure != "" && m.known && !runs(m.status) && m.doing == "" {
		m.failure, m.status.Failed, m.forgiven = "", false, true
	}
}

// runs reports whether something of the resource runs, whether it serves or not: it must not be reported as ended.
func runs(st resources.Status) bool { return st.Running || st.Pending || st.Leftovers }

// IsRunning reports whether the operating system says that the resource runs and is not frozen: only then is it
// probed.
func (m *Machine) IsRunning() bool { return m.known && m.status.Running && !m.isFrozen() }

// PID is the main process; 0: there is none, or it is not known.
func (s *sight) PID() int { return s.status.PID }

// LastStart is when the newest start began, zero: it is not known, and how long it took until the probes passed; 0: they
// have not.
func (l *launch) LastStart() (begun time.Time, took time.Duration) { return l.begun, l.took }

// IsSettled reports whether the state of the resource is known and no action is in progress.
func (m *Machine) IsSettled() bool { return m.known && m.doing == "" }

// Health is what the probes say at now, and why.
func (p *probing) Health(now time.Time) (health.Status, string) { return p.fold.Status(now) }

// IsStarting reports whether clients wait for the resource to pass its probes. What somebody else has started may serve
// already, unless there is a sign against that.
func (m *Machine) IsStarting(now time.Time) bool {
	verdict, _ := m.fold.Status(now)
	return verdict == health.Starting && (!m.used || !m.sign.IsZero())
}

// NextHealthChange is when the verdict may change by time alone.
func (m *Machine) NextHealthChange() time.Time {
	end := m.fold.GraceDeadline()
	for _, at := range []time.Time{m.fold.HangDeadline(m.HungTimeout), m.fold.BlockedDeadline(patience(m.HungTimeout))} {
		if end.IsZero() || !at.IsZero() && at.Before(end) {
			end = at
		}
	}
	return end
}

// FailureTimes returns the first sign of the newest trouble, and an instant that names the trouble: when it was detected as a
// failure, or the sign itself while the service still runs, as a frozen one does.
func (f *failing) FailureTimes() (sign, trouble time.Time) {
	if f.failedAt.Before(f.sign) {
		return f.sign, f.sign
	}
	return f.sign, f.failedAt
}

// Snapshot is the resource's part of the node's report at now.
func (m *Machine) Snapshot(now time.Time) Resource {
	verdict, why := m.fold.Status(now)
	lr := Resource{Proven: m.proven,
		Failure: m.failure, Restarts: m.restarts, FailedAt: m.failedAt, Down: m.outage.open,
		//safeguard:unknown-is-offline
		Action: m.doing, Running: !m.known || runs(m.status), Detail: m.status.Detail,
		Blocked: m.blocked, Ineligible: m.status.Ineligible, Restarting: m.status.Restarting,
		Freeze: m.freezeState(), Changing: m.status.Pending || m.status.Leftovers, Unmanaged: m.status.Unmanaged}
	switch {
	case m.isFreezingOrThawing(), m.isFrozen() && m.doing == "" && m.failure == "":
		lr.State, lr.Detail = cluster.StateFrozen, m.frozenDetail()
	case m.doing == ActStart:
		lr.State = cluster.StateOnlinePending
	case m.doing == ActKill && m.failure != "": // the leader learns of the failure before the kill is done
		lr.State, lr.Detail = cluster.StateFailed, m.failure
	case m.doing != "":
		lr.State = cluster.StateOfflinePending
	case !m.known && m.failure == "":
		lr.State = cluster.StateInitializing
	case m.failure != "":
		lr.State, lr.Detail = cluster.StateFailed, m.failure
	//safeguard:adopted-is-pending
	case m.status.Running && verdict == health.Starting && m.used:
		// It may have been serving for long. Resources that depend on it may stay, but must not start before its state
		// is known.
		if lr.State = cluster.StateUnknown; m.fold.HasFailedSinceStart() {
			lr.Unhealthy = why
		}
	case m.status.Running && verdict == health.Starting, m.status.Pending:
		lr.State = cluster.StateOnlinePending
	case m.status.Running:
		lr.State, m.used = cluster.StateOnline, true
	default:
		lr.State = cluster.StateOffline
	}
	m.describe(&lr, verdict, why)
	if m.LogHint != "" && (lr.State == cluster.StateFailed || lr.Unhealthy != "") {
		lr.Detail += "; its log there: " + m.LogHint
	}
	if lr.State == cluster.StateFailed && m.words != "" {
		lr.Detail += ", which says: " + m.words
	}
	if lr.State != m.last {
		m.last, m.since = lr.State, now
	}
	lr.Since = m.since
	return lr
}

// describe adds to a state the health of the resource, and the reasons.
func (m *Machine) describe(lr *Resource, verdict health.Status, why string) {
	if m.status.Running && len(m.Probes) > 0 && !m.isFrozen() {
		lr.Health, lr.WrongResponse = string(verdict), verdict == health.Unhealthy && m.fold.IsDownWithErrors()
		if verdict != health.Healthy && m.failure == "" {
			lr.Detail = why
		}
	}
	online := lr.State == cluster.StateOnline
	lr.Healthy = online && (len(m.Probes) == 0 || verdict == health.Healthy)
	if m.failure != "" && m.test {
		lr.Cause = cluster.CauseTest
	}
	// A standby that was well when its probes could last be asked is still the best guess.
	m.ready = lr.Healthy || online && (verdict == health.Unknown && m.ready ||
		(verdict == health.Degraded || verdict == health.Failing) && m.fold.AllProbesHavePassed())
	lr.Ready = m.ready
	if lr.StoppedManually = m.status.ManualStop && !m.heeded && m.doing == ""; lr.StoppedManually && !m.status.Pending {
		if lr.Detail = cluster.StoppedManuallyPrefix + m.ResumeHint; m.status.Ineligible != "" {
			lr.Detail = cluster.StoppedManuallyPrefix + m.status.Ineligible + "; then " + m.ResumeHint
		}
	}
	if online && (verdict == health.Unhealthy || verdict == health.Hung) && !m.fold.IsRecovering() {
		lr.Unhealthy = string(verdict) + ": " + why
	}
	if m.trouble != "" {
		// It is not started before its state is known, so no group must come for it. What it depends on may bring the
		// answer, as a disk with its script does.
		if lr.Detail = m.trouble; lr.State == cluster.StateInitializing && m.DependsOn == nil {
			lr.Ineligible = m.trouble
		}
	}
	if m.blocked != "" {
		lr.Detail = "blocked: a human is needed: " + m.blocked
	}
}
