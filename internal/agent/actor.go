// This file executes the decisions about the groups, within this node's lease. Package placement makes the
// decisions.

package agent

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/agent/runner"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/lease"
	"hacluster/internal/reconcile"
)

// idle is how long the act loop sleeps without an event; a safety net, never the mechanism.
const idle = 2 * time.Second

// The agent has real-time priority, so a busy act loop takes its processor away from the services. It also delays the
// agent's own heartbeats. Therefore the loop rests between rounds, and handles all events of that time in one round.
//
// With few resources it rests only after a round that took longer than restAfter, as long as the round took and at most
// restMost. With many resources it rests after every round, manyTimes as long and at most manyMost: each start wakes the
// loop, and each round causes status queries and a report that cost more than the round itself.
//
// The expiry of a lease does not wait for a rest, because the nftables filter and the supervisor enforce it.
const (
	restAfter = 10 * time.Millisecond
	restMost  = 50 * time.Millisecond
	many      = 20
	manyTimes = 8
	manyMost  = 300 * time.Millisecond
)

// Config of an Actor. All fields are required.
type Config struct {
	Node  string // this one
	Boot  string // id of this boot of the machine
	Clock clock.Clock
	Log   *slog.Logger
	State func() cluster.State
	Bell  *Bell

	Leases     *heartbeat.Keeper
	Times      *heartbeat.Times
	Runners    *runner.Set
	Addresses  *Addresses
	Deadline   *Deadline
	Escalation *Escalation

	// called when this node follows another configuration; nil: it cannot read that one, and has none from before
	Configured func(cluster.State, *config.Cluster)
	Report     func(*cluster.Report) // adds what other parts know of this node to its report
	Fail       func(error)           // ends the node
}

// Actor executes this node's part of the decisions about the groups.
type Actor struct {
	Config
	Memory *Memory // set before Loop
	Phases runner.Phases

	last     atomic.Pointer[lastRound]
	released map[string]uint64 // epochs that this process has released; only the loop uses it
	read     bool              // this process has read a configuration; only the loop uses it
	unread   uint64            // before that: the newest version that it could not read; only the loop uses it
	leaving  atomic.Bool
	hurried  atomic.Bool  // it leaves, and no longer waits for standbys
	progress atomic.Int64 // boot time of the newest round, ns since the clock's base
}

// New makes an actor. It does nothing before Loop.
func New(c Config) *Actor {
	c.Addresses.runners = c.Runners
	return &Actor{Config: c, Phases: runner.Phases{Node: c.Node, Clock: c.Clock}, released: map[string]uint64{}}
}

// Progress is how long ago the loop finished a round.
func (a *Actor) Progress() time.Duration { return a.Clock().Sub(time.Unix(0, a.progress.Load())) }

// Whole is when the newest whole round began: see prolong. It is for tests, and there must have been such a round.
func (a *Actor) Whole() time.Time { return a.last.Load().at }

// Leave makes this node release its groups. For patience it waits for standbys that are ready. The returned function
// ends that.
func (a *Actor) Leave(patience time.Duration) (end func() bool) {
	a.leaving.Store(true)
	a.Bell.Ring()
	return time.AfterFunc(patience, func() {
		a.hurried.Store(true)
		a.Bell.Ring()
	}).Stop
}

// Loop gathers, decides, acts and waits. It is level-triggered: an event only wakes it.
func (a *Actor) Loop(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	var due time.Time      // of the next round, if nothing wakes the loop
	var rest time.Duration // in progress
	for {
		wake := a.Bell.Rings
		if rest > 0 {
			wake = nil
		}
		select {
		case <-ctx.Done():
			return
		case <-wake:
		case <-a.Bell.renewed:
			if a.prolong() {
				continue
			}
		case now := <-timer.C:
			if rest > 0 {
				rest = 0
				timer.Reset(max(0, due.Sub(now)))
				continue
			}
		}
		began := time.Now()
		next := a.Turn()
		wait := idle
		if !next.IsZero() {
			wait = max(0, min(idle, next.Sub(a.Clock())))
		}
		now := time.Now()
		due, rest = now.Add(wait), restFor(now.Sub(began), len(a.Runners.All()))
		if rest > 0 {
			wait = rest
		}
		timer.Reset(wait)
	}
}

