package notify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/text"
)

// news is what an event of the history means to people.
type news struct {
	kind          Kind
	subject       string // the same of a trouble and of its end
	over          bool   // it ends a trouble
	informational bool   // nobody has to do anything
	needsOperator bool   // it goes on until somebody does something
	title         string
	advice        string
}

// classifyEvent says what the event at i means.
func classifyEvent(events []cluster.Event, i int, nodes map[string]cluster.NodeState) news {
	e := &events[i]
	switch r := e.Reason; {
	case e.ChangesOwner():
		return moved(events, i)
	case e.Kind == string(cluster.CmdNodeSeen), r.Cause == cluster.CauseStillDown:
		return seen(events, i, nodes[e.Node].Role)
	case e.Kind == string(cluster.CmdRemoveNode) && missing(newest(events[:i], e.Node)):
		return news{kind: Node, subject: "node " + e.Node, over: true, title: "node " + e.Node + " was removed"}
	case r.Rule == cluster.RuleBalancer && r.Cause != "" && len(r.Evidence) > 0:
		return balancer(r)
	case (r.Cause == cluster.CauseCleared || r.Cause == cluster.CauseReady) && wasLeft(events[:i], e):
		return news{kind: Failed, subject: standby(e).subject, over: true,
			title:  "what was left of group " + e.Group + on(e.Node) + " has stopped",
			advice: "it may have run twice: look at its data, and whether its `kill_timeout` is too short"}
	case r.Cause == cluster.CauseStandbyBlocked && !wasLeft(events[:i], e): // also if it was blocked as the owner already
		return blocked(e)
	case r.Rule == cluster.RuleStandby, r.Cause == cluster.CauseReady:
		return standby(e)
	case r.Rule == cluster.RuleNoQuorum && e.Group != "":
		return news{kind: Outage, subject: "group " + e.Group, over: true,
			title: "group " + e.Group + " is served again" + on(e.Node)}
	case endsQuorumLoss(e):
		return news{kind: Majority, subject: "majority", over: true, title: "there is a majority of the nodes again",
			advice: "find out why the nodes did not reach each other: `hactl events --long`"}
	case r.Rule == cluster.RuleConflict:
		return news{kind: Conflict, subject: "address of group " + e.Group, needsOperator: true, // no outage ends it
			title:  "another machine uses an address of group " + e.Group,
			advice: "find that machine by its hardware address, and take the floating address from it"}
	case r.Rule == cluster.RuleFence, r.Rule == cluster.RuleFenced, r.Rule == cluster.RuleFenceFailed:
		return fenced(e)
	}
	return ofGroup(events, i)
}

