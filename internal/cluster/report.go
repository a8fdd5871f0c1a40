package cluster

import (
	"strings"
	"time"
)

// ResourceState is WSFC's resource state.
type ResourceState string

const (
	StateUnknown        ResourceState = "unknown"
	StateInitializing   ResourceState = "initializing"
	StateOffline        ResourceState = "offline"
	StateOnlinePending  ResourceState = "online-pending"
	StateOnline         ResourceState = "online"
	StateOfflinePending ResourceState = "offline-pending"
	StateFailed         ResourceState = "failed"
	// StateFrozen is an exclusive service whose lease has expired. Its processes exist but execute nothing.
	StateFrozen ResourceState = "frozen"
)

// StoppedManuallyPrefix begins the detail of a resource that an administrator has stopped with the tools of the operating
// system. Advice follows.
const StoppedManuallyPrefix = "stopped by hand; "

// Report is what a node reports about itself with its heartbeats.
type Report struct {
	Node          string `json:"node"`
	ID            string `json:"id"`
	Version       string `json:"version"`
	ConfigVersion uint64 `json:"config,omitempty"` // version of the configuration it follows
	Lagging
	Leaving bool `json:"leaving,omitempty"`
	// with Leaving: it has time to wait for a standby that is ready
	WaitsForStandby bool `json:"patient,omitempty"`
	Enforcement
	Groups map[string]GroupReport `json:"groups,omitempty"`

	Leaderless Leaderless `json:"leaderless,omitzero"` // it knew no leader for long, until just now

	Steps []Step `json:"steps,omitempty"` // what followed stops that did not succeed; each until it is in the history

	Started
	// nodes to which this one cannot open a connection, whether or not they are up; sorted
	UnreachableNodes []string `json:"unreached,omitempty"`
	// by group, the floating address with a port that accepts no connections from this node any more
	UnreachableVIPs map[string]string `json:"kept_out,omitempty"`

	Pauses []Pause `json:"pauses,omitempty"` // of other nodes, as this one has recorded them

	// Warnings are sentences for people about settings of this node; no decision depends on them.
	Warnings []string `json:"warnings,omitempty"`
}

// DiskFull begins the one of the Warnings that is told of a lost node, too: its agent ends when it can store nothing.
const DiskFull = "the disk is almost full"

// Lagging is what of the decisions of the cluster is not in effect on a node yet, or may never be.
type Lagging struct {
	DiskFailing bool `json:"disk_out,omitempty"` // its disk hangs or refuses: the next decision may end its agent
	Retiring    bool `json:"retiring,omitempty"` // something that was for one node only has not stopped yet
}

// Started is the newest start of a node's machine.
type Started struct {
	RecentlyBooted bool   `json:"booted,omitempty"` // it was less than group_wait_delay ago
	BootID         string `json:"boot,omitempty"`   // its id
}

// Enforcement is how the end of a node's lease is enforced there.
type Enforcement struct {
	HasFilter      bool   `json:"gate,omitempty"`    // its kernel carries the gate (kernel lease in milliseconds)
	NoFilterReason string `json:"no_gate,omitempty"` // why not, for people
	// of its leases, if it has no gate and they are long enough for the lifetime of addresses; 0: like everybody's
	Bound time.Duration `json:"bound_ns,omitempty"`
	// why the end of its lease may not end an exclusive resource here; empty: it does
	UnsafeReason string `json:"unsure,omitempty"`
	Layers       string `json:"layers,omitempty"` // that enforce it, in words
}

// ExpiresInTime reports whether the node ends its leases in time where the gate is the kernel lease of the cluster.
func (e Enforcement) ExpiresInTime() bool { return e.HasFilter || e.Bound > 0 }

// Fault is a node's verdict on a group that it owns or is a standby of.
type Fault string

const (
	FaultNone       Fault = ""
	FaultUnhealthy  Fault = "unwell"   // it runs, but its probes fail: that restarts nothing
	FaultFailing    Fault = "failing"  // a resource failed; restarts are left
	FaultIneligible Fault = "unfit"    // the cause is known and external: it starts automatically when that is gone
	FaultGivenUp    Fault = "given-up" // restart_threshold restarts within restart_period did not help
)

