package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// isConfirmedOff reports whether a device has confirmed that the node stopped, and no heartbeat has arrived
// since.
func (k *facts) isConfirmedOff(node string) bool {
	at := k.View.Fenced[node].ConfirmedAt
	//safeguard:fence-word-of-before
	return !at.IsZero() && !k.View.Nodes[node].LastSeen.After(at)
}

// isFenced reports whether fencing proves that the node holds no resources. The node must also be
// unreachable, because it keeps sending heartbeats if the device switched off the wrong machine.
//
//safeguard:fence-device-alone
func (k *facts) isFenced(node string) bool { return k.isConfirmedOff(node) && !k.IsReachable(node) }

// canAutoFence reports whether the configuration allows fencing the node without an administrator's request.
func (k *facts) canAutoFence(node string) bool {
	f := k.Policy.Fencing
	return (f.When == cluster.FenceWhenUnsure || f.When == cluster.FenceAlways) && slices.Contains(f.Nodes, node)
}

// unsafeTakeoverReason returns why the expiry of the owner's lease would not prove that the group has stopped
// there, or "". It always returns "" for an owner that cannot be fenced, because no better proof is
// available.
func (k *facts) unsafeTakeoverReason(g cluster.GroupPolicy, owner string) string {
	if !k.canAutoFence(owner) {
		return ""
	}
	n := k.View.Nodes[owner]
	if b := n.Report.Groups[g.Name].Blocked; b != "" {
		return "it could not prove that it stopped " + b
	}
	// Check the event log too: a restarted agent has not retried the stop yet, and a new leader may never
	// have received the report.
	if gs := k.State.Groups[g.Name]; gs.Phase == cluster.PhaseReleasing &&
		slices.ContainsFunc(k.State.Events, func(e cluster.Event) bool {
			return e.Reason.Cause == cluster.CauseBlocked && e.Group == g.Name && e.Node == owner && e.Epoch == gs.Epoch
		}) {
		return "its stop was blocked, and it has not released the group since"
	}
	for _, res := range g.Resources {
		switch {
		case res.Exclusive && n.Report.UnsafeReason != "":
			return n.Report.UnsafeReason
		case res.Address && k.Policy.NeedsFilter && !n.Report.ExpiresInTime() && n.Report.NoFilterReason != "":
			return "its kernel does not enforce the lease: " + n.Report.NoFilterReason
		}
	}
	return ""
}

// observedSilence returns the time since the node's last heartbeat, limited to the time for which this leader
// has been listening without a pause.
func (k *facts) observedSilence(node string) time.Duration {
	quiet := k.SinceLastHeartbeat(node)
	if deaf := k.Now.Sub(k.View.ListeningSince); !k.View.ListeningSince.IsZero() && deaf < quiet {
		return deaf
	}
	return quiet
}

// fencer decides which node is to be fenced, after the groups were decided.
type fencer struct{ *decider }

// fenceReason returns why the owner of a group must be fenced, or "". A group for which this decision already
// has a command is no reason to fence, because its owner may still run other groups.
func (f *fencer) fenceReason(g cluster.GroupPolicy, gs cluster.GroupState) string {
	r := f.Report(gs.Owner, g.Name)
	switch {
	case f.decided[g.Name], gs.Phase == cluster.PhaseUnowned, !f.canAutoFence(gs.Owner):
		return ""
	case f.IsReachable(gs.Owner):
		if gs.Phase == cluster.PhaseReleasing && r.Blocked != "" && !gs.Offline {
			return f.unsafeTakeoverReason(g, gs.Owner)
		}
		return ""
	}
	limit := f.Policy.SuspectAfter
	if f.View.Nodes[gs.Owner].LastSeen.IsZero() {
		limit *= 2 // The node first has to find the new leader.
	}
	if f.Policy.Fencing.When != cluster.FenceAlways {
		limit += f.Policy.PauseTolerance
	}
	if quiet := f.observedSilence(gs.Owner); quiet <= limit {
		f.wakeAt(f.Now.Add(limit - quiet + time.Millisecond))
		return ""
	}
	silence := fmt.Sprintf("silent for %s", timefmt.Duration(f.SinceLastHeartbeat(gs.Owner)))
	if why := f.unsafeTakeoverReason(g, gs.Owner); why != "" && !gs.Offline {
		return silence + ", and " + why
	}
	if f.Policy.Fencing.When != cluster.FenceAlways {
		return ""
	}
	// An agent that announced its shutdown may be restarting, so it is not fenced while its lease lasts (L3).
	//safeguard:fence-shutdown-for-ever
	//safeguard:fence-shutdown-unheard
	if f.View.ShuttingDown[gs.Owner] && !f.IsLeaseExpired(gs.Owner) {
		f.note(g, "its owner %s ended in order, and is not fenced while its lease may last", gs.Owner)
		return ""
	}
	return silence
}

