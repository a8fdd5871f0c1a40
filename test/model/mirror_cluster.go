package main

import (
	"slices"
	"strconv"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/core/reconcile"
	"hacluster/internal/core/scheduler"
)

// This file translates between the small states of mirror.go and the types of the product.

const mirroredGroup, mirroredPath, mirroredService = "web", "/srv/data", "service"

var mirrorPolicy = cluster.Policy{SuspectAfter: time.Second, Groups: []cluster.GroupPolicy{{
	Name: mirroredGroup, Priority: 2000, FailoverThreshold: -1, MirroredData: []string{mirroredPath}, MirrorMaxAge: time.Minute,
	Resources: []cluster.ResourcePolicy{{Name: mirroredService, RunOn: cluster.RunOnOwner, RestartAction: cluster.RestartThenFailover}},
}}}

var mirrorNodes = map[string]cluster.NodeState{
	nodeNames[A]: {ID: "a", Role: cluster.RoleMember, Admin: cluster.AdminUp},
	nodeNames[B]: {ID: "b", Role: cluster.RoleMember, Admin: cluster.AdminUp},
	nodeNames[W]: {ID: "w", Role: cluster.RoleWitness, Admin: cluster.AdminUp},
}

// smallRecord is a cluster.MirrorRecord.
type smallRecord struct {
	kind                             cluster.CopyKind
	declaration, epoch, stamp, claim uint8
}

func shrinkRecord(r cluster.MirrorRecord) smallRecord {
	return smallRecord{r.Kind, uint8(r.Declaration), uint8(r.Position.Epoch), uint8(r.Position.Stamp), uint8(r.Claim)}
}

func (r smallRecord) expand() cluster.MirrorRecord {
	if r.kind == "" {
		return cluster.MirrorRecord{}
	}
	return cluster.MirrorRecord{Cluster: "model", Declaration: uint64(r.declaration), Kind: r.kind, Claim: uint64(r.claim),
		Position: cluster.MirrorPosition{Epoch: uint64(r.epoch), Stamp: uint64(r.stamp)}}
}

// smallGroup is the part of a cluster.GroupState on which the mirror depends.
type smallGroup struct {
	owner, lastOwner, moveTo, epoch  uint8
	isReleasing, isOffline           bool
	declaration, source              uint8
	isSeeded, allowsDataLoss         bool
	writer, writerEpoch, writersBoot uint8 // the permit
	permitted                        smallRecord
}

func memberName(i uint8) string { return [...]string{nodeNames[A], nodeNames[B], ""}[i] }

func memberIndex(name string) uint8 {
	return uint8(slices.Index([]string{nodeNames[A], nodeNames[B], ""}, name))
}

func (g smallGroup) expand() cluster.State {
	gs := cluster.GroupState{Phase: cluster.PhaseOwned, Owner: memberName(g.owner), LastOwner: memberName(g.lastOwner),
		MoveTo: memberName(g.moveTo), Epoch: uint64(g.epoch), Offline: g.isOffline}
	switch {
	case g.owner == nobody:
		gs.Phase = cluster.PhaseUnowned
	case g.isReleasing:
		gs.Phase = cluster.PhaseReleasing
	}
	gs.Mirror = cluster.MirrorState{AllowsDataLoss: g.allowsDataLoss, Directories: map[string]cluster.MirrorDeclaration{
		mirroredPath: {Index: uint64(g.declaration), Source: memberName(g.source), IsSeeded: g.isSeeded, Permitted: g.permitted.expand()}}}
	if writer := memberName(g.writer); writer != "" {
		gs.Mirror.Permit = cluster.MirrorPermit{Node: writer, NodeID: mirrorNodes[writer].ID, Epoch: uint64(g.writerEpoch), BootID: strconv.Itoa(int(g.writersBoot))}
	}

	// One voter is enough to say when a member was lost. The simulator has all kinds of quorum.
	return cluster.State{ID: "model", Index: uint64(g.declaration) + 1, Policy: mirrorPolicy, Nodes: mirrorNodes,
		Voters: lease.Voters{Names: []string{nodeNames[W]}}, Groups: map[string]cluster.GroupState{mirroredGroup: gs}}
}

