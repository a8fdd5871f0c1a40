package deadline

import "time"

// Holding describes what a node holds, as the agent sees it in one pass of its reconcile loop.
type Holding struct {
	Held      bool      // whether a resource that must not outlive the lease is running or about to start
	Lease     time.Time // expiry of the lease; zero if there is none
	Exclusive bool      // whether any held resource must be frozen or killed at the expiry
	Inherited time.Time // expiry of the previous agent's lease, until this agent has its own
	// BackupDelay is how long after the expiry the supervisor acts if the nftables filter enforces the
	// expiry. It is zero without the filter.
	BackupDelay time.Duration
}

// Reporter decides which deadline the agent sends to the supervisor. The zero value is ready to use.
type Reporter struct {
	until time.Time // the deadline that was sent last
	sent  bool
}

// Step returns the deadline and whether it must be sent. A zero deadline means that nothing is held. A
// deadline after h.Lease means that the supervisor only backs up the filter. An agent without a configuration
// must not call Step, because it does not know what the previous agent started.
func (r *Reporter) Step(h Holding, now time.Time) (until time.Time, send bool) {
	switch {
	//safeguard:deadline-of-the-previous-agent
	case !h.Held && !h.Inherited.After(now): // Neither this agent nor the previous one holds anything.
	case h.Lease.IsZero():
		return r.until, false // Without a lease, the last deadline still applies.
	//safeguard:exclusive-waits-for-the-backup
	case h.Exclusive:
		until = h.Lease
	default: // The filter enforces the expiry. The delay lets a paused machine keep its open connections.
		until = h.Lease.Add(h.BackupDelay)
	}
	// The first deadline is sent even if it is zero, because a previous agent may have held something.
	send = !r.sent || !until.Equal(r.until)
	r.until = until
	r.sent = true
	return until, send
}
