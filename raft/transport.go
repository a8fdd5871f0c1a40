package raft

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	hraft "github.com/hashicorp/raft"
	"golang.org/x/time/rate"

	"hacluster/internal/base/backoff"
	"hacluster/internal/base/clock"
)

// peerTransport extends the library's transport. It restricts witnesses (see witness.go), feeds the commit
// hints, and retries failed replication itself. The library would back off for up to 10 s, which would delay
// a returning node.
type peerTransport struct {
	*hraft.NetworkTransport
	node        *Raft
	stream      *streamLayer
	admission   *witnessAdmission
	witnessVote witnessVote
	pacer       heartbeatPacer
	termRaises  *rate.Limiter // limits responses from witnesses that have a higher term
	rejections  *rate.Limiter // limits retries after a witness has rejected entries

	lastClaim atomic.Pointer[leaderClaim] // from the latest heartbeat; may be nil

	mu              sync.Mutex
	lastResponse    map[hraft.ServerID]time.Time
	transferStarted time.Time // start of the last leadership transfer
}

var (
	errDiskHung = errors.New("the disk of this node hangs or refuses writes")
	errDeposed  = errors.New("this node has seen a newer term")
)

// transferWindow is how long replication is not retried after a leadership transfer starts. During a transfer
// the library waits for replication to succeed or fail. Endless retries would block the next transfer and all
// proposals.
const transferWindow = 15 * time.Second

func newPeerTransport(node *Raft, logger hclog.Logger) *peerTransport {
	t := &peerTransport{
		node:         node,
		stream:       newStreamLayer(node.cfg, node, node.guard),
		admission:    &witnessAdmission{node: node, lastResponse: map[hraft.ServerID]time.Time{}},
		pacer:        heartbeatPacer{origin: time.Now()},
		termRaises:   rate.NewLimiter(rate.Every(10*time.Second), 20),
		rejections:   rate.NewLimiter(10, 256),
		lastResponse: map[hraft.ServerID]time.Time{},
	}
	t.pacer.setTiming(node.cfg.Timing, node.cfg.Timing)
	t.stream.admission = t.admission
	t.stream.witnessProxy = newWitnessProxy(t.stream.ctx, logger, node.IsDiskHung)
	t.NetworkTransport = hraft.NewNetworkTransportWithConfig(&hraft.NetworkTransportConfig{
		Logger:          logger,
		Stream:          t.stream,
		MaxPool:         maxPooledConns,
		MaxRPCsInFlight: 1, // Pipelining is off. Batching is enough for this little traffic.
		Timeout:         rpcTimeout,
	})
	return t
}

// Consumer implements hraft.Transport.
func (t *peerTransport) Consumer() <-chan hraft.RPC { return t.stream.witnessProxy.requests }

// receiveLoop passes incoming requests to the library until the transport is closed.
func (t *peerTransport) receiveLoop() {
	t.stream.witnessProxy.run(t.NetworkTransport.Consumer(), t.node.guard.checkRequest,
		backfillValidator{raft: t.node.raft, readEntry: t.node.store.read, sealKeys: t.node.cfg.SealKeys})
}

// AppendEntries implements hraft.Transport. A heartbeat is sent once. Replication is repeated until the peer
// responds or shouldRetry returns false.
func (t *peerTransport) AppendEntries(id hraft.ServerID, target hraft.ServerAddress, req *hraft.AppendEntriesRequest,
	resp *hraft.AppendEntriesResponse) error {
	<-t.node.ready
	if isWitnessStore(id) {
		return t.appendToWitnessStore(id, req, resp)
	}

	if isHeartbeat(req) {
		if wait := t.pacer.takeDelay(id, req.Term); wait > 0 {
			// A heartbeat of a former leader would postpone the election of its successor.
			isOpen := clock.Sleep(t.node.ctx, wait)
			if !isOpen || !t.node.hints.isLeaderIn(req.Term) {
				return errSteppedDown
			}
		}
	}

	var delay time.Duration
	for {
		// The library keeps sending heartbeats while the leader's disk hangs, although it cannot commit anything.
		// Sending nothing makes the followers elect another leader. An only voter has no successor, and its silence
		// would make the other member report it as lost.
		//
		//safeguard:hung-disk-leads
		if t.node.IsDiskHung() && len(t.node.voters()) > 1 {
			return errDiskHung
		}
		err := t.appendOnce(id, target, req, resp)
		if err == nil {
			t.recordResponse(id, req, resp)
			return t.throttleWitnessRejection(id, req, resp)
		}
		if isHeartbeat(req) || !t.shouldRetry(id, req.Term) {
			return err
		}
		delays := backoff.Policy{Initial: 10 * time.Millisecond, Max: t.node.timing.Load().RaftHeartbeat / 2}
		delay = delays.Next(delay)
		if !clock.Sleep(t.node.ctx, delay) {
			return errors.Join(err, t.node.Err())
		}
	}
}

