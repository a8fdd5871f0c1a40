package raft

import (
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	hraft "github.com/hashicorp/raft"

	"hacluster/internal/base/clock"
	"hacluster/internal/peer/transport"
)

// A witness votes but never leads. If it has entries that no running member has, it sends them to a
// candidate, which is called backfill. A member accepts backfill only while the members lack quorum without
// the witness, and validates every request. See "Witnesses" in DESIGN.md.

// trailingLogsFor returns how many entries to keep after a snapshot. A witness keeps more, because backfill
// cannot use snapshots.
func trailingLogsFor(cfg Config) uint64 {
	if cfg.IsWitness(cfg.Name) {
		return witnessTrailingLogs
	}
	return trailingLogs
}

// backfillWindow is how long a member accepts backfill after a witness has denied it a pre-vote. It is also
// how long another member counts as reachable after a pre-vote response.
const backfillWindow = 3 * time.Second

// witnessAdmission uses the responses to this node's pre-vote requests to decide whether a witness may
// connect.
type witnessAdmission struct {
	node *Raft

	mu           sync.Mutex
	lastResponse map[hraft.ServerID]time.Time
	admitUntil   time.Time  // end of the backfill window
	conns        []net.Conn // admitted connections from witnesses
}

// RequestPreVote implements hraft.WithPreVote. On a witness it denies the request locally, so a witness never
// starts an election.
//
// A voter denies pre-votes until it has noticed the loss of the leader. A member then becomes a candidate
// itself, but a witness does not, so the request to a witness is repeated during the candidacy.
func (t *peerTransport) RequestPreVote(id hraft.ServerID, target hraft.ServerAddress, req *hraft.RequestPreVoteRequest,
	resp *hraft.RequestPreVoteResponse) error {
	<-t.node.ready
	if t.node.isWitness(t.node.cfg.Name) {
		resp.Term = req.Term // Granted stays false.
		return nil
	}
	if isWitnessStore(id) {
		resp.Term, resp.Granted = req.Term, t.preVoteOfWitnessStore(id)
		return nil
	}
	timeout := t.node.raft.ReloadableConfig().HeartbeatTimeout
	deadline := time.Now().Add(2 * timeout)
	for {
		err := t.NetworkTransport.RequestPreVote(id, target, req, resp)
		if err != nil {
			return err
		}
		t.admission.recordPreVote(id, resp.Granted)
		if resp.Term > req.Term {
			return t.checkResponseTerm(id, req.Term, resp.Term)
		}
		if resp.Granted || !t.node.isWitness(string(id)) {
			return nil
		}
		if !time.Now().Before(deadline) || t.node.raft.State() != hraft.Candidate {
			return nil
		}
		if !clock.Sleep(t.node.ctx, timeout/10) {
			return nil
		}
	}
}

// RequestVote implements hraft.Transport.
func (t *peerTransport) RequestVote(id hraft.ServerID, target hraft.ServerAddress, req *hraft.RequestVoteRequest,
	resp *hraft.RequestVoteResponse) error {
	if isWitnessStore(id) {
		resp.Term = req.Term
		resp.Granted, _ = t.witnessVote.isHeld(id)
		return nil
	}
	if err := t.NetworkTransport.RequestVote(id, target, req, resp); err != nil {
		return err
	}
	return t.checkResponseTerm(id, req.Term, resp.Term)
}

// InstallSnapshot implements hraft.Transport.
func (t *peerTransport) InstallSnapshot(id hraft.ServerID, target hraft.ServerAddress,
	req *hraft.InstallSnapshotRequest,
	resp *hraft.InstallSnapshotResponse, data io.Reader) error {
	if isWitnessStore(id) {
		err := t.awaitWitnessVote(id, req.Term)
		resp.Term, resp.Success = req.Term, err == nil
		return err
	}
	if err := t.NetworkTransport.InstallSnapshot(id, target, req, resp, data); err != nil {
		return err
	}
	return t.checkResponseTerm(id, req.Term, resp.Term)
}

// maxTermIncrease limits how far one response from a witness can raise the term. No cluster has that many
// elections, and exhausting the 64-bit term in such steps would take billions of disk writes.
const maxTermIncrease = 1 << 32

var errImplausibleTerm = errors.New("a node sent an implausible Raft term, so the node may be a compromised witness")

// checkResponseTerm rejects a response in which a witness raises the term too far or too often. A higher term
// deposes a leader and aborts a candidacy, and the maximum term would prevent all future elections. An honest
// witness stays within the limits, but a compromised one might not.
func (t *peerTransport) checkResponseTerm(id hraft.ServerID, requestTerm, responseTerm uint64) error {
	//safeguard:witness-deposes
	if responseTerm <= requestTerm || !t.node.isWitness(string(id)) {
		return nil
	}
	if responseTerm-requestTerm > maxTermIncrease {
		return fmt.Errorf("%s: %w", id, errImplausibleTerm)
	}
	if allowed := t.termRaises.Allow(); !allowed {
		return fmt.Errorf("%s: %w", id, errImplausibleTerm)
	}
	return nil
}

