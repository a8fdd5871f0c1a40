// Package scheduler decides which node owns which group. It runs on the Raft leader.
//
// Decide is the entry point. It maps the replicated state and the leader's View of the nodes to proposals for
// the Raft log. Leader wraps Decide with the little state that a leader keeps in memory. The Plan functions
// validate administrators' requests by the same rules.
//
// The package is pure: it does no I/O, starts no goroutines and reads no clock. The agent, the simulator and
// the forecast therefore make the same decisions from the same input.
package scheduler

import (
	"cmp"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// Decision is the result of Decide.
type Decision struct {
	Commands []cluster.Proposal
	Wake     time.Time // when to decide again, on the boot-time clock; zero if only after a change
	Notes    []Note
	Timers   map[Timer]time.Time // when each began; the next decision gets them in View.Timers
	// PendingMoves holds the moves that wait for a confirmation. The next decision gets it in its View.
	PendingMoves PendingMoves

	Fences []FenceRequest  // at most one node to fence now
	Yield  catalog.Message // if not zero, why the leader must step down so that it can be fenced
	// FenceWaits holds, by node, since when a takeover has waited for fencing. The next decision gets it in View.FenceWaits.
	FenceWaits map[string]time.Time
}

// A Note explains why an expected action has not been taken. One of Group, RollingNode and PatchNode is set.
type Note struct {
	Group       string
	RollingNode string // the node on which a rolling run is waiting
	PatchNode   string // a node that waits for its turn of `hactl node patch`
	Message     catalog.Message
	IsLoss      bool // The node waits for Obstacles.Losses, so waiting alone does not help.
}

// decider builds the result of one call to Decide.
type decider struct {
	snap     *Snapshot
	placer   *placer
	decision Decision

	decided     map[string]bool                // groups for which a command was proposed or suppressed
	omitted     []Omission                     // actions that could not be taken, for the event log
	records     []cluster.RecordRecovery       // proposed after the urgent commands
	unconfirmed []string                       // groups for which a confirmation must be requested
	blocked     []BlockedMove                  // planned moves that wait because of older files
	openBatches map[moveBatch]Obstacle         // see findOpenBatches
	groupByName map[string]cluster.GroupPolicy // built on first use by groupPolicy

	fenceReasons map[string]catalog.Message // by group, why its owner must be fenced

	// triggerResource is set while the fault or manual stop of a resource is being handled. Maintenance mode for that
	// resource then suppresses the resulting command.
	triggerResource string
}

// Decide returns what the leader should do now. now is the leader's boot-time clock. See View for the role of
// the wall clock.
//
// Decide is level-triggered: it depends on the state, never on what it proposed before. If a proposal is
// lost, the next call returns it again.
func Decide(p cluster.Policy, s cluster.State, v View, now time.Time) Decision {
	d, _ := runDecider(p, s, v, now)
	return d.decision
}

// runDecider makes a decision. It also returns the groups in the order of their priority.
func runDecider(p cluster.Policy, s cluster.State, v View, now time.Time) (*decider, []cluster.GroupPolicy) {
	snap := newSnapshot(p, s, v, now)
	d := &decider{snap: snap, placer: newPlacer(snap), decided: map[string]bool{}, fenceReasons: map[string]catalog.Message{}}
	d.decision.FenceWaits = snap.ongoingFenceWaits()
	d.openBatches = snap.findOpenBatches()
	groups := slices.Clone(p.Groups)
	slices.SortFunc(groups, func(a, b cluster.GroupPolicy) int {
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.Name, b.Name))
	})
	d.placer.countCurrentPlacements(groups)
	for _, g := range groups {
		gs, ok := s.Groups[g.Name]
		if !ok {
			continue
		}
		if snap.isAwaitingReboot(&g) {
			d.wakeAtWallTime(gs.RebootWait.Until)
		}
		switch gs.Phase {
		case cluster.PhaseUnowned:
			d.assignUnowned(g, gs)
		case cluster.PhaseOwned:
			d.decideOwned(g, gs)
		case cluster.PhaseReleasing:
			d.decideReleasing(g, gs)
		}
		d.advanceManualRestart(g, gs)
		d.restartAfterAbsence(&g, gs)
	}
	d.runScheduledMoves(groups)
	d.decideFencing(groups)
	d.recordInterruptedFencing()

	// Commands are proposed in order. Bookkeeping comes last, so that it does not delay a takeover.
	d.recordNodeChanges()
	d.markGroupsDown(groups)
	d.recordProvenProbes(groups)
	d.endUndoneMigrations(groups)
	for _, g := range groups {
		d.recordData(g.Name, s.Groups[g.Name])
	}
	for _, record := range d.records {
		d.propose(cluster.Proposal{Command: record})
	}
	d.expireMaintenance()
	d.advanceRollingRun()
	d.grantPatchTurn()
	for _, group := range d.unconfirmed {
		d.propose(cluster.Proposal{Command: cluster.RequestConfirmation{Group: group}})
	}
	d.recordBlockedStops(groups)
	d.settleTakeovers(groups)
	d.proposeWitnessBarrier()
	return d, groups
}

