package leader

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"hacluster/placement"
	"hacluster/placement/leader/known"
	"hacluster/placement/leader/say"
	"hacluster/placement/rolling"
)

// rolling frees the node whose turn it is in a rolling run, and takes it back. In between hactl runs the command.
func (p *progress) rolling() {
	t := p.State.Rolling.Now()
	if t == nil {
		return
	}
	boot := p.View.Nodes[t.Node].Report.Boot
	next, why, text := rolling.Waits, "", ""
	switch t.Step {
	case rolling.Waits:
		next, why, text = rolling.Drains, p.unwhole(t.Node), "is drained for the command"
	case rolling.Drains:
		next, text = rolling.Free, "holds nothing any more: the command may run"
		why = cmp.Or(p.holds(t.Node), p.unwhole(t.Node)) // a drain takes its time
	case rolling.Runs: // a node that boots may end the hactl that ordered it
		if !p.State.Rolling.Reboot || !p.Speaking(t.Node) || boot == "" || boot == t.Boot {
			return
		}
		next, text = rolling.Ran, "was started again"
	case rolling.Ran:
		next, text = rolling.Back, "is taken back"
		if p.State.Rolling.Reboot && (!p.Speaking(t.Node) || boot == t.Boot) {
			why = "it has not booted yet"
		}
	case rolling.Back:
		next, why, text = rolling.Done, p.unreadyNode(t.Node), "is ready again"
		if p.State.Rolling.Post != "" {
			next = rolling.Ready
		}
	default:
		return
	}
	if why != "" {
		p.out.Notes = append(p.out.Notes, fmt.Sprintf("%s%s: %s", rolling.Note, t.Node, why))
		return
	}
	turn := *t
	turn.Step = next
	if t.Step == rolling.Drains {
		turn.Boot = boot
	}
	p.propose(placement.Command{Kind: placement.CmdTurn, Node: t.Node,
		Order:  placement.Order{Rolling: &rolling.Run{Turns: []rolling.Turn{turn}}},
		Reason: placement.Reason{Rule: placement.RuleRolling, Text: fmt.Sprintf("rolling run: %s %s", t.Node, text)}})
}

// Unfree returns why the command of a rolling run must not begin on a node; empty: it may. The node was free when the
// leader said so, but hactl may have been interrupted since.
func Unfree(s placement.State, v known.View, now time.Time, node string) string {
	p := &progress{&decider{choice: newChoice(s.Policy, s, v, now)}}
	return cmp.Or(p.holds(node), p.unwhole(node))
}

// unwhole returns why a node must not be taken out of the cluster now; empty: the others serve everything without it.
func (p *progress) unwhole(node string) string {
	voters, here := len(p.State.Voters.Names), 0
	for _, name := range p.State.Voters.Names {
		if name != node && (name == p.View.Self || p.Speaking(name)) {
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
		if !p.Serves(g, gs) {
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
func (p *progress) unhealthyOnOwner(g placement.GroupPolicy, gs placement.GroupState, standby string) string {
	if standby == gs.Owner {
		return "" // draining an unhealthy owner removes no standby
	}
	for _, res := range g.Resources {
		if !g.Wanted(gs, res.Name) || g.Side(res) {
			continue
		}
		switch p.Report(gs.Owner, g.Name).Resources[res.Name].Verdict {
		case placement.VerdictHung, placement.VerdictFailing:
			return res.Name
		case placement.VerdictUnwell:
			// A standby that also responds incorrectly is no help, and the run may be deploying the fix.
			if p.Report(standby, g.Name).Resources[res.Name].Verdict != placement.VerdictUnwell {
				return res.Name
			}
		}
	}
	return ""
}

// holds returns what a drained node still has; empty: nothing.
func (p *progress) holds(node string) string {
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

// unreadyNode returns why a node could not take a group again that it may own; empty: it could.
func (p *progress) unreadyNode(node string) string {
	switch {
	case !p.Speaking(node):
		return "it is not up yet"
	case p.State.Nodes[node].Role != placement.RoleMember:
		return ""
	}
	for _, g := range p.Policy.Groups {
		gs := p.State.Groups[g.Name]
		if !g.Possible(node) || gs.Offline || gs.Owner == node {
			continue
		}
		if why := p.unfit(node, g); why != "" {
			return "it cannot take group " + g.Name + ": " + why
		}
		if g.Warm() && !p.readyStandby(node, g) {
			return "it is not ready to take group " + g.Name + ": " + say.NotReady(g, p.Report(node, g.Name))
		}
	}
	return ""
}
