package runner

import (
	"slices"

	"hacluster/resources"
	"hacluster/resources/containment"
)

// newContainmentGuard returns the guard for an exclusive service, and nil for any other resource.
func (s *Set) newContainmentGuard(c Config) *containment.Guard {
	_, isUndriven := c.Driver.(undriven)
	if isUndriven || !c.Resource.Exclusive || c.Resource.ResourcePolicy.Address || c.Spec.Kind == resources.KindShared {
		return nil
	}
	self := key{c.Group, c.Resource.Name}
	return containment.NewGuard(c.Driver, containment.Service{Spec: c.Spec, Probes: c.Resource.Probes, Host: s.Host,
		VIPs: s.Addresses(), Neighbors: func() containment.Neighbors { return s.neighbors(self) }}, c.HoldsLease)
}

// publishRunners makes the current runners available to neighbors. The caller holds s.publishing.
func (s *Set) publishRunners() {
	s.published = slices.Concat(s.All(), s.retiring)
}

// neighbors returns the other resources that may be running. Unlike the rest of Set, it is safe for concurrent use.
func (s *Set) neighbors(self key) (n containment.Neighbors) {
	s.publishing.Lock()
	runners := s.published
	s.publishing.Unlock()
	for _, r := range runners {
		if (key{r.Group, r.Resource.Name}) == self {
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
