package sim

import (
	"errors"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/reconcile"
	"hacluster/resources"
)

// runner connects the reconcile.Machine of one resource to the simulated driver, as package runner does in
// production.
type runner struct {
	*reconcile.Machine
	instance *reconcile.Instance
	calls    []*call // driver calls in progress
	busy     bool    // a status query is in progress
	kicked   bool    // an event arrived during that query
	seen     resources.Status
	replaced bool // it has replaced another runner and has not received a status yet
	probing  bool // a probe is scheduled
	unfit    bool // the VIP failed because of machine.ineligibleReason

	drain *draining            // the VIP's drain in progress, or nil
	last  *cluster.DrainReport // result of the last completed drain
}

// driverCall is a driver call in progress.
type call struct {
	reconcile.Call
	i         int // index into World.specs
	cancelled bool
	done      bool
	up        time.Duration // when a start takes effect, even if it is canceled
}

const lookEvery = 5 * time.Second

// openRunner creates the runner for an instance, in place of the previous runner of the same resource.
func (p *proc) openRunner(inst *reconcile.Instance) {
	i := settingsOf(inst).resource
	p.w.checkNoPredecessor(p.m, settingsOf(inst))
	c := reconcile.MachineConfig{Policy: inst.Policy, Outage: inst.Outage}
	if p.w.probed(i) {
		c.Probes, c.HungTimeout = p.w.probes(), hungTimeout
	}
	p.runners[i] = runner{Machine: reconcile.NewMachine(c), instance: inst, drain: p.runners[i].drain}
}

// pollStatusRepeatedly queries the status of all resources now and at every statusPollInterval.
func (p *proc) look() {
	for i := range p.runners {
		p.ask(i)
	}
	p.w.timer(p.m.span(lookEvery), &p.actor, p.look)
}

// stepResource passes an event to the state machine of resource i and carries out the effects.
func (p *proc) drive(i int, e reconcile.Event) {
	p.carry(i, p.runners[i].Step(e, p.m.clock(), p.holdsLease(i)))
}

// holdsLease reports whether this node holds a lease for the group of a resource now.
func (p *proc) holdsLease(i int) bool {
	_, mask := p.leased()
	return mask&(1<<p.w.keys[i].g) != 0
}

func (p *proc) carry(i int, out reconcile.Effects) {
	s := &p.runners[i]
	if out.Cancel {
		for _, c := range s.calls {
			p.cancel(c)
		}
	}
	if out.Failure != "" {
		s.unfit = p.w.keys[i].address && p.m.unfit(i) != ""
		p.w.log("%s: %s/%s has failed: %s", p.m.name, p.w.keys[i].group, p.w.keys[i].resource, out.Failure)
	}
	if out.Call.Number != 0 {
		c := &call{Call: out.Call, i: i}
		s.calls = append(s.calls, c)
		p.call(c)
	}
	if !out.Wake.IsZero() {
		p.w.timer(max(10*time.Microsecond, p.m.span(out.Wake.Sub(p.m.clock()))), &p.actor,
			func() { p.drive(i, reconcile.Tick{}) })
	}
	if out.Reconcile || out.Failure != "" { // The real runner wakes the loop on every state change.
		p.kickAct()
	}
	if out.Query != 0 {
		p.question(i, out.Query, nil)
	}
}

// cancelCall makes a call return early. A start job that was already submitted still takes effect.
func (p *proc) cancel(c *call) {
	if c.cancelled || c.done {
		return
	}
	c.cancelled = true
	p.w.after(max(0, c.up-p.w.now)+p.w.upTo(time.Millisecond), &p.actor, func() { p.end(c, errors.New("cancelled")) })
}

// finishCall delivers the result of a call. Only the first result counts.
func (p *proc) end(c *call, err error) {
	if c.done {
		return
	}
	c.done = true
	s := &p.runners[c.i]
	for at := range s.calls {
		if s.calls[at] == c {
			s.calls = append(s.calls[:at], s.calls[at+1:]...)
			break
		}
	}
	p.drive(c.i, reconcile.CallReturned{Call: c.Number, Err: err})
}

