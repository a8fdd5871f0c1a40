package scheduler

import (
	"cmp"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
)

// ownerLoss explains why a group is taken from an owner that has not released it.
type ownerLoss struct {
	rule      cluster.Rule
	why       catalog.Message
	rejection catalog.Message // why the owner is not chosen again
	evidence  []catalog.Message
}

// checkOwnerLost reports whether a group should be taken from an owner that has not released it, because the
// owner was fenced, its lease has expired, or it is stalled. If the takeover has to wait, it adds a note.
//
// A takeover is always safe for resources that end with the lease, because the next owner waits until all
// previous owners are known to hold no lease.
func (d *decider) checkOwnerLost(g cluster.GroupPolicy, gs cluster.GroupState) (ownerLoss, bool) {
	if d.snap.isFenced(gs.Owner) {
		return d.snap.describeOwnerLoss(gs.Owner, cluster.RuleFenced), true
	}
	if !d.snap.IsLeaseExpired(gs.Owner) {
		return d.checkStalledOwner(g, gs)
	}
	//safeguard:grace-after-lost-quorum
	if d.snap.Now.Before(d.snap.View.GraceUntil) {
		d.wakeAt(d.snap.View.GraceUntil)
		d.note(g, catalog.New(catalog.WaitQuorumGrace, "owner", gs.Owner,
			"duration", d.snap.View.GraceUntil.Sub(d.snap.Now)))
		return ownerLoss{}, false
	}
	//safeguard:take-in-doubt
	why := d.snap.unsafeTakeoverReason(g, gs.Owner)
	if !why.IsZero() {
		d.note(g, catalog.New(catalog.WaitUnsafeTakeover, "group", g.Name, "owner", gs.Owner).With(why))
		if !gs.Offline {
			d.fenceLostOwner(g, gs.Owner, why)
		}
		return ownerLoss{}, false
	}
	return d.snap.describeOwnerLoss(gs.Owner, cluster.RuleNodeLost), true
}

// describeOwnerLoss explains the loss of an owner that was fenced (RuleFenced) or whose lease expired (RuleNodeLost).
func (s *Snapshot) describeOwnerLoss(owner string, rule cluster.Rule) ownerLoss {
	// This includes the time before the election, when this node received heartbeats as a voter.
	silence := s.Now.Sub(cmp.Or(s.View.Nodes[owner].LastSeen, s.View.LeaderSince))
	loss := ownerLoss{rule: rule, rejection: describeSilence(owner, silence)}
	if s.isStalled(owner, stallTimeout) {
		loss.rejection = catalog.New(catalog.NodeIsStalled, "node", owner)
	}
	if rule == cluster.RuleFenced {
		loss.why = catalog.New(catalog.LossFenced, "owner", owner)
		loss.evidence = []catalog.Message{s.View.Fenced[owner].Why, describeSilence(owner, silence)}
		return loss
	}
	var voters []string
	for _, voter := range s.expiredVoters(owner) {
		voters = append(voters, lease.DescribeVoter(voter))
	}
	loss.why = catalog.New(catalog.LossLeaseExpired, "owner", owner)
	loss.evidence = []catalog.Message{
		catalog.New(catalog.HeartbeatsMissed, "owner", owner, "voters", voters,
			"duration", ceilToMillisecond(silence).String()),
	}
	return loss
}

// takeOver gives the group of a lost owner to another node, or notes why that has to wait.
func (d *decider) takeOver(g cluster.GroupPolicy, gs cluster.GroupState, loss ownerLoss) {
	if gs.Offline {
		if waiting := d.waitForFencing(g, gs, ""); waiting {
			return
		}
		d.propose(cluster.Proposal{
			Command: cluster.Takeover{Group: g.Name, Epoch: gs.Epoch},
			Trigger: cluster.TriggerOffline,
			Reason: cluster.Reason{Rule: cluster.RuleOffline,
				Message: catalog.New(catalog.OfflineRequested, "group", g.Name).With(loss.why), Evidence: loss.evidence},
		})
		return
	}
	ownerNeverSeen := d.snap.View.Nodes[gs.Owner].LastSeen.IsZero()
	if ownerNeverSeen {
		if waiting := d.waitForPreferredOwner(g, gs); waiting {
			return
		}
	}
	target, rejected := d.placer.pickOwner(g, Reserved, gs.Owner, loss.rejection)
	to := target.Node
	if to == "" {
		to = d.drainRollbackTarget(g, gs)
		rejected = withoutNode(rejected, to)
	}
	if to == "" {
		d.noteStranded(g, catalog.New(catalog.WaitOwnerLost, "owner", gs.Owner).With(noOtherNode(rejected)), loss.evidence)
		d.recoverStrandedGroup(&g, gs)
		return
	}
	if !g.OnlyAddressesMove() {
		lostAt := d.snap.View.Wall.Add(-d.snap.SinceLastHeartbeat(gs.Owner))
		if waiting := d.waitForDependencies(g, lostAt); waiting {
			return
		}
	}
	//safeguard:take-unfenced
	if waiting := d.waitForFencing(g, gs, to); waiting {
		return
	}
	trigger := cluster.TriggerNodeLost
	if ownerNeverSeen && !d.snap.isFenced(gs.Owner) && d.snap.isColdStart() {
		trigger, loss.rule = cluster.TriggerStart, cluster.RuleStart
		loss.why = catalog.New(catalog.LossAfterColdStart, "owner", gs.Owner)
	}
	d.proposePlacement(g, cluster.Proposal{
		Command: cluster.Takeover{Group: g.Name, Epoch: gs.Epoch, To: to, VIPsWereHeld: !d.snap.Report(gs.Owner, g.Name).VIPNotHeld},
		Trigger: trigger,
		Reason: cluster.Reason{Rule: loss.rule,
			Message: describeTakeover(g, to, loss.why), Evidence: loss.evidence, Rejected: rejected},
	})
}

// settleTakeovers marks takeovers as complete once everything on the previous owners has stopped, including
// exclusive services that had to be killed.
func (d *decider) settleTakeovers(groups []cluster.GroupPolicy) {
	for _, g := range groups {
		index := d.snap.State.Groups[g.Name].TakeoverIndex
		clearedAt, cleared := d.snap.View.Cleared[g.Name]
		if index == 0 || !cleared {
			continue
		}
		stoppedBy := g.ExclusiveStoppedBy(clearedAt)
		//safeguard:settled-early
		if stoppedBy.After(d.snap.Now) {
			d.wakeAt(stoppedBy)
			continue
		}
		d.propose(cluster.Proposal{Command: cluster.Settle{Group: g.Name, Index: index}})
	}
}
