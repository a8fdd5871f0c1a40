// This file decides what is recorded although no group changes its owner: a node or a standby is lost or back,
// an outage begins or ends, a maintenance has prevented something. People are woken by these events.
//
// The history itself is the memory of what has been told, so the next leader goes on where this one ends. The package
// is pure (package placement).

package scheduler

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/cluster"
)

// omission is what the leader has not done for a group.
type omission struct {
	Group       string
	Why         string
	Evidence    []string
	Maintenance *cluster.Maintenance // that prevented it; nil: no node can take the group
}

// recordEvents returns the commands that bring the history up to date, and when to call it again by the leader's clock (zero:
// only on events).
func recordEvents(k *Snapshot, groups []cluster.GroupPolicy, omitted []omission) ([]cluster.Proposal, time.Time) {
	h := &eventRecorder{Snapshot: k}
	h.recordSuppressedActions(groups, omitted)
	h.recordNodeChanges()
	h.recordStandbyChanges(groups)
	h.recordOutages(groups, omitted)
	h.recordQuorumLoss()
	h.recordReportedSteps()
	h.recordActiveActiveOutages(groups)
	for _, g := range groups {
		h.recordRecoveryFromQuorumLoss(g, k.State.Groups[g.Name])
	}
	return h.commands, h.wake
}

// eventRecorder collects the result of one call.
type eventRecorder struct {
	*Snapshot
	commands []cluster.Proposal
	wake     time.Time
}

// propose adds a command that may be about one node of a group that is served by all of them.
func (h *eventRecorder) propose(c cluster.Proposal) {
	c.Reason.Everywhere = c.Group() != "" && h.Policy.RunsEverywhere(c.Group())
	h.add(c)
}

func (h *eventRecorder) add(c cluster.Proposal) {
	c.At, c.By = h.View.Wall, h.View.Self
	h.commands = append(h.commands, c)
}

func (h *eventRecorder) wakeAt(at time.Time) {
	if h.wake.IsZero() || at.Before(h.wake) {
		h.wake = at
	}
}

// member is a node that may own groups, with what it says of them.
type member struct {
	name    string
	reports map[string]cluster.GroupReport
}

// reachableMembers are those that speak, by name.
func (h *eventRecorder) reachableMembers() (out []member) {
	for _, name := range slices.Sorted(maps.Keys(h.State.Nodes)) {
		if h.State.Nodes[name].Role != cluster.RoleWitness && h.IsReachable(name) {
			out = append(out, member{name, h.View.Nodes[name].Report.Groups})
		}
	}
	return out
}
