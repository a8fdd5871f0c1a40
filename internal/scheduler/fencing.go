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

// isConfirmedOff reports whether a device confirmed that the node was stopped and no heartbeat came since.
func (k *facts) isConfirmedOff(node string) bool {
	at := k.View.Fenced[node].ConfirmedAt
	//safeguard:fence-word-of-before
	return !at.IsZero() && !k.View.Nodes[node].LastSeen.After(at)
}

// isFenced reports whether the node is proven to hold nothing. A device's confirmation counts only if the node is
// silent too: if the device switched the wrong machine, the node keeps sending heartbeats.
//
//safeguard:fence-device-alone
func (k *facts) isFenced(node string) bool { return k.isConfirmedOff(node) && !k.IsReachable(node) }

// canAutoFence reports whether the configuration allows the node to be fenced without an administrator's order.
func (k *facts) canAutoFence(node string) bool {
	f := k.Policy.Fencing
	return (f.When == cluster.FenceWhenUnsure || f.When == cluster.FenceAlways) && slices.Contains(f.Nodes, node)
}

// unsafeTakeoverReason returns why the end of the owner's lease would not prove that it holds nothing of the group, as the owner
// reported; empty: it would. It is always empty without a device that could help: then time is the only proof.
func (k *facts) unsafeTakeoverReason(g cluster.GroupPolicy, owner string) string {
	if !k.canAutoFence(owner) {
		return ""
	}
	n := k.View.Nodes[owner]
	if b := n.Report.Groups[g.Name].Blocked; b != "" {
		return "it could not prove that it stopped " + b
	}
	// A new agent has not tried the stop yet, and a new leader may never have heard of it.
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

// observedSilence is the silence that counts for fencing. Time for which this leader was paused does not count.
func (k *facts) observedSilence(node string) time.Duration {
	quiet := k.SinceLastHeartbeat(node)
	if deaf := k.Now.Sub(k.View.ListeningSince); !k.View.ListeningSince.IsZero() && deaf < quiet {
		return deaf
	}
	return quiet
}

// fencer decides which node is to be fenced, after the groups were decided.
type fencer struct{ *decider }

// fenceReason returns why the owner of a group has to be fenced; empty: it has not. No node is fenced for a group that
// the same decision gives to another owner, whatever the proof. An owner that released the group may serve others.
func (f *fencer) fenceReason(g cluster.GroupPolicy, gs cluster.GroupState) string {
	r := f.Report(gs.Owner, g.Name)
	switch {
	case f.decided[g.Name], gs.Phase == cluster.PhaseUnowned, !f.canAutoFence(gs.Owner):
		return ""
	case f.IsReachable(gs.Owner):
		if gs.Phase == cluster.PhaseReleasing && r.Blocked != "" && !gs.Offline { // else no start waits for it
			return f.unsafeTakeoverReason(g, gs.Owner)
		}
		return ""
	}
	limit := f.Policy.SuspectAfter
	if f.View.Nodes[gs.Owner].LastSeen.IsZero() {
		limit *= 2 // the node has to find this leader first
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
	// A node that announced its shutdown does not count as dead while its lease lasts. After that its state is unknown
	// too.
	//safeguard:fence-shutdown-for-ever
	//safeguard:fence-shutdown-unheard
	if f.View.ShuttingDown[gs.Owner] && !f.IsLeaseExpired(gs.Owner) {
		f.note(g, "its owner %s ended in order, and is not fenced while its lease may last", gs.Owner)
		return ""
	}
	return silence
}

// decideFencing orders at most one node to be fenced: the owner of the first group that needs it.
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

// recordInterruptedFencing records the fencings whose leader was lost before their end. Their groups may have gone on without a
// proof, so somebody has to be told, unless this decision orders the fencing anew.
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

// findUnfinishedFence is the order to fence a node after which the history has neither a result nor its return; nil: none.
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

// requestFence requests the fencing of one node, or notes why that has to wait.
func (f *fencer) requestFence(o FenceRequest) {
	view := f.View.Fenced[o.Node]
	why := f.fenceRefusalReason(o.Node, o.Action)
	next := view.nextAttempt(o.Epoch)
	switch {
	case f.isFenced(o.Node): // and no node can take the group
		return
	case f.isConfirmedOff(o.Node): // confirmed; only the silence is missing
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

// fenceRefusalReason returns why a node must not be fenced now; empty: it may.
func (k *facts) fenceRefusalReason(node string, action cluster.FenceAction) string {
	// order-free: at most one is running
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

// QuorumLossReason returns why the others would have no majority without a node; empty: they would. now is the leader's
// boot-time clock.
func QuorumLossReason(s cluster.State, v View, now time.Time, node string) string {
	return newChoice(s.Policy, s, v, now).quorumLossReason(node)
}

func (k *facts) quorumLossReason(node string) string {
	up := 0
	for _, voter := range k.State.Voters.Names {
		// A voter that was just stopped may not be silent for long enough yet.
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

// PlanFence checks an administrator's order to fence a node, or to switch it on again. now is the leader's boot-time
// clock.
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
