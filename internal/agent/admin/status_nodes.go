package admin

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
)

// nodes is the status of each member. since is the age of the newest heartbeat of those that this leader has heard.
func (r *Reader) nodes(st cluster.State, since map[string]time.Duration, reports map[string]cluster.Report,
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
		last, seen := since[name]
		if seen {
			ns.LastSeen, ns.Lease = last, max(0, own.Lease-last)
		} else if name == r.Node {
			ns.Lease = r.Leases.Remaining()
		}
		established := voters[name] || node.Demoted || node.Lost && st.UsesDynamicQuorum() && len(st.Nodes) == 2
		if leading && !seen && established { // this leader has no heartbeat of it
			ns.LastSeen = r.lastSeen(st, name)
		}
		ns.Groups = owned(st, name)
		ns.Pauses = pausesOf(name, reports, time.Now())
		switch silent := !seen || last > t.Suspect; {
		case leading && !seen && !established:
			ns.State = api.NodeJoining
		case leading && silent:
			ns.State = api.NodeDown
		case !leading && name != r.Node:
			ns.State = api.NodeUnknown
		case node.Admin != cluster.AdminUp:
			ns.State = api.NodePaused
		default:
			ns.State = api.NodeUp
		}
		ns.Flags = nodeFlags(node, reports[name], len(ns.Groups) > 0 || finishing(st, name),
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
				ns.Release = r.Layers
			}
		}
		out = append(out, ns)
	}
	return out
}

// voters says of each member of the Raft group whether it votes.
func (r *Reader) voters() map[string]bool {
	voters := map[string]bool{}
	servers, _ := r.Raft.Servers()
	for _, s := range servers {
		voters[s.Name] = s.Voter
	}
	return voters
}

// owned are the groups of a node, sorted.
func owned(st cluster.State, node string) (groups []string) {
	for _, group := range slices.Sorted(maps.Keys(st.Groups)) {
		if st.Groups[group].Owner == node {
			groups = append(groups, group)
		}
	}
	return groups
}

// nodeFlags are what the replicated state and the report of a node say besides its state. busy: it still has groups or
// their connections. out: `hactl balancer` has taken it out.
func nodeFlags(node cluster.NodeState, report cluster.Report, busy bool, out bool) (flags []string) {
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
	if out {
		flags = append(flags, api.FlagNoRequests)
	}
	return flags
}

// lastSeen is the least time since a node was seen that has sent this leader no heartbeat: it counts from the election,
// or from the node's loss in the history.
func (r *Reader) lastSeen(st cluster.State, name string) time.Duration {
	silent, _, _ := r.Controller.HeartbeatAge(name)
	for _, e := range slices.Backward(st.Events) {
		if e.Kind == string(cluster.CmdNodeSeen) && e.Node == name {
			return max(silent, time.Since(e.Time))
		}
	}
	return silent
}

// finishing reports whether a node still has open connections of a group that has left it.
func finishing(st cluster.State, node string) bool {
	for _, gs := range st.Groups {
		if gs.Drain != nil && gs.Drain.Node == node {
			return true
		}
	}
	return false
}

// forgetFenced drops the last reports of nodes that have been switched off since: nothing runs or is blocked there.
func forgetFenced(reports map[string]cluster.Report, nodes []api.NodeStatus) {
	for _, n := range nodes {
		if slices.Contains(n.Flags, api.FlagFenced) {
			delete(reports, n.Name)
		}
	}
}
