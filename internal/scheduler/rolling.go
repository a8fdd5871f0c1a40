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
func (p *progress) advanceRollingRun() {
	t := p.State.Rolling.Current()
	if t == nil {
		return
	}
	boot := p.View.Nodes[t.Node].Report.BootID
	next, why, text := cluster.RollingWaiting, "", ""
	switch t.Step {
	case cluster.RollingWaiting:
		next, why, text = cluster.RollingDraining, p.indispensableReason(t.Node), "is drained for the command"
	case cluster.RollingDraining:
		next, text = cluster.RollingFree, "holds nothing any more: the command may run"
		// The cluster may have changed during the drain.
		why = cmp.Or(p.describeRemainingGroups(t.Node), p.indispensableReason(t.Node))
	case cluster.RollingRunning: // A reboot may kill hactl before it reports the result.
		if !p.State.Rolling.Reboot || !p.IsReachable(t.Node) || boot == "" || boot == t.BootID {
			return
		}
		next, text = cluster.RollingRan, "was started again"
	case cluster.RollingRan:
		next, text = cluster.RollingResuming, "is taken back"
		if p.State.Rolling.Reboot && (!p.IsReachable(t.Node) || boot == t.BootID) {
			why = "it has not booted yet"
		}
	case cluster.RollingResuming:
		next, why, text = cluster.RollingDone, p.nodeNotReadyReason(t.Node), "is ready again"
		if p.State.Rolling.Post != "" {
			next = cluster.RollingReady
		}
	default:
		return
	}
	if why != "" {
		p.decision.Notes = append(p.decision.Notes, fmt.Sprintf("%s%s: %s", cluster.RollingNotePrefix, t.Node, why))
		return
	}
	turn := *t
	turn.Step = next
	if t.Step == cluster.RollingDraining {
		turn.BootID = boot
	}
	p.propose(cluster.Proposal{
		Command: cluster.AdvanceRollingRun{Turn: turn},
		Reason:  cluster.Reason{Rule: cluster.RuleRolling, Text: fmt.Sprintf("rolling run: %s %s", t.Node, text)},
	})
}

// RollingBlockedReason returns why the command of a rolling run must not start on a node, or "". The leader
// has checked this before, but hactl may have been interrupted since.
func RollingBlockedReason(s cluster.State, v View, now time.Time, node string) string {
	p := &progress{&decider{choice: newChoice(s.Policy, s, v, now)}}
	return cmp.Or(p.describeRemainingGroups(node), p.indispensableReason(node))
}

// indispensableReason returns why a node must not be taken out of service now, or "".
func (p *progress) indispensableReason(node string) string {
	voters, here := len(p.State.Voters.Names), 0
	for _, name := range p.State.Voters.Names {
		if name != node && (name == p.View.Self || p.IsReachable(name)) {
			here++
		}
	}
	if voters > 1 && here <= voters/2 {
		return "without it there would be no majority"
	}
	for _, g := range p.Policy.Groups {
		gs := p.State.Groups[g.Name]
		if gs.Offline {
			continue
		}
		if !p.IsServing(g, gs) {
			return "group " + g.Name + " is not served"
		}
		if resource := p.unhealthyOnOwner(g, gs, node); resource != "" {
			return fmt.Sprintf("resource %s of group %s is unhealthy on its owner %s", resource, g.Name, gs.Owner)
		}
	}
	return ""
}

// unhealthyOnOwner returns a resource that fails its probes on the owner, so that the group may soon need the standby.
// It returns "" if there is none.
func (p *progress) unhealthyOnOwner(g cluster.GroupPolicy, gs cluster.GroupState, standby string) string {
	if standby == gs.Owner {
		return "" // Draining an unhealthy owner removes no standby.
	}
	for _, res := range g.Resources {
		if !g.IsWantedOnline(gs, res.Name) || g.IsOptional(res) {
			continue
		}
		switch p.Report(gs.Owner, g.Name).Resources[res.Name].Health {
		case cluster.HealthHung, cluster.HealthFailing:
			return res.Name
		case cluster.HealthUnhealthy:
			// A standby that also responds incorrectly is no help, and the run may be deploying the fix.
			if p.Report(standby, g.Name).Resources[res.Name].Health != cluster.HealthUnhealthy {
				return res.Name
			}
		}
	}
	return ""
}

// describeRemainingGroups names the groups that a node still owns or drains connections for. It returns "" if
// there are none.
func (p *progress) describeRemainingGroups(node string) string {
	var left []string
	for _, g := range p.Policy.Groups {
		gs := p.State.Groups[g.Name]
		if gs.Owner == node || gs.Drain != nil && gs.Drain.Node == node {
			left = append(left, g.Name)
		}
	}
	if len(left) > 0 {
		return "it still serves " + strings.Join(left, ", ")
	}
	return ""
}

// nodeNotReadyReason returns why a node is not ready for one of the groups that it may own, or "".
func (p *progress) nodeNotReadyReason(node string) string {
	switch {
	case !p.IsReachable(node):
		return "it is not up yet"
	case p.State.Nodes[node].Role != cluster.RoleMember:
		return ""
	}
	for _, g := range p.Policy.Groups {
		gs := p.State.Groups[g.Name]
		if !g.IsPossibleOwner(node) || gs.Offline || gs.Owner == node {
			continue
		}
		if why := p.ineligibleReason(node, g); why != "" {
			return "it cannot take group " + g.Name + ": " + why
		}
		if g.HasHotStandby() && !p.isReadyStandby(node, g) {
			return "it is not ready to take group " + g.Name + ": " + describeNotReady(g, p.Report(node, g.Name))
		}
	}
	return ""
}
