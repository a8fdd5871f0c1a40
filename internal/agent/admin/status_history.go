package admin

import (
	"slices"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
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

// failedStandbyNotes returns a note for each cold standby on which the group failed the last time it ran
// there. Such a standby counts as ready, because nothing runs on it that could be probed.
func failedStandbyNotes(g cluster.GroupPolicy, gs api.GroupStatus, recovery cluster.Recovery) (out []catalog.Message) {
	for _, s := range gs.Standbys {
		failure, hasFailed := recovery.Failures[s.Node]
		if hasFailed && g.NeedsColdStart() && gs.Availability.IsAvailable() && s.Ready {
			out = append(out, catalog.New(catalog.NoteFailedOnStandby, "group", g.Name, "node", s.Node, "at", failure.At))
		}
	}
	return out
}
