package apply

import (
	"fmt"
	"maps"
	"slices"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/lease"
)

// filterSupport is a member that may own groups, and its support for the gate.
type filterSupport struct {
	name           string
	responds       bool   // and has said whether it supports the gate
	hasFilter      bool   // its kernel supports the gate
	hasOwnLease    bool   // it has none, and leases of its own length instead: it does not concern the others
	noFilterReason string // why not
}

// layerChoice is the result of the key kernel_lease.
type layerChoice struct {
	layer          lease.Layer
	fallbackReason string   // the lifetime is used and not the gate; empty: as written
	warnings       []string // about what is allowed and will not work yet
}

// describe describes the resolution in half a sentence.
func (r layerChoice) describe() string {
	switch {
	case r.layer == lease.Filter:
		return "kernel lease: gate"
	case r.fallbackReason != "":
		return "kernel lease: address lifetime, because " + r.fallbackReason
	}
	return "kernel lease: address lifetime"
}

// resolveLayer decides which layer enforces leases in the whole cluster. Under auto a member that does not respond can
// neither bring the gate into force nor end it: an apply while a node is down must not change the layer of the others,
// and that node owns nothing before it supports the gate. The error names the node and what to do.
func resolveLayer(key config.KernelLease, current lease.Layer, members []filterSupport) (layerChoice, error) {
	if !slices.Contains(key.Layers(), lease.Filter) {
		return layerChoice{layer: lease.Address}, nil
	}
	r := layerChoice{layer: lease.Filter}
	usesClusterLayer := func(m filterSupport) bool { return !m.hasOwnLease }
	if key == config.KernelAuto && len(members) > 0 && !slices.ContainsFunc(members, usesClusterLayer) {
		return layerChoice{layer: lease.Address, fallbackReason: "no node carries the gate"}, nil
	}
	for _, m := range members {
		switch {
		case m.responds && (m.hasFilter || m.hasOwnLease):
		case m.responds && key == config.KernelGate:
			return r, api.Errorf(api.CodeRefused,
				`load nf_tables there (modprobe nf_tables), or write kernel_lease = "auto" or "address"`,
				"kernel_lease is gate, and node %s says that its kernel does not carry it: %s", m.name, m.noFilterReason)
		case key == config.KernelGate:
			r.warnings = append(r.warnings, fmt.Sprintf("node %s does not respond: it cannot own anything until it says that "+
				"its kernel carries the gate", m.name))
		case m.responds:
			return layerChoice{layer: lease.Address, fallbackReason: "node " + m.name + ": " + m.noFilterReason}, nil
		case current != lease.Filter && r.layer == lease.Filter:
			r = layerChoice{layer: lease.Address, fallbackReason: "node " + m.name + " does not respond"} // unless another has a reason
		}
	}
	return r, nil
}

// collectFilterSupport are the members that may own groups, by the reports that this leader has.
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

// filterSupportFromReport is what the report of a member says. An agent that has just begun sends heartbeats before it has a report:
// to take that for a kernel without the gate would make the leases of the whole cluster longer until the next apply.
func filterSupportFromReport(name string, reachable bool, r cluster.Report) filterSupport {
	return filterSupport{name: name, responds: reachable && (r.HasFilter || r.NoFilterReason != ""), hasFilter: r.HasFilter, hasOwnLease: !r.HasFilter && r.ExpiresInTime(),
		noFilterReason: r.NoFilterReason}
}
