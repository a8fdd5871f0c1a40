package raft

import (
	"time"

	hraft "github.com/hashicorp/raft"
)

// A node whose disk hangs or refuses writes is stalled: the library waits in a call to the store. See "Disk failures" in
// DESIGN.md.

// IsDiskHung reports whether a write to the store has failed and is being retried, or has been blocked for more than
// two seconds. The library makes no progress in that time.
func (r *Raft) IsDiskHung() bool { return r.store.isHung() }

// LogWriteTime returns how long this server's disk took to store the latest log entries, or how long the write in
// progress has taken if that is longer.
func (r *Raft) LogWriteTime() time.Duration {
	var current time.Duration
	if began := r.store.writeStarted.Load(); began != nil {
		current = time.Since(*began)
	}
	return max(current, time.Duration(r.store.logWriteTime.Load()))
}

// DiskError returns why the store cannot be written, or nil. The server resumes by itself when the disk works again.
func (r *Raft) DiskError() error {
	if err := r.store.diskErr.Load(); err != nil {
		return *err
	}
	return nil
}

// onDiskChange is called when writes begin to fail, and with nil when they succeed again.
func (r *Raft) onDiskChange(err error) {
	if err != nil {
		r.cfg.Log.Error("failed to store the cluster state; services keep running, and had retries until the disk works", "err", err)
	} else {
		r.cfg.Log.Info("the disk works again; the cluster state was copied to a new file")
	}
	r.notifyLeadershipChange()
}

// leaderClaim is the sender and the term of a heartbeat.
type leaderClaim struct {
	id   hraft.ServerID
	term uint64
}

// leaderWhileStalled returns the leader whose heartbeats a stalled node receives, or "". The library would name that
// leader only after it has stored the term.
func (r *Raft) leaderWhileStalled() hraft.ServerID {
	claim := r.trans.lastClaim.Load()
	if claim == nil || !r.IsDiskHung() || claim.term < r.Term() {
		return ""
	}
	return claim.id
}

// SetHeartbeatHandler implements hraft.Transport. The library handles each heartbeat in the goroutine of its
// connection. A stalled node rejects the heartbeats that need a write. Otherwise their connections would accumulate,
// and their terms would later be stored in any order.
func (t *peerTransport) SetHeartbeatHandler(handle func(hraft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(rpc hraft.RPC) {
		<-t.node.ready
		req := rpc.Command.(*hraft.AppendEntriesRequest)
		if req.Term >= t.node.Term() {
			t.lastClaim.Store(&leaderClaim{hraft.ServerID(req.ID), req.Term})
		}

		needsWrite := req.Term > t.node.Term() || t.node.raft.State() != hraft.Follower
		if needsWrite && t.node.IsDiskHung() {
			rpc.Respond(nil, errDiskHung)
			return
		}
		handle(rpc)
	})
}
