package raft

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	hraft "github.com/hashicorp/raft"
	"golang.org/x/time/rate"

	"hacluster/internal/clock"
	"hacluster/internal/transport"
)

// streamLayer implements hraft.StreamLayer with node names as addresses. It tracks its connections, because
// the library neither closes them nor waits for their goroutines.
type streamLayer struct {
	name   string
	hello  string // first line on each connection: the cluster incarnation
	dialer Dialer
	ln     net.Listener
	dials  dialLimiter

	letIn        func(net.Conn) (witness, ok bool) // decides whether an incoming connection may send requests
	witnessProxy *witnessProxy                     // serves the connections of witnesses

	mu       sync.Mutex
	closed   bool
	conns    map[*trackedConn]struct{}
	accepted sync.WaitGroup // counts incoming connections, each served by a library goroutine
	ctx      context.Context
	cancel   context.CancelFunc

	// refusedBy holds the name of the last peer that rejected this node's certificate. A successful dial
	// clears it.
	refusedBy atomic.Value
}

type nodeAddr string

func (a nodeAddr) Network() string { return "node" }
func (a nodeAddr) String() string  { return string(a) }

func newStreamLayer(cfg Config, leads func() bool, callLimit func() time.Duration) *streamLayer {
	s := &streamLayer{name: cfg.Name, hello: cfg.Incarnation + "\n", dialer: cfg.Dialer, ln: cfg.Listener,
		conns: map[*trackedConn]struct{}{},
		dials: dialLimiter{isLeader: leads, timeout: callLimit}}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

type trackedConn struct {
	net.Conn
	untrack   func()
	once      sync.Once
	handshake func(net.Conn) error // if not nil, runs before the first Read
}

// Read implements net.Conn. It is not safe for concurrent use.
func (c *trackedConn) Read(b []byte) (int, error) {
	if handshake := c.handshake; handshake != nil {
		c.handshake = nil
		if err := handshake(c.Conn); err != nil {
			c.Conn.Close()
			return 0, err
		}
	}
	return c.Conn.Read(b)
}

func (c *trackedConn) Close() error {
	c.once.Do(c.untrack)
	return c.Conn.Close()
}

func (s *streamLayer) track(raw net.Conn, accepted bool) (*trackedConn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		raw.Close()
		return nil, net.ErrClosed
	}
	c := &trackedConn{Conn: raw}
	c.untrack = func() {
		s.mu.Lock()
		delete(s.conns, c)
		s.mu.Unlock()
		if accepted {
			s.accepted.Done()
		}
	}
	if accepted {
		s.accepted.Add(1)
	}
	s.conns[c] = struct{}{}
	return c, nil
}

// Dial implements hraft.StreamLayer. It ignores the library's timeout, which is sized for responses.
func (s *streamLayer) Dial(address hraft.ServerAddress, _ time.Duration) (net.Conn, error) {
	ctx, release, err := s.dials.acquire(s.ctx, string(address))
	if err != nil {
		return nil, err
	}
	defer release()
	raw, err := s.dialer.Dial(ctx, string(address), transport.ALPNRaft)
	if err != nil {
		return nil, err
	}
	deadline, _ := ctx.Deadline()
	raw.SetDeadline(deadline)
	err = s.readHello(raw)
	if err == nil {
		_, err = io.WriteString(raw, s.hello)
	}
	if err != nil {
		raw.Close()
		if op := (*net.OpError)(nil); errors.As(err, &op) && op.Op == "remote error" {
			s.refusedBy.Store(string(address))
			err = fmt.Errorf("%s refuses the certificate of this node (%w): this node was removed, or the cluster went on "+
				"without it: run `hactl node rejoin` here", address, err)
		}
		return nil, err
	}
	raw.SetDeadline(time.Time{})
	s.refusedBy.Store("")
	c, err := s.track(raw, false)
	if err != nil {
		return nil, err
	}
	return &clientConn{Conn: c}, nil
}

// maxResponseSize limits an RPC response, in bytes. The library would read any length, but a genuine response
// has only a few numbers and a name or an error.
const maxResponseSize = 16 << 10

