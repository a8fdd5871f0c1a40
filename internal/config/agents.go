package config

import (
	"path"
	"slices"
	"strings"

	"hacluster/internal/cluster"
	"hacluster/internal/fence"
	"hacluster/resources"
)

// checkAgents reports what no possible owner can run of the resources of agents, by the names of group and resource.
func checkAgents(groups []*parsedGroup, errs map[ResourceID][]resources.AgentProblem) {
	for _, p := range groups {
		for _, r := range p.resources {
			for _, f := range errs[ResourceID{p.group.Name, r.resource.Name}] {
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
func checkAgentNames(p *parsedGroup) {
	for _, r := range p.resources {
		agent := r.resource.Spec.Agent
		if _, kind, stock := strings.Cut(path.Clean(agent.Name), "/ocf/resource.d/heartbeat/"); stock {
			r.table.Errorf("agent", `write "heartbeat:`+kind+`"`, "a path is for agents of your own")
		} else if slices.Contains(addressAgents, agentType(agent)) {
			r.table.Errorf("agent", `use type = "address" on a layer 2 network, or a load balancer in a cloud`,
				"%s adds an IP address that does not expire with the lease, so two nodes could answer for it", agent.Name)
		}
	}
}

// deviceParamByAgent are the agents whose resource is on a device that several machines reach. Two that write to it destroy it.
// Each has the parameter that names the device.
var deviceParamByAgent = map[string]string{"Filesystem": "device", "LVM": "volgrpname", "LVM-activate": "vgname", "ZFS": "pool",
	"Raid1": "raiddev", "mdraid": "md_dev"}

// devicelessFilesystems are the file systems that a server shares out, or that are on no device.
var devicelessFilesystems = []string{"nfs", "nfs4", "cifs", "smbfs", "smb3", "glusterfs", "ceph", "tmpfs", "overlay",
	"none", "bind", "efs", "aznfs", "lustre", "sshfs", "fuse.sshfs", "cvfs"}

// Device names what a resource writes to, if that is a device. A copy of such an agent counts, too, if it has kept its
// name.
func (r Resource) Device() (name string, uses bool) {
	a := r.Spec.Agent
	param, uses := deviceParamByAgent[agentType(a)]
	return a.Params[param], uses && !slices.Contains(devicelessFilesystems, a.Params["fstype"]) &&
		!slices.Contains(strings.Split(a.Params["options"], ","), "bind")
}

// checkConcurrentDeviceUse reports a device that two nodes would use at once, unless the file says that they may.
func checkConcurrentDeviceUse(groups []*parsedGroup) {
	const unless = "; only if each node has a device of its own, or the file system is made for that, " +
		"add exclusive = false"
	users, shared := map[string]string{}, map[string]bool{} // by device
	for _, p := range groups {
		for _, r := range p.resources {
			device, uses := r.resource.Device()
			shares := r.table.Has("exclusive") && !r.resource.Exclusive
			switch other := users[device]; {
			case !uses:
			case r.resource.RunOn == cluster.RunOnEveryNode && !shares:
				r.table.Errorf("run_on", "remove it"+unless, "all nodes would write to the device at once, which destroys its data")
			case device != "" && other != "" && other != p.group.Name && !(shares && shared[device]):
				r.table.Errorf("params", "use it in one group"+unless+" to both",
					"group %s has the device %s, too: two nodes would write to it", other, device)
			default:
				users[device], shared[device] = p.group.Name, shares
			}
		}
	}
}

// checkSharedDevicesAreFenced reports shared devices on nodes with neither a fence device nor a watchdog. A file system may
// refuse to be unmounted, and a frozen node writes its buffers when it wakes up.
func checkSharedDevicesAreFenced(groups []*parsedGroup, policy fence.Policy, devices []*parsedFence, unguarded []string) {
	left := slices.DeleteFunc(slices.Clone(unguarded), func(node string) bool {
		return policy != fence.Never && slices.ContainsFunc(devices, func(p *parsedFence) bool {
			_, ok := p.device.Nodes[node]
			return ok
		})
	})
	for _, p := range groups {
		for _, r := range p.resources {
			open := slices.DeleteFunc(slices.Clone(left), func(node string) bool {
				return len(r.resource.PossibleOwners) > 0 && !slices.Contains(r.resource.PossibleOwners, node)
			})
			if _, uses := r.resource.Device(); uses && r.resource.Exclusive && len(open) > 0 {
				r.table.Errorf("agent",
					`add a [[fence]] for it, or write [watchdog] mode = "required" into its had.toml and restart had`,
					"nothing stops %s from writing to the shared device after its lease", strings.Join(open, " and "))
			}
		}
	}
}
