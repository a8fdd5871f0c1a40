package ocf

import (
	"slices"

	"hacluster/resources"
)

const (
	setsAttributes  = "only sets attributes of nodes, which Pacemaker reads: it does nothing for had"
	readsAttributes = "reads attributes of nodes, which only Pacemaker keeps"
	needsClone      = "only works as a clone of Pacemaker, whose instances agree by its attributes"

	useProbe       = `remove the resource; a probe = [{ type = "ping" }] watches a network`
	removeResource = "remove the resource"
	runAlone       = "run the service alone; what replicates on its own needs no agent, only its unit"
)

// unsupportedAgents lists the agents of resource-agents 4.12 that cannot work without Pacemaker.
var unsupportedAgents = map[string]struct{ why, instead string }{
	"ClusterMon": {"watches Pacemaker", "remove the resource: `hactl status` and [[notify]] tell the state"},
	"ethmonitor": {setsAttributes, useProbe},
	"ovsmonitor": {setsAttributes, useProbe},
	"pingd":      {setsAttributes, useProbe},
	"IPsrcaddr": {"must stop before its address goes, or the node loses its routes; a lease does not wait for that",
		"remove the resource, and let the service bind the floating address for its calls"},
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
		return "replicates only as a promotable clone of Pacemaker", `remove rep_mode, or write rep_mode = "none"`
	}
	return unsupportedAgents[kind].why, unsupportedAgents[kind].instead
}
