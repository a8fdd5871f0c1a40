package fence

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/clock"
)

// statusInterval is the time between status calls while waiting for a node to power off.
const statusInterval = 500 * time.Millisecond

// Request describes a fence operation.
type Request struct {
	Node   string // required
	Action Action // required: Off or Reboot
	Epoch  uint64 // passed to the agents as HAD_EPOCH, and copied to the report

	// Precondition, if set, is called before each command that stops the node, because delays and retries can
	// take minutes. An error aborts the operation. partlyFenced is true once any device has succeeded.
	Precondition func(partlyFenced bool) error

	// OnConfirmed, if set, is called as soon as a level has succeeded. That is before the node is powered on
	// again, which is slow and does not affect the result.
	OnConfirmed func(Report)

	// HasSurvived, if set, is called after OnConfirmed. If it reports that the node is still running, the
	// level counts as failed.
	HasSurvived func() bool
}

// Report is the result of a fence operation.
type Report struct {
	Node      string
	Action    Action
	Epoch     uint64
	Confirmed bool // whether every device of one level has succeeded
	Level     int
	Took      time.Duration // time until the confirmation or the final failure
	Attempts  []Attempt
	Err       error  // nil if Confirmed is true
	Reason    string // the error or the confirming devices, on one line without secrets

	statusFailed []string // devices that a reboot does not power on, because their first status has failed
}

// Attempt is one run of an agent.
type Attempt struct {
	Device   string
	Agent    string
	Level    int
	Action   Action
	Try      int // starts at 1
	ExitCode int
	State    State // set only for the status action
	Took     time.Duration
	Output   string // the end of the agent's output, with secrets masked
	Err      string
}

// StaysOff reports whether a device powered the node off and then failed in every attempt to power it on, or
// made none because it could not tell whether the node had been running.
func (r Report) StaysOff() bool {
	return slices.ContainsFunc(r.Attempts, func(a Attempt) bool {
		shouldBeOn := a.Action == On || slices.Contains(r.statusFailed, a.Device)
		return shouldBeOn && r.hasSucceeded(a.Device, Off) && !r.hasSucceeded(a.Device, On)
	})
}

// hasSucceeded reports whether a device has reported success for an action.
func (r Report) hasSucceeded(device string, action Action) bool {
	return slices.ContainsFunc(r.Attempts, func(a Attempt) bool {
		return a.Device == device && a.Action == action && a.Err == ""
	})
}

// maxReportLines limits the result of Report.Lines.
const maxReportLines = 12

// Lines returns one line for each attempt, without secrets.
func (r Report) Lines() []string {
	var lines []string
	for _, a := range r.Attempts {
		result := fmt.Sprintf("exit code %d", a.ExitCode)
		switch {
		case a.Err != "":
			result = a.Err
		case a.Action == Status:
			result = string(a.State)
		case a.Output != "":
			result += ": " + a.Output
		}
		lines = append(lines, fmt.Sprintf("%s (%s, level %d) %s, attempt %d, %s: %s", a.Device, a.Agent, a.Level, a.Action, a.Try,
			a.Took.Round(time.Millisecond), result))
	}
	if len(lines) > maxReportLines {
		lines = append(lines[:maxReportLines-1], fmt.Sprintf("and %d more", len(lines)-maxReportLines+1))
	}
	return lines
}

// operation is the state of one call of Run or PowerOn.
type operation struct {
	fencer             *Fencer
	req                Request
	start              time.Time
	report             Report
	poweredOff         []Device // devices that must be powered on again
	leftOff            []string // devices that a reboot does not power on, because they did not report the node as on
	partlyFenced       bool     // whether any device has succeeded
	falseConfirmations string   // suffix for Report.Reason about levels that the node survived
	abortErr           error    // the error from Request.Precondition
}

func (f *Fencer) newOperation(req Request) *operation {
	return &operation{
		fencer: f,
		req:    req,
		start:  time.Now(),
		report: Report{Node: req.Node, Action: req.Action, Epoch: req.Epoch},
	}
}

