package heartbeat

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"hacluster/internal/agent/diagnostics"
	"hacluster/internal/cluster"
	"hacluster/internal/lease"
	"hacluster/internal/transport"
)

// Heartbeat is a heartbeat with the sender's report.
type Heartbeat struct {
	lease.Heartbeat
	Version uint64          `json:"version"`           // of the report, as the sender's process counts
	Report  *cluster.Report `json:"report,omitempty"`  // nil: unchanged since that version
	Expired []string        `json:"expired,omitempty"` // of a voter: nodes to which it promises nothing any more; sorted
	// this process ends in order: its silence is no sign of a failure
	Ending bool `json:"ending,omitempty"`
	// how long the process has been running, without its pauses
	Running time.Duration `json:"running_ns"`
}

// Answer is a voter's answer to a heartbeat.
type Answer struct {
	Promise *lease.Answer  `json:"promise,omitempty"` // nil: nothing is promised
	Refusal *lease.Refusal `json:"refusal,omitempty"` // why not, if the sender must stop
	Known   uint64         `json:"known"`             // version of the sender's report that the voter has
	Closed  bool           `json:"closed,omitempty"`  // from a leader: a majority cannot open connections to the sender
}

// Ask sends a heartbeat to a voter.
var Ask = transport.Kind[Heartbeat, Answer]{Name: "heartbeat", Prompt: true}

// maxUnanswered bounds the heartbeats in flight to one voter.
const maxUnanswered = 8

// sender sends heartbeats to the other voters, and receives theirs. The Keeper's mu guards its fields.
type sender struct {
	k       *Keeper
	flight  sync.WaitGroup
	closed  bool             // nothing is sent any more
	yields  bool             // see Keeper.Need
	lines   map[string]*line // by voter, and by its further addresses
	report  cluster.Report
	version uint64 // of report
}

// line holds the heartbeats in flight to one address of a voter.
type line struct {
	slots chan struct{} // bounds the heartbeats that are not answered yet
	used  uint64        // number of the newest heartbeat that was to go there
	knows uint64        // version of the report that it has
}

// say sets the report for the next heartbeats; true: it has changed.
func (s *sender) say(report cluster.Report) bool {
	news := s.version == 0 || !s.report.Same(report)
	if s.report = report; news {
		s.version++
	}
	return news
}

// close waits for the answers to heartbeats in flight. Nothing is sent afterwards, whatever the machine asks for.
func (s *sender) close() {
	s.k.mu.Lock()
	s.closed = true
	s.k.mu.Unlock()
	s.flight.Wait()
}

// beat sends a heartbeat to every other voter.
func (s *sender) beat(h lease.Heartbeat) {
	b := Heartbeat{Heartbeat: h, Version: s.version, Expired: s.k.machine.Expired(), Ending: s.k.needs.Ending}
	b.Running = s.k.stopwatch.Running()
	report := s.report
	whole := b
	whole.Report = &report
	s.hear(s.k.cfg.Name, whole, s.k.copy.state.Index)
	if s.closed || s.k.copy.log == nil {
		return
	}
	servers, err := s.k.copy.log.Servers()
	if err != nil {
		return
	}
	for _, voter := range servers {
		if !voter.Voter || voter.Name == s.k.cfg.Name {
			continue
		}
		s.send(s.k.cfg.Links, voter.Name, voter.Name, b)
		for _, way := range s.k.cfg.Ways(voter.Name) {
			s.send(s.k.cfg.Sides, voter.Name, way, b)
		}
	}
	maps.DeleteFunc(s.lines, func(_ string, l *line) bool { return l.used != h.Number })
}

// send sends a heartbeat to one address of a voter.
func (s *sender) send(links *transport.Links, voter, way string, b Heartbeat) {
	to := s.lines[way]
	if to == nil {
		to = &line{slots: make(chan struct{}, maxUnanswered)}
		s.lines[way] = to
	}
	to.used = b.Number
	select {
	case to.slots <- struct{}{}:
	default:
		return // enough in flight: the voter does not answer
	}
	if to.knows != s.version || s.version == 0 {
		report := s.report
		b.Report = &report
	}
	s.flight.Go(func() {
		defer func() { <-to.slots }()
		a, err := transport.Ask(s.k.cfg.Ctx, links, way, Ask, b, s.k.cfg.Timing().Suspect)
		if errors.Is(err, transport.ErrLinkDown) {
			// The voter closes the connection while this machine is paused. If the clock was stopped, too, the refusal
			// must not wait for the next heartbeat.
			a, err = transport.Ask(s.k.cfg.Ctx, links, way, Ask, b, s.k.cfg.Timing().Suspect)
		}
		if err == nil {
			s.answered(voter, to, b, a)
		}
	})
}

// answered handles a voter's answer to a heartbeat.
func (s *sender) answered(voter string, to *line, b Heartbeat, a Answer) {
	s.k.mu.Lock()
	defer s.k.mu.Unlock()
	witness := s.k.copy.state.Nodes[voter].Role != cluster.RoleMember // or was one, and has just been removed
	// One that may lead needs the whole report at once. A stolen witness would ask for it without an end.
	if to.knows = a.Known; a.Known < b.Version && b.Report == nil && !witness {
		s.k.take(lease.News{})
	}
	if a.Closed && !witness { // that never leads: it was stolen, and lies
		s.k.leader.ReportedClosed()
	}
	if a.Refusal != nil {
		s.k.refused(voter, lease.Refused{Refusal: *a.Refusal, Witness: witness})
	}
	if a.Promise != nil {
		s.k.take(lease.Answered{From: voter, Answer: *a.Promise, Witness: witness})
	}
}

// Answer answers a heartbeat of another node.
func (k *Keeper) Answer(_ context.Context, from string, b Heartbeat) (Answer, error) {
	k.mu.Lock()
	out := k.take(lease.Received{From: from, Heartbeat: b.Heartbeat})
	index := k.copy.state.Index
	k.noteReturn(from)
	k.mu.Unlock()
	return Answer{Promise: out.Answer, Refusal: out.Refusal, Known: k.out.hear(from, b, index),
		Closed: k.leader.Closed(from)}, nil
}

// hear keeps a node's report, and returns which version of it is known. index is that of this node's own state.
func (s *sender) hear(node string, b Heartbeat, index uint64) uint64 {
	old, now, known := s.k.Reports.take(node, b, index, s.k.cfg.Timing().Suspect)
	if old.Number == now.Number && old.Process == now.Process {
		return known
	}
	if node != s.k.cfg.Name && s.k.cfg.Pauses != nil {
		s.k.cfg.Pauses.Observe(node, diagnostics.Sample{Process: b.Process, Running: b.Running, At: now.At})
	}
	fresh := old.Process != now.Process
	if (fresh || now.Applied < old.index) && node != s.k.cfg.Name && s.k.copy.log.IsLeader() {
		s.k.copy.log.Remind(node) // a new process does not know what is committed, and another one has missed a hint
	}
	if fresh || old.Version != now.Version {
		s.k.leader.Reported(node, old.Content(), now.Content())
	}
	if fresh || old.Version != now.Version || old.Ending != now.Ending || !slices.Equal(old.Expired, now.Expired) ||
		now.At.Equal(now.Since) {
		s.k.leader.Kick()
	}
	return known
}
