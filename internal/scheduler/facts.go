package scheduler

import (
	"fmt"

	"hacluster/internal/cluster"
)

// facts answers questions about standbys and fencing.
type facts struct{ Snapshot }

func (k *facts) isReadyStandby(node string, g cluster.GroupPolicy) bool {
	return g.HasHotStandby() && k.standbyReadiness(&g, node) == standbyReady
}

// notReadyReason returns why a switchover to a node should wait, or "" if the node is ready.
func (k *facts) notReadyReason(g cluster.GroupPolicy, gs cluster.GroupState, to string) string {
	switch {
	case k.View.Nodes[to].Report.DiskFailing:
		return to + ": " + reasonDiskFailing
	case g.HasHotStandby() && k.hasOldConfig(to): // The new configuration may restart its service.
		return fmt.Sprintf("%s does not follow configuration %d yet", to, k.State.ConfigVersion)
	// The target has a restart pending. A stopping agent cannot wait that long, so its group moves
	// immediately and the restart is deferred (see State.DefersRestart).
	case k.Report(to, g.Name).StaleConfig && !k.View.Nodes[gs.Owner].Report.Leaving:
		return to + " still runs by former settings"
	case !g.HasHotStandby() || k.isReadyStandby(to, g):
		return ""
	}
	for _, res := range g.Resources {
		r, told := k.Report(to, g.Name).Resources[res.Name]
		if !told || res.RunOn != cluster.RunOnEveryNode || r.IsHealthy() {
			continue
		}
		text := fmt.Sprintf("%s on %s is %s", res.Name, to, describeState(r))
		if r.Detail != "" {
			text += " (" + r.Detail + ")"
		}
		return text
	}
	return "its standby on " + to + " is not ready"
}

// switchoverWaitReason is like notReadyReason, but returns "" if the group is down on its owner, because the
// move then costs clients nothing.
func (k *facts) switchoverWaitReason(g cluster.GroupPolicy, gs cluster.GroupState, to string) string {
	if !k.IsServing(g, gs) {
		return ""
	}
	return k.notReadyReason(g, gs, to)
}

// ownerHoldsVIPs reports whether all VIPs of the group are online on its owner. The conflict probes of other
// nodes are then answered by the owner.
func (k *facts) ownerHoldsVIPs(g *cluster.GroupPolicy) bool {
	return areVIPsOnline(*g, k.Report(k.State.Groups[g.Name].Owner, g.Name))
}
