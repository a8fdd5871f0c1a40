package scheduler

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// A ready standby may have broken since its latest check, and an idle disk shows nothing about its speed. So the target
// of a planned move confirms before the owner releases the group. Failovers and shutdowns never wait for that.
// confirmation_files.go adds the comparison of the files.
const (
	// maxWriteTime is how long the target may take to store a log entry, which needs two or three calls of fsync. During
	// a move, clients wait for several such writes.
	maxWriteTime = time.Second
	// confirmationRetryInterval is the time between two requests while the target keeps failing to confirm.
	confirmationRetryInterval = time.Minute
)

// PendingMoves holds the planned moves, and the end of a turn of a rolling run, that wait for a confirmation. The leader
// remembers them only from one decision to the next. A confirmation therefore expires as soon as anything else delays
// its move.
type PendingMoves map[moveID]awaitedConfirmation

type moveID struct {
	group         string
	trigger       cluster.Trigger
	epoch, config uint64
	// filesOf and filesOn are the source and the target if the move waits for a comparison of their files.
	filesOf, filesOn string
}

type awaitedConfirmation struct {
	node   string
	number uint64 // of the first request that is new enough

	// These fields are set only for a comparison of files.
	deadline        time.Time // on the boot-time clock
	foundOlderFiles bool
}

// A moveBatch stands for the groups that leave one node for the same reason. They are released in one decision, so that
// their priorities and start_after apply.
type moveBatch struct {
	owner   string
	trigger cluster.Trigger
}

// findOpenBatches returns the batches in which a target has not responded yet, each with the reason to wait.
func (s *Snapshot) findOpenBatches() map[moveBatch]Obstacle {
	open := map[moveBatch]Obstacle{}
	byNode := func(a, b moveID) int { return cmp.Compare(s.View.PendingMoves[a].node, s.View.PendingMoves[b].node) }
	for _, move := range slices.SortedFunc(maps.Keys(s.View.PendingMoves), byNode) {
		awaited := s.View.PendingMoves[move]
		var result Obstacle
		if move.filesOf != "" {
			result = s.checkAwaitedFiles(move, awaited)
		} else {
			result = s.checkConfirmation(move.group, awaited.node, awaited.number)
		}
		if result.isPending() {
			batch := moveBatch{owner: s.State.Groups[move.group].Owner, trigger: move.trigger}
			open[batch] = newObstacle(Unconfirmed, catalog.ConfirmationPending, "node", awaited.node)
		}
	}
	return open
}

// CheckWriteTime returns why the disk of a node is too slow for a planned move, or the zero Message.
func CheckWriteTime(node string, took time.Duration) catalog.Message {
	if took <= maxWriteTime {
		return catalog.Message{}
	}
	return catalog.New(catalog.ConfirmationSlowDisk, "node", node, "duration", took, "limit", maxWriteTime)
}

// checkConfirmation returns the zero Obstacle if a node has confirmed the request with a number or a later one.
func (s *Snapshot) checkConfirmation(group, node string, number uint64) Obstacle {
	target, owner := s.Report(node, group).Confirmation, s.Report(s.State.Groups[group].Owner, group).Confirmation
	if why := CheckWriteTime(node, target.WriteTime); target.Number >= number && !why.IsZero() {
		return Obstacle{Kind: SlowDisk, Why: why}
	}

	// The owner's results are needed only to excuse a failure, so a slow owner does not delay the move to a healthy node.
	isOpen := func(c cluster.Confirmation) bool { return c.Number < number || c.Pending }
	mayBeExcused := len(target.FailedProbes) > 0 && isOpen(owner)
	if isOpen(target) || mayBeExcused {
		return newObstacle(Unconfirmed, catalog.ConfirmationPending, "node", node)
	}
	for _, probe := range slices.Sorted(maps.Keys(target.FailedProbes)) {
		if _, isShared := owner.FailedProbes[probe]; !isShared {
			return newObstacle(FailsProbe, catalog.ConfirmationProbeFails, "probe", probe, "node", node, "error", target.FailedProbes[probe])
		}
	}
	return Obstacle{}
}

