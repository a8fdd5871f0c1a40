package deadline

import (
	"testing"
	"time"
)

// runUntil calls Due punctually up to an instant. It returns when the agent was first restarted, or the zero time.
func runUntil(c *Clock, end time.Time) time.Time {
	for now := c.Next(); !now.After(end); now = c.Next() {
		if c.Due(now).Restart {
			return now
		}
	}
	return time.Time{}
}

func TestASilentAgentIsRestartedAfterEightSeconds(t *testing.T) {
	var c Clock
	c.Started(at(0))
	c.Receive(nothingHeld(), at(0))
	if got := runUntil(&c, at(60000)); !got.Equal(at(8000)) {
		t.Errorf("restarted after %s", got.Sub(at(0)))
	}
}

// L4: the agent was paused together with the supervisor, so it needs time to run before its silence means anything.
func TestTheSupervisorsOwnPauseIsNotSilenceOfTheAgent(t *testing.T) {
	for _, begin := range []int{0, 900, 1999} {
		for _, length := range []int{6000, 7990, 8000, 10000, 600000} {
			var c Clock
			c.Started(at(0))
			c.Receive(nothingHeld(), at(0))
			runUntil(&c, at(begin))
			resumed := at(begin + length)
			if c.Due(resumed).Restart {
				t.Errorf("pause of %d ms at %d ms: the agent was killed immediately", length, begin)
				continue
			}
			left := runUntil(&c, resumed.Add(time.Minute)).Sub(resumed)
			if left < 5*time.Second || left > frozenAfter {
				t.Errorf("pause of %d ms at %d ms: a frozen agent was killed %s later", length, begin, left)
			}
		}
	}
}

func TestAPauseRestartsTheProbation(t *testing.T) {
	var c Clock
	c.Started(at(0))
	c.Receive(until(1400), at(0))
	runUntil(&c, at(1400))
	if c.Due(at(5000)).Restart {
		t.Fatal("the agent was killed before it could run")
	}
	if got := runUntil(&c, at(60000)); !got.Equal(at(5500)) {
		t.Errorf("restarted after %s", got.Sub(at(0)))
	}
}

func TestSilenceExcludesPausesAndSpansRestarts(t *testing.T) {
	var c Clock
	c.Started(at(0))
	c.Receive(nothingHeld(), at(0))
	if got := c.Silence(at(60000)); got > checkEvery {
		t.Errorf("%s of a pause count as silence", got)
	}
	c.Due(at(60000))
	restarted := runUntil(&c, at(99000))
	c.Started(restarted)
	if got := c.Silence(runUntil(&c, at(99000))); got != 2*frozenAfter {
		t.Errorf("two frozen agents were silent for %s", got)
	}
}
