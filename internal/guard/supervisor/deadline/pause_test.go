package deadline

import (
	"testing"
	"time"
)

// runUntil calls Step at every wakeup until end. It returns the time of the first agent restart, or the zero
// time.
func runUntil(c *Tracker, end time.Time) time.Time {
	for now := c.NextWakeup(); !now.After(end); now = c.NextWakeup() {
		if c.Step(now).RestartAgent {
			return now
		}
	}
	return time.Time{}
}

func TestASilentAgentIsRestartedAfterEightSeconds(t *testing.T) {
	var c Tracker
	c.AgentStarted(at(0))
	c.Receive(nothingHeld(), at(0))
	if got := runUntil(&c, at(60000)); !got.Equal(at(8000)) {
		t.Errorf("restarted after %s", got.Sub(at(0)))
	}
}

// L4: the agent was paused together with the supervisor, so it needs time to run before its silence means anything.
func TestSupervisorPauseDoesNotCountAsAgentSilence(t *testing.T) {
	for _, begin := range []int{0, 900, 1999} {
		for _, length := range []int{6000, 7990, 8000, 10000, 600000} {
			var c Tracker
			c.AgentStarted(at(0))
			c.Receive(nothingHeld(), at(0))
			runUntil(&c, at(begin))
			resumed := at(begin + length)
			if c.Step(resumed).RestartAgent {
				t.Errorf("pause of %d ms at %d ms: the agent was killed immediately", length, begin)
				continue
			}
			left := runUntil(&c, resumed.Add(time.Minute)).Sub(resumed)
			if left < 5*time.Second || left > hangTimeout {
				t.Errorf("pause of %d ms at %d ms: a frozen agent was killed %s later", length, begin, left)
			}
		}
	}
}

func TestPauseRestartsResponseTimeout(t *testing.T) {
	var c Tracker
	c.AgentStarted(at(0))
	c.Receive(until(1400), at(0))
	runUntil(&c, at(1400))
	if c.Step(at(5000)).RestartAgent {
		t.Fatal("the agent was killed before it could run")
	}
	if got := runUntil(&c, at(60000)); !got.Equal(at(5500)) {
		t.Errorf("restarted after %s", got.Sub(at(0)))
	}
}

func TestSilenceExcludesPausesAndSpansRestarts(t *testing.T) {
	var c Tracker
	c.AgentStarted(at(0))
	c.Receive(nothingHeld(), at(0))
	if got := c.Silence(at(60000)); got > checkInterval {
		t.Errorf("%s of a pause count as silence", got)
	}
	c.Step(at(60000))
	restarted := runUntil(&c, at(99000))
	c.AgentStarted(restarted)
	if got := c.Silence(runUntil(&c, at(199000))); got != hangTimeout+startTimeout {
		t.Errorf("two frozen agents were silent for %s", got)
	}
}
