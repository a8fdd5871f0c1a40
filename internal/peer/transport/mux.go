package transport

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/base/backoff"
	"hacluster/internal/base/netutil"
	"hacluster/internal/base/text"
	"hacluster/internal/peer/pki"
)

const (
	maxHandshakes       = 64               // concurrent handshakes
	maxHandshakeBytes   = 8 << 10          // bytes from a client during the handshake; certificates are slow to parse
	backlog             = 64               // connections per protocol that wait for Accept
	MaxJoinConns        = 32               // open connections of clients without a certificate
	joinLifetime        = 60 * time.Second // maximum age of a connection without a certificate
	maxUserConns        = 128              // open connections of all users together
	maxConnsPerIdentity = 100              // open connections per node or user, and per protocol
	maxRejectedCerts    = 100              // per source and minute; generous because hosts may share an address
)

// Config configures a Mux. Only Credentials is required.
type Config struct {
	Credentials      *pki.Credentials
	Allow            func(pki.Identity) error // authorizes a node; nil allows all nodes of this cluster
	AllowUser        func(pki.User) error     // authorizes a user; nil rejects all users
	IsClusterAddress func(netip.Addr) bool    // exempts the addresses of nodes from lockout
	Log              *slog.Logger
	DeadPeerTimeout  TimeoutFunc
	HandshakeTimeout time.Duration // defaults to 5 seconds
	Paths            *Paths        // tracks the accepted connections
	Hosts            *HostCache    // provides fallback IPs when DNS fails
}

func (c *Config) setDefaults() {
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	c.HandshakeTimeout = cmp.Or(c.HandshakeTimeout, defaultHandshakeTimeout)
}

// Mux accepts connections on all addresses of a node, authenticates them and passes them to one listener per
// protocol.
type Mux struct {
	cfg               Config
	tls               *tls.Config
	wg                sync.WaitGroup // all background goroutines
	stopWatchers      func()         // stops the goroutines that watch host names
	rejections        rejectionLog
	certFailures      FailureLimiter // locks out sources of too many rejected certificates
	warnNoUserTimeout sync.Once

	mu             sync.Mutex
	closed         bool
	sockets        []net.Listener
	listeners      map[string]*protocolListener
	pending        []*handshake       // oldest first
	conns          map[*Conn]struct{} // accepted or waiting for Accept
	joins          []*Conn            // the conns that use the join protocol, oldest first
	reverseWaiters map[reverseKey][]chan *Conn
}

// handshake is an accepted connection that is not yet authenticated.
type handshake struct {
	raw  net.Conn
	from netip.Addr
}

// Addrs returns the addresses on which the Mux listens.
func (m *Mux) Addrs() []net.Addr {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []net.Addr
	for _, ln := range m.sockets {
		out = append(out, ln.Addr())
	}
	return out
}

// Listener returns the listener for a protocol. The Mux rejects connections for protocols that have none.
// Listener panics if the protocol already has an open listener.
func (m *Mux) Listener(alpn string) net.Listener {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.listeners[alpn] != nil {
		panic("transport: two listeners for " + alpn)
	}
	l := &protocolListener{mux: m, alpn: alpn, queue: make(chan *Conn, backlog), done: make(chan struct{})}
	if m.closed {
		close(l.done)
		return l
	}
	m.listeners[alpn] = l
	return l
}

func (m *Mux) hasListener(alpn string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.listeners[alpn] != nil
}

// Reauthorize aborts every connection whose peer is no longer allowed, including outgoing connections that
// Paths tracks. Call it after a node or user was removed or replaced.
//
// It does not cover handshakes in progress, which a peer can prolong. Each connection is therefore authorized
// again when its tracking starts.
func (m *Mux) Reauthorize() {
	m.mu.Lock()
	conns := maps.Clone(m.conns)
	m.mu.Unlock()
	for c := range m.cfg.Paths.addTrackedTo(conns) {
		if err := m.authorize(c); err != nil && !c.aborted.Load() {
			m.cfg.Log.Info("closing a connection that is no longer authorized", "from", c.peer.Name+c.user.Name, "err", err)
			c.abort()
		}
	}
}

// authorize returns an error if the node or user at the other end of c is not currently allowed.
func (m *Mux) authorize(c *Conn) error {
	switch {
	case c.user.KeyID != "":
		return m.cfg.AllowUser(c.user)
	case c.peer == (pki.Identity{}) || m.cfg.Allow == nil:
		return nil
	}
	return m.cfg.Allow(c.peer)
}

