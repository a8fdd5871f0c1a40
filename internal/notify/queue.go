package notify

import (
	"cmp"
	"slices"

	"hacluster/internal/cluster"
)

// maxWaiting limits the backlog of a receiver. Older events are omitted.
const maxWaiting = 100

// queue is the backlog of one receiver.
type queue struct {
	waiting     []int  // Indexes into State.Events, oldest first.
	omitted     int    // The number of older events that will not be sent.
	estimated   bool   // omitted is an upper bound, because some events have left the log.
	lastOmitted uint64 // The sequence number of the last omitted event.
	end         uint64 // The sequence number of the last event in the log.
}

// pending returns the receiver's backlog after the given sequence number.
func (r Receiver) pending(st cluster.State, after uint64) queue {
	q := queue{end: st.Seq}
	first, _ := slices.BinarySearchFunc(st.Events, after+1,
		func(e cluster.Event, seq uint64) int { return cmp.Compare(e.Seq, seq) })
	if len(st.Events) > 0 && st.Events[0].Seq > after+1 {
		q.lastOmitted = st.Events[0].Seq - 1
		q.estimated = true
		q.omitted = int(q.lastOmitted - after)
	}
	for i := first; i < len(st.Events); i++ {
		if r.shouldNotify(st, i) {
			q.waiting = append(q.waiting, i)
		}
	}
	if excess := len(q.waiting) - maxWaiting; excess > 0 {
		q.lastOmitted = st.Events[q.waiting[excess-1]].Seq
		q.omitted += excess
		q.waiting = q.waiting[excess:]
	}
	return q
}

// shouldNotify reports whether the receiver gets a message for st.Events[i]. It suppresses repetitions within
// an incident.
func (r Receiver) shouldNotify(st cluster.State, i int) bool {
	e := &st.Events[i]
	switch impact := e.Impact(); {
	case impact == cluster.ImpactNone:
		if endsQuorumLoss(e) && isRepeatedShortOutage(st.Events[:i+1], e.Group) {
			return false
		}
		if e.ChangesOwner() && e.Reason.Rule == cluster.RuleFailover && r.wasAlerted(st, i, cluster.ImpactOutage) {
			return false // The receiver already knows that the group is down, and will get the resolution.
		}
		if e.InMaintenance && r.awaitsResolution(st, i) {
			return true
		}
	case impact != cluster.ImpactResolved:
		if r.wasAlerted(st, i, impact) && !newlyBlocked(st.Events, i) {
			return false
		}
	case r.wasAlerted(st, i, cluster.ImpactPossible): // A resolution follows every alert, regardless of subscriptions.
		return true
	case e.Reason.Cause != cluster.CauseOutage || isRepeatedShortOutage(st.Events[:i+1], e.Group):
		return false
	}
	return r.passesFilter(st, i, classifyEvent(st.Events, i, st.Nodes).kind)
}

// awaitsResolution reports whether st.Events[i] resolves a node or standby incident that the receiver was
// alerted to.
func (r Receiver) awaitsResolution(st cluster.State, i int) bool {
	end := classifyEvent(st.Events, i, st.Nodes)
	for j := i - 1; j >= 0 && end.over; j-- {
		if st.Events[j].Node != st.Events[i].Node {
			continue
		}
		switch n := classifyEvent(st.Events, j, st.Nodes); {
		case n.kind != end.kind || n.subject != end.subject:
		case n.over:
			return false
		case r.passesFilter(st, j, n.kind):
			return true
		}
	}
	return false
}

// passesFilter reports whether st.Events[i], of kind k, matches the subscription and is not suppressed by
// maintenance mode.
func (r Receiver) passesFilter(st cluster.State, i int, k Kind) bool {
	e := &st.Events[i]
	switch k {
	case Failed, Outage, Node, Standby: // These are expected in maintenance mode.
		if e.InMaintenance {
			return false
		}
	}
	return r.subscribesTo(k, e.Group)
}
