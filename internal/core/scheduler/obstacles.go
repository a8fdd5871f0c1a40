package scheduler

import (
	"slices"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// Moves is a set of kinds of move.
type Moves uint8

const (
	RescueMove     Moves = 1 << iota // The group is down, or its owner is shutting down.
	ForcedMove                       // An administrator has added --force.
	ElectiveMove                     // The cluster moves a group that could stay, and so needs a ready standby.
	OverridingMove                   // An administrator has added --allow-older to a planned move.
	PlannedMove                      // A switchover, a drain, a patch, a deployment or a failback.
)

// An ObstacleKind is a reason why a member cannot take a group. The zero value means that there is none.
type ObstacleKind int

const (
	Ineligible     ObstacleKind = iota + 1 // The node cannot or must not run the group.
	UnusableCopy                           // The node's copy of a mirrored directory is incomplete or too old, and no final pass can change that.
	DistantCopy                            // The final pass would take too long for any move.
	BusyCopy                               // The final pass would take too long for a planned move, or could fail.
	LaggingCopy                            // The final pass would work, but the copy is too old for a failover.
	UncomparedCopy                         // The owner has not compared the copy since the latest ConfirmationRequest.
	Suspended                              // The node is paused, drained or about to be fenced, but would do no harm.
	LikelyToFail                           // The group would probably not work on the node.
	FailsLikeOwner                         // A hot standby fails, but only probes that the owner also fails.
	MissedSessions                         // A hot standby awaits the restart that gives it the sessions.
	SlowDisk                               // The node was too slow to store the latest ConfirmationRequest.
	FailsProbe                             // After that request, the node has failed a probe that the owner has passed.
	Unconfirmed                            // The node has not responded to that request yet.
	OwnerReboots                           // The group waits for its previous owner, which has files that the node lacks.
	UndeclaredData                         // The move would leave data on the owner's disk.
	OlderFiles                             // The node lacks changes of the owner, or may lack them.
	UnknownFiles                           // The comparison of the files has failed.
	Comparing                              // The members are still comparing their files.
	PartlyCompared                         // Some files were not compared. This is only a warning.
)

var obstacleRules = [...]struct {
	prevents  Moves
	isLoss    bool // Users would lose files (L6), and only an administrator can change that.
	isPending bool // A result follows within moments.
}{
	Ineligible:     {prevents: RescueMove | ForcedMove | ElectiveMove | OverridingMove | PlannedMove},
	UnusableCopy:   {prevents: RescueMove | ForcedMove | ElectiveMove | OverridingMove | PlannedMove},
	DistantCopy:    {prevents: RescueMove | ForcedMove | ElectiveMove | OverridingMove | PlannedMove},
	BusyCopy:       {prevents: OverridingMove | PlannedMove},
	LaggingCopy:    {prevents: ElectiveMove},
	UncomparedCopy: {prevents: OverridingMove | PlannedMove, isPending: true},
	Suspended:      {prevents: ForcedMove | ElectiveMove | OverridingMove | PlannedMove},
	LikelyToFail:   {prevents: ElectiveMove | OverridingMove | PlannedMove},
	FailsLikeOwner: {prevents: ElectiveMove},
	MissedSessions: {prevents: OverridingMove | PlannedMove},
	SlowDisk:       {prevents: OverridingMove | PlannedMove},
	FailsProbe:     {prevents: OverridingMove | PlannedMove},
	Unconfirmed:    {prevents: OverridingMove | PlannedMove, isPending: true},
	OwnerReboots:   {prevents: PlannedMove, isLoss: true},
	UndeclaredData: {prevents: PlannedMove, isLoss: true},
	OlderFiles:     {prevents: PlannedMove, isLoss: true},
	UnknownFiles:   {prevents: PlannedMove, isLoss: true},
	Comparing:      {prevents: PlannedMove, isPending: true},
	PartlyCompared: {},
}

// An Obstacle is one reason why a member cannot take a group now. The zero value means that there is none.
type Obstacle struct {
	Kind     ObstacleKind
	Why      catalog.Message      // Its remedy names the repair.
	Progress cluster.FileProgress // set for Comparing while a member is reading its files
}

func newObstacle(kind ObstacleKind, code catalog.Code, args ...any) Obstacle {
	return Obstacle{Kind: kind, Why: catalog.New(code, args...)}
}

func (o Obstacle) prevents(moves Moves) bool { return obstacleRules[o.Kind].prevents&moves != 0 }
func (o Obstacle) isLoss() bool              { return obstacleRules[o.Kind].isLoss }
func (o Obstacle) isPending() bool           { return obstacleRules[o.Kind].isPending }

// Obstacles is the only answer to the question why a member cannot take a group now. The first obstacle is the one to name.
type Obstacles []Obstacle

// listObstacles returns those of its arguments that have a reason.
func listObstacles(candidates ...Obstacle) Obstacles {
	return Obstacles(candidates).filter(func(o Obstacle) bool { return !o.Why.IsZero() })
}

func (all Obstacles) filter(keep func(Obstacle) bool) (kept Obstacles) {
	for _, o := range all {
		if keep(o) {
			kept = append(kept, o)
		}
	}
	return kept
}

// Preventing returns the obstacles that prevent any of some kinds of move.
func (all Obstacles) Preventing(moves Moves) Obstacles {
	return all.filter(func(o Obstacle) bool { return o.prevents(moves) })
}

// Losses returns the obstacles that keep guarantee L6.
func (all Obstacles) Losses() Obstacles { return all.filter(Obstacle.isLoss) }

// HasLoss reports whether there are Losses.
func (all Obstacles) HasLoss() bool { return slices.ContainsFunc(all, Obstacle.isLoss) }

// Find returns the first obstacle of a kind, or the zero Obstacle.
func (all Obstacles) Find(kind ObstacleKind) Obstacle {
	if i := slices.IndexFunc(all, func(o Obstacle) bool { return o.Kind == kind }); i >= 0 {
		return all[i]
	}
	return Obstacle{}
}

// Has reports whether there is an obstacle of a kind.
func (all Obstacles) Has(kind ObstacleKind) bool { return all.Find(kind).Kind == kind }

// Why explains the first obstacle, or returns the zero Message. One option overrides all losses, so a loss comes with the others.
func (all Obstacles) Why() catalog.Message {
	switch {
	case len(all) == 0:
		return catalog.Message{}
	case all[0].isLoss():
		return all[0].Why.With(all[1:].Losses().Why())
	}
	return all[0].Why
}

// RefuseLosses returns the refusal that says what the users of a group would lose, or nil.
func (all Obstacles) RefuseLosses(group string) *Refusal {
	losses, code := all.Losses(), catalog.MoveToOlderFiles
	switch {
	case len(losses) == 0:
		return nil
	case losses.Has(UndeclaredData):
		code = catalog.MoveLeavesData
	}
	return &Refusal{Why: catalog.New(code, "group", group).With(losses.Why()), Obstacles: losses}
}