var errResponseTooLarge = errors.New("the answer of a node is too long: it may be a stolen witness")

// clientConn is an outgoing connection that enforces maxResponseSize. Pipelining is off, so a single
// goroutine alternates between writing a request and reading its response.
type clientConn struct {
	net.Conn
	remaining int // bytes that may be read until the next request
}

func (c *clientConn) Write(b []byte) (int, error) {
	c.remaining = maxResponseSize
	return c.Conn.Write(b)
}

func (c *clientConn) Read(b []byte) (int, error) {
	if c.remaining == 0 {
		return 0, errResponseTooLarge
	}
	n, err := c.Conn.Read(b[:min(len(b), c.remaining)])
	c.remaining -= n
	return n, err
}

// exchangeHello exchanges incarnations on an incoming connection. The server writes first, so that the client
// starts with a read. In TLS 1.3, only that read reveals that the client's certificate was rejected.
func (s *streamLayer) exchangeHello(c net.Conn) error {
	if _, err := io.WriteString(c, s.hello); err != nil {
		return err
	}
	return s.readHello(c)
}

// readHello reads the peer's incarnation and checks that it matches. After a forced quorum the same node
// names exist in two histories, which must never mix. This check does not depend on certificates.
func (s *streamLayer) readHello(c net.Conn) error {
	got := make([]byte, 0, len(s.hello))
	for b := make([]byte, 1); ; {
		if _, err := io.ReadFull(c, b); err != nil {
			return err
		}
		if got = append(got, b[0]); b[0] == '\n' || len(got) > maxHelloSize {
			break
		}
	}
	if string(got) == s.hello {
		return nil
	}
	return errOtherIncarnation
}

var errOtherIncarnation = errors.New("the two nodes are of different incarnations of the cluster since `hactl quorum " +
	"force`: run `hactl node rejoin` on the one that was not chosen")

// maxHelloSize limits the hello line, in bytes.
const maxHelloSize = 128

// Accept implements net.Listener. It returns only connections from members, and diverts admitted witnesses to
// the proxy.
func (s *streamLayer) Accept() (net.Conn, error) {
	for {
		raw, err := s.ln.Accept()
		if err != nil {
			return nil, err
		}
		witness, ok := s.letIn(raw)
		if !ok {
			raw.Close()
			continue
		}
		c, err := s.track(raw, true)
		if err != nil {
			return nil, err
		}
		c.handshake = s.exchangeHello
		//safeguard:witness-slips-in
		if !witness {
			return c, nil
		}
		s.witnessProxy.addConn(c)
	}
}

// Close implements net.Listener.
func (s *streamLayer) Close() error {
	s.cancel()
	return s.ln.Close()
}

// Addr implements net.Listener. It returns this node's name.
func (s *streamLayer) Addr() net.Addr { return nodeAddr(s.name) }

// closeConns closes all connections and rejects new ones.
func (s *streamLayer) closeConns() {
	s.cancel()
	s.mu.Lock()
	s.closed = true
	var open []*trackedConn
	for c := range s.conns {
		open = append(open, c)
	}
	s.mu.Unlock()
	for _, c := range open {
		c.Conn.Close() // The connection's goroutine calls c.Close, which signals that it is done.
	}
}

func (s *streamLayer) waitForAccepted() { s.accepted.Wait() }

// peerTransport extends the library's transport. It restricts witnesses (see witness.go), feeds the commit
// hints, and retries failed replication itself. The library would back off for up to 10 s, which would delay
// a returning node.
type peerTransport struct {
	*hraft.NetworkTransport
	node       *server
	stream     *streamLayer
	store      *store
	hints      *hinter
	admission  *witnessAdmission
	termRaises *rate.Limiter // limits responses from witnesses that have a higher term
	rejections *rate.Limiter // limits retries after a witness has rejected entries

	mu              sync.Mutex
	lastResponse    map[hraft.ServerID]time.Time
	transferStarted time.Time // start of the last leadership transfer
}

var (
	errDiskHung = errors.New("the disk of this node does not answer")
	errDeposed  = errors.New("it has heard of a newer election")
)

