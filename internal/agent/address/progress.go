// This file decides how a drain goes on: what a node does about the open connections that a planned move leaves
// on two nodes. It does no I/O. Package drain and the simulator carry out what it decides.

package address

import (
	"time"

	"hacluster/internal/cluster"
)

const (
	// DrainPollInterval is the wait between two looks at a drain.
	DrainPollInterval = 100 * time.Millisecond
	// DrainGracePeriod is how much longer than its connections the address stays, and the new owner forwards.
	DrainGracePeriod = 2 * time.Second

	// MinDrainDuration is the shortest time that the old owner forwards: a client may receive the announcement late.
	MinDrainDuration = time.Second

	drainCountInterval = 500 * time.Millisecond // between two counts: the kernel goes through all connections that it has
)

// DrainState is one node's part in a drain. Instants are the node's own boot-time clock.
type DrainState struct {
	Outgoing bool                // this node released the address; else it took it over
	Until    time.Time           // its connections are reset then, or no longer forwarded
	Report   cluster.DrainReport // of a node that released the address

	earliestEnd time.Time // earlier the new owner may not have opened its gate
	countedAt   time.Time // when the connections were counted last
}

// GroupWithDrainPlan is the state of a group with the plan that is in force for its connections.
func GroupWithDrainPlan(st *cluster.State, group string) cluster.GroupState {
	gs := st.Groups[group]
	if gs.Drain != nil && st.Nodes[gs.Drain.Node].Lost {
		gs.Drain = nil // there are no connections to finish
	}
	return gs
}

// OutgoingDrainPlan is the plan by which a node releases the address of this epoch with its connections; nil: without them.
func OutgoingDrainPlan(gs cluster.GroupState, node string, epoch uint64) *cluster.Drain {
	if d := gs.Drain; d != nil && gs.Phase == cluster.PhaseReleasing && d.Node == node && d.Epoch == epoch &&
		gs.Epoch == epoch {
		return d
	}
	return nil
}

// IncomingDrainPlan is the plan by which a node takes the address over while connections finish on the old owner; nil: none do.
func IncomingDrainPlan(gs cluster.GroupState, node string) *cluster.Drain {
	if d := gs.Drain; d != nil && gs.Phase == cluster.PhaseOwned && gs.Owner == node && d.To == node {
		return d
	}
	return nil
}

// NewOutgoingDrain begins the part of the old owner, before its gate closes.
func NewOutgoingDrain(plan *cluster.Drain, now time.Time) DrainState {
	return DrainState{Outgoing: true, Until: now.Add(plan.Timeout), Report: cluster.DrainReport{Epoch: plan.Epoch}}
}

// RecordFilterClosed notes the connections that were open when the gate had closed for others.
func (d *DrainState) RecordFilterClosed(open int, now time.Time) {
	d.Report.Total, d.Report.Remaining = open, open
	d.earliestEnd, d.countedAt = now.Add(MinDrainDuration), now
}

// NewIncomingDrain begins the part of the new owner.
func NewIncomingDrain(plan *cluster.Drain, now time.Time) DrainState {
	return DrainState{Until: now.Add(plan.Timeout + DrainGracePeriod)}
}

// AdoptDrain continues the part that a previous process of this node began, of which the kernel's rules last for left.
func AdoptDrain(giving bool, open int, left time.Duration, now time.Time) DrainState {
	d := DrainState{Outgoing: giving, Until: now.Add(left)}
	if d.Outgoing {
		//safeguard:drain-adopted-short
		d.Until = d.Until.Add(-DrainGracePeriod)
		d.Report.Total, d.Report.Remaining = open, open
	}
	return d
}

// DrainInput is what a node sees of a drain.
type DrainInput struct {
	Node      string              // this one
	Group     cluster.GroupState  // as this node knows it
	CaughtUp  bool                // Group is not too old to act by
	IsGuarded func() bool         // reports whether the gate of the address is still there
	Count     func() (int, error) // counts the open connections; it is slow
}

// DrainAction is what a node does after a look.
type DrainAction int

const (
	DrainWait            DrainAction = iota // look again after Every
	DrainUpdateReport                       // the same, and the report has changed
	DrainCut                                // reset what is open and remove the address
	DrainLeaveForwarding                    // nothing: the forwarding belongs to the next drain
	DrainStopForwarding                     // end the forwarding
)

// Step decides how the drain goes on.
func (d *DrainState) Step(s DrainInput, now time.Time) DrainAction {
	gs, over := s.Group, !now.Before(d.Until)
	//safeguard:drain-ends-unsure
	//safeguard:drain-outlives-plan
	planned := !s.CaughtUp || gs.Drain != nil
	owns := gs.Owner == s.Node
	switch {
	case !d.Outgoing:
		return d.forwarding(s.CaughtUp, planned, owns, over)
	case s.CaughtUp && owns && gs.Phase == cluster.PhaseOwned:
		return DrainWait // this node owns it again: it takes over before it answers for the address
	}
	//safeguard:drain-for-ever
	goes := planned && !over && s.IsGuarded()
	handed := gs.Phase == cluster.PhaseOwned && !now.Before(d.earliestEnd)
	if goes && now.Sub(d.countedAt) < drainCountInterval && !(handed && d.countedAt.Before(d.earliestEnd)) {
		return DrainWait
	}
	d.countedAt = now
	open, err := s.Count()
	if err == nil {
		d.Report.Remaining = open
	}
	if d.Report.Epoch == 0 && gs.Drain != nil {
		d.Report.Epoch = gs.Drain.Epoch
	}
	//safeguard:drain-over-early
	if goes && (err != nil || open > 0 || !handed) {
		return DrainUpdateReport
	}
	return DrainCut
}

// forwarding is Look for the new owner.
func (d *DrainState) forwarding(known, planned, owns, over bool) DrainAction {
	switch {
	//safeguard:drain-outlives-record
	case !over && (!known || planned && owns):
		return DrainWait
	case owns:
		return DrainStopForwarding
	}
	return DrainLeaveForwarding
}

// FinalReport is the report of a drain whose last connections were cut.
func (d *DrainState) FinalReport(cut int) cluster.DrainReport {
	r := d.Report
	//safeguard:drain-uncounted
	r.Remaining, r.Cut, r.Done = 0, cut, true
	return r
}