// Close stops listening, aborts all connections and waits for the background goroutines.
func (m *Mux) Close() error {
	m.stopWatchers()
	m.mu.Lock()
	m.closed = true
	var errs []error
	for _, ln := range m.sockets {
		if err := ln.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	for _, h := range m.pending {
		h.raw.Close()
	}
	for c := range m.conns {
		c.abort()
	}
	listeners := m.listeners
	m.listeners = map[string]*protocolListener{}
	for _, l := range listeners {
		close(l.done)
	}
	m.mu.Unlock()
	m.wg.Wait()
	return errors.Join(errs...)
}

func (m *Mux) acceptLoop(ln net.Listener) {
	delays := backoff.Policy{Initial: 5 * time.Millisecond, Max: time.Second}
	wait := delays.Initial
	for {
		raw, err := ln.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // A shortage of file descriptors or memory may be temporary.
			m.rejections.record(ln.Addr().String(), fmt.Errorf("accepting connections: %w", err))
			time.Sleep(wait)
			wait = delays.Next(wait)
			continue
		}
		wait = delays.Initial
		h := &handshake{raw: raw, from: addrOf(raw.RemoteAddr())}
		//safeguard:refused-again
		if m.isLockedOut(h.from) {
			raw.Close()
			continue
		}
		if ok := m.addPending(h); !ok {
			raw.Close()
			return
		}
		m.wg.Go(func() { m.handleConn(h) })
	}
}

// isLockedOut reports whether a source has presented too many rejected certificates. Nodes are never locked out.
func (m *Mux) isLockedOut(source netip.Addr) bool {
	if m.certFailures.RetryAfter(source, time.Now()) == 0 {
		return false
	}
	return m.cfg.IsClusterAddress == nil || !m.cfg.IsClusterAddress(source)
}

var errFlood = errors.New("too many unauthenticated connections are open, and most of them come from this peer")

// addPending registers a handshake. It returns false if the Mux is closed. At the limit it evicts the oldest
// handshake of the source that has the most, so a host that floods the port evicts only its own.
func (m *Mux) addPending(h *handshake) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return false
	}
	if len(m.pending) >= maxHandshakes {
		victim := netutil.IndexOfBusiestSource(m.pending, func(h *handshake) netip.Addr { return h.from })
		m.rejections.record(m.pending[victim].raw.RemoteAddr().String(), errFlood)
		m.pending[victim].raw.Close()
		m.pending = slices.Delete(m.pending, victim, victim+1)
	}
	m.pending = append(m.pending, h)
	return true
}

// handleConn authenticates an accepted connection and then delivers or rejects it.
func (m *Mux) handleConn(h *handshake) {
	c, err := m.serverHandshake(h)
	m.mu.Lock()
	if i := slices.Index(m.pending, h); i >= 0 {
		m.pending = slices.Delete(m.pending, i, i+1)
	}
	if err == nil {
		err = m.dispatch(c)
	}
	m.mu.Unlock()
	if err == nil {
		return
	}
	if !errors.Is(err, errNoWaiter) && !errors.Is(err, net.ErrClosed) { // ErrClosed means eviction or shutdown.
		m.rejections.record(h.raw.RemoteAddr().String(), err)
	}
	if errors.As(err, new(certRejectedError)) {
		m.certFailures.RecordFailure(h.from, time.Now())
		closeAfterDraining(h.raw)
	}
	h.raw.Close()
}

// dispatch passes an authenticated connection to its listener, or to the dial that requested it as a reverse
// connection. The caller must hold m.mu.
func (m *Mux) dispatch(c *Conn) error {
	if c.user.KeyID != "" {
		return m.deliver(c, UserProtocol)
	}
	alpn, isReverse := strings.CutPrefix(c.ConnectionState().NegotiatedProtocol, reversePrefix)
	if isReverse {
		return m.deliverReverse(c, alpn)
	}
	return m.deliver(c, alpn)
}

