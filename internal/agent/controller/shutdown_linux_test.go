package controller

import (
	"os"
	"strings"
	"testing"
	"time"

	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/cluster"
	"hacluster/internal/scheduler"
)

// sendFromProcess has a process of b send a heartbeat that tells whether it ends in order.
func (s *fencingFixture) sendFromProcess(process string, ending bool) {
	s.deliver("b", s.processHeartbeat(process, ending))
}

// processHeartbeat is what it sends.
func (s *fencingFixture) processHeartbeat(name string, ending bool) heartbeat.Heartbeat {
	return s.newHeartbeat("b", func(b *heartbeat.Heartbeat) {
		if b.Process, b.Ending = name, ending; ending {
			b.Bound = s.timing.Longest
		}
	})
}

// advanceWithoutB lets b be silent for that long; everybody else speaks.
func (s *fencingFixture) advanceWithoutB(long time.Duration) {
	s.t.Helper()
	step := s.timing.Suspect / 2 // or the leader takes itself for deaf
	for ; long > 0; long -= step {
		s.advance(min(step, long))
		s.sendHeartbeat("c")
		s.decide(s.t.Context())
	}
}

// assertNotFenced says that nobody was fenced, nor thought of.
func (s *fencingFixture) assertNotFenced() {
	s.t.Helper()
	s.background.Wait()
	if _, err := os.Stat(s.path("calls")); err == nil || len(s.recordedRules()) > 0 {
		s.t.Errorf("fenced: %v, %v", err, s.recordedRules())
	}
}

// assertFenced says that b was.
func (s *fencingFixture) assertFenced() {
	s.t.Helper()
	if f := s.awaitFencing(); f.Off.IsZero() {
		s.t.Errorf("b is not fenced: %+v, %v", f, s.notes)
	}
}

// An agent that ends in order is no dead one: it has the time of its lease to come back, and no more.
func TestShutdownNoticeDefersFencing(t *testing.T) {
	s := newFencingFixture(t, "always")
	epoch, _ := s.assignToB()
	wait := promiseDuration(s.timing.Longest)
	s.sendFromProcess("of b", true)
	s.advanceWithoutB(wait - 1)
	s.assertNotFenced()
	if gs := s.group(); gs.Owner != "b" || gs.Epoch != epoch ||
		!strings.Contains(strings.Join(s.notes, "\n"), "ended in order") {
		t.Errorf("%+v, %v", gs, s.notes)
	}
	s.advanceWithoutB(1)
	s.assertNotFenced()
	if gs := s.group(); gs.Owner != "c" || gs.Why.Rule != cluster.RuleNodeLost {
		t.Errorf("not taken at the end of the lease: %+v", gs)
	}
}

// Past the end of its lease nothing is known of it: where nobody can take the group, the policy says what is done.
func TestShutdownNoticeExpiresWithLease(t *testing.T) {
	s := newFencingFixture(t, "always")
	s.assignToB()
	s.commit(cluster.Proposal{Command: cluster.SetNodeAdmin{Node: "c", Admin: cluster.AdminPaused}})
	s.commit(cluster.Proposal{Command: cluster.SetNodeAdmin{Node: "a", Admin: cluster.AdminPaused}})
	s.sendFromProcess("of b", true)
	s.advanceWithoutB(promiseDuration(s.timing.Longest) - 1)
	s.assertNotFenced()
	s.advanceWithoutB(1)
	s.assertFenced()
}

// Every voter hears the shutdown notice: whoever leads next knows it.
func TestShutdownNoticeSurvivesElection(t *testing.T) {
	s := newFencingFixture(t, "always")
	s.assignToB()
	s.sendFromProcess("of b", true)
	s.step(scheduler.Doubt{})
	if !s.establishLeadership(t.Context()) {
		t.Fatal("the node does not lead again")
	}
	s.advanceWithoutB(3 * s.timing.Suspect)
	s.assertNotFenced()
}

// The shutdown notice of a process is its own: whoever comes after it is fenced as usual, also when the shutdown
// notice arrives late.
func TestNewProcessClearsShutdownNotice(t *testing.T) {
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
}

// A shutdown notice helps where the lease is a proof, nowhere else.
func TestBlockedStopOverridesShutdownNotice(t *testing.T) {
	for _, policy := range []string{"always", "when-unsure"} {
		t.Run(policy, func(t *testing.T) {
			s := newFencingFixture(t, policy)
			s.assignToB()
			s.sendHeartbeat("b", func(b *heartbeat.Heartbeat) {
				b.Ending = true
				b.Report.Groups = map[string]cluster.GroupReport{"web": {Holding: true,
					Blocked: "svc: process 12 is in state D"}}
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