// decideFencing requests that at most one node be fenced. Owners are considered in the order of groups. It
// must run after the groups have been decided.
func (f *fencer) decideFencing(groups []cluster.GroupPolicy) {
	var orders []FenceRequest
	for _, g := range groups {
		gs := f.State.Groups[g.Name]
		why := f.fenceReason(g, gs)
		if why == "" {
			continue
		}
		i := slices.IndexFunc(orders, func(o FenceRequest) bool { return o.Node == gs.Owner })
		if i < 0 {
			i = len(orders)
			orders = append(orders, FenceRequest{Node: gs.Owner, Action: cmp.Or(f.Policy.Fencing.Action, cluster.FenceReboot)})
		}
		o := &orders[i]
		o.Epoch = max(o.Epoch, gs.Epoch)
		o.Groups = append(o.Groups, g.Name)
		o.Why.Evidence = append(o.Why.Evidence, fmt.Sprintf("group %s, epoch %d: %s", g.Name, gs.Epoch, why))
	}
	for _, o := range orders {
		if len(f.decision.Fences) > 0 {
			return
		}
		f.requestFence(o)
	}
}

// recordInterruptedFencing records the fence operations that a previous leader did not finish, unless this
// decision repeats them. Their groups may have moved without proof, so administrators must be notified.
func (f *fencer) recordInterruptedFencing() {
	for _, node := range f.Policy.Fencing.Nodes {
		_, own := f.View.Fenced[node]
		if own || slices.ContainsFunc(f.decision.Fences, func(o FenceRequest) bool { return o.Node == node }) {
			continue
		}
		e := findUnfinishedFence(f.State.Events, node)
		// As long as fenceReason waits for a node that has to find this leader.
		if judged := f.View.ListeningSince.Add(2 * f.Policy.SuspectAfter); e != nil && !f.Now.After(judged) {
			f.wakeAt(judged.Add(time.Millisecond))
		} else if e != nil {
			f.propose(cluster.Proposal{
				Command: cluster.RecordEvent{Node: node},
				Reason: cluster.Reason{
					Rule: cluster.RuleFenceFailed, Cause: cluster.CauseInterrupted,
					Text:     fmt.Sprintf("fencing of node %s has no result: %s lost the leadership meanwhile", node, e.By),
					Evidence: []string{fmt.Sprintf("event %d: %s", e.Seq, e.Reason.Text)}},
			})
		}
	}
}

// findUnfinishedFence returns the event of a request to fence the node that is followed by neither a result
// nor the node's return. It returns nil if there is none.
func findUnfinishedFence(events []cluster.Event, node string) *cluster.Event {
	for i := len(events) - 1; i >= 0; i-- {
		switch e := &events[i]; {
		case e.Node != node || e.Group != "":
		case e.Reason.Rule == cluster.RuleFence && e.Reason.Cause != cluster.CauseSwitchedOn:
			return e
		case e.Reason.Rule == cluster.RuleFence, e.Reason.Rule == cluster.RuleFenced,
			e.Reason.Rule == cluster.RuleFenceFailed, e.Reason.Cause == cluster.CauseReady:
			return nil
		}
	}
	return nil
}

