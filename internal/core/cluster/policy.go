// Package cluster defines the state that Raft replicates, the commands that change it (see State.Apply), the
// placement policy, and the reports that nodes send with their heartbeats.
//
// Package scheduler uses these to decide which node owns which group, and package reconcile uses them to
// decide what a node does next. All three packages are pure: they read no clock, environment or random
// source, start no goroutines and take no locks. A test in test/arch enforces this, because production, the
// simulator and `hactl config plan` must make exactly the same decisions.
package cluster

import (
	"maps"
	"slices"
	"time"
)

// RunOn determines on which nodes a resource runs.
type RunOn string

const (
	RunOnOwner     RunOn = "owner"      // only on the group's owner
	RunOnEveryNode RunOn = "every-node" // on every possible owner (hot standby)
)

// Standby determines what the other possible owners of a group keep running.
type Standby string

const (
	StandbyCold Standby = "cold" // Services start on failover.
	StandbyHot  Standby = "hot"  // Resources with RunOnEveryNode run everywhere, and only the others move.
)

// RestartAction determines what happens when a resource fails. It follows the property of the same name in
// Windows Server Failover Clustering (WSFC), and adds RestartFailoverFirst.
type RestartAction string

const (
	RestartNone          RestartAction = "none"                  // The resource stays failed.
	RestartOnly          RestartAction = "restart"               // The resource restarts, and the group never moves.
	RestartThenFailover  RestartAction = "restart-then-failover" // The group moves if restarts do not help.
	RestartFailoverFirst RestartAction = "failover-first"        // The group moves immediately if a standby is ready.
)

// Policy is the part of the cluster configuration that decisions depend on.
type Policy struct {
	// PauseTolerance is how long a node may be paused without consequences (lease.Timing.PauseTolerance).
	PauseTolerance time.Duration `json:"pause_tolerance,omitempty"`
	// SuspectAfter is how long a node may be unreachable before it is no longer chosen as a target.
	SuspectAfter time.Duration `json:"suspect_after"`
	// GroupWaitDelay is how long a group waits for its preferred owner after a cold start of the cluster.
	GroupWaitDelay time.Duration `json:"group_wait_delay"`
	// StaticQuorum means that dynamic_quorum is turned off.
	StaticQuorum bool `json:"static_quorum,omitempty"`
	// NeedsFilter means that the timing relies on the nftables filter, so a node may own groups only if its
	// Report.ExpiresInTime.
	NeedsFilter bool          `json:"needs_filter,omitempty"`
	Fencing     FencingPolicy `json:"fencing,omitzero"`
	Groups      []GroupPolicy `json:"groups"`              // sorted by name
	Receivers   []string      `json:"receivers,omitempty"` // names of the notification receivers
}

// GroupPolicy is the policy of one group, which WSFC calls a role. docs/reference/cluster-toml.md describes the
// settings.
type GroupPolicy struct {
	Name            string   `json:"name"`
	PreferredOwners []string `json:"preferred_owners,omitempty"` // most preferred first
	// PossibleOwners lists the nodes that can run all of the group's resources. Empty means all members.
	PossibleOwners      []string         `json:"possible_owners,omitempty"`
	FailoverThreshold   int              `json:"failover_threshold"`      // -1 means the number of nodes minus 1
	FailoverPeriod      time.Duration    `json:"failover_period"`         // a sliding window
	AutoFailback        bool             `json:"auto_failback,omitempty"` // requires PreferredOwners
	FailbackFrom        int              `json:"failback_from"`           // hour from 0 to 23, or -1 for any time
	FailbackTo          int              `json:"failback_to"`             // like FailbackFrom; exclusive
	RetryPeriod         time.Duration    `json:"retry_period"`            // retry_period_on_failure; 0 for never
	Priority            int              `json:"priority"`                // 1000, 2000, 3000; 0 for manual start
	AntiAffinity        []string         `json:"anti_affinity,omitempty"` // class names
	EnforceAntiAffinity bool             `json:"enforce_anti_affinity,omitempty"`
	StartAfter          []string         `json:"start_after,omitempty"` // groups that must be available first
	Standby             Standby          `json:"standby"`
	Resources           []ResourcePolicy `json:"resources"` // in file order

	// FailingTimeout is how long a service must be failing before the cluster guesses at a remedy. 0 means never.
	FailingTimeout time.Duration `json:"failing_timeout,omitempty"`
	// StandbysServe means that the hot standbys are not idle, because a load balancer may send clients to them.
	StandbysServe bool `json:"standbys_serve,omitempty"`
	// KeepsIdleConnections turns Drain.CloseIdle off.
	KeepsIdleConnections bool `json:"keeps_idle_connections,omitempty"`
	// HasOutsideCheck means that other nodes can check the group as a client would. See Verify.
	HasOutsideCheck bool `json:"has_outside_check,omitempty"`
	// HasVerifyURL means that this check requests the verify_url.
	HasVerifyURL bool `json:"has_verify_url,omitempty"`

	Announce AnnouncePolicy `json:"announce,omitzero"`

	// SharedData lists the data directories that are the same storage on all members.
	SharedData []string `json:"shared_data,omitempty" format:"1"`
	// MirroredData lists the data directories that the owner copies to the standby. MirrorMaxAge is how much such a copy may
	// lack in a failover. With 0, an administrator decides.
	MirroredData []string      `json:"mirrored_data,omitempty" format:"3"`
	MirrorMaxAge time.Duration `json:"mirror_max_age,omitempty" format:"3"`
}

