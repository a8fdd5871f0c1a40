// Package cluster is the state that the cluster replicates: nodes, groups and their owners, with the policy of each
// group, the commands that change the state (State.Apply), and the reports of the nodes.
//
// Package leader below it decides by this state which node owns which group. Package reconcile decides what a node does
// next. All three are pure: functions of values and an instant. None reads a clock, the environment or a random value,
// starts a goroutine or takes a lock. Output is data. A test over the syntax tree keeps it so, because the simulator,
// the tests, `hactl plan` and production must be able to run the very same decisions.
package cluster

import (
	"maps"
	"slices"
	"time"
)

// RunOn says on which nodes a resource runs.
type RunOn string

const (
	RunOnOwner     RunOn = "owner"      // only where the group is owned
	RunOnEveryNode RunOn = "every-node" // on every possible owner (hot standby)
)

// Standby says what nodes keep ready for a group that they do not own.
type Standby string

const (
	StandbyCold Standby = "cold" // services are started on failover
	StandbyHot  Standby = "hot"  // run_on = "every-node" resources run and are probed everywhere; failover moves the rest
)

// RestartAction is what happens when a resource has failed (WSFC RestartAction; ours adds failover-first).
type RestartAction string

const (
	RestartNone          RestartAction = "none"                  // stay failed
	RestartOnly          RestartAction = "restart"               // restart here, never move the group
	RestartThenFailover  RestartAction = "restart-then-failover" // WSFC default (2)
	RestartFailoverFirst RestartAction = "failover-first"        // move to a ready hot standby at once, else restart
)

// Policy is the part of the cluster configuration that decisions depend on.
type Policy struct {
	// silence after which a node is no longer chosen as a target
	// PauseTolerance is how long a node may be paused without consequences (lease.Timing.PauseTolerance).
	PauseTolerance time.Duration `json:"pause_tolerance,omitempty"`
	SuspectAfter   time.Duration `json:"suspect_after"`
	GroupWaitDelay time.Duration `json:"group_wait_delay"`        // cold start: wait for the preferred owner
	StaticQuorum   bool          `json:"static_quorum,omitempty"` // dynamic_quorum is turned off
	// the kernel lease in force is the gate: only a node that carries it may own
	NeedsFilter bool          `json:"needs_gate,omitempty"`
	Fencing     FencingPolicy `json:"fencing,omitzero"`
	Groups      []GroupPolicy `json:"groups"`              // sorted by name
	Receivers   []string      `json:"receivers,omitempty"` // of notifications
}

// GroupPolicy is one group (WSFC: role). Durations and defaults: docs/semantics, WSFC group common properties.
type GroupPolicy struct {
	Name            string   `json:"name"`
	PreferredOwners []string `json:"preferred_owners,omitempty"` // ordered
	// empty: every member; the intersection over the resources
	PossibleOwners      []string         `json:"possible_owners,omitempty"`
	FailoverThreshold   int              `json:"failover_threshold"`      // -1: nodes - 1
	FailoverPeriod      time.Duration    `json:"failover_period"`         // rolling window
	AutoFailback        bool             `json:"auto_failback,omitempty"` // no effect without preferred owners
	FailbackFrom        int              `json:"failback_from"`           // hour 0-23, -1: no window
	FailbackTo          int              `json:"failback_to"`             // hour 0-23 (exclusive), -1: no window
	RetryPeriod         time.Duration    `json:"retry_period"`            // retry_period_on_failure; 0: never
	Priority            int              `json:"priority"`                // 0 no auto start, 1000, 2000, 3000
	AntiAffinity        []string         `json:"anti_affinity,omitempty"` // class names
	EnforceAntiAffinity bool             `json:"enforce_anti_affinity,omitempty"`
	StartAfter          []string         `json:"start_after,omitempty"` // groups that are to serve before
	Standby             Standby          `json:"standby"`
	Resources           []ResourcePolicy `json:"resources"` // in file order
}

// ResourcePolicy is what package reconcile needs to know of a resource; package resources starts and stops it.
type ResourcePolicy struct {
	Name             string        `json:"name"`
	DependsOn        *Dependency   `json:"depends_on,omitempty"`
	RunOn            RunOn         `json:"run_on"`
	Exclusive        bool          `json:"exclusive,omitempty"` // guarantee S2
	Address          bool          `json:"address,omitempty"`   // a floating address: needs a valid lease at all times
	RestartAction    RestartAction `json:"restart_action"`
	RestartThreshold int           `json:"restart_threshold"`
	RestartPeriod    time.Duration `json:"restart_period"`
	RestartDelay     time.Duration `json:"restart_delay"`
	PendingTimeout   time.Duration `json:"pending_timeout"` // bound on start and stop
	StopBudget       time.Duration `json:"stop_budget"`     // bound on a kill
	// FreezeTimeout is how long an exclusive service may stay frozen after its lease has expired. With 0 it is killed.
	FreezeTimeout time.Duration `json:"freeze_timeout,omitempty"`
}

// Group returns the policy of the named group.
func (p Policy) Group(name string) (GroupPolicy, bool) {
	for _, g := range p.Groups {
		if g.Name == name {
			return g, true
		}
	}
	return GroupPolicy{}, false
}

func (p Policy) hasResource(group, resource string) bool {
	g, _ := p.Group(group)
	_, ok := g.Resource(resource)
	return ok
}

// PossibleOwners lists the members that may own a group with this policy, in order.
func (s State) PossibleOwners(g GroupPolicy) []string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(s.Nodes)) {
		if s.Nodes[name].Role == RoleMember && g.IsPossibleOwner(name) {
			out = append(out, name)
		}
	}
	return out
}

