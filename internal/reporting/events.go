package reporting

import (
	"maps"
	"slices"

	"hacluster/internal/cluster"
	"hacluster/internal/scheduler"
)

// recordEvents returns the proposals that add to the event log what changes no other state: the steps that nodes report,
// and the actions that maintenance mode has suppressed.
func recordEvents(snap *scheduler.Situation) []cluster.Proposal {
	rec := &eventRecorder{snap: snap}
	rec.recordSuppressedActions(snap.Groups, snap.Omitted)
	rec.recordReportedSteps()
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