// restFor is how long the loop rests after a round over so many resources.
func restFor(took time.Duration, resources int) time.Duration {
	switch {
	case resources >= many:
		return min(manyTimes*took, manyMost)
	case took > restAfter:
		return min(took, restMost)
	}
	return 0
}

// Turn runs one round and returns when the next one is due.
func (a *Actor) Turn() time.Time {
	a.resumed() // before a lease is used
	//safeguard:abandoned-acts
	if left := a.Leases.Remaining(); left > 0 && a.Leases.Abandoned() {
		return a.Clock().Add(left) // until then killed resources are not started again, and addresses stay
	}
	began, st := a.Clock(), a.State()
	up, _ := a.Leases.CaughtUp() // before the lease is read: a change in between takes another round
	starting := a.Memory.now != nil
	st, behind := a.Memory.settled(st, up)
	if err := st.Check(); err != nil {
		a.giveUp(err)
		return time.Time{}
	}
	if a.Addresses.changed.Swap(false) {
		a.Addresses.ask()
	}
	a.follow(st, behind, starting)
	a.Addresses.readyDrains(st)
	a.Deadline.supervisor.Alive()
	resources, wake := a.Runners.Local(st)
	leased, cleared := a.Leases.Leased(st)
	local := reconcile.Local{Node: a.Node, Leaving: a.leaving.Load(), Leased: leased, Cleared: cleared,
		Tenures: a.Runners.Begin(st, leased), Resources: resources, Released: a.released, Behind: behind}
	local.Inherited, local.Gated = a.Leases.Inherited(), a.Addresses.Gate.Ends(a.Leases.Remaining() > 0)
	plan := reconcile.Node(st.Policy, st, local, a.Clock())
	a.promise(plan)
	a.Runners.KillUnleased(local.Leased, local.Inherited)
	holding := a.armDeadline(st, local, plan) // before anything starts
	for _, do := range plan.Actions {
		//safeguard:thaw-without-supervisor
		if do.Kind == reconcile.ActThaw && !a.Deadline.supervisor.Armed() {
			continue // a later round repeats the action
		}
		a.Runners.Perform(do)
	}
	rearm, fronts := a.Addresses.keep(st, local, a.released)
	wake = clock.Earliest(wake, rearm)
	a.complete(&plan.Report, st, up)
	a.Leases.Say(plan.Report)
	a.progress.Store(a.Clock().UnixNano())
	a.whole(began, up, st, local, fronts, holding)
	return clock.Earliest(plan.Wake, wake)
}

// follow has the parts of this node take up the configuration of a state. behind: the state is older than this
// process. starting: it was so until this round.
func (a *Actor) follow(st cluster.State, behind, starting bool) {
	c, news := a.Runners.Follow(st, behind)
	if !news && !a.read && a.unread != st.ConfigVersion {
		a.unread = st.ConfigVersion
		a.Configured(st, nil)
	}
	if news {
		a.read = true
		a.Configured(st, &c)
		a.Times.Follow(c.Timing, a.Leases)
		a.Addresses.Gate.Follow(c.KernelLease != config.KernelAddress, a.Times.Own().Layer == lease.Gate, a.Leases.Longest())
	}
	version, _ := a.Runners.Following()
	current := !behind && version == st.ConfigVersion
	if current && (news || starting) {
		a.Addresses.sweep()
	}
	if former := a.Runners.Former(); current && (news || starting || !maps.Equal(former, a.Runners.Kept)) {
		a.Runners.Kept = former
		a.Memory.keep(followed{st, former})
	}
	if specs, news := a.Runners.Exclusive(); news { // before anything starts with new settings
		a.Deadline.cover(specs)
	}
}

