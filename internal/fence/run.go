package fence

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"hacluster/internal/clock"
)

// statusPause is the time between two status calls while the node is not off yet.
const statusPause = 500 * time.Millisecond

// Request is one node to be fenced.
type Request struct {
	Node   string // required
	Action Action // required: Off or Reboot
	Epoch  uint64 // handed to the agents as HAD_EPOCH, and back in the report

	// Still is asked before each command that stops the node: delays, tries and levels may have taken minutes since the
	// order. begun says that a device has done its part. An error ends the run. Optional.
	Still func(begun bool) error

	// Confirmed is called as soon as a level has confirmed: before the node is powered on again, which takes long and
	// changes nothing. Optional.
	Confirmed func(Report)

	// Survived is asked after that. true: the node is seen to run, so that level has failed. Optional.
	Survived func() bool
}

// Report is what was done and what is known now.
type Report struct {
	Node      string
	Action    Action
	Epoch     uint64
	Confirmed bool // every device of one level confirmed it
	Level     int
	Took      time.Duration // until confirmed, or until given up
	Attempts  []Attempt
	Err       error  // why it is not confirmed
	Reason    string // Err, or what confirmed it, in one line without secrets
}

// Attempt is one run of an agent.
type Attempt struct {
	Device   string
	Agent    string
	Level    int
	Action   Action
	Try      int // from 1
	Exit     int
	State    State // of Action status
	Took     time.Duration
	Evidence string // end of what the agent printed, without secrets
	Err      string
}

// StaysOff reports that a device has switched the node off, and has failed in the end to switch it on again.
func (r Report) StaysOff() bool {
	return slices.ContainsFunc(r.Attempts, func(a Attempt) bool {
		return a.Action == On && r.did(a.Device, Off) && !r.did(a.Device, On)
	})
}

// did reports whether a device has reported success for an action.
func (r Report) did(device string, action Action) bool {
	return slices.ContainsFunc(r.Attempts, func(a Attempt) bool {
		return a.Device == device && a.Action == action && a.Err == ""
	})
}

// maxAttempts bounds the lines of Lines.
const maxAttempts = 12

// Lines is the result of each device, one line each, without secrets.
func (r Report) Lines() []string {
	var lines []string
	for _, a := range r.Attempts {
		said := fmt.Sprintf("exit code %d", a.Exit)
		switch {
		case a.Err != "":
			said = a.Err
		case a.Action == Status:
			said = string(a.State)
		case a.Evidence != "":
			said += ": " + a.Evidence
		}
		lines = append(lines, fmt.Sprintf("%s (%s, level %d) %s, try %d, %s: %s", a.Device, a.Agent, a.Level, a.Action, a.Try,
			a.Took.Round(time.Millisecond), said))
	}
	if len(lines) > maxAttempts {
		lines = append(lines[:maxAttempts-1], fmt.Sprintf("and %d more", len(lines)-maxAttempts+1))
	}
	return lines
}

// run is one Run in progress.
type run struct {
	f         *Fencer
	req       Request
	start     time.Time
	r         Report
	offed     []Device // powered off and to be powered on again, in order
	begun     bool     // a device has done its part
	vain      string   // the confirmations that the node has survived, to end a reason
	calledOff error    // what Still has said against the run
}

// Run fences a node by its levels. It blocks until every step is done; the time is bounded by the devices' timeouts
// and retries, and by ctx. Only a device can confirm: if ctx ends or an agent fails, Confirmed stays false.
func (f *Fencer) Run(ctx context.Context, req Request) Report {
	x := &run{f: f, req: req, start: time.Now(), r: Report{Node: req.Node, Action: req.Action, Epoch: req.Epoch}}
	levels := Plan(f.devices, req.Node)
	switch {
	case req.Action != Off && req.Action != Reboot:
		return x.giveUp(fmt.Errorf("action %q fences nothing: use off or reboot", req.Action))
	//safeguard:fence-self
	case req.Node == f.self:
		return x.giveUp(ErrSelf)
	case len(levels) == 0:
		return x.giveUp(ErrNoDevice)
	case !f.enter(req.Node):
		return x.giveUp(ErrBusy)
	}
	defer f.leave(req.Node)
	var errs []error
	for _, l := range levels {
		//safeguard:fence-unconfirmed 2 lines
		err := x.level(ctx, l)
		if err == nil {
			if err = x.confirm(l); err == nil {
				x.powerOn(ctx)
				return x.r
			}
			errs = append(errs, err)
			continue
		}
		if x.calledOff != nil {
			x.powerOn(ctx)
			return x.giveUp(x.calledOff)
		}
		errs = append(errs, fmt.Errorf("level %d: %w", l.Number, err))
		if ctx.Err() != nil {
			return x.giveUp(errors.Join(errs...))
		}
	}
	// The node would go on with one of its two power supplies. One that did not take the off is not asked again.
	x.offed = slices.DeleteFunc(x.offed, func(d Device) bool { return !x.r.did(d.Name, Off) })
	if x.powerOn(ctx); x.r.StaysOff() {
		errs = append(errs, errors.New("what was switched off could not be switched on again"))
	}
	return x.giveUp(errors.Join(errs...))
}

