package lab

import (
	"net/netip"
	"slices"
	"time"
)

// A HoldEvent records that a node gained or lost an address, or that its reachability changed.
type HoldEvent struct {
	At        time.Time
	Node      string
	Addr      netip.Addr // zero for a change of reachability
	Held      bool       // whether the node has Addr
	Reachable bool       // whether clients can reach the node; valid only if Addr is zero
}

// An Overlap is an interval in which several nodes held, or answered for, one address.
type Overlap struct {
	Addr     netip.Addr
	From, To time.Time // To is the time of the report if the overlap has not ended
	Nodes    []string
}

// An OwnershipReport describes which nodes had the observed addresses configured during an interval.
type OwnershipReport struct {
	TotalOverlap time.Duration // time in which several reachable nodes had one address, even if filtered
	Overlaps     []Overlap     // the individual overlaps
	Timeline     []HoldEvent   // all events in the interval
	// LongestGap is the longest time between two reads of events, or 0 if all reads were on time. Shorter
	// overlaps may be missed.
	LongestGap time.Duration
}

type nodeAddr struct {
	node string
	addr netip.Addr
}

// ownershipHistory holds the events from which reports are computed. It is not safe for concurrent use.
type ownershipHistory struct {
	addrs  []netip.Addr
	events []HoldEvent // sorted by time
}

// report summarizes the interval from since to now. It also replays the earlier events, which determine the
// initial state.
func (o *ownershipHistory) report(since, now time.Time) (r OwnershipReport) {
	held, reachable := map[nodeAddr]bool{}, map[string]bool{}
	at := since
	advanceTo := func(to time.Time) {
		if !to.After(at) {
			return
		}
		for _, a := range o.addrs {
			var holders []string
			for k, v := range held {
				if v && k.addr == a && reachable[k.node] {
					holders = append(holders, k.node)
				}
			}
			if len(holders) > 1 {
				slices.Sort(holders)
				r.TotalOverlap += to.Sub(at)
				r.addOverlap(Overlap{Addr: a, From: at, To: to, Nodes: holders})
			}
		}
		at = to
	}
	for _, e := range o.events {
		if e.At.After(now) {
			break
		}
		advanceTo(e.At)
		if e.Addr.IsValid() {
			held[nodeAddr{e.Node, e.Addr}] = e.Held
		} else {
			reachable[e.Node] = e.Reachable
		}
		if !e.At.Before(since) {
			r.Timeline = append(r.Timeline, e)
		}
	}
	advanceTo(now)
	return r
}

// addOverlap appends o, or extends the latest overlap of the same address if o continues it.
func (r *OwnershipReport) addOverlap(o Overlap) {
	for i := range slices.Backward(r.Overlaps) {
		if last := &r.Overlaps[i]; last.Addr == o.Addr {
			if last.To.Equal(o.From) && slices.Equal(last.Nodes, o.Nodes) {
				last.To = o.To
				return
			}
			break
		}
	}
	r.Overlaps = append(r.Overlaps, o)
}
