package conns

import (
	"cmp"
	"slices"
)

// MaxTickles bounds the connections of one address that are recorded in case its owner is lost. The newest are kept.
const MaxTickles = 4096

// Waiting is a connection in which the other side may wait for this node.
type Waiting struct {
	Conn
	Cookie uint64 // of this one socket, never used again
}

// AgeTracker finds the newest connections of an address, because the kernel does not report their age: it compares each
// list with the one before. The zero value is ready.
type AgeTracker struct {
	look  uint64
	since map[uint64]uint64 // cookie -> number of the list in which it first appeared
}

// Newest returns at most MaxTickles of the connections found. The order is the same for the same connections.
func (a *AgeTracker) Newest(found []Waiting) []Conn {
	a.look++
	since := make(map[uint64]uint64, len(found))
	for _, w := range found {
		if since[w.Cookie] = a.look; a.since[w.Cookie] != 0 {
			since[w.Cookie] = a.since[w.Cookie]
		}
	}
	a.since = since
	found = slices.Clone(found)
	slices.SortFunc(found, func(x, y Waiting) int {
		return cmp.Or(cmp.Compare(since[x.Cookie], since[y.Cookie]), cmp.Compare(x.Cookie, y.Cookie))
	})
	//safeguard:tickle-oldest
	found = found[max(0, len(found)-MaxTickles):]
	conns := make([]Conn, len(found))
	for i, w := range found {
		conns[i] = w.Conn
	}
	return conns
}
