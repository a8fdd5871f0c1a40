package deadline

import "time"

const (
	// checkEvery is the longest time between two calls of a running supervisor. A call that comes later reveals a
	// pause, so at most this much of a pause goes unnoticed.
	checkEvery = time.Second
	// minLateness is how late a call must be to count as a pause and not as scheduling delay.
	minLateness = 100 * time.Millisecond
)

// pausedFor returns how long the supervisor is known to have been paused since its previous call.
func (c *Clock) pausedFor(now time.Time) time.Duration {
	late := min(now.Sub(c.Next()), now.Sub(c.ran))
	//safeguard:supervisor-counts-own-pause
	if c.alone || c.ran.IsZero() || late < minLateness {
		return 0
	}
	return late
}

// discountPause takes a pause of the supervisor out of the timers that judge the agent, which was probably paused too.
// It never moves the end of a lease: the other nodes have kept counting.
func (c *Clock) discountPause(now time.Time) {
	paused := c.pausedFor(now)
	c.ran = now
	if paused == 0 {
		return
	}
	c.heard, c.lastMessage = c.heard.Add(paused), c.lastMessage.Add(paused)
	if !c.probe.IsZero() {
		c.probe = now.Add(probation)
	}
}

// Silence returns how long the supervisor has been running without a message from any agent.
func (c *Clock) Silence(now time.Time) time.Duration {
	return now.Sub(c.lastMessage) - c.pausedFor(now)
}
