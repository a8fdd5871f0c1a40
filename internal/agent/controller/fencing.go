package controller

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/guard/fence"
	"hacluster/internal/manage/api"
)

var (
	// errFencingCanceled means that the node sent a heartbeat before any device was used.
	errFencingCanceled = errors.New("the node sent a heartbeat in the meantime and was not fenced")
	errDeposed         = errors.New("this node is no longer the leader")
)

// Fence starts the fence operation that an administrator requests, and later sends its report to result. If
// result is nil, Fence only validates the request. ctx identifies the caller. The only error is ErrNotLeader.
func (c *Controller) Fence(ctx context.Context, node string, action cluster.FenceAction,
	result chan<- fence.Report) (scheduler.FenceRequest, *scheduler.Refusal, error) {
	by := requesterEvidence(ctx) // This may read files, so it comes before the lock.
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leader.Since().IsZero() {
		return scheduler.FenceRequest{}, nil, ErrNotLeader
	}
	st, k := c.raft.State(), c.gatherObservations()
	o, refusal := scheduler.PlanFence(st.Policy, st, c.leader.View(st, k, c.cfg.Clock()), c.cfg.Clock(), node, action)
	if refusal == nil && result != nil {
		o.Why.Evidence = slices.Concat(o.Why.Evidence, by)
		c.startFencing(c.stepLocked(scheduler.FenceRequested{Request: o, Heartbeat: k.Nodes[node]}).Record, result)
	}
	return o, refusal, nil
}

// startFencing runs a fence operation in the background. The caller has held c.mu since the scheduler issued
// the request. result may be nil.
func (c *Controller) startFencing(o *scheduler.FenceOperation, result chan<- fence.Report) {
	op := &fenceOperation{controller: c, request: o, leaderCtx: c.leaderCtx, devices: c.cfg.Devices.Configured()}
	c.background.Go(func() {
		r := op.run()
		if result != nil {
			result <- r
		}
	})
}

// fenceOperation is one attempt to fence a node.
type fenceOperation struct {
	controller *Controller
	request    *scheduler.FenceOperation
	leaderCtx  context.Context // canceled when the leadership ends
	devices    []fence.Device  // the configuration at the time of the request
	detach     func() bool     // lets the operation continue after leaderCtx is canceled
	voidReason catalog.Message // why the devices' confirmation proves nothing, if so
	cause      cluster.Cause   // why the operation failed, if known
}

func (op *fenceOperation) lastHeartbeat() scheduler.Heartbeat {
	return op.controller.cfg.Leases.Reports.Get(op.request.Node).Received()
}

// run executes the operation, reports the outcome to the scheduler, and records it in the history.
func (op *fenceOperation) run() fence.Report {
	r, err := op.execute()
	if err != nil {
		r = fence.Report{Node: op.request.Node, Action: fence.Action(op.request.Action), Epoch: op.request.Epoch,
			Err: err, Reason: err.Error()}
	}
	why := ""
	if !r.Confirmed {
		why = r.Reason
	}
	op.controller.step(scheduler.FenceEnded{ID: op.request.ID, Why: why, Canceled: op.cause == cluster.CauseCanceled})
	switch {
	case errors.Is(err, errDeposed) || op.leaderCtx.Err() != nil:
		// This node can no longer record anything. The next leader records the interruption.
	case !r.Confirmed:
		op.recordUnconfirmed(r)
	case r.Action == fence.On:
		op.recordResult(cluster.Reason{Rule: cluster.RuleFence, Cause: cluster.CauseSwitchedOn,
			Evidence: catalog.QuoteAll(r.Lines()),
			Message:  catalog.New(catalog.FencePoweredOn, "node", op.request.Node, "result", r.Reason)})
	default:
		op.recordProblems(r)
	}
	op.controller.TriggerRound()
	return r
}

// awaitSurvival waits briefly after a confirmation, and reports whether the same agent process still sends
// heartbeats. That happens if the device is connected to the wrong machine.
func (op *fenceOperation) awaitSurvival(process string) bool {
	wait := op.controller.raft.State().Policy.SuspectAfter
	confirmedAt := op.controller.cfg.Clock()
	if !clock.Sleep(op.leaderCtx, wait) {
		return false
	}
	h := op.lastHeartbeat()
	return h.Process == process && h.At.Sub(confirmedAt) > wait/2 // An earlier heartbeat may have been in transit.
}

