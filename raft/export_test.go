package raft

import hraft "github.com/hashicorp/raft"

// reloadTrailing returns r's configuration with TrailingLogs set to n.
func reloadTrailing(r *Raft, n uint64) hraft.ReloadableConfig {
	c := r.raft.ReloadableConfig()
	c.TrailingLogs = n
	return c
}
