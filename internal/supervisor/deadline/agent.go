package deadline

import "time"

// Holding is what an agent knows of its node in a round of its act loop.
type Holding struct {
	Held      bool      // something runs here, or is about to start, that must not outlive its lease
	Lease     time.Time // end of the lease that covers it; zero: none does
	Exclusive bool      // a part of it is killed at that end
	Inherited time.Time // end of the previous process's lease, until this one has its own
	// BackupDelay is how long after the end of the lease the supervisor acts where the kernel's gate enforces that end; zero:
	// there is no gate.
	BackupDelay time.Duration
}

// Reporter is the agent's end of the line: it decides which deadline the supervisor gets. The zero value is ready.
type Reporter struct {
	until time.Time // as sent last
	sent  bool
}

// Step returns the deadline, and whether it has to be sent. A zero deadline means that nothing is held. One after
// Holding.Lease is the backup of the gate. An agent that knows no configuration must not call Step: it does not know
// what the previous process ran.
func (a *Reporter) Step(h Holding, now time.Time) (until time.Time, send bool) {
	switch {
	//safeguard:deadline-of-the-previous-agent
	case !h.Held && !h.Inherited.After(now): // nothing here, and nothing of the previous process
	case h.Lease.IsZero():
		return a.until, false // held without a lease: the last deadline stands
	//safeguard:exclusive-waits-for-the-backup
	case h.Exclusive:
		until = h.Lease
	default: // the gate ends it, and a machine that was paused goes on serving its open connections
		until = h.Lease.Add(h.BackupDelay)
	}
	// That nothing is held must be sent once, too: a previous process may have held something.
	send = !a.sent || !until.Equal(a.until)
	a.until, a.sent = until, true
	return until, send
}
