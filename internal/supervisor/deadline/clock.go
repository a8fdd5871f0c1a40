// Package deadline makes the decisions of the supervisor: what must end with a lease and when, when an agent is frozen,
// whether another one is started, and when the watchdog is no longer fed. It is pure: package supervisor and the
// simulator call it, and act on its results. Instants are boot time. See DESIGN.md of package supervisor.
package deadline

import (
	"reflect"
	"slices"
	"time"

	"hacluster/resources"
)

const (
	// hangTimeout is the silence after which an agent counts as frozen. Its act loop sends a message at least every two
	// seconds. Pauses of the machine do not count. It is shorter than the default lease, so that the next agent can
	// renew the lease before it expires.
	hangTimeout = 8 * time.Second
	// expiryResponseTimeout is how long a running agent may take to send a message after the end of its lease.
	expiryResponseTimeout = 500 * time.Millisecond
	// RetryInterval is the time between two attempts to end what is not proven gone.
	RetryInterval = time.Second
	// MinReleaseTimeout is the least time after the end of a lease for the proof that nothing it covered still runs.
	MinReleaseTimeout = 5 * time.Second
	// StallTimeout is how long the act loop may be silent while something is held.
	StallTimeout = 15 * time.Second
)

// Message is one message of the agent to the supervisor. It replaces the previous one; a nil field leaves the former
// value.
type Message struct {
	Ready    bool `json:"ready,omitempty"`  // the agent serves
	Stopping bool `json:"ending,omitempty"` // the agent ends on request
	// end of the lease, boot time in ns since the clock's base; 0: nothing is held
	Until *int64            `json:"until,omitempty"`
	Kill  *[]resources.Spec `json:"kill,omitempty"` // exclusive resources of this node

	// Set if the kernel's gate enforces the end of the lease and Until is only the backup: the end of the lease, and the
	// machine's total suspend time. The gate does not count time in suspend, so after one the end of the lease counts.
	Lease       int64         `json:"lease,omitempty"` // as Until
	SuspendTime time.Duration `json:"slept,omitempty"`
}

// Tracker decides when everything that a lease covered must end, and what that is. The zero value is ready for Started.
//
// The rules:
//  1. At the end of the newest reported lease the supervisor ends everything, whatever the agent does.
//  2. An agent that sends nothing for hangTimeout is frozen: it is killed and started again. After the end of a lease
//     the limit is probation, because that end wakes a running agent. Time during which the supervisor itself was
//     paused does not count.
//  3. The deadline and the kill list of one agent stay in force for its successor, and those on file for the successor
//     of both processes (handed). A restart does not move the deadline. A successor that has had no lease cannot cancel
//     it, because it may not know what runs.
//  4. What is not proven gone at the end of the lease is tried again until it is, or until the agent reports otherwise.
//  5. The watchdog is not fed while something may still run after the end of its lease plus the patience.
//  6. A service with a freeze timeout is frozen instead of killed. The freeze is verified at each Retry, and satisfies
//     the watchdog. After the timeout the service is killed.
type Tracker struct {
	// WasSuspendedSince reports whether the machine was suspended since its total suspend time was this; nil: it never is.
	WasSuspendedSince func(slept time.Duration) bool

	until             time.Time // zero: nothing is held
	agentSeenAt       time.Time // last message of the agent, or its start
	fired             bool      // for this until
	released          bool      // for this until: everything it covered is gone
	watchdogOnly      bool      // until is of a previous supervisor's agent; what it held is unknown
	inherited         bool      // until was reported by a previous agent
	agentHoldsNothing bool      // and the running agent reports that nothing is held
	inExecutor        bool      // there is no agent that could be frozen
	responseDue       time.Time // a message is due by then, since the lease ended; zero: none
	retryAt           time.Time // next attempt at what was not proven gone; zero: none
	filterExpiry      time.Time // when to check whether the gate has ended it; zero: there is no gate, or it has
	suspendTime       time.Duration
	kills             killLists

	lastRunAt     time.Time // when the supervisor was last known to be running
	lastMessageAt time.Time // of any agent, or the start of the first one

	frozen   []resources.Spec // for this until: confirmed frozen, while everything else is proven gone
	frozenAt time.Time        // when that was last confirmed
}