// ofGroup reads the remaining events: those about how a group does where it is. Any other one is of the kind Other.
func ofGroup(events []cluster.Event, i int) news {
	e := &events[i]
	group := news{subject: "group " + e.Group}
	switch r := e.Reason; {
	case e.Kind == string(cluster.CmdGroupFailed):
		group.kind, group.needsOperator, group.title = Failed, true, fmt.Sprintf("group %s has failed%s", e.Group, on(e.From))
		group.advice = fmt.Sprintf("`hactl why %s` and the log of the service say more; when the cause is fixed: "+
			"`hactl group online %[1]s`", e.Group)
	case e.Kind == string(cluster.CmdGroupRecovered):
		group.kind, group.over, group.title = Failed, true, "group "+e.Group+" works again"+on(e.From)
	case e.Kind == string(cluster.CmdResolvePlan) && e.Node == "":
		return news{kind: Move, subject: "planned move of group " + e.Group,
			title:  "a planned move of group " + e.Group + " did not take place",
			advice: fmt.Sprintf("when the cause is gone: `hactl group move %s`, or plan it anew with --at", e.Group)}
	case r.Cause == cluster.CauseBlocked, r.Cause == cluster.CauseStandbyBlocked:
		return blocked(e)
	case r.Rule == cluster.RuleVIPUnreachable:
		group.kind, group.needsOperator, group.title = Outage, true, "clients may not reach group "+e.Group+on(e.Node)
		group.advice = text.UnreachableGroupAdvice(e.Group, e.Node)
	case r.Cause == cluster.CauseDown:
		group.kind, group.needsOperator, group.title = Outage, true, "a service of group "+e.Group+" does not serve"+on(e.Node)
		group.advice = "see `hactl why " + e.Group + "`"
	case r.Cause == cluster.CauseWarning:
		what, _, _ := strings.Cut(r.Message.String(), ": ")
		return news{kind: Failed, subject: "warning about group " + e.Group, title: "group " + e.Group + ": " + what,
			advice: "see `hactl status`"}
	case r.Cause == cluster.CauseProbe:
		group.kind, group.title = Outage, fmt.Sprintf("a probe of group %s has never passed%s", e.Group, on(e.Node))
		group.advice = "correct the probe if the service is well: `hactl config rollback` takes the last change back"
	case r.Cause == cluster.CauseServed:
		group.kind, group.over, group.title = Outage, true, "group "+e.Group+" is well again"+on(e.Node)
		group.advice = "find out what had happened: `hactl why " + e.Group + "`"
		if (cluster.State{Events: events[:i]}).OpenIncidents()[e.Group].Reason.Rule == cluster.RuleVIPUnreachable {
			group.title, group.advice = "the alarm about the clients of group "+e.Group+" has ended", "try it as a client"
		}
	case r.Cause == cluster.CauseOutage:
		group.kind, group.over, group.title = Outage, true, "a service of group "+e.Group+" serves again"+on(e.Node)
		group.advice = "find out why it had failed: `hactl why " + e.Group + "`"
	default:
		return news{kind: Other, subject: about(e), informational: true, title: cmp.Or(r.Message.String(), e.Kind)}
	}
	return group
}

func on(node string) string {
	if node == "" {
		return ""
	}
	return " on " + node
}

// about is the subject of an event that is neither a trouble nor its end.
func about(e *cluster.Event) string {
	switch {
	case e.Group != "":
		return "group " + e.Group
	case e.Node != "":
		return "node " + e.Node
	}
	return "cluster"
}

// moved is about a change of owner.
func moved(events []cluster.Event, i int) news {
	e := &events[i]
	n := news{kind: Move, subject: "group " + e.Group, informational: true}
	switch {
	case e.Reason.Everywhere && e.From != "" && e.To != "": // the loss of the node has an event of its own
		n.title = fmt.Sprintf("group %s is served by the other nodes than %s", e.Group, e.From)
		return n
	case e.To == "":
		n.title = fmt.Sprintf("group %s has left %s and is on no node", e.Group, e.From)
	case e.From == "" || e.From == e.To:
		n.title = fmt.Sprintf("group %s is on %s", e.Group, e.To)
	default:
		n.title = fmt.Sprintf("group %s has moved from %s to %s", e.Group, e.From, e.To)
	}
	switch e.Reason.Rule {
	case cluster.RuleNodeLost, cluster.RuleFenced:
		n.advice = fmt.Sprintf("look at %s: its power, its network, and its agent (`%s`)", e.From, text.StatusCommand("had"))
	case cluster.RuleFailover:
		n.advice = fmt.Sprintf("find out why the service failed on %s: its log there, and `hactl why %s`", e.From, e.Group)
	case cluster.RuleStart:
		if unended(events[:i], e.Group) { // its end has an event of its own, when it serves
			n.kind = Failover
		}
		return n
	default:
		return n
	}
	n.kind, n.informational = Failover, false
	if e.From != e.To && e.To != "" {
		n.title = fmt.Sprintf("group %s has failed over from %s to %s", e.Group, e.From, e.To)
	}
	return n
}

