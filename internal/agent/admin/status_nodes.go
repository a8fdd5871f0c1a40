package admin

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// nodeStatuses returns the status of each node, sorted by name. heartbeatAges has an entry for each node from
// which this leader has received a heartbeat.
func (r *StatusReader) nodeStatuses(st cluster.State, heartbeatAges map[string]time.Duration,
	reports map[string]cluster.Report,
	leading bool) []api.NodeStatus {
	voters := r.voters()
	timing := r.Timing()
	fenced := r.Controller.FenceFlags()
	var out []api.NodeStatus
	for _, name := range slices.Sorted(maps.Keys(st.Nodes)) {
		node := st.Nodes[name]
		ns := api.NodeStatus{Name: name, Role: node.Role, Leader: name == r.Raft.Leader(), Voter: voters[name],
			Addresses: node.Addresses, Version: reports[name].Version, LastSeen: -1, Config: reports[name].ConfigVersion,
			Abilities: reports[name].Abilities}
		nodeTiming := timing // A member may report a lease length of its own.
		if reports[name].Bound > 0 && node.Role == cluster.RoleMember {
			nodeTiming.Lease = reports[name].Bound
			ns.TakeoverWait = nodeTiming.TakeoverWait(0)
		}
		age, seen := heartbeatAges[name]
		if seen {
			ns.LastSeen = age
			ns.Lease = max(0, nodeTiming.Lease-age)
		} else if name == r.Node {
			ns.Lease = r.Leases.Remaining()
		}
		// A node without a vote is still joining, unless dynamic quorum has taken its vote away.
		lostPartner := node.Lost && st.UsesDynamicQuorum() && len(st.Nodes) == 2
		established := voters[name] || node.Demoted || lostPartner
		if leading && !seen && established {
			ns.LastSeen = r.lastSeen(st, name)
		}
		ns.Groups = groupsOwnedBy(st, name)
		var pauses []cluster.Pause
		for _, report := range reports {
			pauses = append(pauses, report.Pauses...)
		}
		ns.Pauses = cluster.MergePauses(name, time.Now().Add(-cluster.PauseRetention), pauses)
		unreachable := !seen || age > timing.Suspect
		switch {
		case leading && !seen && !established:
			ns.State = api.NodeJoining
		case leading && unreachable:
			ns.State = api.NodeDown
		case !leading && name != r.Node:
			ns.State = api.NodeUnknown
		case node.Admin != cluster.AdminUp:
			ns.State = api.NodePaused
		default:
			ns.State = api.NodeUp
		}
		busy := len(ns.Groups) > 0 || hasDrainingConnections(st, name)
		outOfRotation := st.Balancing.Requests[name] != ""
		ns.Flags = nodeFlags(node, reports[name], busy, outOfRotation)
		if flag := fenced[name]; flag != "" {
			ns.Flags = append(ns.Flags, flag)
		}
		if !leading && name == r.Node && r.Raft.Leader() == "" {
			ns.Flags = append(ns.Flags, "isolated")
		}
		if _, revoked := st.Revoked[node.ID]; revoked { // Quorum was forced without this node.
			ns.State = api.NodeDown
			ns.Flags = append(ns.Flags, api.FlagMustRejoin)
		}
		if node.Role == cluster.RoleMember {
			ns.Enforcement = reports[name].Layers // empty unless this node is the leader
			if name == r.Node {
				ns.Enforcement = r.Enforcement
			}
		}
		out = append(out, ns)
	}
	return out
}

// voters maps each server of the Raft configuration to whether it votes.
func (r *StatusReader) voters() map[string]bool {
	voters := map[string]bool{}
	servers, _ := r.Raft.Servers()
	for _, s := range servers {
		voters[s.Name] = s.Voter
	}
	return voters
}

// groupsOwnedBy returns the sorted names of the groups that node owns.
func groupsOwnedBy(st cluster.State, node string) (groups []string) {
	for _, group := range slices.Sorted(maps.Keys(st.Groups)) {
		if st.Groups[group].Owner == node {
			groups = append(groups, group)
		}
	}
	return groups
}

// nodeFlags returns the flags that are shown next to the state of a node. busy means that the node still has
// groups or draining connections, and outOfRotation that `hactl balancer` has drained or disabled it.
func nodeFlags(node cluster.NodeState, report cluster.Report, busy bool, outOfRotation bool) (flags []string) {
	if node.Admin == cluster.AdminDrain {
		flag := api.FlagDrained
		if busy {
			flag = api.FlagDraining
		}
		flags = append(flags, flag)
	}
	if report.Leaving {
		flags = append(flags, api.FlagLeaving)
	}
	if node.IsQuarantined(time.Now()) && node.Role != cluster.RoleWitness { // A witness takes no groups anyway.
		flags = append(flags, api.FlagQuarantine)
	}
	if outOfRotation {
		flags = append(flags, api.FlagNoRequests)
	}
	return flags
}

// lastSeen returns a lower bound on the time since a node was last seen, for a node that has sent this leader
// no heartbeat. It counts from the election or from the event that recorded the node's loss, whichever was
// earlier.
func (r *StatusReader) lastSeen(st cluster.State, name string) time.Duration {
	age, _, _ := r.Controller.HeartbeatAge(name)
	for _, e := range slices.Backward(st.Events) {
		if e.Kind == string(cluster.CmdNodeSeen) && e.Node == name {
			return max(age, time.Since(e.Time))
		}
	}
	return age
}

// hasDrainingConnections reports whether a node still has open connections of a group that has left it.
func hasDrainingConnections(st cluster.State, node string) bool {
	for _, gs := range st.Groups {
		if gs.Drain != nil && gs.Drain.Node == node {
			return true
		}
	}
	return false
}

// dropFencedReports deletes the last reports of fenced nodes, because nothing is running or blocked there
// anymore.
func dropFencedReports(reports map[string]cluster.Report, nodes []api.NodeStatus) {
	for _, n := range nodes {
		if slices.Contains(n.Flags, api.FlagFenced) {
			delete(reports, n.Name)
		}
	}
}
