package config

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"hacluster/health"
	"hacluster/internal/cluster"
	"hacluster/internal/schema"
	"hacluster/internal/text"
	"hacluster/internal/timefmt"
	"hacluster/resources"
)

// roster is the list of nodes that may own a group.
type roster struct {
	members   []string // empty: the nodes are not known, and every name passes
	witnesses []string
	source    string // source of members, for messages
}

// newRoster joins the lists of the file with the members that the cluster knows, and reports contradictions.
func newRoster(t *schema.Table, nodes, witnesses []schema.Elem, env Environment) roster {
	r := roster{members: schema.Values(nodes), witnesses: append(schema.Values(witnesses), env.Witnesses...),
		source: "nodes"}
	if !t.Has("nodes") {
		r.members, r.source = env.Members, "the cluster"
	}
	for _, list := range []struct {
		key   string
		elems []schema.Elem
	}{{"nodes", nodes}, {"witnesses", witnesses}} {
		for _, e := range list.elems {
			if !schema.IsName(e.Value) {
				t.ErrorfAt(e.Line, list.key, nameHint, "%s is not a name", schema.FormatValue(e.Value))
			}
		}
	}
	for _, e := range witnesses {
		switch {
		case slices.Contains(schema.Values(nodes), e.Value):
			t.ErrorfAt(e.Line, "witnesses", "list it once", "%q is in nodes and in witnesses", e.Value)
		case slices.Contains(env.Members, e.Value):
			t.ErrorfAt(e.Line, "witnesses", "the role is set when a node joins: move the name to nodes",
				"%q is a member of the cluster, not a witness", e.Value)
		}
	}
	for _, e := range nodes {
		if slices.Contains(env.Witnesses, e.Value) {
			t.ErrorfAt(e.Line, "nodes", "the role is set when a node joins: move the name to witnesses",
				"%q is a witness of the cluster", e.Value)
		}
	}
	return r
}

// checkOwnerNames reports names that cannot be owners.
func (r roster) checkOwnerNames(t *schema.Table, key string, owners []schema.Elem) {
	for _, e := range owners {
		switch {
		case slices.Contains(r.witnesses, e.Value):
			t.ErrorfAt(e.Line, key, "remove it: a witness votes and owns nothing", "%q is a witness", e.Value)
		case len(r.members) == 0 || slices.Contains(r.members, e.Value):
			if !schema.IsName(e.Value) {
				t.ErrorfAt(e.Line, key, nameHint, "%s is not a name", schema.FormatValue(e.Value))
			}
		default:
			hint := cmp.Or(text.DidYouMean(e.Value, r.members), "known members: "+strings.Join(r.members, ", "))
			t.ErrorfAt(e.Line, key, hint, "node %q does not exist in %s", e.Value, r.source)
		}
	}
}

// checkRelations reports contradictions between values that are each valid on their own.
func checkRelations(groups []*parsedGroup, owners roster, nodes map[netip.Addr]string) {
	names := map[string]bool{}
	addresses := map[netip.Addr]string{}
	for a, node := range nodes {
		addresses[a] = "node " + node + ", by which the other nodes reach it"
	}
	units := map[string]string{}
	for _, p := range groups {
		checkUniqueName(p.table, "there are two groups", p.group.Name, names)
		owners.checkOwnerNames(p.table, "preferred_owners", p.preferredOwners)
		for _, r := range p.resources {
			owners.checkOwnerNames(r.table, "possible_owners", r.possibleOwners)
			checkUniqueAddressAndUnit(p, r, addresses, units)
		}
		if p.hasUnknownKey() { // the other checks may pass once that key is right
			continue
		}
		checkResourceNames(p)
		for _, r := range p.resources {
			checkRetryPeriod(p, r)
		}
		checkOwners(p, owners)
		checkStandby(p)
		checkDependencies(p)
	}
	checkStartOrder(groups)
	checkSharedUnits(groups, units)
}

// checkSharedUnits reports shared units that no other resource runs where they are used.
func checkSharedUnits(groups []*parsedGroup, units map[string]string) {
	for _, p := range groups {
		for _, r := range p.resources {
			if unit := r.resource.Spec.Unit; unit != "" && r.resource.Spec.Kind == resources.KindShared && units[unit] == "" {
				r.table.Errorf("unit", `write type = "systemd" in one of the groups that use it`, "no resource runs %s", unit)
			}
		}
	}
}