// execute records the intent in the Raft log and then fences the node. Only a leader with quorum can commit
// the entry, so an isolated leader never fences.
func (op *fenceOperation) execute() (fence.Report, error) {
	f, err := op.controller.cfg.Devices.Fencer(op.leaderCtx)
	if err != nil {
		return fence.Report{}, err
	}
	if committed := op.record(cluster.FenceStarted, op.request.Why); !committed {
		return fence.Report{}, errDeposed
	}
	effects := op.controller.step(scheduler.FenceRecorded{ID: op.request.ID, Heartbeat: op.lastHeartbeat()})
	if effects.Fence == nil {
		op.cause = cluster.CauseCanceled
		return fence.Report{}, errFencingCanceled
	}
	if op.request.Action == cluster.FenceOn {
		return f.PowerOn(op.leaderCtx, op.request.Node, op.request.Epoch), nil
	}
	// Until it is confirmed, the operation is canceled with the leadership. Afterwards it must continue, because a
	// reboot still has to switch the node on.
	ctx, cancel := context.WithCancel(op.controller.cfg.Ctx)
	defer cancel()
	op.detach = context.AfterFunc(op.leaderCtx, cancel)
	defer func() { op.detach() }()
	process := op.lastHeartbeat().Process
	return f.Run(ctx, fence.Request{Node: op.request.Node, Action: fence.Action(op.request.Action), Epoch: op.request.Epoch,
		Precondition: op.checkStillWanted, OnConfirmed: op.handleConfirmation, HasSurvived: func() bool {
			if !op.awaitSurvival(process) {
				return false
			}
			op.detach = context.AfterFunc(op.leaderCtx, cancel) // The operation is unconfirmed again.
			return true
		}}), nil
}

// checkStillWanted is called before each attempt. It returns an error if the quorum now needs the node, or the request
// is obsolete. begun means that the node has already lost a part, such as its storage. Only the quorum matters then.
func (op *fenceOperation) checkStillWanted(begun bool) error {
	c := op.controller
	c.mu.Lock()
	defer c.mu.Unlock()
	st, now := c.raft.State(), c.cfg.Clock()
	view := c.leader.View(st, c.gatherObservations(), now)
	why := scheduler.QuorumLossReason(st, view, now, op.request.Node)
	if !begun {
		if obsolete := op.obsoleteReason(st, view, now); obsolete != "" {
			why = catalog.Quote(obsolete)
			op.cause = cluster.CauseCanceled
		}
	}
	if why.IsZero() {
		return nil
	}
	op.detach() // A reboot must switch the node on again, even if the leadership ends for lack of its vote.
	return fmt.Errorf("canceled: %s", why)
}

// obsoleteReason returns why the request no longer applies, or "" if it still does.
func (op *fenceOperation) obsoleteReason(st cluster.State, view scheduler.View, now time.Time) string {
	if !reflect.DeepEqual(op.devices, op.controller.cfg.Devices.Configured()) { // The old plug may be another machine's.
		return "the fence device configuration changed in the meantime"
	}
	if op.request.Manual {
		return ""
	}
	lastSeen := op.lastHeartbeat().At
	responding := now.Sub(lastSeen) <= st.Policy.SuspectAfter
	// If the node came back and was lost again, this operation continues: the second loss gets no request of its own.
	lost := !responding && !view.ShuttingDown[op.request.Node]
	switch {
	case !lost && op.request.HasNodeReturned(lastSeen):
		return "the node sent a heartbeat in the meantime"
	case responding && !op.isReleaseBlocked(st, view):
		return "no group is waiting for a resource to stop on the node anymore"
	}
	return ""
}