// Run fences a node, trying one level after another until one succeeds. It blocks for as long as ctx and the
// devices' timeouts and retries allow. The report is confirmed only if the devices have confirmed the
// operation.
func (f *Fencer) Run(ctx context.Context, req Request) Report {
	op := f.newOperation(req)
	levels := Plan(f.devices, req.Node)
	switch {
	case req.Action != Off && req.Action != Reboot:
		return op.fail(fmt.Errorf("action %q does not stop a node. Use off or reboot", req.Action))
	//safeguard:fence-self
	case req.Node == f.self:
		return op.fail(ErrSelf)
	case len(levels) == 0:
		return op.fail(ErrNoDevice)
	}
	if locked := f.tryLockNode(ctx, req.Node); !locked {
		return op.fail(ErrBusy)
	}
	defer f.unlockNode(req.Node)
	return op.tryLevels(ctx, levels)
}

// tryLevels tries the levels in order until one is confirmed or the operation is aborted.
func (op *operation) tryLevels(ctx context.Context, levels []Level) Report {
	var errs []error
	for _, l := range levels {
		//safeguard:fence-unconfirmed 2 lines
		err := op.fenceLevel(ctx, l)
		if err == nil {
			if err = op.confirm(l); err == nil {
				op.restorePower(ctx)
				return op.report
			}
			errs = append(errs, err)
			continue
		}
		if op.abortErr != nil {
			op.restorePower(ctx)
			return op.fail(op.abortErr)
		}
		errs = append(errs, fmt.Errorf("level %d: %w", l.Number, err))
		if ctx.Err() != nil {
			return op.fail(errors.Join(errs...))
		}
	}
	// Restore power, or the node would keep running on one of two power supplies. Skip the devices that
	// failed to power off.
	op.poweredOff = slices.DeleteFunc(op.poweredOff, func(d Device) bool { return !op.report.hasSucceeded(d.Name, Off) })
	op.restorePower(ctx)
	if op.report.StaysOff() {
		errs = append(errs, errors.New("the node was powered off but could not be powered on again"))
	}
	return op.fail(errors.Join(errs...))
}

// PowerOn powers a node on with every device that can switch power. The last level comes first, because it may have
// switched off what an earlier one needs. Confirmed means that each device reported success; PowerOn does not wait
// for the node.
func (f *Fencer) PowerOn(ctx context.Context, node string, epoch uint64) Report {
	op := f.newOperation(Request{Node: node, Action: On, Epoch: epoch})
	if locked := f.tryLockNode(ctx, node); !locked {
		return op.fail(ErrBusy)
	}
	defer f.unlockNode(node)
	levels := Plan(f.devices, node)
	slices.Reverse(levels)
	var errs []error
	var names []string
	for _, l := range levels {
		for _, d := range l.Devices {
			if err := f.deviceErrors[d.Name]; err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", d.Name, err))
				continue
			}
			if agent := f.agents[d.Agent]; !agent.Supports(On) || !agent.Supports(Reboot) {
				continue // The device cuts off something other than power, which only the node itself may restore.
			}
			names = append(names, d.Name)
			if err := op.retry(ctx, d, func(try int) error { return op.runAgent(ctx, d, On, try).err }); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", d.Name, err))
			}
		}
	}
	if len(names) == 0 && len(errs) == 0 {
		errs = append(errs, ErrNoDevice)
	}
	if len(errs) > 0 {
		return op.fail(errors.Join(errs...))
	}
	op.report.Confirmed = true
	op.report.Took = time.Since(op.start)
	op.report.Reason = "powered on by " + strings.Join(names, ", ")
	return op.report
}

// nodeLock belongs to the operation that is in progress on a node.
type nodeLock struct {
	ctx      context.Context
	released chan struct{}
}

// tryLockNode reserves a node for one operation. It returns false if another operation is in progress. It waits for a
// canceled operation, which only has to kill its fence agent.
func (f *Fencer) tryLockNode(ctx context.Context, node string) bool {
	for {
		f.mu.Lock()
		other, isLocked := f.inProgress[node]
		if !isLocked {
			f.inProgress[node] = nodeLock{ctx: ctx, released: make(chan struct{})}
		}
		f.mu.Unlock()
		if !isLocked || other.ctx.Err() == nil {
			return !isLocked
		}

		select {
		case <-other.released:
		case <-ctx.Done():
			return false
		}
	}
}

