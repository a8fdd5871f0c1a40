package apply

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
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

// findMissingUnits returns the units that no possible owner of their group has, and warnings for the units
// that only some owners lack. owners has the responding possible owners of each group.
func findMissingUnits(next config.Cluster, owners map[string][]string,
	responses map[string]preflightResponse) (absent map[string]config.MissingUnit, warnings []string) {
	absent = map[string]config.MissingUnit{}
	for _, g := range next.Groups {
		for _, u := range unitsOf(config.Cluster{Groups: []config.Group{g}}) {
			a := config.MissingUnit{}
			for _, node := range owners[g.Name] {
				if near, missing := responses[node].MissingUnits[u]; missing {
					a.Nodes = append(a.Nodes, node)
					a.Nearest = cmp.Or(a.Nearest, near)
				}
			}
			switch {
			case len(a.Nodes) == 0:
			case len(a.Nodes) == len(owners[g.Name]):
				absent[u] = a
			default:
				warnings = append(warnings, fmt.Sprintf("group %s cannot run on all of its possible owners: unit %s is "+
					"not installed on %s",
					g.Name, u, strings.Join(a.Nodes, ", ")))
			}
		}
	}
	return absent, warnings
}

// checkUnitsManageable refuses aliases and units that only stand in for other units. The real service could
// run on two nodes (S2).
func checkUnitsManageable(owners map[string][]string, responses map[string]preflightResponse) error {
	var problems []string
	for _, node := range slices.Concat(slices.Collect(maps.Values(owners))...) {
		problems = append(problems, responses[node].UnitErrors...)
	}
	slices.Sort(problems)
	return refuseIfAny(slices.Compact(problems), "correct the listed problems, and try again", "the cluster cannot manage a "+
		"unit of this configuration")
}

// findUnitAliases reports units that are configured under two names, because each resource would stop the
// service of the other. canonicalName resolves an alias.
func findUnitAliases(units []string, canonicalName func(unit string) string) (problems []string) {
	first := map[string]string{}
	for _, u := range units {
		real := canonicalName(u)
		if first[real] == "" {
			first[real] = u
		}
		if first[real] != u {
			problems = append(problems, fmt.Sprintf("%s and %s are names of the same unit. Use the name %s, in only one resource",
				first[real], u, real))
		}
	}
	return problems
}

// unitsRunningOn lists the units of the resources with the given RunOn setting.
func unitsRunningOn(c config.Cluster, where cluster.RunOn) (out []string) {
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if r.Spec.Unit != "" && r.RunOn == where {
				out = append(out, r.Spec.Unit)
			}
		}
	}
	return out
}

// checkUnitDependencies refuses a unit that runs on every node and pulls in an owner-only unit. The
// owner-only unit would run twice (S2), and stopping it on the standby could stop the dependent unit too
// (L1).
func checkUnitDependencies(next config.Cluster, owners map[string][]string, responses map[string]preflightResponse) error {
	var problems []string
	owned := unitsRunningOn(next, cluster.RunOnOwner)
	for _, node := range slices.Concat(slices.Collect(maps.Values(owners))...) {
		for unit, pulled := range responses[node].UnitDependencies {
			for _, other := range pulled {
				if slices.Contains(owned, other) {
					problems = append(problems, fmt.Sprintf("%s: %s starts %s", node, unit, other))
				}
			}
		}
	}
	slices.Sort(problems)
	return refuseIfAny(slices.Compact(problems), "remove the dependency from Requires=, Wants= and BindsTo= of the "+
		"unit, and reload the systemd configuration",
		"a unit that runs on every node would start a unit that must run only on the owner")
}

// checkExclusiveUnits refuses exclusive units that are not services (S2). A process that a socket or timer
// has started outlives that unit, and a mount cannot be killed. The parser does not enforce this rule,
// because it must keep accepting configurations that are already applied.
func checkExclusiveUnits(next config.Cluster) error {
	var problems []string
	for _, g := range next.Groups {
		for _, r := range g.Resources {
			if r.Exclusive && r.Spec.Kind == resources.KindSystemd && path.Ext(r.Spec.Unit) != ".service" {
				problems = append(problems, fmt.Sprintf("group %s, resource %s: unit %s is not a .service unit", g.Name,
					r.Name, r.Spec.Unit))
			}
		}
	}
	return refuseIfAny(problems, "use the name of the .service unit, or set exclusive = false if the unit may run on "+
		"two nodes at the same time. To mount a shared device, use the OCF agent heartbeat:Filesystem", "only .service units can be exclusive")
}

// programsOf lists the programs that must be installed for the processes, scripts and announce commands of a
// configuration. It skips resources with dependencies, because a dependency may mount their programs.
func programsOf(c config.Cluster) (out []string) {
	for _, g := range c.Groups {
		if len(g.AnnounceCommand) > 0 {
			out = append(out, g.AnnounceCommand[0])
		}
		for _, r := range g.Resources {
			if r.DependsOn == nil {
				out = append(out, r.Spec.Programs()...)
			}
		}
	}
	return out
}

// warnUnusablePrograms warns about programs that a possible owner cannot execute.
func warnUnusablePrograms(next config.Cluster, owners map[string][]string,
	responses map[string]preflightResponse) (warnings []string) {
	for _, g := range next.Groups {
		for _, node := range owners[g.Name] {
			for _, name := range programsOf(config.Cluster{Groups: []config.Group{g}}) {
				w := fmt.Sprintf("group %s cannot run on %s: %s", g.Name, node, responses[node].ProgramErrors[name])
				if responses[node].ProgramErrors[name] != "" && !slices.Contains(warnings, w) {
					warnings = append(warnings, w)
				}
			}
		}
	}
	return warnings
}
