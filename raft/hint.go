package raft

import (
	"sync"
	"time"

	hraft "github.com/hashicorp/raft"
)

// hinter sends commit hints, which notify followers immediately that an entry is committed. The library does
// that only with its next AppendEntries, up to twice CommitTimeout later, and that delay would dominate a
// switchover.
//
// A hint is an AppendEntries request without entries in which PrevLogEntry and LeaderCommitIndex both name
// the committed entry. It is sent after the follower has acknowledged the entry, because the follower would
// reject it earlier. DESIGN.md explains why hints affect only latency.
type hinter struct {
	node  *Raft
	trans *hraft.NetworkTransport

	mu     sync.Mutex
	closed bool
	latest entryID // the latest committed entry to announce
	peers  map[hraft.ServerID]*hintPeer
	wg     sync.WaitGroup
}

type entryID struct{ index, term uint64 }

func (e entryID) isAfter(other entryID) bool {
	if e.term != other.term {
		return e.term > other.term
	}
	return e.index > other.index
}

// hintPeer is the leader's record of one follower.
type hintPeer struct {
	matchIndex uint64 // highest index that the peer has acknowledged
	term       uint64 // term in which matchIndex was acknowledged
	sentCommit uint64 // highest commit index sent to the peer
	sending    bool
	// rolledBack means that the peer has lost entries that it had applied (see Server.RolledBack).
	rolledBack bool
}

// recordCommit announces a committed entry to the followers, if this node is still the leader in the entry's
// term.
func (h *hinter) recordCommit(index, term uint64) {
	if !h.isLeaderIn(term) {
		return
	}
	f := h.node.raft.GetConfiguration()
	if f.Error() != nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if term < h.latest.term || index <= h.latest.index {
		return
	}
	h.latest = entryID{index, term}
	for _, s := range f.Configuration().Servers {
		if s.ID != hraft.ServerID(h.node.cfg.Name) {
			h.sendIfDue(s.ID, h.peer(s.ID))
		}
	}
}

// recordAck records that a peer accepted a replication request, and sends a hint if one is now due.
func (h *hinter) recordAck(id hraft.ServerID, req *hraft.AppendEntriesRequest) {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := h.peer(id)
	if req.Term < p.term {
		return
	}
	if req.Term > p.term {
		*p = hintPeer{term: req.Term, sending: p.sending, rolledBack: p.rolledBack}
	}
	p.matchIndex = max(p.matchIndex, req.PrevLogEntry+uint64(len(req.Entries)))
	p.sentCommit = max(p.sentCommit, req.LeaderCommitIndex)
	h.sendIfDue(id, p)
}

// recordRejection marks a peer as rolled back if its log ends before the highest index that it is known to have
// applied, including before a restart.
func (h *hinter) recordRejection(id hraft.ServerID, lastIndex, maxApplied uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if p := h.peer(id); lastIndex < maxApplied && !p.rolledBack {
		p.rolledBack = true
		h.node.cfg.Log.Warn("a node has lost log entries that it had acknowledged; check whether its disk was "+
			"restored from a backup or a snapshot",
			"node", id, "log_ends", lastIndex, "had_applied", maxApplied)
	}
}

// hasRolledBack reports whether a peer has lost entries that it had applied.
func (h *hinter) hasRolledBack(id hraft.ServerID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.peer(id).rolledBack
}

// matchIndex returns the highest index that a peer has acknowledged.
func (h *hinter) matchIndex(id hraft.ServerID) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.peer(id).matchIndex
}

// ResendCommitHint sends the commit index to a node that has restarted or missed a hint. Such a node has the
// entries but cannot apply them until the library's next message. It is best effort and does nothing on a
// follower.
func (r *Raft) ResendCommitHint(node string) {
	index, term := r.raft.CommitIndex(), r.Term()
	var l hraft.Log
	if err := r.store.read(index, &l); err != nil {
		return
	}
	if l.Term != term || !r.hints.isLeaderIn(term) {
		return
	}
	r.hints.resend(hraft.ServerID(node), entryID{index, term})
}

