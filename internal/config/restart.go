package config

import (
	"hacluster/internal/base/schema"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// NeedsRestart reports whether a running resource must be restarted to use its new settings. Changes to other
// settings, such as timeouts and probes, take effect immediately, because the resource still controls the
// same unit, process or address.
func NeedsRestart(old, new Resource) bool {
	after := schema.Properties(new.Spec)
	for _, before := range schema.Properties(old.Spec) {
		if before.NeedsRestart && before.Value != schema.FindProperty(after, before.Name).Value {
			return true
		}
	}
	return false
}

// IsSingleInstance reports whether the resource must never be active on two nodes at the same time (S1, S2).
func (r Resource) IsSingleInstance() bool {
	return r.RunOn == cluster.RunOnOwner && (r.Exclusive || r.ResourcePolicy.Address)
}

// RequiredRestarts lists the resources that a new configuration restarts, or removes from a group that
// continues to exist.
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
				if r.Spec.Kind == resources.KindShared { // The group that runs the unit does not wait for this group.
					r.RunOn = cluster.RunOnOwner
				}
				out = append(out, cluster.Restart{Group: g.Name, Resource: r.Name, RunOn: r.RunOn,
					Address: r.ResourcePolicy.Address})
			}
		}
	}
	return out
}

// Resource looks up a resource by group and name.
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
