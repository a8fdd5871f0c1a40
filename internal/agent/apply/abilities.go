package apply

import (
	"maps"
	"slices"
	"strings"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// warnMissingFreezers returns a warning for each member that would kill a service that next wants frozen.
func warnMissingFreezers(st cluster.State, next cluster.Policy, reports map[string]cluster.Report) (warnings []string) {
	kind, _ := catalog.Lookup(catalog.FreezeUnavailable)
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		why := reports[node].Abilities.WhyNot(cluster.AbilityFreeze)
		groups := st.GroupsToFreeze(next, node)
		if why == "" || len(groups) == 0 {
			continue
		}
		text := kind.Describe(catalog.Args{"node": node, "groups": strings.Join(groups, ", "), "error": why}, catalog.Message{}, nil)
		warnings = append(warnings, text.Summary+". "+text.Cause+" "+text.Remedy)
	}
	return warnings
}
