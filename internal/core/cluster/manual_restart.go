package cluster

import "hacluster/internal/core/catalog"

// A ManualRestart is an administrator's request to restart a resource on one node. The leader carries it out. The
// leader makes the same request for a standby that may have missed replicated sessions.
type ManualRestart struct {
	Resource string          `json:"resource"`     // The name of the resource.
	Node     string          `json:"node"`         // The node on which the resource restarts.
	Epoch    uint64          `json:"epoch"`        // The epoch of the group at the time of the request.
	Step     RestartStep     `json:"step"`         // One of draining, stopping, stopped or canceled.
	Why      catalog.Message `json:"why,omitzero"` // Why the restart was canceled.
	// True if the group may move to a standby that has older files.
	AllowOlder bool `json:"allow_older,omitempty" format:"1"`
}

// RestartStep is the progress of a ManualRestart.
type RestartStep string

const (
	RestartDraining RestartStep = "draining" // The group and its connections leave the node, while the resource runs.
	RestartStopping RestartStep = "stopping" // The resource counts as offline on the node.
	// RestartStopped is the last step. The resource is wanted again, so its start is monitored like any other.
	RestartStopped  RestartStep = "stopped"
	RestartCanceled RestartStep = "canceled"
)

// IsActive reports whether the leader still has to advance the restart.
func (r ManualRestart) IsActive() bool { return r.Step == RestartDraining || r.Step == RestartStopping }

// IsStopping reports whether the restart keeps a resource offline on a node.
func (r ManualRestart) IsStopping(resource, node string) bool {
	return r.Step == RestartStopping && r.Resource == resource && r.Node == node
}

// SetManualRestart begins or advances the ManualRestart of a group. It is stale unless the current step is From.
type SetManualRestart struct {
	Group   string        `json:"group"`
	Epoch   uint64        `json:"epoch"`
	From    RestartStep   `json:"from,omitempty"`
	Restart ManualRestart `json:"restart"`
}

// Kind implements Command.
func (SetManualRestart) Kind() CommandKind { return CmdManualRestart }

func (c SetManualRestart) subject() subject {
	return subject{group: c.Group, epoch: c.Epoch, resource: c.Restart.Resource, node: c.Restart.Node}
}

func (c SetManualRestart) apply(s State, p Proposal) (State, Result) {
	// During a move, the node may be the next owner, so a restart can only end.
	phases := []Phase{PhaseOwned, PhaseUnowned}
	if !c.Restart.IsActive() {
		phases = append(phases, PhaseReleasing)
	}
	g, res := s.groupAt(c.Group, c.Epoch, phases...)
	if res.isRejected() {
		return s, res
	}
	if g.ManualRestart.Step != c.From {
		return s, stale(catalog.RestartBusy, "group", c.Group)
	}

	// The start must not be held back by earlier failures. An administrator's offline request remains in effect.
	if c.Restart.Step == RestartStopped {
		g.OnlineRequests = writableCopy(g.OnlineRequests)
		g.OnlineRequests[resourceNodeKey(c.Restart.Resource, c.Restart.Node)]++
		g = g.withoutBackoff()
	}
	g.ManualRestart = c.Restart
	return s.withGroup(c.Group, g).withEvent(p), Result{}
}
