package scheduler

import (
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// advanceRollingRun performs the leader's steps in a rolling run: it drains the current node and resumes it
// afterward. In between, hactl runs the command.
func (d *decider) advanceRollingRun() {
	t := d.snap.State.Rolling.Current()
	if t == nil {
		return
	}
	if d.snap.State.Rolling.Deployment != nil {
		d.advanceDeployment()
		return
	}
	if d.snap.State.Rolling.Patch != nil {
		if isHandled := d.supervisePatch(*t); isHandled {
			return
		}
	}
	boot := d.snap.View.Nodes[t.Node].Report.BootID
	rebooted := d.snap.IsReachable(t.Node) && boot != t.BootID
	var next cluster.RollingStep
	var why catalog.Message // why the step has to wait
	var event catalog.Code
	switch t.Step {
	case cluster.RollingWaiting:
		next = cluster.RollingDraining
		why = d.stillNeededReason(plannedStop{node: t.Node, drainsFirst: true})
		isChecked := d.snap.State.Rolling.Patch != nil // A patch has passed the check of its files in order to get its turn.
		if why.IsZero() && !isChecked && !d.snap.allowsOlderFiles("", t.Node, cluster.TriggerDrain) {
			why = d.awaitHandovers(t.Node).Why()
		}
		event = catalog.RollingDraining
	case cluster.RollingDraining:
		next = cluster.RollingFree
		event = catalog.RollingDrained
		// The cluster may have changed during the drain.
		why = FirstMessage(d.findBlockingLosses("", t.Node, cluster.TriggerDrain).Why(), d.stillNeededReason(plannedStop{node: t.Node}))
	case cluster.RollingRunning: // A reboot may kill hactl before it reports the result.
		if !d.snap.State.Rolling.Reboot || !rebooted || boot == "" {
			return
		}
		next = cluster.RollingRan
		event = catalog.RollingRebooted
	case cluster.RollingRan:
		next = cluster.RollingResuming
		event = catalog.RollingResuming
		if d.snap.State.Rolling.Reboot && !rebooted {
			why = catalog.New(catalog.RollingAwaitsReboot, "node", t.Node)
		}
	case cluster.RollingResuming:
		next = cluster.RollingDone
		why = d.awaitReadyNode(t.Node)
		event = catalog.RollingNodeReady
		if d.snap.State.Rolling.Post != "" {
			next = cluster.RollingReady
		}
	default:
		return
	}
	if isHeld := d.holdTurn(*t, why); isHeld {
		return
	}
	turn := *t
	turn.Step = next
	if t.Step == cluster.RollingDraining {
		turn.BootID = boot
	}
	d.propose(cluster.Proposal{
		Command: cluster.AdvanceRollingRun{Turn: turn},
		Reason:  cluster.Reason{Rule: cluster.RuleRolling, Message: catalog.New(event, "node", t.Node)},
	})
}

// RollingBlockedReason returns why the command of a rolling run must not start on a node, or the zero Message. The
// leader has checked this before, but hactl may have been interrupted since.
func RollingBlockedReason(s cluster.State, v View, now time.Time, node string) catalog.Message {
	snap := newSnapshot(s.Policy, s, v, now)
	d := decider{snap: snap, placer: newPlacer(snap)}
	return d.stillNeededReason(plannedStop{node: node})
}

// awaitReadyNode returns why a node has not yet confirmed that it could take each of the groups that it may own, or the
// zero Message.
func (d *decider) awaitReadyNode(node string) (why catalog.Message) {
	switch {
	case !d.snap.IsReachable(node):
		return catalog.New(catalog.NodeIsUnreachable, "node", node)
	case d.snap.State.Nodes[node].Role != cluster.RoleMember:
		return catalog.Message{}
	}
	notReady := func(group string, cause catalog.Message) catalog.Message {
		return catalog.New(catalog.RollingNodeNotReady, "node", node, "group", group).With(cause)
	}

	var groups []string
	for _, g := range d.snap.Policy.Groups {
		gs := d.snap.State.Groups[g.Name]
		if !g.IsPossibleOwner(node) || gs.Offline || gs.Owner == node {
			continue
		}
		if s := d.placer.suitabilityIfResumed(&g, node); s.Level < NoWorse {
			return notReady(g.Name, s.Why)
		}
		if refusal := d.awaitRetry(g.Name, node).Why(); !refusal.IsZero() {
			return notReady(g.Name, refusal)
		}
		groups = append(groups, g.Name)
	}

	// The command may have broken a service since its latest check.
	for _, group := range groups {
		if cause := d.awaitConfirmation(group, node, "").Why(); !cause.IsZero() {
			why = notReady(group, cause)
		}
	}
	return why
}