func (f *Fencer) unlockNode(node string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	close(f.inProgress[node].released)
	delete(f.inProgress, node)
}

// fail logs err and returns the report of an unconfirmed operation.
func (op *operation) fail(err error) Report {
	op.report.Err = err
	op.report.Took = time.Since(op.start)
	op.report.Reason = strings.ReplaceAll(err.Error(), "\n", "; ")
	op.fencer.log.Error("failed to confirm the fence operation", "node", op.req.Node, "epoch", op.req.Epoch, "reason", op.report.Reason)
	return op.report
}

// confirm records and announces the success of a level. If the node turns out to be running, it withdraws the
// confirmation and returns an error.
func (op *operation) confirm(l Level) error {
	var names []string
	for _, d := range l.Devices {
		names = append(names, d.Name)
	}
	op.report.Confirmed = true
	op.report.Level = l.Number
	op.report.Took = time.Since(op.start)
	by := fmt.Sprintf("confirmed by %s (level %d)", strings.Join(names, ", "), l.Number)
	op.report.Reason = by + op.falseConfirmations
	if slices.ContainsFunc(names, func(name string) bool { return slices.Contains(op.leftOff, name) }) {
		op.report.Reason += "; the node stays off, because it was not reported as on before"
	}
	op.fencer.log.Info("fence operation confirmed", "node", op.req.Node, "epoch", op.req.Epoch, "reason", op.report.Reason)
	if op.req.OnConfirmed != nil {
		op.req.OnConfirmed(op.report)
	}
	if op.req.HasSurvived == nil || !op.req.HasSurvived() {
		return nil
	}
	err := errors.New(by + ", but the node kept running. Check which machine the fence device controls")
	op.report.Confirmed = false
	op.report.Level = 0
	op.partlyFenced = false
	op.falseConfirmations += "; earlier attempt: " + err.Error()
	return err
}

// fenceLevel stops the node with every device of a level. It powers nothing on, because a node with redundant
// power supplies never stops if its outlets are cycled one at a time.
func (op *operation) fenceLevel(ctx context.Context, l Level) error {
	for _, d := range l.Devices {
		if err := op.fenceWithDevice(ctx, d, len(l.Devices) == 1); err != nil {
			return fmt.Errorf("%s: %w", d.Name, err)
		}
		//safeguard:fence-first-device
		op.partlyFenced = true
	}
	return nil
}

// fenceWithDevice stops the node with one device. onlyDevice is true if its level has no other device.
func (op *operation) fenceWithDevice(ctx context.Context, d Device, onlyDevice bool) error {
	if err := op.fencer.deviceErrors[d.Name]; err != nil {
		return err
	}
	if !clock.Sleep(ctx, d.Delay) {
		return ctx.Err()
	}
	agent := op.fencer.agents[d.Agent]
	canReboot := op.req.Action == Reboot && agent.Supports(Reboot)

	// A reboot must not start a machine that was not running. Hypervisors report a suspended machine as off, and "on"
	// would resume its services. A failed query uses up a retry, so that a dead device does not delay the takeover further.
	before := StateOn
	if canReboot && agent.Supports(Status) {
		before = op.runAgent(ctx, d, Status, 1).state
	}
	if before == StateUnknown {
		op.report.statusFailed = append(op.report.statusFailed, d.Name)
		if d.Retries > 0 && !clock.Sleep(ctx, d.RetryDelay) {
			return ctx.Err()
		}
		d.Retries = max(0, d.Retries-1)
	}

	// The agent's own reboot cannot be verified, so it is used only on request or for lack of an off action.
	prefersCycle := onlyDevice && d.Method == Cycle && before != StateOff
	switch {
	case before == StateOff && !agent.Supports(Off):
		op.leftOff = append(op.leftOff, d.Name)
		return nil
	case canReboot && (prefersCycle || !agent.Supports(Off)):
		return op.retryWithPrecondition(ctx, d, func(try int) error { return op.runAgent(ctx, d, Reboot, try).err })
	case !agent.Supports(Off):
		return errors.New("the fence agent does not support the action off")
	case before != StateOn:
		op.leftOff = append(op.leftOff, d.Name)
	}

	return op.retryWithPrecondition(ctx, d, func(try int) error {
		// A reboot powers the device on again at the end. An agent without a reboot action, such as
		// fence_scsi, cuts off something other than power, which only the node itself may restore.
		if try == 1 && canReboot && before == StateOn && agent.Supports(On) {
			op.poweredOff = append(op.poweredOff, d)
		}
		if result := op.runAgent(ctx, d, Off, try); result.err != nil {
			return result.err
		}
		//safeguard:fence-off-unasked
		if !agent.Supports(Status) {
			return nil
		}
		return op.waitUntilOff(ctx, d, try)
	})
}

