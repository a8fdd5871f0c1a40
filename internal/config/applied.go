package config

import (
	"cmp"

	"hacluster/internal/base/schema"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/notify"
)

// AppliedLayer returns the kernel lease layer that was selected when the current configuration was applied.
func AppliedLayer(st cluster.State) lease.Layer {
	return cmp.Or(lease.Layer(st.LeaseEnforcement), lease.Address)
}

// ParseApplied parses the current configuration in st, with the kernel lease layer that the leader selected
// when it was applied.
func ParseApplied(st cluster.State) (Cluster, error) {
	return ParseCluster("cluster.toml", []byte(st.ConfigText), Environment{LeaseEnforcement: AppliedLayer(st), AlreadyApplied: true})
}

// AppliedReceivers returns the valid notification receivers of the current configuration. It ignores errors
// in the rest of the file, which may have been written for a newer version.
func AppliedReceivers(st cluster.State) (all []notify.Receiver) {
	t, err := schema.Open("cluster.toml", []byte(st.ConfigText), clusterSchema())
	if err != nil {
		return nil
	}
	for _, one := range t.Tables("notify") {
		before := t.ErrorCount()
		p := parseReceiver(one)
		if t.ErrorCount() == before {
			all = append(all, p.receiver)
		}
	}
	return all
}

// UnchangedGroups returns the names of the groups that are equal in two cluster.toml texts, even if this
// version does not know all their keys.
func UnchangedGroups(one, other string) map[string]bool {
	return schema.EqualTables("group", one, other)
}
