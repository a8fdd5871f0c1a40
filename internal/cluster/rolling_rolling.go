// This file is the part of the replicated state for work on one node after the other (hactl rolling run). The
// leader frees a node and takes it back; hactl runs the command in between. All of it is in the state, so another
// hactl, or another leader, can go on. It is pure, as package placement is.

package cluster

import (
	"slices"
	"time"
)

// Run is a command for several nodes, and how far each of them is.
type Run struct {
	Command   []string      `json:"command"`
	Pre       string        `json:"pre,omitempty"`  // shell commands before and after it, where hactl runs
	Post      string        `json:"post,omitempty"` // with the node back in the cluster
	Reboot    bool          `json:"reboot,omitempty"`
	MaxFailed int           `json:"max_failed,omitempty"` // nodes that may fail before the run stops
	Finish    time.Duration `json:"finish_ns,omitempty"`  // placement.Draining.Finish of each drain
	Since     time.Time     `json:"since"`
	Turns     []Turn        `json:"turns"`             // in order
	Stopped   string        `json:"stopped,omitempty"` // why it does not go on
}

// Turn is one node of the run.
type Turn struct {
	Node string        `json:"node"`
	Step StepOfRolling `json:"step,omitempty"`
	Boot string        `json:"boot,omitempty"` // id of the boot in which its command began
	Why  string        `json:"why,omitempty"`  // failed: why
}

// StepOfRolling is how far a node is.
type StepOfRolling string

// The steps in their order. Those that end with a decision of the leader have no comment.
const (
	Waits  StepOfRolling = ""
	Drains StepOfRolling = "draining"
	Free   StepOfRolling = "free"     // hactl begins the command
	Runs   StepOfRolling = "running"  // hactl says what came of it; the leader, if the node was to boot and has
	Ran    StepOfRolling = "ran"      // the leader waits for its boot, if there is to be one
	Back   StepOfRolling = "resuming" // until the node could take groups
	Ready  StepOfRolling = "ready"    // hactl runs Post
	Done   StepOfRolling = "done"
	Failed StepOfRolling = "failed" // the node stays drained, unless it was on its way back
)

var nextSteps = map[StepOfRolling][]StepOfRolling{
	Waits: {Drains}, Drains: {Free}, Free: {Runs, Failed},
	Runs: {Runs, Ran, Failed}, Ran: {Back}, Back: {Ready, Done, Failed},
	Ready: {Done, Failed},
}

// Allows reports whether the node may go on to that step.
func (t Turn) Allows(next StepOfRolling) bool { return slices.Contains(nextSteps[t.Step], next) }

// Over reports whether nothing more happens to the node in this run.
func (t Turn) Over() bool { return t.Step == Done || t.Step == Failed }

// Now is the node whose turn it is; nil: the run has finished or stopped.
func (r *Run) Now() *Turn {
	if r == nil || r.Stopped != "" {
		return nil
	}
	i := slices.IndexFunc(r.Turns, func(t Turn) bool { return !t.Over() })
	if i < 0 {
		return nil
	}
	return &r.Turns[i]
}

// Note begins what the leader says of a rolling run that waits: NODE: why.
const Note = "rolling run: "

// With returns the run after a step of its present node.
func (r *Run) With(next Turn) *Run {
	out := *r
	out.Turns = slices.Clone(r.Turns)
	failed := 0
	for i := range out.Turns {
		if out.Turns[i].Node == next.Node {
			out.Turns[i] = next
		}
		if out.Turns[i].Step == Failed {
			failed++
		}
	}
	if failed > r.MaxFailed {
		out.Stopped = "node " + next.Node + " has failed: " + next.Why
	}
	return &out
}
