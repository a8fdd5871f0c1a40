package longrun

import (
	"maps"
	"time"

	"hacluster/internal/core/cluster"
)

// rebootWaitTime is how long docs/project/guarantees.md lets a group wait for its rebooting owner.
const rebootWaitTime = 5 * time.Minute

// completeReport adds what the parts of an agent outside the reconcile loop report. Every shutdown in a long run is a reboot.
func (n *node) completeReport() cluster.Report {
	report := n.agent.report
	report.Rebooting = report.Leaving
	if group, isReported := report.Groups[groupName]; isReported && n.hasUploads {
		group.Files.Undeclared = []cluster.UndeclaredDir{{Path: "/srv/uploads", Quoted: "/srv/uploads"}}
		report.Groups = maps.Clone(report.Groups)
		report.Groups[groupName] = group
	}
	return report
}

// rebootWithUploads reboots a node. At every other boot, a cold owner that works has undeclared data until the group has
// started again, and L6 is checked for it. Data that stayed would prevent the planned work of the run.
func (n *node) rebootWithUploads() {
	p := n.pair
	works := n.isOwner() && n.up && p.group().Phase == cluster.PhaseOwned && p.now-n.history.passed <= time.Second &&
		p.now-n.history.flawed > detectionTime && p.now-n.history.unusable > detectionTime
	if !works || n.isAskedToLeave() || n.isRestartRequested || p.setup.standby != cluster.StandbyCold || n.boots%2 == 0 {
		n.reboot()
		return
	}

	n.hasUploads = true
	n.reboot()
	began, epoch, isExcused := p.now, p.group().Epoch, false
	p.poll(100*time.Millisecond, func() bool {
		// A crash or a drain moves the group as if there were no data.
		gs := p.group()
		isExcused = isExcused || n.has(powerCut) && gs.Phase == cluster.PhaseOwned && gs.Epoch == epoch ||
			p.state.Nodes[n.name].Admin == cluster.AdminDrain
		if gs.Epoch == epoch || gs.Owner == "" {
			return false
		}

		if gs.Owner != n.name && !isExcused && p.now-began < rebootWaitTime {
			p.violate("L6: the reboot of %s has taken the users away from their uploads", n.name)
		}
		n.hasUploads = false
		return true
	})
}
