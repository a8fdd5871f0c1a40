package apply

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/resources"
)

// unitsOf lists the systemd units of a configuration.
func unitsOf(c config.Cluster) (out []string) {
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if r.Spec.Unit != "" {
				out = append(out, r.Spec.Unit)
			}
		}
	}
	return out
}

// lackingUnits returns the units that no possible owner of their group has. If some have one, there is a warning for
// the others.
func lackingUnits(next config.Cluster, owners map[string][]string,
	said map[string]lacks) (absent map[string]config.MissingUnit, warnings []string) {
	absent = map[string]config.MissingUnit{}
	for _, g := range next.Groups {
		for _, u := range unitsOf(config.Cluster{Groups: []config.Group{g}}) {
			a := config.MissingUnit{}
			for _, node := range owners[g.Name] {
				if near, no := said[node].Absent[u]; no {
					a.Nodes, a.Nearest = append(a.Nodes, node), cmp.Or(a.Nearest, near)
				}
			}
			switch {
			case len(a.Nodes) == 0:
			case len(a.Nodes) == len(owners[g.Name]):
				absent[u] = a
			default:
				warnings = append(warnings, fmt.Sprintf("group %s cannot move to every node: unit %s is not installed on %s",
					g.Name, u, strings.Join(a.Nodes, ", ")))
			}
		}
	}
	return absent, warnings
}

// checkHollow refuses units that only stand for others: such a service could run on two nodes (S2).
func checkHollow(owners map[string][]string, said map[string]lacks) error {
	var faults []string
	for _, node := range slices.Concat(slices.Collect(maps.Values(owners))...) {
		faults = append(faults, said[node].Hollow...)
	}
	slices.Sort(faults)
	return refuse(slices.Compact(faults), "correct the file, and apply it again", "a unit cannot be a resource")
}

// aliases finds units that are there under two names: each resource would stop the service of the other one. name is
// resources.UnitName.
func aliases(units []string, name func(unit string) string) (faults []string) {
	first := map[string]string{}
	for _, u := range units {
		real := name(u)
		if first[real] = cmp.Or(first[real], u); first[real] != u {
			faults = append(faults, fmt.Sprintf("%s and %s are two names of one unit; write %s, and in one resource only",
				first[real], u, real))
		}
	}
	return faults
}

// unitsOn lists the units of a configuration that run on every node, or on an owner.
func unitsOn(c config.Cluster, where cluster.RunOn) (out []string) {
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if r.Spec.Unit != "" && r.RunOn == where {
				out = append(out, r.Spec.Unit)
			}
		}
	}
	return out
}

// checkPulls refuses a unit of every node that starts one of an owner. That one would run twice (S2), and its stop
// on the standby could take the first one along (L1).
func checkPulls(next config.Cluster, owners map[string][]string, said map[string]lacks) error {
	var faults []string
	owned := unitsOn(next, cluster.RunOnOwner)
	for _, node := range slices.Concat(slices.Collect(maps.Values(owners))...) {
		for unit, pulled := range said[node].Pulls { // order-free: sorted below
			for _, other := range pulled {
				if slices.Contains(owned, other) {
					faults = append(faults, fmt.Sprintf("%s: %s starts %s", node, unit, other))
				}
			}
		}
	}
	slices.Sort(faults)
	return refuse(slices.Compact(faults), "take it out of Requires=, Wants= and BindsTo= there, and reload systemd",
		"a unit that runs on every node starts one that belongs on the owner")
}

// checkExclusive refuses exclusive units that are no services (S2). What a socket or a timer has started goes on
// without it, and no kill ends a mount. This is no rule of the parser, which must accept what is in force.
func checkExclusive(next config.Cluster) error {
	var faults []string
	for _, g := range next.Groups {
		for _, r := range g.Resources {
			if r.Exclusive && r.Spec.Kind == resources.KindSystemd && path.Ext(r.Spec.Unit) != ".service" {
				faults = append(faults, fmt.Sprintf("group %s, resource %s: unit %s is no service", g.Name,
					r.Name, r.Spec.Unit))
			}
		}
	}
	return refuse(faults, "name the service, or write exclusive = false if two at once do no harm; "+
		"mount a shared device by the agent heartbeat:Filesystem", "only a service can be kept from running twice")
}

// programsOf lists the programs that the processes and scripts of a configuration need on a node before anything runs
// there. What a resource depends on may mount its programs.
func programsOf(c config.Cluster) (out []string) {
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if r.DependsOn == nil {
				out = append(out, r.Spec.Programs()...)
			}
		}
	}
	return out
}

// lackingPrograms warns of programs that a possible owner cannot execute.
func lackingPrograms(next config.Cluster, owners map[string][]string, said map[string]lacks) (warnings []string) {
	for _, g := range next.Groups {
		for _, node := range owners[g.Name] {
			for _, name := range programsOf(config.Cluster{Groups: []config.Group{g}}) {
				w := fmt.Sprintf("group %s cannot run on %s: %s there", g.Name, node, said[node].Programs[name])
				if said[node].Programs[name] != "" && !slices.Contains(warnings, w) {
					warnings = append(warnings, w)
				}
			}
		}
	}
	return warnings
}
