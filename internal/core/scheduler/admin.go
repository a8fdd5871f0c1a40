package scheduler

import (
	"cmp"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// Refusal explains why an administrator's request is refused. The remedy of Why says what to do instead.
type Refusal struct {
	Why catalog.Message
	// StandbyNotReady is set if the same request will succeed once the standby is ready, or now with --force.
	StandbyNotReady bool
	NeedsRepair     bool // the standby is not ready because the group has failed there, so waiting does not help
	NodeIsLeader    bool // the only obstacle to fencing the node is that it is the leader
	// AwaitsConfirmation is set if the target has not responded yet. See PlanConfirmedMove.
	AwaitsConfirmation bool
	// Obstacles is set for a loss, and if new checks of the target have refused a move.
	Obstacles Obstacles
}

func (r *Refusal) Error() string { return r.Why.String() }

// Overridden returns nil if the refusal is only about a loss that the request accepts. r may be nil.
func (r *Refusal) Overridden(allowOlder bool) *Refusal {
	if r != nil && allowOlder && r.Obstacles.HasLoss() {
		return nil
	}
	return r
}

func newRefusal(code catalog.Code, args ...any) *Refusal {
	return &Refusal{Why: catalog.New(code, args...)}
}

// PlanMove returns the proposal that starts a switchover requested by an administrator. If to is empty, it
// picks the best target. now is the leader's boot-time clock.
//
// A move to the current owner returns neither a command nor a refusal. A refusal with StandbyNotReady or a loss comes
// with a valid proposal, which the caller may use to force the move.
func PlanMove(p cluster.Policy, s cluster.State, v View, now time.Time, group, to string) (cluster.Proposal,
	*Refusal) {
	g, ok := p.Group(group)
	if !ok {
		return cluster.Proposal{}, newRefusal(catalog.NoSuchGroup, "group", group)
	}
	gs := s.Groups[group]
	pl := newPlacer(newSnapshot(p, s, v, now))
	pl.countCurrentPlacements(p.Groups)
	if gs.Offline {
		return cluster.Proposal{}, newRefusal(catalog.MoveGroupOffline, "group", g.Name)
	}
	if gs.Phase == cluster.PhaseReleasing {
		return cluster.Proposal{}, &Refusal{Why: catalog.New(catalog.MoveInProgress, "group", g.Name,
			"owner", gs.Owner).With(gs.Why.Message)}
	}
	best, rejected := pl.pickOwner(g, Doubtful, gs.Owner, catalog.New(catalog.NodeIsOwner, "node", gs.Owner))
	to = cmp.Or(to, best.Node)
	if to == "" && g.IsMirrored() && gs.Owner != "" { // The refusal must say whether it helps to wait for the copy.
		to = s.MirrorPeer(g, gs.Owner)
	}
	if to == "" {
		return cluster.Proposal{}, &Refusal{Why: catalog.New(catalog.MoveNoTarget, "group", g.Name).With(noOtherNode(rejected))}
	}
	if to == gs.Owner {
		return cluster.Proposal{}, nil
	}
	if v.Nodes[gs.Owner].Report.DiskFailing {
		return cluster.Proposal{}, newRefusal(catalog.MoveOwnerDiskFailing, "node", gs.Owner, "group", g.Name)
	}
	target := pl.suitability(&g, to)
	isCatchingUp := len(target.Obstacles.Preventing(ForcedMove)) == 1 && target.Obstacles.Has(DistantCopy)
	if target.Level < Doubtful && !isCatchingUp {
		return cluster.Proposal{}, &Refusal{Why: catalog.New(catalog.MoveBadTarget, "group", g.Name, "to", to).With(target.Why)}
	}
	reason := cluster.Reason{Rule: cluster.RuleMove,
		Message:  catalog.New(catalog.MoveRequested, "group", g.Name, "to", to),
		Rejected: rejected}
	c := cluster.Proposal{
		Command: cluster.Release{Group: group, Epoch: gs.Epoch, To: to, Plan: &cluster.Plan{}, Trial: pl.snap.planTrial(&g, gs)},
		At:      v.Wall,
		By:      v.Self,
		Trigger: cluster.TriggerMove,
		Reason:  reason,
	}
	if gs.Phase == cluster.PhaseUnowned {
		c.Command = cluster.Assign{Group: group, Epoch: gs.Epoch, To: to, Plan: &cluster.Plan{}}
	}
	if why := pl.snap.switchoverWaitReason(g, gs, target); !why.IsZero() {
		return c, &Refusal{Why: catalog.New(catalog.MoveTargetNotReady, "group", g.Name, "to", to).With(why),
			StandbyNotReady: true, NeedsRepair: gs.Recovery.HasPersistentFailure(to)}
	}

	// The other losses need a new comparison, which a group without an owner does not get.
	if reboot := target.Obstacles.Find(OwnerReboots); reboot.isLoss() {
		return c, &Refusal{Why: reboot.Why, Obstacles: Obstacles{reboot}}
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
			Message: catalog.New(catalog.KillRequested, "group", group, "owner", gs.Owner)},
	}, true
}

