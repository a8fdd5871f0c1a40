package config

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"hacluster/health"
	"hacluster/internal/base/schema"
	"hacluster/internal/base/text"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// roster lists the nodes that the configuration may refer to.
type roster struct {
	members   []string // empty if the nodes are unknown, in which case any name is accepted
	witnesses []string
	source    string // where members came from, for messages
}

// newRoster combines the nodes listed in the file with those of the running cluster, and rejects
// contradictions.
func newRoster(t *schema.Table, nodes, witnesses []schema.Elem, env Environment) roster {
	r := roster{members: schema.Values(nodes), witnesses: append(schema.Values(witnesses), env.Witnesses...),
		source: "the list of nodes"}
	if !t.Has("nodes") {
		r.members, r.source = env.Members, "the cluster"
	}
	for _, e := range nodes {
		checkNodeName(t, "nodes", e)
	}
	for _, e := range witnesses {
		checkNodeName(t, "witnesses", e)
	}
	for _, e := range witnesses {
		switch {
		case slices.Contains(schema.Values(nodes), e.Value):
			t.ErrorfAt(e.Line, "witnesses", "remove it from one of the lists", "%q is listed in both nodes and witnesses", e.Value)
		case slices.Contains(env.Members, e.Value):
			t.ErrorfAt(e.Line, "witnesses", "move the name to the key \"nodes\". A node keeps the role with which it joined",
				"%q is a member of the cluster, not a witness", e.Value)
		}
	}
	for _, e := range nodes {
		if slices.Contains(env.Witnesses, e.Value) {
			t.ErrorfAt(e.Line, "nodes", "move the name to the key \"witnesses\". A node keeps the role with which it joined",
				"%q is a witness of the cluster, not a member", e.Value)
		}
	}
	return r
}

// checkNodeName rejects an element of the array at key that is not a valid name.
func checkNodeName(t *schema.Table, key string, e schema.Elem) {
	if !schema.IsName(e.Value) {
		t.ErrorfAt(e.Line, key, nameHint, "%s is not a valid name", schema.FormatValue(e.Value))
	}
}

// checkOwnerNames rejects owners that are witnesses, unknown nodes or invalid names.
func (r roster) checkOwnerNames(t *schema.Table, key string, owners []schema.Elem) {
	for _, e := range owners {
		switch {
		case slices.Contains(r.witnesses, e.Value):
			t.ErrorfAt(e.Line, key, "remove the name from the list", "node %q is a witness and cannot run groups", e.Value)
		case len(r.members) == 0 || slices.Contains(r.members, e.Value):
			checkNodeName(t, key, e)
		default:
			hint := cmp.Or(text.DidYouMean(e.Value, r.members), "the members are: "+strings.Join(r.members, ", "))
			t.ErrorfAt(e.Line, key, hint, "node %q is not in %s", e.Value, r.source)
		}
	}
}

// checkRelations rejects contradictions between values that are each valid on their own. nodes maps the
// addresses of the nodes to their names.
func checkRelations(groups []*parsedGroup, owners roster, nodes map[netip.Addr]string) {
	names := map[string]bool{}
	addresses := map[netip.Addr]string{}
	for a, node := range nodes {
		addresses[a] = "node " + node + " as its own address"
	}
	units := map[string]string{}
	for _, p := range groups {
		checkUniqueName(p.table, "there are two groups", p.group.Name, names)
		owners.checkOwnerNames(p.table, "preferred_owners", p.preferredOwners)
		for _, r := range p.resources {
			owners.checkOwnerNames(r.table, "possible_owners", r.possibleOwners)
			p.checkUniqueAddressAndUnit(r, addresses, units)
		}
		if p.hasUnknownKey() { // The remaining errors might only be consequences of a misspelled key.
			continue
		}
		p.checkResourceNames()
		p.checkOwners(owners)
		p.checkStandby()
		p.checkDependencies()
	}
	checkStartOrder(groups)
	checkSharedUnits(groups, units)
}

// checkSharedUnits rejects resources of type shared whose unit is not in units, the units that other
// resources run.
func checkSharedUnits(groups []*parsedGroup, units map[string]string) {
	for _, p := range groups {
		for _, r := range p.resources {
			if unit := r.resource.Spec.Unit; unit != "" && r.resource.Spec.Kind == resources.KindShared && units[unit] == "" {
				r.table.Errorf("unit", `set type = "systemd" in one of the groups that use the unit`,
					"no resource starts and stops the shared unit %s", unit)
			}
		}
	}
}

// checkStartOrder rejects unknown groups and cycles in start_after.
func checkStartOrder(groups []*parsedGroup) {
	byName, after := map[string]*parsedGroup{}, map[string][]string{}
	var names []string
	for _, p := range groups {
		byName[p.group.Name] = p
		names = append(names, p.group.Name)
		after[p.group.Name] = p.group.StartAfter
	}
	for _, p := range groups {
		for _, e := range p.startAfter {
			if byName[e.Value] == nil {
				p.table.ErrorfAt(e.Line, "start_after", cmp.Or(text.DidYouMean(e.Value, names), "the groups are: "+strings.Join(names, ", ")),
					"group %q does not exist", e.Value)
			}
		}
	}
	for _, cycle := range findCycles(names, after) {
		byName[cycle[0]].table.Errorf("start_after", "remove one of the start_after entries", "the start order has a cycle: %s",
			strings.Join(cycle, " -> "))
	}
}

