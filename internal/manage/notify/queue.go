package notify

import (
	"cmp"
	"slices"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// maxWaiting limits the backlog of a receiver. Older events are omitted.
const maxWaiting = 100

// queue is the backlog of one receiver.
type queue struct {
	waiting     []cluster.Event // Oldest first.
	omitted     int             // The number of older events that will not be sent.
	estimated   bool            // omitted is an upper bound, because some events have left the log.
	lastOmitted uint64          // The sequence number of the last omitted event.
	end         uint64          // The sequence number of the last event in the log.
}

// pending returns the receiver's backlog after the given sequence number, without the finished events.
func (r Receiver) pending(st cluster.State, after uint64, finished map[uint64]bool) queue {
	q := queue{end: st.Seq}
	if len(st.Events) > 0 && st.Events[0].Seq > after+1 {
		q.lastOmitted = st.Events[0].Seq - 1
		q.estimated = true
		q.omitted = int(q.lastOmitted - after)
	}
	for _, e := range eventsAfter(st.Events, after) {
		if r.wantsEvent(e) && !finished[e.Seq] {
			q.waiting = append(q.waiting, e)
		}
	}
	if excess := len(q.waiting) - maxWaiting; excess > 0 {
		q.lastOmitted = q.waiting[excess-1].Seq
		q.omitted += excess
		q.waiting = q.waiting[excess:]
	}
	return q
}

// eventsAfter returns the events with a sequence number above seq.
func eventsAfter(events []cluster.Event, seq uint64) []cluster.Event {
	first, _ := slices.BinarySearchFunc(events, seq+1, func(e cluster.Event, seq uint64) int { return cmp.Compare(e.Seq, seq) })
	return events[first:]
}

// wantsEvent reports whether the receiver gets a message about an event.
func (r Receiver) wantsEvent(e cluster.Event) bool {
	switch {
	case e.Incident != nil:
		return e.Incident.Notify && r.wantsIncident(e.Incident.Incident)
	case mayLeaveNodeOff(e) && r.subscribesTo(FenceOperation, e.Group):
		return true
	}
	return r.subscribesTo(plainEventKind(e), e.Group)
}

// wantsIncident reports whether the receiver subscribes to an incident, or to one that was not notified separately
// because of it. The result is the same for the alert and the resolution.
func (r Receiver) wantsIncident(in incident.Incident) bool {
	if r.subscribesTo(Kind(in.Kind().Category), in.Subject.Group) {
		return true
	}
	return slices.ContainsFunc(in.Related, func(code catalog.Code) bool {
		related, _ := catalog.Lookup(code)
		group := in.Subject.Group
		if related.Category == catalog.CategoryNode || related.Category == catalog.CategoryFencing {
			group = "" // The incident of a node concerns the receivers of all groups.
		}
		return r.subscribesTo(Kind(related.Category), group)
	})
}

// plainEventKind returns the kind of an event that is not the transition of an incident.
func plainEventKind(e cluster.Event) Kind {
	switch rule := e.Reason.Rule; {
	case mayLeaveNodeOff(e):
		return Kind(catalog.CategoryFencing)
	case isMissedSwitchover(e), e.ChangesOwner() && !e.IsFailover():
		return Switchover
	case !e.ChangesOwner() && (rule == cluster.RuleFence || rule == cluster.RuleFenced || rule == cluster.RuleFenceFailed):
		return FenceOperation
	}
	return Other
}

// mayLeaveNodeOff reports whether a fence operation has failed to power a node on again, or has no known result. The
// node may then stay off until an administrator acts.
func mayLeaveNodeOff(e cluster.Event) bool {
	return e.Reason.Cause == cluster.CauseStaysOff || e.Reason.Cause == cluster.CauseInterrupted
}

// isMissedSwitchover reports whether a scheduled switchover was given up.
func isMissedSwitchover(e cluster.Event) bool {
	return e.Kind == string(cluster.CmdResolvePlan) && e.Node == ""
}