// promise notes the epochs that a plan releases. It takes back those of which a former resource has not stopped yet.
func (a *Actor) promise(plan reconcile.Plan) {
	for _, group := range slices.Sorted(maps.Keys(plan.Released)) {
		//safeguard:promise-while-retiring
		if a.Runners.Left(group) {
			r := plan.Report.Groups[group]
			r.Released, r.Holding = a.released[group], true
			plan.Report.Groups[group] = r
			continue
		}
		a.released[group] = plan.Released[group]
		a.Log.Info("released", "group", group, "epoch", plan.Released[group])
	}
}

// complete adds to the report of a round what the pure plan does not know. up: the node has caught up with the log.
func (a *Actor) complete(r *cluster.Report, st cluster.State, up bool) {
	for _, p := range st.Policy.Groups {
		// With former settings it might take an address that is another group's by now (S1).
		if g, ok := r.Groups[p.Name]; ok && !a.Runners.Knows(p.Name) && len(p.Resources) > 0 {
			g.Unfit = p.Resources[0].Name + ": its agent cannot read the configuration"
			r.Groups[p.Name] = g
		}
	}
	r.Config, r.Retiring = a.Runners.Following()
	r.Warnings = a.Runners.Warnings()
	if r.Unsure = a.Deadline.unsure(); r.Unsure != "" {
		r.Warnings = append(r.Warnings, r.Unsure+": an exclusive service may outlive its lease here")
	}
	r.Gate, r.NoGate = a.Addresses.Gate.Carries()
	a.Times.Enforce(&r.Enforcement)
	r.Patient = a.leaving.Load() && !a.hurried.Load()
	r.Boot, r.Booted = a.Boot, clock.SinceBoot(a.Clock()) < st.Policy.GroupWaitDelay
	a.Addresses.report(*r)
	a.Escalation.heard(a.Deadline.supervisor.Actions(), a.Addresses.gaveUp)
	r.Steps = a.Escalation.pending(st, a.Node)
	if up {
		a.Phases.Begin()
	}
	a.Phases.Report(*r, st, a.Runners.All())
	a.Report(r)
	runner.Starts(*r, st, a.Runners.All())
}

// blind reports that there is a configuration, and that this process could read none. It can neither serve a group nor
// release it.
func (a *Actor) blind(st cluster.State) bool { return !a.read && st.ConfigVersion > 0 }

// armDeadline sends the supervisor the deadline of what is held here or about to be started, and returns the groups.
func (a *Actor) armDeadline(st cluster.State, local reconcile.Local, plan reconcile.Plan) (holding map[string]bool) {
	holding = map[string]bool{}
	for group, r := range plan.Report.Groups {
		holding[group] = r.Holding
	}
	for _, group := range a.Runners.Holding(plan.Actions) {
		holding[group] = true
	}
	h, blind := a.Deadline.holding(holding, local.Leased), a.blind(st)
	h.Inherited = local.Inherited
	a.Leases.Need(lease.Needs{Exclusive: h.Exclusive, Vain: plan.Vain}, blind && cluster.Owns(st, a.Node))
	//safeguard:blind-agent-disarms
	if !h.Held && st.ConfigVersion == 0 && local.Behind || blind {
		return nil // without a configuration it is unknown what the previous process ran
	}
	a.Deadline.send(h, a.Clock())
	return holding
}

// resumed comes first in every round. After a suspend of this machine the lease has expired, whatever else is known,
// and the kernel's own timeouts will end too late by the time of the suspend. True: it was suspended.
func (a *Actor) resumed() bool {
	if a.Deadline.Suspend.Detect() == 0 {
		return false
	}
	//safeguard:gate-held-through-suspend 2 lines
	a.Addresses.Drop()
	a.Leases.Remaining() // it drops the lease
	a.Addresses.ask()
	return true
}

// giveUp ends an agent whose state broke an invariant: it releases everything and stops.
func (a *Actor) giveUp(err error) {
	a.Log.Error("an invariant of the replicated state is broken; giving up all addresses and stopping", "err", err)
	a.Addresses.Drop()
	a.Fail(err)
}