func shrinkGroup(gs cluster.GroupState) smallGroup {
	d, permit := gs.Mirror.Directories[mirroredPath], gs.Mirror.Permit
	boot, _ := strconv.Atoi(permit.BootID) // It is empty before the first permit.
	g := smallGroup{owner: memberIndex(gs.Owner), lastOwner: nobody, moveTo: memberIndex(gs.MoveTo), epoch: uint8(gs.Epoch),
		isReleasing: gs.Phase == cluster.PhaseReleasing, isOffline: gs.Offline,
		declaration: uint8(d.Index), source: memberIndex(d.Source), isSeeded: d.IsSeeded, allowsDataLoss: gs.Mirror.AllowsDataLoss,
		writer: memberIndex(permit.Node), writerEpoch: uint8(permit.Epoch), writersBoot: uint8(boot), permitted: shrinkRecord(d.Permitted)}
	if gs.Owner == "" {
		g.lastOwner = memberIndex(gs.LastOwner)
	}
	return g
}

// tickTime converts a tick to a time of any clock.
func tickTime(tick int8) time.Time {
	if tick == never {
		return time.Time{}
	}
	return time.Unix(1_000_000, 0).Add(time.Duration(tick) * 61 * time.Second)
}

// plan asks the reconciler what a member does. For a member that is unreachable, the result stands for its last report.
func (s mirrorState) plan(st *cluster.State, i uint8) reconcile.MirrorPlan {
	m := s.members[i]
	dir := cluster.DirectoryReport{Record: m.record.expand(), CurrentAt: tickTime(m.currentAt),
		FinalPass: cluster.FinalPass{Epoch: uint64(m.passEpoch), IsConfirmed: m.isPassConfirmed}}
	if m.unmountedAt != never {
		dir = cluster.DirectoryReport{Fault: cluster.DiskUnmounted, FaultSince: tickTime(m.unmountedAt)}
	}
	return reconcile.PlanMirror(st, &mirrorPolicy.Groups[0], reconcile.MirrorLocal{Node: nodeNames[i], BootID: strconv.Itoa(int(m.boot)),
		Directories: map[string]cluster.DirectoryReport{mirroredPath: dir}, MayRunService: m.isRunning,
		HasStopped: s.hasStopped(i), HasReleased: m.released >= s.group.epoch})
}

// view returns what the leader knows.
func (s mirrorState) view(plans [2]reconcile.MirrorPlan) scheduler.View {
	now := tickTime(s.now)
	witness := scheduler.Node{LastSeen: now, SentAt: now, PromiseEnds: map[string]time.Time{}}
	v := scheduler.View{Self: nodeNames[W], LeaderSince: now.Add(-time.Hour), Wall: now, Expired: map[string][]string{},
		Nodes: map[string]scheduler.Node{nodeNames[W]: witness}}
	for i, m := range s.members {
		report := cluster.GroupReport{Mirror: plans[i].Report, Released: uint64(m.released), Holding: m.isRunning, Ready: true,
			Resources: map[string]cluster.ResourceReport{mirroredService: {State: cluster.StateOffline}}}
		if m.isRunning {
			report.Resources[mirroredService] = cluster.ResourceReport{State: cluster.StateOnline}
		}
		if s.group.owner == uint8(i) {
			report.Epoch = uint64(s.group.epoch)
		}
		dir := report.Mirror.Directories[mirroredPath]
		dir.IsFollowed = s.isConnected(uint8(i), plans[i].Tasks[0].Job, plans[1-i].Tasks[0].Job)
		report.Mirror.Directories[mirroredPath] = dir

		node := scheduler.Node{LastSeen: now, SentAt: now, Report: cluster.Report{Groups: map[string]cluster.GroupReport{mirroredGroup: report}}}
		if !m.isReachable() {
			node.LastSeen = tickTime(m.lostAt).Add(-5 * time.Second)
			node.SentAt = node.LastSeen
			v.Expired[nodeNames[i]], witness.PromiseEnds[nodeNames[i]] = []string{nodeNames[W]}, tickTime(m.lostAt)
		}
		v.Nodes[nodeNames[i]] = node
	}
	return v
}