// GroupReport is the part of a Report about one group.
type GroupReport struct {
	Holding bool `json:"holding,omitempty"` // some owner-only resource is not proven offline here
	// newest epoch for which the node holds nothing and will never act again
	Released uint64 `json:"released,omitempty"`
	// every run_on=every-node resource that is wanted is online and healthy here; also where there is none
	Ready bool `json:"ready,omitempty"`
	// all that is wanted here has been online for SteadyAfter
	Steady bool `json:"steady,omitempty"`
	Problem
	Obstacles
	// a resource of it runs here with the settings of a former configuration
	StaleConfig bool `json:"former,omitempty"`
	// it owns the group, and has not held one of its addresses lately
	VIPNotHeld bool                      `json:"unheld,omitempty"`
	Resources  map[string]ResourceReport `json:"resources,omitempty"`
	Proven     map[string][]string       `json:"proven,omitempty"` // as GroupState.Proven, where the state lacks one
	// by address resource: how others reach this node there; only if it can forward connections
	Links map[string]string `json:"links,omitempty"`
	// connections that finish here after the group has moved
	Drain *DrainReport `json:"drain,omitempty"`
	// the node's part of the newest change of owner, for display
	Phases NodeDurations `json:"phases,omitzero"`
}

// Problem is what is wrong with a group on a node.
type Problem struct {
	Fault Fault `json:"trouble,omitempty"`
	// a resource that runs on every node and is in trouble here: a ready standby does better
	FaultyHotResource string   `json:"behind,omitempty"`
	Resource          string   `json:"resource,omitempty"` // the one in trouble
	Cause             Cause    `json:"cause,omitempty"`    // of all that failed
	Evidence          []string `json:"evidence,omitempty"`
}

// Obstacles keep a node from starting or stopping a group.
type Obstacles struct {
	// a resource that an administrator keeps offline on this node only
	StoppedManually string `json:"by_hand,omitempty"`
	Restarting      bool   `json:"restart,omitempty"` // with StoppedManually: it is about to run again
	Blocked         string `json:"blocked,omitempty"` // a stop that cannot be proven: an administrator is needed
	Ineligible      string `json:"unfit,omitempty"`   // why an owner-only resource could not start here now
	// Unfit only says that another machine, for example the owner, answers for its address
	VIPInUse bool `json:"taken,omitempty"`
}

// HasLocalObstacle reports that the node could not own the group even if no other machine had its address: its cable is out, for
// example, or the unit of a cold standby is masked.
func (o Obstacles) HasLocalObstacle() bool { return o.Ineligible != "" && !o.VIPInUse }

// SplitIneligible splits Unfit into the resource and the reason. Both are empty where the node is fit.
func (o Obstacles) SplitIneligible() (resource, why string) {
	resource, why, _ = strings.Cut(o.Ineligible, ": ")
	return resource, why
}

// Verdicts of package health that decisions here depend on.
const (
	HealthUnknown   = "unknown"  // its probes say nothing about it
	HealthStarting  = "starting" // it has not responded yet, within its time to start
	HealthHealthy   = "healthy"  // its probes pass without a warning
	HealthFailing   = "failing"  // the newest check failed, but too few in a row for a verdict
	HealthHung      = "hung"     // it does not respond
	HealthUnhealthy = "unwell"   // it responds, but not as wanted
)

// ResourceReport is one resource on one node.
type ResourceReport struct {
	State         ResourceState `json:"state"`
	Health        string        `json:"verdict,omitempty"` // health verdict in words
	WrongResponse bool          `json:"wrong,omitempty"`   // it is unwell for wrong answers, and not only for late ones
	Detail        string        `json:"detail,omitempty"`
	Since         time.Time     `json:"since,omitzero"` // wall clock of the reporting node, for what people are told
	// as Since: when it is started again, after a pause, or killed if it has not stopped by then
	Next     time.Time `json:"next,omitzero"`
	Restarts int       `json:"restarts,omitempty"` // within restart_period, at the last check
	// it has failed, and is not restarted because of a maintenance
	RestartSuppressed bool   `json:"spared,omitempty"`
	MayStillRun       bool   `json:"left,omitempty"`  // it has failed, and is not proven to have ended
	Ineligible        string `json:"unfit,omitempty"` // why one that should run on every node is not started
	Down              bool   `json:"down,omitempty"`  // it has not served since a StepDown
	// how long its newest start took, until it served; only while GroupState.Dark is set
	StartDuration time.Duration `json:"start_ns,omitempty"`
}

// Leaderless is the newest time for which a node knew no leader, if it was long enough for leases to end. Both instants
// are of the node's wall clock, for people.
type Leaderless struct {
	Since    time.Time `json:"since,omitzero"`
	Until    time.Time `json:"until,omitzero"`
	Rebooted bool      `json:"off,omitempty"` // its machine was started meanwhile
	Why      string    `json:"why,omitempty"` // as the node knows
}

// SteadyAfter is how long a group must have been online before its former failures no longer count.
const SteadyAfter = 10 * time.Second
