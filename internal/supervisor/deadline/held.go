package deadline

import (
	"slices"
	"time"

	"hacluster/resources"
)

// Held is what must end on this node and by when.
type Held struct {
	Until int64            // as Message.Until
	Kill  []resources.Spec // exclusive resources of this node
}

// Record decides what the agent keeps on file for a supervisor whose predecessor was killed together with its agent.
type Record struct {
	Held // as it belongs on file

	former bool             // a previous process left it, and this one has had no lease yet
	left   []resources.Spec // by that process
	kill   []resources.Spec // reported by this one
}

// Continue begins a record with what a previous process left on file.
func Continue(h Held) Record {
	if h.Until == 0 {
		return Record{}
	}
	return Record{Held: h, former: true, left: h.Kill}
}

// Exclusive records what is to be killed.
func (r *Record) Exclusive(kill []resources.Spec) {
	r.kill, r.Kill = kill, union(r.left, kill)
}

// Deadline records the end of the lease, as Message.Until, and reports whether the list has changed too. A process that
// has had no lease cannot report for what its predecessor started that nothing is held.
func (r *Record) Deadline(until int64) (list bool) {
	//safeguard:held-called-off
	if r.former && until == 0 {
		return false
	}
	list = r.former
	r.Until, r.Kill, r.former, r.left = until, r.kill, false, nil
	return list
}

// Estate is what a supervisor finds of its predecessor, which was killed.
type Estate struct {
	Held    *Held     // on file; nil: none
	Damaged bool      // that file cannot be read
	Lease   time.Time // end of the newest lease, from the lease file; zero: unknown
	// A watchdog with this timeout is armed, and would have reset the machine after an older lease; 0: none.
	Watchdog time.Duration
}

// Inherit takes over at now what a killed supervisor was to end, and returns until when that may run; zero: nothing is
// known to be held.
func (c *Clock) Inherit(e Estate, now time.Time) time.Time {
	switch {
	case e.Damaged: // no crash causes this. The lease ends at the instant in the lease file, or perhaps now without one
		c.kills.lost = true
		if c.until = e.Lease; c.until.IsZero() {
			c.until = now
		}
		c.handed = true
	case e.Held != nil && e.Held.Until == 0:
	case e.Held != nil:
		c.until = instant(e.Held.Until)
		if !e.Lease.IsZero() && e.Lease.Before(c.until) { // the lease was dropped, for example after a suspend
			c.until = e.Lease
		}
		//safeguard:held-list-ignored
		c.kills.former, c.handed = e.Held.Kill, true
	case e.Watchdog > 0 && now.Sub(e.Lease) < Proof+e.Watchdog:
		c.until, c.foreign = e.Lease, true // for the watchdog only
	}
	return c.until
}

// Order is what an executor is to do: the process that a supervisor leaves behind if it ends while a lease still runs.
type Order struct {
	Until int64            `json:"until"` // as in Message, like the next two
	Lease int64            `json:"lease"`
	Slept time.Duration    `json:"slept"`
	Kill  []resources.Spec `json:"kill"`
	// end of the newest lease in the lease file when the agent had ended: the agent's own
	Last int64 `json:"last"`
}

// Order returns the order of an executor. last is the end of the lease in the lease file, after the end of the agent.
// False: there is nothing left to end. An executor never freezes, and kills what is frozen: no agent may come to thaw it.
func (c *Clock) Order(last time.Time) (Order, bool) {
	mayBeFrozen := !c.proven && slices.ContainsFunc(c.Kill(), func(s resources.Spec) bool { return s.FreezeTimeout > 0 })
	if c.until.IsZero() || c.fired && !mayBeFrozen {
		return Order{}, false
	}
	o := Order{Until: c.until.UnixNano(), Kill: c.kills.all()}
	if !c.lease.IsZero() {
		o.Lease, o.Slept = c.lease.UnixNano(), c.slept
	}
	if !last.IsZero() {
		// The backup of the gate spares an agent that goes on after a pause. This one has ended.
		o.Last = last.UnixNano()
		o.Until = min(o.Until, o.Last)
	}
	return o, true
}

// Clock returns the clock by which the order is carried out; now is when the executor starts.
func (o Order) Clock(now time.Time, suspended func(time.Duration) bool) Clock {
	c := Clock{Suspended: suspended, alone: true}
	c.Receive(Message{Until: &o.Until, Kill: &o.Kill, Lease: o.Lease, Slept: o.Slept}, now)
	return c
}

// Succeeded reports whether a successor is responsible for what the lease until covered, because it has the later lease
// next. The ended agent may have written a lease that it could not report to the supervisor. That one is not a
// successor's. It may end later than those of a successor: an agent asks for a long one before it ends in order.
func (o Order) Succeeded(until, next time.Time) bool {
	//safeguard:executor-blind
	return next.After(until) && next.UnixNano() != o.Last
}
