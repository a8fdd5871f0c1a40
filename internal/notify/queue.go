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
	waiting []int  // events to be told, as indices into the history, oldest first
	left    int    // older ones that are left out; at most, if some are no longer in the history
	unsure  bool   // they are not in the history any more: not all of them may have been for this receiver
	upTo    uint64 // the newest event that is left out
	end     uint64 // the newest event of the history: nothing more is to be told up to here
}

// pending lists what a receiver has to be told after an event.
func (r Receiver) pending(st cluster.State, after uint64) queue {
	q := queue{end: st.Seq}
	first, _ := slices.BinarySearchFunc(st.Events, after+1,
		func(e cluster.Event, seq uint64) int { return cmp.Compare(e.Seq, seq) })
	if len(st.Events) > 0 && st.Events[0].Seq > after+1 {
		q.upTo, q.unsure = st.Events[0].Seq-1, true
		q.left = int(q.upTo - after)
	}
	for i := first; i < len(st.Events); i++ {
		if r.tells(st, i) {
			q.waiting = append(q.waiting, i)
		}
	}
	//safeguard:told-without-bound
	if more := len(q.waiting) - maxWaiting; more > 0 {
		q.upTo = st.Events[q.waiting[more-1]].Seq
		q.left, q.waiting = q.left+more, q.waiting[more:]
	}
	return q
}

// tells reports whether the receiver is told the event at i.
func (r Receiver) tells(st cluster.State, i int) bool {
	e := &st.Events[i]
	switch sign := e.Impact(); {
	case sign == cluster.ImpactNone:
		if leaderless(e) && recent(st.Events[:i+1], e.Group) {
			return false
		}
		if e.ChangesOwner() && e.Reason.Rule == cluster.RuleFailover && r.knows(st, i, cluster.ImpactOutage) {
			return false // one more try, of a group that is known to be down: its end is told
		}
		if e.InMaintenance && r.awaits(st, i) {
			return true
		}
	case sign != cluster.ImpactResolved:
		if r.knows(st, i, sign) && !newlyBlocked(st.Events, i) {
			return false
		}
	//safeguard:end-not-told
	case r.knows(st, i, cluster.ImpactPossible): // whatever kinds it wants: who was told of a trouble is told of its end
		return true
	case e.Reason.Cause != cluster.CauseOutage || recent(st.Events[:i+1], e.Group):
		return false
	}
	return r.hears(st, i, read(st.Events, i, st.Nodes).kind)
}

// awaits reports whether the event at i ends a trouble of a node or a standby of which the receiver was told.
func (r Receiver) awaits(st cluster.State, i int) bool {
	end := read(st.Events, i, st.Nodes)
	for j := i - 1; j >= 0 && end.over; j-- {
		if st.Events[j].Node != st.Events[i].Node {
			continue
		}
		switch n := read(st.Events, j, st.Nodes); {
		case n.kind != end.kind || n.subject != end.subject:
		case n.over:
			return false
		case r.hears(st, j, n.kind):
			return true
		}
	}
	return false
}

// hears reports whether the receiver is told the event at i, which is news of this kind, if it is no repetition.
func (r Receiver) hears(st cluster.State, i int, k Kind) bool {
	e := &st.Events[i]
	switch k {
	case Failed, Outage, Node, Standby: // who works on it knows
		if e.InMaintenance {
			return false
		}
	}
	return r.wants(k, e.Group)
}
