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

// off reports whether a device confirmed that the node was stopped and no heartbeat came since.
func (k *facts) off(node string) bool {
	at := k.View.Fenced[node].Off
	//safeguard:fence-word-of-before
	return !at.IsZero() && !k.View.Nodes[node].LastSeen.After(at)
}

// fenced reports whether the node is proven to hold nothing. A device's confirmation counts only if the node is
// silent too: if the device switched the wrong machine, the node keeps sending heartbeats.
//
//safeguard:fence-device-alone
func (k *facts) fenced(node string) bool { return k.off(node) && !k.Speaking(node) }

// fenceable reports whether the configuration allows the node to be fenced without an administrator's order.
func (k *facts) fenceable(node string) bool {
	f := k.Policy.Fencing
	return (f.When == cluster.FenceWhenUnsure || f.When == cluster.FenceAlways) && slices.Contains(f.Nodes, node)
}

// doubt returns why the end of the owner's lease would not prove that it holds nothing of the group, as the owner
// reported; empty: it would. It is always empty without a device that could help: then time is the only proof.
func (k *facts) doubt(g cluster.GroupPolicy, owner string) string {
	if !k.fenceable(owner) {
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

// quiet is the silence that counts for fencing. Time for which this leader was paused does not count.
func (k *facts) quiet(node string) time.Duration {
	quiet := k.Silent(node)
	if deaf := k.Now.Sub(k.View.Listening); !k.View.Listening.IsZero() && deaf < quiet {
		return deaf
	}
	return quiet
}

// fencer decides which node is to be fenced, after the groups were decided.
type fencer struct{ *decider }

// fenceWhy returns why the owner of a group has to be fenced; empty: it has not. No node is fenced for a group that
// the same decision gives to another owner, whatever the proof. An owner that released the group may serve others.
func (f *fencer) fenceWhy(g cluster.GroupPolicy, gs cluster.GroupState) string {
	r := f.Report(gs.Owner, g.Name)
	switch {
	case f.decided[g.Name], gs.Phase == cluster.PhaseUnowned, !f.fenceable(gs.Owner):
		return ""
	case f.Speaking(gs.Owner):
		if gs.Phase == cluster.PhaseReleasing && r.Blocked != "" && !gs.Offline { // else no start waits for it
			return f.doubt(g, gs.Owner)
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
	if quiet := f.quiet(gs.Owner); quiet <= limit {
		f.wakeAt(f.Now.Add(limit - quiet + time.Millisecond))
		return ""
	}
	silence := fmt.Sprintf("silent for %s", timefmt.Duration(f.Silent(gs.Owner)))
	if why := f.doubt(g, gs.Owner); why != "" && !gs.Offline {
		return silence + ", and " + why
	}
	if f.Policy.Fencing.When != cluster.FenceAlways {
		return ""
	}
	// A node that announced its shutdown does not count as dead while its lease lasts. After that its state is unknown
	// too.
	//safeguard:fence-shutdown-for-ever
	//safeguard:fence-shutdown-unheard
	if f.View.Ending[gs.Owner] && !f.Expired(gs.Owner) {
		f.note(g, "its owner %s ended in order, and is not fenced while its lease may last", gs.Owner)
		return ""
	}
	return silence
}

// fencing orders at most one node to be fenced: the owner of the first group that needs it.
func (f *fencer) fencing(groups []cluster.GroupPolicy) {
	var orders []Order
	for _, g := range groups {
		gs := f.State.Groups[g.Name]
		why := f.fenceWhy(g, gs)
		if why == "" {
			continue
		}
		i := slices.IndexFunc(orders, func(o Order) bool { return o.Node == gs.Owner })
		if i < 0 {
			i = len(orders)
			orders = append(orders, Order{Node: gs.Owner, Action: cmp.Or(f.Policy.Fencing.Action, cluster.FenceReboot)})
		}
		o := &orders[i]
		o.Epoch = max(o.Epoch, gs.Epoch)
		o.Groups = append(o.Groups, g.Name)
		o.Why.Evidence = append(o.Why.Evidence, fmt.Sprintf("group %s, epoch %d: %s", g.Name, gs.Epoch, why))
	}
	for _, o := range orders {
		if len(f.out.Fences) > 0 {
			return
		}
		f.order(o)
	}
}

// interrupted records the fencings whose leader was lost before their end. Their groups may have gone on without a
// proof, so somebody has to be told, unless this decision orders the fencing anew.
func (f *fencer) interrupted() {
	for _, node := range f.Policy.Fencing.Nodes {
		_, own := f.View.Fenced[node]
		if own || slices.ContainsFunc(f.out.Fences, func(o Order) bool { return o.Node == node }) {
			continue
		}
		e := unanswered(f.State.Events, node)
		// As long as fenceWhy waits for a node that has to find this leader.
		if judged := f.View.Listening.Add(2 * f.Policy.SuspectAfter); e != nil && !f.Now.After(judged) {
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

// unanswered is the order to fence a node after which the history has neither a result nor its return; nil: none.
func unanswered(events []cluster.Event, node string) *cluster.Event {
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

// order requests the fencing of one node, or notes why that has to wait.
func (f *fencer) order(o Order) {
	view := f.View.Fenced[o.Node]
	why := f.noFence(o.Node, o.Action)
	next := view.Next(o.Epoch)
	switch {
	case f.fenced(o.Node): // and no node can take the group
		return
	case f.off(o.Node): // confirmed; only the silence is missing
		f.wakeAt(f.View.Nodes[o.Node].LastSeen.Add(f.Policy.SuspectAfter + time.Millisecond))
		return
	case o.Node == f.View.Self:
		f.out.Yield = fmt.Sprintf("%s cannot fence itself: %s", o.Node, strings.Join(o.Why.Evidence, "; "))
	case why == "" && next.After(f.Now):
		f.wakeAt(next)
		why = fmt.Sprintf("%s; next attempt in %s", view.Why, timefmt.Duration(next.Sub(f.Now)))
		if !view.Off.IsZero() && view.Failed == 0 {
			why = "it sent a heartbeat after that was " + why
		}
	case why == "":
		o.Why.Rule = cluster.RuleFence
		o.Why.Text = fmt.Sprintf("node %s is to be fenced (%s), because it has not let go of %s", o.Node,
			o.Action, strings.Join(o.Groups, ", "))
		f.out.Fences = append(f.out.Fences, o)
		return
	}
	text := fmt.Sprintf("its owner %s has to be fenced: %s", o.Node, why)
	if view.Running {
		text = fmt.Sprintf("its owner %s is being fenced", o.Node)
	}
	for _, g := range o.Groups {
		f.out.Notes = append(f.out.Notes, g+": "+text)
	}
}

const leads = "it leads, and a node cannot confirm its own fencing"

// noFence returns why a node must not be fenced now; empty: it may.
func (k *facts) noFence(node string, action cluster.FenceAction) string {
	// order-free: at most one is running
	for other, f := range k.View.Fenced {
		if f.Running {
			return other + " is being fenced, and only one node at a time may be"
		}
	}
	switch why := k.needed(node); {
	case action == cluster.FenceOn:
	case why != "":
		return why
	case node == k.View.Self:
		return leads
	}
	return ""
}

// Needed returns why the others would have no majority without a node; empty: they would. now is the leader's
// boot-time clock.
func Needed(s cluster.State, v View, now time.Time, node string) string {
	return newChoice(s.Policy, s, v, now).needed(node)
}

func (k *facts) needed(node string) string {
	up := 0
	for _, voter := range k.State.Voters.Names {
		// A voter that was just stopped may not be silent for long enough yet.
		if voter != node && (voter == k.View.Self || k.Speaking(voter) && !k.off(voter)) {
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
	action cluster.FenceAction) (Order, *Refusal) {
	d := newChoice(p, s, v, now)
	if _, member := s.Nodes[node]; !member {
		return Order{}, refusal("hactl node list shows the members", "node %s is not a member", node)
	}
	if !slices.Contains(p.Fencing.Nodes, node) {
		return Order{}, refusal("name the node in a [[fence]] of cluster.toml and apply it",
			"no fence device is configured for node %s", node)
	}
	if why := d.noFence(node, action); why != "" {
		return Order{}, &Refusal{Why: "node " + node + " is not fenced: " + why, Leads: why == leads,
			Hint: "hactl status shows who leads and who is up"}
	}
	o := Order{Node: node, Action: action, ByHand: true, Why: cluster.Reason{Rule: cluster.RuleFence,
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
	if d.Speaking(node) {
		o.Why.Evidence = append(o.Why.Evidence, "it sends heartbeats")
	} else {
		o.Why.Evidence = append(o.Why.Evidence, fmt.Sprintf("silent for %s", timefmt.Duration(d.Silent(node))))
	}
	return o, nil
}
