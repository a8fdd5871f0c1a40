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

// says has a process of b send a heartbeat that tells whether it ends in order.
func (s *strip) says(process string, ending bool) { s.hears("b", s.process(process, ending)) }

// process is what it sends.
func (s *strip) process(name string, ending bool) heartbeat.Heartbeat {
	return s.word("b", func(b *heartbeat.Heartbeat) {
		if b.Process, b.Ending = name, ending; ending {
			b.Bound = s.timing.Longest
		}
	})
}

// silent lets b be silent for that long; everybody else speaks.
func (s *strip) silent(long time.Duration) {
	s.t.Helper()
	step := s.timing.Suspect / 2 // or the leader takes itself for deaf
	for ; long > 0; long -= step {
		s.pass(min(step, long))
		s.beats("c")
		s.decide(s.t.Context())
	}
}

// left says that nobody was fenced, nor thought of.
func (s *strip) left() {
	s.t.Helper()
	s.flight.Wait()
	if _, err := os.Stat(s.path("calls")); err == nil || len(s.rules()) > 0 {
		s.t.Errorf("fenced: %v, %v", err, s.rules())
	}
}

// fenced says that b was.
func (s *strip) fenced() {
	s.t.Helper()
	if f := s.over(); f.Off.IsZero() {
		s.t.Errorf("b is not fenced: %+v, %v", f, s.notes)
	}
}

// An agent that ends in order is no dead one: it has the time of its lease to come back, and no more.
func TestAShutdownNoticeCountsWhileTheLeaseLasts(t *testing.T) {
	s := newStrip(t, "always")
	epoch, _ := s.owned()
	wait := promised(s.timing.Longest)
	s.says("of b", true)
	s.silent(wait - 1)
	s.left()
	if gs := s.group(); gs.Owner != "b" || gs.Epoch != epoch ||
		!strings.Contains(strings.Join(s.notes, "\n"), "ended in order") {
		t.Errorf("%+v, %v", gs, s.notes)
	}
	s.silent(1)
	s.left()
	if gs := s.group(); gs.Owner != "c" || gs.Why.Rule != cluster.RuleNodeLost {
		t.Errorf("not taken at the end of the lease: %+v", gs)
	}
}

// Past the end of its lease nothing is known of it: where nobody can take the group, the policy says what is done.
func TestAShutdownNoticeExpiresWithTheLease(t *testing.T) {
	s := newStrip(t, "always")
	s.owned()
	s.commit(cluster.Proposal{Command: cluster.SetNodeAdmin{Node: "c", Admin: cluster.AdminPaused}})
	s.commit(cluster.Proposal{Command: cluster.SetNodeAdmin{Node: "a", Admin: cluster.AdminPaused}})
	s.says("of b", true)
	s.silent(promised(s.timing.Longest) - 1)
	s.left()
	s.silent(1)
	s.fenced()
}

// Every voter hears the shutdown notice: whoever leads next knows it.
func TestTheNextLeaderKnowsTheShutdownNotice(t *testing.T) {
	s := newStrip(t, "always")
	s.owned()
	s.says("of b", true)
	s.step(scheduler.Doubt{})
	if !s.lead(t.Context()) {
		t.Fatal("the node does not lead again")
	}
	s.silent(3 * s.timing.Suspect)
	s.left()
}

// The shutdown notice of a process is its own: whoever comes after it is fenced as usual, also when the shutdown
// notice arrives late.
func TestTheNextProcessEndsTheShutdownNotice(t *testing.T) {
	s := newStrip(t, "always")
	s.owned()
	s.says("of b", true)
	s.silent(2 * s.timing.Suspect)
	late := s.process("of b", true)
	s.says("next", false)
	s.decide(t.Context())
	s.left()
	s.hears("b", late)
	s.silent(s.timing.Suspect + 1)
	s.fenced()
}

// A shutdown notice helps where the lease is a proof, nowhere else.
func TestAShutdownNoticeSettlesNoDoubt(t *testing.T) {
	for _, policy := range []string{"always", "when-unsure"} {
		t.Run(policy, func(t *testing.T) {
			s := newStrip(t, policy)
			s.owned()
			s.beats("b", func(b *heartbeat.Heartbeat) {
				b.Ending = true
				b.Report.Groups = map[string]cluster.GroupReport{"web": {Holding: true,
					Obstacles: cluster.Obstacles{Blocked: "svc: process 12 is in state D"}}}
			})
			if policy == "when-unsure" {
				s.silent(s.timing.PauseTolerance())
				s.left()
			}
			s.silent(s.timing.Suspect + 1)
			s.fenced()
		})
	}
}
