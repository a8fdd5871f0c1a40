package sim

import (
	"errors"
	"slices"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
)

// runner connects the reconcile.Machine of one resource to the simulated driver, as package runner does in
// production.
type runner struct {
	fsm        *reconcile.Machine
	instance   *reconcile.Instance
	calls      []*driverCall // driver calls in progress
	querying   bool          // a status query is in progress
	queryAgain bool          // an event arrived during that query
	lastStatus resources.Status
	statusLost bool // the next status counts as a change, because the runner is a replacement or a query has failed
	probing    bool // a probe is scheduled
	ineligible bool // the VIP failed because of machine.ineligibleReason

	drain     *activeDrain         // the VIP's drain in progress, or nil
	lastDrain *cluster.DrainReport // result of the last completed drain
}

// driverCall is a driver call in progress.
type driverCall struct {
	reconcile.Call
	resource    int // index into World.specs
	canceled    bool
	done        bool
	effectiveAt time.Duration // when a start takes effect, even if it is canceled
}

const statusPollInterval = 5 * time.Second

// openRunner creates the runner for an instance, in place of the previous runner of the same resource.
func (p *agentProcess) openRunner(inst *reconcile.Instance) {
	i := settingsOf(inst).resource
	p.world.checkNoPredecessor(p.machine, settingsOf(inst))
	c := reconcile.MachineConfig{Policy: inst.Policy, ReadyStart: inst.ReadyStart}
	if p.world.hasProbe(i) {
		c.Probes = p.world.probes()
		c.HungTimeout = hungTimeout
	}
	p.runners[i] = runner{fsm: reconcile.NewMachine(c), instance: inst, drain: p.runners[i].drain}
}

// pollStatusRepeatedly queries the status of all resources now and at every statusPollInterval.
func (p *agentProcess) pollStatusRepeatedly() {
	for i := range p.runners {
		p.scheduleStatusQuery(i)
	}
	p.world.afterAwake(p.machine.simDuration(statusPollInterval), &p.actor, p.pollStatusRepeatedly)
}

// stepResource passes an event to the state machine of resource i and carries out the effects.
func (p *agentProcess) stepResource(i int, e reconcile.Event) {
	p.applyEffects(i, p.runners[i].fsm.Step(e, p.machine.clock(), p.holdsLease(i)))
}

// holdsLease reports whether this node holds a lease for the group of a resource now.
func (p *agentProcess) holdsLease(i int) bool {
	_, leased := p.leasedGroups()
	return leased.has(p.world.specs[i].groupIndex)
}

// applyEffects carries out what the state machine of resource i has requested.
func (p *agentProcess) applyEffects(i int, out reconcile.Effects) {
	r := &p.runners[i]
	if out.Cancel {
		for _, c := range r.calls {
			p.cancelCall(c)
		}
	}
	if !out.Failure.IsZero() {
		r.ineligible = p.world.specs[i].isVIP && p.machine.ineligibleReason(i) != ""
		p.world.log("%s: %s has failed: %s", p.machine.name, p.world.specs[i], out.Failure)
	}
	if out.Call.Number != 0 {
		c := &driverCall{Call: out.Call, resource: i}
		r.calls = append(r.calls, c)
		p.callDriver(c)
	}
	if out.CheckProbes {
		p.probeUntilHealthy(i, r, time.Millisecond)
	}
	if !out.Wake.IsZero() {
		p.world.afterAwake(p.machine.delayUntil(out.Wake), &p.actor, func() { p.stepResource(i, reconcile.Tick{}) })
	}
	if out.Reconcile || !out.Failure.IsZero() { // The real runner wakes the loop on every state change.
		p.wakeReconciler()
	}
	if out.Query != 0 {
		p.queryStatus(i, out.Query, nil)
	}
}

// cancelCall makes a call return early. A start job that was already submitted still takes effect.
func (p *agentProcess) cancelCall(c *driverCall) {
	if c.canceled || c.done {
		return
	}
	c.canceled = true
	p.world.after(max(0, c.effectiveAt-p.world.now)+p.world.upTo(time.Millisecond), &p.actor, func() {
		p.finishCall(c, errors.New("canceled"))
	})
}