// PowerOn powers a node on with every device that can switch power. The last level comes first, because it may have
// switched off what an earlier one needs. Confirmed means that each device reported success; PowerOn does not wait
// for the node.
func (f *Fencer) PowerOn(ctx context.Context, node string, epoch uint64) Report {
	x := &run{f: f, req: Request{Node: node, Action: On, Epoch: epoch}, start: time.Now(),
		r: Report{Node: node, Action: On, Epoch: epoch}}
	if !f.enter(node) {
		return x.giveUp(ErrBusy)
	}
	defer f.leave(node)
	levels := Plan(f.devices, node)
	slices.Reverse(levels)
	var errs []error
	var names []string
	for _, l := range levels {
		for _, d := range l.Devices {
			if err := f.faults[d.Name]; err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", d.Name, err))
				continue
			}
			if m := f.agents[d.Agent].Metadata; !m.Supports(On) || !m.Supports(Reboot) {
				continue // it removes something other than power, which only the node itself may restore
			}
			names = append(names, d.Name)
			if err := x.retry(ctx, d, func(try int) error { return x.ask(ctx, d, On, try).err }); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", d.Name, err))
			}
		}
	}
	if len(names) == 0 && len(errs) == 0 {
		errs = append(errs, ErrNoDevice)
	}
	if len(errs) > 0 {
		return x.giveUp(errors.Join(errs...))
	}
	x.r.Confirmed, x.r.Took, x.r.Reason = true, time.Since(x.start), "switched on by "+strings.Join(names, ", ")
	return x.r
}

func (f *Fencer) enter(node string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.busy[node] {
		return false
	}
	f.busy[node] = true
	return true
}

func (f *Fencer) leave(node string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.busy, node)
}

func (x *run) giveUp(err error) Report {
	x.r.Err, x.r.Took = err, time.Since(x.start)
	x.r.Reason = strings.ReplaceAll(err.Error(), "\n", "; ")
	x.f.log.Error("fencing is not confirmed", "node", x.req.Node, "epoch", x.req.Epoch, "reason", x.r.Reason)
	return x.r
}

// confirm tells that the devices of a level have confirmed. The error says that the node has survived them.
func (x *run) confirm(l Level) error {
	var names []string
	for _, d := range l.Devices {
		names = append(names, d.Name)
	}
	x.r.Confirmed, x.r.Level, x.r.Took = true, l.Number, time.Since(x.start)
	by := fmt.Sprintf("confirmed by %s (level %d)", strings.Join(names, ", "), l.Number)
	x.r.Reason = by + x.vain
	x.f.log.Info("fencing confirmed", "node", x.req.Node, "epoch", x.req.Epoch, "reason", x.r.Reason)
	if x.req.Confirmed != nil {
		x.req.Confirmed(x.r)
	}
	if x.req.Survived == nil || !x.req.Survived() {
		return nil
	}
	err := errors.New(by + ", but the node still ran: look which machine the device has switched")
	x.r.Confirmed, x.r.Level, x.begun = false, 0, false
	x.vain += "; before that " + err.Error()
	return err
}

// level makes all devices of a level stop the node. All are off before any is powered on again: with redundant power
// supplies a node that is rebooted outlet by outlet never stops.
func (x *run) level(ctx context.Context, l Level) error {
	for _, d := range l.Devices {
		if err := x.device(ctx, d, len(l.Devices) == 1); err != nil {
			return fmt.Errorf("%s: %w", d.Name, err)
		}
		//safeguard:fence-first-device
		x.begun = true
	}
	return nil
}

