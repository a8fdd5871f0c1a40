package config

import (
	"slices"
	"strings"

	"hacluster/internal/cluster"
	"hacluster/internal/lease"
)

// Policy returns the part of this configuration that placement needs. It works for every Cluster that Parse returned,
// and the result satisfies placement's rules.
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
		p.Groups = append(p.Groups, policy)
	}
	slices.SortFunc(p.Groups, func(a, b cluster.GroupPolicy) int { return strings.Compare(a.Name, b.Name) })
	return p
}

func (g Group) policies() (all []cluster.ResourcePolicy) {
	for _, r := range g.Resources {
		all = append(all, r.ResourcePolicy)
	}
	return all
}

// EssentialResources returns the resources that the clients of the group need: all but the side resources.
func (g Group) EssentialResources() []Resource {
	policy := cluster.GroupPolicy{Resources: g.policies()}
	return slices.DeleteFunc(slices.Clone(g.Resources), func(r Resource) bool { return policy.IsOptional(r.ResourcePolicy) })
}

// possibleOwners returns the intersection of the resources' owners, in the order of the first list. limited is false when
// no resource names any; then every member is possible.
func (g Group) possibleOwners() (owners []string, limited bool) {
	for _, r := range g.Resources {
		if len(r.PossibleOwners) == 0 {
			continue
		}
		if !limited {
			owners, limited = slices.Clone(r.PossibleOwners), true
			continue
		}
		owners = slices.DeleteFunc(owners, func(name string) bool { return !slices.Contains(r.PossibleOwners, name) })
	}
	return owners, limited
}
