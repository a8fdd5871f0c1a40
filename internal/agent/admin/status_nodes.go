package admin

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
)

// nodeStatuses is the status of each member. since is the age of the newest heartbeat of those that this leader has heard.
func (r *StatusReader) nodeStatuses(st cluster.State, heartbeatAges map[string]time.Duration, reports map[string]cluster.Report,
	leading bool) []api.NodeStatus {
	voters, t, fenced := r.voters(), r.Timing(), r.Controller.FenceFlags()
	var out []api.NodeStatus
	for _, name := range slices.Sorted(maps.Keys(st.Nodes)) {
		node := st.Nodes[name]
		ns := api.NodeStatus{Name: name, Role: node.Role, Leader: name == r.Raft.Leader(), Voter: voters[name],
			Addresses: node.Addresses, Version: reports[name].Version, LastSeen: -1, Config: reports[name].ConfigVersion,
			Gate: reports[name].HasFilter, NoGate: reports[name].NoFilterReason}
		own := t
		if reports[name].Bound > 0 && node.Role == cluster.RoleMember {
			own.Lease = reports[name].Bound
			ns.TakeoverWait = own.TakeoverWait(0)
		}
		last, seen := heartbeatAges[name]
		if seen {
			ns.LastSeen, ns.Lease = last, max(0, own.Lease-last)
		} else if name == r.Node {
			ns.Lease = r.Leases.Remaining()
		}
		established := voters[name] || node.Demoted || node.Lost && st.UsesDynamicQuorum() && len(st.Nodes) == 2
		if leading && !seen && established { // this leader has no heartbeat of it
			ns.LastSeen = r.lastSeen(st, name)
		}
		ns.Groups = groupsOwnedBy(st, name)
		ns.Pauses = mergePauses(name, reports, time.Now())
		switch age := !seen || last > t.Suspect; {
		case leading && !seen && !established:
			ns.State = api.NodeJoining
		case leading && age:
			ns.State = api.NodeDown
		case !leading && name != r.Node:
			ns.State = api.NodeUnknown
		case node.Admin != cluster.AdminUp:
			ns.State = api.NodePaused
		default:
			ns.State = api.NodeUp
		}
		ns.Flags = nodeFlags(node, reports[name], len(ns.Groups) > 0 || hasDrainingConnections(st, name),
			st.Balancing.Requests[name] != "")
		if flag := fenced[name]; flag != "" {
			ns.Flags = append(ns.Flags, flag)
		}
		if !leading && name == r.Node && r.Raft.Leader() == "" {
			ns.Flags = append(ns.Flags, "isolated")
		}
		if _, revoked := st.Revoked[node.ID]; revoked { // by a forced quorum
			ns.State, ns.Flags = api.NodeDown, append(ns.Flags, api.FlagMustRejoin)
		}
		if node.Role == cluster.RoleMember {
			ns.Release = reports[name].Layers // without a leader nothing is known of the others
			if name == r.Node {
				ns.Release = r.Enforcement
			}
		}
		out = append(out, ns)
	}
	return out
}

// voters says of each member of the Raft group whether it votes.
func (r *StatusReader) voters() map[string]bool {
	voters := map[string]bool{}
	servers, _ := r.Raft.Servers()
	for _, s := range servers {
		voters[s.Name] = s.Voter
	}
	return voters
}

// groupsOwnedBy are the groups of a node, sorted.
func groupsOwnedBy(st cluster.State, node string) (groups []string) {
	for _, group := range slices.Sorted(maps.Keys(st.Groups)) {
		if st.Groups[group].Owner == node {
			groups = append(groups, group)
		}
	}
	return groups
}

// nodeFlags are what the replicated state and the report of a node say besides its state. busy: it still has groups or
// their connections. out: `hactl balancer` has taken it out.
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
	if node.IsQuarantined(time.Now()) && node.Role != cluster.RoleWitness { // that takes no group anyway
		flags = append(flags, api.FlagQuarantine)
	}
	if outOfRotation {
		flags = append(flags, api.FlagNoRequests)
	}
	return flags
}

// lastSeen is the least time since a node was seen that has sent this leader no heartbeat: it counts from the election,
// or from the node's loss in the history.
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

// dropFencedReports drops the last reports of nodes that have been switched off since: nothing runs or is blocked there.
func dropFencedReports(reports map[string]cluster.Report, nodes []api.NodeStatus) {
	for _, n := range nodes {
		if slices.Contains(n.Flags, api.FlagFenced) {
			delete(reports, n.Name)
		}
	}
}
