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

// allWarnings returns all warnings in display order. The nodes, quorum and groups of s must be filled in.
func (r *StatusReader) allWarnings(s api.Status, st cluster.State, reports map[string]cluster.Report) []string {
	peers := r.Directory.GossipMembers()
	return slices.Concat(
		r.bootGuardWarnings(st),
		changedAddressWarnings(s, peers),
		filterWarnings(s, st.Policy.NeedsFilter),
		clusterWarnings(s, reports),
		mustRejoinWarnings(s.Nodes, peers),
		neverSeenWarnings(s, st),
		unreachableVIPWarnings(s, st),
		r.currentConfig(st).warnings,
		controller.PortWarnings(st, reports, r.Controller.HasBeenPortChecked),
	)
}

// filterWarnings warns about members that cannot own groups, because the cluster requires the nftables filter
// and their kernels do not support it.
func filterWarnings(s api.Status, needsFilter bool) (out []string) {
	for _, n := range s.Nodes {
		liveMember := n.Role == cluster.RoleMember && n.Responds()
		canEnforceLease := n.HasFilter || n.TakeoverWait != 0 // TakeoverWait is set if it has its own lease length.
		if needsFilter && liveMember && !canEnforceLease {
			why := cmp.Or(n.NoFilterReason, "its agent does not say why")
			out = append(out, n.Name+": "+api.NoGateWarning+", so it owns nothing: "+why+
				"; load nf_tables there, or apply the configuration again with lease_enforcement = \"auto\"")
		}
	}
	return out
}

// mustRejoinWarnings warns about nodes that are still running although quorum was forced without them. They
// may form a second cluster.
func mustRejoinWarnings(nodes []api.NodeStatus, peers []gossip.Member) (out []string) {
	for _, n := range nodes {
		if slices.Contains(n.Flags, api.FlagMustRejoin) &&
			slices.ContainsFunc(peers, func(m gossip.Member) bool { return m.Name == n.Name && m.Alive }) {
			out = append(out, fmt.Sprintf("%s runs with the data from before `hactl cluster force-quorum`, and may serve the same "+
				"groups: `%s` there at once, then what `hactl token --rejoin %[1]s` prints", n.Name,
				text.StopCommand("had")))
		}
	}
	return out
}

// changedAddressWarnings explains how to recover if this node has no leader and its addresses have changed.
// When all nodes change their addresses at the same time, each knows only the old addresses of the others. A
// single node that changes its address reconnects by itself.
func changedAddressWarnings(s api.Status, peers []gossip.Member) (out []string) {
	if !s.Stale || s.Leader != "" {
		return nil
	}
	for _, n := range s.Nodes {
		if n.Name != s.Node {
			continue
		}
		for _, m := range peers {
			if m.Name == n.Name && len(m.Addresses) > 0 && !slices.Equal(m.Addresses, n.Addresses) {
				out = append(out, fmt.Sprintf("%s has other addresses than before (%s): if all nodes have, they cannot find each "+
					"other; add to each machine its former address, beside the new one, until `hactl status` there shows the new one",
					n.Name, strings.Join(n.Addresses, ", ")))
			}
		}
	}
	return out
}

// neverSeenWarningDelay gives an administrator time to start had on a node that has just joined.
const neverSeenWarningDelay = 2 * time.Minute

// neverSeenWarnings warns about nodes that have joined but never sent a heartbeat. The warning lists the
// ports, because Windows Firewall blocks them by default.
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

// unreachableVIPWarnings warns about healthy groups whose virtual IP the other nodes can no longer reach.
func unreachableVIPWarnings(s api.Status, st cluster.State) (out []string) {
	open := st.OpenIncidents()
	for _, g := range s.Groups {
		if e := open[g.Name]; e.Reason.Rule == cluster.RuleVIPUnreachable && !s.Stale {
			out = append(out, e.Reason.Message.String()+": "+text.UnreachableGroupAdvice(g.Name, e.Node))
		}
	}
	return out
}

// clusterWarnings returns the warnings that the nodes report, followed by those about quorum and missing
// standbys.
func clusterWarnings(s api.Status, reports map[string]cluster.Report) []string {
	var out []string
	for _, n := range s.Nodes {
		for _, warning := range reports[n.Name].Warnings {
			switch {
			case n.State != api.NodeDown:
				out = append(out, n.Name+": "+warning)
			case strings.HasPrefix(warning, cluster.DiskFull): // The rest of the node's last report may be stale.
				out = append(out, n.Name+": before it went down: "+warning)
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
			"it; start what is down. Only if the others are lost for good: `hactl cluster force-quorum`")
	}
	if s.Quorum.Voters == 2 && len(s.Nodes) == 2 && !s.Quorum.Dynamic {
		add := "a witness with hactl token --role witness"
		if slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Role == cluster.RoleWitness }) {
			add = "a member with hactl token"
		}
		out = append(out, "two voters: the loss of either stops the cluster; add "+add)
	}
	for _, g := range s.Groups {
		if warning := noStandbyWarning(g); warning != "" && g.State != api.GroupOffline && !s.Stale {
			out = append(out, warning)
		}
	}
	return out
}

// maxStandbyReasons limits the number of standbys that one warning lists.
const maxStandbyReasons = 3

// noStandbyWarning explains why a group has no ready standby, or returns "" if it has one. The text must
// start with "group ", because `hactl why` uses that prefix to omit the warning.
func noStandbyWarning(g api.GroupStatus) string {
	var why []string
	text, hasLastResort := "group "+g.Name+" has no node to fail over to", false
	for i, sb := range g.Standbys {
		if sb.LastResort {
			text, hasLastResort = "group "+g.Name+" can fail over only to a node that rests", true
		}
		switch {
		case sb.Ready:
			return ""
		case i < maxStandbyReasons:
			why = append(why, sb.Node+": "+sb.Why.String())
		case i == maxStandbyReasons:
			why = append(why, fmt.Sprintf("and %d more", len(g.Standbys)-i))
		}
	}
	switch {
	case g.Why.Everywhere && slices.ContainsFunc(g.Resources, func(r api.ResourceStatus) bool {
		return r.Node == g.Owner && r.Health == cluster.HealthUnhealthy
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
