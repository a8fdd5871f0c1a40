package forecast

import (
	"errors"
	"slices"
	"time"

	"hacluster/health"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/reconcile"
	"hacluster/resources"
)

// thing is a resource on one node: what the operating system runs, and the machine by which the agent judges it.
type thing struct {
	*reconcile.Machine
	instance *reconcile.Instance
	n        *node
	c        reconcile.MachineConfig
	group    string
	calls    []*call
	past     []time.Time // restarts that this node had reported before
	lost     bool        // it is an address, and failed because of the cable
	real
}

// real is how it really is.
type real struct {
	on     bool
	since  time.Time
	warm   time.Duration // from then on it serves
	held   time.Time     // an address: when it was last here
	ended  string        // why it runs no more; empty: it was not started, or was stopped
	broken bool          // no start helps
	hangs  bool
	sick   bool         // it answers, but not as wanted
	byHand bool         // an administrator stopped it there
	unfit  string       // an address: why it cannot be here, cable aside
	fails  map[int]int  // by probe: how often it still fails
	asks   map[int]bool // by probe: it is about to ask

	freeze resources.FreezeState
}

// call is a call of its driver.
type call struct {
	reconcile.Call
	over bool
}

func newThing(n *node, group string, r config.Resource, report cluster.GroupReport) *thing {
	c := reconcile.MachineConfig{Policy: r.ResourcePolicy, Probes: r.Probes, HungTimeout: r.HungTimeout}
	t := &thing{n: n, group: group, c: c, Machine: reconcile.NewMachine(c),
		real: real{fails: map[int]int{}, asks: map[int]bool{}, since: boot.Add(-time.Hour)}}
	rr := report.Resources[r.Name]
	switch rr.State {
	case cluster.StateOnline, cluster.StateOnlinePending, cluster.StateUnknown, cluster.StateFrozen:
		t.on = n.up && (rr.State != cluster.StateUnknown || report.Holding) // what is down has reported it before
		t.hangs, t.sick = rr.Health == cluster.HealthHung, rr.Health == cluster.HealthUnhealthy
	case cluster.StateFailed:
		t.ended, t.broken = "as now", true
	}
	t.byHand = report.StoppedManually == r.Name
	if res, why := report.SplitIneligible(); res == r.Name && report.HasLocalObstacle() {
		t.unfit = why
	}
	for range rr.Restarts {
		t.past = append(t.past, boot.Add(-time.Minute))
	}
	return t
}

// open begins to judge it: a new process of the agent finds what runs.
func (t *thing) open() {
	t.Machine, t.calls = reconcile.NewMachine(t.c), nil
	t.instance = t.n.reconciler.Restore(reconcile.Definition{
		Key:    reconcile.Key{Group: t.group, Resource: t.c.Policy.Name},
		Policy: t.c.Policy,
	})
	clear(t.asks)
	t.look()
}

// off is the end of it with its machine.
func (t *thing) off() {
	t.on, t.ended, t.hangs, t.warm = false, "", false, 0
	t.freeze = resources.FreezeState{}
	t.n.w.touched = true
}

// away is why an address cannot be there.
func (t *thing) away() string {
	if t.c.Policy.Address && t.n.cut {
		return "its interface has no carrier"
	}
	return t.unfit
}

// serves reports whether clients get what they want from it.
func (t *thing) serves() bool {
	return t.on && !t.freeze.Active() && t.n.linked() && t.n.w.now >= t.warm && !t.hangs && !t.sick && t.away() == ""
}

// look asks the operating system.
func (t *thing) look() {
	number := t.NextQuery()
	t.n.after(hop, func() { t.drive(reconcile.StatusReceived{Query: number, Status: t.status()}) })
}

func (t *thing) status() resources.Status {
	st := resources.Status{Running: t.on, Failed: t.ended != "", Detail: t.ended, ManualStop: t.byHand && !t.on}
	if t.on && !t.c.Policy.Address {
		st.Since, st.Freeze = t.since, t.freeze
	}
	if why := t.away(); t.on && why != "" {
		st.Failed, st.Detail = true, why
	}
	return st
}

// changed is an event of the operating system.
func (t *thing) changed() {
	t.n.after(t.n.w.steps.Event, func() {
		t.drive(reconcile.StatusChanged{})
		t.look()
	})
}

// drive gives an event to the machine, and carries out what it wants.
func (t *thing) drive(e reconcile.Event) {
	t.carry(t.Step(e, t.n.w.clock(), t.n.holds(t.group)))
	t.watch(hop)
	t.n.kick()
}

func (t *thing) carry(out reconcile.Effects) {
	now := t.n.w.clock()
	if out.Cancel {
		for _, c := range t.calls {
			t.n.after(hop, func() { t.end(c, errors.New("cancelled")) })
		}
	}
	if out.Failure != "" {
		t.lost = t.away() != ""
	}
	if out.Call.Number != 0 {
		t.call(&call{Call: out.Call})
	}
	if out.Query != 0 {
		t.n.after(hop, func() { t.drive(reconcile.StatusReceived{Query: out.Query, Status: t.status()}) })
	}
	if !out.Wake.IsZero() {
		t.n.after(out.Wake.Sub(now), func() { t.drive(reconcile.Tick{}) })
	}
	for _, s := range out.Steps {
		s.Group, s.Resource, s.At = t.group, t.c.Policy.Name, t.n.w.wall()
		t.n.steps = append(t.n.steps, s)
	}
}

