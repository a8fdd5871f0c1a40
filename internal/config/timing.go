package config

import (
	"slices"
	"time"

	"hacluster/internal/base/schema"
	"hacluster/internal/core/lease"
)

// LeaseEnforcement is the value of lease_enforcement. It selects how the kernel enforces lease expiry if the agent is
// dead or frozen.
type LeaseEnforcement string

const (
	// EnforcementAuto selects the nftables filter if all possible owners support it when the configuration is
	// applied.
	EnforcementAuto    LeaseEnforcement = "auto"
	EnforcementFilter  LeaseEnforcement = "gate"    // always use the nftables filter
	EnforcementAddress LeaseEnforcement = "address" // always use the address lifetime
)

var enforcementMethods = []LeaseEnforcement{EnforcementAuto, EnforcementFilter, EnforcementAddress}

// Layers returns the layers that k can select. The first is used if the capabilities of the nodes are
// unknown.
func (k LeaseEnforcement) Layers() []lease.Layer {
	switch k {
	case EnforcementFilter:
		return []lease.Layer{lease.Filter}
	case EnforcementAddress:
		return []lease.Layer{lease.Address}
	}
	return []lease.Layer{lease.Address, lease.Filter}
}

// parseProfile reads the key timing.
func parseProfile(t *schema.Table) lease.Profile {
	if t.Value("timing") == "wan" {
		t.Errorf("timing", `set timing = "standard"`, `the profile "wan" was replaced by "standard"`)
		return lease.Standard
	}
	return schema.Enum(t, "timing", lease.Standard, lease.Profiles)
}

// parseTiming reads timing, lease_enforcement and [timing_override]. The overrides must be valid for every layer
// that lease_enforcement can select. It returns the timing for the selected layer, or for the default layer if
// lease_enforcement does not allow that one.
func parseTiming(t *schema.Table, selected lease.Layer) (LeaseEnforcement, lease.Timing) {
	profile := parseProfile(t)
	kernel := schema.Enum(t, "lease_enforcement", EnforcementAuto, enforcementMethods)
	overrideTable := t.Sub("timing_override")
	before := t.ErrorCount()
	get := func(key string) time.Duration { return overrideTable.Duration(key, 0, schema.Positive) }
	overrides := lease.Overrides{
		Heartbeat: get("heartbeat"), Lease: get("lease"), ExtendedLease: get("extended_lease"), Longest: get("max_lease"),
		Suspect:       get("suspect_after"),
		RaftHeartbeat: get("raft_heartbeat"), RaftElection: get("raft_election"), RaftLease: get("raft_leader_lease"),
	}
	overrideTable.RejectUnknownKeys()
	layers := kernel.Layers()
	timings, errs := map[lease.Layer]lease.Timing{}, map[lease.Layer][]lease.Violation{}
	for _, l := range layers {
		timing, err := lease.Derive(profile, l, overrides)
		timings[l] = timing
		if err != nil {
			errs[l] = timing.Violations()
		}
	}
	if t.ErrorCount() == before { // Constraints between values that are themselves invalid would only confuse.
		reportTimingErrors(t, overrideTable, layers, errs)
	}
	if !slices.Contains(layers, selected) {
		selected = layers[0]
	}
	return kernel, timings[selected]
}

// reportTimingErrors records each violated timing constraint once. If only some layers violate it, the
// message names the layer.
func reportTimingErrors(t, overrideTable *schema.Table, layers []lease.Layer, errs map[lease.Layer][]lease.Violation) {
	for i, l := range layers {
		for _, violation := range errs[l] {
			onAllLayers := true
			for _, other := range layers {
				isSame := func(v lease.Violation) bool { return v.Text == violation.Text }
				onAllLayers = onAllLayers && slices.ContainsFunc(errs[other], isSame)
			}
			switch {
			case !onAllLayers:
				reportTimingError(t, overrideTable, `with lease_enforcement = "`+string(l)+`": `+violation.Text, violation)
			case i == 0:
				reportTimingError(t, overrideTable, violation.Text, violation)
			}
		}
	}
}

// reportTimingError records a violated constraint at the first override that it involves.
func reportTimingError(t, overrideTable *schema.Table, reason string, violation lease.Violation) {
	hint := "change the override, or remove it and choose another timing profile"
	if reason != violation.Text {
		hint = "change or remove the override, or set lease_enforcement to the method that the override is meant for"
	}
	for _, key := range violation.Keys {
		if overrideTable.Has(key) {
			overrideTable.Errorf(key, hint, "%s", reason)
			return
		}
	}
	t.Errorf("timing_override", hint, "%s", reason)
}
