package cluster

// HeldConnections counts the client connections that a node has made wait while a service was starting. No decision depends
// on it.
type HeldConnections struct {
	Waiting int `json:"waiting,omitempty" format:"3"`
	Served  int `json:"served,omitempty" format:"3"`  // passed on to the service
	GaveUp  int `json:"gave_up,omitempty" format:"3"` // closed by the client
	Reset   int `json:"reset,omitempty" format:"3"`
}

// Total returns the number of connections that no longer wait.
func (h HeldConnections) Total() int { return h.Served + h.GaveUp + h.Reset }

// Plus returns the sum of two counts.
func (h HeldConnections) Plus(o HeldConnections) HeldConnections {
	return HeldConnections{Waiting: h.Waiting + o.Waiting, Served: h.Served + o.Served, GaveUp: h.GaveUp + o.GaveUp, Reset: h.Reset + o.Reset}
}

// Since returns what has been added to the totals after an earlier count.
func (h HeldConnections) Since(earlier HeldConnections) HeldConnections {
	return HeldConnections{Served: max(0, h.Served-earlier.Served), GaveUp: max(0, h.GaveUp-earlier.GaveUp), Reset: max(0, h.Reset-earlier.Reset)}
}