// scheduleStatusQuery queries the status of resource i soon. Requests that arrive during a query result in
// one more query.
func (p *proc) ask(i int) {
	s := &p.runners[i]
	if s.busy {
		s.kicked = true
		return
	}
	s.busy = true
	p.w.after(p.w.upTo(200*time.Microsecond), &p.actor, func() {
		p.question(i, s.NextQuery(), func() {
			if s.busy = false; s.kicked {
				s.kicked = false
				p.ask(i)
			}
		})
	})
}

// queryStatus reads the status of resource i now, delivers it, and calls then unless it is nil. A busy
// operating system delivers the status late, or an error instead.
func (p *proc) question(i int, number uint64, then func()) {
	a := reconcile.StatusReceived{Query: number, Status: p.status(i)}
	inst := p.runners[i].instance
	answer := func() {
		s := &p.runners[i]
		if s.instance != inst {
			return // The runner that sent the query has been closed.
		}
		p.drive(i, a)
		if a.Err == nil && (a.Status != s.seen || s.replaced) {
			s.seen, s.replaced = a.Status, false
			p.kickAct()
			p.watchHealth(i, s, 10*time.Millisecond)
		}
		if then != nil {
			then()
		}
	}
	if !p.m.busy() {
		answer()
		return
	}
	if p.w.chance(0.3) {
		a.Status, a.Err = resources.Status{}, errNoAnswer
	}
	p.w.timer(p.w.upTo(2*p.w.timing.Patient), &p.actor, answer)
}

var errNoAnswer = errors.New("the operating system does not answer")

// status returns what the operating system reports for resource i.
func (p *proc) status(i int) resources.Status {
	t := &p.m.things[i]
	st := resources.Status{Running: p.here(i), Failed: t.failed}
	switch {
	case !p.w.keys[i].address:
		if t.on {
			st.Since, st.Freeze = p.m.clockAt(t.since), t.freeze
		}
	case st.Running && p.m.unfit(i) != "":
		st.Failed, st.Detail = true, p.m.unfit(i)
	}
	return st
}

// reconcile runs the reconciler until it returns a plan.
func (p *proc) reconcile(in reconcile.Input, mask uint64) reconcile.Result {
	for {
		for i := range p.runners {
			p.observe(i, mask)
		}
		result := p.reconciler.Reconcile(in, p.m.clock())
		if !result.Repeat {
			p.startTenures(&result)
			return result
		}
		p.replaceRunners(&result)
	}
}

// observe updates the input of a resource for the next pass of the reconciler.
func (p *proc) observe(i int, mask uint64) {
	k, s, now := &p.w.keys[i], &p.runners[i], p.m.clock()
	if view, ok := p.reconciler.View(s.instance, p.state, p.behind); ok {
		if s.unfit && s.IsSettled() && p.m.unfit(i) == "" {
			s.unfit = false
			view.CauseResolved = true
		}
		p.carry(i, s.Step(view, now, mask&(1<<k.g) != 0))
	}
	s.instance.Observed = s.Observe(now)
	lr := &s.instance.Observed.Resource
	if k.address {
		lr.Ineligible = p.m.unfit(i)
		if s.unfit && lr.State == cluster.StateFailed && lr.Action == "" {
			lr.Cause = cluster.CauseIneligible
		}
	}
	p.w.older(p.m, lr)
}

// startTenures saves the new tenures for the next agent and notifies the resources of their groups.
func (p *proc) startTenures(result *reconcile.Result) {
	for i := range p.runners {
		group := p.w.keys[i].group
		if !result.NewTenures[group] {
			continue
		}
		p.m.tenures[group] = result.Local.Tenures[group]
		if !p.runners[i].instance.IsRetiring() {
			p.drive(i, reconcile.TenureStarted{})
		}
	}
}
