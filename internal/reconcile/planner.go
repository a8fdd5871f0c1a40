// Package reconcile decides what a node does next about the groups: what it starts, stops and kills, what it reports,
// and when it gives up an epoch. It is pure (package placement).
package reconcile

import (
	"fmt"
	"slices"
	"time"

	"hacluster/internal/cluster"
)

// PlanGroups is every node's half: the actions to start now, the report, the epochs to release, and when to call it
// again. now is this node's boot-time clock. It is level-triggered: an action whose goal is reached is not requested
// again.
func PlanGroups(p cluster.Policy, s cluster.State, l Local, now time.Time) Plan {
	plan := Plan{Released: map[string]uint64{}, Report: cluster.Report{Node: l.Node, ID: s.Nodes[l.Node].ID,
		Leaving: l.Leaving, Groups: make(map[string]cluster.GroupReport, len(p.Groups))}}
	for _, g := range p.Groups {
		gs, ok := s.Groups[g.Name]
		if !ok {
			continue
		}
		r := newReconciler(g, gs, s.Nodes[l.Node], l, now)
		if len(s.Maintenance) > 0 {
			r.maintained = func(name string) bool { return s.Maintenance.Covering(g.Name, name, l.Node) != nil }
		}
		for _, res := range g.Resources {
			r.resource(res)
		}
		plan.Actions = append(plan.Actions, r.actions...)
		plan.OwnsUnavailable = plan.OwnsUnavailable || r.mine && !gs.Offline && !r.online()
		plan.Report.Groups[g.Name] = (&reporter{r}).tell()
		if r.promise > 0 {
			plan.Released[g.Name] = r.promise
		}
		if !r.wake.IsZero() && (plan.Wake.IsZero() || r.wake.Before(plan.Wake)) {
			plan.Wake = r.wake
		}
	}
	return plan
}

// online reports whether everything runs and responds here that the group is wanted for.
func (r *groupPlanner) online() bool {
	return !slices.ContainsFunc(r.g.Resources, func(res cluster.ResourcePolicy) bool {
		lr := r.local[res.Name]
		return (lr.State != cluster.StateOnline || lr.Health == cluster.HealthHung) &&
			res.RestartAction != cluster.RestartNone && !r.gs.IsResourceOffline(res.Name, r.l.Node) && !r.gs.OfflineResources[res.Name]
	})
}

// groupPlanner works on one group on one node; it lives for one call.
type groupPlanner struct {
	g     cluster.GroupPolicy
	gs    cluster.GroupState
	node  cluster.NodeState
	l     Local
	now   time.Time
	local map[string]Resource
	rights
	released uint64

	actions []Action
	promise uint64
	wake    time.Time
	// resource -> when it is started again, after a pause, or killed if it has not stopped by then; wall clock
	next map[string]time.Time

	maintained func(resource string) bool // an administrator works on it; nil: on none
}

// rights are what the node may do with the group now.
type rights struct {
	mine     bool      // the state gives the group to this node, and it has not released the epoch
	act      bool      // mine, the lease is valid, and no former owner holds one
	alone    time.Time // from when on no exclusive resource of a former owner runs; zero: none did
	unleased bool      // what runs here must end at once: another node may own the group
	// the lease has just expired, and the gate is shut: an address may stay and wait for the next lease
	shut bool
	// inherited: this process has just started, and its predecessor's lease still covers what runs here. Until it has
	// its own lease, or that one expires, it does not know whether it still owns the group, and changes nothing of it.
	inherited bool
}

func newReconciler(g cluster.GroupPolicy, gs cluster.GroupState, node cluster.NodeState, l Local,
	now time.Time) *groupPlanner {
	r := &groupPlanner{g: g, gs: gs, node: node, l: l, now: now, local: l.Resources[g.Name], released: l.Released[g.Name]}
	//safeguard:promise-broken
	r.mine = gs.Owner == l.Node && gs.Phase == cluster.PhaseOwned && r.released < gs.Epoch
	until, leased := l.Leased[g.Name]
	since, cleared := l.Cleared[g.Name]
	//safeguard:act-after-lease
	//safeguard:act-beside-former
	r.act = r.mine && leased && until.After(now) && (gs.TakeoverIndex == 0 || cleared)
	if r.act && gs.TakeoverIndex > 0 { // the former owner kills its exclusive resources from then on, at the latest
		r.alone = g.ExclusiveStoppedBy(since)
		r.wakeAt(r.alone)
	}
	if r.act {
		r.wakeAt(until)
	}
	// Without a lease, or with another owner, a second instance may start at any moment. While releasing it cannot: the
	// next owner waits for this node's report, so this node may stop in order while its lease is valid.
	releasing := gs.Owner == l.Node && gs.Phase == cluster.PhaseReleasing && r.released < gs.Epoch && leased &&
		until.After(now)
	if releasing {
		r.wakeAt(until)
	}
	r.unleased = !r.act && !releasing
	if end := until.Add(shutFor); r.mine && l.FilterEnforced && leased && !until.After(now) && end.After(now) {
		r.shut = true
		r.wakeAt(now.Add(shutLook))
	}
	if l.InheritedLease.After(now) {
		r.inherited = true
		r.wakeAt(l.InheritedLease)
	}
	return r
}

