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

// Heartbeat is a heartbeat of the lease protocol, extended with the sender's report.
type Heartbeat struct {
	lease.Heartbeat
	Version uint64          `json:"version"`           // version of the report, counted per process
	Report  *cluster.Report `json:"report,omitempty"`  // nil if the receiver already has that version
	Expired []string        `json:"expired,omitempty"` // sorted nodes to which the sender's promise has expired
	// Ending is the shutdown notice: the process is stopping gracefully, so its silence does not indicate a
	// failure.
	Ending bool `json:"ending,omitempty"`
	// Running is how long the process has been running, not counting its pauses.
	Running time.Duration `json:"running_ns"`
}

// Answer is a voter's answer to a heartbeat.
type Answer struct {
	Promise *lease.Answer  `json:"promise,omitempty"` // nil if the voter promises nothing
	Refusal *lease.Refusal `json:"refusal,omitempty"` // set if the sender must give up its lease
	Known   uint64         `json:"known"`             // version of the sender's report that the voter has
	Closed  bool           `json:"closed,omitempty"`  // set by a leader if a quorum cannot connect to the sender
}

// RPC carries a heartbeat to a voter.
var RPC = transport.Kind[Heartbeat, Answer]{Name: "heartbeat", Prompt: true}

// maxInFlight limits the unanswered heartbeats to one address of a voter.
const maxInFlight = 8

// sender sends heartbeats to the other voters and processes their answers. Keeper.mu guards its fields.
type sender struct {
	k            *Keeper
	inFlight     sync.WaitGroup
	closed       bool                    // no more heartbeats are sent
	yields       bool                    // see Keeper.SetNeeds
	destinations map[string]*destination // by voter name or alternate route
	report       cluster.Report
	version      uint64 // incremented when report changes
}

// destination tracks the heartbeats to one address of a voter.
type destination struct {
	slots         chan struct{} // semaphore with one element for each unanswered heartbeat
	lastNumber    uint64        // number of the latest heartbeat meant for this address
	reportVersion uint64        // version of the report that the voter has confirmed
}

// setReport sets the report for the next heartbeats, and reports whether it has changed.
func (s *sender) setReport(report cluster.Report) bool {
	news := s.version == 0 || !s.report.Equal(report)
	if s.report = report; news {
		s.version++
	}
	return news
}

// close stops sending and waits for the heartbeats in flight. The caller must not hold Keeper.mu.
func (s *sender) close() {
	s.k.mu.Lock()
	s.closed = true
	s.k.mu.Unlock()
	s.inFlight.Wait()
}

// broadcast records a heartbeat locally and sends it to every address of every other voter. The caller holds
// Keeper.mu.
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
			s.send(s.k.cfg.Alternates, voter.Name, route, hb)
		}
	}
	maps.DeleteFunc(s.destinations, func(_ string, l *destination) bool { return l.lastNumber != h.Number })
}

// send sends a heartbeat over one route, in the background. The caller holds Keeper.mu.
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
		return // the voter is not answering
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

// handleAnswer processes a voter's answer to hb.
func (s *sender) handleAnswer(voter string, to *destination, hb Heartbeat, a Answer) {
	s.k.mu.Lock()
	defer s.k.mu.Unlock()
	witness := s.k.replica.state.Nodes[voter].Role != cluster.RoleMember // includes a witness that has just been removed
	// A member may become leader, so it gets a missing report immediately. A witness does not, because a
	// stolen one could request it endlessly.
	if to.reportVersion = a.Known; a.Known < hb.Version && hb.Report == nil && !witness {
		s.k.stepLocked(lease.News{})
	}
	if a.Closed && !witness { // a witness never leads, so only a stolen one would claim this
		s.k.leader.ReportedClosed()
	}
	if a.Refusal != nil {
		s.k.handleRefusal(voter, lease.Refused{Refusal: *a.Refusal, Witness: witness})
	}
	if a.Promise != nil {
		s.k.stepLocked(lease.Answered{From: voter, Answer: *a.Promise, Witness: witness})
	}
}

// HandleHeartbeat answers a heartbeat of another node and records its report. The error is always nil.
func (k *Keeper) HandleHeartbeat(_ context.Context, from string, hb Heartbeat) (Answer, error) {
	k.mu.Lock()
	out := k.stepLocked(lease.Received{From: from, Heartbeat: hb.Heartbeat})
	index := k.replica.state.Index
	k.noteReturn(from)
	k.mu.Unlock()
	return Answer{Promise: out.Answer, Refusal: out.Refusal, Known: k.sender.recordHeartbeat(from, hb, index),
		Closed: k.leader.Closed(from)}, nil
}

// recordHeartbeat stores a node's heartbeat and notifies the controller of changes. index is the Raft index
// of the local state. It returns the version of the node's report that is now stored.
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
		s.k.replica.log.Remind(node) // the node does not know the commit index yet, or has missed an update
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
