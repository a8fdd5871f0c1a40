package cluster

// RecordEvent adds an informational event to the history. The proposal's reason is its content.
type RecordEvent struct {
	Group    string `json:"group,omitempty"`
	Epoch    uint64 `json:"epoch,omitempty"` // informational; it is not checked
	Resource string `json:"resource,omitempty"`
	Node     string `json:"node,omitempty"`
}

// Kind implements Command.
func (RecordEvent) Kind() CommandKind { return CmdNote }

func (c RecordEvent) subject() subject {
	return subject{group: c.Group, epoch: c.Epoch, resource: c.Resource, node: c.Node}
}

func (c RecordEvent) apply(s State, p Proposal) (State, Result) {
	if c.isDuplicate(s, p) {
		return s, alreadyApplied()
	}
	return s.withEvent(p), Result{}
}

// isDuplicate reports whether the history already has this event. A leader may propose an event a second time before
// the first proposal is applied.
func (c RecordEvent) isDuplicate(s State, p Proposal) bool {
	switch p.Reason.Rule {
	case RuleEscalation, RuleObserved, RuleDiagnostics:
		return s.hasEvent(c.Group, c.Node, p.Reason)
	}
	return false
}

// ChangesOwner reports whether the event gave a group a new owner or left it unowned.
func (e Event) ChangesOwner() bool {
	switch CommandKind(e.Kind) {
	case CmdAssign, CmdReleased, CmdTakeover:
		return true
	}
	return false
}

// IsFailover reports whether the event changed a group's owner because of a failure.
func (e Event) IsFailover() bool {
	return e.ChangesOwner() && e.Reason.IsFailure()
}

// IsFailure reports whether the reason for a change of owner is the failure of a resource or a node.
func (r Reason) IsFailure() bool {
	return r.Rule == RuleFailover || r.Rule == RuleNodeLost || r.Rule == RuleFenced
}

// IsUnplanned reports whether a change of owner involves downtime that no administrator requested.
func (r Reason) IsUnplanned() bool { return r.IsFailure() || r.Cause == CauseStranded }
