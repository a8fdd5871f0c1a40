package admin

import (
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
)

// warnSessionsNotReplicated returns a warning for the standby to, or each standby if to is empty, that is known to lack the sessions.
func warnSessionsNotReplicated(st *cluster.State, view scheduler.View, group, to string) (warnings []string) {
	policy, _ := st.Policy.Group(group)
	owner := st.Groups[group].Owner
	for _, node := range st.PossibleOwners(policy) {
		if node == owner || to != "" && node != to {
			continue
		}
		why := cluster.FindReplicationFault(policy, owner, node, view.Nodes[owner].Report.Groups[group], view.Nodes[node].Report.Groups[group], view.Wall)
		if !why.IsZero() {
			warnings = append(warnings, catalog.New(catalog.MoveEndsSessions, "group", group, "node", node).With(why).Explain(nil))
		}
	}
	return warnings
}