// checkStartOrder reports groups that are to start after one that does not exist, or after each other.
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
				p.table.ErrorfAt(e.Line, "start_after", cmp.Or(text.DidYouMean(e.Value, names), "groups: "+strings.Join(names, ", ")),
					"there is no group %q", e.Value)
			}
		}
	}
	for _, cycle := range findCycles(names, after) {
		byName[cycle[0]].table.Errorf("start_after", "remove one of them", "the groups wait for each other: %s",
			strings.Join(cycle, " -> "))
	}
}

// hasUnknownKey reports that the group or one of its resources has an unknown key.
func (p *parsedGroup) hasUnknownKey() bool {
	return p.table.HasUnknownKey() || slices.ContainsFunc(p.resources, func(r *parsedResource) bool { return r.table.HasUnknownKey() })
}

// checkResourceNames reports an empty group and resources with the same name.
func checkResourceNames(p *parsedGroup) {
	if len(p.resources) == 0 && (!p.table.Has("resource") || p.table.IsEmptyArray("resource")) {
		p.table.Errorf("resource", "add at least one [[group.resource]] below it, or remove the group",
			"group %q has no resources", p.group.Name)
	}
	seen := map[string]bool{}
	for _, r := range p.resources {
		checkUniqueName(r.table, "group "+p.group.Name+" has two resources", r.resource.Name, seen)
	}
}

// checkUniqueName reports a name that one of the same kind has already. two begins the message, and seen has the names so
// far.
func checkUniqueName(t *schema.Table, messagePrefix, name string, seen map[string]bool) {
	if name != "" && seen[name] {
		t.Errorf("name", "rename one of them", "%s called %q", messagePrefix, name)
	}
	seen[name] = true
}

// checkUniqueAddressAndUnit reports settings that only one resource of the whole cluster may have.
func checkUniqueAddressAndUnit(p *parsedGroup, r *parsedResource, addresses map[netip.Addr]string, units map[string]string) {
	here := "resource " + r.resource.Name + " of group " + p.group.Name
	if a := r.resource.Spec.Address.Addr(); r.resource.Spec.Address.IsValid() {
		if other, ok := addresses[a]; ok {
			r.table.Errorf("address", "give each its own address", "%v is also the address of %s", a, other)
		}
		addresses[a] = here
	}
	if unit := r.resource.Spec.Unit; unit != "" && r.resource.Spec.Kind != resources.KindShared {
		if other, ok := units[unit]; ok {
			r.table.Errorf("unit", `one resource runs the unit; in other groups use it with type = "shared"`,
				"%s is also the unit of %s", unit, other)
		}
		units[unit] = here
	}
}

// checkUnitsInstalled reports units that no node has.
func checkUnitsInstalled(groups []*parsedGroup, missing map[string]MissingUnit) {
	for _, p := range groups {
		for _, r := range p.resources {
			a, ok := missing[r.resource.Spec.Unit]
			if !ok {
				continue
			}
			hint := "install it there first"
			if a.Nearest != "" {
				hint = fmt.Sprintf("did you mean %q?", a.Nearest)
			}
			r.table.Errorf("unit", hint, "unit %s is not installed on %s", r.resource.Spec.Unit, strings.Join(a.Nodes, " and "))
		}
	}
}

// checkVIPsUsable reports addresses that no node can hold.
func checkVIPsUsable(groups []*parsedGroup, unusable map[netip.Prefix]string) {
	for _, p := range groups {
		for _, r := range p.resources {
			if why, ok := unusable[r.resource.Spec.Address]; ok && r.resource.Spec.Address.IsValid() {
				r.table.Errorf("address", `correct it, or set or remove interface = "..."`, "no node can carry %s: %s",
					r.resource.Spec.Address, why)
			}
		}
	}
}

// checkRetryPeriod reports a retry that would begin before the restarts of the last round have expired.
func checkRetryPeriod(p *parsedGroup, r *parsedResource) {
	retry, period := p.group.RetryPeriod, r.resource.RestartPeriod
	if retry == 0 || retry >= period {
		return
	}
	t, key := r.table, "restart_period"
	if p.table.Has("retry_period_on_failure") {
		t, key = p.table, "retry_period_on_failure"
	}
	t.Errorf(key, `lengthen retry_period_on_failure, shorten restart_period, or write retry_period_on_failure = "never"`,
		"retry_period_on_failure %s is shorter than the restart_period %s of resource %s",
		timefmt.Setting(retry), timefmt.Setting(period), r.resource.Name)
}

