package controller

import (
	"slices"

	"hacluster/internal/cluster"
	"hacluster/internal/scheduler"
)

// Balancers are the web servers that send requests to the nodes. What they answer delays planned steps only.
type Balancers interface {
	Leaves(node string) string  // what clients still do on a node that is drained; empty: nothing
	Returns(node string) string // why a node that was drained does not get requests again yet; empty: it does
	Shuns(node string) string   // why a node that was started again gets no requests yet; empty: it does
}

// deferForBalancers keeps back the planned steps for which clients have to leave a node first, or to come back to another one, and
// adds to the notes why. The next round decides them again.
func deferForBalancers(b Balancers, st cluster.State, k scheduler.Known, out scheduler.Effects) (now []cluster.Proposal,
	notes []string) {
	notes = slices.Clone(out.Notes)
	return slices.DeleteFunc(out.Commands, func(cmd cluster.Proposal) bool {
		why, about := "", cmd.Group()
		switch {
		case cmd.Kind() == cluster.CmdRelease && cmd.Reason.Rule == cluster.RuleDrain:
			owner := st.Groups[cmd.Group()].Owner
			//safeguard:balancer-delays-failover
			if isFaultFree(k.Nodes[owner].Report.Groups[cmd.Group()]) {
				why = b.Leaves(owner)
			}
			if now := st.Rolling.Current(); why != "" && now != nil && now.Node == owner { // the newest note counts
				notes = append(notes, cluster.RollingNotePrefix+owner+": "+why)
			}
		case cmd.Kind() == cluster.CmdRelease && cmd.Reason.Rule == cluster.RuleRenew:
			//safeguard:balancer-all-restart
			why = b.Shuns(cmd.Node()) // the owner is about to restart
		case cmd.Kind() == cluster.CmdTurn:
			about = cluster.RollingNotePrefix + cmd.Node()
			switch cmd.Command.(cluster.AdvanceRollingRun).Turn.Step {
			case cluster.RollingFree:
				why = b.Leaves(cmd.Node())
			case cluster.RollingReady, cluster.RollingDone:
				why = b.Returns(cmd.Node())
			}
		}
		if why != "" {
			notes = append(notes, about+": "+why)
		}
		return why != ""
	}), notes
}

// isFaultFree reports whether nothing of a group is in trouble on its owner: a failover never waits for clients.
func isFaultFree(r cluster.GroupReport) bool {
	return len(r.Resources) > 0 && r.Fault == cluster.FaultNone && r.FaultyHotResource == "" && r.Blocked == ""
}
