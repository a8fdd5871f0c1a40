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
	// errFencingCanceled: a node was not fenced after all.
	errFencingCanceled = errors.New("it spoke meanwhile and was left alone")
	errDeposed         = errors.New("this node no longer leads")
)

// Fence executes an administrator's order, and sends its outcome to result; nil: the order is only checked. ctx says
// who has given it. Errors: ErrNotLeader.
func (c *Controller) Fence(ctx context.Context, node string, action cluster.FenceAction,
	result chan<- fence.Report) (scheduler.Order, *scheduler.Refusal, error) {
	by := requesterEvidence(ctx) // it may read files
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leader.Since().IsZero() {
		return scheduler.Order{}, nil, ErrNotLeader
	}
	st, k := c.raft.State(), c.gatherObservations()
	o, refusal := scheduler.PlanFence(st.Policy, st, c.leader.View(st, k, c.cfg.Clock()), c.cfg.Clock(), node, action)
	if refusal == nil && result != nil {
		o.Why.Evidence = slices.Concat(o.Why.Evidence, by)
		c.startFencing(c.stepLocked(scheduler.Ordered{Order: o, Received: k.Nodes[node]}).Record, result)
	}
	return o, refusal, nil
}

// startFencing starts an order. The caller has held mu since the order was given; result may be nil.
func (c *Controller) startFencing(o *scheduler.Run, result chan<- fence.Report) {
	op := &fenceOperation{c: c, request: o, leaderCtx: c.leaderCtx, devices: c.cfg.Devices.Configured()}
	c.background.Go(func() {
		if r := op.run(); result != nil {
			result <- r
		}
	})
}

// fenceOperation executes one order.
type fenceOperation struct {
	c          *Controller
	request    *scheduler.Run
	leaderCtx  context.Context // of the leadership
	devices    []fence.Device  // as configured when it was ordered
	detach     func() bool     // lets it go on after the end of this leadership
	voidReason string          // why a confirmation proves nothing
	cause      cluster.Cause   // of its failure
}

func (op *fenceOperation) lastHeartbeat() scheduler.Received {
	return op.c.cfg.Leases.Reports.Get(op.request.Node).Received()
}

func (op *fenceOperation) run() fence.Report {
	r, err := op.execute()
	if err != nil {
		r = fence.Report{Node: op.request.Node, Action: fence.Action(op.request.Action), Epoch: op.request.Epoch, Err: err, Reason: err.Error()}
	}
	why := ""
	if !r.Confirmed {
		why = r.Reason
	}
	op.c.step(scheduler.Ended{Run: op.request.Number, Why: why, Spared: op.cause == cluster.CauseCanceled})
	switch {
	case errors.Is(err, errDeposed) || op.leaderCtx.Err() != nil:
	case !r.Confirmed:
		op.recordFailure(r, "was not confirmed: "+r.Reason)
	case r.Action == fence.On:
		op.recordEvent(cluster.Reason{Rule: cluster.RuleFence, Cause: cluster.CauseSwitchedOn, Evidence: r.Lines(),
			Text: "node " + op.request.Node + " was switched on: " + r.Reason})
	default:
		op.recordProblems(r)
	}
	op.c.Kick()
	return r
}

// awaitSurvival reports whether the agent of before still sends heartbeats after a confirmation, as with a swapped cable.
func (op *fenceOperation) awaitSurvival(process string) bool {
	wait, ended := op.c.raft.State().Policy.SuspectAfter, op.c.cfg.Clock()
	if !clock.Sleep(op.leaderCtx, wait) {
		return false
	}
	h := op.lastHeartbeat()
	return h.Process == process && h.At.Sub(ended) > wait/2 // an earlier one may have been on its way
}

// execute records in the log that the node is to be fenced, and fences it. Only a leader that a majority follows can commit
// the entry, and the node is fenced only after that.
func (op *fenceOperation) execute() (fence.Report, error) {
	f, err := op.c.cfg.Devices.Fencer(op.leaderCtx)
	if err != nil {
		return fence.Report{}, err
	}
	if !op.recordEvent(op.request.Why) {
		return fence.Report{}, errDeposed
	}
	switch {
	case op.c.step(scheduler.Recorded{Run: op.request.Number, Received: op.lastHeartbeat()}).Fence == nil:
		op.cause = cluster.CauseCanceled
		return fence.Report{}, errFencingCanceled
	case op.request.Action == cluster.FenceOn:
		return f.PowerOn(op.leaderCtx, op.request.Node, op.request.Epoch), nil
	}
	// An unconfirmed run ends with the leadership. A confirmed run only has to switch the node on again.
	ctx, cancel := context.WithCancel(op.c.cfg.Ctx)
	defer cancel()
	op.detach = context.AfterFunc(op.leaderCtx, cancel)
	defer func() { op.detach() }()
	process := op.lastHeartbeat().Process
	return f.Run(ctx, fence.Request{Node: op.request.Node, Action: fence.Action(op.request.Action), Epoch: op.request.Epoch,
		Still: op.checkStillWanted, Confirmed: op.handleConfirmation, Survived: func() bool {
			if !op.awaitSurvival(process) {
				return false
			}
			op.detach = context.AfterFunc(op.leaderCtx, cancel) // it is unconfirmed again
			return true
		}}), nil
}

