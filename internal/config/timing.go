package config

import (
	"slices"
	"strings"
	"time"

	"hacluster/internal/lease"
	"hacluster/internal/schema"
)

// KernelLease is the key kernel_lease: the kernel layer that ends the lease of a dead or frozen node.
type KernelLease string

const (
	// the gate where every possible owner supports it, decided when the configuration is applied
	KernelAuto    KernelLease = "auto"
	KernelGate    KernelLease = "gate"    // the gate, always
	KernelAddress KernelLease = "address" // the lifetime of the address, always
)

var kernelLeases = []KernelLease{KernelAuto, KernelGate, KernelAddress}

// Layers lists the layers that the key can select. The first one is used when nothing is known of the nodes.
func (k KernelLease) Layers() []lease.Layer {
	switch k {
	case KernelGate:
		return []lease.Layer{lease.Gate}
	case KernelAddress:
		return []lease.Layer{lease.Address}
	}
	return []lease.Layer{lease.Address, lease.Gate}
}

// parseProfile reads the key timing.
func parseProfile(t *schema.Table) lease.Profile {
	if t.Value("timing") == "wan" {
		t.Fault("timing", `write timing = "standard"`, `the profile "wan" was replaced by "standard"`)
		return lease.Standard
	}
	return schema.Enum(t, "timing", lease.Standard, lease.Profiles)
}

// parseTiming reads the profile, the layer and the overrides, which must be valid on every layer that the key can
// select. known is the layer that was selected; a layer that the key cannot select is ignored.
func parseTiming(t *schema.Table, known lease.Layer) (KernelLease, lease.Timing) {
	profile := parseProfile(t)
	kernel := schema.Enum(t, "kernel_lease", KernelAuto, kernelLeases)
	o := t.Sub("timing_override")
	before := t.Faults()
	get := func(key string) time.Duration { return o.Duration(key, 0, schema.Positive) }
	overrides := lease.Overrides{
		Heartbeat: get("heartbeat"), Lease: get("lease"), Patient: get("patient_lease"), Longest: get("longest_lease"),
		Suspect:       get("suspect"),
		RaftHeartbeat: get("raft_heartbeat"), RaftElection: get("raft_election"), RaftLease: get("raft_leader_lease"),
	}
	o.Done()
	layers := kernel.Layers()
	timings, faults := map[lease.Layer]lease.Timing{}, map[lease.Layer][]string{}
	for _, l := range layers {
		timing, err := lease.Derive(profile, l, overrides)
		timings[l] = timing
		if err != nil {
			faults[l] = strings.Split(err.Error(), "\n")
		}
	}
	if t.Faults() == before { // sums of values that are themselves wrong would only confuse
		reportTimings(t, o, layers, faults)
	}
	if !slices.Contains(layers, known) {
		known = layers[0]
	}
	return kernel, timings[known]
}

// reportTimings reports every fault once. A fault that exists only on some of the layers is reported with their names.
func reportTimings(t, o *schema.Table, layers []lease.Layer, faults map[lease.Layer][]string) {
	for i, l := range layers {
		for _, fault := range faults[l] {
			everywhere := true
			for _, other := range layers {
				everywhere = everywhere && slices.Contains(faults[other], fault)
			}
			switch {
			case !everywhere:
				reportTiming(t, o, "with kernel_lease "+string(l)+": "+fault, fault)
			case i == 0:
				reportTiming(t, o, fault, fault)
			}
		}
	}
}

// reportTiming reports a violated relation, at the override that comes first in it.
func reportTiming(t, o *schema.Table, reason, relation string) {
	hint := "change the override, or remove it and choose another timing profile"
	if reason != relation {
		hint = "change or remove the override, or write the kernel_lease that it is meant for"
	}
	for _, word := range strings.Fields(relation) {
		if o.Has(word) {
			o.Fault(word, hint, "%s", reason)
			return
		}
	}
	t.Fault("timing_override", hint, "%s", reason)
}