// requestFence adds a fence request to the decision, or notes why it has to wait.
func (f *fencer) requestFence(o FenceRequest) {
	view := f.View.Fenced[o.Node]
	why := f.fenceRefusalReason(o.Node, o.Action)
	next := view.nextAttempt(o.Epoch)
	switch {
	case f.isFenced(o.Node): // The group only remains because no node can take it.
		return
	case f.isConfirmedOff(o.Node): // Wait until the node also counts as unreachable.
		f.wakeAt(f.View.Nodes[o.Node].LastSeen.Add(f.Policy.SuspectAfter + time.Millisecond))
		return
	case o.Node == f.View.Self:
		f.decision.Yield = fmt.Sprintf("%s cannot fence itself: %s", o.Node, strings.Join(o.Why.Evidence, "; "))
	case why == "" && next.After(f.Now):
		f.wakeAt(next)
		why = fmt.Sprintf("%s; next attempt in %s", view.Why, timefmt.Duration(next.Sub(f.Now)))
		if !view.ConfirmedAt.IsZero() && view.Failures == 0 {
			why = "it sent a heartbeat after that was " + why
		}
	case why == "":
		o.Why.Rule = cluster.RuleFence
		o.Why.Text = fmt.Sprintf("node %s is to be fenced (%s), because it has not let go of %s", o.Node,
			o.Action, strings.Join(o.Groups, ", "))
		f.decision.Fences = append(f.decision.Fences, o)
		return
	}
	text := fmt.Sprintf("its owner %s has to be fenced: %s", o.Node, why)
	if view.Running {
		text = fmt.Sprintf("its owner %s is being fenced", o.Node)
	}
	for _, g := range o.Groups {
		f.decision.Notes = append(f.decision.Notes, g+": "+text)
	}
}

const reasonIsLeader = "it leads, and a node cannot confirm its own fencing"

// fenceRefusalReason returns why a node must not be fenced now, or "".
func (k *facts) fenceRefusalReason(node string, action cluster.FenceAction) string {
	// order-free: at most one operation is running.
	for other, f := range k.View.Fenced {
		if f.Running {
			return other + " is being fenced, and only one node at a time may be"
		}
	}
	switch why := k.quorumLossReason(node); {
	case action == cluster.FenceOn:
	case why != "":
		return why
	case node == k.View.Self:
		return reasonIsLeader
	}
	return ""
}

// QuorumLossReason explains why the cluster would lose quorum without a node, or returns "" if it would not.
// now is the leader's boot-time clock.
func QuorumLossReason(s cluster.State, v View, now time.Time, node string) string {
	return newChoice(s.Policy, s, v, now).quorumLossReason(node)
}

func (k *facts) quorumLossReason(node string) string {
	up := 0
	for _, voter := range k.State.Voters.Names {
		// A voter that was just fenced may still count as reachable.
		if voter != node && (voter == k.View.Self || k.IsReachable(voter) && !k.isConfirmedOff(voter)) {
			up++
		}
	}
	//safeguard:fence-below-quorum
	if needed := len(k.State.Voters.Names)/2 + 1; up < needed {
		return fmt.Sprintf("without it %d of %d voters would be up, and %d are needed", up, len(k.State.Voters.Names), needed)
	}
	return ""
}

// PlanFence validates an administrator's request to fence a node or to power it on. now is the leader's
// boot-time clock.
func PlanFence(p cluster.Policy, s cluster.State, v View, now time.Time, node string,
	action cluster.FenceAction) (FenceRequest, *Refusal) {
	d := newChoice(p, s, v, now)
	if _, member := s.Nodes[node]; !member {
		return FenceRequest{}, newRefusal("hactl node list shows the members", "node %s is not a member", node)
	}
	if !slices.Contains(p.Fencing.Nodes, node) {
		return FenceRequest{}, newRefusal("name the node in a [[fence]] of cluster.toml and apply it",
			"no fence device is configured for node %s", node)
	}
	if why := d.fenceRefusalReason(node, action); why != "" {
		return FenceRequest{}, &Refusal{Why: "node " + node + " is not fenced: " + why, NodeIsLeader: why == reasonIsLeader,
			Hint: "hactl status shows who leads and who is up"}
	}
	o := FenceRequest{Node: node, Action: action, Manual: true, Why: cluster.Reason{Rule: cluster.RuleFence,
		Text: fmt.Sprintf("an administrator orders: %s node %s", action, node)}}
	if action == cluster.FenceOn {
		o.Why.Cause = cluster.CauseSwitchingOn
	}
	for _, g := range p.Groups {
		if gs := s.Groups[g.Name]; gs.Owner == node {
			o.Groups, o.Epoch = append(o.Groups, g.Name), max(o.Epoch, gs.Epoch)
			o.Why.Evidence = append(o.Why.Evidence, fmt.Sprintf("it owns group %s, epoch %d", g.Name, gs.Epoch))
		}
	}
	if d.IsReachable(node) {
		o.Why.Evidence = append(o.Why.Evidence, "it sends heartbeats")
	} else {
		o.Why.Evidence = append(o.Why.Evidence, fmt.Sprintf("silent for %s", timefmt.Duration(d.SinceLastHeartbeat(node))))
	}
	return o, nil
}
