package api

import (
	"slices"
	"time"

	"hacluster/internal/cluster"
)

// Move is one change of a group's owner, with its reason and the time of its phases.
type Move struct {
	Seq     uint64         `json:"seq"`  // The sequence number of the event.
	Time    time.Time      `json:"time"` // By the leader's wall clock.
	Group   string         `json:"group"`
	From    string         `json:"from,omitempty"` // The previous owner, if any.
	To      string         `json:"to,omitempty"`   // The new owner, if any.
	Epoch   uint64         `json:"epoch"`
	Leader  string         `json:"leader,omitempty"`  // The leader that made the decision.
	Done    bool           `json:"done"`              // The new owner has finished, or there is no new owner.
	Partial bool           `json:"partial,omitempty"` // Early phases are missing because the leader changed.
	Total   time.Duration  `json:"total_ns"`          // The sum of the phases.
	Phases  []MovePhase    `json:"phases"`            // The measured phases, in chronological order.
	Reason  cluster.Reason `json:"reason"`

	// Tickled counts the connections to a lost owner for which the new owner sent a tickle ACK.
	Tickled int `json:"tickled,omitempty"`
}

// MovePhase is one part of the time that a move took. The parts of a Move add up to its duration.
type MovePhase struct {
	// Name is one of the phases that NewMove lists.
	Name string        `json:"name"`
	Node string        `json:"node,omitempty"` // The node that measured it. Empty if several did.
	Took time.Duration `json:"took_ns"`
}

// NewMove builds a Move from the event that changed the owner and from the measured phases.
func NewMove(e cluster.Event, took cluster.MoveDurations, done bool) Move {
	m := Move{Seq: e.Seq, Time: e.Time, Group: e.Group, From: e.From, To: e.To, Epoch: e.Epoch, Leader: e.By, Done: done,
		Reason: e.Reason, Phases: []MovePhase{}, Tickled: took.Tickled}
	detector := e.From
	if e.Kind == string(cluster.CmdTakeover) { // The owner was lost, so the leader detected it.
		detector = e.By
	}
	handoverMissing := e.Kind == string(cluster.CmdReleased) && took.Handover == 0
	m.Partial = took.Committed == 0 || handoverMissing
	for _, p := range []MovePhase{
		{"detected", detector, took.Detected},
		{"decided", e.By, took.Decided},
		{"committed", e.By, took.Committed},
		{"released", e.From, took.Released},
		{"handover", e.By, took.Handover},
		{"acquired", e.To, took.Acquired},
		{"announced", e.To, took.Announced},
		{"online", e.To, took.Online},
		{"network", "", took.Network},
	} {
		if p.Took > 0 {
			m.Phases = append(m.Phases, p)
			m.Total += p.Took
		}
	}
	return m
}

// LongestPhase returns the phase that took longest. It returns false if no phase was measured.
func (m Move) LongestPhase() (longest MovePhase, ok bool) {
	for _, p := range m.Phases {
		if p.Took > longest.Took {
			longest, ok = p, true
		}
	}
	return longest, ok
}

// Downtime estimates how long clients could reach neither owner. In a switchover, the previous owner keeps
// handling requests until the decision is committed.
func (m Move) Downtime() time.Duration {
	isFailover := slices.ContainsFunc(m.Phases, func(p MovePhase) bool { return p.Name == "detected" })
	var downtime time.Duration
	for _, p := range m.Phases {
		switch p.Name {
		case "network", "online":
		// These phases do not delay the announcement of the new owner.
		case "decided", "committed":
			if isFailover {
				downtime += p.Took
			}
		default:
			downtime += p.Took
		}
	}
	return downtime
}
