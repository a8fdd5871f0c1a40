package admin

import (
	"slices"

	"hacluster/internal/api"
	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
)

// latestMoves returns the latest change of owner of each group in the event log.
func latestMoves(st cluster.State) map[string]cluster.Event {
	out := map[string]cluster.Event{}
	for _, e := range slices.Backward(st.Events) {
		if e.ChangesOwner() && out[e.Group].Seq == 0 {
			out[e.Group] = e
		}
	}
	return out
}

// departure identifies a group and a node that it has left.
type departure struct{ group, node string }

// latestDepartures returns, for each group and node, the latest event in which the group left that node.
func latestDepartures(st cluster.State) map[departure]*cluster.Event {
	out := map[departure]*cluster.Event{}
	for i, e := range st.Events {
		if e.ChangesOwner() {
			out[departure{e.Group, e.From}] = &st.Events[i]
		}
	}
	return out
}

// failedStandbyNotes returns a note for each cold standby on which the group failed the last time it ran
// there. Such a standby counts as ready, because nothing runs on it that could be probed.
func failedStandbyNotes(g cluster.GroupPolicy, gs api.GroupStatus,
	departures map[departure]*cluster.Event) (out []catalog.Message) {
	for _, s := range gs.Standbys {
		e := departures[departure{g.Name, s.Node}]
		if g.Standby == cluster.StandbyCold && gs.State == api.GroupOnline && s.Ready && e != nil &&
			e.Reason.Rule == cluster.RuleFailover && e.Reason.Cause == cluster.CauseOther {
			out = append(out, catalog.New(catalog.NoteFailedOnStandby, "group", g.Name, "node", s.Node, "at", e.Time))
		}
	}
	return out
}