// call is what a driver does. It takes as long as is typical.
func (t *thing) call(c *call) {
	w := t.n.w
	t.calls = append(t.calls, c)
	takes := w.steps.Release
	switch {
	case c.Kind == reconcile.ActStart && t.c.Policy.Address:
		takes = w.steps.Announce
	case c.Kind == reconcile.ActStart && len(t.c.Probes) == 0:
		takes = max(hop, w.starts(t.group))
	case c.Kind == reconcile.ActStart:
		takes = hop // it runs; its probes say when it serves
	}
	t.n.after(takes, func() {
		if c.over {
			return
		}
		if c.Kind != reconcile.ActStart {
			switch c.Kind {
			case reconcile.ActFreeze:
				t.freeze = resources.FreezeState{Since: c.LeaseEnd, Confirmed: true}
			case reconcile.ActThaw:
				t.freeze = resources.FreezeState{}
			default:
				t.off()
			}
			w.touched = true
			t.end(c, nil)
			return
		}
		if why := t.away(); why != "" || t.broken {
			t.ended = "it does not start"
			if why != "" {
				t.ended = why
			}
			t.end(c, errors.New(t.ended))
			return
		}
		t.on, t.since, t.ended, t.byHand, t.warm = true, w.clock(), "", false, 0
		if len(t.c.Probes) > 0 {
			t.warm = w.now + w.starts(t.group)
		}
		w.after(t.warm-w.now, func() { w.touched = true })
		t.end(c, nil)
	})
}

func (t *thing) end(c *call, err error) {
	if !c.over {
		c.over = true
		t.calls = slices.DeleteFunc(t.calls, func(o *call) bool { return o == c })
		t.drive(reconcile.CallReturned{Call: c.Number, Err: err})
	}
}

// perform is what the agent decided to do about it.
func (t *thing) perform(a reconcile.Action) {
	out := t.Step(reconcile.ActionRequested{Action: a}, t.n.w.clock(), t.n.holds(t.group))
	if out.Accepted && !t.c.Policy.Address && a.Kind != reconcile.ActStop {
		t.n.w.tell(map[reconcile.ActionKind]string{reconcile.ActStart: t.n.name + " starts " + t.c.Policy.Name,
			reconcile.ActFreeze: t.n.name + " freezes " + t.c.Policy.Name, reconcile.ActThaw: t.n.name + " thaws " + t.c.Policy.Name,
			reconcile.ActKill: t.n.name + " kills " + t.c.Policy.Name}[a.Kind], a.Reason)
	}
	if g := t.n.w.group(t.group); out.Accepted && !t.c.Policy.Address && a.Kind == reconcile.ActStart && g != nil && g.down > 0 {
		g.starts = true
	}
	t.carry(out)
}

// observe updates the resource's input for the next pass of the reconciler.
func (t *thing) observe() {
	n, now := t.n, t.n.w.clock()
	if n.state.Groups[t.group].Round != n.w.State.Groups[t.group].Round {
		t.past = nil // A new retry round resets the restart count.
	}
	if view, ok := n.reconciler.View(t.instance, &n.state, false); ok {
		if t.lost && t.IsSettled() && t.away() == "" {
			t.lost = false
			view.CauseResolved = true
		}
		t.carry(t.Step(view, now, n.holds(t.group)))
	}
	t.instance.Observed = t.Observe(now)
	lr := &t.instance.Observed.Resource
	lr.Restarts = slices.Concat(t.past, lr.Restarts)
	lr.SinceWall = n.w.Wall.Add(lr.Since.Sub(boot))
	if t.c.Policy.Address {
		if t.on {
			t.held = now
		}
		lr.Ineligible, lr.LastHeld = t.away(), t.held
		if t.lost && lr.State == cluster.StateFailed && lr.Action == "" {
			lr.Cause = cluster.CauseIneligible
		}
	}
}

// starting is the time between two checks of a service that starts.
const starting = 250 * time.Millisecond

// watch has its probes ask, if it runs. One that would go on saying the same is not asked. Without a time they ask in
// their turn: on average after half of the interval.
func (t *thing) watch(after ...time.Duration) {
	for i, p := range t.c.Probes {
		wait := p.Interval / 2
		if len(after) > 0 {
			wait = after[0]
		}
		if t.IsRunning() && !t.asks[i] && (t.fails[i] > 0 || t.verdict() != health.Healthy || t.answer(i) != health.Pass) {
			t.asks[i] = true
			t.n.after(wait, func() { t.ask(i) })
		}
	}
}

func (t *thing) verdict() health.Status {
	v, _ := t.Health(t.n.w.clock())
	return v
}

// ask is one check of a probe.
func (t *thing) ask(i int) {
	p, out, took := t.c.Probes[i], t.answer(i), time.Duration(0)
	if t.fails[i] > 0 {
		t.fails[i]--
	}
	if out == health.Timeout {
		took = p.Timeout
	}
	t.n.after(took, func() {
		t.asks[i] = false
		if !t.IsRunning() {
			return
		}
		now := t.n.w.clock()
		r := health.Result{Probe: p.Name, Outcome: out, At: now, Latency: took}
		if out != health.Pass {
			r.Detail = map[health.Outcome]string{health.Timeout: "no answer", health.Fail: "no connection"}[out]
		}
		t.carry(t.Step(reconcile.ProbeCompleted{Result: r}, now, t.n.holds(t.group)))
		t.n.kick()
		if t.IsStarting(now) {
			t.watch(starting)
		} else {
			t.watch(max(0, p.Interval-took))
		}
	})
}

// answer is what a probe finds.
func (t *thing) answer(i int) health.Outcome {
	switch p := t.c.Probes[i]; {
	case t.fails[i] > 0:
		return health.Fail
	case p.Source() == health.FromSystem, p.Source() == health.FromOtherHost:
	case t.hangs && p.DetectsHang():
		return health.Timeout
	case t.sick:
		return health.Wrong
	case t.n.w.now < t.warm:
		return health.Fail
	}
	return health.Pass
}
