// This file decides how a drain goes on: what a node does about the open connections that a planned move leaves
// on two nodes. It does no I/O. Package drain and the simulator carry out what it decides.

package address

import (
	"time"

	"hacluster/internal/cluster"
)

const (
	// Every is the wait between two looks at a drain.
	Every = 100 * time.Millisecond
	// Overtime is how much longer than its connections the address stays, and the new owner forwards.
	Overtime = 2 * time.Second

	// Least is the shortest time that the old owner forwards: a client may receive the announcement late.
	Least = time.Second

	countEvery = 500 * time.Millisecond // between two counts: the kernel goes through all connections that it has
)

// DrainOfProgress is one node's part in a drain. Instants are the node's own boot-time clock.
type DrainOfProgress struct {
	Giving bool                // this node released the address; else it took it over
	Until  time.Time           // its connections are reset then, or no longer forwarded
	Report cluster.DrainReport // of a node that released the address

	least   time.Time // earlier the new owner may not have opened its gate
	counted time.Time // when the connections were counted last
}

// Planned is the state of a group with the plan that is in force for its connections.
func Planned(st *cluster.State, group string) cluster.GroupState {
	gs := st.Groups[group]
	if gs.Drain != nil && st.Nodes[gs.Drain.Node].Lost {
		gs.Drain = nil // there are no connections to finish
	}
	return gs
}

// Given is the plan by which a node releases the address of this epoch with its connections; nil: without them.
func Given(gs cluster.GroupState, node string, epoch uint64) *cluster.Drain {
	if d := gs.Drain; d != nil && gs.Phase == cluster.PhaseReleasing && d.Node == node && d.Epoch == epoch &&
		gs.Epoch == epoch {
		return d
	}
	return nil
}

// Taken is the plan by which a node takes the address over while connections finish on the old owner; nil: none do.
func Taken(gs cluster.GroupState, node string) *cluster.Drain {
	if d := gs.Drain; d != nil && gs.Phase == cluster.PhaseOwned && gs.Owner == node && d.To == node {
		return d
	}
	return nil
}

// Give begins the part of the old owner, before its gate closes.
func Give(plan *cluster.Drain, now time.Time) DrainOfProgress {
	return DrainOfProgress{Giving: true, Until: now.Add(plan.Timeout), Report: cluster.DrainReport{Epoch: plan.Epoch}}
}

// Closed notes the connections that were open when the gate had closed for others.
func (d *DrainOfProgress) Closed(open int, now time.Time) {
	d.Report.Total, d.Report.Remaining = open, open
	d.least, d.counted = now.Add(Least), now
}

// Take begins the part of the new owner.
func Take(plan *cluster.Drain, now time.Time) DrainOfProgress {
	return DrainOfProgress{Until: now.Add(plan.Timeout + Overtime)}
}

// Adopt continues the part that a previous process of this node began, of which the kernel's rules last for left.
func Adopt(giving bool, open int, left time.Duration, now time.Time) DrainOfProgress {
	d := DrainOfProgress{Giving: giving, Until: now.Add(left)}
	if d.Giving {
		//safeguard:drain-adopted-short
		d.Until = d.Until.Add(-Overtime)
		d.Report.Total, d.Report.Remaining = open, open
	}
	return d
}

// Seen is what a node sees of a drain.
type Seen struct {
	Node   string              // this one
	Group  cluster.GroupState  // as this node knows it
	Known  bool                // Group is not too old to act by
	Stands func() bool         // reports whether the gate of the address is still there
	Count  func() (int, error) // counts the open connections; it is slow
}

// Next is what a node does after a look.
type Next int

const (
	Wait    Next = iota // look again after Every
	Tell                // the same, and the report has changed
	Cut                 // reset what is open and remove the address
	Forward             // nothing: the forwarding belongs to the next drain
	End                 // end the forwarding
)

// Look decides how the drain goes on.
func (d *DrainOfProgress) Look(s Seen, now time.Time) Next {
	gs, over := s.Group, !now.Before(d.Until)
	//safeguard:drain-ends-unsure
	//safeguard:drain-outlives-plan
	planned := !s.Known || gs.Drain != nil
	owns := gs.Owner == s.Node
	switch {
	case !d.Giving:
		return d.forwarding(s.Known, planned, owns, over)
	case s.Known && owns && gs.Phase == cluster.PhaseOwned:
		return Wait // this node owns it again: it takes over before it answers for the address
	}
	//safeguard:drain-for-ever
	goes := planned && !over && s.Stands()
	handed := gs.Phase == cluster.PhaseOwned && !now.Before(d.least)
	if goes && now.Sub(d.counted) < countEvery && !(handed && d.counted.Before(d.least)) {
		return Wait
	}
	d.counted = now
	open, err := s.Count()
	if err == nil {
		d.Report.Remaining = open
	}
	if d.Report.Epoch == 0 && gs.Drain != nil {
		d.Report.Epoch = gs.Drain.Epoch
	}
	//safeguard:drain-over-early
	if goes && (err != nil || open > 0 || !handed) {
		return Tell
	}
	return Cut
}

// forwarding is Look for the new owner.
func (d *DrainOfProgress) forwarding(known, planned, owns, over bool) Next {
	switch {
	//safeguard:drain-outlives-record
	case !over && (!known || planned && owns):
		return Wait
	case owns:
		return End
	}
	return Forward
}

// Ended is the report of a drain whose last connections were cut.
func (d *DrainOfProgress) Ended(cut int) cluster.DrainReport {
	r := d.Report
	//safeguard:drain-uncounted
	r.Remaining, r.Cut, r.Done = 0, cut, true
	return r
}
