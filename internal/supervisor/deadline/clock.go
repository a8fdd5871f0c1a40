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
	// frozenAfter is the silence after which an agent counts as frozen. Its act loop sends a message at least every two
	// seconds. Pauses of the machine do not count. It is shorter than the default lease, so that the next agent can
	// renew the lease before it expires.
	frozenAfter = 8 * time.Second
	// probation is how long a running agent may take to send a message after the end of its lease.
	probation = 500 * time.Millisecond
	// Retry is the time between two attempts to end what is not proven gone.
	Retry = time.Second
	// Proof is the least time after the end of a lease for the proof that nothing it covered still runs.
	Proof = 5 * time.Second
	// Stale is how long the act loop may be silent while something is held.
	Stale = 15 * time.Second
)

// Message is one message of the agent to the supervisor. It replaces the previous one; a nil field leaves the former
// value.
type Message struct {
	Ready  bool `json:"ready,omitempty"`  // the agent serves
	Ending bool `json:"ending,omitempty"` // the agent ends on request
	// end of the lease, boot time in ns since the clock's base; 0: nothing is held
	Until *int64            `json:"until,omitempty"`
	Kill  *[]resources.Spec `json:"kill,omitempty"` // exclusive resources of this node

	// Set if the kernel's gate enforces the end of the lease and Until is only the backup: the end of the lease, and the
	// machine's total suspend time. The gate does not count time in suspend, so after one the end of the lease counts.
	Lease int64         `json:"lease,omitempty"` // as Until
	Slept time.Duration `json:"slept,omitempty"`
}

// Clock decides when everything that a lease covered must end, and what that is. The zero value is ready for Started.
//
// The rules:
//  1. At the end of the newest reported lease the supervisor ends everything, whatever the agent does.
//  2. An agent that sends nothing for frozenAfter is frozen: it is killed and started again. After the end of a lease
//     the limit is probation, because that end wakes a running agent. Time during which the supervisor itself was
//     paused does not count.
//  3. The deadline and the kill list of one agent stay in force for its successor, and those on file for the successor
//     of both processes (handed). A restart does not move the deadline. A successor that has had no lease cannot cancel
//     it, because it may not know what runs.
//  4. What is not proven gone at the end of the lease is tried again until it is, or until the agent reports otherwise.
//  5. The watchdog is not fed while something may still run after the end of its lease plus the patience.
//  6. A service with a freeze timeout is frozen instead of killed. The freeze is verified at each Retry, and satisfies
//     the watchdog. After the timeout the service is killed.
type Clock struct {
	// Suspended reports whether the machine was suspended since its total suspend time was this; nil: it never is.
	Suspended func(slept time.Duration) bool

	until   time.Time // zero: nothing is held
	heard   time.Time // last message of the agent, or its start
	fired   bool      // for this until
	proven  bool      // for this until: everything it covered is gone
	foreign bool      // until is of a previous supervisor's agent; what it held is unknown
	handed  bool      // until was reported by a previous agent
	denied  bool      // and the running agent reports that nothing is held
	alone   bool      // there is no agent that could be frozen
	probe   time.Time // a message is due by then, since the lease ended; zero: none
	again   time.Time // next attempt at what was not proven gone; zero: none
	lease   time.Time // when to check whether the gate has ended it; zero: there is no gate, or it has
	slept   time.Duration
	kills   kills

	ran         time.Time // when the supervisor was last known to be running
	lastMessage time.Time // of any agent, or the start of the first one

	frozen   []resources.Spec // for this until: confirmed frozen, while everything else is proven gone
	frozenAt time.Time        // when that was last confirmed
}

// kills is what is killed at the deadline.
type kills struct {
	told   []resources.Spec // by the running agent
	former []resources.Spec // by previous agents; the running one may not know them until it has a lease
	lost   bool             // the list of a previous agent cannot be read
}

func (k *kills) all() []resources.Spec { return union(k.former, k.told) }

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
	Again   bool // a former release has failed, and has reported that
	// Recheck is a release of frozen services only: the addresses and the other services are gone already.
	Recheck bool
	Freeze  []resources.Spec // each is killed if it cannot be frozen
	Kill    []resources.Spec
	Until   time.Time // the end of the lease that covered them
	Restart bool      // the agent is frozen: kill it
	Next    time.Time // ask again then
}

// instant is one of a message; 0 is the zero time.
func instant(ns int64) time.Time {
	if ns <= 0 {
		return time.Time{}
	}
	return time.Unix(0, ns).UTC()
}

// Started records that an agent is started at now.
func (c *Clock) Started(now time.Time) {
	c.discountPause(now)
	if c.lastMessage.IsZero() {
		c.lastMessage = now
	}
	//safeguard:supervisor-list-forgotten
	c.kills.former, c.kills.told = c.kills.all(), nil
	c.respond(now)
}

// respond gives an agent that was started at now the time to send its first message.
//
//safeguard:supervisor-fresh-lease
func (c *Clock) respond(now time.Time) {
	c.heard, c.probe = now, time.Time{}
	c.handed, c.denied = c.handed || c.armed() || len(c.frozen) > 0, false
}

