package scheduler

import (
	"time"

	"hacluster/internal/cluster"
)

// PlanDrain adds a drain plan to a Release proposal, so that open connections may finish on the old owner for
// up to timeout. If draining is impossible, it leaves the proposal unchanged and returns the reason.
func PlanDrain(p cluster.Policy, s cluster.State, v View, c *cluster.Proposal,
	timeout time.Duration) (why string) {
	g, _ := p.Group(c.Group())
	owner := s.Groups[c.Group()].Owner
	release, isRelease := c.Command.(cluster.Release)
	switch {
	case timeout <= 0 || !isRelease:
		return ""
	case g.Standby != cluster.StandbyHot:
		return "the group is a cold standby"
	case !p.NeedsFilter:
		return "the kernel lease in force is not the gate"
	case s.Nodes[owner].Lost: // Both nodes would ignore the plan.
		return "node " + owner + " counts as lost, and its return is still to be recorded"
	}
	d := cluster.Drain{Timeout: timeout, Node: owner, To: c.Node(), Epoch: c.Epoch(), Links: map[string]map[string]string{}}
	for _, res := range g.Resources {
		if res.RunOn != cluster.RunOnOwner {
			continue
		}
		if !res.Address {
			return "its service " + res.Name + " runs on the owner only"
		}
		for _, node := range []string{d.Node, d.To} {
			link := v.Nodes[node].Report.Groups[g.Name].Links[res.Name]
			if link == "" {
				return "node " + node + " does not forward connections of " + res.Name
			}
			if d.Links[node] == nil {
				d.Links[node] = map[string]string{}
			}
			d.Links[node][res.Name] = link
		}
	}
	if len(d.Links) > 0 {
		release.Drain = &d
		c.Command = release
	}
	return ""
}
