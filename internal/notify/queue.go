package notify

import (
	"cmp"
	"slices"

	"hacluster/internal/cluster"
)

// maxWaiting bounds what waits for a receiver that takes nothing. Of more news only the newest are told later.
const maxWaiting = 100

// queue is what a receiver is still to be told.
type queue struct {
	waiting     []int  // events to be told, as indices into the history, oldest first
	omitted     int    // older ones that are left out; at most, if some are no longer in the history
	estimated   bool   // they are not in the history any more: not all of them may have been for this receiver
	lastOmitted uint64 // the newest event that is left out
	end         uint64 // the newest event of the history: nothing more is to be told up to here
}

// pending lists what a receiver has to be told after an event.
func (r Receiver) pending(st cluster.State, after uint64) queue {
	q := queue{end: st.Seq}
	first, _ := slices.BinarySearchFunc(st.Events, after+1,
		func(e cluster.Event, seq uint64) int { return cmp.Compare(e.Seq, seq) })
	if len(st.Events) > 0 && st.Events[0].Seq > after+1 {
		q.lastOmitted, q.estimated = st.Events[0].Seq-1, true
		q.omitted = int(q.lastOmitted - after)
	}
	for i := first; i < len(st.Events); i++ {
		if r.shouldNotify(st, i) {
			q.waiting = append(q.waiting, i)
		}
	}
	//safeguard:told-without-bound
	if excess := len(q.waiting) - maxWaiting; excess > 0 {
		q.lastOmitted = st.Events[q.waiting[excess-1]].Seq
		q.omitted, q.waiting = q.omitted+excess, q.waiting[excess:]
	}
	return q
}

// shouldNotify reports whether the receiver is told the event at i.
func (r Receiver) shouldNotify(st cluster.State, i int) bool {
	e := &st.Events[i]
	switch impact := e.Impact(); {
	case impact == cluster.ImpactNone:
		if endsQuorumLoss(e) && isRepeatedShortOutage(st.Events[:i+1], e.Group) {
			return false
		}
		if e.ChangesOwner() && e.Reason.Rule == cluster.RuleFailover && r.wasAlerted(st, i, cluster.ImpactOutage) {
			return false // one more try, of a group that is known to be down: its end is told
		}
		if e.InMaintenance && r.awaitsResolution(st, i) {
			return true
		}
	case impact != cluster.ImpactResolved:
		if r.wasAlerted(st, i, impact) && !newlyBlocked(st.Events, i) {
			return false
		}
	//safeguard:end-not-told
	case r.wasAlerted(st, i, cluster.ImpactPossible): // whatever kinds it wants: who was told of a trouble is told of its end
		return true
	case e.Reason.Cause != cluster.CauseOutage || isRepeatedShortOutage(st.Events[:i+1], e.Group):
		return false
	}
	return r.passesFilter(st, i, classifyEvent(st.Events, i, st.Nodes).kind)
}

// awaitsResolution reports whether the event at i ends a trouble of a node or a standby of which the receiver was told.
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

// passesFilter reports whether the receiver is told the event at i, which is news of this kind, if it is no repetition.
func (r Receiver) passesFilter(st cluster.State, i int, k Kind) bool {
	e := &st.Events[i]
	switch k {
	case Failed, Outage, Node, Standby: // who works on it knows
		if e.InMaintenance {
			return false
		}
	}
	return r.subscribesTo(k, e.Group)
}