// device makes one device stop the node; alone says that its level has no other.
func (x *run) device(ctx context.Context, d Device, alone bool) error {
	if err := x.f.faults[d.Name]; err != nil {
		return err
	}
	if !clock.Sleep(ctx, d.Delay) {
		return ctx.Err()
	}
	m := x.f.agents[d.Agent].Metadata
	cycle := x.req.Action == Reboot && m.Supports(Reboot) && (alone && d.Method == Cycle || !m.Supports(Off))
	switch {
	case cycle:
		return x.stop(ctx, d, func(try int) error { return x.ask(ctx, d, Reboot, try).err })
	case !m.Supports(Off):
		return errors.New("action off: not supported by the agent")
	}
	return x.stop(ctx, d, func(try int) error {
		// What was switched off here is switched on again at the end of a reboot. An agent without its own reboot
		// removes something other than power, which only the node itself may restore (fence_scsi).
		if try == 1 && x.req.Action == Reboot && m.Supports(Reboot) && m.Supports(On) {
			x.offed = append(x.offed, d)
		}
		//safeguard:fence-off-unasked
		if a := x.ask(ctx, d, Off, try); a.err != nil || !m.Supports(Status) {
			return a.err
		}
		return x.waitOff(ctx, d, try)
	})
}

// stop is retry for a step that stops the node: the order must still hold at each try.
func (x *run) stop(ctx context.Context, d Device, step func(try int) error) error {
	ctx, callOff := context.WithCancel(ctx)
	defer callOff()
	return x.retry(ctx, d, func(try int) error {
		if x.req.Still != nil {
			if x.calledOff = x.req.Still(x.begun); x.calledOff != nil {
				callOff()
				return x.calledOff
			}
		}
		return step(try)
	})
}

// waitOff repeats status until the device reports that the node is off: some management boards report success too
// early. Only the last status counts: on or a failure before it does not matter.
func (x *run) waitOff(ctx context.Context, d Device, try int) error {
	deadline := time.Now().Add(d.Timeout)
	for first := true; ; first = false {
		a := x.status(ctx, d, try, first)
		if a.state == StateOff && a.err == nil {
			return nil
		}
		err := a.err
		if err == nil {
			err = fmt.Errorf("the agent reported success, but status says the node is %s", a.state)
		}
		if time.Until(deadline) < statusPause {
			return err
		}
		if !clock.Sleep(ctx, statusPause) {
			return errors.Join(err, ctx.Err())
		}
	}
}

// retry runs step until it succeeds, with at most Retries repetitions.
func (x *run) retry(ctx context.Context, d Device, step func(try int) error) error {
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

// powerOn completes a reboot, or takes back its first half. A failure here does not void a confirmation; the node
// stays off, and the report and the log say so. The last level comes first: a device of an earlier one may hang.
func (x *run) powerOn(ctx context.Context) {
	slices.SortStableFunc(x.offed, func(a, b Device) int { return b.Level - a.Level })
	for _, d := range x.offed {
		err := x.retry(ctx, d, func(try int) error { return x.ask(ctx, d, On, try).err })
		if err != nil {
			x.f.log.Warn("switching a node on again", "node", x.req.Node, "device", d.Name, "err", err)
		}
	}
}

// ask runs the agent once and records the attempt.
func (x *run) ask(ctx context.Context, d Device, action Action, try int) answer {
	a := call{agent: x.f.agents[d.Agent], device: d, action: action, node: x.req.Node, epoch: x.req.Epoch}.do(ctx)
	x.note(d, action, try, a, false)
	return a
}

// status is ask for the state; of repeated calls only the last is recorded.
func (x *run) status(ctx context.Context, d Device, try int, first bool) answer {
	a := call{agent: x.f.agents[d.Agent], device: d, action: Status, node: x.req.Node, epoch: x.req.Epoch}.do(ctx)
	x.note(d, Status, try, a, !first)
	return a
}

// note adds an attempt to the report; with again it replaces the last one.
func (x *run) note(d Device, action Action, try int, a answer, again bool) {
	t := Attempt{Device: d.Name, Agent: filepath.Base(d.Agent), Level: d.Level, Action: action, Try: try, Exit: a.exit,
		Took: a.took, Evidence: a.evidence}
	if action == Status {
		t.State = a.state
	}
	if a.err != nil {
		t.Err = a.err.Error()
	}
	if again {
		x.r.Attempts[len(x.r.Attempts)-1] = t
	} else {
		x.r.Attempts = append(x.r.Attempts, t)
	}
	x.f.log.Debug("fence agent ended", "node", x.req.Node, "epoch", x.req.Epoch, "device", d.Name, "action", action,
		"try", try, "exit", a.exit, "state", t.State, "took", a.took, "evidence", a.evidence, "err", a.err)
}
