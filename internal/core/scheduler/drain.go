package scheduler

import (
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// PlanDrain adds a drain plan to a Release proposal, so that open connections may finish on the old owner for
// up to timeout, which may be 0. If draining is impossible, it leaves the proposal unchanged and returns the reason.
func PlanDrain(p cluster.Policy, s cluster.State, v View, c *cluster.Proposal,
	timeout time.Duration) (why catalog.Message) {
	g, _ := p.Group(c.Group())
	owner := s.Groups[c.Group()].Owner
	release, isRelease := c.Command.(cluster.Release)
	switch {
	case !isRelease || release.To == "":
		return catalog.Message{}
	case g.Standby != cluster.StandbyHot:
		return catalog.New(catalog.DrainNeedsHotStandby)
	case !p.NeedsFilter:
		return catalog.New(catalog.DrainNeedsFilter)
	case s.Nodes[owner].Lost: // Both nodes would ignore the plan.
		return catalog.New(catalog.DrainOwnerLost, "node", owner)
	}
	d := cluster.Drain{Timeout: timeout, Node: owner, To: c.Node(), Epoch: c.Epoch(), Links: map[string]map[string]string{}}
	for _, res := range g.Resources {
		if res.RunOn != cluster.RunOnOwner {
			continue
		}
		if !res.Address {
			return catalog.New(catalog.DrainServiceMoves, "resource", res.Name)
		}
		for _, node := range []string{d.Node, d.To} {
			link := v.Nodes[node].Report.Groups[g.Name].Links[res.Name]
			if link == "" {
				return catalog.New(catalog.DrainNoForwarding, "node", node, "resource", res.Name)
			}
			if d.Links[node] == nil {
				d.Links[node] = map[string]string{}
			}
			d.Links[node][res.Name] = link
		}
	}

	losesSessions := func(node string) bool { return v.Nodes[node].Report.Groups[g.Name].Sessions == cluster.SessionsLost }
	endsSessions := losesSessions(d.Node) || losesSessions(d.To)
	d.CloseIdle = !g.KeepsIdleConnections && endsSessions

	if len(d.Links) > 0 {
		release.Drain = &d
		c.Command = release
	}
	return catalog.Message{}
}

// planShutdownDrain adds a drain plan that lasts only as long as the running requests need to finish.
func (s *Snapshot) planShutdownDrain(c *cluster.Proposal) {
	PlanDrain(s.Policy, s.State, s.View, c, cluster.ShutdownDrainTime)
	if plan := c.Drain(); plan != nil {
		plan.CloseIdle = false // It can cut running requests of HTTP/2.
	}
}

// drainReportTimeout is how long after the drain timeout the leader waits for the old owner's report.
const drainReportTimeout = 10 * time.Second

// recordDrainResult ends a group's connection drain and records the result as soon as it is known.
func (d *decider) recordDrainResult(g cluster.GroupPolicy, gs cluster.GroupState) {
	plan := gs.Drain
	if plan == nil {
		return
	}
	r := d.snap.Report(plan.Node, g.Name).Drain
	reported := r != nil && r.Epoch == plan.Epoch
	c := cluster.Proposal{
		Command: cluster.EndDrain{Group: g.Name, Epoch: gs.Epoch},
		Reason:  cluster.Reason{Rule: cluster.RuleDrained},
	}
	_, member := d.snap.State.Nodes[plan.Node]
	maxWait := plan.Timeout + drainReportTimeout
	deadline := gs.Since.Add(maxWait)
	switch {
	case reported && r.Done && r.Failure != "":
		c.Reason.Message = catalog.New(catalog.ConnectionsNotKept, "group", g.Name, "node", plan.Node, "error", r.Failure)
	case reported && r.Done:
		c.Reason.Message = catalog.New(catalog.ConnectionsDrained, "group", g.Name, "node", plan.Node,
			"total", r.Total, "finished", r.Total-r.Cut, "reset", r.Cut)
		if r.Cut > 0 {
			c.Reason.Message = c.Reason.Message.With(catalog.New(catalog.ConnectionsInterrupted))
		}
		if down := d.snap.stoppedHotService(g, plan.Node); down != "" && r.Total > r.Cut {
			c.Reason.Message = c.Reason.Message.With(catalog.New(catalog.ConnectionsEndedByStop, "resource", down))
		}
	case !member || d.snap.State.Nodes[plan.Node].Lost:
		c.Reason.Message = catalog.New(catalog.ConnectionsLost, "group", g.Name, "node", plan.Node)
	case reported && d.snap.IsReachable(plan.Node):
		// The old owner is still draining. Its timer is more reliable than the leader's wall clock.
		return
	case !d.snap.isWaitPending(deadline, 2*maxWait): // The factor allows for a new leader whose clock is slightly behind.
		c.Reason.Message = catalog.New(catalog.ConnectionsUnreported, "group", g.Name, "node", plan.Node)
	default:
		d.wakeAtWallTime(deadline)
		return
	}
	d.propose(c)
}

// stoppedHotService returns a service that should run on every node but is not online on the given one, or
// "".
func (s *Snapshot) stoppedHotService(g cluster.GroupPolicy, node string) string {
	for _, res := range g.Resources {
		r, reported := s.Report(node, g.Name).Resources[res.Name]
		if reported && res.RunOn == cluster.RunOnEveryNode && r.State != cluster.StateOnline {
			return res.Name
		}
	}
	return ""
}
