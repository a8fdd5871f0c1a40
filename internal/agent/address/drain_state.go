package address

import (
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
)

const (
	// DrainPollInterval is the time between two calls of DrainState.Step.
	DrainPollInterval = 100 * time.Millisecond
	// DrainGracePeriod is how long the VIP on the old owner and the forwarding on the new owner outlast the
	// drain timeout.
	DrainGracePeriod = 2 * time.Second

	// MinDrainDuration is the minimum time for which the old owner forwards new connections, because clients
	// may receive the new owner's announcement late.
	MinDrainDuration = time.Second

	drainCountInterval = 500 * time.Millisecond // Counting is slow, because the kernel scans all of its sockets.
)

// DrainState is the state machine of one node's part in a drain. It does no I/O, so that Drainer and the
// simulator can share it. Times are on the node's boot-time clock.
type DrainState struct {
	Outgoing bool                // true on the old owner, false on the new owner
	Until    time.Time           // when the connections are reset or forwarding stops
	Report   cluster.DrainReport // used only by the old owner

	earliestEnd time.Time // an idle drain lasts until then; see MinDrainDuration
	countedAt   time.Time // when the connections were last counted
}

// GroupWithDrainPlan returns the state of a group, without its drain plan if the old owner is lost.
func GroupWithDrainPlan(st *cluster.State, group string) cluster.GroupState {
	gs := st.Groups[group]
	if gs.Drain != nil && st.Nodes[gs.Drain.Node].Lost {
		gs.Drain = nil // The connections were lost with the node.
	}
	return gs
}

// OutgoingDrainPlan returns the plan under which node releases the given epoch, or nil if that release has no
// drain.
func OutgoingDrainPlan(gs cluster.GroupState, node string, epoch uint64) *cluster.Drain {
	if gs.Phase != cluster.PhaseReleasing || gs.Epoch != epoch {
		return nil
	}
	if plan := gs.Drain; plan != nil && plan.Node == node && plan.Epoch == epoch {
		return plan
	}
	return nil
}

// IncomingDrainPlan returns the plan under which node must forward connections to the old owner, or nil.
func IncomingDrainPlan(gs cluster.GroupState, node string) *cluster.Drain {
	isOwner := gs.Phase == cluster.PhaseOwned && gs.Owner == node
	if isOwner && gs.Drain != nil && gs.Drain.To == node {
		return gs.Drain
	}
	return nil
}

// NewOutgoingDrain returns the initial state of the old owner, before its filter closes.
func NewOutgoingDrain(plan *cluster.Drain, now time.Time) DrainState {
	return DrainState{Outgoing: true, Until: now.Add(plan.Timeout), Report: cluster.DrainReport{Epoch: plan.Epoch}}
}

// RecordFilterClosed records how many connections were open when the filter closed to new ones.
func (d *DrainState) RecordFilterClosed(open int, now time.Time) {
	d.Report.Total = open
	d.Report.Remaining = open
	d.earliestEnd = now.Add(MinDrainDuration)
	d.countedAt = now
}

// NewIncomingDrain returns the initial state of the new owner.
func NewIncomingDrain(plan *cluster.Drain, now time.Time) DrainState {
	return DrainState{Until: now.Add(plan.Timeout + DrainGracePeriod)}
}

// AdoptDrain returns the state of a drain that a previous agent process started. The kernel's rules expire
// after left.
func AdoptDrain(outgoing bool, open int, left time.Duration, now time.Time) DrainState {
	d := DrainState{Outgoing: outgoing, Until: now.Add(left)}
	if d.Outgoing {
		d.Until = d.Until.Add(-DrainGracePeriod)
		d.Report.Total = open
		d.Report.Remaining = open
	}
	return d
}

// DrainInput is the input of DrainState.Step. The functions query the kernel, so Step calls them only when
// necessary.
type DrainInput struct {
	Node      string              // the name of this node
	Group     cluster.GroupState  // this node's copy of the group's state
	Leaving   bool                // this node is shutting down
	CaughtUp  bool                // false if Group may be stale
	IsGuarded func() bool         // reports whether the VIP is still behind the filter
	Count     func() (int, error) // counts the open connections
}

// DrainAction is what the caller of DrainState.Step must do next.
type DrainAction int

// The actions that Step can return.
const (
	DrainWait            DrainAction = iota // call Step again after DrainPollInterval
	DrainUpdateReport                       // publish the updated report, then continue as for DrainWait
	DrainCut                                // reset the remaining connections and remove the VIP
	DrainLeaveForwarding                    // stop polling; the forwarding rules now belong to the next drain
	DrainStopForwarding                     // stop polling and remove the forwarding rules
)

// Step updates the drain's report and returns the next action.
func (d *DrainState) Step(in DrainInput, now time.Time) DrainAction {
	if d.Outgoing {
		return d.stepOutgoing(in, now)
	}
	return d.stepIncoming(in, now)
}

func (d *DrainState) stepOutgoing(in DrainInput, now time.Time) DrainAction {
	gs := in.Group
	if in.CaughtUp && gs.Owner == in.Node && gs.Phase == cluster.PhaseOwned {
		return DrainWait // The group has come back. Starting the VIP will end this drain.
	}
	if in.Leaving {
		d.Until = clock.Earliest(d.Until, now.Add(cluster.ShutdownDrainTime))
	}
	planEnded := in.CaughtUp && gs.Drain == nil
	mayContinue := !planEnded && now.Before(d.Until) && in.IsGuarded()
	newOwnerReady := gs.Phase == cluster.PhaseOwned && !now.Before(d.earliestEnd)

	// Count at regular intervals, and once more as soon as the drain could end.
	countDue := now.Sub(d.countedAt) >= drainCountInterval || (newOwnerReady && d.countedAt.Before(d.earliestEnd))
	if mayContinue && !countDue {
		return DrainWait
	}
	d.countedAt = now
	open, err := in.Count()
	if err == nil {
		d.Report.Remaining = open
	}
	if d.Report.Epoch == 0 && gs.Drain != nil {
		d.Report.Epoch = gs.Drain.Epoch // An adopted drain does not know its epoch.
	}
	finished := err == nil && open == 0 && newOwnerReady
	if mayContinue && !finished {
		return DrainUpdateReport
	}
	return DrainCut
}

func (d *DrainState) stepIncoming(in DrainInput, now time.Time) DrainAction {
	isOwner := in.Group.Owner == in.Node
	planEnded := in.CaughtUp && (in.Group.Drain == nil || !isOwner)
	switch {
	case !planEnded && now.Before(d.Until):
		return DrainWait
	case isOwner:
		return DrainStopForwarding
	}
	return DrainLeaveForwarding
}

// IsFinishing reports whether the drain is so near its end that the old owner has to keep new requests away (L7).
func (d *DrainState) IsFinishing(now time.Time) bool {
	return !now.Before(d.earliestEnd) && d.Until.Sub(now) <= cluster.MaxFinishTime
}

// FinalReport returns the report of a drain that has ended. cut is the number of connections with a request running.
func (d *DrainState) FinalReport(cut int) cluster.DrainReport {
	r := d.Report
	r.Remaining = 0
	r.Cut = cut
	r.Done = true
	return r
}