// PreviewNodeCommand describes what would happen after a command that changes a node, such as a drain. It
// returns one line for each affected group that the node owns or would receive.
func PreviewNodeCommand(s cluster.State, v View, now time.Time, c cluster.Proposal) (lines []catalog.Message) {
	c.At = v.Wall
	next, _ := s.Apply(c)
	v.IsPreview = true
	d := Decide(next.Policy, next, v, now)
	cold := map[string]bool{}
	for _, g := range next.Policy.Groups {
		cold[g.Name] = g.NeedsColdStart()
	}
	for _, cmd := range d.Commands {
		involvesNode := next.Groups[cmd.Group()].Owner == c.Node() || cmd.Node() == c.Node()
		if cmd.Kind() == cluster.CmdRelease && involvesNode {
			code := catalog.PreviewMove
			if cmd.Node() == "" {
				code = catalog.PreviewOffline
			} else if cold[cmd.Group()] {
				code = catalog.PreviewColdMove
			}
			lines = append(lines, catalog.New(code, "group", cmd.Group(), "to", cmd.Node()))
		}
	}
	for _, note := range d.Notes {
		if note.Group != "" && next.Groups[note.Group].Owner == c.Node() {
			lines = append(lines, note.Message)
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
	if !snap.IsReachable(node) {
		state = cluster.StateUnknown
	}
	var refusal *Refusal
	switch {
	case !ok || !exists:
		refusal = newRefusal(catalog.NoSuchResource, "group", group, "resource", resource)
	case gs.Phase == cluster.PhaseUnowned:
		refusal = newRefusal(catalog.TestGroupUnowned, "group", group)
	case gs.Phase == cluster.PhaseReleasing:
		refusal = newRefusal(catalog.TestGroupMoving, "group", group, "owner", gs.Owner)
	case res.MonitorOnly:
		refusal = newRefusal(catalog.TestMonitorOnly, "resource", resource)
	case state != cluster.StateOnline:
		refusal = newRefusal(catalog.TestResourceNotOnline, "resource", resource, "node", node, "state", state)
	case m != nil:
		refusal = newRefusal(catalog.TestInMaintenance, "scope", m.Scope)
	case res.RestartAction == cluster.RestartNone:
		refusal = newRefusal(catalog.TestNoRestartAction, "resource", resource)
	}
	if refusal != nil {
		return cluster.Proposal{}, refusal
	}
	return cluster.Proposal{
		Command: cluster.InjectFailure{Group: group, Epoch: gs.Epoch, Resource: resource, Node: node},
		At:      v.Wall,
		By:      v.Self,
		Reason: cluster.Reason{Rule: cluster.RuleTest,
			Message: catalog.New(catalog.TestRequested, "resource", resource, "node", node)},
	}, nil
}
