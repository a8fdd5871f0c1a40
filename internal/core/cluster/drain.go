package cluster

import "time"

// MaxFinishTime is how long planned work keeps new requests away and waits for the running ones (L7). Clients wait
// meanwhile, and Windows gives up connecting after 21 seconds.
const MaxFinishTime = 10 * time.Second

// ShutdownDrainTime limits the Drain of a node that shuts down. Clients that have just connected get a second to send their
// request before new requests are kept away.
const ShutdownDrainTime = time.Second + MaxFinishTime

// Drain describes a switchover in which open connections finish on the previous owner. It is part of the group's state
// from the Release until the EndDrain, or until another change of owner.
type Drain struct {
	// Timeout is 0 if an administrator wants the connections to be reset immediately. Without a Drain, the owner waits for
	// the running requests before it releases the group.
	Timeout time.Duration `json:"timeout_ns"`
	Node    string        `json:"node"`  // the previous owner, which has the connections
	To      string        `json:"to"`    // the next owner, which forwards their packets
	Epoch   uint64        `json:"epoch"` // the epoch that Node releases
	// Links holds the GroupReport.Links of both nodes, by node name.
	Links map[string]map[string]string `json:"links"`
	// CloseIdle means that a connection may only finish its current request, because the nodes do not share sessions.
	CloseIdle bool `json:"close_idle,omitempty"`
}

// Drain returns the connection drain that the proposal starts, or nil if it starts none.
func (p Proposal) Drain() *Drain {
	release, _ := p.Command.(Release)
	return release.Drain
}

// isPlannedFor reports whether d belongs to the switchover that ends this epoch and has this target. d may be nil.
func (d *Drain) isPlannedFor(to string, epoch uint64) bool {
	return d != nil && d.To == to && d.Epoch == epoch
}

// DrainReport is the previous owner's report on the progress of a Drain.
type DrainReport struct {
	Epoch     uint64    `json:"epoch"`           // the epoch that the node released
	Remaining int       `json:"remaining"`       // connections that are still open
	Total     int       `json:"total"`           // connections that were open at the start
	Cut       int       `json:"reset,omitempty"` // connections that were reset with a request running
	Until     time.Time `json:"until,omitzero"`  // the deadline by the node's wall clock, for display only
	Done      bool      `json:"done,omitempty"`
	Failure   string    `json:"error,omitempty"` // why the connections could not continue
}

// EndDrain records that the connections of a Drain have finished or were reset.
type EndDrain struct {
	Group string `json:"group"`
	Epoch uint64 `json:"epoch"`
}

// Kind implements Command.
func (EndDrain) Kind() CommandKind { return CmdDrained }

func (c EndDrain) subject() subject { return subject{group: c.Group, epoch: c.Epoch} }

func (c EndDrain) apply(s State, p Proposal) (State, Result) {
	g, res := s.groupAt(c.Group, c.Epoch, PhaseOwned)
	if res.isRejected() {
		return s, res
	}
	if g.Drain == nil {
		return s, alreadyApplied()
	}
	about := subject{group: c.Group, node: g.Drain.Node}
	g.Drain = nil
	return s.withGroup(c.Group, g).withEventAbout(about, p, g.Owner, g.Owner), Result{}
}
