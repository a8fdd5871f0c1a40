package raft

import (
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	hraft "github.com/hashicorp/raft"

	"hacluster/internal/clock"
	"hacluster/internal/transport"
)

// A witness votes and never leads. It hands over entries that no running member has (DESIGN.md, Witnesses). Members
// allow that only if they are no majority without it, and package guest checks what it sends.

// trailing is how many entries are kept after a snapshot. A witness keeps many: it hands over entries, and no
// snapshots.
func trailing(cfg Config) uint64 {
	if cfg.Witness(cfg.Name) {
		return witnessTrailing
	}
	return trailingLogs
}

// witnessVisit is how long a member takes entries from a witness after that has refused to elect it.
const witnessVisit = 3 * time.Second

// ballots holds the answers of the others to this node's newest candidacy, and lets a witness in by them.
type ballots struct {
	*server

	mu      sync.Mutex
	answers map[hraft.ServerID]time.Time // of members and witnesses
	open    time.Time                    // until when a witness may hand entries over
	guests  []net.Conn                   // of witnesses, meanwhile
}

// RequestPreVote implements hraft.WithPreVote. A witness asks nobody. It refuses a member while it has not detected the
// loss of the leader yet. Another member would then become a candidate itself; a witness is asked again as long as this
// candidacy lasts.
func (t *theTransport) RequestPreVote(id hraft.ServerID, target hraft.ServerAddress, req *hraft.RequestPreVoteRequest,
	resp *hraft.RequestPreVoteResponse) error {
	<-t.srv.ready
	if t.srv.witness(t.srv.cfg.Name) {
		resp.Term = req.Term // not granted
		return nil
	}
	timeout := t.srv.raft.ReloadableConfig().HeartbeatTimeout
	for end := time.Now().Add(2 * timeout); ; {
		err := t.NetworkTransport.RequestPreVote(id, target, req, resp)
		if err != nil {
			return err
		}
		t.ballots.answered(id, resp.Granted)
		if resp.Term > req.Term {
			return t.believe(id, req.Term, resp.Term)
		}
		if resp.Granted || !t.srv.witness(string(id)) || !time.Now().Before(end) ||
			t.srv.raft.State() != hraft.Candidate {
			return nil
		}
		if !clock.Sleep(t.srv.ctx, timeout/10) {
			return nil
		}
	}
}

// RequestVote implements hraft.Transport.
func (t *theTransport) RequestVote(id hraft.ServerID, target hraft.ServerAddress, req *hraft.RequestVoteRequest,
	resp *hraft.RequestVoteResponse) error {
	if err := t.NetworkTransport.RequestVote(id, target, req, resp); err != nil {
		return err
	}
	return t.believe(id, req.Term, resp.Term)
}

// InstallSnapshot implements hraft.Transport.
func (t *theTransport) InstallSnapshot(id hraft.ServerID, target hraft.ServerAddress, req *hraft.InstallSnapshotRequest,
	resp *hraft.InstallSnapshotResponse, data io.Reader) error {
	if err := t.NetworkTransport.InstallSnapshot(id, target, req, resp, data); err != nil {
		return err
	}
	return t.believe(id, req.Term, resp.Term)
}

// mostTerms bounds how far a witness can raise the term at once. That is more than a cluster needs in its life, and so
// many such steps lead to the last term that no disk writes them.
const mostTerms = 1 << 32

var errTerm = errors.New("a node names a term that cannot be right: it may be a stolen witness")

// believe refuses an answer that a stolen witness has made up. One in a higher term deposes a leader and ends a
// candidacy, and after the highest term there is no other: nobody could ever lead again. A witness that has heard of an
// election is believed; one that says so all the time is not.
func (t *theTransport) believe(id hraft.ServerID, asked, answered uint64) error {
	//safeguard:witness-deposes
	if answered > asked && t.srv.witness(string(id)) && (answered-asked > mostTerms || !t.newer.Allow()) {
		return fmt.Errorf("%s: %w", id, errTerm)
	}
	return nil
}

