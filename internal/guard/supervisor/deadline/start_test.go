package deadline

import "testing"

func TestAStartingAgentGetsOneMinute(t *testing.T) {
	var c Tracker
	c.AgentStarted(at(0))
	if got := runUntil(&c, at(99000)); !got.Equal(at(60000)) {
		t.Errorf("restarted after %s", got.Sub(at(0)))
	}
}

// S1, S2: the supervisor waits for a slow agent, but the release does not.
func TestASlowStartDoesNotDelayTheRelease(t *testing.T) {
	var c Tracker
	c.AgentStarted(at(0))
	c.Receive(until(12500), at(0))
	c.AgentStarted(at(100))
	if killed := runUntil(&c, at(12499)); !killed.IsZero() {
		t.Fatalf("restarted after %s", killed.Sub(at(0)))
	}
	if next := c.NextWakeup(); !next.Equal(at(12500)) || !c.Step(next).Release {
		t.Fatal("nothing was released at the deadline")
	}
	if killed := runUntil(&c, at(30000)); !killed.IsZero() {
		t.Errorf("restarted after %s", killed.Sub(at(0)))
	}
}
