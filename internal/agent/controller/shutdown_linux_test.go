package controller

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/agent/heartbeat"
)

// sendFromProcess sends a heartbeat from one of b's processes. If ending is set, it announces a graceful
// exit.
func (s *fencingFixture) sendFromProcess(process string, ending bool) {
	s.deliver("b", s.processHeartbeat(process, ending))
}

// processHeartbeat builds the heartbeat for sendFromProcess.
func (s *fencingFixture) processHeartbeat(name string, ending bool) heartbeat.Heartbeat {
	return s.newHeartbeat("b", func(b *heartbeat.Heartbeat) {
		if b.Process, b.ShuttingDown = name, ending; ending {
			b.Bound = s.timing.Longest
		}
	})
}

// advanceWithoutB runs the leader for the given time, during which c sends heartbeats and b does not.
func (s *fencingFixture) advanceWithoutB(long time.Duration) {
	s.t.Helper()
	step := s.timing.Suspect / 2
	for ; long > 0; long -= step {
		s.advance(min(step, long))
		s.sendHeartbeat("c")
		s.decide(s.t.Context())
	}
}

// assertNotFenced checks that no fence operation was run or recorded.
func (s *fencingFixture) assertNotFenced() {
	s.t.Helper()
	s.background.Wait()
	if _, err := os.Stat(s.path("calls")); err == nil || len(s.recordedRules()) > 0 {
		s.t.Errorf("fenced: %v, %v", err, s.recordedRules())
	}
}

// assertFenced checks that b was fenced.
func (s *fencingFixture) assertFenced() {
	s.t.Helper()
	if f := s.awaitFencing(); f.ConfirmedAt.IsZero() {
		s.t.Errorf("b is not fenced: %+v, %v", f, s.notes)
	}
}

// An agent that exits gracefully has until its lease expires to return (L3).
func TestRestartingOwnerIsFencedOnlyAfterItsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFencingFixture(t)
		s.assignToB()
		s.sendFromProcess("of b", true)

		s.advanceWithoutB(promiseDuration(s.timing.Longest) - 1)
		s.assertNotFenced()
		s.advanceWithoutB(1)
		s.assertFenced()
	})
}

// A shutdown notice applies only to the process that sent it, even if it arrives after the next process has
// started.
func TestNewProcessClearsShutdownNotice(t *testing.T) {
	s := newFencingFixture(t)
	s.assignToB()
	s.sendFromProcess("of b", true)
	s.advanceWithoutB(2 * s.timing.Suspect)
	late := s.processHeartbeat("of b", true)
	s.sendFromProcess("next", false)
	s.deliver("b", late)
	if view, _ := s.View(); view.ShuttingDown["b"] {
		t.Error("the notice of the previous process counts")
	}
}
