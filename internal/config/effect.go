package config

import (
	"hacluster/internal/cluster"
	"hacluster/internal/schema"
	"hacluster/resources"
)

// NeedsRestart reports that a running resource uses its new settings only after a restart. All other settings, above all
// limits and probes, take effect at once: the new settings still control the same object of the operating system.
func NeedsRestart(old, new Resource) bool {
	is := schema.Properties(new.Spec)
	for i, was := range schema.Properties(old.Spec) {
		if was.NeedsRestart && was.Value != is[i].Value {
			return true
		}
	}
	return false
}

// IsSingleInstance reports that two nodes must never have the resource at the same time (S1, S2).
func (r Resource) IsSingleInstance() bool {
	return r.RunOn == cluster.RunOnOwner && (r.Exclusive || r.ResourcePolicy.Address)
}

// RequiredRestarts lists the existing resources that a new configuration restarts or stops.
func RequiredRestarts(old, new Cluster) (out []cluster.Restart) {
	old = old.Rename(DetectRenames(old, new))
	for _, g := range old.Groups {
		for _, r := range g.Resources {
			if _, ok := new.Resource(g.Name, r.Name); !ok && new.group(g.Name) != nil {
				out = append(out, cluster.Restart{Group: g.Name, Resource: r.Name, RunOn: r.RunOn,
					Address: r.ResourcePolicy.Address, Removed: true})
			}
		}
	}
	for _, g := range new.Groups {
		for _, r := range g.Resources {
			if was, ok := old.Resource(g.Name, r.Name); ok && NeedsRestart(was, r) {
				if r.Spec.Kind == resources.KindShared { // the group that runs the unit does not wait for this one
					r.RunOn = cluster.RunOnOwner
				}
				out = append(out, cluster.Restart{Group: g.Name, Resource: r.Name, RunOn: r.RunOn,
					Address: r.ResourcePolicy.Address})
			}
		}
	}
	return out
}

// Resource returns a resource of a group.
func (c Cluster) Resource(group, name string) (Resource, bool) {
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if g.Name == group && r.Name == name {
				return r, true
			}
		}
	}
	return Resource{}, false
}
