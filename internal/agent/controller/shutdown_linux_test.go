package controller

import (
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/scheduler"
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
	step := s.timing.Suspect / 2 // With longer gaps, the leader would suspect itself.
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

// An agent that exits gracefully has until its lease expires to return.
func TestShutdownNoticeDefersFencing(t *testing.T) {
	s := newFencingFixture(t, "always")
	epoch, _ := s.assignToB()
	wait := promiseDuration(s.timing.Longest)
	s.sendFromProcess("of b", true)
	s.advanceWithoutB(wait - 1)
	s.assertNotFenced()
	if gs := s.group(); gs.Owner != "b" || gs.Epoch != epoch ||
		!slices.ContainsFunc(s.notes, func(n scheduler.Note) bool { return n.Message.Code == catalog.FenceOwnerShutDown }) {
		t.Errorf("%+v, %v", gs, s.notes)
	}
	s.advanceWithoutB(1)
	s.assertNotFenced()
	if gs := s.group(); gs.Owner != "c" || gs.Why.Rule != cluster.RuleNodeLost {
		t.Errorf("not taken at the end of the lease: %+v", gs)
	}
}

// After the lease has expired, the fencing policy applies if no other node can take the group.
func TestShutdownNoticeExpiresWithLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFencingFixture(t, "always")
		s.assignToB()
		s.commit(cluster.Proposal{Command: cluster.SetNodeAdmin{Node: "c", Admin: cluster.AdminPaused}})
		s.commit(cluster.Proposal{Command: cluster.SetNodeAdmin{Node: "a", Admin: cluster.AdminPaused}})
		s.sendFromProcess("of b", true)
		s.advanceWithoutB(promiseDuration(s.timing.Longest) - 1)
		s.assertNotFenced()
		s.advanceWithoutB(1)
		s.assertFenced()
	})
}

// All voters receive the shutdown notice, so the next leader knows it too.
func TestShutdownNoticeSurvivesElection(t *testing.T) {
	s := newFencingFixture(t, "always")
	s.assignToB()
	s.sendFromProcess("of b", true)
	s.step(scheduler.OutcomeUnknown{})
	if !s.establishLeadership(t.Context()) {
		t.Fatal("the node does not lead again")
	}
	s.advanceWithoutB(3 * s.timing.Suspect)
	s.assertNotFenced()
}

// A shutdown notice applies only to the process that sent it, even if it arrives after the next process has
// started.
func TestNewProcessClearsShutdownNotice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFencingFixture(t, "always")
		s.assignToB()
		s.sendFromProcess("of b", true)
		s.advanceWithoutB(2 * s.timing.Suspect)
		late := s.processHeartbeat("of b", true)
		s.sendFromProcess("next", false)
		s.decide(t.Context())
		s.assertNotFenced()
		s.deliver("b", late)
		s.advanceWithoutB(s.timing.Suspect + 1)
		s.assertFenced()
	})
}

// A shutdown notice prevents fencing only if lease expiry proves that the node has stopped everything.
func TestBlockedStopOverridesShutdownNotice(t *testing.T) {
	for _, policy := range []string{"always", "when-unsure"} {
		t.Run(policy, func(t *testing.T) {
			s := newFencingFixture(t, policy)
			s.assignToB()
			s.sendHeartbeat("b", func(b *heartbeat.Heartbeat) {
				b.ShuttingDown = true
				b.Report.Groups = map[string]cluster.GroupReport{"web": {Holding: true,
					Blocked: cluster.Obstacle{Resource: "svc", Why: catalog.Quote("process 12 is in state D")}}}
			})
			if policy == "when-unsure" {
				s.advanceWithoutB(s.timing.PauseTolerance())
				s.assertNotFenced()
			}
			s.advanceWithoutB(s.timing.Suspect + 1)
			s.assertFenced()
		})
	}
}
