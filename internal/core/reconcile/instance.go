package reconcile

import (
	"cmp"
	"slices"
	"time"

	"hacluster/internal/core/cluster"
)

// Key identifies a resource within a configuration.
type Key struct{ Group, Resource string }

// String returns the key as GROUP/RESOURCE.
func (k Key) String() string { return k.Group + "/" + k.Resource }

// Settings is everything that the caller needs to open a driver for a resource. The Reconciler only compares settings.
// All settings that are passed to one Reconciler must have the same dynamic type.
type Settings interface {
	// Equal reports whether an instance with these settings can stay open when next is configured.
	Equal(next Settings) bool
	// NeedsRestart reports whether a resource that runs with these settings must be stopped before next can apply. If
	// not, both settings control the same unit, process or address.
	NeedsRestart(next Settings) bool
}

// Definition is a resource as one version of the configuration describes it.
type Definition struct {
	Key      Key
	Policy   cluster.ResourcePolicy
	Settings Settings
	// StaysWithGroup marks a virtual IP that needs its dependencies only to arrive, because the configuration names none.
	StaysWithGroup bool
	// Backends lists the resources of the group to which this one forwards requests.
	Backends []string
	// IsWebServer marks a service whose running requests finish before planned work stops it or its virtual IP.
	IsWebServer bool
	// HeldPorts lists the ports of a web server on which clients wait while the cluster starts it.
	HeldPorts []uint16
}

// Instance is a resource with one particular definition on this node. The caller keeps a driver and a Machine for each
// open instance. The definition never changes: a new configuration replaces the instance.
type Instance struct {
	Definition

	// Added is true if a configuration change added the resource while this process was running.
	Added bool
	// ReadyStart is the MachineConfig.ReadyStart that the instance takes over from its predecessor.
	ReadyStart time.Time
	// Observed must be set by the caller before each pass.
	Observed Observation

	deferred   *deferredChange // set while the instance keeps running with outdated settings
	retirement *retirement     // set once the instance has to stop permanently

	waitingSince time.Time // wall-clock time of the first pass in which the instance waited for a predecessor
}

// IsRetiring reports whether the instance is being stopped because the configuration changed or removed its resource.
func (inst *Instance) IsRetiring() bool { return inst.retirement != nil }

// IsOutdated reports whether the instance is open although the current configuration no longer has its definition.
func (inst *Instance) IsOutdated() bool { return inst.IsRetiring() || inst.deferred != nil }

// Observation is the state of an instance at the start of a pass. Machine.Observe creates it, and the caller adds what
// only the driver knows.
type Observation struct {
	Resource Resource
	// NextHealthChange is when the health status may change without a new probe result. It is zero if it cannot.
	NextHealthChange time.Time
	// Lingers is true for a virtual IP that is offline but has not been removed from its interface yet.
	Lingers bool

	readyStart time.Time // for a successor
}

// Observe returns the Machine's input for a pass of the Reconciler.
func (m *Machine) Observe(now time.Time) Observation {
	return Observation{
		Resource:         m.TakeSnapshot(now),
		NextHealthChange: m.NextHealthChange(),
		readyStart:       m.readyStart,
	}
}

// Restore adds an active instance for a resource that may already be running with the given definition, for example
// because the previous agent started it. The caller opens the instance. Restore must precede the first pass.
func (r *Reconciler) Restore(def Definition) *Instance {
	inst := &Instance{Definition: def}
	r.activate(inst)
	return inst
}

// Instances returns the open instances: first the active ones, sorted by key, then the retiring ones.
func (r *Reconciler) Instances() []*Instance { return slices.Concat(r.active, r.retiring) }

// Upcoming returns the definitions that are due to be opened: those of the pending configuration if there is one, and
// otherwise those that wait for a retiring instance.
func (r *Reconciler) Upcoming() []Definition {
	if r.pending != nil {
		return slices.Clone(r.pending.Resources)
	}
	var defs []Definition
	for _, inst := range r.waiting {
		defs = append(defs, inst.Definition)
	}
	return defs
}

func (r *Reconciler) activate(inst *Instance) {
	i, _ := slices.BinarySearchFunc(r.active, inst.Key, compareWithKey)
	r.active = slices.Insert(r.active, i, inst)
}

// findActive returns the active instance with the given key, or nil.
func (r *Reconciler) findActive(key Key) *Instance {
	if i, found := slices.BinarySearchFunc(r.active, key, compareWithKey); found {
		return r.active[i]
	}
	return nil
}

func compareWithKey(inst *Instance, key Key) int {
	return cmp.Or(cmp.Compare(inst.Key.Group, key.Group), cmp.Compare(inst.Key.Resource, key.Resource))
}
