package reconcile

import (
	"slices"

	"hacluster/internal/core/cluster"
)

// A migrationHold keeps a hot standby from using a migrated database with an older version. Such a standby needs no
// lease, so the leader's choice of the owner does not prevent that. See cluster.Migration.
type migrationHold struct {
	mustNotStart []string // names of resources
	mustStop     string
}

func findMigrationHold(st *cluster.State, group string, local *Local) (hold migrationHold) {
	if st.Groups[group].Owner == local.Node {
		return hold
	}

	archives := local.Archives[group]
	if !archives.IsChecked {
		hold.mustNotStart = st.MigratedResources(group)
	}

	switch missed := st.FindMissedMigration(group, local.Node, archives); {
	case missed == nil:
	case missed == st.RunningDeployment(): // The deployment stops the service when its connections have finished.
		hold.mustNotStart = append(hold.mustNotStart, missed.Resource)
	default:
		//safeguard:older-standby-runs
		hold.mustStop = missed.Resource
	}
	return hold
}

func (h migrationHold) allowsStart(resource string) bool {
	return !slices.Contains(h.mustNotStart, resource)
}
