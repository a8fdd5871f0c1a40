package explain

import (
	"fmt"
	"slices"
	"strings"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// An Operation describes the deployment, sync, patch or rolling run in progress. All commands and the console use these
// words. The drain and the maintenance mode of the node are parts of the operation, and need no advice.
type Operation struct {
	Name      string `json:"name"`       // such as "deployment of shop.war"
	Step      string `json:"step"`       // what happens now
	Node      string `json:"node"`       // the node that is out of service, or empty between two turns
	NodeState string `json:"node_state"` // the one word for the state of Node
	Users     string `json:"users"`      // whether users are served; empty if all groups were taken offline
	Detail    string `json:"detail"`     // what the step waits for, unless Step says that
}

// CurrentOperation returns the operation in progress. It returns nil if there is none, or if it has stopped.
func CurrentOperation(st api.Status) *Operation {
	if st.Rolling == nil || st.Rolling.Current() == nil {
		return nil
	}
	run, turn := st.Rolling, *st.Rolling.Current()
	groups := slices.DeleteFunc(slices.Clone(st.Groups), func(g api.GroupStatus) bool {
		isUntouched := run.Deployment != nil && run.Deployment.Group != g.Name
		return g.Offline || isUntouched
	})

	op := &Operation{Name: run.Name(), Step: describeStep(run, turn), Users: describeUsers(st, groups), Detail: run.WaitingFor}
	if turn.Step == cluster.RollingDraining && run.OlderFiles.IsZero() {
		op.describeMove(groups, turn.Node)
	}

	if op.Detail == catalog.New(catalog.DeployAwaitsFiles, "node", turn.Node).String() {
		op.Detail = "" // It only repeats the step.
	}

	// In any step, the stop or the start on an owner is what the users wait for.
	for _, g := range groups {
		if transition := DescribeTransition(g); transition != "" {
			op.Step, op.Detail = transition, ""
		}
	}

	// A node that has failed during its turn keeps the state that says so.
	switch node, _ := st.FindNode(turn.Node); {
	case node.State == api.NodeDown && run.ExpectsRebootOf(node.Name):
		op.Node, op.NodeState = node.Name, "rebooting"
	case node.Responds() && run.IsWorkingOn(node.Name):
		op.Node, op.NodeState = node.Name, "updating"
	}
	if run.Reboot && turn.Step == cluster.RollingRan {
		op.Step, op.Detail = "waiting for "+turn.Node+" to reboot", ""
	}
	return op
}

// Progress returns the step, its effect on the users and its details in one line.
func (op *Operation) Progress() string {
	line := op.Step
	if op.Users != "" {
		line += " (" + op.Users + ")"
	}
	if op.Detail != "" {
		line += ": " + op.Detail
	}
	return line
}

// String describes the whole operation in one sentence.
func (op *Operation) String() string {
	return fmt.Sprintf("The %s is in progress: %s.", op.Name, op.Progress())
}

// HasNode reports whether the operation explains the state of a node. op may be nil.
func (op *Operation) HasNode(name string) bool { return op != nil && name != "" && op.Node == name }

// coversNote reports whether a note about a group only describes a step of the operation. op may be nil.
func (op *Operation) coversNote(g api.GroupStatus, note catalog.Message) bool {
	switch note.Code {
	case catalog.NoteStartUnverified:
		return op.HasNode(g.TrialFrom)
	case catalog.WaitDrainStandby:
		return op.HasNode(g.Owner)
	}
	return false
}

// adaptNote replaces the advice to resume or repair a standby that the operation is working on. op may be nil.
func (op *Operation) adaptNote(g api.GroupStatus, note catalog.Message) catalog.Message {
	if note.Code != catalog.WaitDrainNoTarget {
		return note
	}
	for _, standby := range g.Standbys {
		if op.HasNode(standby.Node) {
			return catalog.Quote(fmt.Sprintf("Group %s cannot leave %s yet, because the %s has not finished on %s.",
				g.Name, g.Owner, op.Name, op.Node))
		}
	}
	return note
}

func describeStep(run *api.RollingStatus, turn cluster.RollingTurn) string {
	switch turn.Step {
	case cluster.RollingWaiting:
		return "waiting to update " + turn.Node
	case cluster.RollingDraining:
		return "taking " + turn.Node + " out of service"
	case cluster.RollingInstalling:
		if d := run.Deployment; d.Reverts != d.IsRollingBack() {
			return "restoring the previous files on " + turn.Node
		}
		return "installing the new files on " + turn.Node
	case cluster.RollingResuming:
		return "returning " + turn.Node + " to service"
	}
	return api.DescribeTurn(turn)
}

// describeMove refines the step that drains a node. That step lasts until the groups work on their new owners.
func (op *Operation) describeMove(groups []api.GroupStatus, node string) {
	for _, g := range groups {
		hasMoved := g.Owner != "" && g.Move != nil && g.Move.From == node
		switch {
		case g.Owner == node:
			op.Step = "moving group " + g.Name + " away from " + node
			if note, isWaiting := g.FindNote(catalog.WaitDrainStandby); isWaiting {
				op.Detail = strings.Join(catalog.Strings(note.Details), "; ")
			} else if g.Phase == cluster.PhaseReleasing {
				op.Detail = ""
			} else if len(g.Notes) > 0 {
				op.Detail = g.Notes[0].String()
			}
		case g.TrialFrom == node, hasMoved && !g.Availability.IsAvailable():
			op.Step = "checking group " + g.Name + " on " + g.Owner
		default:
			continue
		}
		return
	}
}

// DescribeTransition names the resource that a pending group is starting or stopping on its owner, or returns "".
func DescribeTransition(g api.GroupStatus) string {
	verbs := map[cluster.ResourceState]string{cluster.StateOnlinePending: "starting", cluster.StateOfflinePending: "stopping"}
	for _, r := range g.Resources {
		if verb := verbs[r.State]; verb != "" && r.Node == g.Owner && g.State == api.GroupPending {
			return fmt.Sprintf("resource %s of group %s is %s on %s", r.Name, g.Name, verb, r.Node)
		}
	}
	return ""
}

// describeUsers abbreviates the answer about the groups for a line of progress.
func describeUsers(st api.Status, groups []api.GroupStatus) string {
	isBeingChecked := slices.ContainsFunc(groups, func(g api.GroupStatus) bool {
		return g.TrialFrom != "" && g.Verification.Summary.Contains(catalog.VerifyPending)
	})
	switch s := AssessService(st, groups...); {
	case len(groups) == 0 || s.State == Offline:
		return ""
	case s.State >= Starting && len(groups) > 1:
		return s.Text
	case s.State >= Starting:
		return "users are not served"
	case s.State == Unknown, isBeingChecked:
		return "it is unknown whether users are served"
	case s.State >= Doubtful:
		return "users may get errors"
	}
	return "users are served"
}

// ManualMaintenance returns the periods of maintenance mode that no operation will end.
func ManualMaintenance(st api.Status) cluster.Maintenances {
	isRunning := CurrentOperation(st) != nil
	return slices.DeleteFunc(slices.Clone(st.Maintenance), func(m cluster.Maintenance) bool { return m.ForRollingRun && isRunning })
}
