package controller

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/fence"
	"hacluster/internal/scheduler"
)

var (
	// errCalledOff: a node was not fenced after all.
	errCalledOff = errors.New("it spoke meanwhile and was left alone")
	errDeposed   = errors.New("this node no longer leads")
)

// Fence executes an administrator's order, and sends its outcome to result; nil: the order is only checked. ctx says
// who has given it. Errors: ErrNotLeader.
func (c *Controller) Fence(ctx context.Context, node string, action cluster.FenceAction,
	result chan<- fence.Report) (scheduler.Order, *scheduler.Refusal, error) {
	by := orderedBy(ctx) // it may read files
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leader.Since().IsZero() {
		return scheduler.Order{}, nil, ErrNotLeader
	}
	st, k := c.raft.State(), c.known()
	o, refusal := scheduler.PlanFence(st.Policy, st, c.leader.View(st, k, c.cfg.Clock()), c.cfg.Clock(), node, action)
	if refusal == nil && result != nil {
		o.Why.Evidence = slices.Concat(o.Why.Evidence, by)
		c.fence(c.take(scheduler.Ordered{Order: o, Received: k.Nodes[node]}).Record, result)
	}
	return o, refusal, nil
}

// fence starts an order. The caller has held mu since the order was given; result may be nil.
func (c *Controller) fence(o *scheduler.Run, result chan<- fence.Report) {
	x := &fencing{c: c, o: o, ctx: c.begun, devices: c.cfg.Devices.Wanted()}
	c.flight.Go(func() {
		if r := x.run(); result != nil {
			result <- r
		}
	})
}

// fencing executes one order.
type fencing struct {
	c       *Controller
	o       *scheduler.Run
	ctx     context.Context // of the leadership
	devices []fence.Device  // as configured when it was ordered
	release func() bool     // lets it go on after the end of this leadership
	void    string          // why a confirmation proves nothing
	cause   cluster.Cause   // of its failure
}

func (x *fencing) heard() scheduler.Received { return x.c.cfg.Leases.Reports.Get(x.o.Node).Received() }

func (x *fencing) run() fence.Report {
	r, err := x.try()
	if err != nil {
		r = fence.Report{Node: x.o.Node, Action: fence.Action(x.o.Action), Epoch: x.o.Epoch, Err: err, Reason: err.Error()}
	}
	why := ""
	if !r.Confirmed {
		why = r.Reason
	}
	x.c.step(scheduler.Ended{Run: x.o.Number, Why: why, Spared: x.cause == cluster.CauseCanceled})
	switch {
	case errors.Is(err, errDeposed) || x.ctx.Err() != nil:
	case !r.Confirmed:
		x.failed(r, "was not confirmed: "+r.Reason)
	case r.Action == fence.On:
		x.note(cluster.Reason{Rule: cluster.RuleFence, Cause: cluster.CauseSwitchedOn, Evidence: r.Lines(),
			Text: "node " + x.o.Node + " was switched on: " + r.Reason})
	default:
		x.afterwards(r)
	}
	x.c.Kick()
	return r
}

// survived reports whether the agent of before still sends heartbeats after a confirmation, as with a swapped cable.
func (x *fencing) survived(process string) bool {
	wait, ended := x.c.raft.State().Policy.SuspectAfter, x.c.cfg.Clock()
	if !clock.Sleep(x.ctx, wait) {
		return false
	}
	h := x.heard()
	return h.Process == process && h.At.Sub(ended) > wait/2 // an earlier one may have been on its way
}

// try records in the log that the node is to be fenced, and fences it. Only a leader that a majority follows can commit
// the entry, and the node is fenced only after that.
func (x *fencing) try() (fence.Report, error) {
	f, err := x.c.cfg.Devices.Get(x.ctx)
	if err != nil {
		return fence.Report{}, err
	}
	if !x.note(x.o.Why) {
		return fence.Report{}, errDeposed
	}
	switch {
	case x.c.step(scheduler.Recorded{Run: x.o.Number, Received: x.heard()}).Fence == nil:
		x.cause = cluster.CauseCanceled
		return fence.Report{}, errCalledOff
	case x.o.Action == cluster.FenceOn:
		return f.PowerOn(x.ctx, x.o.Node, x.o.Epoch), nil
	}
	// An unconfirmed run ends with the leadership. A confirmed run only has to switch the node on again.
	ctx, cancel := context.WithCancel(x.c.cfg.Ctx)
	defer cancel()
	x.release = context.AfterFunc(x.ctx, cancel)
	defer func() { x.release() }()
	process := x.heard().Process
	return f.Run(ctx, fence.Request{Node: x.o.Node, Action: fence.Action(x.o.Action), Epoch: x.o.Epoch,
		Still: x.still, Confirmed: x.confirmed, Survived: func() bool {
			if !x.survived(process) {
				return false
			}
			x.release = context.AfterFunc(x.ctx, cancel) // it is unconfirmed again
			return true
		}}), nil
}

