package reporting

import (
	"slices"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// rescueArgs returns the arguments with which a remedy names the restart or the switchover for a resource that runs on the owner,
// but does not work. They are nil if the cluster would refuse both, or if the service is starting.
func (ins *inspector) rescueArgs(g *cluster.GroupPolicy, gs cluster.GroupState, resource string) catalog.Args {
	res, exists := g.Resource(resource)
	report, isReachable := ins.snap.CurrentReport(gs.Owner, g.Name)
	deployment := ins.snap.State.RunningDeployment()
	isBusy := gs.Phase != cluster.PhaseOwned || gs.ManualRestart.IsActive() || deployment != nil && deployment.Group == g.Name
	if !exists || !isReachable || isBusy || report.Resources[resource].State != cluster.StateOnline {
		return nil
	}

	// A new version may be migrating a database, and a move would take the users back to the previous one.
	isNewVersion := func(res cluster.ResourcePolicy) bool {
		r := report.Resources[res.Name]
		return r.Redeploying != "" || r.HasNewApplication
	}
	if slices.ContainsFunc(g.Resources, isNewVersion) {
		return nil
	}

	var standby string
	for _, node := range ins.members {
		if node != gs.Owner && g.IsPossibleOwner(node) && !g.RunsEverywhere() && ins.snap.Suitability(g, node).IsReady() {
			standby = node
			break
		}
	}

	// A node that cannot write accepts no command. Its agent may stop only if the other nodes can decide without it.
	if ins.snap.View.Nodes[gs.Owner].Report.DiskFailing {
		if standby == "" || ins.snap.View.Self == gs.Owner {
			return nil
		}
		return catalog.NewArgs("rescue_stop_had", gs.Owner)
	}

	switch {
	case res.MonitorOnly:
		return catalog.NewArgs("rescue_to", standby)
	case res.RunOn == cluster.RunOnEveryNode: // The restart itself moves the group to a hot standby that works.
		standby = ""
	}
	return catalog.NewArgs("rescue_restart", g.Name+"/"+resource, "rescue_then_to", standby)
}