// retryWithPrecondition is like retry, but checks Request.Precondition before each attempt.
func (op *operation) retryWithPrecondition(ctx context.Context, d Device, step func(try int) error) error {
	ctx, abort := context.WithCancel(ctx)
	defer abort()
	return op.retry(ctx, d, func(try int) error {
		if op.req.Precondition != nil {
			op.abortErr = op.req.Precondition(op.partlyFenced)
			if op.abortErr != nil {
				abort()
				return op.abortErr
			}
		}
		return step(try)
	})
}

// waitUntilOff polls the status until the node is off or the device's timeout has passed, because some
// management boards report success too early. Only the last status counts and appears in the report.
func (op *operation) waitUntilOff(ctx context.Context, d Device, try int) error {
	deadline := time.Now().Add(d.Timeout)
	earlierAttempts := len(op.report.Attempts)
	for {
		op.report.Attempts = op.report.Attempts[:earlierAttempts] // Drop the previous poll.
		a := op.runAgent(ctx, d, Status, try)
		if a.state == StateOff && a.err == nil {
			return nil
		}
		err := a.err
		if err == nil {
			err = fmt.Errorf("the fence agent reported success, but its status action reports that the node is %s", a.state)
		}
		if time.Until(deadline) < statusInterval {
			return err
		}
		if !clock.Sleep(ctx, statusInterval) {
			return errors.Join(err, ctx.Err())
		}
	}
}

// retry runs step until it succeeds, at most 1 + d.Retries times.
func (op *operation) retry(ctx context.Context, d Device, step func(try int) error) error {
	for try := 1; ; try++ {
		err := step(try)
		if err == nil || try > d.Retries || ctx.Err() != nil {
			return err
		}
		if !clock.Sleep(ctx, d.RetryDelay) {
			return errors.Join(err, ctx.Err())
		}
	}
}

// restorePower completes a reboot, or undoes one that has failed. A failure is logged and recorded, but does
// not withdraw a confirmation. The last level comes first, because a device of an earlier level may hang.
func (op *operation) restorePower(ctx context.Context) {
	slices.SortStableFunc(op.poweredOff, func(a, b Device) int { return b.Level - a.Level })
	for _, d := range op.poweredOff {
		err := op.retry(ctx, d, func(try int) error { return op.runAgent(ctx, d, On, try).err })
		if err != nil {
			op.fencer.log.Warn("powering the node on again", "node", op.req.Node, "device", d.Name, "err", err)
		}
	}
}

// runAgent runs the agent once and records the attempt.
func (op *operation) runAgent(ctx context.Context, d Device, action Action, try int) callResult {
	a := call{agent: op.fencer.agents[d.Agent], device: d, action: action, node: op.req.Node, epoch: op.req.Epoch}.run(ctx)
	op.recordAttempt(d, action, try, a)
	return a
}

// recordAttempt adds the result of a call to the report and logs it.
func (op *operation) recordAttempt(d Device, action Action, try int, a callResult) {
	t := Attempt{Device: d.Name, Agent: filepath.Base(d.Agent), Level: d.Level, Action: action, Try: try, ExitCode: a.exitCode,
		Took: a.took, Output: a.output}
	if action == Status {
		t.State = a.state
	}
	if a.err != nil {
		t.Err = a.err.Error()
	}
	op.report.Attempts = append(op.report.Attempts, t)
	op.fencer.log.Debug("fence agent exited", "node", op.req.Node, "epoch", op.req.Epoch, "device", d.Name, "action", action,
		"try", try, "exit", a.exitCode, "state", t.State, "took", a.took, "output", a.output, "err", a.err)
}
