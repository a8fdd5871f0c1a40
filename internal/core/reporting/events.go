package reporting

import (
	"maps"
	"slices"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
)

// recordEvents returns the proposals that add to the event log what changes no other state: the steps that nodes report,
// the durations of moves, and the actions that maintenance mode has suppressed.
func recordEvents(snap *scheduler.Situation) []cluster.Proposal {
	rec := &eventRecorder{snap: snap}
	rec.recordSuppressedActions(snap.Groups, snap.Omitted)
	rec.recordReportedSteps()
	rec.recordMoveDurations()
	return rec.commands
}

// eventRecorder collects the results of one call to recordEvents.
type eventRecorder struct {
	snap     *scheduler.Situation
	commands []cluster.Proposal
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

// recordMoveDurations adds the measurements of the owners to the events of their moves.
func (rec *eventRecorder) recordMoveDurations() {
	var moves []cluster.MeasuredMove
	for _, g := range rec.snap.Groups {
		if m := rec.snap.Report(rec.snap.State.Groups[g.Name].Owner, g.Name).Move; rec.snap.State.LacksDurations(m) {
			if rec.snap.State.FindOlderNode(cluster.Format24, func(node string) cluster.Report { return rec.snap.View.Nodes[node].Report }) != "" {
				m.Took.Held = cluster.HeldConnections{}
			}
			moves = append(moves, m)
		}
	}
	if len(moves) > 0 {
		rec.add(cluster.Proposal{Command: cluster.RecordDurations{Moves: moves}})
	}
}