// groupNames are the groups that have a policy; for loops over all groups, in which Group would take quadratic time.
func (p Policy) groupNames() map[string]bool {
	names := make(map[string]bool, len(p.Groups))
	for i := range p.Groups {
		names[p.Groups[i].Name] = true
	}
	return names
}

// HasHotStandby reports whether a resource of the group runs on every possible owner, so that a node shows in advance whether
// it could serve.
func (g GroupPolicy) HasHotStandby() bool {
	for i := range g.Resources {
		if g.Resources[i].RunOn == RunOnEveryNode {
			return true
		}
	}
	return false
}

// OnlyAddressesMove reports that everything else of the group runs on every node.
func (g GroupPolicy) OnlyAddressesMove() bool { return g.HasHotStandby() && !g.NeedsColdStart() }

// NeedsColdStart reports that clients wait in a move, because a service that they need has to be started on the next owner.
func (g GroupPolicy) NeedsColdStart() bool {
	return slices.ContainsFunc(g.Resources,
		func(r ResourcePolicy) bool { return !r.Address && r.RunOn != RunOnEveryNode && !g.IsOptional(r) })
}

// RunsEverywhere reports that nothing of the group is for its owner only: every node serves independently, and no client
// notices which one is the owner.
func (g GroupPolicy) RunsEverywhere() bool {
	return len(g.Resources) > 0 &&
		!slices.ContainsFunc(g.Resources, func(r ResourcePolicy) bool { return r.RunOn != RunOnEveryNode })
}

// RunsEverywhere is that of the named group.
func (p Policy) RunsEverywhere(group string) bool {
	for i := range p.Groups {
		if p.Groups[i].Name == group {
			return p.Groups[i].RunsEverywhere()
		}
	}
	return false
}

// IsOptional reports whether clients do not need a resource: its restart_action is none, and that of another service is not;
// for an address, of another address. Package config refuses that they depend on it.
func (g GroupPolicy) IsOptional(res ResourcePolicy) bool {
	return res.RestartAction == RestartNone && slices.ContainsFunc(g.Resources,
		func(o ResourcePolicy) bool { return o.Address == res.Address && o.RestartAction != RestartNone })
}

// Resource returns the policy of the named resource.
func (g GroupPolicy) Resource(name string) (ResourcePolicy, bool) {
	for _, r := range g.Resources {
		if r.Name == name {
			return r, true
		}
	}
	return ResourcePolicy{}, false
}

// IsWantedOnline reports whether the resource is to be online on the owner: no administrator took it or its dependencies
// offline.
func (g GroupPolicy) IsWantedOnline(gs GroupState, name string) bool {
	return !gs.Offline && g.isWantedOnline(gs, name, len(g.Resources))
}

// isWantedOnline is Wanted; depth ends a cycle, which config refuses.
func (g GroupPolicy) isWantedOnline(gs GroupState, name string, depth int) bool {
	res, ok := g.Resource(name)
	return ok && depth > 0 && !gs.OfflineResources[name] &&
		res.DependsOn.IsSatisfied(func(dep string) bool { return g.isWantedOnline(gs, dep, depth-1) })
}

// ExclusiveStoppedBy returns the instant from which no exclusive resource runs on a former owner whose lease expired at since:
// that node kills them from then on.
func (g GroupPolicy) ExclusiveStoppedBy(since time.Time) time.Time {
	budget := time.Duration(0)
	for _, r := range g.Resources {
		if r.Exclusive {
			budget = max(budget, r.StopBudget)
		}
	}
	return since.Add(budget + budget/100) // clock drift
}

// IsPossibleOwner reports whether the configuration allows the node to own the group.
func (g GroupPolicy) IsPossibleOwner(node string) bool {
	return len(g.PossibleOwners) == 0 || slices.Contains(g.PossibleOwners, node)
}

// FailsOverOn reports whether the trouble of a resource that runs on every node moves the group to a node where it is ready.
func (rp ResourcePolicy) FailsOverOn(fault Fault) bool {
	return rp.RestartAction == RestartFailoverFirst || fault != FaultFailing
}

// FenceWhen says when a node is fenced without an administrator's order.
type FenceWhen string

const (
	FenceNever      FenceWhen = "never"       // only by an administrator's order; also the meaning of an empty value
	FenceWhenUnsure FenceWhen = "when-unsure" // if the end of its lease does not prove that the owner has ended everything
	// each owner that falls silent; after an orderly shutdown only when its lease has expired
	FenceAlways FenceWhen = "always"
)

// FenceAction is what is done to a node.
type FenceAction string

const (
	FenceOff    FenceAction = "off"
	FenceReboot FenceAction = "reboot"
	FenceOn     FenceAction = "on" // gives power back; by an administrator's order only
)

// FencingPolicy is the part of the configuration that says whom to fence.
type FencingPolicy struct {
	When   FenceWhen   `json:"when,omitempty"`
	Action FenceAction `json:"action,omitempty"` // FenceOff or FenceReboot
	Nodes  []string    `json:"nodes,omitempty"`  // that a device can fence, sorted
}

// Restart is a resource that applies new settings only after a restart.
type Restart struct {
	Group, Resource string
	RunOn           RunOn
	Address         bool
	Removed         bool // it is no longer configured: it stops
}

// AntiAffine is the reason why a node is no target (Rejected.Why) that hosts another group of the same class.
const AntiAffine = "hosts a group of the same anti-affinity class"
