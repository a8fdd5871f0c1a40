package scheduler

import (
	"slices"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// verify combines the checks that other nodes have made of a group. a is the group's assessment.
func (s *Snapshot) verify(g *cluster.GroupPolicy, a cluster.Assessment) cluster.Verification {
	return cluster.Verify(*g, &s.State, a, s, s.observers)
}

// unreachableStandbyReason explains why other nodes can no longer reach a hot standby that is ready by its own account.
// It returns the zero Message if they can.
func (s *Snapshot) unreachableStandbyReason(g *cluster.GroupPolicy, node string) catalog.Message {
	if len(s.observers) == 0 || !s.Report(node, g.Name).Ready {
		return catalog.Message{}
	}

	// A broken application fails the checks from outside too, which says nothing about the network.
	for _, res := range g.Resources {
		if !g.IsOptional(res) && len(s.Report(node, g.Name).Resources[res.Name].FailedProbes) > 0 {
			return catalog.Message{}
		}
	}
	return cluster.VerifyStandby(g.Name, node, &s.State, s.observers)
}

// mainService returns the name of the first service that the clients of a group need, or "". It stands for the group
// when other nodes cannot reach the group.
func mainService(g *cluster.GroupPolicy) string {
	i := slices.IndexFunc(g.Resources, func(res cluster.ResourcePolicy) bool { return !res.Address && !g.IsOptional(res) })
	if i < 0 {
		return ""
	}
	return g.Resources[i].Name
}
