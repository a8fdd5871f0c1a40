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
	"hacluster/resources"
)

// roster is the list of nodes that may own a group.
type roster struct {
	members   []string // empty: the nodes are not known, and every name passes
	witnesses []string
	source    string // source of members, for messages
}

// newRoster joins the lists of the file with the members that the cluster knows, and reports contradictions.
func newRoster(t *schema.Table, nodes, witnesses []schema.Elem, known Known) roster {
	r := roster{members: schema.Values(nodes), witnesses: append(schema.Values(witnesses), known.Witnesses...),
		source: "nodes"}
	if !t.Has("nodes") {
		r.members, r.source = known.Members, "the cluster"
	}
	for _, list := range []struct {
		key   string
		elems []schema.Elem
	}{{"nodes", nodes}, {"witnesses", witnesses}} {
		for _, e := range list.elems {
			if !schema.IsName(e.Value) {
				t.FaultAt(e.Line, list.key, nameHint, "%s is not a name", schema.Show(e.Value))
			}
		}
	}
	for _, e := range witnesses {
		switch {
		case slices.Contains(schema.Values(nodes), e.Value):
			t.FaultAt(e.Line, "witnesses", "list it once", "%q is in nodes and in witnesses", e.Value)
		case slices.Contains(known.Members, e.Value):
			t.FaultAt(e.Line, "witnesses", "the role is set when a node joins: move the name to nodes",
				"%q is a member of the cluster, not a witness", e.Value)
		}
	}
	for _, e := range nodes {
		if slices.Contains(known.Witnesses, e.Value) {
			t.FaultAt(e.Line, "nodes", "the role is set when a node joins: move the name to witnesses",
				"%q is a witness of the cluster", e.Value)
		}
	}
	return r
}

