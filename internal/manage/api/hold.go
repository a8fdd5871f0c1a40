package api

import "hacluster/internal/core/cluster"

// HoldStatus says whether the clients of a cold group wait, instead of getting an error, while it starts.
type HoldStatus struct {
	// True if the configuration lets clients wait after a move.
	Enabled bool `json:"enabled,omitempty"`
	// By member, why it cannot make clients wait.
	Unavailable map[string]string `json:"unavailable_on,omitempty"`
	// By member, the connections that wait there, and those that have waited since its agent started.
	Connections map[string]cluster.HeldConnections `json:"connections,omitempty"`
}

// WorksOn reports whether clients wait after a move to a member, or to any member if node is empty.
func (h HoldStatus) WorksOn(node string) bool {
	return h.Enabled && h.Unavailable[node] == "" && (node != "" || len(h.Unavailable) == 0)
}