// recentRefusal returns a node's refusal of a request of the last confirmationRetryInterval, or the zero value.
func (s *Snapshot) recentRefusal(group, node string) Obstacle {
	request := s.State.Groups[group].ConfirmationRequest
	if request.Number == 0 || !s.isRecent(request.At, confirmationRetryInterval) {
		return Obstacle{}
	}
	if result := s.checkConfirmation(group, node, request.Number); !result.isPending() {
		return result
	}
	return Obstacle{}
}

// awaitRetry is like recentRefusal, and requests a decision for the time of the next attempt.
func (d *decider) awaitRetry(group, node string) Obstacles {
	refusal := listObstacles(d.snap.recentRefusal(group, node))
	if len(refusal) > 0 {
		d.wakeAtWallTime(d.snap.State.Groups[group].ConfirmationRequest.At.Add(confirmationRetryInterval))
	}
	return refusal
}

// hasClientsToLose reports whether a move could make things worse, because the group runs on its owner and is not dead.
func (s *Snapshot) hasClientsToLose(g *cluster.GroupPolicy, gs cluster.GroupState) bool {
	faults := findFaults(g, gs, s.Report(gs.Owner, g.Name))
	isDead := len(faults) > 0 && faults[0].health == cluster.HealthDead
	return s.RunsOnOwner(*g, gs) && !isDead
}

// awaitConfirmation obtains a confirmation that is newer than the first of an uninterrupted series of calls, one in each
// decision. It returns why the caller must wait. trigger is empty for a rolling run.
func (d *decider) awaitConfirmation(group, node string, trigger cluster.Trigger) Obstacles {
	gs := d.snap.State.Groups[group]
	if refusal := d.awaitRetry(group, node); len(refusal) > 0 || d.snap.View.IsPreview {
		return refusal
	}

	move := moveID{group: group, trigger: trigger, epoch: gs.Epoch, config: d.snap.State.ConfigVersion}
	number := cmp.Or(d.snap.View.PendingMoves[move].number, gs.ConfirmationRequest.Number+1)
	d.requestConfirmation(group, number)

	result := d.snap.checkConfirmation(group, node, number)
	if result.Kind == 0 || result.isPending() {
		d.keepPending(move, awaitedConfirmation{node: node, number: number})
	}
	var copies Obstacle
	if len(gs.Mirror.Directories) > 0 && trigger != "" {
		g, _ := d.groupPolicy(group)
		copies = d.snap.checkCopiesCompared(&g, node, number)
	}
	return listObstacles(result, copies, d.openBatches[moveBatch{owner: gs.Owner, trigger: trigger}])
}

// requestConfirmation adds a request to the decision, unless the request with a number has been made.
func (d *decider) requestConfirmation(group string, number uint64) {
	if d.snap.State.Groups[group].ConfirmationRequest.Number < number && !slices.Contains(d.unconfirmed, group) {
		d.unconfirmed = append(d.unconfirmed, group)
	}
}

func (d *decider) keepPending(move moveID, awaited awaitedConfirmation) {
	if d.decision.PendingMoves == nil {
		d.decision.PendingMoves = PendingMoves{}
	}
	d.decision.PendingMoves[move] = awaited
}

// awaitTarget returns the obstacles for which a planned move must wait, after new checks of its target. If some files are
// not compared, it adds a warning to the evidence of the move.
func (d *decider) awaitTarget(g cluster.GroupPolicy, move *cluster.Proposal) (obstacles Obstacles) {
	if d.suppressingMaintenance(*move) != nil {
		return nil
	}
	gs, to := d.snap.State.Groups[g.Name], move.Node()
	if missed := listObstacles(d.snap.checkSessions(&g, to)); len(missed) > 0 {
		return missed
	}
	if copies := d.awaitCopies(&g, to); len(copies) > 0 {
		return copies
	}
	needsConfirmation := d.snap.hasClientsToLose(&g, gs)

	// While one of the two checks refuses the move, the other one is left out, so that its result expires.
	if needsConfirmation {
		if refusal := d.awaitRetry(g.Name, to); len(refusal) > 0 {
			return refusal
		}
	}
	if d.snap.needsFileCheck(&g) && !d.snap.allowsOlderFiles(g.Name, gs.Owner, move.Trigger) {
		obstacles = d.awaitFiles(g.Name, gs.Owner, to, move.Trigger, comparisonWait)
	}
	if obstacles.HasLoss() {
		d.blocked = append(d.blocked, BlockedMove{Group: g.Name, From: gs.Owner, Trigger: move.Trigger, Obstacles: obstacles})
	} else if needsConfirmation {
		obstacles = append(obstacles, d.awaitConfirmation(g.Name, to, move.Trigger)...)
	}
	return applyObstacles(move, obstacles)
}

