package config

import (
	"cmp"

	"hacluster/internal/cluster"
	"hacluster/internal/lease"
	"hacluster/internal/notify"
	"hacluster/internal/schema"
)

// LayerInForce returns the layer of the kernel lease that was chosen when the state was applied.
func LayerInForce(st cluster.State) lease.Layer {
	return cmp.Or(lease.Layer(st.KernelLease), lease.Address)
}

// Applied reads the configuration in force as the leader that proposed it did: with the layer that was chosen then.
func Applied(st cluster.State) (Cluster, error) {
	return ParseCluster("cluster.toml", []byte(st.ConfigText), Known{KernelLease: LayerInForce(st), InForce: true})
}

// Receivers are those of the configuration in force that this version can read, whatever it makes of the rest.
func Receivers(st cluster.State) (all []notify.Receiver) {
	t, err := schema.Open("cluster.toml", []byte(st.ConfigText), clusterFile())
	if err != nil {
		return nil
	}
	for _, one := range t.Tables("notify") {
		before := t.Faults()
		if p := parseNotify(one); t.Faults() == before {
			all = append(all, p.r)
		}
	}
	return all
}

// Unchanged returns the groups that are the same in two files, also if this version cannot read one of them.
func Unchanged(one, other string) map[string]bool { return schema.Alike("group", one, other) }
