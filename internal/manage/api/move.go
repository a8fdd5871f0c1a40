package api

import (
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// Move is one change of a group's owner, with its reason and its duration.
type Move struct {
	Seq    uint64         `json:"seq"`  // The sequence number of the event.
	Time   time.Time      `json:"time"` // By the leader's wall clock.
	Group  string         `json:"group"`
	From   string         `json:"from,omitempty"` // The previous owner, if any.
	To     string         `json:"to,omitempty"`   // The new owner, if any.
	Epoch  uint64         `json:"epoch"`
	Leader string         `json:"leader,omitempty"` // The leader that made the decision.
	Done   bool           `json:"done"`             // The new owner has finished, or there is no new owner.
	Total  time.Duration  `json:"total_ns"`         // From the decision until the group was online, or 0 if unknown.
	Start  time.Duration  `json:"start_ns"`         // How long the new owner took to start the resources, or 0 if unknown.
	Reason cluster.Reason `json:"reason"`

	// Tickled counts the connections to a lost owner for which the new owner sent a tickle ACK.
	Tickled int `json:"tickled,omitempty"`
	// What happened to the connections that waited for the start.
	Held cluster.HeldConnections `json:"held,omitzero"`
}

// Period returns the time from the decision until the group was online. It is empty if that was not measured.
func (m Move) Period() incident.Period {
	online := m.Time.Add(m.Start)
	return incident.Period{From: online.Add(-m.Total), To: online}
}

// NewMove builds a Move from the event that changed the owner.
func NewMove(e cluster.Event) Move {
	return Move{Seq: e.Seq, Time: e.Time, Group: e.Group, From: e.From, To: e.To, Epoch: e.Epoch, Leader: e.By, Reason: e.Reason,
		Done: e.To == "" || e.Took.Start > 0, Total: e.Took.Total, Start: e.Took.Start, Tickled: e.Took.Tickled,
		Held: e.Took.Held}
}
