package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/agent/controller"
	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/gossip"
	"hacluster/internal/text"
)

// allWarnings are the warnings of a status that has its nodes, its quorum and its groups, in the order they are shown.
func (r *StatusReader) allWarnings(s api.Status, st cluster.State, reports map[string]cluster.Report) []string {
	peers := r.Gossip()
	return slices.Concat(r.bootGuardWarnings(st), changedAddressWarnings(s, peers), filterWarnings(s, st.Policy.NeedsFilter), clusterWarnings(s, reports),
		mustRejoinWarnings(s.Nodes, peers), neverSeenWarnings(s, st), unreachableVIPWarnings(s, st), r.currentConfig(st).warnings,
		controller.PortWarnings(st, reports, r.Controller.HasBeenPortChecked))
}

// filterWarnings names the nodes that cannot own anything, because the gate is in force and their kernels do not support
// it.
func filterWarnings(s api.Status, needsFilter bool) (out []string) {
	for _, n := range s.Nodes {
		if needsFilter && n.Role == cluster.RoleMember && n.Responds() && !n.Gate &&
			n.TakeoverWait == 0 {
			why := cmp.Or(n.NoGate, "its agent does not say why")
			out = append(out, n.Name+": "+api.NoGateWarning+", so it owns nothing: "+why+
				"; load nf_tables there, or apply the configuration again with kernel_lease = \"auto\"")
		}
	}
	return out
}

// mustRejoinWarnings names nodes that run although a forced quorum left them behind: they may be a second cluster.
func mustRejoinWarnings(nodes []api.NodeStatus, peers []gossip.Member) (out []string) {
	for _, n := range nodes {
		if slices.Contains(n.Flags, api.FlagMustRejoin) &&
			slices.ContainsFunc(peers, func(m gossip.Member) bool { return m.Name == n.Name && m.Alive }) {
			out = append(out, fmt.Sprintf("%s runs with the data from before `hactl quorum force`, and may serve the same "+
				"groups: `%s` there at once, then what `hactl token --rejoin %[1]s` prints", n.Name, text.StopCommand("had")))
		}
	}
	return out
}

// changedAddressWarnings says how nodes find each other again after all of them have got other addresses at once. Each knows only
// the former ones of the others. A node that moves alone finds them itself.
func changedAddressWarnings(s api.Status, peers []gossip.Member) (out []string) {
	for _, n := range s.Nodes {
		for _, m := range peers {
			if s.Stale && s.Leader == "" && n.Name == s.Node && m.Name == n.Name && len(m.Addresses) > 0 &&
				!slices.Equal(m.Addresses, n.Addresses) {
				out = append(out, fmt.Sprintf("%s has other addresses than before (%s): if all nodes have, they cannot find each "+
					"other; add to each machine its former address, beside the new one, until `hactl status` there shows the new one",
					n.Name, strings.Join(n.Addresses, ", ")))
			}
		}
	}
	return out
}

// neverSeenWarningDelay is how long a node may have joined before its silence is told: had has to be started there.
const neverSeenWarningDelay = 2 * time.Minute

// neverSeenWarnings names nodes that have joined and never responded. It names the ports, because the firewall of Windows refuses
// what no rule allows.
func neverSeenWarnings(s api.Status, st cluster.State) (out []string) {
	for _, n := range s.Nodes {
		if node := st.Nodes[n.Name]; n.State == api.NodeJoining && s.At.Sub(node.Joined) > neverSeenWarningDelay {
			out = append(out, fmt.Sprintf("%s has joined and was never heard: start had there; if it runs, its firewall must "+
				"let in (inbound) TCP %s, and TCP and UDP %s", n.Name, strings.Join(node.Addresses, " and "),
				strings.Join(node.Gossip, " and ")))
		}
	}
	return out
}

