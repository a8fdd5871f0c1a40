package ocf

import (
	"slices"

	"hacluster/resources"
)

const (
	setsAttributes  = "only sets Pacemaker node attributes, which had does not use"
	readsAttributes = "reads Pacemaker node attributes, which had does not provide"
	needsClone      = "works only as a Pacemaker clone, which had does not support"

	useProbe       = `remove the resource, and use probe = [{ type = "ping" }] to monitor the network`
	removeResource = "remove the resource"
	runAlone       = "run a single instance of the service, or, if it replicates by itself, manage its systemd " +
		"unit without an OCF agent"
)

// unsupportedAgents lists the agents of resource-agents 4.12 that cannot work without Pacemaker.
var unsupportedAgents = map[string]struct{ why, instead string }{
	"ClusterMon": {"monitors Pacemaker, not had", "remove the resource, and use `hactl status` and [[notify]] to " +
		"monitor the cluster"},
	"ethmonitor": {setsAttributes, useProbe},
	"ovsmonitor": {setsAttributes, useProbe},
	"pingd":      {setsAttributes, useProbe},
	"IPsrcaddr": {"must be stopped before its address is removed, or the node loses its routes, and had cannot " +
		"guarantee that order when a lease expires",
		"remove the resource, and configure the service to bind outgoing connections to the virtual IP"},
	"SysInfo":                 {setsAttributes, removeResource},
	"machine-info":            {setsAttributes, removeResource},
	"lxd-info":                {setsAttributes, removeResource},
	"openstack-info":          {setsAttributes, removeResource},
	"storage-mon":             {setsAttributes, removeResource},
	"NodeUtilization":         {setsAttributes, removeResource},
	"azure-events":            {setsAttributes, removeResource},
	"azure-events-az":         {setsAttributes, removeResource},
	"openstack-cinder-volume": {readsAttributes, removeResource},
	"openstack-floating-ip":   {readsAttributes, removeResource},
	"openstack-virtual-ip":    {readsAttributes, removeResource},
	"conntrackd":              {needsClone, runAlone},
	"galera":                  {needsClone, runAlone},
	"mariadb":                 {needsClone, `use "heartbeat:mysql"`},
	"mpathpersist":            {needsClone, "use a [[fence]] device"},
	"sg_persist":              {needsClone, "use a [[fence]] device"},
	"rabbitmq-cluster":        {needsClone, runAlone},
	"rabbitmq-server-ha":      {needsClone, runAlone},
	"redis":                   {needsClone, runAlone},
	"Stateful":                {needsClone, `use "heartbeat:Dummy"`},
}

// UnsupportedReason returns why an agent with these parameters needs Pacemaker, and what to do instead. Both
// are empty if had can run it.
func UnsupportedReason(a resources.Agent) (why, instead string) {
	provider, kind := splitName(a.Name)
	if provider != "heartbeat" {
		return "", ""
	}
	replicates := !slices.Contains([]string{"", "none", "slave"}, a.Params["rep_mode"])
	if kind == "pgsql" && replicates {
		return "supports replication only as a promotable Pacemaker clone",
			`remove rep_mode, or set rep_mode = "none"`
	}
	return unsupportedAgents[kind].why, unsupportedAgents[kind].instead
}