// resend sends a peer the latest hint, even if it has been sent before.
func (h *hinter) resend(id hraft.ServerID, e entryID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if e.isAfter(h.latest) {
		h.latest = e
	}
	p := h.peer(id)
	p.sentCommit = 0
	h.sendIfDue(id, p)
}

// clearRolledBack resets a peer's rolledBack flag. It keeps matchIndex, without which the peer would not get
// the hint for its own promotion.
func (h *hinter) clearRolledBack(id hraft.ServerID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.peer(id).rolledBack = false
}

// resetPeer discards everything that is known about the log of a removed peer.
func (h *hinter) resetPeer(id hraft.ServerID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := h.peer(id)
	*p = hintPeer{sending: p.sending}
}

// peer returns the record of a peer and creates it if necessary. The caller must hold h.mu.
func (h *hinter) peer(id hraft.ServerID) *hintPeer {
	p := h.peers[id]
	if p == nil {
		p = &hintPeer{}
		h.peers[id] = p
	}
	return p
}

// sendIfDue starts a sendLoop for the peer if a hint is due and none is running. The caller must hold h.mu.
func (h *hinter) sendIfDue(id hraft.ServerID, p *hintPeer) {
	if !h.closed && !p.sending && h.isDue(p) {
		p.sending = true
		h.wg.Go(func() { h.sendLoop(id, p) })
	}
}

// isDue reports whether a peer has the latest committed entry but has not been sent its commit index.
func (h *hinter) isDue(p *hintPeer) bool {
	return p.term == h.latest.term && p.matchIndex >= h.latest.index && p.sentCommit < h.latest.index
}

func (h *hinter) isLeaderIn(term uint64) bool { return h.node.IsLeader() && h.node.Term() == term }

// sendLoop sends a peer the latest hint until none is due.
func (h *hinter) sendLoop(id hraft.ServerID, p *hintPeer) {
	for {
		h.mu.Lock()
		e := h.latest
		if h.closed || !h.isDue(p) {
			p.sending = false
			h.mu.Unlock()
			return
		}
		p.sentCommit = e.index // If the hint is lost, regular replication makes up for it.
		h.mu.Unlock()
		if h.isLeaderIn(e.term) {
			h.sendHint(id, e)
		}
	}
}

// sendHint sends one hint and ignores the response. It retries briefly, because each pooled connection to a
// restarted peer fails once.
func (h *hinter) sendHint(id hraft.ServerID, e entryID) {
	started := time.Now()
	for try := 0; try <= maxPooledConns && time.Since(started) < h.node.timing.Load().RaftHeartbeat; try++ {
		var resp hraft.AppendEntriesResponse
		if err := h.trans.AppendEntries(id, hraft.ServerAddress(id), h.newRequest(e), &resp); err == nil {
			return
		}
	}
}

func (h *hinter) newRequest(e entryID) *hraft.AppendEntriesRequest {
	self := hraft.ServerID(h.node.cfg.Name)
	addr := h.trans.EncodePeer(self, hraft.ServerAddress(self))
	return &hraft.AppendEntriesRequest{
		RPCHeader:         hraft.RPCHeader{ProtocolVersion: hraft.ProtocolVersionMax, ID: []byte(self), Addr: addr},
		Term:              e.term,
		PrevLogEntry:      e.index,
		PrevLogTerm:       e.term,
		LeaderCommitIndex: e.index, // It must not exceed PrevLogEntry: the follower's later entries may be stale.
	}
}

func (h *hinter) close() {
	h.mu.Lock()
	h.closed = true
	h.mu.Unlock()
	h.wg.Wait()
}

// StoredIndex returns the highest index that a node has acknowledged to this leader in the current term, or
// 0.
func (r *Raft) StoredIndex(node string) uint64 {
	term := r.Term()
	r.hints.mu.Lock()
	defer r.hints.mu.Unlock()
	if p := r.hints.peer(hraft.ServerID(node)); p.term == term {
		return p.matchIndex
	}
	return 0
}
