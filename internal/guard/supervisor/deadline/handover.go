package deadline

import (
	"slices"
	"time"

	"hacluster/resources"
)

// Held is the content of the held file: what must be released on this node, and when.
type Held struct {
	Until int64            // the deadline in nanoseconds of boot time; 0 if nothing is held
	Kill  []resources.Spec // the exclusive resources of this node
}

// Record decides what the agent writes to the held file. The next supervisor needs that file if both
// processes are killed.
type Record struct {
	Held Held // what the file must contain now

	inherited      bool             // whether Held comes from a previous agent, and this agent has not had a lease yet
	inheritedKills []resources.Spec // reported by previous agents
	ownKills       []resources.Spec // reported by this agent
}

// ResumeRecord returns a Record that starts from the held file of a previous agent.
func ResumeRecord(h Held) Record {
	if h.Until == 0 {
		return Record{}
	}
	return Record{Held: h, inherited: true, inheritedKills: h.Kill}
}

// SetKillList records this agent's kill list. Inherited entries are kept.
func (r *Record) SetKillList(kill []resources.Spec) {
	r.ownKills = kill
	r.Held.Kill = union(r.inheritedKills, kill)
}

// SetDeadline records a deadline in the format of Held.Until, and reports whether the kill list may have
// changed too. An agent that has not had a lease cannot cancel an inherited deadline.
func (r *Record) SetDeadline(until int64) (listChanged bool) {
	//safeguard:held-called-off
	if r.inherited && until == 0 {
		return false
	}
	listChanged = r.inherited
	r.Held = Held{Until: until, Kill: r.ownKills}
	r.inherited = false
	r.inheritedKills = nil
	return listChanged
}

// Predecessor is the state that a starting supervisor finds from the previous one.
type Predecessor struct {
	Held    *Held     // nil if there is no held file
	Damaged bool      // whether the held file is unreadable
	Lease   time.Time // the expiry in the lease file; zero if unknown
	// WatchdogTimeout is the timeout of the armed watchdog, or 0 without one. After a lease that expired long
	// ago, the watchdog would already have reset the machine.
	WatchdogTimeout time.Duration
}

// Inherit takes over the deadline of a killed supervisor and returns it. It returns the zero time if nothing
// is known to be held.
func (t *Tracker) Inherit(previous Predecessor, now time.Time) time.Time {
	switch {
	case previous.Damaged: // No crash causes this. Without a lease file, assume that the lease expires now.
		t.kills.lost = true
		t.until = previous.Lease
		if t.until.IsZero() {
			t.until = now
		}
		t.inherited = true
	case previous.Held != nil && previous.Held.Until == 0:
		// The previous agent held nothing.
	case previous.Held != nil:
		t.until = timeFromNanos(previous.Held.Until)
		// The lease was dropped early, for example after a suspend.
		if !previous.Lease.IsZero() && previous.Lease.Before(t.until) {
			t.until = previous.Lease
		}
		//safeguard:held-list-ignored
		t.kills.inherited = previous.Held.Kill
		t.inherited = true
	case previous.WatchdogTimeout > 0 && now.Sub(previous.Lease) < MinReleaseTimeout+previous.WatchdogTimeout:
		// There was a recent lease, but no held file lists what it covered.
		t.until = previous.Lease
		t.watchdogOnly = true
	}
	return t.until
}

// ExecutorJob is the work of an executor, the process that a supervisor leaves behind if it exits while a
// lease is valid.
type ExecutorJob struct {
	Until       int64            `json:"until"` // This and the next three fields are as in Message.
	Lease       int64            `json:"lease"`
	SuspendTime time.Duration    `json:"slept"`
	Kill        []resources.Spec `json:"kill"`
	// LastLease is the expiry that the exited agent left in the lease file.
	LastLease int64 `json:"last"`
}

// ExecutorJob returns the job for an executor, or false if nothing is left to release. lastLease is the
// expiry in the lease file after the agent has exited. An executor also kills frozen services, because there
// may never be an agent to thaw them.
func (t *Tracker) ExecutorJob(lastLease time.Time) (ExecutorJob, bool) {
	mayBeFrozen := !t.released && slices.ContainsFunc(t.KillList(), func(s resources.Spec) bool { return s.FreezeTimeout > 0 })
	alreadyHandled := t.fired && !mayBeFrozen
	if t.until.IsZero() || alreadyHandled {
		return ExecutorJob{}, false
	}
	job := ExecutorJob{Until: t.until.UnixNano(), Kill: t.kills.all()}
	if !t.filterExpiry.IsZero() {
		job.Lease, job.SuspendTime = t.filterExpiry.UnixNano(), t.suspendTime
	}
	if !lastLease.IsZero() {
		// The backup delay only benefits an agent that resumes after a pause, and this agent has exited.
		job.LastLease = lastLease.UnixNano()
		job.Until = min(job.Until, job.LastLease)
	}
	return job, true
}

// NewTracker returns the tracker for an executor that starts at now.
func (job ExecutorJob) NewTracker(now time.Time, suspended func(time.Duration) bool) Tracker {
	tracker := Tracker{WasSuspendedSince: suspended, inExecutor: true}
	tracker.Receive(Message{Until: &job.Until, Kill: &job.Kill, Lease: job.Lease, SuspendTime: job.SuspendTime}, now)
	return tracker
}

// HasSuccessor reports whether a new agent has taken over what the deadline until covered, judging by the
// expiry in the lease file.
//
// The exited agent may have written a lease that it never reported, so LastLease does not count. It is
// compared for equality because it can be later than a successor's expiry: an agent requests a long lease
// before it exits gracefully.
func (job ExecutorJob) HasSuccessor(until, leaseOnFile time.Time) bool {
	//safeguard:executor-blind
	return leaseOnFile.After(until) && leaseOnFile.UnixNano() != job.LastLease
}
