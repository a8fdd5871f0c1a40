package ocf

import "hacluster/resources"

const (
	tellsPacemaker = "only sets attributes of nodes, which Pacemaker reads: it does nothing for had"
	asksPacemaker  = "reads attributes of nodes, which only Pacemaker keeps"
	clone          = "only works as a clone of Pacemaker, whose instances agree by its attributes"

	useProbe = `remove the resource; a probe = [{ type = "ping" }] watches a network`
	useNone  = "remove the resource"
	runAlone = "run the service alone; what replicates on its own needs no agent, only its unit"
)

// foreign are the agents of resource-agents 4.12 that cannot work without Pacemaker: why, and what to do instead.
var foreign = map[string][2]string{
	"ClusterMon": {"watches Pacemaker", "remove the resource: `hactl status` and [[notify]] tell the state"},
	"ethmonitor": {tellsPacemaker, useProbe},
	"ovsmonitor": {tellsPacemaker, useProbe},
	"pingd":      {tellsPacemaker, useProbe},
	"IPsrcaddr": {"must stop before its address goes, or the node loses its routes; a lease does not wait for that",
		"remove the resource, and let the service bind the floating address for its calls"},
	"SysInfo":      {tellsPacemaker, useNone},
	"machine-info": {tellsPacemaker, useNone}, "lxd-info": {tellsPacemaker, useNone},
	"openstack-info": {tellsPacemaker, useNone}, "storage-mon": {tellsPacemaker, useNone},
	"NodeUtilization": {tellsPacemaker, useNone}, "azure-events": {tellsPacemaker, useNone},
	"azure-events-az":         {tellsPacemaker, useNone},
	"openstack-cinder-volume": {asksPacemaker, useNone}, "openstack-floating-ip": {asksPacemaker, useNone},
	"openstack-virtual-ip": {asksPacemaker, useNone},
	"conntrackd":           {clone, runAlone}, "galera": {clone, runAlone}, "mariadb": {clone, `use "heartbeat:mysql"`},
	"mpathpersist": {clone, "use a [[fence]] device"}, "sg_persist": {clone, "use a [[fence]] device"},
	"rabbitmq-cluster": {clone, runAlone}, "rabbitmq-server-ha": {clone, runAlone}, "redis": {clone, runAlone},
	"Stateful": {clone, `use "heartbeat:Dummy"`},
}

// UnsupportedReason says why an agent with these parameters cannot work without Pacemaker, and what to do; empty: it can.
func UnsupportedReason(a resources.Agent) (why, instead string) {
	provider, kind := split(a.Name)
	if provider != "heartbeat" {
		return "", ""
	}
	if mode := a.Params["rep_mode"]; kind == "pgsql" && mode != "" && mode != "none" && mode != "slave" {
		return "replicates only as a promotable clone of Pacemaker", `remove rep_mode, or write rep_mode = "none"`
	}
	return foreign[kind][0], foreign[kind][1]
}