// isHeartbeat recognizes a heartbeat in the same way as the library's transport.
func isHeartbeat(req *hraft.AppendEntriesRequest) bool {
	return req.PrevLogEntry == 0 && len(req.Entries) == 0 && req.LeaderCommitIndex == 0
}

// appendOnce sends one request and validates the term of the response.
func (t *peerTransport) appendOnce(id hraft.ServerID, target hraft.ServerAddress, req *hraft.AppendEntriesRequest,
	resp *hraft.AppendEntriesResponse) error {
	sent := time.Now()
	if err := t.NetworkTransport.AppendEntries(id, target, req, resp); err != nil {
		return err
	}
	if isHeartbeat(req) && resp.Term > req.Term {
		return errDeposed // The library would count the response as contact with a follower.
	}
	if isHeartbeat(req) && resp.Success {
		t.pacer.recordSuccess(id, req.Term, sent)
	}
	return t.checkResponseTerm(id, req.Term, resp.Term)
}

// recordResponse records that a peer is responsive, and what the response reveals about its log.
func (t *peerTransport) recordResponse(id hraft.ServerID, req *hraft.AppendEntriesRequest,
	resp *hraft.AppendEntriesResponse) {
	t.mu.Lock()
	t.lastResponse[id] = time.Now()
	t.mu.Unlock()
	switch {
	case resp.Success && !isHeartbeat(req):
		t.node.hints.recordAck(id, req)
	case !resp.Success && resp.Term == req.Term:
		maxApplied := t.node.cfg.MaxApplied(string(id))
		t.node.hints.recordRejection(id, resp.LastLog, maxApplied)
		if resp.LastLog > 0 && resp.LastLog < maxApplied { // The log of a rejoining node is empty.
			t.node.guard.recordRevert(string(id))
		}
	}
}

// throttleWitnessRejection applies a rate limit if a witness has rejected entries, because the library may retry
// immediately and forever. An honest witness rejects once when it returns, and once for each uncommitted entry that
// it must discard.
func (t *peerTransport) throttleWitnessRejection(id hraft.ServerID, req *hraft.AppendEntriesRequest,
	resp *hraft.AppendEntriesResponse) error {
	rejectedEntries := !resp.Success && !isHeartbeat(req) && resp.Term <= req.Term
	if rejectedEntries && t.node.isWitness(string(id)) {
		return t.rejections.Wait(t.node.ctx)
	}
	return nil
}

// sinceLastResponse returns the time since a peer last responded to AppendEntries. It is huge if the peer
// never did.
func (t *peerTransport) sinceLastResponse(id hraft.ServerID) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Since(t.lastResponse[id])
}

func (t *peerTransport) recordTransferStart() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.transferStarted = time.Now()
}

// shouldRetry reports whether this node is still the leader in term, is not transferring leadership, and
// still has the peer in its configuration.
func (t *peerTransport) shouldRetry(id hraft.ServerID, term uint64) bool {
	t.mu.Lock()
	transferStarted := t.transferStarted
	t.mu.Unlock()
	hr := t.node.raft
	if time.Since(transferStarted) < transferWindow {
		return false
	}
	if hr.State() != hraft.Leader || hr.CurrentTerm() != term {
		return false
	}
	f := hr.GetConfiguration()
	if f.Error() != nil {
		return false
	}
	for _, s := range f.Configuration().Servers {
		if s.ID == id {
			return true
		}
	}
	return false
}
