// Package deadline makes the supervisor's decisions: when to release what a lease covered, when an agent
// counts as hung, whether to restart it, and when to stop feeding the watchdog.
//
// The package is pure. Both the supervisor and the simulator call it and act on its results. All times are
// boot time. See DESIGN.md in package supervisor.
package deadline

import (
	"reflect"
	"slices"
	"time"

	"hacluster/resources"
)

const (
	// hangTimeout is how long an agent may send nothing before it counts as hung. A working agent sends a
	// message at least every two seconds. The timeout is shorter than the default lease, so that the next
	// agent can renew the lease before it expires.
	hangTimeout = 8 * time.Second
	// startTimeout replaces hangTimeout until an agent has sent its first message. A starting agent waits for several
	// disk writes, and its replacement would have to repeat them. systemd waits 90 seconds for the start of a unit.
	startTimeout = time.Minute
	// expiryResponseTimeout is how soon an agent must send a message after its deadline has passed.
	expiryResponseTimeout = 500 * time.Millisecond
	// RetryInterval is the time between attempts of a release, and between checks of frozen services.
	RetryInterval = time.Second
	// MinReleaseTimeout is the minimum time that a release may take before the watchdog is no longer fed.
	MinReleaseTimeout = 5 * time.Second
	// StallTimeout is how long the agent may send nothing, while the node holds resources, before the
	// watchdog is no longer fed.
	StallTimeout = 15 * time.Second
)

// Message is sent by the agent to the supervisor. A nil field leaves the previous value unchanged, so an
// empty message is just a heartbeat.
type Message struct {
	Ready    bool `json:"ready,omitempty"`  // the agent has finished starting
	Stopping bool `json:"ending,omitempty"` // the agent is exiting on request
	// Until is the deadline, in nanoseconds of boot time. Zero means that nothing is held.
	Until *int64            `json:"until,omitempty"`
	Kill  *[]resources.Spec `json:"kill,omitempty"` // the exclusive resources of this node

	// Lease and SuspendTime are set if the nftables filter enforces the expiry and Until is only its backup.
	// They are the actual expiry and the machine's total suspend time when the lease was acquired. The
	// filter's timer stops during a suspend, so after a suspend the supervisor acts at Lease.
	Lease       int64         `json:"lease,omitempty"` // in nanoseconds of boot time
	SuspendTime time.Duration `json:"slept,omitempty"`
}

// Tracker decides when the supervisor releases what a lease covered. To release means to remove the VIPs and
// to freeze or kill the resources on the kill list. The zero value is ready for AgentStarted.
//
// The rules are:
//   - At the latest reported deadline everything is released, whatever the agent does.
//   - An agent that sends nothing for hangTimeout is restarted. The expiry of a lease wakes a working agent,
//     so the limit then is expiryResponseTimeout. Pauses of the supervisor itself do not count.
//     A new agent has startTimeout for its first message.
//   - The deadline and the kill list survive a restart of the agent, or of both processes. A new agent cannot
//     cancel them until it has a lease, because it may not know what is running.
//   - A release is retried until it is confirmed or the agent reports another deadline.
//   - The watchdog is no longer fed if a release is not confirmed within the release timeout.
//   - A service with a freeze timeout is frozen instead of killed. The freeze is verified every RetryInterval
//     and satisfies the watchdog. After the timeout the service is killed.
type Tracker struct {
	// WasSuspendedSince reports whether the machine's total suspend time has grown beyond the given value. If
	// it is nil, the machine is assumed never to suspend.
	WasSuspendedSince func(slept time.Duration) bool

	inExecutor bool // an executor has no agent that could hang
	kills      killLists

	// The current deadline.
	until             time.Time     // zero if nothing is held
	inherited         bool          // a previous agent reported the deadline
	agentHoldsNothing bool          // the running agent tried to cancel the inherited deadline
	watchdogOnly      bool          // the deadline comes from the lease file, without a kill list, and triggers no release
	filterExpiry      time.Time     // Message.Lease, at which to check for a suspend; zero once checked
	suspendTime       time.Duration // Message.SuspendTime

	// The progress of the release for the current deadline.
	fired    bool             // the release has started
	released bool             // everything is confirmed gone
	retryAt  time.Time        // zero if no attempt is scheduled
	frozen   []resources.Spec // confirmed frozen, while everything else is confirmed gone
	frozenAt time.Time        // when frozen was last confirmed

	// The detection of a hung agent.
	agentSeenAt   time.Time // the running agent's last message, or its start
	agentStarting bool      // the running agent has not sent a message yet
	responseDue   time.Time // set while the agent has to respond to an expiry
	lastMessageAt time.Time // the last message of any agent, or the start of the first one
	lastRunAt     time.Time // when the supervisor was last known to be running
}

