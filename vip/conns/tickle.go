package conns

import (
	"cmp"
	"slices"
)

// MaxTickles limits the connections per VIP that are recorded for tickle ACKs. The newest are kept.
const MaxTickles = 4096

// Waiting is a connection whose client may be waiting for a response.
type Waiting struct {
	Conn
	Cookie uint64 // the kernel's unique ID of the socket
}

// AgeTracker finds the newest connections of a VIP by comparing successive lists, because the kernel does not
// report the age of a connection. The zero value is ready to use.
type AgeTracker struct {
	generation uint64
	firstSeen  map[uint64]uint64 // maps a cookie to the generation in which it first appeared
}

// Newest records the current connections and returns up to MaxTickles of the newest, in a stable order.
func (a *AgeTracker) Newest(found []Waiting) []Conn {
	a.generation++
	firstSeen := make(map[uint64]uint64, len(found))
	for _, w := range found {
		firstSeen[w.Cookie] = cmp.Or(a.firstSeen[w.Cookie], a.generation)
	}
	a.firstSeen = firstSeen
	found = slices.Clone(found)
	slices.SortFunc(found, func(x, y Waiting) int {
		return cmp.Or(cmp.Compare(firstSeen[x.Cookie], firstSeen[y.Cookie]), cmp.Compare(x.Cookie, y.Cookie))
	})
	found = found[max(0, len(found)-MaxTickles):]
	conns := make([]Conn, len(found))
	for i, w := range found {
		conns[i] = w.Conn
	}
	return conns
}