// ResourcePolicy is the part of a resource's configuration that decisions depend on.
type ResourcePolicy struct {
	Name             string        `json:"name"`
	DependsOn        *Dependency   `json:"depends_on,omitempty"`
	RunOn            RunOn         `json:"run_on"`
	Exclusive        bool          `json:"exclusive,omitempty"` // must never run on two nodes (S2)
	Address          bool          `json:"address,omitempty"`   // a VIP, which always requires a valid lease
	RestartAction    RestartAction `json:"restart_action"`
	RestartThreshold int           `json:"restart_threshold"`
	RestartPeriod    time.Duration `json:"restart_period"`
	RestartDelay     time.Duration `json:"restart_delay"`
	PendingTimeout   time.Duration `json:"pending_timeout"` // time limit for a start or a stop
	KillTimeout      time.Duration `json:"kill_timeout"`    // time limit for a kill
	// ExternalDependencies lists what the service needs outside the cluster, as HOST:PORT.
	ExternalDependencies []string `json:"external_dependencies,omitempty"`
	// RecoveryWait is how long a responding service gets to recover by itself, after a shared failure or a start.
	RecoveryWait time.Duration `json:"recovery_wait,omitempty"`
	// FreezeTimeout is how long an exclusive service may stay frozen after its lease has expired. With 0 it is killed.
	FreezeTimeout time.Duration `json:"freeze_timeout,omitempty"`
	// MonitorOnly means that the cluster only probes the service. A failure ends when the probes pass again.
	MonitorOnly bool `json:"monitor_only,omitempty"`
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

// PossibleOwners returns the sorted names of the members that may own the group.
func (s State) PossibleOwners(g GroupPolicy) []string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(s.Nodes)) {
		if s.Nodes[name].Role == RoleMember && g.IsPossibleOwner(name) {
			out = append(out, name)
		}
	}
	return out
}

// OwnsOrMayOwn is like IsPossibleOwner, but also holds for an owner that a new configuration has excluded. That owner keeps
// the group until the group can move.
func (s State) OwnsOrMayOwn(node string, g GroupPolicy) bool {
	return g.IsPossibleOwner(node) || s.Groups[g.Name].Owner == node
}

// groupNames returns the set of configured groups. Calling Group in a loop instead would take quadratic time.
func (p Policy) groupNames() map[string]bool {
	names := make(map[string]bool, len(p.Groups))
	for i := range p.Groups {
		names[p.Groups[i].Name] = true
	}
	return names
}

// HasHotStandby reports whether any resource runs on every possible owner, so that a standby's readiness is
// known before a move.
func (g GroupPolicy) HasHotStandby() bool {
	for i := range g.Resources {
		if g.Resources[i].RunOn == RunOnEveryNode {
			return true
		}
	}
	return false
}

// OnlyAddressesMove reports whether all services that clients need already run on the standbys.
func (g GroupPolicy) OnlyAddressesMove() bool { return g.HasHotStandby() && !g.NeedsColdStart() }

