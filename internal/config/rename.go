package config

import (
	"cmp"
	"slices"

	"hacluster/internal/cluster"
)

// DetectRenames lists what a new configuration only renames: groups first, then resources, by the new names of their
// groups. A resource is the same if it controls the same unit, command or address; a group is the same if it has most
// of these resources.
func DetectRenames(old, new Cluster) (out []cluster.Rename) {
	for _, g := range old.Groups {
		if new.group(g.Name) != nil {
			continue
		}
		to, most := "", 0
		for _, h := range new.Groups {
			taken := old.group(h.Name) != nil || slices.ContainsFunc(out,
				func(r cluster.Rename) bool { return r.To == h.Name })
			if n := countCommonResources(g, h); !taken && n > most {
				to, most = h.Name, n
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

// detectResourceRenames lists the resources of one group that continue under a new name.
func detectResourceRenames(old, new Group) (out []cluster.Rename) {
	successors := Successors(Cluster{Groups: []Group{old}}, Cluster{Groups: []Group{new}})
	has := func(g Group, name string) bool {
		return slices.ContainsFunc(g.Resources, func(r Resource) bool { return r.Name == name })
	}
	for _, r := range old.Resources {
		if to, ok := successors[ResourceID{old.Name, r.Name}]; ok && !has(new, r.Name) && !has(old, to.Resource) {
			out = append(out, cluster.Rename{Group: old.Name, Resource: r.Name, To: to.Resource})
		}
	}
	return out
}

// ResourceID identifies a resource.
type ResourceID struct{ Group, Resource string }

// Successors returns the new name of each resource that a new configuration renames. The new one controls the same
// unit, command or address, and nothing restarts.
func Successors(old, new Cluster) map[ResourceID]ResourceID {
	goesOn := func(n ResourceID) bool { // under its own name
		was, ok := old.Resource(n.Group, n.Resource)
		is, known := new.Resource(n.Group, n.Resource)
		return ok && known && !NeedsRestart(was, is)
	}
	out, taken := map[ResourceID]ResourceID{}, map[ResourceID]bool{}
	for _, g := range old.Groups {
		for _, r := range g.Resources {
			free := func(n ResourceID) bool {
				_, used := old.Resource(n.Group, n.Resource) // what a node has noted under that name would be overwritten
				return !taken[n] && !goesOn(n) && !(used && r.Spec.Kind.Type().TrackedByName)
			}
			if was := (ResourceID{g.Name, r.Name}); !goesOn(was) {
				if is, ok := new.findSuccessor(r, free); ok {
					out[was], taken[is] = is, true
				}
			}
		}
	}
	return out
}

// findSuccessor finds the first resource that controls the same object as another, and may be its successor.
func (c Cluster) findSuccessor(r Resource, isAvailable func(ResourceID) bool) (ResourceID, bool) {
	for _, g := range c.Groups {
		for _, o := range g.Resources {
			if n := (ResourceID{g.Name, o.Name}); !NeedsRestart(r, o) && isAvailable(n) {
				return n, true
			}
		}
	}
	return ResourceID{}, false
}

// countCommonResources counts the resources of a whose objects b controls, too.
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

// Rename returns the configuration with new names, to be compared with one that has them.
func (c Cluster) Rename(names []cluster.Rename) Cluster {
	c.Groups = slices.Clone(c.Groups)
	for i, g := range c.Groups {
		for _, r := range names {
			if r.Resource == "" && r.Group == g.Name {
				g.Name = r.To
				break
			}
		}
		own := map[string]string{}
		for _, r := range names {
			if r.Resource != "" && r.Group == g.Name {
				own[r.Resource] = r.To
			}
		}
		g.Resources = slices.Clone(g.Resources)
		for j, r := range g.Resources {
			r.Name = cmp.Or(own[r.Name], r.Name)
			r.DependsOn = r.DependsOn.Rename(own)
			r.Spec.Group, r.Spec.Name = g.Name, r.Name
			g.Resources[j] = r
		}
		c.Groups[i] = g
	}
	return c
}
