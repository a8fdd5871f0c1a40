package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// ownerLoss says why an owner that did not release the group can no longer act.
type ownerLoss struct {
	rule cluster.Rule
	text string // half a sentence: "the lease of n1 has run out"
	// and a sentence about a group that it was releasing: "n1 fell silent while it gave up group web; its lease has run
	// out"
	releasingText string
	rejection     string // why the owner is not the next one: "silent for 1.8s"
	evidence      []string
}

// checkOwnerLost reports whether a group should be taken from an owner that has not released it, because the
// owner was fenced, its lease has expired, or it is stalled. If the takeover has to wait, it adds a note.
//
// A takeover is always safe for resources that end with the lease, because the next owner waits until all
// previous owners are known to hold no lease.
func (d *decider) checkOwnerLost(g cluster.GroupPolicy, gs cluster.GroupState) (ownerLoss, bool) {
	// heard as a voter, too
	silent, owner := d.Now.Sub(cmp.Or(d.View.Nodes[gs.Owner].LastSeen, d.View.LeaderSince)), gs.Owner
	except, fell := fmt.Sprintf("silent for %s", timefmt.Duration(silent)),
		fmt.Sprintf("%s fell silent while it gave up group %s; ", owner, g.Name)
	if d.isStalled(owner, stallTimeout) {
		except = reasonStalled
	}
	why := ""
	switch {
	case d.isFenced(owner):
		return ownerLoss{cluster.RuleFenced, owner + " was fenced",
			fmt.Sprintf("%s had not given up group %s; it was fenced", owner, g.Name), except,
			[]string{d.View.Fenced[owner].Why, fmt.Sprintf("%s was last heard %s ago", owner, timefmt.Duration(silent))}}, true
	case !d.IsLeaseExpired(owner):
		return checkStalledOwner(d, g, gs)
	//safeguard:grace-after-lost-quorum
	case d.Now.Before(d.View.GraceUntil):
		d.wakeAt(d.View.GraceUntil)
		d.note(g, "quorum has just returned, so its owner %s has another %s to reconnect", owner,
			timefmt.Duration(d.View.GraceUntil.Sub(d.Now)))
		return ownerLoss{}, false
	default:
		//safeguard:take-in-doubt
		why = d.unsafeTakeoverReason(g, owner)
	}
	if why != "" {
		d.note(g, "its owner %s is lost, and the end of its lease proves nothing: %s", owner, why)
		return ownerLoss{}, false
	}
	by := slices.DeleteFunc(slices.Clone(d.View.Expired[owner]),
		func(v string) bool { return !slices.Contains(d.State.Voters.Names, v) })
	return ownerLoss{cluster.RuleNodeLost, "the lease of " + owner + " has expired", fell + "its lease has expired", except,
		[]string{fmt.Sprintf("%s received no heartbeat of %s within its lease; the newest came %s ago",
			strings.Join(by, " and "), owner, ceilToMillisecond(silent))}}, true
}

// handleLostOwner takes a group over if its owner is lost. It reports whether the owner is lost, even if the
// takeover has to wait.
func (d *decider) handleLostOwner(g cluster.GroupPolicy, gs cluster.GroupState) bool {
	p, gone := d.checkOwnerLost(g, gs)
	if !gone {
		return false
	}
	if gs.Offline {
		d.propose(cluster.Proposal{
			Command: cluster.Takeover{Group: g.Name, Epoch: gs.Epoch},
			Reason: cluster.Reason{Rule: cluster.RuleOffline,
				Text: fmt.Sprintf("group %s is wanted offline and %s", g.Name, p.text), Evidence: p.evidence},
		})
		return true
	}
	if d.View.Nodes[gs.Owner].LastSeen.IsZero() && d.waitForPreferredOwner(g, gs) {
		return true
	}
	to, rejected := d.pickOwnerAllowingDrained(g, gs.Owner, p.rejection)
	if to == "" {
		to = drainRollbackTarget(d, g, gs)
		rejected = slices.DeleteFunc(rejected, func(r cluster.Rejected) bool { return r.Node == to })
	}
	if to == "" {
		d.noteStranded(g, fmt.Sprintf("its owner %s is lost and no node can take it: %s%s", gs.Owner,
			formatRejected(rejected), d.resumeHint(g, "")), p.evidence)
		return true
	}
	if !g.OnlyAddressesMove() && d.waitForDependencies(g, d.View.Wall.Add(-d.SinceLastHeartbeat(gs.Owner))) {
		return true
	}
	if d.View.Nodes[gs.Owner].LastSeen.IsZero() && p.rule == cluster.RuleNodeLost && d.isColdStart() {
		p.rule, p.text = cluster.RuleStart, "all nodes were started, and "+gs.Owner+" is not back yet"
	}
	d.proposePlacement(g, cluster.Proposal{
		Command: cluster.Takeover{Group: g.Name, Epoch: gs.Epoch, To: to},
		Reason: cluster.Reason{Rule: p.rule,
			Text: p.text + "; " + describeNewOwner(g, to), Evidence: p.evidence, Rejected: rejected},
	})
	return true
}