// checkOwners reports a group without a possible owner, and preferred owners that are not possible.
func checkOwners(p *parsedGroup, owners roster) {
	possible, limited := p.group.possibleOwners()
	if !limited {
		return
	}
	if len(possible) == 0 {
		p.table.Errorf("resource", "let their possible_owners share at least one node",
			"no node is a possible owner of all resources of group %s", p.group.Name)
		return
	}
	for _, e := range p.preferredOwners {
		exists := len(owners.members) == 0 || slices.Contains(owners.members, e.Value)
		if exists && !slices.Contains(possible, e.Value) && !slices.Contains(owners.witnesses, e.Value) {
			p.table.ErrorfAt(e.Line, "preferred_owners",
				"add it to possible_owners of every resource that has them, or remove it here",
				"%q is not a possible owner of group %s", e.Value, p.group.Name)
		}
	}
}

// checkStandby reports a standby that the resources do not provide, and resources that do not fit the standby.
func checkStandby(p *parsedGroup) {
	everywhere := false
	for _, r := range p.resources {
		if r.resource.RunOn != cluster.RunOnEveryNode || r.resource.ResourcePolicy.Address {
			continue
		}
		everywhere = true
		if p.group.Standby == cluster.StandbyCold {
			r.table.Errorf("run_on", `write standby = "hot" in the group, or run_on = "owner" here`,
				"resource %s runs on every node, and the standby of group %s is cold", r.resource.Name, p.group.Name)
		}
	}
	if p.group.Standby == cluster.StandbyHot && !everywhere && len(p.resources) > 0 {
		p.table.Errorf("standby", `write run_on = "every-node" for the service that is to be ready, or standby = "cold"`,
			"the standby is hot, and no resource of group %s runs on every node", p.group.Name)
	}
}

// checkDependencies reports unknown names, cycles, and services on every node that depend on a resource of the owner.
func checkDependencies(p *parsedGroup) {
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
				hint := cmp.Or(text.DidYouMean(name, names), "resources of the group: "+strings.Join(names, ", "))
				r.table.Errorf("depends_on", hint, "there is no resource %q in group %s", name, p.group.Name)
			case r.resource.RunOn == cluster.RunOnEveryNode && other.resource.RunOn == cluster.RunOnOwner:
				r.table.Errorf("depends_on", "a standby could never start: turn the dependency round, or run both on every node",
					"resource %s runs on every node, and %s on the owner only", r.resource.Name, name)
			}
		}
	}
	for _, cycle := range findCycles(names, p.dependencyGraph()) {
		byName[cycle[0]].table.Errorf("depends_on", "remove one of the dependencies",
			"the resources depend on each other in a circle: %s", strings.Join(cycle, " -> "))
	}
}

// checkCircularProbes reports a service whose probe asks a floating address that waits for the service: neither would
// ever come online. On a standby, the owner would answer the probe.
func checkCircularProbes(groups []*parsedGroup) {
	for _, p := range groups {
		for _, r := range p.resources {
			for _, a := range p.resources {
				everywhere := r.resource.RunOn == cluster.RunOnEveryNode
				if a.resource.Spec.Address.IsValid() && anyProbeTargets(r.resource.Probes, a.resource.Spec.Address.Addr()) &&
					(everywhere || hasPath(p.dependencyGraph(), a.resource.Name, r.resource.Name)) {
					r.table.Errorf("probe", "ask 127.0.0.1 or another address that every node has",
						"it asks %v, which is only where %s is online", a.resource.Spec.Address.Addr(), r.resource.Name)
				}
			}
		}
	}
}

// anyProbeTargets reports that one of the probes uses the address.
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

// checkSideResourceDependencies reports a service that is never restarted although others need it. They would stop with it for good, and
// no failure of theirs would move the group.
func checkSideResourceDependencies(p *parsedGroup) {
	g, edges := p.policy(), p.dependencyGraph()
	if len(edges) < len(p.resources) || len(findCycles(slices.Sorted(maps.Keys(edges)), edges)) > 0 {
		return // a name twice, or a circle: that is told already, and needed would not end
	}
	for i, r := range g.Resources {
		if g.IsOptional(r) && hasEssentialDependent(g, r) {
			p.resources[i].table.Errorf("restart_action", "leave restart_action out, or take "+r.Name+" out of depends_on",
				"others depend on %s, so its failure would stop them, and nothing would be restarted or moved", r.Name)
		}
	}
}

// hasEssentialDependent reports whether something that clients need cannot run without a side resource.
func hasEssentialDependent(g cluster.GroupPolicy, side cluster.ResourcePolicy) bool {
	isEssential := func(name string) bool { r, _ := g.Resource(name); return !g.IsOptional(r) }
	return slices.ContainsFunc(g.Resources, func(o cluster.ResourcePolicy) bool {
		return o.DependsOn.Mentions(side.Name) && !o.DependsOn.IsSatisfied(isEssential) && (!g.IsOptional(o) || hasEssentialDependent(g, o))
	})
}
