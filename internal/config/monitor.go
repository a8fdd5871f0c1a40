package config

import (
	"slices"

	"hacluster/internal/base/schema"
	"hacluster/internal/base/text"
	"hacluster/internal/core/cluster"
)

// managementKeys are the keys of a resource that concern starting, stopping and restarting it.
var managementKeys = []string{"restart_action", "restart_threshold", "restart_period", "restart_delay",
	"pending_timeout", "kill_timeout", "deadlock_timeout"}

// checkMonitor rejects the settings that make no sense for a resource of type monitor.
func checkMonitor(t *schema.Table, r *Resource) {
	for _, key := range managementKeys {
		if t.Has(key) {
			t.Errorf(key, `remove the key, or use type = "`+text.Local.Choose("systemd", "windows-service")+`" to let the cluster manage the service`,
				"the cluster never starts, stops or restarts a resource of type monitor")
		}
	}
	if r.RunOn != cluster.RunOnEveryNode {
		t.Errorf("run_on", "remove the key", "a resource of type monitor is probed on every node")
		r.RunOn = cluster.RunOnEveryNode // This avoids follow-up errors about the standby.
	}
	if !t.Has("probe") || t.IsEmptyArray("probe") {
		t.Errorf("probe", `add a probe, such as probe = [{ type = "http", url = "http://127.0.0.1/" }]`,
			"a resource of type monitor needs at least one probe")
	}
}

// rejectProbesOnVIP rejects probes of a virtual IP. They would run only on the owner, so they could never show that
// another node is better.
func rejectProbesOnVIP(t *schema.Table, r *Resource) {
	if len(r.Probes) > 0 {
		t.Errorf("probe", `move the probe to a new resource with type = "monitor" in the same group. `+
			"The virtual IP then goes to a node on which the probe passes", "a virtual IP cannot have probes")
	}
}

// setDefaultStandby makes the standby hot if the group has a resource of type monitor, which runs on every node.
func (p *parsedGroup) setDefaultStandby() {
	hasMonitor := slices.ContainsFunc(p.resources, func(r *parsedResource) bool { return r.resource.MonitorOnly })
	if hasMonitor && !p.table.Has("standby") {
		p.group.Standby = cluster.StandbyHot
	}
}
