package cluster

import (
	"time"

	"hacluster/internal/core/catalog"
)

// A Patch marks a rolling run as the turn of one `hactl node patch`. The command never leaves that process, so nothing
// in the replicated state can make it execute anything.
type Patch struct {
	ID string `json:"id"` // Identifies the hactl process.
	// The time that the node gets for its reboot, and again to become ready.
	ReadyTimeout time.Duration `json:"ready_timeout_ns"`
}

// PatchReport describes the `hactl node patch` that runs on a member. It is part of the member's report only while
// that process is alive.
type PatchReport struct {
	Patch
	Reboot       bool          `json:"reboot,omitempty"`           // True if hactl reboots the node after the command.
	DrainTimeout time.Duration `json:"drain_timeout_ns,omitempty"` // How long open connections may take to finish.
	AllowOlder   bool          `json:"allow_older,omitempty"`      // True if groups may move to a member that has older files.
	// True while an owner leaves the standbys time to request their turns.
	Defers bool `json:"defers,omitempty"`
	// Empty while hactl waits, and then the step that it requests: running, ran or failed. It is done when hactl exits.
	Step  RollingStep `json:"step,omitempty"`
	Error string      `json:"error,omitempty"` // The cause of the step failed.
}

// IsWaiting reports whether a process waits for its turn or for the drain.
func (r PatchReport) IsWaiting() bool { return r.ID != "" && r.Step == RollingWaiting }

// PatchedNode returns the node whose turn of `hactl node patch` the run is, or "". r may be nil.
func (r *RollingRun) PatchedNode() string {
	if r == nil || r.Patch == nil {
		return ""
	}
	return r.Turns[0].Node
}

// RestartsAfterPatch reports whether a patch without a reboot restarts a resource on a node. The service would otherwise
// keep running on files that the update has replaced, and a faulty update would show only at its next start.
func (r *RollingRun) RestartsAfterPatch(gs GroupState, res ResourcePolicy, node string) bool {
	isHotStandby := res.RunOn == RunOnEveryNode && !res.MonitorOnly && gs.Owner != node
	return isHotStandby && r.PatchedNode() == node && !r.Reboot
}

// IsStoppedForPatch reports whether a resource must be offline now, as the first half of that restart.
func (r *RollingRun) IsStoppedForPatch(gs GroupState, res ResourcePolicy, node string) bool {
	turn := r.Current()
	return turn != nil && turn.Step == RollingRan && r.RestartsAfterPatch(gs, res, node)
}

// startAfterPatch makes a node start the hot services that an update has stopped, which looks like a manual stop.
func (s State) startAfterPatch(node string) State {
	if s.Rolling.Patch == nil || s.Rolling.Turns[0].IsBeforeCommand() {
		return s
	}
	for _, g := range s.Policy.Groups {
		for _, res := range g.Resources {
			if res.RunOn != RunOnEveryNode {
				continue
			}
			gs := s.Groups[g.Name]
			gs.OnlineRequests = writableCopy(gs.OnlineRequests)
			gs.OnlineRequests[resourceNodeKey(res.Name, node)]++
			s = s.withGroup(g.Name, gs)
		}
	}
	return s
}

// IsBeforeCommand reports whether the node is still untouched.
func (t RollingTurn) IsBeforeCommand() bool {
	return t.Step == RollingWaiting || t.Step == RollingDraining || t.Step == RollingFree
}

// EndPatch ends the turn of a `hactl node patch` early.
type EndPatch struct {
	ID string `json:"id"`
	// Failure stops the run, which then blocks all turns until an administrator ends it. Without it, the run is removed.
	Failure catalog.Message `json:"failure,omitzero"`
	// Resume means that the node may own groups again, because the command has succeeded or has never started.
	Resume bool `json:"resume,omitempty"`
}

// Kind implements Command.
func (EndPatch) Kind() CommandKind { return CmdEndPatch }

func (EndPatch) subject() subject { return subject{} }

func (c EndPatch) apply(s State, p Proposal) (State, Result) {
	turn := s.Rolling.Current()
	if turn == nil || s.Rolling.Patch == nil || s.Rolling.Patch.ID != c.ID {
		return s, stale(catalog.NoRollingRun)
	}

	// Before the drain and after the resume, the state of the node is an administrator's.
	isDrainedByRun := turn.Step != RollingWaiting && turn.Step != RollingResuming && s.Nodes[turn.Node].Admin == AdminDrain
	if c.Resume && isDrainedByRun {
		s = s.enterRollingStep(turn.Node, RollingResuming, p.At)
	}
	s.Maintenance = s.Maintenance.without(func(m Maintenance) bool { return m.ForRollingRun })

	if c.Failure.IsZero() {
		s.Rolling = nil
	} else {
		s.Rolling = s.Rolling.withTurn(RollingTurn{Node: turn.Node, Step: RollingFailed})
		s.Rolling.Stopped = c.Failure
	}
	return s.withEvent(p), Result{}
}