// answered records the answer of a voter. If a witness refuses this node, and the responding members are no majority,
// the witness may hand entries over.
func (b *ballots) answered(id hraft.ServerID, granted bool) {
	voters := b.voters()
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	b.answers[id] = now
	here := 0
	for _, v := range voters {
		if name := string(v); name == b.cfg.Name || !b.witness(name) && now.Sub(b.answers[v]) < witnessVisit {
			here++
		}
	}
	if here > len(voters)/2 {
		b.open = time.Time{}
		for _, c := range b.guests {
			c.Close()
		}
		b.guests = nil
	} else if !granted && b.witness(string(id)) {
		b.open = now.Add(witnessVisit)
	}
}

// letIn decides whether another node may open a connection for requests, and whether it is a witness.
func (b *ballots) letIn(c net.Conn) (witness, ok bool) {
	peer, _ := transport.PeerOf(c)
	if !b.witness(peer.Name) {
		return false, true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	//safeguard:witness-stands
	if !time.Now().Before(b.open) {
		return true, false
	}
	b.guests = append(b.guests, c)
	return true, c.SetDeadline(b.open) == nil
}

// handOver has a witness send a candidate the entries that it lacks, if there is no leader who would. After a fault it
// waits for the next candidacy.
func (r *Raft) handOver(candidates <-chan hraft.RequestPreVoteRequest) {
	for {
		select {
		case <-r.ctx.Done():
			return
		case c := <-candidates:
			if !r.witness(r.cfg.Name) || r.Leader() != "" {
				continue
			}
			if own := r.Position(); own.Compare(Position{Term: c.LastLogTerm, Index: c.LastLogIndex}) > 0 {
				r.send(hraft.ServerID(c.ID), min(c.LastLogIndex, own.Index-1), own)
			}
		}
	}
}

// mostHanded is how many entries a witness sends at once.
const mostHanded = 256

// send sends the entries after prev, up to the end. It goes further back while the member has another entry at prev.
func (r *Raft) send(to hraft.ServerID, prev uint64, end Position) {
	for prev < end.Index {
		req := r.batch(prev, end)
		var resp hraft.AppendEntriesResponse
		if req == nil || r.trans.NetworkTransport.AppendEntries(to, hraft.ServerAddress(to), req, &resp) != nil {
			return
		}
		switch {
		case resp.Success:
			prev += uint64(len(req.Entries))
		case prev == 0:
			return
		default:
			prev--
		}
	}
}

// batch is the next entries after prev of the log with that end; nil: this node does not have them.
func (r *Raft) batch(prev uint64, end Position) *hraft.AppendEntriesRequest {
	req := &hraft.AppendEntriesRequest{RPCHeader: hraft.RPCHeader{ProtocolVersion: hraft.ProtocolVersionMax},
		Term: r.Term(), PrevLogEntry: prev, PrevLogTerm: r.termAt(prev)}
	for i := prev + 1; i <= min(end.Index, prev+mostHanded); i++ {
		l := new(hraft.Log)
		if r.store.read(i, l) != nil {
			return nil
		}
		req.Entries = append(req.Entries, l)
	}
	// A new leader may have replaced entries between two reads, and then the end too. A mixture is no leader's log.
	//safeguard:handed-over-torn
	if r.termAt(end.Index) != end.Term {
		return nil
	}
	return req
}

// sealedLog seals what this node writes as leader.
type sealedLog struct {
	*store
	srv *server
}

// StoreLog implements hraft.LogStore.
func (s sealedLog) StoreLog(l *hraft.Log) error { return s.StoreLogs([]*hraft.Log{l}) }

// StoreLogs implements hraft.LogStore.
func (s sealedLog) StoreLogs(logs []*hraft.Log) error {
	if keys := s.srv.cfg.Seals(); len(keys) > 0 {
		<-s.srv.ready
		if s.srv.raft.State() == hraft.Leader {
			for _, l := range logs {
				Seal(keys, l)
			}
		}
	}
	return s.store.StoreLogs(logs)
}
