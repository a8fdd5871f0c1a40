package scheduler

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"hacluster/internal/cluster"
)

// Refusal explains why an administrator's request is refused (Why) and what to do instead (Hint).
type Refusal struct {
	Why, Hint string
	// StandbyNotReady is set if the same request will succeed once the standby is ready, or now with --force.
	StandbyNotReady bool
	NodeIsLeader    bool // the only obstacle to fencing the node is that it is the leader
}

func (r *Refusal) Error() string { return r.Why }

func newRefusal(hint, format string, args ...any) *Refusal {
	return &Refusal{Why: fmt.Sprintf(format, args...), Hint: hint}
}

// PlanMove returns the proposal that starts a switchover requested by an administrator. If to is empty, it
// picks the best target. now is the leader's boot-time clock.
//
// A move to the current owner returns neither a command nor a refusal. A refusal with StandbyNotReady comes
// with a valid proposal, which the caller may use to force the move.
func PlanMove(p cluster.Policy, s cluster.State, v View, now time.Time, group, to string) (cluster.Proposal,
	*Refusal) {
	g, ok := p.Group(group)
	if !ok {
		return cluster.Proposal{}, newRefusal("hactl group list shows the groups", "group %s does not exist", group)
	}
	gs := s.Groups[group]
	pl := newPlacer(newSnapshot(p, s, v, now))
	pl.countCurrentPlacements(p.Groups)
	if gs.Offline {
		return cluster.Proposal{}, newRefusal("run hactl group online "+group+" first", "group %s is offline", group)
	}
	if gs.Phase == cluster.PhaseReleasing {
		return cluster.Proposal{}, newRefusal("wait until it is online again, or have what does not stop killed, without "+
			"naming a node: hactl group move "+group+" --force",
			"group %s is already leaving %s (%s)", group, gs.Owner, gs.Why.Text)
	}
	why := "it owns the group"
	if to == "" {
		var rejected []cluster.Rejected
		to, rejected = pl.pickOwner(g, gs.Owner, why)
		if to == "" {
			return cluster.Proposal{}, newRefusal("bring another possible owner up, or resume it with hactl node resume",
				"no other node can take group %s: %s", group, formatRejected(rejected))
		}
	}
	if to == gs.Owner {
		return cluster.Proposal{}, nil
	}
	if refusal := pl.checkMoveTarget(g, to); refusal != nil {
		return cluster.Proposal{}, refusal
	}
	_, rejected := pl.pickOwner(g, gs.Owner, why)
	reason := cluster.Reason{Rule: cluster.RuleMove,
		Text:     fmt.Sprintf("an administrator moves group %s to %s", group, to),
		Rejected: rejected}
	c := cluster.Proposal{
		Command: cluster.Release{Group: group, Epoch: gs.Epoch, To: to, Plan: &cluster.Plan{}},
		At:      v.Wall,
		By:      v.Self,
		Reason:  reason,
	}
	if gs.Phase == cluster.PhaseUnowned {
		c.Command = cluster.Assign{Group: group, Epoch: gs.Epoch, To: to, Plan: &cluster.Plan{}}
	}
	if why := pl.snap.switchoverWaitReason(g, gs, to); why != "" {
		r := newRefusal("wait until it is ready, or repair it; --force sends the clients there as it is",
			"group %s stays on %s for now: %s", group, gs.Owner, why)
		r.StandbyNotReady = true
		return c, r
	}
	return c, nil
}

// PlanKill returns the proposal that kills the resources of a group that are still stopping. It returns false
// if the group is not being released, or if to is set and is not the target of that release.
func PlanKill(s cluster.State, group, to string) (cluster.Proposal, bool) {
	gs := s.Groups[group]
	otherTarget := to != "" && to != gs.MoveTo
	if gs.Phase != cluster.PhaseReleasing || otherTarget {
		return cluster.Proposal{}, false
	}
	return cluster.Proposal{
		Command: cluster.Kill{Group: group, Epoch: gs.Epoch},
		Reason: cluster.Reason{Rule: cluster.RuleEscalation,
			Text: fmt.Sprintf("an administrator has what does not stop of group %s on %s killed", group, gs.Owner)},
	}, true
}

