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
		return []lease.Layer{lease.Filter}
	case KernelAddress:
		return []lease.Layer{lease.Address}
	}
	return []lease.Layer{lease.Address, lease.Filter}
}

// parseProfile reads the key timing.
func parseProfile(t *schema.Table) lease.Profile {
	if t.Value("timing") == "wan" {
		t.Errorf("timing", `write timing = "standard"`, `the profile "wan" was replaced by "standard"`)
		return lease.Standard
	}
	return schema.Enum(t, "timing", lease.Standard, lease.Profiles)
}

// parseTiming reads the profile, the layer and the overrides, which must be valid on every layer that the key can
// select. known is the layer that was selected; a layer that the key cannot select is ignored.
func parseTiming(t *schema.Table, selected lease.Layer) (KernelLease, lease.Timing) {
	profile := parseProfile(t)
	kernel := schema.Enum(t, "kernel_lease", KernelAuto, kernelLeases)
	overrideTable := t.Sub("timing_override")
	before := t.ErrorCount()
	get := func(key string) time.Duration { return overrideTable.Duration(key, 0, schema.Positive) }
	overrides := lease.Overrides{
		Heartbeat: get("heartbeat"), Lease: get("lease"), Patient: get("patient_lease"), Longest: get("longest_lease"),
		Suspect:       get("suspect"),
		RaftHeartbeat: get("raft_heartbeat"), RaftElection: get("raft_election"), RaftLease: get("raft_leader_lease"),
	}
	overrideTable.RejectUnknownKeys()
	layers := kernel.Layers()
	timings, errs := map[lease.Layer]lease.Timing{}, map[lease.Layer][]string{}
	for _, l := range layers {
		timing, err := lease.Derive(profile, l, overrides)
		timings[l] = timing
		if err != nil {
			errs[l] = strings.Split(err.Error(), "\n")
		}
	}
	if t.ErrorCount() == before { // sums of values that are themselves wrong would only confuse
		reportTimingErrors(t, overrideTable, layers, errs)
	}
	if !slices.Contains(layers, selected) {
		selected = layers[0]
	}
	return kernel, timings[selected]
}

// reportTimingErrors reports every fault once. A fault that exists only on some of the layers is reported with their names.
func reportTimingErrors(t, overrideTable *schema.Table, layers []lease.Layer, errs map[lease.Layer][]string) {
	for i, l := range layers {
		for _, violation := range errs[l] {
			everywhere := true
			for _, other := range layers {
				everywhere = everywhere && slices.Contains(errs[other], violation)
			}
			switch {
			case !everywhere:
				reportTimingError(t, overrideTable, "with kernel_lease "+string(l)+": "+violation, violation)
			case i == 0:
				reportTimingError(t, overrideTable, violation, violation)
			}
		}
	}
}

// reportTimingError reports a violated relation, at the override that comes first in it.
func reportTimingError(t, overrideTable *schema.Table, reason, relation string) {
	hint := "change the override, or remove it and choose another timing profile"
	if reason != relation {
		hint = "change or remove the override, or write the kernel_lease that it is meant for"
	}
	for _, word := range strings.Fields(relation) {
		if overrideTable.Has(word) {
			overrideTable.Errorf(word, hint, "%s", reason)
			return
		}
	}
	t.Errorf("timing_override", hint, "%s", reason)
}
