package runner

import (
	"slices"

	"hacluster/internal/core/reconcile"
	"hacluster/resources"
	"hacluster/resources/containment"
)

// newContainmentGuard returns the guard for an exclusive service, and nil for any other resource.
func (s *Set) newContainmentGuard(c Config) *containment.Guard {
	_, unavailable := c.Driver.(unavailableDriver)
	isExclusiveService := c.Resource.Exclusive && !c.Resource.ResourcePolicy.Address
	if unavailable || !isExclusiveService || c.Spec.Kind == resources.KindShared {
		return nil
	}
	self := reconcile.Key{Group: c.Group, Resource: c.Resource.Name}
	return containment.NewGuard(c.Driver, containment.Service{
		Spec:      c.Spec,
		Probes:    c.Resource.Probes,
		Host:      s.cfg.Host,
		VIPs:      s.Addresses(),
		Neighbors: func() containment.Neighbors { return s.neighbors(self) },
	}, c.holdsLease)
}

// neighbors returns the other resources that may be running. Unlike the rest of Set, it is safe for concurrent use.
func (s *Set) neighbors(self reconcile.Key) (n containment.Neighbors) {
	s.listsMu.Lock()
	runners := slices.Concat(s.active, s.retiring)
	s.listsMu.Unlock()
	for _, r := range runners {
		if r.cfg.Group == self.Group && r.cfg.Resource.Name == self.Resource {
			continue
		}
		if snap := r.Snapshot(); snap.Running || snap.Action != "" {
			n.Add(r.cfg.Spec, r.cfg.Resource.Probes)
		}
	}
	return n
}

// guardedDriver returns the driver to use for actions and status queries.
func (c *Config) guardedDriver() resources.Driver {
	if c.containment != nil {
		return c.containment
	}
	return c.Driver
}
