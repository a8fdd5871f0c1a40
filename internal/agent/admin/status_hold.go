package admin

import (
	"cmp"
	"slices"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// holdStatus returns whether and where the clients of a group wait while it starts.
func holdStatus(g cluster.GroupPolicy, st *cluster.State, c config.Cluster, reports map[string]cluster.Report) (out api.HoldStatus) {
	out.Enabled = slices.ContainsFunc(c.Groups, func(group config.Group) bool { return group.Name == g.Name && group.HoldsConnections() })
	unavailable, connections := map[string]string{}, map[string]cluster.HeldConnections{}
	for _, node := range st.PossibleOwners(g) {
		report := reports[node]
		if held := report.Groups[g.Name].Held; held != (cluster.HeldConnections{}) {
			connections[node], out.Connections = held, connections
		}

		var why string
		switch {
		case !out.Enabled, len(report.Abilities) == 0: // The node has not reported yet.
			continue
		case !report.Abilities.Has(cluster.AbilityHold):
			why = cmp.Or(report.Abilities.WhyNot(cluster.AbilityHold), "the node runs an older version of had")
		case !st.Policy.NeedsFilter || !report.Abilities.Has(cluster.AbilityFilter):
			why = "the nftables filter is not in use"
		default:
			continue
		}
		unavailable[node], out.Unavailable = why, unavailable
	}
	return out
}