// visibleState is the part of a mirrorState on which the decisions of the product depend.
type visibleState struct {
	members [2]mirrorMember
	group   smallGroup
	now     int8
}

// decisions is what the product does in a visibleState.
type decisions struct {
	plans             [2]smallPlan
	byLeader, byAdmin []command
}

// smallPlan is a reconcile.MirrorPlan.
type smallPlan struct {
	job                     reconcile.MirrorJob
	record                  smallRecord
	mayStart, delaysRelease bool
}

// A command is a proposal together with its result.
type command struct {
	step      string // describes it in a trace
	kind      cluster.CommandKind
	result    smallGroup
	rejection string
}

// decide asks the product what the members and the leader do, and which requests of an administrator it accepts.
func (r *mirrorRules) decide(s mirrorState) *decisions {
	key := visibleState{s.members, s.group, s.now}
	for i := range key.members {
		key.members[i].files, key.members[i].lastCut, key.members[i].revertedTo = 0, 0, smallRecord{}
	}
	if known := r.decisions[key]; known != nil {
		return known
	}
	d := &decisions{}
	r.decisions[key] = d

	st := s.group.expand()
	plans := [2]reconcile.MirrorPlan{s.plan(&st, A), s.plan(&st, B)}
	for i, plan := range plans {
		d.plans[i] = smallPlan{plan.Tasks[0].Job, shrinkRecord(plan.Tasks[0].Record), plan.MayStart, plan.DelaysRelease}
	}
	v := s.view(plans)
	apply := func(step string, c cluster.Proposal) command {
		next, result := st.Apply(c)
		return command{step: step, kind: c.Kind(), result: shrinkGroup(next.Groups[mirroredGroup]), rejection: result.Why.String()}
	}

	// Reports arrive at once here, so no wait could bring another one, and every timer has expired.
	decision := scheduler.Decide(st.Policy, st, v, v.Wall)
	if v.Timers = decision.Timers; len(v.Timers) > 0 {
		for timer := range v.Timers {
			v.Timers[timer] = v.Wall.Add(-time.Minute)
		}
		decision = scheduler.Decide(st.Policy, st, v, v.Wall)
	}
	for _, c := range decision.Commands {
		switch c.Kind() {
		case cluster.CmdAssign, cluster.CmdRelease, cluster.CmdReleased, cluster.CmdTakeover, cluster.CmdPermitWrites, cluster.CmdAcceptCopy:
			d.byLeader = append(d.byLeader, apply("the leader commits "+string(c.Kind())+" "+c.Node(), c))
		}
	}
	if r.commands == 0 {
		return d
	}

	request := func(step string, c cluster.Proposal, refusal *scheduler.Refusal) {
		if c.Command != nil && (refusal == nil || refusal.StandbyNotReady) { // The latter stands for --force.
			d.byAdmin = append(d.byAdmin, apply("an administrator "+step, c))
		}
	}
	move, refusal := scheduler.PlanMove(st.Policy, st, v, v.Wall, mirroredGroup, "")
	request("requests a switchover", move, refusal)
	for _, node := range nodeNames[:2] {
		c, refusal := scheduler.PlanDataLoss(st, v, v.Wall, mirroredGroup, node)
		request("allows data loss on "+node, c, refusal)
	}
	if !s.group.isOffline {
		request("takes the group offline", cluster.Proposal{Command: cluster.SetGroupAdmin{Group: mirroredGroup, Offline: true}}, nil)
	}
	return d
}