// hasUnknownKey reports whether the group or one of its resources has an unknown key.
func (p *parsedGroup) hasUnknownKey() bool {
	return p.table.HasUnknownKey() ||
		slices.ContainsFunc(p.resources, func(r *parsedResource) bool { return r.table.HasUnknownKey() })
}

// checkResourceNames rejects a group without resources, and duplicate resource names.
func (p *parsedGroup) checkResourceNames() {
	if len(p.resources) == 0 && (!p.table.Has("resource") || p.table.IsEmptyArray("resource")) {
		p.table.Errorf("resource", "add at least one [[group.resource]] table, or remove the group",
			"group %q has no resources", p.group.Name)
	}
	seen := map[string]bool{}
	for _, r := range p.resources {
		checkUniqueName(r.table, "group "+p.group.Name+" has two resources", r.resource.Name, seen)
	}
}

// checkUniqueName rejects name if it is already in seen, and adds it to seen.
func checkUniqueName(t *schema.Table, messagePrefix, name string, seen map[string]bool) {
	if name != "" && seen[name] {
		t.Errorf("name", "rename one of them", "%s named %q", messagePrefix, name)
	}
	seen[name] = true
}

// checkUniqueAddressAndUnit rejects a resource whose address or unit is already in use anywhere in the
// cluster. The maps describe the users so far, and r is added to them.
func (p *parsedGroup) checkUniqueAddressAndUnit(r *parsedResource, addresses map[netip.Addr]string, units map[string]string) {
	description := "resource " + r.resource.Name + " of group " + p.group.Name
	if r.resource.Spec.Address.IsValid() {
		a := r.resource.Spec.Address.Addr()
		if other, ok := addresses[a]; ok {
			r.table.Errorf("address", "choose an unused address", "%v is already used by %s", a, other)
		}
		addresses[a] = description
	}
	if unit := r.resource.Spec.Unit; unit != "" && r.resource.Spec.Kind != resources.KindShared {
		if other, ok := units[unit]; ok {
			r.table.Errorf("unit", `only one resource can manage a unit. To use it in another group, set type = "shared" there`,
				"%s is already managed by %s", unit, other)
		}
		units[unit] = description
	}
	if cgroup := r.resource.Spec.Cgroup; cgroup != "" { // A slice is a unit too.
		if other, ok := units[cgroup]; ok {
			r.table.Errorf("cgroup", "give each resource its own slice, because had kills all containers in the slice",
				"%s is already used by %s", cgroup, other)
		}
		units[cgroup] = description
	}
}

// checkOwners rejects a group without a possible owner, and preferred owners that are not possible owners.
func (p *parsedGroup) checkOwners(owners roster) {
	possible, limited := p.group.possibleOwners()
	if !limited {
		return
	}
	if len(possible) == 0 {
		p.table.Errorf("resource", "list at least one common node in possible_owners of all resources",
			"no node is a possible owner of all resources of group %q", p.group.Name)
		return
	}
	for _, e := range p.preferredOwners {
		exists := len(owners.members) == 0 || slices.Contains(owners.members, e.Value)
		if exists && !slices.Contains(possible, e.Value) && !slices.Contains(owners.witnesses, e.Value) {
			p.table.ErrorfAt(e.Line, "preferred_owners",
				"add the node to possible_owners of each resource that sets that key, or remove it from preferred_owners",
				"%q is not a possible owner of group %q", e.Value, p.group.Name)
		}
	}
}

// checkStandby requires that a group has a hot standby exactly if one of its services runs on every node.
func (p *parsedGroup) checkStandby() {
	hasHotService := false
	for _, r := range p.resources {
		if r.resource.RunOn != cluster.RunOnEveryNode || r.resource.ResourcePolicy.Address {
			continue
		}
		hasHotService = true
		if p.group.Standby == cluster.StandbyCold && r.resource.MonitorOnly {
			p.table.Errorf("standby", "remove the key",
				"the standby cannot be cold, because resource %s is monitored on every node", r.resource.Name)
		} else if p.group.Standby == cluster.StandbyCold {
			r.table.Errorf("run_on", `set standby = "hot" in the group, or run_on = "owner" in the resource`,
				"resource %q runs on every node, but group %q has a cold standby", r.resource.Name, p.group.Name)
		}
	}
	if p.group.Standby == cluster.StandbyHot && !hasHotService && len(p.resources) > 0 {
		p.table.Errorf("standby", `set run_on = "every-node" for the service that should run on the standby, or set standby = "cold"`,
			"group %q has a hot standby, but none of its resources runs on every node", p.group.Name)
	}
}