// killLists is what is killed at the deadline.
type killLists struct {
	current   []resources.Spec // by the running agent
	inherited []resources.Spec // by previous agents; the running one may not know them until it has a lease
	lost      bool             // the list of a previous agent cannot be read
}

func (tracker *killLists) all() []resources.Spec { return union(tracker.inherited, tracker.current) }

// union merges both lists without duplicates.
func union(a, b []resources.Spec) []resources.Spec {
	out := slices.Clone(a)
	for _, s := range b {
		if !slices.ContainsFunc(out, func(o resources.Spec) bool { // a whole comparison is slow, and there may be thousands
			return o.Name == s.Name && o.Group == s.Group && reflect.DeepEqual(o, s)
		}) {
			out = append(out, s)
		}
	}
	return out
}

// Task is what is due now.
type Task struct {
	Release bool // remove the addresses, freeze Freeze, kill Kill, and report the result to Released
	IsRetry bool // a former release has failed, and has reported that
	// Recheck is a release of frozen services only: the addresses and the other services are gone already.
	Recheck      bool
	Freeze       []resources.Spec // each is killed if it cannot be frozen
	Kill         []resources.Spec
	Until        time.Time // the end of the lease that covered them
	RestartAgent bool      // the agent is frozen: kill it
	Next         time.Time // ask again then
}

// timeFromNanos is one of a message; 0 is the zero time.
func timeFromNanos(ns int64) time.Time {
	if ns <= 0 {
		return time.Time{}
	}
	return time.Unix(0, ns).UTC()
}

// AgentStarted records that an agent is started at now.
func (c *Tracker) AgentStarted(now time.Time) {
	c.discountPause(now)
	if c.lastMessageAt.IsZero() {
		c.lastMessageAt = now
	}
	//safeguard:supervisor-list-forgotten
	c.kills.inherited, c.kills.current = c.kills.all(), nil
	c.resetForNewAgent(now)
}

// resetForNewAgent gives an agent that was started at now the time to send its first message.
//
//safeguard:supervisor-fresh-lease
func (c *Tracker) resetForNewAgent(now time.Time) {
	c.agentSeenAt, c.responseDue = now, time.Time{}
	c.inherited, c.agentHoldsNothing = c.inherited || c.isArmed() || len(c.frozen) > 0, false
}

// Receive applies a message received at now.
func (c *Tracker) Receive(m Message, now time.Time) {
	c.lastRunAt, c.lastMessageAt = now, now
	c.agentSeenAt, c.responseDue = now, time.Time{}
	if m.Kill != nil {
		c.kills.current = *m.Kill
	}
	if m.Until == nil {
		return
	}
	until := timeFromNanos(*m.Until)
	if !until.IsZero() { // with a lease, the agent knows all decisions and what runs
		c.kills.inherited, c.kills.lost = nil, false
	}
	//safeguard:supervisor-called-off
	if c.inherited && until.IsZero() && (!c.fired || len(c.frozen) > 0) {
		c.agentHoldsNothing = true
		return
	}
	if !until.Equal(c.until) || c.watchdogOnly || c.inherited {
		c.until, c.fired, c.released, c.watchdogOnly, c.retryAt = until, false, false, false, time.Time{}
		c.inherited, c.agentHoldsNothing, c.frozen, c.frozenAt = false, false, nil, time.Time{}
	}
	c.filterExpiry, c.suspendTime = timeFromNanos(m.Lease), m.SuspendTime
}

// RecordRelease records at now the result of the release at the end of the lease until: gone means that everything is proven
// to have ended, except for the services that are confirmed frozen.
func (c *Tracker) RecordRelease(until time.Time, gone bool, now time.Time, frozen ...resources.Spec) {
	if !c.fired || !until.Equal(c.until) { // the agent has another lease by now
		return
	}
	safe := gone && !c.kills.lost || c.agentHoldsNothing
	c.frozen, c.released = nil, safe && len(frozen) == 0
	if safe && len(frozen) > 0 {
		c.frozen, c.frozenAt = frozen, now
	}
	if !c.released {
		c.retryAt = now.Add(RetryInterval)
	}
}

