package admin

import (
	"fmt"
	"slices"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// latestOutages are, by group, the events of outages that ended where they began and where the group still is.
// One that runs everywhere is on all of its nodes, whichever is its owner.
func latestOutages(st cluster.State) map[string]*cluster.Event {
	out, moved, ends := map[string]*cluster.Event{}, map[string]bool{}, map[string]*cluster.Event{}
	for i, e := range slices.Backward(st.Events) {
		moved[e.Group] = moved[e.Group] || e.ChangesOwner() && !e.Reason.Everywhere
		switch {
		case moved[e.Group] || out[e.Group] != nil:
		case e.Node != "" && e.Node != st.Groups[e.Group].Owner && !e.Reason.Everywhere:
			// a former owner that was cut off tells of its own time only when it is back, after the move
		case e.Reason.Cause == cluster.CauseOutage:
			out[e.Group] = &st.Events[i]
		case e.Reason.Cause == cluster.CauseServed:
			ends[e.Group] = &st.Events[i]
		case e.Impact() == cluster.ImpactOutage, e.Reason.Rule == cluster.RuleVIPUnreachable:
			out[e.Group] = ends[e.Group]
		}
	}
	return out
}

// latestMoves are the newest changes of owner of each group that the history has.
func latestMoves(st cluster.State) map[string]cluster.Event {
	out := map[string]cluster.Event{}
	for _, e := range slices.Backward(st.Events) {
		if e.ChangesOwner() && out[e.Group].Seq == 0 {
			out[e.Group] = e
		}
	}
	return out
}

// latestDepartures are the newest events by which each group has left each node.
func latestDepartures(st cluster.State) map[cluster.StandbyKey]*cluster.Event {
	out := map[cluster.StandbyKey]*cluster.Event{}
	for i, e := range st.Events {
		if e.ChangesOwner() {
			out[cluster.StandbyKey{Group: e.Group, Node: e.From}] = &st.Events[i]
		}
	}
	return out
}

// failedStandbyNotes names the cold standbys on which a group failed when it was there last. They count as ready, because nothing
// runs there that could show more.
func failedStandbyNotes(g cluster.GroupPolicy, gs api.GroupStatus,
	departures map[cluster.StandbyKey]*cluster.Event) (out []string) {
	for _, s := range gs.Standbys {
		e := departures[cluster.StandbyKey{Group: g.Name, Node: s.Node}]
		if g.Standby == cluster.StandbyCold && gs.State == api.GroupOnline && s.Ready && e != nil &&
			e.Reason.Rule == cluster.RuleFailover && e.Reason.Cause == cluster.CauseOther {
			out = append(out, fmt.Sprintf(api.FailedOn+"%s at %s, and has not run there since; a move shows whether it "+
				"can, while clients wait for the start: `hactl group move %s %[1]s`", s.Node,
				timefmt.Timestamp(e.Time), g.Name))
		}
	}
	return out
}
