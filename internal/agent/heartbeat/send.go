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

// RPC sends a heartbeat to a voter.
var RPC = transport.Kind[Heartbeat, Answer]{Name: "heartbeat", Prompt: true}

// maxInFlight bounds the heartbeats in flight to one voter.
const maxInFlight = 8

// sender sends heartbeats to the other voters, and receives theirs. The Keeper's mu guards its fields.
type sender struct {
	k            *Keeper
	inFlight     sync.WaitGroup
	closed       bool                    // nothing is sent any more
	yields       bool                    // see Keeper.Need
	destinations map[string]*destination // by voter, and by its further addresses
	report       cluster.Report
	version      uint64 // of report
}

// destination holds the heartbeats in flight to one address of a voter.
type destination struct {
	slots         chan struct{} // bounds the heartbeats that are not answered yet
	lastNumber    uint64        // number of the newest heartbeat that was to go there
	reportVersion uint64        // version of the report that it has
}

// setReport sets the report for the next heartbeats; true: it has changed.
func (s *sender) setReport(report cluster.Report) bool {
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
	s.inFlight.Wait()
}

// broadcast sends a heartbeat to every other voter.
func (s *sender) broadcast(h lease.Heartbeat) {
	hb := Heartbeat{Heartbeat: h, Version: s.version, Expired: s.k.machine.Expired(), Ending: s.k.needs.Ending}
	hb.Running = s.k.stopwatch.Running()
	report := s.report
	withReport := hb
	withReport.Report = &report
	s.recordHeartbeat(s.k.cfg.Name, withReport, s.k.replica.state.Index)
	if s.closed || s.k.replica.log == nil {
		return
	}
	servers, err := s.k.replica.log.Servers()
	if err != nil {
		return
	}
	for _, voter := range servers {
		if !voter.Voter || voter.Name == s.k.cfg.Name {
			continue
		}
		s.send(s.k.cfg.Links, voter.Name, voter.Name, hb)
		for _, route := range s.k.cfg.Ways(voter.Name) {
			s.send(s.k.cfg.Sides, voter.Name, route, hb)
		}
	}
	maps.DeleteFunc(s.destinations, func(_ string, l *destination) bool { return l.lastNumber != h.Number })
}

// send sends a heartbeat to one address of a voter.
func (s *sender) send(links *transport.Links, voter, route string, hb Heartbeat) {
	to := s.destinations[route]
	if to == nil {
		to = &destination{slots: make(chan struct{}, maxInFlight)}
		s.destinations[route] = to
	}
	to.lastNumber = hb.Number
	select {
	case to.slots <- struct{}{}:
	default:
		return // enough in flight: the voter does not answer
	}
	if to.reportVersion != s.version || s.version == 0 {
		report := s.report
		hb.Report = &report
	}
	s.inFlight.Go(func() {
		defer func() { <-to.slots }()
		a, err := transport.Ask(s.k.cfg.Ctx, links, route, RPC, hb, s.k.cfg.Timing().Suspect)
		if errors.Is(err, transport.ErrLinkDown) {
			// The voter closes the connection while this machine is paused. If the clock was stopped, too, the refusal
			// must not wait for the next heartbeat.
			a, err = transport.Ask(s.k.cfg.Ctx, links, route, RPC, hb, s.k.cfg.Timing().Suspect)
		}
		if err == nil {
			s.handleAnswer(voter, to, hb, a)
		}
	})
}

// handleAnswer handles a voter's answer to a heartbeat.
func (s *sender) handleAnswer(voter string, to *destination, hb Heartbeat, a Answer) {
	s.k.mu.Lock()
	defer s.k.mu.Unlock()
	witness := s.k.replica.state.Nodes[voter].Role != cluster.RoleMember // or was one, and has just been removed
	// One that may lead needs the whole report at once. A stolen witness would ask for it without an end.
	if to.reportVersion = a.Known; a.Known < hb.Version && hb.Report == nil && !witness {
		s.k.stepLocked(lease.News{})
	}
	if a.Closed && !witness { // that never leads: it was stolen, and lies
		s.k.leader.ReportedClosed()
	}
	if a.Refusal != nil {
		s.k.handleRefusal(voter, lease.Refused{Refusal: *a.Refusal, Witness: witness})
	}
	if a.Promise != nil {
		s.k.stepLocked(lease.Answered{From: voter, Answer: *a.Promise, Witness: witness})
	}
}

// HandleHeartbeat answers a heartbeat of another node.
func (k *Keeper) HandleHeartbeat(_ context.Context, from string, hb Heartbeat) (Answer, error) {
	k.mu.Lock()
	out := k.stepLocked(lease.Received{From: from, Heartbeat: hb.Heartbeat})
	index := k.replica.state.Index
	k.noteReturn(from)
	k.mu.Unlock()
	return Answer{Promise: out.Answer, Refusal: out.Refusal, Known: k.sender.recordHeartbeat(from, hb, index),
		Closed: k.leader.Closed(from)}, nil
}

// recordHeartbeat keeps a node's report, and returns which version of it is known. index is that of this node's own state.
func (s *sender) recordHeartbeat(node string, hb Heartbeat, index uint64) uint64 {
	old, latest, known := s.k.Reports.store(node, hb, index, s.k.cfg.Timing().Suspect)
	if old.Number == latest.Number && old.Process == latest.Process {
		return known
	}
	if node != s.k.cfg.Name && s.k.cfg.Pauses != nil {
		s.k.cfg.Pauses.Observe(node, diagnostics.Sample{Process: hb.Process, Running: hb.Running, At: latest.At})
	}
	newProcess := old.Process != latest.Process
	if (newProcess || latest.Applied < old.localIndex) && node != s.k.cfg.Name && s.k.replica.log.IsLeader() {
		s.k.replica.log.Remind(node) // a new process does not know what is committed, and another one has missed a hint
	}
	if newProcess || old.Version != latest.Version {
		s.k.leader.Reported(node, old.Content(), latest.Content())
	}
	if newProcess || old.Version != latest.Version || old.Ending != latest.Ending || !slices.Equal(old.Expired, latest.Expired) ||
		latest.At.Equal(latest.Since) {
		s.k.leader.Kick()
	}
	return known
}