// shutFor is how long an address stays behind a gate that the end of the lease has shut. So a machine that was paused
// can continue to serve with its open connections.
const shutFor = time.Second

// shutLook is the interval at which the gate is checked meanwhile.
const shutLook = 100 * time.Millisecond

func (r *groupPlanner) wakeAt(at time.Time) {
	if at.After(r.now) && (r.wake.IsZero() || at.Before(r.wake)) {
		r.wake = at
	}
}

// wanted reports whether the resource should be online here, dependencies aside.
func (r *groupPlanner) wanted(res cluster.ResourcePolicy) bool {
	if r.gs.Offline || r.gs.IsResourceOffline(res.Name, r.l.Node) {
		return false
	}
	if res.RunOn == cluster.RunOnEveryNode {
		// an owner that the configuration no longer allows serves until the group has moved
		return r.node.Role == cluster.RoleMember && (r.g.IsPossibleOwner(r.l.Node) || r.mine)
	}
	return r.act
}

// mayRun reports whether no other node can still run the resource, if it is exclusive.
func (r *groupPlanner) mayRun(res cluster.ResourcePolicy) bool {
	//safeguard:start-beside-kill
	return !res.Exclusive || !r.alone.After(r.now)
}

// sustained reports whether the resource is online and may stay so: it is wanted, and so are all its dependencies. A
// resource that is about to stop counts as offline; otherwise a chain of dependents would wait for each other for
// ever.
func (r *groupPlanner) sustained(name string) bool {
	return r.stands(name, len(r.g.Resources), func(lr Resource) bool { return lr.State == cluster.StateOnline })
}

// maySustain is also true if the state is still unknown, as after a restart of the agent. That is enough to stay
// online, but not to go online. And it is true of an address that another program has just removed, as networkd does
// for milliseconds: it is put back at once, and a service that needs it would take much longer to start again.
func (r *groupPlanner) maySustain(name string) bool {
	return r.stands(name, len(r.g.Resources), func(lr Resource) bool {
		switch lr.State {
		case cluster.StateOnline, cluster.StateInitializing, cluster.StateUnknown, cluster.StateFrozen, "":
			return true
		case cluster.StateOffline, cluster.StateOnlinePending:
			end := lr.LastHeld.Add(putBack)
			r.wakeAt(end)
			return !lr.LastHeld.IsZero() && end.After(r.now)
		}
		return false
	})
}

// putBack is how long a removed address may take to come back before what depends on it stops.
const putBack = time.Second

// stands checks the resource and all its dependencies; depth ends a cycle, which config refuses.
func (r *groupPlanner) stands(name string, depth int, up func(Resource) bool) bool {
	res, ok := r.g.Resource(name)
	lr := r.local[name]
	// what depends on a resource that an administrator works on stays as it is
	standing := up(lr) || (lr.State == cluster.StateFailed || lr.StoppedManually) && r.left(name)
	return ok && depth > 0 && standing && (r.wanted(res) || r.inherited) &&
		res.DependsOn.IsSatisfied(func(dep string) bool { return r.stands(dep, depth-1, up) })
}

func (r *groupPlanner) resource(res cluster.ResourcePolicy) {
	lr := r.local[res.Name]
	if lr.Freeze.Active() {
		r.handleFrozen(res, lr)
		return
	}
	if r.l.Stale && res.RunOn == cluster.RunOnEveryNode {
		return // what runs on the owner only ends with its lease, and without one it is not started
	}
	if !r.wanted(res) {
		r.down(res, lr)
		return
	}
	switch lr.State {
	case cluster.StateOffline:
		if lr.Action == "" && !lr.StoppedManually && lr.Ineligible == "" && r.mayRun(res) && res.DependsOn.IsSatisfied(r.sustained) {
			r.do(ActStart, res, false, "wanted online")
		}
	case cluster.StateOnline, cluster.StateOnlinePending:
		if !res.DependsOn.IsSatisfied(r.maySustain) && r.order().dependentsDown(res) {
			r.stop(res, lr, "a resource it depends on is not online")
		}
	case cluster.StateFailed:
		//safeguard:maintained-restarted
		if !r.left(res.Name) {
			r.failed(res, lr)
		}
	}
}

// left reports whether the resource is left alone, whatever becomes of it, because an administrator works on it.
func (r *groupPlanner) left(resource string) bool {
	return r.maintained != nil && r.maintained(resource)
}

