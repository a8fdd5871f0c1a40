package scheduler

import (
	"cmp"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// isConfirmedOff reports whether a device has confirmed that the node stopped, and no heartbeat has arrived
// since.
func (s *Snapshot) isConfirmedOff(node string) bool {
	at := s.View.Fenced[node].ConfirmedAt
	//safeguard:fence-word-of-before
	return !at.IsZero() && !s.View.Nodes[node].LastSeen.After(at)
}

// isFenced reports whether fencing proves that the node holds no resources. The node must also be
// unreachable, because it keeps sending heartbeats if the device switched off the wrong machine.
//
//safeguard:fence-device-alone
func (s *Snapshot) isFenced(node string) bool { return s.isConfirmedOff(node) && !s.IsReachable(node) }

// canAutoFence reports whether a fence device is configured for the node.
func (s *Snapshot) canAutoFence(node string) bool {
	return slices.Contains(s.Policy.Fencing.Nodes, node)
}

// unsafeTakeoverReason returns why the expiry of the owner's lease would not prove that the group has stopped there, or
// the zero Message. It always returns the zero Message for an owner that cannot be fenced, because no better proof is
// available.
func (s *Snapshot) unsafeTakeoverReason(g cluster.GroupPolicy, owner string) catalog.Message {
	if !s.canAutoFence(owner) {
		return catalog.Message{}
	}
	n := s.View.Nodes[owner]
	if blocked := n.Report.Groups[g.Name].Blocked; !blocked.IsZero() {
		return describeBlocked(owner, blocked)
	}
	// Check the state too: a restarted agent has not retried the stop yet, and a new leader may never
	// have received the report.
	gs := s.State.Groups[g.Name]
	if gs.Phase == cluster.PhaseReleasing && gs.BlockedEpoch == gs.Epoch {
		return catalog.New(catalog.UnsafeBlockedStop, "node", owner)
	}
	filterBroken := s.Policy.NeedsFilter && !n.Report.ExpiresInTime() && n.Report.Abilities.Lacks(cluster.AbilityFilter)
	for _, res := range g.Resources {
		switch {
		case res.Exclusive && n.Report.Abilities.Lacks(cluster.AbilitySupervisor):
			return catalog.Quote(n.Report.Abilities.WhyNot(cluster.AbilitySupervisor))
		case res.Address && filterBroken:
			return catalog.New(catalog.UnsafeNoFilter, "node", owner, "error", n.Report.Abilities.WhyNot(cluster.AbilityFilter))
		}
	}
	return catalog.Message{}
}

// recordBlockedStops stores in the state that an owner with a fence device has failed to stop a resource.
func (d *decider) recordBlockedStops(groups []cluster.GroupPolicy) {
	for _, g := range groups {
		gs := d.snap.State.Groups[g.Name]
		isBlocked := d.snap.canAutoFence(gs.Owner) && !d.snap.Report(gs.Owner, g.Name).Blocked.IsZero()
		if isBlocked && gs.BlockedEpoch != gs.Epoch {
			d.propose(cluster.Proposal{Command: cluster.MarkBlocked{Group: g.Name, Epoch: gs.Epoch}})
		}
	}
}

// maxFenceWait is how long a takeover waits for a fence device if the owner has reported no reason to distrust its lease.
const maxFenceWait = time.Minute

// waitForFencing reports whether the takeover of a group by the node to must wait until the lost owner is fenced, and
// requests that. An empty to means that the group would become unowned.
//
// The kernel removes the virtual IP when the lease expires, but only had stops an exclusive service. If all its processes
// hang, nothing but a fence device prevents a second instance (S2).
func (d *decider) waitForFencing(g cluster.GroupPolicy, gs cluster.GroupState, to string) bool {
	owner := gs.Owner
	hasExclusive := slices.ContainsFunc(g.Resources, func(r cluster.ResourcePolicy) bool { return r.Exclusive })
	if !hasExclusive || !d.snap.canAutoFence(owner) || d.snap.isFenced(owner) {
		return false
	}

	// A stalled owner that still has a lease has never started the group, and a restart in place is no second instance.
	if !d.snap.IsLeaseExpired(owner) || to == owner {
		return false
	}

	// Fencing gains nothing while no node would start the service. The group keeps its owner, because the assignment of
	// an unowned group would not wait for fencing.
	if to == "" {
		d.note(g, catalog.New(catalog.FenceNotNeededYet, "group", g.Name, "owner", owner))
		return true
	}

	// An administrator may be working on the node. Maintenance mode also suppresses the takeover, unless that completes
	// a switchover.
	if d.snap.State.Maintenance.Covering(g.Name, "", d.snap.maintenanceNode(owner)) != nil {
		return false
	}

	// A device often fails together with its node. The lease must then be enough, as in a cluster without devices (L1).
	since := cmp.Or(d.snap.View.FenceWaits[owner], d.snap.Now)
	d.decision.FenceWaits[owner] = since
	status := d.snap.View.Fenced[owner]
	hasFailed := status.Failures > 0 && !status.Ended.Before(since)
	//safeguard:fence-wait-for-ever
	if hasFailed || d.snap.Now.Sub(since) >= maxFenceWait {
		return false
	}

	d.wakeAt(since.Add(maxFenceWait))
	d.fenceLostOwner(g, owner, catalog.New(catalog.LossLeaseExpired, "owner", owner))
	return true
}

// fenceLostOwner marks a group as a reason to fence an owner whose lease has expired. An owner that is sending
// heartbeats again is left alone, because it is probably about to renew its lease.
func (d *decider) fenceLostOwner(g cluster.GroupPolicy, owner string, why catalog.Message) {
	if d.snap.IsReachable(owner) {
		d.wakeAt(d.snap.View.Nodes[owner].LastSeen.Add(d.snap.Policy.SuspectAfter + time.Millisecond))
		return
	}
	d.fenceReasons[g.Name] = describeSilence(owner, d.snap.SinceLastHeartbeat(owner)).With(why)
}

// ongoingFenceWaits returns the entries of View.FenceWaits whose nodes have sent no heartbeat since. An interruption,
// such as a grace period, therefore does not restart a wait. Neither do the heartbeats of a stalled node, which
// withholds them only briefly each time that it offers its groups for a takeover.
func (s *Snapshot) ongoingFenceWaits() map[string]time.Time {
	waits := map[string]time.Time{}
	// order-free: copies entries.
	for node, since := range s.View.FenceWaits {
		if n := s.View.Nodes[node]; !n.LastSeen.After(since) || n.Report.DiskFailing {
			waits[node] = since
		}
	}
	return waits
}

// decideFencing requests that at most one node be fenced. Owners are considered in the order of groups. It
// must run after the groups have been decided.
func (d *decider) decideFencing(groups []cluster.GroupPolicy) {
	var requests []FenceRequest
	for _, g := range groups {
		gs := d.snap.State.Groups[g.Name]
		why := d.fenceReasons[g.Name]
		if why.IsZero() {
			continue
		}
		i := slices.IndexFunc(requests, func(req FenceRequest) bool { return req.Node == gs.Owner })
		if i < 0 {
			i = len(requests)
			action := cmp.Or(d.snap.Policy.Fencing.Action, cluster.FenceReboot)
			requests = append(requests, FenceRequest{Node: gs.Owner, Action: action})
		}
		req := &requests[i]
		req.Epoch = max(req.Epoch, gs.Epoch)
		req.Groups = append(req.Groups, g.Name)
		req.Why.Evidence = append(req.Why.Evidence,
			catalog.New(catalog.FenceForGroup, "group", g.Name, "epoch", gs.Epoch).With(why))
	}
	for _, req := range requests {
		if len(d.decision.Fences) > 0 {
			return
		}
		d.requestFence(req)
	}
}

// recordInterruptedFencing records the fence operations that a previous leader did not finish, unless this
// decision repeats them. Their groups may have moved without proof, so administrators must be notified.
func (d *decider) recordInterruptedFencing() {
	for _, node := range d.snap.Policy.Fencing.Nodes {
		_, attempted := d.snap.View.Fenced[node]
		if attempted || slices.ContainsFunc(d.decision.Fences, func(req FenceRequest) bool { return req.Node == node }) {
			continue
		}
		leader := d.snap.State.Nodes[node].FencingLeader
		if leader == "" {
			continue
		}

		// This leader may still repeat the operation when it has the reports of the other voters.
		if deadline := d.snap.View.LeaderSince.Add(2 * d.snap.Policy.SuspectAfter); !d.snap.Now.After(deadline) {
			d.wakeAt(deadline.Add(time.Millisecond))
			continue
		}
		d.propose(cluster.Proposal{
			Command: cluster.RecordFence{Node: node, Stage: cluster.FenceInterrupted},
			Reason: cluster.Reason{Rule: cluster.RuleFenceFailed, Cause: cluster.CauseInterrupted,
				Message: catalog.New(catalog.FenceInterrupted, "node", node, "leader", leader)},
		})
	}
}

// requestFence adds a fence request to the decision, or notes why it has to wait.
func (d *decider) requestFence(req FenceRequest) {
	status := d.snap.View.Fenced[req.Node]
	why := d.snap.fenceRefusalReason(req.Node, req.Action)
	next := status.nextAttempt(req.Epoch)
	var retry catalog.Message
	switch {
	case d.snap.isFenced(req.Node): // The group only remains because no node can take it.
		return
	case d.snap.isConfirmedOff(req.Node): // Wait until the node also counts as unreachable.
		d.wakeAt(d.snap.View.Nodes[req.Node].LastSeen.Add(d.snap.Policy.SuspectAfter + time.Millisecond))
		return
	case req.Node == d.snap.View.Self:
		d.decision.Yield = catalog.New(catalog.FenceIsLeader, "node", req.Node).With(req.Why.Evidence...)
	case why.IsZero() && next.After(d.snap.Now):
		d.wakeAt(next)
		why = status.Why
		if !status.ConfirmedAt.IsZero() && status.Failures == 0 {
			why = catalog.New(catalog.FenceSurvived, "node", req.Node).With(why)
		}
		retry = catalog.New(catalog.FenceNextAttempt, "duration", next.Sub(d.snap.Now))
	case why.IsZero():
		req.Why.Rule = cluster.RuleFence
		req.Why.Message = catalog.New(catalog.FenceDecided, "node", req.Node, "action", req.Action, "groups", req.Groups)
		d.decision.Fences = append(d.decision.Fences, req)
		return
	}
	note := catalog.New(catalog.FenceDelayed, "node", req.Node).With(why, retry)
	if status.Running {
		note = catalog.New(catalog.FenceInProgress, "node", req.Node)
	}
	for _, g := range req.Groups {
		d.decision.Notes = append(d.decision.Notes, Note{Group: g, Message: note})
	}
}

// fenceRefusalReason returns why a node must not be fenced now, or the zero Message.
func (s *Snapshot) fenceRefusalReason(node string, action cluster.FenceAction) catalog.Message {
	// order-free: at most one operation is running.
	for other, f := range s.View.Fenced {
		if f.Running {
			return catalog.New(catalog.FenceOtherRunning, "node", other)
		}
	}
	if action == cluster.FenceOn {
		return catalog.Message{} // Powering a node on is harmless.
	}
	if why := s.quorumLossReason(node); !why.IsZero() {
		return why
	}
	if node == s.View.Self {
		return catalog.New(catalog.FenceIsLeader, "node", node)
	}
	return catalog.Message{}
}

// QuorumLossReason explains why the cluster would lose quorum without a node, or returns the zero Message if it would
// not. now is the leader's boot-time clock.
func QuorumLossReason(s cluster.State, v View, now time.Time, node string) catalog.Message {
	return newSnapshot(s.Policy, s, v, now).quorumLossReason(node)
}

func (s *Snapshot) quorumLossReason(node string) catalog.Message {
	up := 0
	for _, voter := range s.State.Voters.Names {
		// A voter that was just fenced may still count as reachable.
		isAlive := s.IsReachable(voter) && !s.isConfirmedOff(voter)
		canVote := voter == s.View.Self || isAlive || s.isWitnessVoteUsableWithout(voter, node)
		if voter != node && canVote {
			up++
		}
	}
	//safeguard:fence-below-quorum
	if needed := len(s.State.Voters.Names)/2 + 1; up < needed {
		return catalog.New(catalog.QuorumWouldBeLost, "node", node, "remaining", up,
			"voters", len(s.State.Voters.Names), "needed", needed)
	}
	return catalog.Message{}
}

// PlanFence validates an administrator's request to fence a node or to power it on. now is the leader's
// boot-time clock.
func PlanFence(p cluster.Policy, s cluster.State, v View, now time.Time, node string,
	action cluster.FenceAction) (FenceRequest, *Refusal) {
	snap := newSnapshot(p, s, v, now)
	if _, member := s.Nodes[node]; !member {
		return FenceRequest{}, newRefusal(catalog.NoSuchNode, "node", node)
	}
	if !slices.Contains(p.Fencing.Nodes, node) {
		return FenceRequest{}, newRefusal(catalog.FenceNoDevice, "node", node)
	}
	if why := snap.fenceRefusalReason(node, action); !why.IsZero() {
		return FenceRequest{}, &Refusal{
			Why:          catalog.New(catalog.FenceRefused, "node", node).With(why),
			NodeIsLeader: why.Code == catalog.FenceIsLeader,
		}
	}
	req := FenceRequest{Node: node, Action: action, Manual: true, Why: cluster.Reason{Rule: cluster.RuleFence,
		Message: catalog.New(catalog.FenceRequested, "node", node, "action", action)}}
	if action == cluster.FenceOn {
		req.Why.Cause = cluster.CauseSwitchingOn
	}
	for _, g := range p.Groups {
		if gs := s.Groups[g.Name]; gs.Owner == node {
			req.Groups = append(req.Groups, g.Name)
			req.Epoch = max(req.Epoch, gs.Epoch)
			req.Why.Evidence = append(req.Why.Evidence,
				catalog.New(catalog.NodeOwnsEpoch, "node", node, "group", g.Name, "epoch", gs.Epoch))
		}
	}
	if snap.IsReachable(node) {
		req.Why.Evidence = append(req.Why.Evidence, catalog.New(catalog.NodeSendsHeartbeats, "node", node))
	} else {
		req.Why.Evidence = append(req.Why.Evidence, describeSilence(node, snap.SinceLastHeartbeat(node)))
	}
	return req, nil
}