// NeedsColdStart reports whether a move has to start a service that clients need on the next owner.
func (g GroupPolicy) NeedsColdStart() bool {
	return slices.ContainsFunc(g.Resources,
		func(r ResourcePolicy) bool { return !r.Address && r.RunOn != RunOnEveryNode && !g.IsOptional(r) })
}

// RunsEverywhere reports whether all of the group's resources run on every node, and no announce command directs the
// clients to one of them. The choice of owner then has no effect on clients.
func (g GroupPolicy) RunsEverywhere() bool {
	return len(g.Resources) > 0 && !g.Announce.IsSet() &&
		!slices.ContainsFunc(g.Resources, func(r ResourcePolicy) bool { return r.RunOn != RunOnEveryNode })
}

// RunsEverywhere is GroupPolicy.RunsEverywhere for the named group. It is false for an unknown group.
func (p Policy) RunsEverywhere(group string) bool {
	for i := range p.Groups {
		if p.Groups[i].Name == group {
			return p.Groups[i].RunsEverywhere()
		}
	}
	return false
}

// IsOptional reports whether the group is available without the resource. That is the case if its
// restart_action is "none" while another resource of the same kind (VIP or service) has a different one.
// Package config ensures that no required resource depends on an optional one.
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

// IsWantedOnline reports whether the resource should be online on the owner: no administrator has taken the
// group, the resource or its dependencies offline.
func (g GroupPolicy) IsWantedOnline(gs GroupState, name string) bool {
	return !gs.Offline && g.isWantedOnline(gs, name, len(g.Resources))
}

// isWantedOnline follows dependencies at most depth levels, so that it terminates even on a cycle.
func (g GroupPolicy) isWantedOnline(gs GroupState, name string, depth int) bool {
	res, ok := g.Resource(name)
	if !ok || depth <= 0 || gs.OfflineResources[name] {
		return false
	}
	return res.DependsOn.IsSatisfied(func(dep string) bool { return g.isWantedOnline(gs, dep, depth-1) })
}

// ExclusiveStoppedBy returns the time by which a previous owner has killed the group's exclusive resources,
// if its lease expired at since.
func (g GroupPolicy) ExclusiveStoppedBy(since time.Time) time.Time {
	budget := time.Duration(0)
	for _, r := range g.Resources {
		if r.Exclusive {
			budget = max(budget, r.KillTimeout)
		}
	}
	return since.Add(budget + budget/100) // The extra 1% covers clock drift.
}

// IsPossibleOwner reports whether the configuration allows the node to own the group.
func (g GroupPolicy) IsPossibleOwner(node string) bool {
	return len(g.PossibleOwners) == 0 || slices.Contains(g.PossibleOwners, node)
}

// IsColdService reports whether the resource is a required service that is stopped on the standbys.
func (g GroupPolicy) IsColdService(res ResourcePolicy) bool {
	return res.RunOn == RunOnOwner && !res.Address && !g.IsOptional(res)
}

// ExternalDependencies returns the sorted external dependencies of the required resources, as HOST:PORT. It includes the
// shared directories, which stand for their file servers.
func (g GroupPolicy) ExternalDependencies() []string {
	all := slices.Clone(g.SharedData)
	for _, res := range g.Resources {
		if !g.IsOptional(res) {
			all = append(all, res.ExternalDependencies...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// IsSharedDirectory reports whether an element of ExternalDependencies is a directory.
func (g GroupPolicy) IsSharedDirectory(dependency string) bool {
	return slices.Contains(g.SharedData, dependency)
}

// FenceAction is what a fence device does to a node.
type FenceAction string

const (
	FenceOff    FenceAction = "off"
	FenceReboot FenceAction = "reboot"
	FenceOn     FenceAction = "on" // restores power; only on request
)

// FencingPolicy is the part of the configuration that determines which nodes can be fenced, and how.
type FencingPolicy struct {
	Action FenceAction `json:"action,omitempty"` // FenceOff or FenceReboot
	Nodes  []string    `json:"nodes,omitempty"`  // sorted names of the nodes that have a fence device
}

// Restart is a resource that applies new settings only after a restart.
type Restart struct {
	Group, Resource string
	RunOn           RunOn
	Address         bool
	Removed         bool // The resource is no longer configured, so it only stops.
}