// finishCall delivers the result of a call. Only the first result counts.
func (p *agentProcess) finishCall(c *driverCall, err error) {
	if c.done {
		return
	}
	c.done = true
	r := &p.runners[c.resource]
	r.calls = slices.DeleteFunc(r.calls, func(other *driverCall) bool { return other == c })
	p.stepResource(c.resource, reconcile.CallReturned{Call: c.Number, Err: err})
}

// scheduleStatusQuery queries the status of resource i soon. Requests that arrive during a query result in
// one more query.
func (p *agentProcess) scheduleStatusQuery(i int) {
	r := &p.runners[i]
	if r.querying {
		r.queryAgain = true
		return
	}
	r.querying = true
	p.world.after(p.world.upTo(200*time.Microsecond), &p.actor, func() {
		p.queryStatus(i, r.fsm.NextQuery(), func() {
			r.querying = false
			if r.queryAgain {
				r.queryAgain = false
				p.scheduleStatusQuery(i)
			}
		})
	})
}

// queryStatus reads the status of resource i now, delivers it, and calls then unless it is nil. A busy
// operating system delivers the status late, or an error instead.
func (p *agentProcess) queryStatus(i int, number uint64, then func()) {
	a := reconcile.StatusReceived{Query: number, Status: p.status(i)}
	inst := p.runners[i].instance
	answer := func() {
		r := &p.runners[i]
		if r.instance != inst {
			return // The runner that sent the query has been closed.
		}
		p.stepResource(i, a)
		if a.Err != nil {
			r.statusLost = true
		} else if !a.Status.Equal(r.lastStatus) || r.statusLost {
			r.lastStatus = a.Status
			r.statusLost = false
			p.wakeReconciler()
			p.probeUntilHealthy(i, r, 10*time.Millisecond)
		}
		if then != nil {
			then()
		}
	}
	if !p.machine.isBusy() {
		answer()
		return
	}
	if p.world.chance(0.3) {
		a.Status = resources.Status{}
		a.Err = errNoResponse
	}
	p.world.afterAwake(p.world.upTo(2*p.world.timing.ExtendedLease), &p.actor, func() {
		answer()
		p.wakeReconciler() // A late first status changes the state, even if it equals the zero value of lastStatus.
	})
}

var errNoResponse = errors.New("the operating system is not responding")

// status returns what the operating system reports for resource i.
func (p *agentProcess) status(i int) resources.Status {
	res := &p.machine.resources[i]
	st := resources.Status{Running: p.appearsRunning(i), Failed: res.failed}
	switch {
	case !p.world.specs[i].isVIP:
		if res.present {
			st.Since = p.machine.clockAt(res.startedAt)
			st.Freeze = res.freeze
		}
	case st.Running && p.machine.ineligibleReason(i) != "":
		st.Failed = true
		st.Detail = p.machine.ineligibleReason(i)
	}
	return st
}

// reconcile runs the reconciler until it returns a plan.
func (p *agentProcess) reconcile(in reconcile.Input, leased groupSet) reconcile.Result {
	for {
		for i := range p.runners {
			p.observe(i, leased)
		}
		result := p.reconciler.Reconcile(in, p.machine.clock())
		if !result.Repeat {
			p.saveTenures(&result)
			return result
		}
		p.replaceRunners(&result)
	}
}

// observe updates the input of a resource for the next pass of the reconciler.
func (p *agentProcess) observe(i int, leased groupSet) {
	spec := &p.world.specs[i]
	r := &p.runners[i]
	now := p.machine.clock()
	if view, ok := p.reconciler.View(r.instance, p.state, p.stale); ok {
		if r.ineligible && r.fsm.IsSettled() && p.machine.ineligibleReason(i) == "" {
			r.ineligible = false
			view.CauseResolved = true
		}
		p.applyEffects(i, r.fsm.Step(view, now, leased.has(spec.groupIndex)))
	}
	r.instance.Observed = r.fsm.Observe(now)
	lr := &r.instance.Observed.Resource
	if spec.isVIP {
		lr.Ineligible = p.machine.ineligibleReason(i)
	}
	p.machine.addStartCheck(i, lr)
	p.world.backdateFailures(p.machine, lr)
}

// saveTenures saves the new tenures for the next agent.
func (p *agentProcess) saveTenures(result *reconcile.Result) {
	for group := range result.NewTenures { // The iteration order does not matter.
		p.machine.tenures[group] = result.Local.Tenures[group]
	}
}
