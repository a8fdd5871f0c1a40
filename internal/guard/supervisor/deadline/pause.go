package deadline

import "time"

const (
	// checkInterval is the longest time between wakeups of the supervisor. A late wakeup reveals a pause, so
	// at most this much of a pause goes unnoticed.
	checkInterval = time.Second
	// minLateness is how late a call must be to count as a pause and not as scheduling delay.
	minLateness = 100 * time.Millisecond
)

// pausedFor returns how long the supervisor is known to have been paused since its previous call.
func (t *Tracker) pausedFor(now time.Time) time.Duration {
	late := min(now.Sub(t.NextWakeup()), now.Sub(t.lastRunAt))
	//safeguard:supervisor-counts-own-pause
	if t.inExecutor || t.lastRunAt.IsZero() || late < minLateness {
		return 0
	}
	return late
}

// discountPause excludes a pause of the supervisor from the hang detection, because the agent was probably
// paused too. It never moves the deadline, because the clocks of the other nodes kept running.
func (t *Tracker) discountPause(now time.Time) {
	paused := t.pausedFor(now)
	t.lastRunAt = now
	if paused == 0 {
		return
	}
	t.agentSeenAt, t.lastMessageAt = t.agentSeenAt.Add(paused), t.lastMessageAt.Add(paused)
	if !t.responseDue.IsZero() {
		t.responseDue = now.Add(expiryResponseTimeout)
	}
}

// Silence returns how long the supervisor has been running without a message from any agent.
func (t *Tracker) Silence(now time.Time) time.Duration {
	return now.Sub(t.lastMessageAt) - t.pausedFor(now)
}