// checkMoveTarget returns a refusal if the node is not eligible for the group.
func (pl *placer) checkMoveTarget(g cluster.GroupPolicy, to string) *Refusal {
	if _, ok := pl.snap.State.Nodes[to]; !ok {
		return newRefusal("hactl node list shows the members", "node %s is not a member", to)
	}
	if pl.snap.State.Nodes[to].Role == cluster.RoleWitness {
		return newRefusal("choose another target; `hactl group show "+g.Name+"` lists them",
			"node %s is a witness: it owns nothing", to)
	}
	if pl.snap.View.Fenced[to].Running {
		return newRefusal("wait for the result: hactl events shows it", "node %s is being fenced", to)
	}
	why := pl.ineligibleReason(to, g)
	if why == "" {
		return nil
	}
	hint := "choose another target; hactl group show " + g.Name + " lists them"
	switch pl.snap.State.Nodes[to].Admin {
	case cluster.AdminPaused, cluster.AdminDrain:
		hint = "run hactl node resume " + to + " first"
	}
	return newRefusal(hint, "node %s cannot take group %s: %s", to, g.Name, why)
}

// PreviewNodeCommand describes what would happen after a command that changes a node, such as a drain. It
// returns one line for each affected group that the node owns or would receive.
func PreviewNodeCommand(s cluster.State, v View, now time.Time, c cluster.Proposal) (lines []string) {
	c.At = v.Wall
	next, _ := s.Apply(c)
	d := Decide(next.Policy, next, v, now)
	cold := map[string]bool{}
	for _, g := range next.Policy.Groups {
		cold[g.Name] = g.NeedsColdStart()
	}
	for _, cmd := range d.Commands {
		if cmd.Kind() == cluster.CmdRelease && (next.Groups[cmd.Group()].Owner == c.Node() || cmd.Node() == c.Node()) {
			line := fmt.Sprintf("group %s moves to %s", cmd.Group(), cmd.Node())
			if cmd.Node() == "" {
				line = fmt.Sprintf("group %s goes offline: no other node can take it", cmd.Group())
			} else if cold[cmd.Group()] {
				line += ", and clients wait for its start there"
			}
			lines = append(lines, line)
		}
	}
	for _, note := range d.Notes {
		if group, text, _ := strings.Cut(note, ": "); next.Groups[group].Owner == c.Node() {
			lines = append(lines, fmt.Sprintf("group %s %s", group, text))
		}
	}
	return lines
}

// PlanInjectedFailure returns the proposal that makes a resource fail for a failover test. An empty node
// means the group's owner. It refuses a test that would have no effect or would leave the resource down.
func PlanInjectedFailure(s cluster.State, v View, now time.Time,
	group, resource, node string) (cluster.Proposal, *Refusal) {
	snap := newSnapshot(s.Policy, s, v, now)
	g, ok := s.Policy.Group(group)
	res, exists := g.Resource(resource)
	gs := s.Groups[group]
	node = cmp.Or(node, gs.Owner)
	m := s.Maintenance.Covering(group, resource, node)
	state := cmp.Or(snap.Report(node, group).Resources[resource].State, cluster.StateUnknown)
	const listHint = "hactl resource list shows what is online, and where"
	var refusal *Refusal
	switch {
	case !ok || !exists:
		refusal = newRefusal(listHint, "group %s has no resource %s", group, resource)
	case gs.Phase == cluster.PhaseUnowned:
		refusal = newRefusal("hactl group show "+group+" says why", "group %s is on no node", group)
	case gs.Phase == cluster.PhaseReleasing:
		refusal = newRefusal("wait until it is online again", "group %s is leaving %s", group, gs.Owner)
	case !snap.IsReachable(node) || state != cluster.StateOnline:
		refusal = newRefusal(listHint, "resource %s is not online on %s, so it cannot fail there: it is %s",
			resource, node, state)
	case m != nil:
		refusal = newRefusal("end the maintenance first: hactl maintenance off",
			"%s is in maintenance: what fails there is not restarted", m.Scope)
	case res.RestartAction == cluster.RestartNone:
		refusal = newRefusal("hactl resource offline stops it, and online starts it again",
			"nothing follows a failure of resource %s: its restart_action is none", resource)
	}
	if refusal != nil {
		return cluster.Proposal{}, refusal
	}
	return cluster.Proposal{
		Command: cluster.InjectFailure{Group: group, Epoch: gs.Epoch, Resource: resource, Node: node},
		At:      v.Wall,
		By:      v.Self,
		Reason: cluster.Reason{Rule: cluster.RuleTest,
			Text: fmt.Sprintf("an administrator has resource %s fail on %s, to see what follows", resource, node)},
	}, nil
}
