package heartbeat

import (
	"cmp"
	"maps"
	"sync"
	"time"
)

// Presence is what each heartbeat and each answer says about its sender.
type Presence struct {
	Process string        `json:"process"`
	Running time.Duration `json:"running_ns"` // see Heartbeat.Running
	Applied uint64        `json:"applied"`    // the Raft index of the sender's state
}

// Separations measures for how long other nodes have been running without contact to this node.
//
// It uses the other node's stopwatch. So a pause of this machine counts even if its clock was stopped, while a pause of
// the other machine and the downtime of either agent do not count. It is safe for concurrent use.
type Separations struct {
	startedAt time.Time // of this process

	mu    sync.Mutex
	peers map[string]Contact
}

// Contact is the latest message of a node.
type Contact struct {
	Presence
	at time.Time

	Longest time.Duration `json:"longest_ns"` // the longest separation that has not been taken
	Index   uint64        `json:"index"`      // the node's Applied at the end of that separation
}

// observe records a message that has arrived from a node.
func (s *Separations) observe(node string, p Presence, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.peers == nil {
		s.peers = map[string]Contact{}
	}
	c := s.peers[node]

	length := p.Running - c.Running
	if p.Process != c.Process {
		length = min(p.Running, now.Sub(cmp.Or(c.at, s.startedAt)))
	}
	if length < 0 {
		return // The message was overtaken.
	}

	if length > c.Longest {
		c.Longest, c.Index = length, p.Applied
	}
	c.Presence, c.at = p, now
	s.peers[node] = c
}

// Take returns and forgets the longest separation from each node. applied is the Raft index of the caller's state. A
// separation is withheld until that state includes what was decided in the meantime, such as a failover.
func (s *Separations) Take(applied uint64) map[string]time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	ended := map[string]time.Duration{}
	for node, c := range s.peers { // order-free: each node has its own entry
		if c.Index <= applied {
			ended[node], c.Longest = c.Longest, 0
			s.peers[node] = c
		}
	}
	return ended
}

// Contacts returns a copy of the latest contacts, for Restore.
func (s *Separations) Contacts() map[string]Contact {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.peers)
}

// Restore adopts the contacts of the previous agent. downtime is the time without an agent, which is no separation.
func (s *Separations) Restore(contacts map[string]Contact, downtime time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.peers = map[string]Contact{}
	for node, c := range contacts { // order-free: each node has its own entry
		c.Running += downtime
		s.peers[node] = c
	}
}