// killLists holds the resources to freeze or kill at the deadline.
type killLists struct {
	current   []resources.Spec // reported by the running agent
	inherited []resources.Spec // reported by previous agents; kept until the running agent has a lease
	lost      bool             // whether the list of a previous agent was unreadable
}

func (k *killLists) all() []resources.Spec { return union(k.inherited, k.current) }

// union returns a followed by the elements of b that it does not contain yet.
func union(a, b []resources.Spec) []resources.Spec {
	out := slices.Clone(a)
	for _, s := range b {
		isDuplicate := slices.ContainsFunc(out, func(o resources.Spec) bool {
			// Compare the names first, because DeepEqual is slow and there may be thousands of resources.
			return o.Name == s.Name && o.Group == s.Group && reflect.DeepEqual(o, s)
		})
		if !isDuplicate {
			out = append(out, s)
		}
	}
	return out
}

// Task describes what the supervisor must do now.
type Task struct {
	Release bool // remove the VIPs, handle Freeze and Kill, and then call RecordRelease
	IsRetry bool // an earlier attempt has already reported its failures
	// Recheck limits the release to frozen services. The VIPs and the other services are already gone.
	Recheck      bool
	Freeze       []resources.Spec // each one is killed if it cannot be frozen
	Kill         []resources.Spec
	Until        time.Time // the deadline that has passed
	RestartAgent bool      // the agent is hung and must be killed
	Next         time.Time // when to call Step again
}

// timeFromNanos converts a time in a Message. It maps 0 to the zero time.
func timeFromNanos(ns int64) time.Time {
	if ns <= 0 {
		return time.Time{}
	}
	return time.Unix(0, ns).UTC()
}

// AgentStarted records the start of a new agent.
func (t *Tracker) AgentStarted(now time.Time) {
	t.discountPause(now)
	if t.lastMessageAt.IsZero() {
		t.lastMessageAt = now
	}
	t.agentStarting = true
	//safeguard:supervisor-list-forgotten
	t.kills.inherited, t.kills.current = t.kills.all(), nil
	t.resetForNewAgent(now)
}

// resetForNewAgent restarts the hang detection and marks a pending deadline as inherited.
//
//safeguard:supervisor-fresh-lease
func (t *Tracker) resetForNewAgent(now time.Time) {
	t.agentSeenAt = now
	t.responseDue = time.Time{}
	t.agentHoldsNothing = false
	if t.isArmed() || len(t.frozen) > 0 {
		t.inherited = true
	}
}

// Receive applies a message from the agent.
func (t *Tracker) Receive(m Message, now time.Time) {
	t.lastRunAt, t.lastMessageAt = now, now
	t.agentSeenAt = now
	t.agentStarting = false
	t.responseDue = time.Time{}
	if m.Kill != nil {
		t.kills.current = *m.Kill
	}
	if m.Until == nil {
		return
	}
	until := timeFromNanos(*m.Until)
	if !until.IsZero() { // An agent with a lease is up to date and knows what is running.
		t.kills.inherited = nil
		t.kills.lost = false
	}
	// An agent without a lease cannot cancel an inherited deadline.
	//safeguard:supervisor-called-off
	if t.inherited && until.IsZero() && t.isReleasePending() {
		t.agentHoldsNothing = true
		return
	}
	if !until.Equal(t.until) || t.watchdogOnly || t.inherited {
		t.setDeadline(until)
	}
	t.filterExpiry = timeFromNanos(m.Lease)
	t.suspendTime = m.SuspendTime
}

// isReleasePending reports whether the release has yet to start, or has left frozen services to kill later.
func (t *Tracker) isReleasePending() bool { return !t.fired || len(t.frozen) > 0 }

// setDeadline adopts a deadline from the running agent and discards the state of the previous deadline.
func (t *Tracker) setDeadline(until time.Time) {
	t.until = until
	t.inherited = false
	t.agentHoldsNothing = false
	t.watchdogOnly = false

	t.fired = false
	t.released = false
	t.retryAt = time.Time{}
	t.frozen = nil
	t.frozenAt = time.Time{}
}

// RecordRelease records the result of the release for the deadline until. gone means that everything is
// confirmed gone, except for the services in frozen, which are confirmed frozen.
func (t *Tracker) RecordRelease(until time.Time, gone bool, now time.Time, frozen ...resources.Spec) {
	if !t.fired || !until.Equal(t.until) { // The agent has reported another deadline since.
		return
	}
	confirmed := gone && !t.kills.lost
	safe := confirmed || t.agentHoldsNothing
	t.released = safe && len(frozen) == 0
	t.frozen = nil
	if safe && len(frozen) > 0 {
		t.frozen, t.frozenAt = frozen, now
	}
	if !t.released {
		t.retryAt = now.Add(RetryInterval)
	}
}

