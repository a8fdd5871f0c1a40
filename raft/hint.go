package raft

import (
	"sync"
	"time"

	hraft "github.com/hashicorp/raft"
)

// hinter notifies the followers at once that an entry is committed. The library does so with its next AppendEntries,
// up to twice CommitTimeout later. For a node that waits to act, that would be the largest part of a planned move.
//
// The hint is an AppendEntries without entries whose PrevLogEntry and LeaderCommitIndex are both the committed entry.
// DESIGN.md explains why only the latency changes.
//
// A follower gets it when the entry is committed and the follower has acknowledged it. Earlier it would refuse the
// hint.
type hinter struct {
	*server
	trans *hraft.NetworkTransport

	mu     sync.Mutex
	closed bool
	newest entry // newest committed entry that a hint was requested for
	peers  map[hraft.ServerID]*hintPeer
	wg     sync.WaitGroup
}

type entry struct{ index, term uint64 }

// hintPeer sends one hint at a time, always the newest.
type hintPeer struct {
	has   uint64 // newest entry it acknowledged
	term  uint64 // in this term
	knows uint64 // newest commit index that was sent to it
	busy  bool
	// the end of its log is before what it had applied: an older disk was put in place, with which it votes
	older bool
}

// committed records an entry of the current term that this node, as the leader, knows to be committed.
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

// stored records that a peer acknowledged a replication request of this node.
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

// refused records that the log of a peer ends at an entry before the one that a request follows. knew is the newest
// entry that the peer is known to have applied, by any of its processes.
func (h *hinter) refused(id hraft.ServerID, end, knew uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if p := h.peer(id); end < knew && !p.older {
		p.older = true
		h.cfg.Log.Warn("a node has lost what it had confirmed: was its disk restored from a backup or a snapshot?",
			"node", id, "log_ends", end, "had_applied", knew)
	}
}

// older reports whether a peer has come back with an older log than it had.
func (h *hinter) older(id hraft.ServerID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.peer(id).older
}

// acknowledged is the newest entry of this term that a peer is known to have.
func (h *hinter) acknowledged(id hraft.ServerID) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.peer(id).has
}

// Remind sends a node the commit index after its restart, or after a lost hint. The node has the entries on its disk,
// but does not know which are committed; the library would tell it up to twice CommitTimeout later. Leader only; best
// effort.
func (r *Raft) Remind(node string) {
	index, term := r.raft.CommitIndex(), r.Term()
	var l hraft.Log
	if r.store.read(index, &l) != nil || l.Term != term || !r.hints.leads(term) {
		return
	}
	r.hints.resend(hraft.ServerID(node), entry{index, term})
}

// resend sends a peer the newest hint, even if it has been sent before.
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

// forget clears the mark that a peer had an older log. What the peer has acknowledged is cleared only if it was
// removed: a peer without an acknowledged entry gets no hint, not even the one that it votes now.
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

// kick starts sending if a hint is due. h.mu is held.
func (h *hinter) kick(id hraft.ServerID, p *hintPeer) {
	if !h.closed && !p.busy && h.due(p) {
		p.busy = true
		h.wg.Go(func() { h.send(id, p) })
	}
}

// due reports whether a peer has the newest committed entry, and has not been sent that it is committed.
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
		p.knows = e.index // sent, or left to ordinary replication
		h.mu.Unlock()
		if h.leads(e.term) {
			h.tell(id, e)
		}
	}
}

// tell sends one hint. Best effort: neither the answer nor an error changes anything here. The pool may hold
// connections to a process that has ended; each fails once.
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
		LeaderCommitIndex: e.index, // never more than PrevLogEntry: later entries on the follower are unproven
	}
}

func (h *hinter) close() {
	h.mu.Lock()
	h.closed = true
	h.mu.Unlock()
	h.wg.Wait()
}

// Stored returns the latest index that a node has confirmed to this leader as written to its disk.
func (r *Raft) Stored(node string) uint64 {
	term := r.Term()
	r.hints.mu.Lock()
	defer r.hints.mu.Unlock()
	if p := r.hints.peer(hraft.ServerID(node)); p.term == term {
		return p.has
	}
	return 0
}
