package scheduler

import (
	"fmt"
	"slices"

	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// everywhere records that no node serves a group that runs on all of them, and that one does again. Only the owner
// reports outages, and for such a group it is one node among others. So its report was no alarm if they served. It
// comes after escalations.
func (h *history) everywhere(groups []cluster.GroupPolicy) {
	for i := range groups {
		g, gs := &groups[i], h.State.Groups[groups[i].Name]
		r := h.Report(gs.Owner, g.Name)
		if !g.Everywhere() || gs.Offline || !h.Speaking(gs.Owner) || r.Ready || h.alarms(g.Name) {
			continue
		}
		c := cluster.Command{Kind: cluster.CmdNote, Group: g.Name, Epoch: gs.Epoch, Node: gs.Owner}
		u, told := h.State.Unended()[g.Name]
		others := h.serving(g, gs.Owner)
		well := slices.IndexFunc(others, h.Speaking)
		down := slices.IndexFunc(g.Resources, func(res cluster.ResourcePolicy) bool {
			return r.Resources[res.Name].Down && !g.Side(res) && !gs.ResourceOffline(res.Name, gs.Owner)
		})
		switch {
		case told && u.Reason.Cause == cluster.CauseDown && well >= 0:
			c.Node, c.Reason = others[well], cluster.Reason{Rule: cluster.RuleObserved, Cause: cluster.CauseServed,
				Text:     fmt.Sprintf("group %s is served again, by %s", g.Name, others[well]),
				Evidence: []string{fmt.Sprintf("ended: event %d: %s", u.Seq, u.Reason.Text)}}
			h.propose(c)
		case len(others) == 0 && down >= 0:
			c.Resource = g.Resources[down].Name
			c.Node = expected(&h.State, g, c.Resource)
			// What was told of a node in maintenance has woken nobody.
			m := h.State.Maintenance
			muted := u.Maintained && m.Of(g.Name, c.Resource, u.Node) != nil && m.Of(g.Name, c.Resource, c.Node) == nil
			if u.Sign() == cluster.SignBad && !muted {
				continue
			}
			c.Reason = cluster.Reason{Rule: cluster.RuleEscalation, Cause: cluster.CauseDown,
				Text: fmt.Sprintf("no node serves group %s: %s is down on %s, and no other node is ready any more", g.Name,
					c.Resource, gs.Owner), Evidence: []string{"since " + timefmt.Timestamp(h.View.Wall)}}
			h.propose(c)
		}
	}
}

// expected is a node that should serve a resource now, if possible the owner. An event about a node in maintenance
// wakes nobody.
func expected(s *cluster.State, g *cluster.GroupPolicy, resource string) string {
	owner := s.Groups[g.Name].Owner
	for _, node := range append([]string{owner}, s.Owners(*g)...) {
		if s.Maintenance.Of(g.Name, resource, node) == nil && s.Nodes[node].Admin != cluster.AdminDrain {
			return node
		}
	}
	return owner
}

// alarms reports whether this call has already found that a group is down.
func (h *history) alarms(group string) bool {
	return slices.ContainsFunc(h.commands, func(c cluster.Command) bool {
		return c.Group == group && c.Reason.Cause == cluster.CauseDown
	})
}

// serving are the nodes besides one that serve a group that runs everywhere. One that has just gone silent, or that a
// new leader has not heard yet, does so until it counts as lost.
func (h *history) serving(g *cluster.GroupPolicy, besides string) (out []string) {
	for _, node := range h.State.Owners(*g) {
		n := h.State.Nodes[node]
		if node != besides && !n.Lost && n.Admin != cluster.AdminDrain &&
			(!h.Speaking(node) || h.Report(node, g.Name).Ready) {
			out = append(out, node)
		}
	}
	return out
}

func (h *history) othersServe(g *cluster.GroupPolicy, node string) bool {
	return g.Everywhere() && len(h.serving(g, node)) > 0
}
