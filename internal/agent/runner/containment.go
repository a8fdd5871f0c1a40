package runner

import (
	"slices"

	"hacluster/internal/reconcile"
	"hacluster/resources"
	"hacluster/resources/containment"
)

// newContainmentGuard returns the guard for an exclusive service, and nil for any other resource.
func (s *Set) newContainmentGuard(c Config) *containment.Guard {
	_, isUndriven := c.Driver.(undriven)
	if isUndriven || !c.Resource.Exclusive || c.Resource.ResourcePolicy.Address || c.Spec.Kind == resources.KindShared {
		return nil
	}
	self := reconcile.Key{Group: c.Group, Resource: c.Resource.Name}
	return containment.NewGuard(c.Driver, containment.Service{Spec: c.Spec, Probes: c.Resource.Probes, Host: s.Host,
		VIPs: s.Addresses(), Neighbors: func() containment.Neighbors { return s.neighbors(self) }}, c.HoldsLease)
}

// neighbors returns the other resources that may be running. Unlike the rest of Set, it is safe for concurrent use.
func (s *Set) neighbors(self reconcile.Key) (n containment.Neighbors) {
	s.listsMu.Lock()
	runners := slices.Concat(s.active, s.retiring)
	s.listsMu.Unlock()
	for _, r := range runners {
		if r.Group == self.Group && r.Resource.Name == self.Resource {
			continue
		}
		if lr := r.Snapshot(); lr.Running || lr.Action != "" {
			n.Add(r.Spec, r.Resource.Probes)
		}
	}
	return n
}

// guarded returns the driver to use for actions and status queries.
func (c *Config) guarded() resources.Driver {
	if c.containment != nil {
		return c.containment
	}
	return c.Driver
}
