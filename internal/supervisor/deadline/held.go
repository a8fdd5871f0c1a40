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

	inherited      bool             // a previous process left it, and this one has had no lease yet
	inheritedKills []resources.Spec // by that process
	ownKills       []resources.Spec // reported by this one
}

// ResumeRecord begins a record with what a previous process left on file.
func ResumeRecord(h Held) Record {
	if h.Until == 0 {
		return Record{}
	}
	return Record{Held: h, inherited: true, inheritedKills: h.Kill}
}

// SetKillList records what is to be killed.
func (r *Record) SetKillList(kill []resources.Spec) {
	r.ownKills, r.Kill = kill, union(r.inheritedKills, kill)
}

// SetDeadline records the end of the lease, as Message.Until, and reports whether the list has changed too. A process that
// has had no lease cannot report for what its predecessor started that nothing is held.
func (r *Record) SetDeadline(until int64) (listChanged bool) {
	//safeguard:held-called-off
	if r.inherited && until == 0 {
		return false
	}
	listChanged = r.inherited
	r.Until, r.Kill, r.inherited, r.inheritedKills = until, r.ownKills, false, nil
	return listChanged
}

// Predecessor is what a supervisor finds of its predecessor, which was killed.
type Predecessor struct {
	Held    *Held     // on file; nil: none
	Damaged bool      // that file cannot be read
	Lease   time.Time // end of the newest lease, from the lease file; zero: unknown
	// A watchdog with this timeout is armed, and would have reset the machine after an older lease; 0: none.
	WatchdogTimeout time.Duration
}

// Inherit takes over at now what a killed supervisor was to end, and returns until when that may run; zero: nothing is
// known to be held.
func (c *Tracker) Inherit(previous Predecessor, now time.Time) time.Time {
	switch {
	case previous.Damaged: // no crash causes this. The lease ends at the instant in the lease file, or perhaps now without one
		c.kills.lost = true
		if c.until = previous.Lease; c.until.IsZero() {
			c.until = now
		}
		c.inherited = true
	case previous.Held != nil && previous.Held.Until == 0:
	case previous.Held != nil:
		c.until = timeFromNanos(previous.Held.Until)
		if !previous.Lease.IsZero() && previous.Lease.Before(c.until) { // the lease was dropped, for example after a suspend
			c.until = previous.Lease
		}
		//safeguard:held-list-ignored
		c.kills.inherited, c.inherited = previous.Held.Kill, true
	case previous.WatchdogTimeout > 0 && now.Sub(previous.Lease) < MinReleaseTimeout+previous.WatchdogTimeout:
		c.until, c.watchdogOnly = previous.Lease, true // for the watchdog only
	}
	return c.until
}

// ExecutorJob is what an executor is to do: the process that a supervisor leaves behind if it ends while a lease still runs.
type ExecutorJob struct {
	Until       int64            `json:"until"` // as in Message, like the next two
	Lease       int64            `json:"lease"`
	SuspendTime time.Duration    `json:"slept"`
	Kill        []resources.Spec `json:"kill"`
	// end of the newest lease in the lease file when the agent had ended: the agent's own
	LastLease int64 `json:"last"`
}

// ExecutorJob returns the order of an executor. last is the end of the lease in the lease file, after the end of the agent.
// False: there is nothing left to end. An executor never freezes, and kills what is frozen: no agent may come to thaw it.
func (c *Tracker) ExecutorJob(lastLease time.Time) (ExecutorJob, bool) {
	mayBeFrozen := !c.released && slices.ContainsFunc(c.KillList(), func(s resources.Spec) bool { return s.FreezeTimeout > 0 })
	if c.until.IsZero() || c.fired && !mayBeFrozen {
		return ExecutorJob{}, false
	}
	job := ExecutorJob{Until: c.until.UnixNano(), Kill: c.kills.all()}
	if !c.filterExpiry.IsZero() {
		job.Lease, job.SuspendTime = c.filterExpiry.UnixNano(), c.suspendTime
	}
	if !lastLease.IsZero() {
		// The backup of the gate spares an agent that goes on after a pause. This one has ended.
		job.LastLease = lastLease.UnixNano()
		job.Until = min(job.Until, job.LastLease)
	}
	return job, true
}

// NewTracker returns the clock by which the order is carried out; now is when the executor starts.
func (job ExecutorJob) NewTracker(now time.Time, suspended func(time.Duration) bool) Tracker {
	c := Tracker{WasSuspendedSince: suspended, inExecutor: true}
	c.Receive(Message{Until: &job.Until, Kill: &job.Kill, Lease: job.Lease, SuspendTime: job.SuspendTime}, now)
	return c
}

// HasSuccessor reports whether a successor is responsible for what the lease until covered, because it has the later lease
// next. The ended agent may have written a lease that it could not report to the supervisor. That one is not a
// successor's. It may end later than those of a successor: an agent asks for a long one before it ends in order.
func (job ExecutorJob) HasSuccessor(until, leaseOnFile time.Time) bool {
	//safeguard:executor-blind
	return leaseOnFile.After(until) && leaseOnFile.UnixNano() != job.LastLease
}
