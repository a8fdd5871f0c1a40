package admin

import (
	"fmt"
	"slices"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// latestOutages returns, for each group, the event that resolved its latest outage since its last change of
// owner. Changes of owner are ignored for a group that runs on every node.
func latestOutages(st cluster.State) map[string]*cluster.Event {
	out, moved, ends := map[string]*cluster.Event{}, map[string]bool{}, map[string]*cluster.Event{}
	for i, e := range slices.Backward(st.Events) {
		moved[e.Group] = moved[e.Group] || e.ChangesOwner() && !e.Reason.Everywhere
		switch {
		case moved[e.Group] || out[e.Group] != nil:
		case e.Node != "" && e.Node != st.Groups[e.Group].Owner && !e.Reason.Everywhere:
			// A previous owner that was isolated reports its outage late, after the group has moved.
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

// standbyKey identifies a group on a node.
type standbyKey struct{ Group, Node string }

// latestDepartures returns, for each group and node, the latest event in which the group left that node.
func latestDepartures(st cluster.State) map[standbyKey]*cluster.Event {
	out := map[standbyKey]*cluster.Event{}
	for i, e := range st.Events {
		if e.ChangesOwner() {
			out[standbyKey{Group: e.Group, Node: e.From}] = &st.Events[i]
		}
	}
	return out
}

// failedStandbyNotes returns a note for each cold standby on which the group failed the last time it ran
// there. Such a standby counts as ready, because nothing runs on it that could be probed.
func failedStandbyNotes(g cluster.GroupPolicy, gs api.GroupStatus,
	departures map[standbyKey]*cluster.Event) (out []string) {
	for _, s := range gs.Standbys {
		e := departures[standbyKey{Group: g.Name, Node: s.Node}]
		if g.Standby == cluster.StandbyCold && gs.State == api.GroupOnline && s.Ready && e != nil &&
			e.Reason.Rule == cluster.RuleFailover && e.Reason.Cause == cluster.CauseOther {
			out = append(out, fmt.Sprintf(api.FailedOn+"%s at %s, and has not run there since; a move shows whether it "+
				"can, while clients wait for the start: `hactl group move %s %[1]s`", s.Node,
				timefmt.Timestamp(e.Time), g.Name))
		}
	}
	return out
}
