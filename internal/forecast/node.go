package forecast

import (
	"slices"
	"strconv"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/lease"
	"hacluster/internal/reconcile"
	"hacluster/internal/scheduler"
)

// key names a resource.
type key struct{ group, resource string }

// node is one machine with its agent.
type node struct {
	w       *world
	name    string
	up      bool
	cut     bool // its only cable is out
	boots   int
	state   cluster.State   // as it knows it
	heard   map[string]beat // by node
	things  []*thing
	of      map[key]*thing
	lease   *lease.Machine
	lead    *scheduler.Leader
	enforce cluster.Enforcement // as it reported lately
	agent
}

// agent is what a process of the agent knows.
type agent struct {
	report     cluster.Report
	rev        int // of the report: raised when another node could learn something from it
	reconciler *reconcile.Reconciler
	inherited  time.Time // until then what runs may stay without a lease
	needs      lease.Needs
	due        bool // a round
	wakes      int  // of the newest round
	tick       time.Time
	leased     bool // in the newest round
	waits      bool // a group was taken over, and its former owner may still act
	guarded    bool // the end of the lease is watched
	steps      []cluster.Step
}

// beat is a heartbeat, as another node keeps it.
type beat struct {
	scheduler.Heartbeat
	rev int
}

func newNode(w *world, name string) *node {
	n := &node{w: w, name: name, up: true, of: map[key]*thing{}, enforce: cluster.Enforcement{HasFilter: true}}
	view, known := w.Nodes[name]
	if w.Nodes != nil {
		n.up = known && view.Silent >= 0 && view.Silent <= max(w.Timing.Suspect, time.Second)
		if view.Silent >= 0 && known {
			n.enforce = view.Report.Enforcement
		}
	}
	for _, g := range w.Groups {
		for _, r := range g.Resources {
			t := newThing(n, g.Name, r, view.Report.Groups[g.Name])
			n.things = append(n.things, t)
			n.of[key{g.Name, r.Name}] = t
		}
	}
	return n
}

// run begins a process of the agent, which has run since then.
func (n *node) run(since time.Time) {
	w := n.w
	n.boots++
	n.agent = agent{reconciler: reconcile.NewReconciler(n.name)}
	t := w.Timing
	if !n.enforce.HasFilter && n.enforce.Bound > t.Lease {
		t.Lease, t.Patient = n.enforce.Bound, max(t.Patient, n.enforce.Bound)
	}
	if since.Before(w.clock()) {
		n.inherited = w.clock().Add(t.Longest)
	}
	n.heard = map[string]beat{}
	n.lease, n.lead = lease.NewMachine(n.name, strconv.Itoa(n.boots), t, 0, since), scheduler.NewLeader(n.name)
	for _, t := range n.things {
		t.open()
	}
	n.know(w.truth)
}

// linked reports whether the node reaches the others.
func (n *node) linked() bool { return n != nil && n.up && !n.cut }

// after has something happen there later, unless it has lost its power by then.
func (n *node) after(d time.Duration, do func()) {
	boots := n.boots
	n.w.after(d, func() {
		if n.up && n.boots == boots {
			do()
		}
	})
}

// die is a power cut.
func (n *node) die() {
	n.up = false
	for _, t := range n.things {
		t.off()
		t.calls = nil
	}
	n.w.disturbed()
}

// back gives it power and its cable again.
func (n *node) back() {
	n.cut = false
	if !n.up {
		n.up = true
		n.run(n.w.clock())
	}
	n.know(n.w.truth)
	n.plugged()
	n.w.touched = true
	n.w.disturbed()
}

// plugged tells the agent that its cable was put in or pulled out.
func (n *node) plugged() {
	for _, t := range n.things {
		if t.c.Policy.Address {
			t.changed()
		}
	}
}

// know brings the node a newer state.
func (n *node) know(st cluster.State) {
	n.state, n.waits = st, false
	for _, gs := range st.Groups { // order-free: is there one
		n.waits = n.waits || gs.TakeoverIndex > 0
	}
	n.step(lease.Applied{State: st.Lease(n.name, true)})
	n.kick()
}

// step gives an event to the lease, and sends what it wants sent.
func (n *node) step(e lease.Event) *lease.Answer {
	w := n.w
	out := n.lease.Step(e, w.clock())
	if out.Heartbeat != nil {
		n.beat(*out.Heartbeat)
	}
	if out.LeaseChanged {
		n.renewed()
	}
	if out.ExpiredChanged {
		w.decide()
	}
	if !out.Wake.Equal(n.tick) {
		n.tick = out.Wake
		n.after(out.Wake.Sub(w.clock()), func() {
			if n.tick.Equal(out.Wake) {
				n.tick = time.Time{}
				n.step(lease.Tick{})
			}
		})
	}
	return out.Answer
}

