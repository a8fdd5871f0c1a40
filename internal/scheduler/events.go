package scheduler

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
)

// omission is an action that the leader could not take for a group.
type omission struct {
	Group       string
	Why         catalog.Message
	Evidence    []catalog.Message
	Maintenance *cluster.Maintenance // what suppressed the action; nil if no node can take the group
}

// recordEvents returns the proposals that bring the event log up to date, and when to call it again on the
// boot-time clock (zero if only after a change).
//
// It covers observations that change no owner: lost nodes, the steps that nodes report, and actions suppressed by
// maintenance mode. See trackIncidents for what is wrong as a result.
func recordEvents(snap *Snapshot, groups []cluster.GroupPolicy, omitted []omission) ([]cluster.Proposal, time.Time) {
	rec := &eventRecorder{snap: snap}
	rec.recordSuppressedActions(groups, omitted)
	rec.recordNodeChanges()
	rec.recordReportedSteps()
	return rec.commands, rec.wake
}

// eventRecorder collects the results of one call to recordEvents.
type eventRecorder struct {
	snap     *Snapshot
	commands []cluster.Proposal
	wake     time.Time
}

// propose is like add, but also marks events of groups that run on all nodes.
func (rec *eventRecorder) propose(c cluster.Proposal) {
	c.Reason.Everywhere = c.Group() != "" && rec.snap.Policy.RunsEverywhere(c.Group())
	rec.add(c)
}

func (rec *eventRecorder) add(c cluster.Proposal) {
	c.At = rec.snap.View.Wall
	c.By = rec.snap.View.Self
	rec.commands = append(rec.commands, c)
}

func (rec *eventRecorder) wakeAt(at time.Time) {
	if rec.wake.IsZero() || at.Before(rec.wake) {
		rec.wake = at
	}
}

// member is a node that may own groups, with its latest group reports.
type member struct {
	name    string
	reports map[string]cluster.GroupReport
}

// reachableMembers returns the reachable nodes other than witnesses, sorted by name.
func (rec *eventRecorder) reachableMembers() (out []member) {
	for _, name := range slices.Sorted(maps.Keys(rec.snap.State.Nodes)) {
		if rec.snap.State.Nodes[name].Role != cluster.RoleWitness && rec.snap.IsReachable(name) {
			out = append(out, member{name, rec.snap.View.Nodes[name].Report.Groups})
		}
	}
	return out
}
