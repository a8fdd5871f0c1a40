package cluster

// MarkBlocked records that the owner of a group has failed to stop a resource. It adds no event to the history.
type MarkBlocked struct {
	Group string `json:"group"`
	Epoch uint64 `json:"epoch"`
}

// Kind implements Command.
func (MarkBlocked) Kind() CommandKind { return CmdBlocked }

func (c MarkBlocked) subject() subject { return subject{group: c.Group, epoch: c.Epoch} }

func (c MarkBlocked) apply(s State, _ Proposal) (State, Result) {
	g, res := s.groupAt(c.Group, c.Epoch, PhaseOwned, PhaseReleasing)
	if res.isRejected() {
		return s, res
	}
	g.BlockedEpoch = c.Epoch
	return s.withGroup(c.Group, g), Result{}
}

// FenceStage is how far a fence operation has come.
type FenceStage string

const (
	FenceStarted     FenceStage = "started"     // The proposer is about to use a device.
	FenceFinished    FenceStage = "finished"    // The operation has succeeded, failed or was canceled.
	FenceInterrupted FenceStage = "interrupted" // A previous leader has left no result.
)

// RecordFence records the start or the end of a fence operation. The proposal's reason has the details.
type RecordFence struct {
	Node  string     `json:"node"`
	Stage FenceStage `json:"stage"`
}

// Kind implements Command.
func (RecordFence) Kind() CommandKind { return CmdFence }

func (c RecordFence) subject() subject { return subject{node: c.Node} }

func (c RecordFence) apply(s State, p Proposal) (State, Result) {
	n, exists := s.Nodes[c.Node]
	if c.Stage == FenceInterrupted && n.FencingLeader == "" {
		return s, alreadyApplied()
	}

	// The result belongs in the history even if the node was removed during the operation.
	if !exists {
		return s.withEvent(p), Result{}
	}

	n.FencingLeader = ""
	if c.Stage == FenceStarted {
		n.FencingLeader = p.By
	}
	return s.withNode(c.Node, n).withEvent(p), Result{}
}