// seen is about a node that was lost, or is back. Nobody is told of a restart that the agent has announced.
func seen(events []cluster.Event, i int, role cluster.Role) news {
	e := &events[i]
	what := "node"
	if role == cluster.RoleWitness && e.Node != "witness" {
		what = "witness"
	}
	n := news{kind: Node, subject: "node " + e.Node, title: fmt.Sprintf("%s %s is lost", what, e.Node),
		advice: fmt.Sprintf("start it, or its agent (`%s`), or look at its network", text.StartCommand("had"))}
	if strings.Contains(e.Reason.Message.String(), cluster.DiskFull) {
		n.advice = fmt.Sprintf("free some space on its disk, then start its agent (`%s`)", text.StartCommand("had"))
	}
	switch e.Reason.Cause {
	case cluster.CauseStillDown:
		n.title = fmt.Sprintf("%s %s has not come back", what, e.Node)
	case cluster.CauseFlapping:
		n.kind, n.informational = Other, true
	case cluster.CauseStopped:
		n.kind, n.informational, n.title, n.advice = Other, true, fmt.Sprintf("the agent of %s %s was stopped", what, e.Node), ""
	case cluster.CauseReady:
		n.over, n.title, n.advice = true, fmt.Sprintf("%s %s is back", what, e.Node), ""
		if before := newest(events[:i], e.Node); before != nil && !missing(before) {
			n.kind, n.over, n.informational = Other, false, true
		}
	}
	return n
}

// missing reports whether the newest event about a node tells of a trouble.
func missing(e *cluster.Event) bool {
	return e != nil && e.Reason.Cause != cluster.CauseReady && !e.Reason.Cause.DelaysNotification()
}

// newest is the last of the events that says whether a node is there; nil: there is none.
func newest(events []cluster.Event, node string) *cluster.Event {
	for i := len(events) - 1; i >= 0; i-- {
		if e := &events[i]; e.Node == node && (e.Kind == string(cluster.CmdNodeSeen) ||
			e.Reason.Cause == cluster.CauseStillDown) {
			return e
		}
	}
	return nil
}

// blocked is about a stop that cannot be proven. On a standby that does not end with a trouble of the group.
func blocked(e *cluster.Event) news {
	n := news{kind: Failed, subject: "group " + e.Group, needsOperator: true,
		title: "group " + e.Group + " is blocked" + on(e.Node),
		advice: fmt.Sprintf("end what still runs on %s, or switch that machine off; do not stop or restart had there "+
			"before: the group may start elsewhere", e.Node)}
	if e.Reason.Cause == cluster.CauseStandbyBlocked {
		n.subject = standby(e).subject
		n.advice = "end what still runs on " + e.Node + ", or switch that machine off: the service may run twice until then"
	}
	return n
}

// newlyBlocked reports whether the event at i is the first blocked stop of its epoch. That asks a human for something,
// also if the group is known to be in trouble.
func newlyBlocked(events []cluster.Event, i int) bool {
	e := &events[i]
	return e.Reason.Cause == cluster.CauseBlocked && !slices.ContainsFunc(events[:i], func(b cluster.Event) bool {
		return b.Reason.Cause == cluster.CauseBlocked && b.Group == e.Group && b.Epoch == e.Epoch && !b.InMaintenance
	})
}

// wasLeft reports whether a stop of the group of e is blocked on its node, which is not the owner. That ends when the
// stop is proven, or the node is ready, as after a reboot. On the owner it is a trouble of the group.
func wasLeft(before []cluster.Event, e *cluster.Event) bool {
	for _, b := range slices.Backward(before) {
		if b.Group != e.Group || b.Node != e.Node {
			continue
		}
		switch b.Reason.Cause {
		case cluster.CauseStandbyBlocked:
			return true
		case cluster.CauseBlocked, cluster.CauseCleared, cluster.CauseReady:
			return false
		}
	}
	return false
}

func standby(e *cluster.Event) news {
	n := news{kind: Standby, subject: fmt.Sprintf("standby %s of group %s", e.Node, e.Group),
		title: fmt.Sprintf("%s cannot take group %s", e.Node, e.Group), advice: "look at the service on " + e.Node +
			": until it is well, a failure of the owner may be an outage"}
	if e.Reason.Everywhere {
		n.title = fmt.Sprintf("%s does not serve group %s", e.Node, e.Group)
		n.advice = fmt.Sprintf("look at the service on %s: until it is well, its load is left to the others", e.Node)
	}
	switch {
	case e.Reason.Cause != cluster.CauseReady:
	case e.Reason.Everywhere:
		n.over, n.title, n.advice = true, fmt.Sprintf("%s serves group %s again", e.Node, e.Group), ""
	default:
		n.over, n.title, n.advice = true, fmt.Sprintf("%s can take group %s again", e.Node, e.Group), ""
	}
	return n
}