// checkDependencies rejects unknown names and cycles in depends_on, and resources that run on every node but
// depend on one that runs only on the owner.
func (p *parsedGroup) checkDependencies() {
	byName := map[string]*parsedResource{}
	var names []string
	for _, r := range p.resources {
		name := r.resource.Name
		byName[name] = r
		names = append(names, name)
	}
	for _, r := range p.resources {
		for _, name := range exprNames(r.resource.DependsOn) {
			other, ok := byName[name]
			switch {
			case !ok:
				hint := cmp.Or(text.DidYouMean(name, names), "the resources of the group are: "+strings.Join(names, ", "))
				r.table.Errorf("depends_on", hint, "resource %q does not exist in group %q", name, p.group.Name)
			case r.resource.RunOn == cluster.RunOnEveryNode && other.resource.RunOn == cluster.RunOnOwner:
				r.table.Errorf("depends_on", "reverse the dependency, or run both resources on every node",
					"resource %q could never start on a standby, because %q runs only on the owner", r.resource.Name, name)
			}
		}
	}
	for _, cycle := range findCycles(names, p.dependencyGraph()) {
		byName[cycle[0]].table.Errorf("depends_on", "remove one of the dependencies",
			"the dependencies have a cycle: %s", strings.Join(cycle, " -> "))
	}
}

// checkCircularProbes rejects a probe of a VIP that depends on the probed service, because neither would ever
// come online. It also rejects a probe of the VIP for a service that runs on every node, because each standby
// would probe the owner.
func checkCircularProbes(groups []*parsedGroup) {
	for _, p := range groups {
		for _, r := range p.resources {
			for _, vip := range p.resources {
				address := vip.resource.Spec.Address
				if !address.IsValid() || !anyProbeTargets(r.resource.Probes, address.Addr()) {
					continue
				}
				runsOnStandby := r.resource.RunOn == cluster.RunOnEveryNode
				vipWaitsForService := hasPath(p.dependencyGraph(), vip.resource.Name, r.resource.Name)
				if runsOnStandby || vipWaitsForService {
					r.table.Errorf("probe", "probe 127.0.0.1 or another local address instead",
						"the probe connects to the virtual IP %v, so it cannot check resource %q on a node that does not have "+
							"the virtual IP yet", address.Addr(), r.resource.Name)
				}
			}
		}
	}
}

// anyProbeTargets reports whether one of the probes connects to a.
func anyProbeTargets(probes []health.Spec, a netip.Addr) bool {
	return slices.ContainsFunc(probes, func(s health.Spec) bool {
		got, err := netip.ParseAddr(s.TargetHost())
		return err == nil && got == a
	})
}

// findCycles returns one path for each cycle that a depth-first search in the order of names finds.
func findCycles(names []string, edges map[string][]string) [][]string {
	var found [][]string
	done := map[string]bool{}
	var walk func(path []string)
	walk = func(path []string) {
		last := path[len(path)-1]
		for _, next := range edges[last] {
			if i := slices.Index(path, next); i >= 0 {
				found = append(found, append(slices.Clone(path[i:]), next))
			} else if !done[next] {
				walk(append(slices.Clone(path), next))
			}
		}
		done[last] = true
	}
	for _, name := range names {
		if !done[name] {
			walk([]string{name})
		}
	}
	return found
}

// checkSideResourceDependencies rejects a side resource, which is never restarted, if essential resources
// depend on it. Its failure would stop them permanently without causing a failover.
func (p *parsedGroup) checkSideResourceDependencies() {
	graph := p.dependencyGraph()
	hasDuplicateNames := len(graph) < len(p.resources)
	hasCycles := len(findCycles(slices.Sorted(maps.Keys(graph)), graph)) > 0
	if hasDuplicateNames || hasCycles {
		return // Both have been reported already, and hasEssentialDependent would not terminate.
	}
	g := p.policy()
	for i, r := range g.Resources {
		if g.IsOptional(r) && hasEssentialDependent(g, r) {
			p.resources[i].table.Errorf("restart_action", "remove restart_action, or remove "+r.Name+" from depends_on",
				"other resources depend on %q, so its failure would stop them without a restart or failover", r.Name)
		}
	}
}

// hasEssentialDependent reports whether a resource that clients need depends on side, directly or through
// other side resources. The dependencies must not have cycles.
func hasEssentialDependent(g cluster.GroupPolicy, side cluster.ResourcePolicy) bool {
	isEssential := func(name string) bool { r, _ := g.Resource(name); return !g.IsOptional(r) }
	return slices.ContainsFunc(g.Resources, func(o cluster.ResourcePolicy) bool {
		requiresSide := o.DependsOn.Mentions(side.Name) && !o.DependsOn.IsSatisfied(isEssential)
		return requiresSide && (!g.IsOptional(o) || hasEssentialDependent(g, o))
	})
}

// hasPath reports whether to can be reached from from along the edges.
func hasPath(edges map[string][]string, from, to string) bool {
	seen := map[string]bool{}
	var walk func(name string) bool
	walk = func(name string) bool {
		if name == to {
			return true
		}
		if seen[name] {
			return false
		}
		seen[name] = true
		return slices.ContainsFunc(edges[name], walk)
	}
	return walk(from)
}