// recordPreVote records a voter's response. It opens the backfill window if a witness denies the pre-vote
// while the reachable members lack quorum, and closes the window as soon as they have quorum.
func (a *witnessAdmission) recordPreVote(id hraft.ServerID, granted bool) {
	voters := a.node.voters()
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	a.lastResponse[id] = now
	reachableMembers := 0
	for _, voter := range voters {
		isSelf := string(voter) == a.node.cfg.Name
		isReachableMember := !a.node.isWitness(string(voter)) && now.Sub(a.lastResponse[voter]) < backfillWindow
		if isSelf || isReachableMember {
			reachableMembers++
		}
	}
	if reachableMembers > len(voters)/2 {
		a.admitUntil = time.Time{}
		for _, c := range a.conns {
			c.Close()
		}
		a.conns = nil
	} else if !granted && a.node.isWitness(string(id)) {
		a.admitUntil = now.Add(backfillWindow)
	}
}

// admit reports whether a connection comes from a witness and whether it may send requests. Members always
// may. A witness's connection expires with the backfill window.
func (a *witnessAdmission) admit(c net.Conn) (witness, ok bool) {
	if !a.node.isWitness(a.peerName(c)) {
		return false, true
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	//safeguard:witness-stands
	if !time.Now().Before(a.admitUntil) {
		return true, false
	}
	a.conns = append(a.conns, c)
	return true, c.SetDeadline(a.admitUntil) == nil
}

// peerName returns the name in the certificate of the node at the other end of c.
func (a *witnessAdmission) peerName(c net.Conn) string {
	if a.node.cfg.peerName != nil {
		return a.node.cfg.peerName(c)
	}
	peer, _ := transport.PeerOf(c)
	return peer.Name
}

// backfillLoop sends missing entries to each candidate whose log is behind, if this node is a witness and
// knows no leader. A failed backfill is retried at the next pre-vote request.
func (r *Raft) backfillLoop(candidates <-chan hraft.RequestPreVoteRequest) {
	for {
		select {
		case <-r.ctx.Done():
			return
		case c := <-candidates:
			if !r.isWitness(r.cfg.Name) || r.Leader() != "" {
				continue
			}
			if own := r.Position(); own.Compare(Position{Term: c.LastLogTerm, Index: c.LastLogIndex}) > 0 {
				r.backfill(hraft.ServerID(c.ID), r.Term(), min(c.LastLogIndex, own.Index-1), own)
			}
		}
	}
}

// maxBackfillBatch is the maximum number of entries in one backfill request.
const maxBackfillBatch = 256

// backfill sends a member the entries after index prev, up to end. It moves prev back until the member's log
// matches.
func (r *Raft) backfill(to hraft.ServerID, term, prev uint64, end Position) {
	for prev < end.Index {
		req := r.backfillRequest(term, prev, end)
		if req == nil {
			return
		}
		var resp hraft.AppendEntriesResponse
		if err := r.trans.NetworkTransport.AppendEntries(to, hraft.ServerAddress(to), req, &resp); err != nil {
			return
		}
		switch {
		case resp.Success:
			prev += uint64(len(req.Entries))
		case prev == 0, resp.Term > term && !r.isWitness(r.cfg.Name): // A member ignores the term of a witness.
			return
		default:
			prev--
		}
	}
}

// backfillRequest returns a request with the next entries after index prev. It returns nil if they are
// unavailable, or if the log no longer contains the entry at end.
func (r *Raft) backfillRequest(term, prev uint64, end Position) *hraft.AppendEntriesRequest {
	req := &hraft.AppendEntriesRequest{RPCHeader: hraft.RPCHeader{ProtocolVersion: hraft.ProtocolVersionMax},
		Term: term, PrevLogEntry: prev, PrevLogTerm: r.termAt(prev)}
	for i := prev + 1; i <= min(end.Index, prev+maxBackfillBatch); i++ {
		l := new(hraft.Log)
		if err := r.store.read(i, l); err != nil {
			return nil
		}
		req.Entries = append(req.Entries, l)
	}
	// A new leader may have replaced entries between the reads, which would also have replaced the last one.
	// A mixture of two logs must not be sent.
	//safeguard:handed-over-torn
	if r.termAt(end.Index) != end.Term {
		return nil
	}
	return req
}

// sealingStore is a log store that seals the entries that this node writes as the leader, and adds all entries to the
// running hash.
type sealingStore struct {
	*store
	node *Raft
}

// StoreLog implements hraft.LogStore.
func (s sealingStore) StoreLog(l *hraft.Log) error { return s.StoreLogs([]*hraft.Log{l}) }

// StoreLogs implements hraft.LogStore.
func (s sealingStore) StoreLogs(logs []*hraft.Log) error {
	if keys := s.node.cfg.SealKeys(); len(keys) > 0 {
		<-s.node.ready
		if s.node.raft.State() == hraft.Leader {
			for _, l := range logs {
				sealEntry(keys, l)
			}
		}
	}
	if err := s.store.StoreLogs(logs); err != nil {
		return err
	}
	s.node.guard.onStored(logs)
	return nil
}