// check reports names that cannot be owners.
func (r roster) check(t *schema.Table, key string, owners []schema.Elem) {
	for _, e := range owners {
		switch {
		case slices.Contains(r.witnesses, e.Value):
			t.FaultAt(e.Line, key, "remove it: a witness votes and owns nothing", "%q is a witness", e.Value)
		case len(r.members) == 0 || slices.Contains(r.members, e.Value):
			if !schema.IsName(e.Value) {
				t.FaultAt(e.Line, key, nameHint, "%s is not a name", schema.Show(e.Value))
			}
		default:
			hint := cmp.Or(text.DidYouMean(e.Value, r.members), "known members: "+strings.Join(r.members, ", "))
			t.FaultAt(e.Line, key, hint, "node %q does not exist in %s", e.Value, r.source)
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
		checkTwice(p.t, "there are two groups", p.g.Name, names)
		owners.check(p.t, "preferred_owners", p.preferred)
		for _, r := range p.resources {
			owners.check(r.t, "possible_owners", r.owners)
			checkUnique(p, r, addresses, units)
		}
		if p.unknown() { // the other checks may pass once that key is right
			continue
		}
		checkMembers(p)
		for _, r := range p.resources {
			checkRetry(p, r)
		}
		checkOwners(p, owners)
		checkStandby(p)
		checkDependencies(p)
	}
	checkOrder(groups)
	checkSharedUnits(groups, units)
}

// checkSharedUnits reports shared units that no other resource runs where they are used.
func checkSharedUnits(groups []*parsedGroup, units map[string]string) {
	for _, p := range groups {
		for _, r := range p.resources {
			if unit := r.r.Spec.Unit; unit != "" && r.r.Spec.Kind == resources.KindShared && units[unit] == "" {
				r.t.Fault("unit", `write type = "systemd" in one of the groups that use it`, "no resource runs %s", unit)
			}
		}
	}
}

// checkOrder reports groups that are to start after one that does not exist, or after each other.
func checkOrder(groups []*parsedGroup) {
	byName, after := map[string]*parsedGroup{}, map[string][]string{}
	var names []string
	for _, p := range groups {
		byName[p.g.Name] = p
		names = append(names, p.g.Name)
		after[p.g.Name] = p.g.StartAfter
	}
	for _, p := range groups {
		for _, e := range p.after {
			if byName[e.Value] == nil {
				p.t.FaultAt(e.Line, "start_after", cmp.Or(text.DidYouMean(e.Value, names), "groups: "+strings.Join(names, ", ")),
					"there is no group %q", e.Value)
			}
		}
	}
	for _, cycle := range cycles(names, after) {
		byName[cycle[0]].t.Fault("start_after", "remove one of them", "the groups wait for each other: %s",
			strings.Join(cycle, " -> "))
	}
}

// unknown reports that the group or one of its resources has an unknown key.
func (p *parsedGroup) unknown() bool {
	return p.t.Unknown() || slices.ContainsFunc(p.resources, func(r *parsedResource) bool { return r.t.Unknown() })
}

// checkMembers reports an empty group and resources with the same name.
func checkMembers(p *parsedGroup) {
	if len(p.resources) == 0 && (!p.t.Has("resource") || p.t.Empty("resource")) {
		p.t.Fault("resource", "add at least one [[group.resource]] below it, or remove the group",
			"group %q has no resources", p.g.Name)
	}
	seen := map[string]bool{}
	for _, r := range p.resources {
		checkTwice(r.t, "group "+p.g.Name+" has two resources", r.r.Name, seen)
	}
}

// checkTwice reports a name that one of the same kind has already. two begins the message, and seen has the names so
// far.
func checkTwice(t *schema.Table, two, name string, seen map[string]bool) {
	if name != "" && seen[name] {
		t.Fault("name", "rename one of them", "%s called %q", two, name)
	}
	seen[name] = true
}

// checkUnique reports settings that only one resource of the whole cluster may have.
func checkUnique(p *parsedGroup, r *parsedResource, addresses map[netip.Addr]string, units map[string]string) {
	here := "resource " + r.r.Name + " of group " + p.g.Name
	if a := r.r.Spec.Address.Addr(); r.r.Spec.Address.IsValid() {
		if other, ok := addresses[a]; ok {
			r.t.Fault("address", "give each its own address", "%v is also the address of %s", a, other)
		}
		addresses[a] = here
	}
	if unit := r.r.Spec.Unit; unit != "" && r.r.Spec.Kind != resources.KindShared {
		if other, ok := units[unit]; ok {
			r.t.Fault("unit", `one resource runs the unit; in other groups use it with type = "shared"`,
				"%s is also the unit of %s", unit, other)
		}
		units[unit] = here
	}
}

// checkInstalled reports units that no node has.
func checkInstalled(groups []*parsedGroup, absent map[string]Absent) {
	for _, p := range groups {
		for _, r := range p.resources {
			a, ok := absent[r.r.Spec.Unit]
			if !ok {
				continue
			}
			hint := "install it there first"
			if a.Nearest != "" {
				hint = fmt.Sprintf("did you mean %q?", a.Nearest)
			}
			r.t.Fault("unit", hint, "unit %s is not installed on %s", r.r.Spec.Unit, strings.Join(a.Nodes, " and "))
		}
	}
}

// checkPlaced reports addresses that no node can hold.
func checkPlaced(groups []*parsedGroup, unplaced map[netip.Prefix]string) {
	for _, p := range groups {
		for _, r := range p.resources {
			if why, ok := unplaced[r.r.Spec.Address]; ok && r.r.Spec.Address.IsValid() {
				r.t.Fault("address", `correct it, or set or remove interface = "..."`, "no node can carry %s: %s",
					r.r.Spec.Address, why)
			}
		}
	}
}

// checkRetry reports a retry that would begin before the restarts of the last round have expired.
func checkRetry(p *parsedGroup, r *parsedResource) {
	retry, period := p.g.RetryPeriod, r.r.RestartPeriod
	if retry == 0 || retry >= period {
		return
	}
	t, key := r.t, "restart_period"
	if p.t.Has("retry_period_on_failure") {
		t, key = p.t, "retry_period_on_failure"
	}
	t.Fault(key, `lengthen retry_period_on_failure, shorten restart_period, or write retry_period_on_failure = "never"`,
		"retry_period_on_failure %s is shorter than the restart_period %s of resource %s",
		schema.Human(retry), schema.Human(period), r.r.Name)
}

// checkOwners reports a group without a possible owner, and preferred owners that are not possible.
func checkOwners(p *parsedGroup, owners roster) {
	possible, limited := p.g.possible()
	if !limited {
		return
	}
	if len(possible) == 0 {
		p.t.Fault("resource", "let their possible_owners share at least one node",
			"no node is a possible owner of all resources of group %s", p.g.Name)
		return
	}
	for _, e := range p.preferred {
		exists := len(owners.members) == 0 || slices.Contains(owners.members, e.Value)
		if exists && !slices.Contains(possible, e.Value) && !slices.Contains(owners.witnesses, e.Value) {
			p.t.FaultAt(e.Line, "preferred_owners",
				"add it to possible_owners of every resource that has them, or remove it here",
				"%q is not a possible owner of group %s", e.Value, p.g.Name)
		}
	}
}

// checkStandby reports a standby that the resources do not provide, and resources that do not fit the standby.
func checkStandby(p *parsedGroup) {
	everywhere := false
	for _, r := range p.resources {
		if r.r.RunOn != cluster.RunOnEveryNode || r.r.ResourcePolicy.Address {
			continue
		}
		everywhere = true
		if p.g.Standby == cluster.StandbyCold {
			r.t.Fault("run_on", `write standby = "hot" in the group, or run_on = "owner" here`,
				"resource %s runs on every node, and the standby of group %s is cold", r.r.Name, p.g.Name)
		}
	}
	if p.g.Standby == cluster.StandbyHot && !everywhere && len(p.resources) > 0 {
		p.t.Fault("standby", `write run_on = "every-node" for the service that is to be ready, or standby = "cold"`,
			"the standby is hot, and no resource of group %s runs on every node", p.g.Name)
	}
}

// checkDependencies reports unknown names, cycles, and services on every node that depend on a resource of the owner.
func checkDependencies(p *parsedGroup) {
	byName := map[string]*parsedResource{}
	var names []string
	for _, r := range p.resources {
		name := r.r.Name
		byName[name] = r
		names = append(names, name)
	}
	for _, r := range p.resources {
		for _, name := range Names(r.r.DependsOn) {
			other, ok := byName[name]
			switch {
			case !ok:
				hint := cmp.Or(text.DidYouMean(name, names), "resources of the group: "+strings.Join(names, ", "))
				r.t.Fault("depends_on", hint, "there is no resource %q in group %s", name, p.g.Name)
			case r.r.RunOn == cluster.RunOnEveryNode && other.r.RunOn == cluster.RunOnOwner:
				r.t.Fault("depends_on", "a standby could never start: turn the dependency round, or run both on every node",
					"resource %s runs on every node, and %s on the owner only", r.r.Name, name)
			}
		}
	}
	for _, cycle := range cycles(names, p.edges()) {
		byName[cycle[0]].t.Fault("depends_on", "remove one of the dependencies",
			"the resources depend on each other in a circle: %s", strings.Join(cycle, " -> "))
	}
}

// checkCircularProbes reports a service whose probe asks a floating address that waits for the service: neither would
// ever come online. On a standby, the owner would answer the probe.
func checkCircularProbes(groups []*parsedGroup) {
	for _, p := range groups {
		for _, r := range p.resources {
			for _, a := range p.resources {
				everywhere := r.r.RunOn == cluster.RunOnEveryNode
				if a.r.Spec.Address.IsValid() && asks(r.r.Probes, a.r.Spec.Address.Addr()) &&
					(everywhere || reaches(p.edges(), a.r.Name, r.r.Name)) {
					r.t.Fault("probe", "ask 127.0.0.1 or another address that every node has",
						"it asks %v, which is only where %s is online", a.r.Spec.Address.Addr(), r.r.Name)
				}
			}
		}
	}
}

// asks reports that one of the probes uses the address.
func asks(probes []health.Spec, a netip.Addr) bool {
	return slices.ContainsFunc(probes, func(s health.Spec) bool {
		got, err := netip.ParseAddr(s.AskedHost())
		return err == nil && got == a
	})
}

// cycles returns one path for each cycle that a depth-first search in the order of names finds.
func cycles(names []string, edges map[string][]string) [][]string {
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

// checkNeeded reports a service that is never restarted although others need it. They would stop with it for good, and
// no failure of theirs would move the group.
func checkNeeded(p *parsedGroup) {
	g, edges := p.policy(), p.edges()
	if len(edges) < len(p.resources) || len(cycles(slices.Sorted(maps.Keys(edges)), edges)) > 0 {
		return // a name twice, or a circle: that is told already, and needed would not end
	}
	for i, r := range g.Resources {
		if g.Side(r) && needed(g, r) {
			p.resources[i].t.Fault("restart_action", "leave restart_action out, or take "+r.Name+" out of depends_on",
				"others depend on %s, so its failure would stop them, and nothing would be restarted or moved", r.Name)
		}
	}
}

// needed reports whether something that clients need cannot run without a side resource.
func needed(g cluster.GroupPolicy, side cluster.ResourcePolicy) bool {
	kept := func(name string) bool { r, _ := g.Resource(name); return !g.Side(r) }
	return slices.ContainsFunc(g.Resources, func(o cluster.ResourcePolicy) bool {
		return o.DependsOn.Mentions(side.Name) && !o.DependsOn.Satisfied(kept) && (!g.Side(o) || needed(g, o))
	})
}
