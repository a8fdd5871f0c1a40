package heartbeat

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"hacluster/internal/agent/diagnostics"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/peer/transport"
)

// Heartbeat is a heartbeat of the lease protocol, extended with the sender's report.
type Heartbeat struct {
	lease.Heartbeat
	Version uint64          `json:"version"`           // version of the report, counted per process
	Report  *cluster.Report `json:"report,omitempty"`  // nil if the receiver already has that version
	Expired []string        `json:"expired,omitempty"` // sorted nodes to which the sender's promise has expired
	// SentAt and PromiseEnds are described in scheduler.Heartbeat.
	SentAt      time.Time            `json:"sent_at,omitzero"`
	PromiseEnds map[string]time.Time `json:"promise_ends,omitempty"`
	// ShuttingDown is the shutdown notice: the process is stopping gracefully, so its silence does not indicate a
	// failure.
	ShuttingDown bool `json:"ending,omitempty"`
	// Running is how long the process has been running, not counting its pauses.
	Running time.Duration `json:"running_ns"`
	// Echo repeats the latest Answer.Challenge of the receiver.
	Echo uint64 `json:"echo,omitempty"`
	// Machine describes the sender's machine for administrators. It is sent only together with Echo.
	Machine string `json:"machine,omitempty"`
}

// Answer is a voter's answer to a heartbeat.
type Answer struct {
	Promise           *lease.Answer  `json:"promise,omitempty"` // nil if the voter promises nothing
	Refusal           *lease.Refusal `json:"refusal,omitempty"` // set if the sender must give up its lease
	Known             uint64         `json:"known"`             // version of the sender's report that the voter has
	SenderUnreachable bool           `json:"closed,omitempty"`  // set by a leader if a quorum cannot connect to the sender
	// Challenge is set if the voter believes that the sending process has been replaced. The sender echoes it to
	// prove that it is still running.
	Challenge uint64 `json:"challenge,omitempty"`
	// Voter lets a node that receives no heartbeats measure its Separations.
	Voter Presence `json:"voter,omitzero"`
}

// RPC carries a heartbeat to a voter.
var RPC = transport.Method[Heartbeat, Answer]{Name: "heartbeat", Inline: true, AllowsWitness: true}

// maxInFlight limits the unanswered heartbeats to one address of a voter.
const maxInFlight = 8

// sender is the state of outgoing heartbeats. Keeper.mu guards it.
type sender struct {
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
	challenge     uint64        // the voter's latest Answer.Challenge
}

// stopSending prevents further heartbeats and waits for the heartbeats in flight. The caller must not hold Keeper.mu.
func (k *Keeper) stopSending() {
	k.mu.Lock()
	k.sender.closed = true
	k.mu.Unlock()
	k.sender.inFlight.Wait()
}

// broadcast records a heartbeat locally and sends it to every address of every other voter. The caller holds
// Keeper.mu.
func (k *Keeper) broadcast(h lease.Heartbeat) {
	hb := Heartbeat{Heartbeat: h, Version: k.sender.version, Expired: k.machine.Expired(), ShuttingDown: k.needs.Exiting}
	hb.Running = k.stopwatch.Running()
	hb.SentAt, hb.PromiseEnds = k.cfg.Clock(), k.machine.PromiseEnds()
	report := k.sender.report
	withReport := hb
	withReport.Report = &report
	k.recordHeartbeat(k.cfg.Name, withReport, k.replica.state.Index)
	if k.sender.closed || k.replica.log == nil {
		return
	}
	servers, err := k.replica.log.Servers()
	if err != nil {
		return
	}
	for _, voter := range servers {
		if !voter.Voter || voter.Name == k.cfg.Name || voter.IsWitnessStore() {
			continue
		}
		k.send(k.cfg.Links, voter.Name, voter.Name, hb)
		for _, route := range k.cfg.Router.AlternateRoutes(voter.Name) {
			k.send(k.cfg.Alternates, voter.Name, route, hb)
		}
	}
	maps.DeleteFunc(k.sender.destinations, func(_ string, d *destination) bool { return d.lastNumber != h.Number })
}

