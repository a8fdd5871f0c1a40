package cluster

import (
	"maps"
	"slices"
)

// Equal reports whether two reports are equal. It runs in each round, for each resource of the cluster. A comparison by
// reflection was the largest part of the CPU time of an idle node with a hundred groups.
func (r Report) Equal(o Report) bool {
	return r.Node == o.Node && r.ID == o.ID && r.Version == o.Version && r.ConfigVersion == o.ConfigVersion &&
		r.Leaving == o.Leaving && r.WaitsForStandby == o.WaitsForStandby && r.Leaderless == o.Leaderless && r.Started == o.Started &&
		r.Enforcement == o.Enforcement && r.Lagging == o.Lagging &&
		slices.Equal(r.Steps, o.Steps) && slices.Equal(r.UnreachableNodes, o.UnreachableNodes) && slices.Equal(r.Warnings, o.Warnings) &&
		maps.Equal(r.UnreachableVIPs, o.UnreachableVIPs) && slices.Equal(r.Pauses, o.Pauses) &&
		maps.EqualFunc(r.Groups, o.Groups, GroupReport.equal)
}

func (r GroupReport) equal(o GroupReport) bool {
	return r.Holding == o.Holding && r.Released == o.Released && r.Ready == o.Ready && r.Steady == o.Steady &&
		r.Fault == o.Fault && r.Resource == o.Resource && r.FaultyHotResource == o.FaultyHotResource && r.Cause == o.Cause &&
		r.Blocked == o.Blocked && r.StoppedManually == o.StoppedManually && r.Restarting == o.Restarting &&
		r.StaleConfig == o.StaleConfig && r.Ineligible == o.Ineligible && r.VIPInUse == o.VIPInUse && r.VIPNotHeld == o.VIPNotHeld &&
		slices.Equal(r.Evidence, o.Evidence) &&
		maps.Equal(r.Resources, o.Resources) && maps.EqualFunc(r.Proven, o.Proven, slices.Equal) &&
		maps.Equal(r.Links, o.Links) && sameDrain(r.Drain, o.Drain) && r.Phases == o.Phases
}

func sameDrain(a, b *DrainReport) bool {
	return a == b || a != nil && b != nil && *a == *b
}