// beat sends a heartbeat to the voters and to the leader.
func (n *node) beat(h lease.Heartbeat) {
	w := n.w
	b := beat{scheduler.Heartbeat{Process: h.Process, Report: n.report, Expired: n.lease.Expired()}, n.rev}
	n.hear(n.name, b)
	for _, name := range w.names {
		m := w.nodes[name]
		if m == n || !m.linked() || !n.linked() || m != w.leader && !slices.Contains(w.truth.Voters.Names, name) {
			continue
		}
		m.after(hop, func() {
			m.hear(n.name, b)
			if a := m.step(lease.Received{From: n.name, Heartbeat: h}); a != nil && m.linked() && n.linked() {
				n.after(hop, func() { n.step(lease.Answered{From: m.name, Answer: *a}) })
			}
		})
	}
}

func (n *node) hear(from string, b beat) {
	old, known := n.heard[from]
	b.At = n.w.clock()
	n.heard[from] = b
	if n == n.w.leader && (!known || old.rev != b.rev || old.Process != b.Process ||
		!slices.Equal(old.Expired, b.Expired)) {
		n.w.decide()
	}
}

// known is what the node would decide by.
func (n *node) known() scheduler.Observations {
	k := scheduler.Observations{Wall: n.w.wall(), Nodes: make(map[string]scheduler.Heartbeat, len(n.heard)),
		Cleared: map[string]time.Time{}, GraceUntil: n.lease.GraceUntil()}
	for name, b := range n.heard { // order-free: fills another map
		k.Nodes[name] = b.Heartbeat
	}
	for group, gs := range n.state.Groups { // order-free: fills another map
		if since, ok := n.lease.Cleared(gs.TakeoverIndex); ok && gs.TakeoverIndex > 0 {
			k.Cleared[group] = since
		}
	}
	return k
}

// renewed is called when the lease was extended, or when it is known that a former owner has none.
func (n *node) renewed() {
	if n.waits {
		n.w.decide()
	}
	if !n.leased || n.waits {
		n.kick()
	}
	if !n.guarded {
		n.guarded = true
		n.guard()
	}
}

// guard begins a round when the lease has ended.
func (n *node) guard() {
	n.after(n.lease.Until().Sub(n.w.clock()), func() {
		if n.lease.Until().After(n.w.clock()) {
			n.guard()
			return
		}
		n.guarded = false
		n.kick()
	})
}

// kick begins a round soon.
func (n *node) kick() {
	if !n.due {
		n.due = true
		n.after(hop, func() {
			n.due = false
			n.turn()
		})
	}
}

// holds reports whether the node holds a lease for a group.
func (n *node) holds(group string) bool {
	gs := n.state.Groups[group]
	return gs.Owner == n.name && gs.Phase == cluster.PhaseOwned && n.lease.Until().After(n.w.clock())
}

// turn is one round: it gathers, decides and acts.
func (n *node) turn() {
	now, st, until := n.w.clock(), n.state, n.lease.Until()
	if n.leased = until.After(now); n.leased {
		n.inherited, until = time.Time{}, now.Add(time.Hour) // guard watches its end
	}
	in := reconcile.Input{State: st, Leased: map[string]time.Time{}, Cleared: map[string]time.Time{},
		InheritedLease: n.inherited, Wall: n.w.wall()}
	for group, gs := range st.Groups { // order-free: fills other maps
		since, cleared := n.lease.Cleared(gs.TakeoverIndex)
		if gs.Owner != n.name || !cleared || until.IsZero() {
			continue
		}
		if in.Leased[group] = until; gs.TakeoverIndex > 0 {
			in.Cleared[group] = since
		}
	}
	for _, t := range n.things {
		t.observe()
	}
	// The configuration never changes during a forecast, so the pass never has to be repeated.
	result := n.reconciler.Reconcile(in, now)
	for _, t := range n.things {
		if result.NewTenures[t.group] {
			t.carry(t.Step(reconcile.TenureStarted{}, now, n.holds(t.group)))
		}
	}
	for _, a := range result.Plan.Actions {
		n.of[key{a.Group, a.Resource}].perform(a)
	}
	n.tell(result.Plan)
	wake := result.Plan.Wake
	n.wakes++
	if wakes := n.wakes; !wake.IsZero() {
		n.after(max(hop, wake.Sub(now)), func() {
			if n.wakes == wakes {
				n.turn()
			}
		})
	}
}

// tell reports a round to the others, and says what the lease is for.
func (n *node) tell(plan reconcile.Plan) {
	r := plan.Report
	r.Enforcement, r.ConfigVersion, r.BootID = n.enforce, n.state.ConfigVersion, strconv.Itoa(n.boots)
	n.steps = slices.DeleteFunc(n.steps, func(s cluster.Step) bool { return n.state.HasRecorded(n.name, s) })
	r.Steps = slices.Clone(n.steps)
	needs := lease.Needs{GroupUnavailable: plan.OwnsUnavailable}
	for _, t := range n.things {
		needs.Exclusive = needs.Exclusive || t.c.Policy.Exclusive && !t.c.Policy.Address && t.on
	}
	news := !r.Equal(n.report)
	if n.report = r; news {
		n.rev++
		n.step(lease.HeartbeatRequested{})
	}
	if needs != n.needs {
		n.needs = needs
		n.step(lease.NeedsChanged{Needs: needs})
	}
}
