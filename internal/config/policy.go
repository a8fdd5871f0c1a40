package config

import (
	"slices"
	"strings"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/resources"
)

// Policy returns the part of the configuration that the scheduler needs, with the groups sorted by name. The
// policy is valid for every Cluster that ParseCluster returns.
func (c Cluster) Policy() cluster.Policy {
	p := cluster.Policy{SuspectAfter: c.Timing.Suspect, PauseTolerance: c.Timing.PauseTolerance(),
		GroupWaitDelay: c.GroupWaitDelay, StaticQuorum: c.StaticQuorum,
		NeedsFilter: c.Timing.Layer == lease.Filter, Fencing: c.fencingPolicy(), Receivers: c.receiverNames()}
	for _, g := range c.Groups {
		policy := g.GroupPolicy
		policy.PreferredOwners = slices.Clone(policy.PreferredOwners)
		policy.AntiAffinity = slices.Clone(policy.AntiAffinity)
		policy.PossibleOwners, _ = g.possibleOwners()
		policy.Resources = g.policies()
		policy.HasOutsideCheck = g.hasOutsideCheck()
		policy.HasVerifyURL = g.VerifyURL != ""
		policy.Announce = g.announcePolicy()
		policy.StandbysServe = policy.HasHotStandby() && c.mayBypassOwner(g)

		// A balancer sends each session to its own Tomcat, whichever node has the connection.
		if len(c.Balancers) > 0 {
			policy.KeepsIdleConnections = true
		}
		p.Groups = append(p.Groups, policy)
	}
	slices.SortFunc(p.Groups, func(a, b cluster.GroupPolicy) int { return strings.Compare(a.Name, b.Name) })
	return p
}

// mayBypassOwner reports whether clients may reach the services of a group on a node that does not own it. In doubt it
// returns true, which only makes the cluster more reluctant to restart a hot standby.
func (c Cluster) mayBypassOwner(g Group) bool {
	isVIP := func(r Resource) bool { return r.ResourcePolicy.Address }
	if len(c.Balancers) > 0 || !slices.ContainsFunc(g.Resources, isVIP) {
		return true
	}

	// One service may forward requests to the other on any node, as Apache does in front of both Tomcats.
	services := slices.DeleteFunc(g.EssentialResources(), isVIP)
	if len(services) != 1 {
		return len(services) > 1
	}

	// The standby may own another group that uses the same unit.
	sharesUnit := func(r Resource) bool {
		return r.Spec.Kind == resources.KindShared && r.Spec.Unit == services[0].Spec.Unit
	}
	return slices.ContainsFunc(c.Groups, func(other Group) bool { return slices.ContainsFunc(other.Resources, sharesUnit) })
}

func (g Group) policies() (all []cluster.ResourcePolicy) {
	for _, r := range g.Resources {
		all = append(all, r.ResourcePolicy)
	}
	return all
}

// EssentialResources returns the resources that the clients of the group need, which are all except the side
// resources.
func (g Group) EssentialResources() []Resource {
	policy := cluster.GroupPolicy{Resources: g.policies()}
	return slices.DeleteFunc(slices.Clone(g.Resources), func(r Resource) bool { return policy.IsOptional(r.ResourcePolicy) })
}

// possibleOwners returns the nodes that all resources of the group allow, in the order of the first list. If
// no resource restricts its owners, limited is false and every member is a possible owner.
func (g Group) possibleOwners() (owners []string, limited bool) {
	for _, r := range g.Resources {
		if len(r.PossibleOwners) == 0 {
			continue
		}
		if !limited {
			owners = slices.Clone(r.PossibleOwners)
			limited = true
			continue
		}
		owners = slices.DeleteFunc(owners, func(name string) bool { return !slices.Contains(r.PossibleOwners, name) })
	}
	return owners, limited
}