// down takes a resource offline: in order while this node is responsible for the group, otherwise at once.
func (r *groupPlanner) down(res cluster.ResourcePolicy, lr Resource) {
	switch {
	case lr.State == cluster.StateOffline, lr.State == cluster.StateUnknown && !lr.Running:
	case r.order().stopsUnseen(res, lr):
		if r.order().unused(res) {
			r.stop(res, lr, "no longer wanted here, and its status gives no answer")
		}
	//safeguard:unseen-outlives-lease
	case lr.State == cluster.StateInitializing && !(r.unleased && res.Exclusive && r.mayHaveRun(res)):
	case lr.State == cluster.StateFailed && !lr.Running:
	//safeguard:inherited-ignored
	case res.RunOn == cluster.RunOnOwner && r.inherited, res.Address && r.shut:
	case r.foreign(res) && lr.State != cluster.StateFailed:
		if !r.gs.IsNew() && r.order().unused(res) {
			r.stop(res, lr, "it ran here before the cluster, and belongs elsewhere now")
		}
	//safeguard:gentle-without-lease
	case res.RunOn == cluster.RunOnOwner && r.unleased && (res.Address || res.Exclusive):
		r.freezeOrKill(res, lr)
	case lr.State == cluster.StateFailed:
		if lr.Action != ActKill {
			r.do(ActKill, res, false, "failed and no longer wanted")
		}
	case lr.Action == ActStop && !res.Address && r.overdue(res, lr):
		r.do(ActKill, res, false, "it does not stop, and an administrator does not wait for it")
	case r.order().unused(res):
		r.stop(res, lr, "no longer wanted here")
	case res.Address && res.RunOn == cluster.RunOnOwner && lr.Action == "":
		if why := r.blockedAbove(res); why != "" { // clients must not stay connected to a service that is half stopped
			r.do(ActStop, res, false, why)
			r.actions[len(r.actions)-1].Step = cluster.StepAddress
		}
	}
}

// mayHaveRun reports whether this process or the one before it may have had a lease of the group: then what it has not
// seen yet may run, and a busy system may not tell before the lease ends. A process that has a lease of its own no
// longer knows of the one before, and the group may just have been taken from that.
func (r *groupPlanner) mayHaveRun(res cluster.ResourcePolicy) bool {
	//safeguard:taken-from-the-former-process
	taken := r.gs.TakeoverIndex > 0 && r.node.TakeoverIndex > 0 && !r.foreign(res)
	return taken || r.hadLease()
}

// overdue reports whether a stopping resource is to be killed now: an administrator ordered it, and the stop has
// lasted as long as a kill may take.
func (r *groupPlanner) overdue(res cluster.ResourcePolicy, lr Resource) bool {
	if r.gs.Phase != cluster.PhaseReleasing || r.gs.Owner != r.l.Node {
		return false
	}
	if soon := lr.Since.Add(res.StopBudget); soon.After(r.now) {
		r.wakeAt(soon)
		return false
	}
	r.announce(res, lr.SinceWall.Add(res.PendingTimeout))
	return r.gs.Kill
}

func (r *groupPlanner) stop(res cluster.ResourcePolicy, lr Resource, why string) {
	if lr.Action == "" || lr.Action == ActStart {
		r.do(ActStop, res, false, why)
	}
}

func (r *groupPlanner) do(kind ActionKind, res cluster.ResourcePolicy, restart bool, why string) {
	r.actions = append(r.actions, Action{Kind: kind, Group: r.g.Name, Resource: res.Name, Epoch: r.gs.Epoch,
		Restart: restart, Reason: why})
}

// blockedAbove returns a resource that depends on res and is not proven stopped; empty: there is none.
func (r *groupPlanner) blockedAbove(res cluster.ResourcePolicy) string {
	for _, other := range r.g.Resources {
		if lr := r.local[other.Name]; lr.Blocked != "" && other.DependsOn.Mentions(res.Name) {
			return fmt.Sprintf("%s: %s", other.Name, lr.Blocked)
		}
	}
	return ""
}

// foreign reports whether a resource was started here before the cluster managed it: the group is new, and this node
// has never owned it. It is never killed. A state from before the last lease of this node does not tell that: the
// former process may have started it since, and then it must end with that lease (S2).
func (r *groupPlanner) foreign(res cluster.ResourcePolicy) bool {
	//safeguard:former-start-is-foreign
	if r.l.Stale && !r.l.InheritedLease.IsZero() {
		return false
	}
	return res.RunOn == cluster.RunOnOwner && !res.Address &&
		(r.gs.Epoch == r.gs.InitialEpoch || r.gs.Epoch == r.gs.InitialEpoch+1 && r.gs.Owner != "" && r.gs.Owner != r.l.Node)
}
