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

// carrier is a member that may own groups, and its support for the gate.
type carrier struct {
	name     string
	responds bool   // and has said whether it supports the gate
	gate     bool   // its kernel supports the gate
	slower   bool   // it has none, and leases of its own length instead: it does not concern the others
	why      string // why not
}

// resolution is the result of the key kernel_lease.
type resolution struct {
	layer    lease.Layer
	why      string   // the lifetime is used and not the gate; empty: as written
	warnings []string // about what is allowed and will not work yet
}

// say describes the resolution in half a sentence.
func (r resolution) say() string {
	switch {
	case r.layer == lease.Filter:
		return "kernel lease: gate"
	case r.why != "":
		return "kernel lease: address lifetime, because " + r.why
	}
	return "kernel lease: address lifetime"
}

// resolveLayer decides which layer enforces leases in the whole cluster. Under auto a member that does not respond can
// neither bring the gate into force nor end it: an apply while a node is down must not change the layer of the others,
// and that node owns nothing before it supports the gate. The error names the node and what to do.
func resolveLayer(key config.KernelLease, inForce lease.Layer, members []carrier) (resolution, error) {
	if !slices.Contains(key.Layers(), lease.Filter) {
		return resolution{layer: lease.Address}, nil
	}
	r := resolution{layer: lease.Filter}
	carried := func(m carrier) bool { return !m.slower }
	if key == config.KernelAuto && len(members) > 0 && !slices.ContainsFunc(members, carried) {
		return resolution{layer: lease.Address, why: "no node carries the gate"}, nil
	}
	for _, m := range members {
		switch {
		case m.responds && (m.gate || m.slower):
		case m.responds && key == config.KernelGate:
			return r, api.Errorf(api.CodeRefused,
				`load nf_tables there (modprobe nf_tables), or write kernel_lease = "auto" or "address"`,
				"kernel_lease is gate, and node %s says that its kernel does not carry it: %s", m.name, m.why)
		case key == config.KernelGate:
			r.warnings = append(r.warnings, fmt.Sprintf("node %s does not respond: it cannot own anything until it says that "+
				"its kernel carries the gate", m.name))
		case m.responds:
			return resolution{layer: lease.Address, why: "node " + m.name + ": " + m.why}, nil
		case inForce != lease.Filter && r.layer == lease.Filter:
			r = resolution{layer: lease.Address, why: "node " + m.name + " does not respond"} // unless another has a reason
		}
	}
	return r, nil
}

// carriers are the members that may own groups, by the reports that this leader has.
func (l *Leader) carriers(st cluster.State) []carrier {
	since, reports, _, _ := l.Controller.NodeReports()
	var out []carrier
	for _, name := range slices.Sorted(maps.Keys(st.Nodes)) {
		if st.Nodes[name].Role == cluster.RoleWitness {
			continue
		}
		last, seen := since[name]
		r := reports[name]
		out = append(out, carrierOf(name, seen && last <= l.Timing().Suspect, r))
	}
	return out
}

// carrierOf is what the report of a member says. An agent that has just begun sends heartbeats before it has a report:
// to take that for a kernel without the gate would make the leases of the whole cluster longer until the next apply.
func carrierOf(name string, heard bool, r cluster.Report) carrier {
	return carrier{name: name, responds: heard && (r.HasFilter || r.NoFilterReason != ""), gate: r.HasFilter, slower: !r.HasFilter && r.ExpiresInTime(),
		why: r.NoFilterReason}
}