// applyDeadPeerTimeout sets the TCP user timeout. If the system does not support it, it only logs one warning.
func (m *Mux) applyDeadPeerTimeout(c net.Conn) error {
	tcpConn, ok := c.(*net.TCPConn)
	if !ok {
		return nil
	}
	rawConn, err := tcpConn.SyscallConn()
	if err != nil {
		return err
	}
	err = setUserTimeout(rawConn, m.cfg.DeadPeerTimeout.get())
	if errors.Is(err, errors.ErrUnsupported) {
		m.warnNoUserTimeout.Do(func() {
			m.cfg.Log.Warn("failed to set the TCP retransmission timeout; dead connections will be detected later", "err", err)
		})
		return nil
	}
	return err
}

// serverHandshake runs the TLS handshake and identifies the node or user that connected.
func (m *Mux) serverHandshake(h *handshake) (*Conn, error) {
	if err := m.applyDeadPeerTimeout(h.raw); err != nil {
		return nil, err
	}
	if err := h.raw.SetDeadline(time.Now().Add(m.cfg.HandshakeTimeout)); err != nil {
		return nil, err
	}
	in := &io.LimitedReader{R: h.raw, N: maxHandshakeBytes}
	c := &Conn{Conn: tls.Server(limitedConn{h.raw, in}, m.tls), raw: h.raw}
	if err := c.Handshake(); err != nil {
		return nil, err
	}
	in.N = math.MaxInt64 // The limit applies only to the handshake.
	cs := c.ConnectionState()
	if user, ok := pki.PeerUser(cs); ok {
		c.user = user
	} else if cs.NegotiatedProtocol != ALPNJoin {
		id, err := pki.PeerIdentity(cs)
		if err != nil {
			return nil, err
		}
		c.peer = id
	}
	return c, h.raw.SetDeadline(time.Time{})
}

// limitedConn is a connection whose reads go through a limiting reader.
type limitedConn struct {
	net.Conn
	in io.Reader
}

func (c limitedConn) Read(p []byte) (int, error) { return c.in.Read(p) }

// deliver authorizes a connection, starts tracking it and queues it on its protocol's listener. The caller
// must hold m.mu.
func (m *Mux) deliver(c *Conn, alpn string) error {
	if err := m.authorize(c); err != nil {
		return err
	}
	l := m.listeners[alpn]
	if m.closed || l == nil {
		return fmt.Errorf("protocol %q is not available on this node at the moment", alpn)
	}
	if alpn == UserProtocol && m.countUserConns() >= maxUserConns {
		return fmt.Errorf("too many user connections are open (%d)", maxUserConns)
	}
	c.alpn = alpn
	if m.countSameIdentity(c) >= maxConnsPerIdentity {
		return fmt.Errorf("%d connections from %s are already open", maxConnsPerIdentity, c.peer.Name+c.user.Name)
	}
	var expiry *time.Timer
	untrack := m.cfg.Paths.track(c, alpn)
	c.untrack = func() {
		untrack()
		m.mu.Lock()
		defer m.mu.Unlock()
		if expiry != nil {
			expiry.Stop()
		}
		delete(m.conns, c)
		if i := slices.Index(m.joins, c); i >= 0 {
			m.joins = slices.Delete(m.joins, i, i+1)
		}
	}
	select {
	case l.queue <- c:
	default:
		untrack()
		return fmt.Errorf("protocol %q: %d connections are already waiting", alpn, backlog)
	}
	m.conns[c] = struct{}{}
	if alpn == ALPNJoin {
		m.addJoinConn(c)
		expiry = time.AfterFunc(joinLifetime, c.abort)
	}
	return nil
}

// addJoinConn registers a connection of the join protocol. At the limit it evicts the oldest connection of the source
// that has the most. The caller must hold m.mu.
func (m *Mux) addJoinConn(c *Conn) {
	if len(m.joins) >= MaxJoinConns {
		victim := netutil.IndexOfBusiestSource(m.joins, func(c *Conn) netip.Addr { return addrOf(c.RemoteAddr()) })
		m.joins[victim].abort()
		m.joins = slices.Delete(m.joins, victim, victim+1)
	}
	m.joins = append(m.joins, c)
}

// rejectionLog logs rejected connections with a rate limit, because any host can cause them.
type rejectionLog struct {
	log     *slog.Logger
	limiter text.LogLimiter
}

func (r *rejectionLog) record(from string, err error) {
	if unlogged, allowed := r.limiter.Allow("", time.Now()); allowed {
		r.log.Warn("rejected a connection", "from", from, "err", text.Abbreviate(err.Error(), 500), "unlogged", unlogged)
	}
}