// WatchdogResetReason returns why the watchdog must not be fed at now; empty: it is fed. patience is how long after the end of a
// lease its proof may take, and silent the age of the act loop's last message. If nothing is held, a reset would gain
// nothing, whatever the agent does.
func (c *Tracker) WatchdogResetReason(now time.Time, releaseTimeout, silence time.Duration) string {
	switch {
	case !c.IsHolding(), len(c.frozen) > 0:
		return ""
	case c.watchdogOnly && now.Sub(c.until) >= releaseTimeout:
		return "the lease of the agent before this one has ended, and no agent says that what it held is gone"
	case c.watchdogOnly:
		return ""
	case now.Sub(c.until) >= releaseTimeout && now.Sub(c.frozenAt) >= releaseTimeout:
		return "the lease has ended, and what it covered cannot be proven gone"
	case silence > StallTimeout:
		return "the act loop makes no progress while something is held"
	}
	return ""
}

// IsHolding reports whether something is held that is not proven gone.
func (c *Tracker) IsHolding() bool { return !c.until.IsZero() && !c.released }

// KillList is what is killed at the end of the lease.
func (c *Tracker) KillList() []resources.Spec { return c.kills.all() }

// Step returns what must happen at now.
func (c *Tracker) Step(now time.Time) Task {
	c.discountPause(now)
	task := Task{}
	if c.isArmed() && !c.filterExpiry.IsZero() && !now.Before(c.filterExpiry) {
		//safeguard:supervisor-suspend-unseen
		if c.WasSuspendedSince != nil && c.WasSuspendedSince(c.suspendTime) {
			c.until = c.filterExpiry
		}
		c.filterExpiry = time.Time{}
	}
	//safeguard:supervisor-no-deadline
	if c.isArmed() && !now.Before(c.until) {
		task.Release, c.fired = true, true
		if !c.inherited { // else the agent may not know of this end
			c.responseDue = now.Add(expiryResponseTimeout)
		}
	}
	if !c.retryAt.IsZero() && !now.Before(c.retryAt) {
		task.Release, task.IsRetry, c.retryAt = true, !task.Release, time.Time{}
	}
	if task.Release {
		task.Until, task.Recheck = c.until, len(c.frozen) > 0
		task.Freeze, task.Kill = c.freezeOrKill(now)
	}
	//safeguard:supervisor-frozen-unseen
	if !c.inExecutor && (now.Sub(c.agentSeenAt) >= hangTimeout || !c.responseDue.IsZero() && !now.Before(c.responseDue)) {
		task.RestartAgent = true
		c.resetForNewAgent(now) // the next one has the same time
	}
	task.Next = c.NextWakeup()
	return task
}

// freezeOrKill divides the services that may be left after the end of the lease.
func (c *Tracker) freezeOrKill(now time.Time) (freeze, kill []resources.Spec) {
	remaining := c.frozen
	if len(remaining) == 0 {
		remaining = c.kills.all()
	}
	for _, s := range remaining {
		//safeguard:supervisor-frozen-for-ever
		if now.Before(c.until.Add(s.FreezeTimeout)) {
			freeze = append(freeze, s)
		} else {
			kill = append(kill, s)
		}
	}
	return freeze, kill
}

// isArmed reports whether the end of the lease is still ahead or not yet handled.
func (c *Tracker) isArmed() bool { return !c.until.IsZero() && !c.fired && !c.watchdogOnly }

// NextWakeup is the instant at which something may be due; zero: nothing is, without another message.
func (c *Tracker) NextWakeup() (next time.Time) {
	consider := func(at time.Time) {
		if next.IsZero() || !at.IsZero() && at.Before(next) {
			next = at
		}
	}
	if !c.inExecutor {
		consider(c.agentSeenAt.Add(hangTimeout))
		consider(c.responseDue)
		consider(c.lastRunAt.Add(checkInterval))
	}
	if c.isArmed() {
		consider(c.until)
		consider(c.filterExpiry)
	}
	consider(c.retryAt)
	return next
}
