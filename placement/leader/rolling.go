package leader

import (
	"cmp"
	"fmt"
	"strings"

	"hacluster/placement"
	"hacluster/placement/leader/say"
)

// rolling frees the node whose turn it is in a rolling run, and takes it back. In between hactl runs the command.
func (h *history) rolling() {
	t := h.s.Rolling.Now()
	if t == nil {
		return
	}
	boot := h.v.Nodes[t.Node].Report.Boot
	next, why, text := placement.TurnWaits, "", ""
	switch t.Step {
	case placement.TurnWaits:
		next, why, text = placement.TurnDrains, h.unwhole(t.Node), "is drained for the command"
	case placement.TurnDrains:
		next, text = placement.TurnFree, "holds nothing any more: the command may run"
		why = cmp.Or(h.holds(t.Node), h.unwhole(t.Node)) // a drain takes its time
	case placement.TurnRuns: // a node that boots may end the hactl that ordered it
		if !h.s.Rolling.Reboot || !h.speaking(t.Node) || boot == "" || boot == t.Boot {
			return
		}
		next, text = placement.TurnRan, "was started again"
	case placement.TurnRan:
		next, text = placement.TurnBack, "is taken back"
		if h.s.Rolling.Reboot && (!h.speaking(t.Node) || boot == t.Boot) {
			why = "it has not booted yet"
		}
	case placement.TurnBack:
		next, why, text = placement.TurnDone, h.unreadyNode(t.Node), "is ready again"
		if h.s.Rolling.Post != "" {
			next = placement.TurnReady
		}
	default:
		return
	}
	if why != "" {
		h.out.Notes = append(h.out.Notes, fmt.Sprintf("%s%s: %s", placement.RollingNote, t.Node, why))
		return
	}
	turn := *t
	turn.Step = next
	if t.Step == placement.TurnDrains {
		turn.Boot = boot
	}
	h.propose(placement.Command{Kind: placement.CmdTurn, Node: t.Node,
		Order:  placement.Order{Rolling: &placement.Rolling{Turns: []placement.Turn{turn}}},
		Reason: placement.Reason{Rule: placement.RuleRolling, Text: fmt.Sprintf("rolling run: %s %s", t.Node, text)}})
}

// unwhole returns why a node must not be taken out of the cluster now; empty: the others serve everything without it.
func (h *history) unwhole(node string) string {
	voters, here := len(h.s.Voters.Names), 0
	for _, name := range h.s.Voters.Names {
		if name != node && (name == h.v.Self || h.speaking(name)) {
			here++
		}
	}
	if voters > 1 && here <= voters/2 {
		return "without it there would be no majority"
	}
	for _, g := range h.p.Groups {
		if gs := h.s.Groups[g.Name]; !gs.Offline && !h.serves(g, gs) {
			return "group " + g.Name + " is not served"
		}
	}
	return ""
}

// holds returns what a drained node still has; empty: nothing.
func (h *history) holds(node string) string {
	var left []string
	for _, g := range h.p.Groups {
		gs := h.s.Groups[g.Name]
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
func (h *history) unreadyNode(node string) string {
	switch {
	case !h.speaking(node):
		return "it is not up yet"
	case h.s.Nodes[node].Role != placement.RoleMember:
		return ""
	}
	for _, g := range h.p.Groups {
		gs := h.s.Groups[g.Name]
		if !g.Possible(node) || gs.Offline || gs.Owner == node {
			continue
		}
		if why := h.unfit(node, g); why != "" {
			return "it cannot take group " + g.Name + ": " + why
		}
		if g.Warm() && !h.readyStandby(node, g) {
			return "it is not ready to take group " + g.Name + ": " + say.NotReady(g, h.report(node, g.Name))
		}
	}
	return ""
}