// Receive applies a message received at now.
func (c *Clock) Receive(m Message, now time.Time) {
	c.ran, c.lastMessage = now, now
	c.heard, c.probe = now, time.Time{}
	if m.Kill != nil {
		c.kills.told = *m.Kill
	}
	if m.Until == nil {
		return
	}
	until := instant(*m.Until)
	if !until.IsZero() { // with a lease, the agent knows all decisions and what runs
		c.kills.former, c.kills.lost = nil, false
	}
	//safeguard:supervisor-called-off
	if c.handed && until.IsZero() && (!c.fired || len(c.frozen) > 0) {
		c.denied = true
		return
	}
	if !until.Equal(c.until) || c.foreign || c.handed {
		c.until, c.fired, c.proven, c.foreign, c.again = until, false, false, false, time.Time{}
		c.handed, c.denied, c.frozen, c.frozenAt = false, false, nil, time.Time{}
	}
	c.lease, c.slept = instant(m.Lease), m.Slept
}

// Released records at now the result of the release at the end of the lease until: gone means that everything is proven
// to have ended, except for the services that are confirmed frozen.
func (c *Clock) Released(until time.Time, gone bool, now time.Time, frozen ...resources.Spec) {
	if !c.fired || !until.Equal(c.until) { // the agent has another lease by now
		return
	}
	safe := gone && !c.kills.lost || c.denied
	c.frozen, c.proven = nil, safe && len(frozen) == 0
	if safe && len(frozen) > 0 {
		c.frozen, c.frozenAt = frozen, now
	}
	if !c.proven {
		c.again = now.Add(Retry)
	}
}

// Starving returns why the watchdog must not be fed at now; empty: it is fed. patience is how long after the end of a
// lease its proof may take, and silent the age of the act loop's last message. If nothing is held, a reset would gain
// nothing, whatever the agent does.
func (c *Clock) Starving(now time.Time, patience, silent time.Duration) string {
	switch {
	case !c.Holding(), len(c.frozen) > 0:
		return ""
	case c.foreign && now.Sub(c.until) >= patience:
		return "the lease of the agent before this one has ended, and no agent says that what it held is gone"
	case c.foreign:
		return ""
	case now.Sub(c.until) >= patience && now.Sub(c.frozenAt) >= patience:
		return "the lease has ended, and what it covered cannot be proven gone"
	case silent > Stale:
		return "the act loop makes no progress while something is held"
	}
	return ""
}

// Holding reports whether something is held that is not proven gone.
func (c *Clock) Holding() bool { return !c.until.IsZero() && !c.proven }

// Kill is what is killed at the end of the lease.
func (c *Clock) Kill() []resources.Spec { return c.kills.all() }

// Due returns what must happen at now.
func (c *Clock) Due(now time.Time) Task {
	c.discountPause(now)
	t := Task{}
	if c.armed() && !c.lease.IsZero() && !now.Before(c.lease) {
		//safeguard:supervisor-suspend-unseen
		if c.Suspended != nil && c.Suspended(c.slept) {
			c.until = c.lease
		}
		c.lease = time.Time{}
	}
	//safeguard:supervisor-no-deadline
	if c.armed() && !now.Before(c.until) {
		t.Release, c.fired = true, true
		if !c.handed { // else the agent may not know of this end
			c.probe = now.Add(probation)
		}
	}
	if !c.again.IsZero() && !now.Before(c.again) {
		t.Release, t.Again, c.again = true, !t.Release, time.Time{}
	}
	if t.Release {
		t.Until, t.Recheck = c.until, len(c.frozen) > 0
		t.Freeze, t.Kill = c.freezeOrKill(now)
	}
	//safeguard:supervisor-frozen-unseen
	if !c.alone && (now.Sub(c.heard) >= frozenAfter || !c.probe.IsZero() && !now.Before(c.probe)) {
		t.Restart = true
		c.respond(now) // the next one has the same time
	}
	t.Next = c.Next()
	return t
}

// freezeOrKill divides the services that may be left after the end of the lease.
func (c *Clock) freezeOrKill(now time.Time) (freeze, kill []resources.Spec) {
	left := c.frozen
	if len(left) == 0 {
		left = c.kills.all()
	}
	for _, s := range left {
		//safeguard:supervisor-frozen-for-ever
		if now.Before(c.until.Add(s.FreezeTimeout)) {
			freeze = append(freeze, s)
		} else {
			kill = append(kill, s)
		}
	}
	return freeze, kill
}

// armed reports whether the end of the lease is still ahead or not yet handled.
func (c *Clock) armed() bool { return !c.until.IsZero() && !c.fired && !c.foreign }

// Next is the instant at which something may be due; zero: nothing is, without another message.
func (c *Clock) Next() (next time.Time) {
	earlier := func(at time.Time) {
		if next.IsZero() || !at.IsZero() && at.Before(next) {
			next = at
		}
	}
	if !c.alone {
		earlier(c.heard.Add(frozenAfter))
		earlier(c.probe)
		earlier(c.ran.Add(checkEvery))
	}
	if c.armed() {
		earlier(c.until)
		earlier(c.lease)
	}
	earlier(c.again)
	return next
}