// send sends a heartbeat over one route, in the background. The caller holds Keeper.mu.
func (k *Keeper) send(links *transport.Client, voter, route string, hb Heartbeat) {
	to := k.sender.destinations[route]
	if to == nil {
		to = &destination{slots: make(chan struct{}, maxInFlight)}
		k.sender.destinations[route] = to
	}
	to.lastNumber = hb.Number
	select {
	case to.slots <- struct{}{}:
	default:
		return // the voter is not answering
	}
	if to.reportVersion != k.sender.version || k.sender.version == 0 {
		report := k.sender.report
		hb.Report = &report
	}
	if to.challenge != 0 {
		hb.Echo, hb.Machine = to.challenge, k.cfg.Machine
	}
	k.sender.inFlight.Go(func() {
		defer func() { <-to.slots }()
		a, err := transport.Call(k.cfg.Ctx, links, route, RPC, hb, k.cfg.Timing().Suspect)
		if errors.Is(err, transport.ErrConnectionLost) {
			// The voter closes the connection while this machine is paused. If the clock was stopped, too, the refusal
			// must not wait for the next heartbeat.
			a, err = transport.Call(k.cfg.Ctx, links, route, RPC, hb, k.cfg.Timing().Suspect)
		}
		if err == nil {
			k.handleAnswer(voter, to, hb, a)
		}
	})
}

// handleAnswer processes a voter's answer to hb.
func (k *Keeper) handleAnswer(voter string, to *destination, hb Heartbeat, a Answer) {
	k.Separations.observe(voter, a.Voter, k.cfg.Clock())
	k.mu.Lock()
	defer k.mu.Unlock()
	witness := k.replica.state.Nodes[voter].Role != cluster.RoleMember // includes a witness that has just been removed
	to.reportVersion, to.challenge = a.Known, a.Challenge
	lacksReport := a.Known < hb.Version && hb.Report == nil
	// A member may become leader, so it gets a missing report immediately. A witness does not, because a
	// stolen one could request it endlessly.
	if lacksReport && !witness {
		k.stepLocked(lease.HeartbeatRequested{})
	}
	if a.SenderUnreachable && !witness { // a witness never leads, so only a stolen one would claim this
		k.leader.MarkSelfUnreachable()
	}
	if a.Refusal != nil {
		k.handleRefusal(voter, lease.Refused{Refusal: *a.Refusal, Witness: witness})
	}
	if a.Promise != nil {
		k.stepLocked(lease.Answered{From: voter, Answer: *a.Promise, Witness: witness})
	}
}

// HandleHeartbeat answers a heartbeat of another node and records its report. The error is always nil.
func (k *Keeper) HandleHeartbeat(_ context.Context, from string, hb Heartbeat) (Answer, error) {
	k.Separations.observe(from, Presence{Process: hb.Process, Running: hb.Running, Applied: hb.Applied}, k.cfg.Clock())
	k.mu.Lock()
	out := k.stepLocked(lease.Received{From: from, Heartbeat: hb.Heartbeat})
	index := k.replica.state.Index
	self := Presence{Process: k.Process, Running: k.stopwatch.Running(), Applied: index}
	k.noteReturn(from)
	k.mu.Unlock()
	known := k.recordHeartbeat(from, hb, index)
	challenge := k.Reports.challenge(from, hb.Process)
	if challenge != 0 {
		known = 0 // The stored report is that of another process.
	}
	return Answer{Promise: out.Answer, Refusal: out.Refusal, Known: known, Challenge: challenge, Voter: self,
		SenderUnreachable: k.leader.IsUnreachableByQuorum(from)}, nil
}

// recordHeartbeat stores a node's heartbeat and notifies the controller of changes. index is the Raft index
// of the local state. It returns the version of the node's report that is now stored.
func (k *Keeper) recordHeartbeat(node string, hb Heartbeat, index uint64) uint64 {
	old, latest, known := k.Reports.store(node, hb, index, k.cfg.Timing().Suspect)
	if old.Number == latest.Number && old.Process == latest.Process {
		return known // the heartbeat was stale
	}
	isPeer := node != k.cfg.Name
	if isPeer && k.cfg.Pauses != nil {
		k.cfg.Pauses.Observe(node, diagnostics.Sample{Process: hb.Process, Running: hb.Running, At: latest.At})
	}
	newProcess := old.Process != latest.Process
	mayLag := newProcess || latest.Applied < old.localIndex
	if isPeer && mayLag && k.replica.log.IsLeader() {
		k.replica.log.ResendCommitHint(node) // the node does not know the commit index yet, or has missed an update
	}
	reportChanged := newProcess || old.Version != latest.Version
	leaseFactsChanged := old.ShuttingDown != latest.ShuttingDown || !slices.Equal(old.Expired, latest.Expired)
	firstAfterGap := latest.At.Equal(latest.Since)
	if reportChanged || leaseFactsChanged || firstAfterGap {
		k.leader.TriggerRound()
	}
	return known
}