// applyObstacles adds the warning about the files to a planned move, and returns the obstacles that prevent the move.
func applyObstacles(move *cluster.Proposal, obstacles Obstacles) Obstacles {
	if obstacles.Has(PartlyCompared) {
		move.Reason.Evidence = append(move.Reason.Evidence, obstacles.Find(PartlyCompared).Why)
	}
	return obstacles.Preventing(PlannedMove)
}

// proposePlannedMove proposes a move if its target has confirmed, and reports whether the target has.
func (d *decider) proposePlannedMove(g cluster.GroupPolicy, move cluster.Proposal) (isConfirmed bool) {
	obstacles, code := d.awaitTarget(g, &move), catalog.WaitConfirmation
	switch {
	case len(obstacles) == 0:
		d.proposePlacement(g, move)
		return true
	case obstacles.HasLoss():
		code = catalog.WaitOlderFiles
	case move.Trigger == cluster.TriggerDrain:
		code = catalog.WaitDrainStandby
	}
	d.note(g, catalog.New(code, "group", g.Name, "owner", d.snap.State.Groups[g.Name].Owner, "to", move.Node()).With(obstacles.Why()))
	return false
}

// A Switchover is an administrator's request to move a group now.
type Switchover struct {
	Group, To  string
	Number     uint64 // of the ConfirmationRequest that the target must respond to
	AllowOlder bool   // skips the comparison of the files
}

// PlanConfirmedMove is like PlanMove, but also refuses a move whose target has older files or has not confirmed. The caller
// takes the number that follows the group's latest request. If the refusal has AwaitsConfirmation set, the caller proposes
// cluster.RequestConfirmation once, and repeats the call until the result changes. The evidence of the proposal holds the
// warnings for the administrator.
func PlanConfirmedMove(s cluster.State, v View, now time.Time, req Switchover) (cluster.Proposal, *Refusal) {
	move, refusal := PlanMove(s.Policy, s, v, now, req.Group, req.To)
	if refusal = refusal.Overridden(req.AllowOlder); refusal != nil || move.Command == nil {
		return move, refusal
	}
	snap := newSnapshot(s.Policy, s, v, now)
	g, _ := s.Policy.Group(req.Group)
	gs, to := s.Groups[g.Name], move.Node()

	var obstacles Obstacles
	if snap.hasClientsToLose(&g, gs) {
		obstacles = listObstacles(snap.checkConfirmation(g.Name, to, req.Number), snap.checkCopiesCompared(&g, to, req.Number))
	}
	if snap.needsFileCheck(&g) && !req.AllowOlder {
		latest := gs.ConfirmationRequest
		isOverdue := latest.Number >= req.Number && v.Wall.Sub(latest.At) >= comparisonWait
		files := snap.checkFiles(g.Name, gs.Owner, to, req.Number, isOverdue, false)
		obstacles = append(obstacles, snap.addData(files, s.RunningDeployment(), g.Name, gs.Owner, to)...)
	}

	obstacles = applyObstacles(&move, obstacles)
	if len(obstacles) == 0 || obstacles.HasLoss() {
		return move, obstacles.RefuseLosses(g.Name)
	}
	return move, &Refusal{AwaitsConfirmation: obstacles[0].isPending(), Obstacles: obstacles,
		Why: catalog.New(catalog.MoveUnconfirmed, "group", g.Name, "owner", gs.Owner, "to", to).With(obstacles.Why())}
}