// isReleaseBlocked reports whether any group is still waiting for a blocked stop on the node.
func (op *fenceOperation) isReleaseBlocked(st cluster.State, view scheduler.View) bool {
	node := op.request.Node
	return slices.ContainsFunc(st.Policy.Groups, func(g cluster.GroupPolicy) bool {
		gs := st.Groups[g.Name]
		if gs.Owner != node || gs.Phase != cluster.PhaseReleasing || gs.Offline {
			return false
		}
		report := view.Nodes[node].Report.Groups[g.Name]
		// A restarted agent does not report Blocked until it has tried the stop itself.
		unreleased := slices.Contains(op.request.Groups, g.Name) && report.Released < gs.Epoch
		return !report.Blocked.IsZero() || unreleased
	})
}

// handleConfirmation passes the devices' confirmation to the scheduler, and records it if it proves that the
// node has stopped.
func (op *fenceOperation) handleConfirmation(r fence.Report) {
	op.detach()
	out := op.controller.step(scheduler.FenceConfirmed{ID: op.request.ID, Heartbeat: op.lastHeartbeat(), Why: r.Reason})
	op.voidReason = out.VoidReason
	if !out.Proven {
		return
	}
	op.controller.TriggerRound()
	op.recordResult(cluster.Reason{Rule: cluster.RuleFenced, Evidence: catalog.QuoteAll(r.Lines()),
		Message: catalog.New(catalog.FenceSucceeded, "node", op.request.Node, "action", r.Action, "result", r.Reason)})
}

// recordProblems records what went wrong in an operation that the devices confirmed.
func (op *fenceOperation) recordProblems(r fence.Report) {
	if !op.voidReason.IsZero() {
		void := catalog.New(catalog.FenceConfirmationVoid, "node", op.request.Node, "result", r.Reason)
		op.recordResult(cluster.Reason{Rule: cluster.RuleFenceFailed, Cause: op.cause, Evidence: catalog.QuoteAll(r.Lines()),
			Message: void.With(op.voidReason)})
	}
	if r.StaysOff() {
		op.recordResult(cluster.Reason{Rule: cluster.RuleFenceFailed, Cause: cluster.CauseStaysOff,
			Evidence: catalog.QuoteAll(r.Lines()),
			Message:  catalog.New(catalog.FenceStaysOff, "node", op.request.Node)})
	}
}

// recordUnconfirmed records that no device confirmed the operation.
func (op *fenceOperation) recordUnconfirmed(r fence.Report) {
	code, cause := catalog.FenceUnconfirmed, op.cause
	if op.request.Action == cluster.FenceOn && cause == "" {
		code, cause = catalog.FencePowerOnUnconfirmed, cluster.CauseStaysOff
	}
	op.recordResult(cluster.Reason{Rule: cluster.RuleFenceFailed, Cause: cause, Evidence: catalog.QuoteAll(r.Lines()),
		Message: catalog.New(code, "node", op.request.Node, "result", r.Reason)})
}

func (op *fenceOperation) recordResult(reason cluster.Reason) {
	op.record(cluster.FenceFinished, reason)
}

// record writes a stage of the operation to the Raft log, and reports whether it is known to be committed.
func (op *fenceOperation) record(stage cluster.FenceStage, reason cluster.Reason) bool {
	res, err := op.controller.Propose(op.controller.cfg.Ctx, cluster.Proposal{
		Command: cluster.RecordFence{Node: op.request.Node, Stage: stage},
		At:      time.Now(),
		By:      op.controller.cfg.Name,
		Term:    op.request.Term,
		Reason:  reason,
	})
	op.controller.logError("failed to record the fence operation", err)
	return err == nil && res.Applied
}

// FenceFlags returns a status flag for each node that is being fenced, is fenced, or could not be fenced.
func (c *Controller) FenceFlags() map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	flags := map[string]string{}
	for node, f := range c.leader.FenceStatuses() {
		lastSeen := c.cfg.Leases.Reports.Get(node).At
		switch {
		case f.Running:
			flags[node] = api.FlagBeingFenced
		case !f.ConfirmedAt.IsZero() && !lastSeen.After(f.ConfirmedAt):
			flags[node] = api.FlagFenced
		case f.Failures > 0 && !lastSeen.After(f.Ended):
			flags[node] = "fencing-failed"
		}
	}
	return flags
}