// still returns why the order no longer holds: the majority needs the node now, or the reason is gone. A node that has
// already lost a part, such as its storage, is fenced to the end.
func (x *fencing) still(begun bool) error {
	c := x.c
	c.mu.Lock()
	defer c.mu.Unlock()
	st, now := c.raft.State(), c.cfg.Clock()
	view, heard := c.leader.View(st, c.known(), now), x.heard().At
	why := scheduler.Needed(st, view, now, x.o.Node)
	// A second silence gets no order of its own while this one runs.
	silent := now.Sub(heard) > st.Policy.SuspectAfter && !view.Ending[x.o.Node]
	waits := slices.ContainsFunc(st.Policy.Groups, func(g cluster.GroupPolicy) bool {
		gs, r := st.Groups[g.Name], view.Nodes[x.o.Node].Report.Groups[g.Name]
		// A new agent has not tried the stop yet.
		unreleased := slices.Contains(x.o.Groups, g.Name) && r.Released < gs.Epoch
		return gs.Owner == x.o.Node && gs.Phase == cluster.PhaseReleasing && !gs.Offline && (r.Blocked != "" || unreleased)
	})
	switch {
	case begun:
	case !reflect.DeepEqual(x.devices, c.cfg.Devices.Wanted()): // the former plug may be that of another machine
		why, x.cause = "the fence devices were changed meanwhile", cluster.CauseCanceled
	case x.o.ByHand:
	case !silent && x.o.Spoke(scheduler.Heartbeat{At: heard}):
		why, x.cause = "it spoke meanwhile", cluster.CauseCanceled
	case now.Sub(heard) <= st.Policy.SuspectAfter && !waits:
		why, x.cause = "no group waits for a stop there any more", cluster.CauseCanceled
	case st.Policy.Fencing.When == cluster.FenceNever:
		why, x.cause = `fence_policy is "never" now`, cluster.CauseCanceled
	}
	if why == "" {
		return nil
	}
	x.release() // a reboot has to switch on again, also when this leadership ends for lack of that vote
	return fmt.Errorf("called off: %s", why)
}

// confirmed handles the confirmation of the devices that the node is stopped.
func (x *fencing) confirmed(r fence.Report) {
	x.release()
	out := x.c.step(scheduler.Confirmed{Run: x.o.Number, Received: x.heard(), Why: r.Reason})
	if x.void = out.Void; !out.Proven {
		return
	}
	x.c.Kick()
	x.note(cluster.Reason{Rule: cluster.RuleFenced, Evidence: r.Lines(),
		Text: fmt.Sprintf("node %s is fenced (%s): %s", x.o.Node, r.Action, r.Reason)})
}

// afterwards describes the faults of a fencing that was confirmed.
func (x *fencing) afterwards(r fence.Report) {
	if x.void != "" {
		x.failed(r, fmt.Sprintf("was confirmed (%s) and proves nothing: %s", r.Reason, x.void))
	}
	if r.StaysOff() {
		x.note(cluster.Reason{Rule: cluster.RuleFenceFailed, Cause: cluster.CauseStaysOff, Evidence: r.Lines(),
			Text: "node " + x.o.Node + " was fenced and could not be switched on again"})
	}
}

// failed records that the fencing has changed nothing. how ends the sentence.
func (x *fencing) failed(r fence.Report, how string) {
	why := cluster.Reason{Rule: cluster.RuleFenceFailed, Cause: x.cause, Evidence: r.Lines(),
		Text: "fencing of node " + x.o.Node + " " + how}
	if x.o.Action == cluster.FenceOn && x.cause == "" {
		why.Cause, why.Text = cluster.CauseStaysOff, "switching on node "+x.o.Node+" "+how
	}
	x.note(why)
}

// note commits an event; false when it is not known to be committed.
func (x *fencing) note(reason cluster.Reason) bool {
	res, err := x.c.Propose(x.c.cfg.Ctx, cluster.Proposal{
		Command: cluster.RecordEvent{Node: x.o.Node},
		At:      time.Now(),
		By:      x.c.cfg.Name,
		Term:    x.o.Term,
		Reason:  reason,
	})
	x.c.warn("recording a fencing", err)
	return err == nil && res.Applied
}

// FenceFlags reports which nodes are being fenced, and which are known to be stopped by it.
func (c *Controller) FenceFlags() map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	flags := map[string]string{}
	for node, f := range c.leader.Fenced() { // order-free: fills another map
		heard := c.cfg.Leases.Reports.Get(node).At
		switch {
		case f.Running:
			flags[node] = api.FlagBeingFenced
		case !f.Off.IsZero() && !heard.After(f.Off):
			flags[node] = api.FlagFenced
		case f.Failed > 0 && !heard.After(f.Ended):
			flags[node] = "fencing-failed"
		}
	}
	return flags
}
