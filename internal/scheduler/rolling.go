package scheduler

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"hacluster/internal/cluster"
)

// advanceRollingRun performs the leader's steps in a rolling run: it drains the current node and resumes it
// afterward. In between, hactl runs the command.
func (d *decider) advanceRollingRun() {
	t := d.snap.State.Rolling.Current()
	if t == nil {
		return
	}
	boot := d.snap.View.Nodes[t.Node].Report.BootID
	rebooted := d.snap.IsReachable(t.Node) && boot != t.BootID
	var next cluster.RollingStep
	var why, text string // why the step has to wait, and the text of its event
	switch t.Step {
	case cluster.RollingWaiting:
		next = cluster.RollingDraining
		why = d.snap.indispensableReason(t.Node)
		text = "is drained for the command"
	case cluster.RollingDraining:
		next = cluster.RollingFree
		text = "holds nothing any more: the command may run"
		// The cluster may have changed during the drain.
		why = cmp.Or(d.snap.describeRemainingGroups(t.Node), d.snap.indispensableReason(t.Node))
	case cluster.RollingRunning: // A reboot may kill hactl before it reports the result.
		if !d.snap.State.Rolling.Reboot || !rebooted || boot == "" {
			return
		}
		next = cluster.RollingRan
		text = "was started again"
	case cluster.RollingRan:
		next = cluster.RollingResuming
		text = "is taken back"
		if d.snap.State.Rolling.Reboot && !rebooted {
			why = "it has not booted yet"
		}
	case cluster.RollingResuming:
		next = cluster.RollingDone
		why = d.placer.nodeNotReadyReason(t.Node)
		text = "is ready again"
		if d.snap.State.Rolling.Post != "" {
			next = cluster.RollingReady
		}
	default:
		return
	}
	if why != "" {
		d.decision.Notes = append(d.decision.Notes, fmt.Sprintf("%s%s: %s", cluster.RollingNotePrefix, t.Node, why))
		return
	}
	turn := *t
	turn.Step = next
	if t.Step == cluster.RollingDraining {
		turn.BootID = boot
	}
	d.propose(cluster.Proposal{
		Command: cluster.AdvanceRollingRun{Turn: turn},
		Reason:  cluster.Reason{Rule: cluster.RuleRolling, Text: fmt.Sprintf("rolling run: %s %s", t.Node, text)},
	})
}

// RollingBlockedReason returns why the command of a rolling run must not start on a node, or "". The leader
// has checked this before, but hactl may have been interrupted since.
func RollingBlockedReason(s cluster.State, v View, now time.Time, node string) string {
	snap := newSnapshot(s.Policy, s, v, now)
	return cmp.Or(snap.describeRemainingGroups(node), snap.indispensableReason(node))
}

// indispensableReason returns why a node must not be taken out of service now, or "".
func (s *Snapshot) indispensableReason(node string) string {
	voters := len(s.State.Voters.Names)
	remaining := 0
	for _, name := range s.State.Voters.Names {
		if name != node && (name == s.View.Self || s.IsReachable(name)) {
			remaining++
		}
	}
	if voters > 1 && remaining <= voters/2 {
		return "without it there would be no majority"
	}
	for _, g := range s.Policy.Groups {
		gs := s.State.Groups[g.Name]
		if gs.Offline {
			continue
		}
		if !s.IsServing(g, gs) {
			return "group " + g.Name + " is not served"
		}
		if resource := s.unhealthyOnOwner(g, gs, node); resource != "" {
			return fmt.Sprintf("resource %s of group %s is unhealthy on its owner %s", resource, g.Name, gs.Owner)
		}
	}
	return ""
}

// unhealthyOnOwner returns a resource that fails its probes on the owner, so that the group may soon need the standby.
// It returns "" if there is none.
func (s *Snapshot) unhealthyOnOwner(g cluster.GroupPolicy, gs cluster.GroupState, standby string) string {
	if standby == gs.Owner {
		return "" // Draining an unhealthy owner removes no standby.
	}
	for _, res := range g.Resources {
		if !g.IsWantedOnline(gs, res.Name) || g.IsOptional(res) {
			continue
		}
		switch s.Report(gs.Owner, g.Name).Resources[res.Name].Health {
		case cluster.HealthHung, cluster.HealthFailing:
			return res.Name
		case cluster.HealthUnhealthy:
			// A standby that also responds incorrectly is no help, and the run may be deploying the fix.
			if s.Report(standby, g.Name).Resources[res.Name].Health != cluster.HealthUnhealthy {
				return res.Name
			}
		}
	}
	return ""
}

// describeRemainingGroups names the groups that a node still owns or drains connections for. It returns "" if
// there are none.
func (s *Snapshot) describeRemainingGroups(node string) string {
	var left []string
	for _, g := range s.Policy.Groups {
		gs := s.State.Groups[g.Name]
		draining := gs.Drain != nil && gs.Drain.Node == node
		if gs.Owner == node || draining {
			left = append(left, g.Name)
		}
	}
	if len(left) > 0 {
		return "it still serves " + strings.Join(left, ", ")
	}
	return ""
}

// nodeNotReadyReason returns why a node is not ready for one of the groups that it may own, or "".
func (pl *placer) nodeNotReadyReason(node string) string {
	switch {
	case !pl.snap.IsReachable(node):
		return "it is not up yet"
	case pl.snap.State.Nodes[node].Role != cluster.RoleMember:
		return ""
	}
	for _, g := range pl.snap.Policy.Groups {
		gs := pl.snap.State.Groups[g.Name]
		if !g.IsPossibleOwner(node) || gs.Offline || gs.Owner == node {
			continue
		}
		if why := pl.ineligibleReason(node, g); why != "" {
			return "it cannot take group " + g.Name + ": " + why
		}
		if g.HasHotStandby() && !pl.snap.isReadyStandby(node, g) {
			return "it is not ready to take group " + g.Name + ": " + describeNotReady(g, pl.snap.Report(node, g.Name))
		}
	}
	return ""
}
