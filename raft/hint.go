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
	*server
	trans *hraft.NetworkTransport

	mu     sync.Mutex
	closed bool
	newest entry // the latest committed entry to announce
	peers  map[hraft.ServerID]*hintPeer
	wg     sync.WaitGroup
}

type entry struct{ index, term uint64 }

// hintPeer is the leader's record of one follower.
type hintPeer struct {
	has   uint64 // highest index that the peer has acknowledged
	term  uint64 // term in which matchIndex was acknowledged
	knows uint64 // highest commit index sent to the peer
	busy  bool
	// rolledBack means that the peer has lost entries that it had applied (see Server.RolledBack).
	older bool
}

// recordCommit announces a committed entry to the followers, if this node is still the leader in the entry's
// term.
func (h *hinter) committed(index, term uint64) {
	if !h.leads(term) {
		return
	}
	f := h.raft.GetConfiguration()
	if f.Error() != nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if term < h.newest.term || index <= h.newest.index {
		return
	}
	h.newest = entry{index, term}
	for _, s := range f.Configuration().Servers {
		if s.ID != hraft.ServerID(h.cfg.Name) {
			h.kick(s.ID, h.peer(s.ID))
		}
	}
}

// recordAck records that a peer accepted a replication request, and sends a hint if one is now due.
func (h *hinter) stored(id hraft.ServerID, req *hraft.AppendEntriesRequest) {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := h.peer(id)
	if req.Term < p.term {
		return
	}
	if req.Term > p.term {
		*p = hintPeer{term: req.Term, busy: p.busy, older: p.older}
	}
	p.has = max(p.has, req.PrevLogEntry+uint64(len(req.Entries)))
	p.knows = max(p.knows, req.LeaderCommitIndex)
	h.kick(id, p)
}

// recordRejection marks a peer as rolled back if its log ends before the highest index that it is known to have
// applied, including before a restart.
func (h *hinter) refused(id hraft.ServerID, end, knew uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if p := h.peer(id); end < knew && !p.older {
		p.older = true
		h.cfg.Log.Warn("a node has lost what it had confirmed: was its disk restored from a backup or a snapshot?",
			"node", id, "log_ends", end, "had_applied", knew)
	}
}

// hasRolledBack reports whether a peer has lost entries that it had applied.
func (h *hinter) older(id hraft.ServerID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.peer(id).older
}

// matchIndex returns the highest index that a peer has acknowledged.
func (h *hinter) acknowledged(id hraft.ServerID) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.peer(id).has
}

// ResendCommitHint sends the commit index to a node that has restarted or missed a hint. Such a node has the
// entries but cannot apply them until the library's next message. It is best effort and does nothing on a
// follower.
func (r *Raft) Remind(node string) {
	index, term := r.raft.CommitIndex(), r.Term()
	var l hraft.Log
	if r.store.read(index, &l) != nil || l.Term != term || !r.hints.leads(term) {
		return
	}
	r.hints.resend(hraft.ServerID(node), entry{index, term})
}

// resend sends a peer the latest hint, even if it has been sent before.
func (h *hinter) resend(id hraft.ServerID, e entry) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if e.term > h.newest.term || e.term == h.newest.term && e.index > h.newest.index {
		h.newest = e
	}
	p := h.peer(id)
	p.knows = 0
	h.kick(id, p)
}

// clearRolledBack resets a peer's rolledBack flag. It keeps matchIndex, without which the peer would not get
// the hint for its own promotion.
func (h *hinter) forget(id hraft.ServerID, removed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if p := h.peer(id); removed {
		*p = hintPeer{busy: p.busy}
	} else {
		p.older = false
	}
}

func (h *hinter) peer(id hraft.ServerID) *hintPeer {
	p := h.peers[id]
	if p == nil {
		p = &hintPeer{}
		h.peers[id] = p
	}
	return p
}

// sendIfDue starts a sendLoop for the peer if a hint is due and none is running. The caller must hold h.mu.
func (h *hinter) kick(id hraft.ServerID, p *hintPeer) {
	if !h.closed && !p.busy && h.due(p) {
		p.busy = true
		h.wg.Go(func() { h.send(id, p) })
	}
}

// isDue reports whether a peer has the latest committed entry but has not been sent its commit index.
func (h *hinter) due(p *hintPeer) bool {
	return p.term == h.newest.term && p.has >= h.newest.index && p.knows < h.newest.index
}

func (h *hinter) leads(term uint64) bool { return h.IsLeader() && h.Term() == term }

func (h *hinter) send(id hraft.ServerID, p *hintPeer) {
	for {
		h.mu.Lock()
		e := h.newest
		if h.closed || !h.due(p) {
			p.busy = false
			h.mu.Unlock()
			return
		}
		p.knows = e.index // If the hint is lost, regular replication makes up for it.
		h.mu.Unlock()
		if h.leads(e.term) {
			h.tell(id, e)
		}
	}
}

// sendHint sends one hint and ignores the response. It retries briefly, because each pooled connection to a
// restarted peer fails once.
func (h *hinter) tell(id hraft.ServerID, e entry) {
	begun := time.Now()
	for try := 0; try <= maxConns && time.Since(begun) < h.timing.Load().RaftHeartbeat; try++ {
		var resp hraft.AppendEntriesResponse
		if h.trans.AppendEntries(id, hraft.ServerAddress(id), h.request(e), &resp) == nil {
			return
		}
	}
}

func (h *hinter) request(e entry) *hraft.AppendEntriesRequest {
	self := hraft.ServerID(h.cfg.Name)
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
func (r *Raft) Stored(node string) uint64 {
	term := r.Term()
	r.hints.mu.Lock()
	defer r.hints.mu.Unlock()
	if p := r.hints.peer(hraft.ServerID(node)); p.term == term {
		return p.has
	}
	return 0
}