// WatchdogResetReason returns why the watchdog must not be fed, or "" if it may be fed. releaseTimeout is how
// long a release may take, and silence is the time since the agent's last message. If nothing is held, a
// reset would gain nothing, whatever the agent does.
func (t *Tracker) WatchdogResetReason(now time.Time, releaseTimeout, silence time.Duration) string {
	switch {
	case !t.IsHolding(), len(t.frozen) > 0:
		return ""
	case t.watchdogOnly && now.Sub(t.until) >= releaseTimeout:
		return "the lease of the previous agent has expired, and no agent has confirmed that its resources have stopped"
	case t.watchdogOnly:
		return ""
	case now.Sub(t.until) >= releaseTimeout && now.Sub(t.frozenAt) >= releaseTimeout:
		return "the lease has expired, and its resources cannot be confirmed as stopped"
	case silence > StallTimeout:
		return "the reconcile loop is stuck while this node holds resources"
	}
	return ""
}

// IsHolding reports whether the node may still hold something that a lease has to cover.
func (t *Tracker) IsHolding() bool { return !t.until.IsZero() && !t.released }

// IsRestartHarmless reports whether had could restart now without stopping a service (L3). That needs a valid lease of
// the running agent, unless nothing is held.
func (t *Tracker) IsRestartHarmless(now time.Time) bool {
	hasLease := t.isArmed() && !t.inherited && now.Before(t.until)
	return hasLease || !t.IsHolding()
}

// KillList returns the resources to freeze or kill at the deadline.
func (t *Tracker) KillList() []resources.Spec { return t.kills.all() }

// Step advances the tracker to now and returns what is due. Each task is returned only once.
func (t *Tracker) Step(now time.Time) Task {
	t.discountPause(now)
	task := Task{}
	if t.isArmed() && isDue(t.filterExpiry, now) {
		// The filter's timer stops during a suspend, so the release cannot wait for the backup deadline.
		//safeguard:supervisor-suspend-unseen
		if t.WasSuspendedSince != nil && t.WasSuspendedSince(t.suspendTime) {
			t.until = t.filterExpiry
		}
		t.filterExpiry = time.Time{}
	}
	//safeguard:supervisor-no-deadline
	if t.isArmed() && !now.Before(t.until) {
		task.Release = true
		t.fired = true
		if !t.inherited { // A new agent may not know about an inherited deadline.
			t.responseDue = now.Add(expiryResponseTimeout)
		}
	}
	if isDue(t.retryAt, now) {
		task.IsRetry = !task.Release
		task.Release = true
		t.retryAt = time.Time{}
	}
	if task.Release {
		task.Until = t.until
		task.Recheck = len(t.frozen) > 0
		task.Freeze, task.Kill = t.freezeOrKill(now)
	}
	//safeguard:supervisor-frozen-unseen
	if t.isAgentHung(now) {
		task.RestartAgent = true
		t.resetForNewAgent(now)
	}
	task.Next = t.NextWakeup()
	return task
}

// isDue reports whether the time at is set and has been reached.
func isDue(at, now time.Time) bool { return !at.IsZero() && !now.Before(at) }

// isAgentHung reports whether a message from the agent is overdue.
func (t *Tracker) isAgentHung(now time.Time) bool {
	if t.inExecutor {
		return false
	}
	return isDue(t.messageDue(), now) || isDue(t.responseDue, now)
}

// messageDue returns when a silent agent counts as hung.
func (t *Tracker) messageDue() time.Time {
	if t.agentStarting {
		return t.agentSeenAt.Add(startTimeout)
	}
	return t.agentSeenAt.Add(hangTimeout)
}

// freezeOrKill divides the services that may still exist by whether their freeze timeout has passed.
func (t *Tracker) freezeOrKill(now time.Time) (freeze, kill []resources.Spec) {
	remaining := t.frozen
	if len(remaining) == 0 {
		remaining = t.kills.all()
	}
	for _, s := range remaining {
		//safeguard:supervisor-frozen-for-ever
		if now.Before(t.until.Add(s.FreezeTimeout)) {
			freeze = append(freeze, s)
		} else {
			kill = append(kill, s)
		}
	}
	return freeze, kill
}

// isArmed reports whether there is a deadline that has yet to trigger a release.
func (t *Tracker) isArmed() bool { return !t.until.IsZero() && !t.fired && !t.watchdogOnly }

// NextWakeup returns when Step must be called next. It returns the zero time if nothing can become due
// without another message.
func (t *Tracker) NextWakeup() (next time.Time) {
	consider := func(at time.Time) {
		if at.IsZero() {
			return
		}
		if next.IsZero() || at.Before(next) {
			next = at
		}
	}
	if !t.inExecutor {
		consider(t.messageDue())
		consider(t.responseDue)
		consider(t.lastRunAt.Add(checkInterval))
	}
	if t.isArmed() {
		consider(t.until)
		consider(t.filterExpiry)
	}
	consider(t.retryAt)
	return next
}
