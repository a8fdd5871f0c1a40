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

// notReadyReason returns why the hot standby of a group on a node cannot serve at once. Empty: it can, or there is nothing
// to wait for.
func (k *facts) notReadyReason(g cluster.GroupPolicy, gs cluster.GroupState, to string) string {
	switch {
	case k.View.Nodes[to].Report.DiskFailing:
		return to + ": " + reasonDiskFailing
	case g.HasHotStandby() && k.hasOldConfig(to): // it may be about to restart
		return fmt.Sprintf("%s does not follow configuration %d yet", to, k.State.ConfigVersion)
	// It has owned the group until a moment ago, and is about to restart. An agent that stops cannot wait for the end of
	// that. It goes at once, and the restart is put off (State.Defers).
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

// switchoverWaitReason returns why a planned move waits for a standby that can serve at once. A service that first has to start
// there would be unavailable during its whole start. Empty: the standby is ready, or the owner serves no clients
// either.
func (k *facts) switchoverWaitReason(g cluster.GroupPolicy, gs cluster.GroupState, to string) string {
	if !k.IsServing(g, gs) {
		return ""
	}
	return k.notReadyReason(g, gs, to)
}

// ownerHoldsVIPs reports whether the owner of the group holds its addresses: other nodes that probe the network for them
// receive the owner's answer.
func (k *facts) ownerHoldsVIPs(g *cluster.GroupPolicy) bool {
	return areVIPsOnline(*g, k.Report(k.State.Groups[g.Name].Owner, g.Name))
}
