package scheduler

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/cluster"
)

// omission is an action that the leader could not take for a group.
type omission struct {
	Group       string
	Why         string
	Evidence    []string
	Maintenance *cluster.Maintenance // what suppressed the action; nil if no node can take the group
}

// recordEvents returns the proposals that bring the event log up to date, and when to call it again on the
// boot-time clock (zero if only after a change).
//
// It covers events that change no owner but may trigger notifications: lost nodes, failed standbys, outages,
// and actions suppressed by maintenance mode. The event log itself shows what has been reported, so a new
// leader continues where the previous one stopped.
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

// eventRecorder collects the results of one call to recordEvents.
type eventRecorder struct {
	*Snapshot
	commands []cluster.Proposal
	wake     time.Time
}

// propose is like add, but also marks events of groups that run on all nodes.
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

// member is a node that may own groups, with its latest group reports.
type member struct {
	name    string
	reports map[string]cluster.GroupReport
}

// reachableMembers returns the reachable nodes other than witnesses, sorted by name.
func (h *eventRecorder) reachableMembers() (out []member) {
	for _, name := range slices.Sorted(maps.Keys(h.State.Nodes)) {
		if h.State.Nodes[name].Role != cluster.RoleWitness && h.IsReachable(name) {
			out = append(out, member{name, h.View.Nodes[name].Report.Groups})
		}
	}
	return out
}