// checkStillWanted returns why the order no longer holds: the majority needs the node now, or the reason is gone. A node that has
// already lost a part, such as its storage, is fenced to the end.
func (op *fenceOperation) checkStillWanted(begun bool) error {
	c := op.c
	c.mu.Lock()
	defer c.mu.Unlock()
	st, now := c.raft.State(), c.cfg.Clock()
	view, heard := c.leader.View(st, c.gatherObservations(), now), op.lastHeartbeat().At
	why := scheduler.Needed(st, view, now, op.request.Node)
	// A second silence gets no order of its own while this one runs.
	silent := now.Sub(heard) > st.Policy.SuspectAfter && !view.Ending[op.request.Node]
	waits := slices.ContainsFunc(st.Policy.Groups, func(g cluster.GroupPolicy) bool {
		gs, r := st.Groups[g.Name], view.Nodes[op.request.Node].Report.Groups[g.Name]
		// A new agent has not tried the stop yet.
		unreleased := slices.Contains(op.request.Groups, g.Name) && r.Released < gs.Epoch
		return gs.Owner == op.request.Node && gs.Phase == cluster.PhaseReleasing && !gs.Offline && (r.Blocked != "" || unreleased)
	})
	switch {
	case begun:
	case !reflect.DeepEqual(op.devices, c.cfg.Devices.Configured()): // the former plug may be that of another machine
		why, op.cause = "the fence devices were changed meanwhile", cluster.CauseCanceled
	case op.request.ByHand:
	case !silent && op.request.Spoke(scheduler.Heartbeat{At: heard}):
		why, op.cause = "it spoke meanwhile", cluster.CauseCanceled
	case now.Sub(heard) <= st.Policy.SuspectAfter && !waits:
		why, op.cause = "no group waits for a stop there any more", cluster.CauseCanceled
	case st.Policy.Fencing.When == cluster.FenceNever:
		why, op.cause = `fence_policy is "never" now`, cluster.CauseCanceled
	}
	if why == "" {
		return nil
	}
	op.detach() // a reboot has to switch on again, also when this leadership ends for lack of that vote
	return fmt.Errorf("called off: %s", why)
}

// handleConfirmation handles the confirmation of the devices that the node is stopped.
func (op *fenceOperation) handleConfirmation(r fence.Report) {
	op.detach()
	out := op.c.step(scheduler.Confirmed{Run: op.request.Number, Received: op.lastHeartbeat(), Why: r.Reason})
	if op.voidReason = out.Void; !out.Proven {
		return
	}
	op.c.Kick()
	op.recordEvent(cluster.Reason{Rule: cluster.RuleFenced, Evidence: r.Lines(),
		Text: fmt.Sprintf("node %s is fenced (%s): %s", op.request.Node, r.Action, r.Reason)})
}

// recordProblems describes the faults of a fencing that was confirmed.
func (op *fenceOperation) recordProblems(r fence.Report) {
	if op.voidReason != "" {
		op.recordFailure(r, fmt.Sprintf("was confirmed (%s) and proves nothing: %s", r.Reason, op.voidReason))
	}
	if r.StaysOff() {
		op.recordEvent(cluster.Reason{Rule: cluster.RuleFenceFailed, Cause: cluster.CauseStaysOff, Evidence: r.Lines(),
			Text: "node " + op.request.Node + " was fenced and could not be switched on again"})
	}
}

// recordFailure records that the fencing has changed nothing. how ends the sentence.
func (op *fenceOperation) recordFailure(r fence.Report, how string) {
	why := cluster.Reason{Rule: cluster.RuleFenceFailed, Cause: op.cause, Evidence: r.Lines(),
		Text: "fencing of node " + op.request.Node + " " + how}
	if op.request.Action == cluster.FenceOn && op.cause == "" {
		why.Cause, why.Text = cluster.CauseStaysOff, "switching on node "+op.request.Node+" "+how
	}
	op.recordEvent(why)
}

// recordEvent commits an event; false when it is not known to be committed.
func (op *fenceOperation) recordEvent(reason cluster.Reason) bool {
	res, err := op.c.Propose(op.c.cfg.Ctx, cluster.Proposal{
		Command: cluster.RecordEvent{Node: op.request.Node},
		At:      time.Now(),
		By:      op.c.cfg.Name,
		Term:    op.request.Term,
		Reason:  reason,
	})
	op.c.logError("recording a fencing", err)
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
