package config

import (
	"cmp"
	"slices"

	"hacluster/internal/core/cluster"
)

// DetectRenames lists the groups and then the resources that a new configuration renames. Resources are
// listed under the new name of their group. A resource is the same if it controls the same unit, command or
// address. A removed group is matched with the added group that has the most of its resources.
func DetectRenames(old, new Cluster) (out []cluster.Rename) {
	for _, g := range old.Groups {
		if new.group(g.Name) != nil {
			continue
		}
		to, mostInCommon := "", 0
		for _, candidate := range new.Groups {
			existedBefore := old.group(candidate.Name) != nil
			alreadyMatched := slices.ContainsFunc(out, func(r cluster.Rename) bool { return r.To == candidate.Name })
			if existedBefore || alreadyMatched {
				continue
			}
			if n := countCommonResources(g, candidate); n > mostInCommon {
				to, mostInCommon = candidate.Name, n
			}
		}
		if to != "" {
			out = append(out, cluster.Rename{Group: g.Name, To: to})
		}
	}
	for _, g := range old.Rename(out).Groups {
		if h := new.group(g.Name); h != nil {
			out = append(out, detectResourceRenames(g, *h)...)
		}
	}
	return out
}

// detectResourceRenames lists the resources of one group whose old name disappears and whose successor has a
// new name.
func detectResourceRenames(old, new Group) (out []cluster.Rename) {
	successors := Successors(Cluster{Groups: []Group{old}}, Cluster{Groups: []Group{new}})
	has := func(g Group, name string) bool {
		return slices.ContainsFunc(g.Resources, func(r Resource) bool { return r.Name == name })
	}
	for _, r := range old.Resources {
		if to, ok := successors[ResourceID{Group: old.Name, Resource: r.Name}]; ok && !has(new, r.Name) && !has(old, to.Resource) {
			out = append(out, cluster.Rename{Group: old.Name, Resource: r.Name, To: to.Resource})
		}
	}
	return out
}

// ResourceID identifies a resource.
type ResourceID struct{ Group, Resource string }

// Successors maps each resource that continues under another ID in the new configuration to that ID. The
// successor controls the same unit, command or address, so nothing needs to be restarted.
func Successors(old, new Cluster) map[ResourceID]ResourceID {
	keepsRunning := func(id ResourceID) bool {
		before, existed := old.Resource(id.Group, id.Resource)
		after, exists := new.Resource(id.Group, id.Resource)
		return existed && exists && !NeedsRestart(before, after)
	}
	successors := map[ResourceID]ResourceID{}
	assigned := map[ResourceID]bool{}
	for _, g := range old.Groups {
		for _, r := range g.Resources {
			id := ResourceID{Group: g.Name, Resource: r.Name}
			if keepsRunning(id) {
				continue
			}
			isAvailable := func(candidate ResourceID) bool {
				// Some drivers store state, such as a PID file, under the name of the resource.
				_, nameWasUsed := old.Resource(candidate.Group, candidate.Resource)
				wouldOverwriteState := nameWasUsed && r.Spec.Kind.Type().TrackedByName
				return !assigned[candidate] && !keepsRunning(candidate) && !wouldOverwriteState
			}
			if successor, ok := new.findSuccessor(r, isAvailable); ok {
				successors[id] = successor
				assigned[successor] = true
			}
		}
	}
	return successors
}

// findSuccessor returns the first available resource of c that can replace r without a restart.
func (c Cluster) findSuccessor(r Resource, isAvailable func(ResourceID) bool) (ResourceID, bool) {
	for _, g := range c.Groups {
		for _, o := range g.Resources {
			n := ResourceID{Group: g.Name, Resource: o.Name}
			if !NeedsRestart(r, o) && isAvailable(n) {
				return n, true
			}
		}
	}
	return ResourceID{}, false
}

// countCommonResources counts the resources of a that some resource of b can replace without a restart.
func countCommonResources(a, b Group) (n int) {
	for _, r := range a.Resources {
		if slices.ContainsFunc(b.Resources, func(o Resource) bool { return !NeedsRestart(r, o) }) {
			n++
		}
	}
	return n
}

func (c Cluster) group(name string) *Group {
	for i := range c.Groups {
		if c.Groups[i].Name == name {
			return &c.Groups[i]
		}
	}
	return nil
}

// Rename returns a copy of c with the renames applied, so that it can be compared with the new configuration.
func (c Cluster) Rename(names []cluster.Rename) Cluster {
	c.Groups = slices.Clone(c.Groups)
	for i, g := range c.Groups {
		for _, r := range names {
			if r.Resource == "" && r.Group == g.Name {
				g.Name = r.To
				break
			}
		}
		newNames := map[string]string{}
		for _, r := range names {
			if r.Resource != "" && r.Group == g.Name {
				newNames[r.Resource] = r.To
			}
		}
		g.Resources = slices.Clone(g.Resources)
		for j, r := range g.Resources {
			r.Name = cmp.Or(newNames[r.Name], r.Name)
			r.DependsOn = r.DependsOn.Rename(newNames)
			r.Spec.Group, r.Spec.Name = g.Name, r.Name
			g.Resources[j] = r
		}
		c.Groups[i] = g
	}
	return c
}
