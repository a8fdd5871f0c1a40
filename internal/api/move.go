package api

import (
	"time"

	"hacluster/internal/cluster"
)

// Move is one change of a group's owner, with its reason and the time of its phases.
type Move struct {
	Seq    uint64         `json:"seq"`  // of its event
	Time   time.Time      `json:"time"` // wall clock of the leader that decided it
	Group  string         `json:"group"`
	From   string         `json:"from,omitempty"` // the previous owner; empty: none
	To     string         `json:"to,omitempty"`   // the new owner; empty: none
	Epoch  uint64         `json:"epoch"`
	Leader string         `json:"leader,omitempty"` // that decided it
	Done   bool           `json:"done"`             // the new owner has reported its end; or there is none
	Part   bool           `json:"part,omitempty"`   // phases before the end are not known: the leader changed meanwhile
	Total  time.Duration  `json:"total_ns"`         // sum of the phases
	Phases []MovePhase    `json:"phases"`           // those that were measured, in order
	Reason cluster.Reason `json:"reason"`

	// clients that waited on connections to a lost owner and got a tickle from the new one
	Tickled int `json:"tickled,omitempty"`
}

// MovePhase is one part of the time that a move took. The parts of a Move add up to its duration.
type MovePhase struct {
	// detected, decided, committed, released, handover, acquired, announced, online, network
	Name string        `json:"name"`
	Node string        `json:"node,omitempty"` // node whose clock measured it; empty: more than one
	Took time.Duration `json:"took_ns"`
}

// NewMove builds the Move for a recorded change of owner (placement.Event.Moves), with the time of its phases.
func NewMove(e cluster.Event, took cluster.Took, done bool) Move {
	m := Move{Seq: e.Seq, Time: e.Time, Group: e.Group, From: e.From, To: e.To, Epoch: e.Epoch, Leader: e.By, Done: done,
		Reason: e.Reason, Phases: []MovePhase{}, Tickled: took.Tickled}
	detector := e.From
	if e.Kind == string(cluster.CmdTakeover) { // the owner reported nothing
		detector = e.By
	}
	m.Part = took.Committed == 0 || e.Kind == string(cluster.CmdReleased) && took.Handover == 0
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

// LongestPhase returns the phase that took longest; ok is false where none was measured.
func (m Move) LongestPhase() (longest MovePhase, ok bool) {
	for _, p := range m.Phases {
		if p.Took > longest.Took {
			longest, ok = p, true
		}
	}
	return longest, ok
}

// Downtime is about how long clients were not served during the move: until they could find the new owner. Of a planned
// one only the part counts in which the former owner had let go.
func (m Move) Downtime() (d time.Duration) {
	planned := true
	for _, p := range m.Phases {
		switch p.Name {
		case "detected":
			planned = false
		case "network", "online":
			continue
		}
		d += p.Took
	}
	if planned {
		for _, p := range m.Phases {
			if p.Name == "decided" || p.Name == "committed" {
				d -= p.Took
			}
		}
	}
	return d
}