// balancer is about web servers in front of the cluster.
func balancer(r cluster.Reason) news {
	n := news{kind: Outage, subject: r.Evidence[0].String(), over: r.Cause == cluster.CauseServed, title: r.Message.String()}
	if !n.over {
		n.needsOperator, n.title = true, "no web server of "+n.subject+" serves"
		n.advice = "start httpd, or look at its log and its way to the Tomcats: `hactl balancer status`"
	}
	return n
}

func fenced(e *cluster.Event) news {
	n := news{kind: Fencing, subject: "fencing of " + e.Node, title: "node " + e.Node + " is being fenced"}
	switch {
	case e.Reason.Cause == cluster.CauseStaysOff:
		n.title, n.needsOperator = e.Reason.Message.String(), true
		n.advice = "switch it on: `hactl node fence " + e.Node + " --action on`"
	case e.Reason.Cause == cluster.CauseSwitchingOn:
		n.title = "node " + e.Node + " is being switched on"
	case e.Reason.Cause == cluster.CauseSwitchedOn:
		n.title = "node " + e.Node + " was switched on"
	case e.Reason.Cause == cluster.CauseCanceled:
		n.title = "node " + e.Node + " was not fenced after all"
	case e.Reason.Cause == cluster.CauseInterrupted:
		n.title, n.needsOperator = "an order to the fence device of node "+e.Node+" has no result", true
		n.advice = "nothing, if `hactl status` shows the node as up; if it is off: `hactl node fence " + e.Node +
			" --action on`; else make sure that no exclusive service runs there"
	case e.Reason.Rule == cluster.RuleFenced:
		n.title, n.advice = "node "+e.Node+" was fenced", "look at it when it is up again, or start it"
	case e.Reason.Rule == cluster.RuleFenceFailed:
		n.title, n.needsOperator = "the fencing of node "+e.Node+" has failed", true
		n.advice = "make sure that no exclusive service runs there any more; look at its fence devices: " +
			"`hactl node fence --check " + e.Node + "`"
	}
	return n
}

// unended reports whether a trouble of a group goes on after these events.
func unended(events []cluster.Event, group string) bool {
	for i := len(events) - 1; i >= 0; i-- {
		if sign := events[i].Impact(); events[i].Group == group && sign != cluster.ImpactNone {
			return sign != cluster.ImpactResolved
		}
	}
	return false
}

// calmFor is how long further short outages are not told: a service that dies every minute, or a network that fails for
// a second each time, must not wake somebody every minute. One that goes on is always told.
const calmFor = 10 * time.Minute

// short is how long an outage lasts at most that is not told for that reason.
const short = 10 * time.Second

// wasAlerted reports whether the receiver was told of a trouble of the event's group that has not ended before it: of one
// that is as bad as that, at least.
func (r Receiver) wasAlerted(st cluster.State, i int, bad cluster.Impact) bool {
	for j := i - 1; j >= 0; j-- {
		if st.Events[j].Group != st.Events[i].Group {
			continue
		}
		switch sign := st.Events[j].Impact(); {
		case sign == cluster.ImpactResolved:
			return false
		case sign != cluster.ImpactNone && sign >= bad && r.passesFilter(st, j, classifyEvent(st.Events, j, st.Nodes).kind):
			return true
		}
	}
	return false
}

// endsQuorumLoss reports whether the event is the end of a time without a majority. A long one was reported by the nodes.
func endsQuorumLoss(e *cluster.Event) bool {
	return e.Group == "" && e.Reason.Rule == cluster.RuleNoQuorum
}

// isRepeatedShortOutage reports whether the last of the events is a short outage soon after one that was told.
func isRepeatedShortOutage(events []cluster.Event, group string) (quiet bool) {
	var sent time.Time
	for i := range events {
		e := &events[i]
		if e.Group != group || e.Impact() != cluster.ImpactResolved && !endsQuorumLoss(e) {
			continue
		}
		age := e.Time.Sub(sent)
		if quiet = !sent.IsZero() && 0 <= age && age < calmFor && e.Took.Online < short; !quiet {
			sent = e.Time
		}
	}
	return quiet
}