// unreachableVIPWarnings names groups that are well and that other nodes do not reach any more.
func unreachableVIPWarnings(s api.Status, st cluster.State) (out []string) {
	open := st.OpenIncidents()
	for _, g := range s.Groups {
		if e := open[g.Name]; e.Reason.Rule == cluster.RuleVIPUnreachable && !s.Stale {
			out = append(out, e.Reason.Text+": "+text.UnreachableGroupAdvice(g.Name, e.Node))
		}
	}
	return out
}

// clusterWarnings are about the cluster as a whole.
func clusterWarnings(s api.Status, reports map[string]cluster.Report) []string {
	var out []string
	for _, n := range s.Nodes {
		for _, req := range reports[n.Name].Warnings {
			switch {
			case n.State != api.NodeDown:
				out = append(out, n.Name+": "+req)
			case strings.HasPrefix(req, cluster.DiskFull): // the rest of its last report may be outdated
				out = append(out, n.Name+": before it went down: "+req)
			}
		}
	}
	switch {
	case s.Stale && s.Leader != "" && s.Leader == s.Node:
		out = append(out, s.Node+" was elected, and has not been able to decide anything yet: look at its disk, "+
			"and at those of the other voters")
	case s.Stale && s.Leader != "":
		out = append(out, "the leader "+s.Leader+" does not answer "+s.Node+": look at the network between them")
	case s.LostVoterAdvice() != "":
		out = append(out, fmt.Sprintf("%s is the only voter, and %s cannot reach it. %s", s.Quorum.OnlyVoter, s.Node,
			s.LostVoterAdvice()))
	case s.Stale:
		out = append(out, "nothing can be decided until more than half of the voters reach each other: look at the cable, "+
			"the switch port and the firewall of "+s.Node+", and at `hactl status` on another node, which may go on without "+
			"it; start what is down. Only if the others are lost for good: `hactl quorum force`")
	}
	if s.Quorum.Voters == 2 && len(s.Nodes) == 2 && !s.Quorum.Dynamic {
		add := "a witness with hactl token --role witness"
		if slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Role == cluster.RoleWitness }) {
			add = "a member with hactl token"
		}
		out = append(out, "two voters: the loss of either stops the cluster; add "+add)
	}
	for _, g := range s.Groups {
		if req := noStandbyWarning(g); req != "" && g.State != api.GroupOffline && !s.Stale {
			out = append(out, req)
		}
	}
	return out
}

// maxStandbyReasons bounds the nodes whose reasons a warning gives.
const maxStandbyReasons = 3

// noStandbyWarning is why a group cannot move to any node; empty: it can. It begins with "group ": by that `hactl why` leaves
// it out, for it is about another group, or is said there already.
func noStandbyWarning(g api.GroupStatus) string {
	var why []string
	text, hasLastResort := "group "+g.Name+" has no node to fail over to", false
	for i, sb := range g.Standbys {
		if sb.Rescues {
			text, hasLastResort = "group "+g.Name+" can fail over only to a node that rests", true
		}
		switch {
		case sb.Ready:
			return ""
		case i < maxStandbyReasons:
			why = append(why, sb.Node+": "+sb.Why)
		case i == maxStandbyReasons:
			why = append(why, fmt.Sprintf("and %d more", len(g.Standbys)-i))
		}
	}
	switch {
	case g.Why.Everywhere && slices.ContainsFunc(g.Resources, func(r api.ResourceStatus) bool {
		return r.Node == g.Owner && r.Verdict == cluster.HealthUnhealthy
	}):
		text = fmt.Sprintf("group %s is not well on %s, and no other node is ready", g.Name, g.Owner)
	case g.Why.Everywhere && g.State == api.GroupOnline:
		text = fmt.Sprintf("group %s is served by %s only", g.Name, g.Owner)
	case g.Why.Everywhere && hasLastResort:
		text = "group " + g.Name + " is served only by a node that rests"
	case g.Why.Everywhere:
		text = "group " + g.Name + " is served by no node"
	}
	if len(why) > 0 {
		text += " (" + strings.Join(why, "; ") + ")"
	}
	return text
}
