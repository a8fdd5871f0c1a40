package lab

import (
	"net/netip"
	"slices"
	"time"
)

// HoldEvent is one change of who holds an address, or of who can be heard.
type HoldEvent struct {
	At        time.Time
	Node      string
	Addr      netip.Addr // zero when the node's reachability changed, not an address
	Held      bool       // of Addr: the node has it
	Reachable bool       // clients can hear the node (power, cable, silence)
}

// Overlap is a time in which several nodes held one address.
type Overlap struct {
	Addr     netip.Addr
	From, To time.Time // To is the report's time while it lasts
	Nodes    []string
}

// OwnershipReport says who held the observed addresses since an instant.
type OwnershipReport struct {
	TotalOverlap time.Duration // total time in which two or more nodes that clients can hear held an address, answering or not
	Overlaps     []Overlap     // its parts
	Timeline     []HoldEvent   // everything seen in the interval
	// longest time between two looks, 0 when all were on time; an overlap shorter than that may be missed
	LongestGap time.Duration
}

type nodeAddr struct {
	node string
	addr netip.Addr
}

// ownershipHistory folds events into reports. It is a plain value for one goroutine.
type ownershipHistory struct {
	addrs  []netip.Addr
	events []HoldEvent // in order of time
}

// report walks all events: what held before since is part of what holds after.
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

// addOverlap adds one, or makes the last one of the address longer.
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
