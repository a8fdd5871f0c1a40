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
type stream struct {
	name   string
	hello  string // first line on each connection: the cluster incarnation
	dialer Dialer
	ln     net.Listener
	calls  calls

	letIn func(net.Conn) (witness, ok bool) // decides whether an incoming connection may send requests
	door  *Door                             // serves the connections of witnesses

	mu     sync.Mutex
	closed bool
	conns  map[*conn]struct{}
	open   sync.WaitGroup // counts incoming connections, each served by a library goroutine
	ctx    context.Context
	cancel context.CancelFunc

	// refusedBy holds the name of the last peer that rejected this node's certificate. A successful dial
	// clears it.
	refusedBy atomic.Value
}

type nodeAddr string

func (a nodeAddr) Network() string { return "node" }
func (a nodeAddr) String() string  { return string(a) }

func newStream(cfg Config, leads func() bool, callLimit func() time.Duration) *stream {
	s := &stream{name: cfg.Name, hello: cfg.Incarnation + "\n", dialer: cfg.Dialer, ln: cfg.Listener,
		conns: map[*conn]struct{}{},
		calls: calls{leads: leads, limit: callLimit}}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

type conn struct {
	net.Conn
	done  func()
	once  sync.Once
	greet func(net.Conn) error // if not nil, runs before the first Read
}

// Read implements net.Conn. It is not safe for concurrent use.
func (c *conn) Read(b []byte) (int, error) {
	if greet := c.greet; greet != nil {
		c.greet = nil
		if err := greet(c.Conn); err != nil {
			c.Conn.Close()
			return 0, err
		}
	}
	return c.Conn.Read(b)
}

func (c *conn) Close() error {
	c.once.Do(c.done)
	return c.Conn.Close()
}

func (s *stream) track(raw net.Conn, accepted bool) (*conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		raw.Close()
		return nil, net.ErrClosed
	}
	c := &conn{Conn: raw}
	c.done = func() {
		s.mu.Lock()
		delete(s.conns, c)
		s.mu.Unlock()
		if accepted {
			s.open.Done()
		}
	}
	if accepted {
		s.open.Add(1)
	}
	s.conns[c] = struct{}{}
	return c, nil
}

// Dial implements hraft.StreamLayer. It ignores the library's timeout, which is sized for responses.
func (s *stream) Dial(address hraft.ServerAddress, _ time.Duration) (net.Conn, error) {
	ctx, end, err := s.calls.begin(s.ctx, string(address))
	if err != nil {
		return nil, err
	}
	defer end()
	raw, err := s.dialer.Dial(ctx, string(address), transport.ALPNRaft)
	if err != nil {
		return nil, err
	}
	deadline, _ := ctx.Deadline()
	raw.SetDeadline(deadline)
	err = s.expect(raw)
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
	return &asking{Conn: c}, nil
}

// maxResponseSize limits an RPC response, in bytes. The library would read any length, but a genuine response
// has only a few numbers and a name or an error.
const maxAnswer = 16 << 10

var errLongAnswer = errors.New("the answer of a node is too long: it may be a stolen witness")

// clientConn is an outgoing connection that enforces maxResponseSize. Pipelining is off, so a single
// goroutine alternates between writing a request and reading its response.
type asking struct {
	net.Conn
	left int // bytes that may be read until the next request
}

func (c *asking) Write(b []byte) (int, error) {
	c.left = maxAnswer
	return c.Conn.Write(b)
}

func (c *asking) Read(b []byte) (int, error) {
	if c.left == 0 {
		return 0, errLongAnswer
	}
	n, err := c.Conn.Read(b[:min(len(b), c.left)])
	c.left -= n
	return n, err
}

// exchangeHello exchanges incarnations on an incoming connection. The server writes first, so that the client
// starts with a read. In TLS 1.3, only that read reveals that the client's certificate was rejected.
func (s *stream) greet(c net.Conn) error {
	if _, err := io.WriteString(c, s.hello); err != nil {
		return err
	}
	return s.expect(c)
}

