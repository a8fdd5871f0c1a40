package sim

import (
	"errors"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/reconcile"
	"hacluster/resources"
)

// runner runs a resource for an agent: resource.Machine decides, as in package internal/agent/runner. This file carries its
// events and effects, and act.go models the driver.
type runner struct {
	*reconcile.Machine
	calls   []*call          // of the driver, in progress
	busy    bool             // the loop of the runner waits for an answer of the operating system
	kicked  bool             // it is to ask again
	seen    resources.Status // its last answer
	probing bool             // a probe is due
	unfit   bool             // the address failed for the cause in machine.unfit

	drain *draining            // of an address; nil: none in progress
	last  *cluster.DrainReport // of the one that ended last
}

// call is a call of the driver.
type call struct {
	reconcile.Call
	i         int // of the resource
	cancelled bool
	done      bool
	up        time.Duration // when a start has its effect, cancelled or not
}

const lookEvery = 5 * time.Second // between two questions without an event

// openRunners makes the runners of a new process. They find what runs.
func (p *proc) openRunners() {
	for i := range p.w.keys {
		c := reconcile.MachineConfig{ResourcePolicy: p.w.keys[i].policy}
		if p.w.probed(i) {
			c.Probes, c.HungTimeout = p.w.probes(), hungTimeout
		}
		p.runners[i].Machine = reconcile.NewMachine(c)
	}
	p.look()
}

// look asks about all resources, now and at intervals.
func (p *proc) look() {
	for i := range p.runners {
		p.ask(i)
	}
	p.w.timer(p.m.span(lookEvery), &p.actor, p.look)
}

// drive gives an event to the machine of a resource and carries out what it asks for.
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
	if out.Reconcile || out.Failure != "" { // a Runner wakes the act loop whenever the state of its resource changes
		p.kickAct()
	}
	if out.Query != 0 {
		p.question(i, out.Query, nil)
	}
}

// cancel ends a call before its time. What a start has begun goes on.
func (p *proc) cancel(c *call) {
	if c.cancelled || c.done {
		return
	}
	c.cancelled = true
	p.w.after(max(0, c.up-p.w.now)+p.w.upTo(time.Millisecond), &p.actor, func() { p.end(c, errors.New("cancelled")) })
}

// end is the end of a call.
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

// ask has the operating system asked soon, after an event of it.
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

// question asks the operating system. It looks now; a busy one answers late, or not at all.
func (p *proc) question(i int, number uint64, then func()) {
	a := reconcile.StatusReceived{Query: number, Status: p.status(i)}
	answer := func() {
		s := &p.runners[i]
		p.drive(i, a)
		if a.Err == nil && a.Status != s.seen {
			s.seen = a.Status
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

// status is what the operating system reports of a resource.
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

// local collects what runs here. At the returned instant time alone may change it.
func (p *proc) local(st *cluster.State, mask uint64) (out map[string]map[string]reconcile.Resource,
	wake time.Time) {
	out = p.scratch.local
	now := p.m.clock()
	for i := range p.w.keys {
		k, s := &p.w.keys[i], &p.runners[i]
		gs := st.Groups[k.group]
		told := reconcile.ClusterView{NewRound: p.rounds[k.group] != gs.Round, NotOwner: gs.Owner != p.m.name,
			Proven: gs.Proven[k.resource], TestFailure: gs.InjectedFailureOn(k.resource, p.m.name),
			FailedOver: gs.Owner == p.m.name && gs.Why.IsUnplanned()}
		if s.unfit && s.IsSettled() && p.m.unfit(i) == "" {
			s.unfit, told.CauseResolved = false, true
		}
		p.carry(i, s.Step(told, now, mask&(1<<k.g) != 0))
		lr := s.Snapshot(now)
		if end := s.NextHealthChange(); end.After(now) && (wake.IsZero() || end.Before(wake)) {
			wake = end
		}
		of := out[k.group]
		if of == nil {
			of = make(map[string]reconcile.Resource, 3)
			out[k.group] = of
		}
		if k.address {
			if lr.Ineligible = p.m.unfit(i); s.unfit && lr.State == cluster.StateFailed && lr.Action == "" {
				lr.Cause = cluster.CauseIneligible
			}
		}
		p.w.older(p.m, &lr)
		of[k.resource] = lr
	}
	for _, g := range st.Policy.Groups {
		p.rounds[g.Name] = st.Groups[g.Name].Round
	}
	return out, wake
}
