package raft

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	hraft "github.com/hashicorp/raft"

	"hacluster/internal/peer/transport"
)

// streamLayer implements hraft.StreamLayer with node names as addresses. It tracks its connections, because
// the library neither closes them nor waits for their goroutines.
type streamLayer struct {
	name    string
	greeter greeter
	dialer  Dialer
	ln      net.Listener
	dials   dialLimiter

	admission    *witnessAdmission // decides whether an incoming connection may send requests
	witnessProxy *witnessProxy     // serves the connections of witnesses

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

func newStreamLayer(cfg Config, policy dialPolicy, g greeter) *streamLayer {
	s := &streamLayer{
		name:    cfg.Name,
		greeter: g,
		dialer:  cfg.Dialer,
		ln:      cfg.Listener,
		dials:   dialLimiter{policy: policy},
		conns:   map[*trackedConn]struct{}{},
	}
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

// track registers a connection until it is closed. After closeConns, it closes the connection and fails.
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

	// An overloaded peer has just spent its time on the TLS handshake, so the short timeout of the dial no longer applies.
	stop := context.AfterFunc(s.ctx, func() { raw.Close() })
	defer stop()
	raw.SetDeadline(time.Now().Add(rpcTimeout))
	if err := s.greeter.greetServer(raw, string(address)); err != nil {
		raw.Close()
		if isTLSAlert(err) {
			s.refusedBy.Store(string(address))
			err = fmt.Errorf("%s rejected the certificate of this node (%w). "+
				"This node was removed, or quorum was forced without it. Run `hactl node rejoin` on this node", address, err)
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

// isTLSAlert reports whether err is an alert from the peer (see conn.go in crypto/tls).
func isTLSAlert(err error) bool {
	var opErr *net.OpError
	return errors.As(err, &opErr) && opErr.Op == "remote error"
}

// maxResponseSize limits an RPC response, in bytes. The library would read any length, but a genuine response
// has only a few numbers and a name or an error.
const maxResponseSize = 16 << 10

var errResponseTooLarge = errors.New("the response of a node is too large, so the node may be a compromised witness")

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

// Accept implements net.Listener. It returns only connections from members, and diverts admitted witnesses to
// the proxy.
func (s *streamLayer) Accept() (net.Conn, error) {
	for {
		raw, err := s.ln.Accept()
		if err != nil {
			return nil, err
		}
		witness, ok := s.admission.admit(raw)
		if !ok {
			raw.Close()
			continue
		}
		c, err := s.track(raw, true)
		if err != nil {
			return nil, err
		}
		c.handshake = func(c net.Conn) error { return s.greeter.greetClient(c, s.admission.peerName(c)) }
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
	s.mu.Unlock()
	s.resetConns()
}

// resetConns closes the current connections.
func (s *streamLayer) resetConns() {
	s.mu.Lock()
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

// dialLimiter limits the duration and concurrency of dials. Dials are short and repeated, so that a returning
// node is reached quickly.
//
// A leader needs several connections per peer. Any other node gets one dial per peer at a time, with twice
// the timeout. Each election round dials again, so on an overloaded machine handshakes would otherwise pile
// up until none completed.
type dialLimiter struct {
	policy  dialPolicy
	dialing sync.Map // set of the nodes being dialed while this node is not the leader
}

// dialPolicy is the part of Raft on which the dial limits depend.
type dialPolicy interface {
	isDialingAsLeader() bool
	dialTimeout() time.Duration
}

// isDialingAsLeader is like IsLeader, but is safe to call while the library is still starting.
func (r *Raft) isDialingAsLeader() bool {
	<-r.ready
	return r.IsLeader()
}

// acquire returns the context for a dial, or an error if the dial must not start. The caller must call
// release afterwards.
func (l *dialLimiter) acquire(ctx context.Context, node string) (_ context.Context, release func(), _ error) {
	if l.policy.isDialingAsLeader() {
		ctx, cancel := context.WithTimeout(ctx, l.policy.dialTimeout())
		return ctx, cancel, nil
	}
	if _, busy := l.dialing.LoadOrStore(node, true); busy {
		return nil, nil, fmt.Errorf("dialing %s: the previous request is still waiting for a response", node)
	}
	ctx, cancel := context.WithTimeout(ctx, 2*l.policy.dialTimeout())
	return ctx, func() { cancel(); l.dialing.Delete(node) }, nil
}

// dialTimeout returns the time limit for one connection attempt by the leader.
func (r *Raft) dialTimeout() time.Duration {
	return max(500*time.Millisecond, 2*r.timing.Load().RaftHeartbeat)
}