// readHello reads the peer's incarnation and checks that it matches. After a forced quorum the same node
// names exist in two histories, which must never mix. This check does not depend on certificates.
func (s *stream) expect(c net.Conn) error {
	got := make([]byte, 0, len(s.hello))
	for b := make([]byte, 1); ; {
		if _, err := io.ReadFull(c, b); err != nil {
			return err
		}
		if got = append(got, b[0]); b[0] == '\n' || len(got) > maxHello {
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
const maxHello = 128

// Accept implements net.Listener. It returns only connections from members, and diverts admitted witnesses to
// the proxy.
func (s *stream) Accept() (net.Conn, error) {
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
		c.greet = s.greet
		//safeguard:witness-slips-in
		if !witness {
			return c, nil
		}
		s.door.Admit(c)
	}
}

// Close implements net.Listener.
func (s *stream) Close() error {
	s.cancel()
	return s.ln.Close()
}

// Addr implements net.Listener. It returns this node's name.
func (s *stream) Addr() net.Addr { return nodeAddr(s.name) }

// closeConns closes all connections and rejects new ones.
func (s *stream) closeConns() {
	s.cancel()
	s.mu.Lock()
	s.closed = true
	var open []*conn
	for c := range s.conns {
		open = append(open, c)
	}
	s.mu.Unlock()
	for _, c := range open {
		c.Conn.Close() // The connection's goroutine calls c.Close, which signals that it is done.
	}
}

func (s *stream) wait() { s.open.Wait() }

// peerTransport extends the library's transport. It restricts witnesses (see witness.go), feeds the commit
// hints, and retries failed replication itself. The library would back off for up to 10 s, which would delay
// a returning node.
type theTransport struct {
	*hraft.NetworkTransport
	srv      *server
	stream   *stream
	store    *store
	hints    *hinter
	ballots  *ballots
	newer    *rate.Limiter // limits responses from witnesses that have a higher term
	refusals *rate.Limiter // limits retries after a witness has rejected entries

	mu       sync.Mutex
	answered map[hraft.ServerID]time.Time
	handover time.Time // start of the last leadership transfer
}

var (
	errDiskHangs = errors.New("the disk of this node does not answer")
	errDeposed   = errors.New("it has heard of a newer election")
)

// transferWindow is how long replication is not retried after a leadership transfer starts. During a transfer
// the library waits for replication to succeed or fail. Endless retries would block the next transfer and all
// proposals.
const handoverPatience = 15 * time.Second

func newTransport(srv *server, store *store, logger hclog.Logger) *theTransport {
	leads := func() bool { <-srv.ready; return srv.IsLeader() }
	t := &theTransport{srv: srv, store: store, stream: newStream(srv.cfg, leads, srv.callLimit),
		ballots:  &ballots{server: srv, answers: map[hraft.ServerID]time.Time{}},
		refusals: rate.NewLimiter(10, 256),
		newer:    rate.NewLimiter(rate.Every(10*time.Second), 20), answered: map[hraft.ServerID]time.Time{}}
	t.stream.letIn, t.stream.door = t.ballots.letIn, NewDoor(t.stream.ctx, logger)
	t.NetworkTransport = hraft.NewNetworkTransportWithConfig(&hraft.NetworkTransportConfig{
		Logger:          logger,
		Stream:          t.stream,
		MaxPool:         maxConns,
		MaxRPCsInFlight: 1, // Pipelining is off. Batching is enough for this little traffic.
		Timeout:         rpcTimeout,
	})
	t.hints = &hinter{server: srv, trans: t.NetworkTransport, peers: map[hraft.ServerID]*hintPeer{}}
	return t
}

// Consumer implements hraft.Transport.
func (t *theTransport) Consumer() <-chan hraft.RPC { return t.stream.door.Requests() }

// receiveLoop passes incoming requests to the library until the transport is closed.
func (t *theTransport) receive() {
	t.stream.door.Loop(t.NetworkTransport.Consumer(),
		Member{Raft: t.srv.raft, Read: t.store.read, Seals: t.srv.cfg.Seals})
}

// AppendEntries implements hraft.Transport. A heartbeat is sent once. Replication is repeated until the peer
// responds or shouldRetry returns false.
func (t *theTransport) AppendEntries(id hraft.ServerID, target hraft.ServerAddress, req *hraft.AppendEntriesRequest,
	resp *hraft.AppendEntriesResponse) error {
	<-t.srv.ready
	// The library's own transport recognizes a heartbeat in the same way.
	heartbeat := req.PrevLogEntry == 0 && len(req.Entries) == 0 && req.LeaderCommitIndex == 0
	pause := 10 * time.Millisecond
	for {
		// The library goes on sending heartbeats while the leader's disk hangs, and nothing could be decided any more.
		//safeguard:hung-disk-leads
		if t.store.hangs() {
			return errDiskHangs
		}
		err := t.NetworkTransport.AppendEntries(id, target, req, resp)
		switch {
		case err != nil:
		case heartbeat && resp.Term > req.Term: // the library would take it for a follower
			err = errDeposed
		default:
			err = t.believe(id, req.Term, resp.Term)
		}
		if err == nil {
			t.mu.Lock()
			t.answered[id] = time.Now()
			t.mu.Unlock()
		}
		if err == nil && resp.Success && !heartbeat {
			t.hints.stored(id, req)
		}
		if err == nil && !resp.Success && resp.Term == req.Term {
			t.hints.refused(id, resp.LastLog, t.srv.cfg.Knew(string(id)))
		}
		// After a refusal the library may ask again at once, for ever. An honest witness refuses once when it returns, and
		// once for each undecided entry that it has to drop.
		if err == nil && !resp.Success && !heartbeat && resp.Term <= req.Term && t.srv.witness(string(id)) {
			return t.refusals.Wait(t.srv.ctx)
		}
		if err == nil || heartbeat || !t.wanted(id, req.Term) {
			return err
		}
		if !clock.Sleep(t.srv.ctx, pause) {
			return errors.Join(err, t.srv.Err())
		}
		pause = min(2*pause, t.srv.timing.Load().RaftHeartbeat/2)
	}
}

// sinceLastResponse returns the time since a peer last responded to AppendEntries. It is huge if the peer
// never did.
func (t *theTransport) silence(id hraft.ServerID) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Since(t.answered[id])
}

func (t *theTransport) handingOver() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.handover = time.Now()
}

// shouldRetry reports whether this node is still the leader in term, is not transferring leadership, and
// still has the peer in its configuration.
func (t *theTransport) wanted(id hraft.ServerID, term uint64) bool {
	t.mu.Lock()
	handover := t.handover
	t.mu.Unlock()
	hr := t.srv.raft
	if time.Since(handover) < handoverPatience {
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
