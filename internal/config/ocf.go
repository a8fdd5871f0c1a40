package config

import (
	"path"
	"slices"
	"strings"

	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// checkAgents records the errors that all possible owners have found in the OCF agent settings of a resource.
func checkAgents(groups []*parsedGroup, errs map[ResourceID][]resources.AgentProblem) {
	for _, p := range groups {
		for _, r := range p.resources {
			for _, f := range errs[ResourceID{Group: p.group.Name, Resource: r.resource.Name}] {
				t, key := r.table, f.Key
				if f.Param != "" {
					t, key = t.Sub(f.Key), f.Param
				}
				t.Errorf(key, f.Hint, "%s", f.Reason)
			}
		}
	}
}

// addressAgents are the OCF agents that add an IP address to an interface. Such an address does not expire with the
// lease, which breaks S1. The provider is ignored, because cloud vendors ship copies under their own name.
// heartbeat:IPaddr2, IPaddr and IPv6addr are not affected: the parser has already turned them into address resources.
var addressAgents = []string{"aliyun-vpc-move-ip", "aws-vpc-move-ip", "gcp-vpc-move-ip", "gcp-vpc-move-route", "ocivip",
	"powervs-move-ip", "VIPArip", "IPaddr", "IPaddr2", "IPv6addr"}

// agentType returns the name of an OCF agent without its provider or directory.
func agentType(a resources.Agent) string { return a.Name[strings.LastIndexAny(a.Name, ":/")+1:] }

// checkAgentNames refuses OCF agents that add an IP address. It also refuses the path of an agent of the package
// resource-agents, because the rules for these agents apply by name.
func (p *parsedGroup) checkAgentNames() {
	for _, r := range p.resources {
		agent := r.resource.Spec.Agent
		if _, kind, stock := strings.Cut(path.Clean(agent.Name), "/ocf/resource.d/heartbeat/"); stock {
			r.table.Errorf("agent", `use "heartbeat:`+kind+`"`,
				"an OCF agent of the resource-agents package must be specified by name, not by path")
		} else if slices.Contains(addressAgents, agentType(agent)) {
			r.table.Errorf("agent", `use type = "address". In a cloud, also set arp = false, and give the group an announce command`,
				"%s adds an IP address that does not expire with the lease, which could cause split brain", agent.Name)
		}
	}
}

// deviceParamByAgent lists the OCF agents that manage shared storage, each with the parameter that names the
// device. Two nodes that write to such a device at the same time destroy its data.
var deviceParamByAgent = map[string]string{"Filesystem": "device", "LVM": "volgrpname", "LVM-activate": "vgname",
	"ZFS": "pool", "Raid1": "raiddev", "mdraid": "md_dev"}

// devicelessFilesystems are network and virtual file systems, which several nodes can mount safely.
var devicelessFilesystems = []string{"nfs", "nfs4", "cifs", "smbfs", "smb3", "glusterfs", "ceph", "tmpfs", "overlay",
	"none", "bind", "efs", "aznfs", "lustre", "sshfs", "fuse.sshfs", "cvfs"}

// Device reports whether the resource writes to a block device, and returns the name of that device. OCF
// agents are recognized by their base name, so copies under another provider count too.
func (r Resource) Device() (name string, usesDevice bool) {
	agent := r.Spec.Agent
	param, managesStorage := deviceParamByAgent[agentType(agent)]
	isDeviceless := slices.Contains(devicelessFilesystems, agent.Params["fstype"])
	isBindMount := slices.Contains(strings.Split(agent.Params["options"], ","), "bind")
	return agent.Params[param], managesStorage && !isDeviceless && !isBindMount
}

// checkConcurrentDeviceUse rejects a device that two nodes could use at the same time, unless the file allows
// it with exclusive = false.
func checkConcurrentDeviceUse(groups []*parsedGroup) {
	const unless = ". If each node has its own device, or the file system supports concurrent use, " +
		"add exclusive = false"
	type deviceUser struct {
		group         string
		allowsSharing bool
	}
	users := map[string]deviceUser{}
	for _, p := range groups {
		for _, r := range p.resources {
			device, usesDevice := r.resource.Device()
			if !usesDevice {
				continue
			}
			allowsSharing := r.table.Has("exclusive") && !r.resource.Exclusive
			other := users[device]
			usedByOtherGroup := device != "" && other.group != "" && other.group != p.group.Name
			bothAllowSharing := allowsSharing && other.allowsSharing
			switch {
			case r.resource.RunOn == cluster.RunOnEveryNode && !allowsSharing:
				r.table.Errorf("run_on", "remove the key"+unless,
					"all nodes would write to the device at the same time, which destroys its data")
			case usedByOtherGroup && !bothAllowSharing:
				r.table.Errorf("params", "use the device in only one group"+unless+" to both resources",
					"group %q also uses device %s, so two nodes could write to it at the same time", other.group, device)
			default:
				users[device] = deviceUser{group: p.group.Name, allowsSharing: allowsSharing}
			}
		}
	}
}

// checkSharedDevicesAreFenced rejects shared storage on nodes that have neither a fence device nor a
// watchdog. Unmounting can fail, and a frozen node flushes its buffers when it resumes.
func checkSharedDevicesAreFenced(groups []*parsedGroup, devices []*parsedFence, withoutWatchdog []string) {
	unprotected := slices.DeleteFunc(slices.Clone(withoutWatchdog), func(node string) bool {
		return slices.ContainsFunc(devices, func(p *parsedFence) bool {
			_, ok := p.device.Nodes[node]
			return ok
		})
	})
	for _, p := range groups {
		for _, r := range p.resources {
			unprotectedOwners := slices.DeleteFunc(slices.Clone(unprotected), func(node string) bool {
				return len(r.resource.PossibleOwners) > 0 && !slices.Contains(r.resource.PossibleOwners, node)
			})
			_, usesDevice := r.resource.Device()
			if usesDevice && r.resource.Exclusive && len(unprotectedOwners) > 0 {
				r.table.Errorf("agent",
					`configure a [[fence]] device for each such node, or set mode = "required" under [watchdog] in its `+
						"had.toml and restart had",
					"without fencing or a watchdog, %s could keep writing to the shared device after a failover",
					strings.Join(unprotectedOwners, " and "))
			}
		}
	}
}