// transferWindow is how long replication is not retried after a leadership transfer starts. During a transfer
// the library waits for replication to succeed or fail. Endless retries would block the next transfer and all
// proposals.
const transferWindow = 15 * time.Second

func newTransport(srv *server, store *store, logger hclog.Logger) *peerTransport {
	leads := func() bool { <-srv.ready; return srv.IsLeader() }
	t := &peerTransport{node: srv, store: store, stream: newStreamLayer(srv.cfg, leads, srv.dialTimeout),
		admission:  &witnessAdmission{server: srv, lastResponse: map[hraft.ServerID]time.Time{}},
		rejections: rate.NewLimiter(10, 256),
		termRaises: rate.NewLimiter(rate.Every(10*time.Second), 20), lastResponse: map[hraft.ServerID]time.Time{}}
	t.stream.letIn, t.stream.witnessProxy = t.admission.admit, newWitnessProxy(t.stream.ctx, logger)
	t.NetworkTransport = hraft.NewNetworkTransportWithConfig(&hraft.NetworkTransportConfig{
		Logger:          logger,
		Stream:          t.stream,
		MaxPool:         maxPooledConns,
		MaxRPCsInFlight: 1, // Pipelining is off. Batching is enough for this little traffic.
		Timeout:         rpcTimeout,
	})
	t.hints = &hinter{server: srv, trans: t.NetworkTransport, peers: map[hraft.ServerID]*hintPeer{}}
	return t
}

// Consumer implements hraft.Transport.
func (t *peerTransport) Consumer() <-chan hraft.RPC { return t.stream.witnessProxy.Requests() }

// receiveLoop passes incoming requests to the library until the transport is closed.
func (t *peerTransport) receiveLoop() {
	t.stream.witnessProxy.run(t.NetworkTransport.Consumer(),
		backfillValidator{raft: t.node.raft, readEntry: t.store.read, sealKeys: t.node.cfg.SealKeys})
}

// AppendEntries implements hraft.Transport. A heartbeat is sent once. Replication is repeated until the peer
// responds or shouldRetry returns false.
func (t *peerTransport) AppendEntries(id hraft.ServerID, target hraft.ServerAddress, req *hraft.AppendEntriesRequest,
	resp *hraft.AppendEntriesResponse) error {
	<-t.node.ready
	// The library's own transport recognizes a heartbeat in the same way.
	heartbeat := req.PrevLogEntry == 0 && len(req.Entries) == 0 && req.LeaderCommitIndex == 0
	pause := 10 * time.Millisecond
	for {
		// The library goes on sending heartbeats while the leader's disk hangs, and nothing could be decided any more.
		//safeguard:hung-disk-leads
		if t.store.isHung() {
			return errDiskHung
		}
		err := t.NetworkTransport.AppendEntries(id, target, req, resp)
		switch {
		case err != nil:
		case heartbeat && resp.Term > req.Term: // the library would take it for a follower
			err = errDeposed
		default:
			err = t.checkResponseTerm(id, req.Term, resp.Term)
		}
		if err == nil {
			t.mu.Lock()
			t.lastResponse[id] = time.Now()
			t.mu.Unlock()
		}
		if err == nil && resp.Success && !heartbeat {
			t.hints.recordAck(id, req)
		}
		if err == nil && !resp.Success && resp.Term == req.Term {
			t.hints.recordRejection(id, resp.LastLog, t.node.cfg.MaxApplied(string(id)))
		}
		// After a refusal the library may ask again at once, for ever. An honest witness refuses once when it returns, and
		// once for each undecided entry that it has to drop.
		if err == nil && !resp.Success && !heartbeat && resp.Term <= req.Term && t.node.isWitness(string(id)) {
			return t.rejections.Wait(t.node.ctx)
		}
		if err == nil || heartbeat || !t.shouldRetry(id, req.Term) {
			return err
		}
		if !clock.Sleep(t.node.ctx, pause) {
			return errors.Join(err, t.node.Err())
		}
		pause = min(2*pause, t.node.timing.Load().RaftHeartbeat/2)
	}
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
	handover := t.transferStarted
	t.mu.Unlock()
	hr := t.node.raft
	if time.Since(handover) < transferWindow {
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
