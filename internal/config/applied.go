package config

import (
	"cmp"

	"hacluster/internal/cluster"
	"hacluster/internal/lease"
	"hacluster/internal/notify"
	"hacluster/internal/schema"
)

// AppliedLayer returns the layer of the kernel lease that was chosen when the state was applied.
func AppliedLayer(st cluster.State) lease.Layer {
	return cmp.Or(lease.Layer(st.KernelLease), lease.Address)
}

// ParseApplied reads the configuration in force as the leader that proposed it did: with the layer that was chosen then.
func ParseApplied(st cluster.State) (Cluster, error) {
	return ParseCluster("cluster.toml", []byte(st.ConfigText), Environment{KernelLease: AppliedLayer(st), AlreadyApplied: true})
}

// AppliedReceivers are those of the configuration in force that this version can read, whatever it makes of the rest.
func AppliedReceivers(st cluster.State) (all []notify.Receiver) {
	t, err := schema.Open("cluster.toml", []byte(st.ConfigText), clusterSchema())
	if err != nil {
		return nil
	}
	for _, one := range t.Tables("notify") {
		before := t.ErrorCount()
		if p := parseReceiver(one); t.ErrorCount() == before {
			all = append(all, p.receiver)
		}
	}
	return all
}

// UnchangedGroups returns the groups that are the same in two files, also if this version cannot read one of them.
func UnchangedGroups(one, other string) map[string]bool {
	return schema.EqualTables("group", one, other)
}
