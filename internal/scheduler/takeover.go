package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// ownerLoss explains why a group is taken from an owner that has not released it.
type ownerLoss struct {
	rule          cluster.Rule
	text          string // for example "the lease of n1 has expired"
	releasingText string // replaces text if the owner was releasing the group
	rejection     string // why the owner is not chosen again, for example "silent for 1.8s"
	evidence      []string
}

// checkOwnerLost reports whether a group should be taken from an owner that has not released it, because the
// owner was fenced, its lease has expired, or it is stalled. If the takeover has to wait, it adds a note.
//
// A takeover is always safe for resources that end with the lease, because the next owner waits until all
// previous owners are known to hold no lease.
func (d *decider) checkOwnerLost(g cluster.GroupPolicy, gs cluster.GroupState) (ownerLoss, bool) {
	if d.snap.isFenced(gs.Owner) {
		return d.snap.describeOwnerLoss(g, gs.Owner, cluster.RuleFenced), true
	}
	if !d.snap.IsLeaseExpired(gs.Owner) {
		return d.checkStalledOwner(g, gs)
	}
	//safeguard:grace-after-lost-quorum
	if d.snap.Now.Before(d.snap.View.GraceUntil) {
		d.wakeAt(d.snap.View.GraceUntil)
		d.note(g, "quorum has just returned, so its owner %s has another %s to reconnect", gs.Owner,
			timefmt.Duration(d.snap.View.GraceUntil.Sub(d.snap.Now)))
		return ownerLoss{}, false
	}
	//safeguard:take-in-doubt
	why := d.snap.unsafeTakeoverReason(g, gs.Owner)
	if why != "" {
		d.note(g, "its owner %s is lost, and the end of its lease proves nothing: %s", gs.Owner, why)
		return ownerLoss{}, false
	}
	return d.snap.describeOwnerLoss(g, gs.Owner, cluster.RuleNodeLost), true
}

// describeOwnerLoss explains the loss of an owner that was fenced (RuleFenced) or whose lease expired (RuleNodeLost).
func (s *Snapshot) describeOwnerLoss(g cluster.GroupPolicy, owner string, rule cluster.Rule) ownerLoss {
	// This includes the time before the election, when this node received heartbeats as a voter.
	silence := s.Now.Sub(cmp.Or(s.View.Nodes[owner].LastSeen, s.View.LeaderSince))
	loss := ownerLoss{rule: rule, rejection: fmt.Sprintf("silent for %s", timefmt.Duration(silence))}
	if s.isStalled(owner, stallTimeout) {
		loss.rejection = reasonStalled
	}
	if rule == cluster.RuleFenced {
		loss.text = owner + " was fenced"
		loss.releasingText = fmt.Sprintf("%s had not given up group %s; it was fenced", owner, g.Name)
		loss.evidence = []string{
			s.View.Fenced[owner].Why,
			fmt.Sprintf("%s was last heard %s ago", owner, timefmt.Duration(silence)),
		}
		return loss
	}
	voters := slices.DeleteFunc(slices.Clone(s.View.Expired[owner]), func(node string) bool {
		return !slices.Contains(s.State.Voters.Names, node)
	})
	loss.text = "the lease of " + owner + " has expired"
	loss.releasingText = fmt.Sprintf("%s fell silent while it gave up group %s; its lease has expired", owner, g.Name)
	loss.evidence = []string{fmt.Sprintf("%s received no heartbeat of %s within its lease; the newest came %s ago",
		strings.Join(voters, " and "), owner, ceilToMillisecond(silence))}
	return loss
}

// takeOver gives the group of a lost owner to another node, or notes why that has to wait.
func (d *decider) takeOver(g cluster.GroupPolicy, gs cluster.GroupState, loss ownerLoss) {
	if gs.Offline {
		d.propose(cluster.Proposal{
			Command: cluster.Takeover{Group: g.Name, Epoch: gs.Epoch},
			Reason: cluster.Reason{Rule: cluster.RuleOffline,
				Text: fmt.Sprintf("group %s is wanted offline and %s", g.Name, loss.text), Evidence: loss.evidence},
		})
		return
	}
	ownerNeverSeen := d.snap.View.Nodes[gs.Owner].LastSeen.IsZero()
	if ownerNeverSeen {
		if waiting := d.waitForPreferredOwner(g, gs); waiting {
			return
		}
	}
	to, rejected := d.placer.pickOwnerAllowingDrained(g, gs.Owner, loss.rejection)
	if to == "" {
		to = d.drainRollbackTarget(g, gs)
		rejected = withoutNode(rejected, to)
	}
	if to == "" {
		d.noteStranded(g, fmt.Sprintf("its owner %s is lost and no node can take it: %s%s", gs.Owner,
			formatRejected(rejected), d.placer.resumeHint(g, "")), loss.evidence)
		return
	}
	if !g.OnlyAddressesMove() {
		lostAt := d.snap.View.Wall.Add(-d.snap.SinceLastHeartbeat(gs.Owner))
		if waiting := d.waitForDependencies(g, lostAt); waiting {
			return
		}
	}
	if ownerNeverSeen && loss.rule == cluster.RuleNodeLost && d.snap.isColdStart() {
		loss.rule = cluster.RuleStart
		loss.text = "all nodes were started, and " + gs.Owner + " is not back yet"
	}
	d.proposePlacement(g, cluster.Proposal{
		Command: cluster.Takeover{Group: g.Name, Epoch: gs.Epoch, To: to},
		Reason: cluster.Reason{Rule: loss.rule,
			Text: loss.text + "; " + describeNewOwner(g, to), Evidence: loss.evidence, Rejected: rejected},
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