// propose adds a command to the decision. It returns false if maintenance mode suppresses the command.
func (d *decider) propose(c cluster.Proposal) (proposed bool) {
	isRollback := c.Reason.Cause == cluster.CauseRollback
	if to := d.placer.candidateByName[c.Node()]; c.Group() != "" && to != nil && d.placer.forGroup(to, c.Group()).isSuspended() && !isRollback {
		switch c.Kind() {
		case cluster.CmdAssign, cluster.CmdRelease, cluster.CmdTakeover:
			c.Reason.Message = c.Reason.Message.With(catalog.New(catalog.ReservedNodeChosen).With(to.suspended))
		}
	}
	if m := d.suppressingMaintenance(c); m != nil {
		d.noteSuppressed(c, m)
		return false
	}
	d.snap.addCopyEvidence(&c)
	c.At = d.snap.View.Wall
	c.By = d.snap.View.Self
	if c.Group() != "" {
		d.decided[c.Group()] = true
		c.Reason.Everywhere = d.snap.Policy.RunsEverywhere(c.Group())
	}
	d.decision.Commands = append(d.decision.Commands, c)
	return true
}

// proposePlacement proposes a change of owner and, unless that is suppressed, takes it into account for the
// groups that are decided later.
func (d *decider) proposePlacement(g cluster.GroupPolicy, c cluster.Proposal) (proposed bool) {
	if proposed = d.propose(c); !proposed {
		return false
	}
	if c.Kind() == cluster.CmdRelease {
		d.placer.vacate(d.snap.State.Groups[g.Name].Owner, g)
	}
	if c.Node() != "" {
		d.placer.countPlacement(c.Node(), g)
	}
	return true
}

// note adds an explanation about a group to Decision.Notes, which the status displays.
func (d *decider) note(g cluster.GroupPolicy, why catalog.Message) {
	d.decision.Notes = append(d.decision.Notes, Note{Group: g.Name, Message: why})
}

// noteStranded records why no node can take a group.
func (d *decider) noteStranded(g cluster.GroupPolicy, why catalog.Message, evidence []catalog.Message) {
	why = d.snap.blameCopies(&g, why)
	d.note(g, why)
	d.omitted = append(d.omitted, Omission{Group: g.Name, Why: why, Evidence: evidence})
}

// wakeAt requests another decision at the given time on the leader's boot-time clock.
func (d *decider) wakeAt(at time.Time) {
	if !at.After(d.snap.Now) {
		at = d.snap.Now.Add(time.Millisecond)
	}
	if d.decision.Wake.IsZero() || at.Before(d.decision.Wake) {
		d.decision.Wake = at
	}
}

// wakeAtWallTime requests another decision at the given wall-clock time.
func (d *decider) wakeAtWallTime(at time.Time) { d.wakeAt(d.snap.fromWallTime(at)) }

// decideOwned checks whether a group must leave its owner. The most urgent reasons come first.
func (d *decider) decideOwned(g cluster.GroupPolicy, gs cluster.GroupState) {
	if loss, lost := d.checkOwnerLost(g, gs); lost {
		d.takeOver(g, gs, loss)
		return
	}
	d.recordDrainResult(g, gs)
	if gs.Offline {
		d.proposeRelease(g, gs, "", cluster.TriggerOffline, cluster.Reason{Rule: cluster.RuleOffline,
			Message: catalog.New(catalog.OfflineRequested, "group", g.Name)})
		return
	}
	if !d.snap.IsReachable(gs.Owner) {
		return
	}
	if evicted := d.evictIfRequired(g, gs); evicted {
		return
	}
	if isBlocked := d.decideMirror(&g, gs); isBlocked {
		return
	}
	r := d.snap.Report(gs.Owner, g.Name)
	if moved := d.switchOverAfterManualStop(g, gs, r); moved {
		return
	}
	if isSettled := d.recoverGroup(&g, gs); !isSettled {
		return
	}
	if gs.ManualRestart.IsActive() {
		return // A failback would return the group to the node that is about to restart.
	}
	if r.StaleConfig {
		d.switchOverForNewConfig(g, gs)
		return
	}
	if isReturning := d.returnAfterManualStop(g, gs); !isReturning {
		d.failBack(g, gs)
	}
}

// proposeRelease starts a graceful release: the owner stops the group's resources, verifies that they have
// stopped, and reports the epoch as released.
func (d *decider) proposeRelease(g cluster.GroupPolicy, gs cluster.GroupState, to string, trigger cluster.Trigger,
	reason cluster.Reason) {
	d.proposePlacement(g, cluster.Proposal{Command: cluster.Release{Group: g.Name, Epoch: gs.Epoch, To: to}, Trigger: trigger, Reason: reason})
}
