package cluster

import (
	"maps"
	"slices"
)

// Same reports whether two reports are equal. It runs in each round, for each resource of the cluster. A comparison by
// reflection was the largest part of the CPU time of an idle node with a hundred groups.
func (r Report) Same(o Report) bool {
	return r.Node == o.Node && r.ID == o.ID && r.Version == o.Version && r.Config == o.Config &&
		r.Leaving == o.Leaving && r.Patient == o.Patient && r.Leaderless == o.Leaderless && r.Started == o.Started &&
		r.Enforcement == o.Enforcement && r.Lagging == o.Lagging &&
		slices.Equal(r.Steps, o.Steps) && slices.Equal(r.Unreached, o.Unreached) && slices.Equal(r.Warnings, o.Warnings) &&
		maps.Equal(r.KeptOut, o.KeptOut) && slices.Equal(r.Pauses, o.Pauses) &&
		maps.EqualFunc(r.Groups, o.Groups, GroupReport.same)
}

func (r GroupReport) same(o GroupReport) bool {
	return r.Holding == o.Holding && r.Released == o.Released && r.Ready == o.Ready && r.Steady == o.Steady &&
		r.Trouble == o.Trouble && r.Resource == o.Resource && r.Behind == o.Behind && r.Cause == o.Cause &&
		r.Blocked == o.Blocked && r.ByHand == o.ByHand && r.Restart == o.Restart &&
		r.Former == o.Former && r.Unfit == o.Unfit && r.Taken == o.Taken && r.Unheld == o.Unheld &&
		slices.Equal(r.Evidence, o.Evidence) &&
		maps.Equal(r.Resources, o.Resources) && maps.EqualFunc(r.Proven, o.Proven, slices.Equal) &&
		maps.Equal(r.Links, o.Links) && sameDrain(r.Drain, o.Drain) && r.Phases == o.Phases
}

func sameDrain(a, b *DrainReport) bool {
	return a == b || a != nil && b != nil && *a == *b
}
