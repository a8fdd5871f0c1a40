package cluster

import "time"

// QuorumLoss is a period without quorum, for example after a power failure of all machines. Its times come from the
// wall clocks of different nodes and are used for reporting only.
type QuorumLoss struct {
	Since time.Time `json:"since"` // when the last node lost its leader
	Until time.Time `json:"until"` // when the first node had a leader again
	Why   string    `json:"why"`   // the cause, as a clause for use in a sentence
}

// withQuorumLoss records a loss of quorum in the state and in every group that should be running. For a group's
// clients the outage does not end with the election, so the group keeps the record until MarkAvailable.
func (s State) withQuorumLoss(loss QuorumLoss) State {
	s.QuorumLoss = loss
	// order-free: each group is updated independently.
	for name, g := range s.Groups {
		shouldRun := !g.Offline && g.Owner != ""
		if shouldRun && g.QuorumLoss == nil {
			g.QuorumLoss = &loss
			s = s.withGroup(name, g)
		}
	}
	return s
}

// MarkAvailable records that a group is available again on Node after a loss of quorum. If there was no downtime, the
// proposal's reason has no text, and no event is added.
type MarkAvailable struct {
	Group string `json:"group"`
	Epoch uint64 `json:"epoch"`
	Node  string `json:"node,omitempty"`
}

// Kind implements Command.
func (MarkAvailable) Kind() CommandKind { return CmdServed }

func (c MarkAvailable) subject() subject {
	return subject{group: c.Group, epoch: c.Epoch, node: c.Node}
}

func (c MarkAvailable) apply(s State, p Proposal) (State, Result) {
	g, res := s.groupAt(c.Group, c.Epoch, PhaseOwned)
	if res.isRejected() {
		return s, res
	}
	if g.QuorumLoss == nil {
		return s, stale("group %s is served already", c.Group)
	}
	g.QuorumLoss = nil
	s = s.withGroup(c.Group, g)
	if p.Reason.Message.String() == "" {
		return s, Result{}
	}
	return s.withEvent(p), Result{}
}
