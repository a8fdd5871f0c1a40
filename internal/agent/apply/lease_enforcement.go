package apply

import (
	"fmt"
	"maps"
	"slices"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
)

// filterSupport describes whether one member supports the nftables filter.
type filterSupport struct {
	name           string
	responds       bool // the member is reachable and has reported whether it has the filter
	hasFilter      bool
	hasOwnLease    bool // it uses a lease length of its own instead of the filter, and does not constrain the others
	noFilterReason string
}

// layerChoice is what the lease_enforcement setting resolves to.
type layerChoice struct {
	layer          lease.Layer
	fallbackReason string // why "auto" chose address lifetimes instead of the filter
	warnings       []string
}

// describe returns a sentence for the reply message.
func (c layerChoice) describe() string {
	switch {
	case c.layer == lease.Filter:
		return "Split-brain protection: nftables"
	case c.fallbackReason != "":
		return "Split-brain protection: address lifetime, because " + c.fallbackReason
	}
	return "Split-brain protection: address lifetime"
}

// resolveLayer decides which kernel mechanism enforces leases in the whole cluster. It returns an error if
// the setting demands the filter and a member reports that it has none.
//
// With "auto", an unreachable member keeps the current choice, because applying a configuration while a node
// is down must not change the mechanism of the others. This is safe, because a node cannot own groups until
// it supports the required filter.
func resolveLayer(key config.LeaseEnforcement, current lease.Layer, members []filterSupport) (layerChoice, error) {
	if !slices.Contains(key.Layers(), lease.Filter) {
		return layerChoice{layer: lease.Address}, nil
	}
	r := layerChoice{layer: lease.Filter}
	usesClusterLayer := func(m filterSupport) bool { return !m.hasOwnLease }
	if key == config.EnforcementAuto && len(members) > 0 && !slices.ContainsFunc(members, usesClusterLayer) {
		return layerChoice{layer: lease.Address, fallbackReason: "no node supports the nftables filter"}, nil
	}
	for _, m := range members {
		switch {
		case m.responds && (m.hasFilter || m.hasOwnLease):
			// This member does not stand in the way of the filter.
		case m.responds && key == config.EnforcementFilter:
			return r, api.Errorf(api.CodeRefused,
				`run "modprobe nf_tables" on that node, or set lease_enforcement to "auto" or "address"`,
				"lease_enforcement = \"gate\" requires the nftables filter, which node %s does not support: %s", m.name, m.noFilterReason)
		case key == config.EnforcementFilter:
			r.warnings = append(r.warnings, fmt.Sprintf("node %s is unreachable. It cannot own groups until it reports "+
				"that it supports the nftables filter", m.name))
		case m.responds:
			return layerChoice{layer: lease.Address, fallbackReason: "node " + m.name +
				" does not support the nftables filter: " + m.noFilterReason}, nil
		case current != lease.Filter && r.layer == lease.Filter:
			// A later member may give a better reason.
			r = layerChoice{layer: lease.Address, fallbackReason: "node " + m.name + " is unreachable"}
		}
	}
	return r, nil
}

// collectFilterSupport returns the filter support of all members according to their latest reports.
func (l *Leader) collectFilterSupport(st cluster.State) []filterSupport {
	since, reports, _, _ := l.Controller.NodeReports()
	var out []filterSupport
	for _, name := range slices.Sorted(maps.Keys(st.Nodes)) {
		if st.Nodes[name].Role == cluster.RoleWitness {
			continue
		}
		last, seen := since[name]
		r := reports[name]
		out = append(out, filterSupportFromReport(name, seen && last <= l.Timing().Suspect, r))
	}
	return out
}

// filterSupportFromReport interprets the report of a member. An agent that has just started sends heartbeats
// before it has a report. Mistaking that for a kernel without the filter would lengthen the leases of the
// whole cluster until the next apply.
func filterSupportFromReport(name string, reachable bool, r cluster.Report) filterSupport {
	hasReported := r.Abilities.Has(cluster.AbilityFilter) || r.Abilities.Lacks(cluster.AbilityFilter)
	return filterSupport{
		name:           name,
		responds:       reachable && hasReported,
		hasFilter:      r.Abilities.Has(cluster.AbilityFilter),
		hasOwnLease:    !r.Abilities.Has(cluster.AbilityFilter) && r.ExpiresInTime(),
		noFilterReason: r.Abilities.WhyNot(cluster.AbilityFilter),
	}
}
