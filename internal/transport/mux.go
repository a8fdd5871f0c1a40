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

	"hacluster/internal/netutil"
	"hacluster/internal/pki"
	"hacluster/internal/text"
)

const (
	maxHandshakes       = 64               // under way at once
	maxHandshakeBytes   = 8 << 10          // bytes that a caller may send in a handshake: certificates are slow to parse
	backlog             = 64               // finished connections that wait for Accept, for each protocol
	MaxJoinConns        = 32               // open connections of callers without a certificate
	joinLifetime        = 60 * time.Second // of one such connection
	maxUserConns        = 128              // open connections of users
	maxConnsPerIdentity = 100              // open connections of one node or user, for each protocol
	maxRejectedCerts    = 100              // certificates from one source in a minute; others may share its address
)

// Config is what a Mux needs.
type Config struct {
	Credentials      *pki.Credentials         // required
	Allow            func(pki.Identity) error // refuses removed nodes and foreign installations; nil: all of this cluster
	AllowUser        func(pki.User) error     // refuses those who are no users, or not any more; nil: there are none
	IsClusterAddress func(netip.Addr) bool    // an address of a node, which is never kept waiting; nil: none is
	Log              *slog.Logger             // nil: none
	DeadPeerTimeout  TimeoutFunc
	HandshakeTimeout time.Duration // bound on one handshake; 0: 5s
	Paths            *Paths        // notes connections; nil: nobody does
	Hosts            *HostCache    // nil: host names need a name server
}

func (c *Config) setDefaults() {
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	c.HandshakeTimeout = cmp.Or(c.HandshakeTimeout, defaultHandshakeTimeout)
}

// Mux serves all protocols of a node on all its addresses.
type Mux struct {
	cfg               Config
	tls               *tls.Config
	wg                sync.WaitGroup // accept loops and handshakes
	stopWatchers      func()         // of what follows host names
	rejections        rejectionLog
	certFailures      FailureLimiter // with certificates that are refused
	warnNoUserTimeout sync.Once      // logs that setUserTimeout has no effect here

	mu             sync.Mutex
	closed         bool
	sockets        []net.Listener
	listeners      map[string]*protocolListener
	pending        []*handshake       // oldest first
	conns          map[*Conn]struct{} // handed out or waiting for Accept
	joins          []*Conn            // those of them without a certificate, oldest first
	reverseWaiters map[reverseKey][]chan *Conn
}

// handshake is a connection that has not proven anything yet.
type handshake struct {
	raw  net.Conn
	from netip.Addr
}

// Addrs are the addresses listened on.
func (m *Mux) Addrs() []net.Addr {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []net.Addr
	for _, ln := range m.sockets {
		out = append(out, ln.Addr())
	}
	return out
}

// Listener delivers the connections of one protocol. A protocol nobody listens to is refused; asking twice without
// closing the first panics, because two owners of one protocol are a bug in the program.
func (m *Mux) Listener(alpn string) net.Listener {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.listeners[alpn] != nil {
		panic("wire: two listeners for " + alpn)
	}
	l := &protocolListener{mux: m, alpn: alpn, queue: make(chan *Conn, backlog), done: make(chan struct{})}
	if m.closed {
		close(l.done)
		return l
	}
	m.listeners[alpn] = l
	return l
}

// hasListener reports whether somebody listens to a protocol.
func (m *Mux) hasListener(alpn string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.listeners[alpn] != nil
}

// Reauthorize asks Allow again about every open connection and ends those it now refuses, also those of Paths that this
// node has made. To be called when a node was removed or replaced: connections live long. It does not see a handshake,
// and a peer can delay the end of that. So each connection is asked about once more when its tracking begins.
func (m *Mux) Reauthorize() {
	m.mu.Lock()
	conns := maps.Clone(m.conns)
	m.mu.Unlock()
	for c := range m.cfg.Paths.addTrackedTo(conns) {
		if err := m.authorize(c); err != nil && !c.aborted.Load() {
			m.cfg.Log.Info("ending a connection that is no longer allowed", "from", c.peer.Name+c.user.Name, "err", err)
			c.abort()
		}
	}
}

// authorize returns why the other end of a connection is refused now.
func (m *Mux) authorize(c *Conn) error {
	switch {
	case c.user.KeyID != "":
		return m.cfg.AllowUser(c.user)
	case c.peer == (pki.Identity{}) || m.cfg.Allow == nil:
		return nil
	}
	return m.cfg.Allow(c.peer)
}

// Close stops listening, ends every connection and waits for all goroutines.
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
	wait := 5 * time.Millisecond
	for {
		raw, err := ln.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // out of files or memory: others may give some back
			m.rejections.record(ln.Addr().String(), fmt.Errorf("accepting connections: %w", err))
			time.Sleep(wait)
			wait = min(2*wait, time.Second)
			continue
		}
		wait = 5 * time.Millisecond
		h := &handshake{raw: raw, from: addrOf(raw.RemoteAddr())}
		//safeguard:refused-again
		if m.certFailures.RetryAfter(h.from, time.Now()) > 0 && (m.cfg.IsClusterAddress == nil || !m.cfg.IsClusterAddress(h.from)) {
			raw.Close()
			continue
		}
		if !m.addPending(h) {
			raw.Close()
			return
		}
		m.wg.Go(func() { m.handleConn(h) })
	}
}

var errFlood = errors.New("too many connections at once do not say who they are, and this machine has most of them")

// addPending adds a pending handshake; false: the Mux is closed. When there are too many, the oldest one of the machine that
// has the most is closed. So a machine that floods the port only displaces its own.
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

// handleConn runs the handshake of an accepted connection, and delivers or refuses it.
func (m *Mux) handleConn(h *handshake) {
	c, err := m.serverHandshake(h)
	m.mu.Lock()
	if i := slices.Index(m.pending, h); i >= 0 {
		m.pending = slices.Delete(m.pending, i, i+1)
	}
	if err == nil {
		alpn := c.ConnectionState().NegotiatedProtocol
		if c.user.KeyID != "" {
			alpn = UserProtocol
		}
		if strings.HasPrefix(alpn, reversePrefix) {
			err = m.deliverReverse(c, strings.TrimPrefix(alpn, reversePrefix))
		} else {
			err = m.deliver(c, alpn)
		}
	}
	m.mu.Unlock()
	if err == nil {
		return
	}
	if !errors.Is(err, errNoWaiter) && !errors.Is(err, net.ErrClosed) { // the latter is by admit, or at the end
		m.rejections.record(h.raw.RemoteAddr().String(), err)
	}
	if refused := (certRejectedError{}); errors.As(err, &refused) {
		m.certFailures.RecordFailure(h.from, time.Now())
		closeAfterDraining(h.raw)
	}
	h.raw.Close()
}

// serverHandshake runs the TLS handshake, and finds out which node or user has called.
func (m *Mux) serverHandshake(h *handshake) (*Conn, error) {
	if tc, ok := h.raw.(*net.TCPConn); ok {
		rc, err := tc.SyscallConn()
		if err != nil {
			return nil, err
		}
		err = setUserTimeout(rc, m.cfg.DeadPeerTimeout.get())
		if errors.Is(err, errors.ErrUnsupported) {
			m.warnNoUserTimeout.Do(func() {
				m.cfg.Log.Warn("this system does not bound how long it sends again: a dead connection is noticed later", "err", err)
			})
		} else if err != nil {
			return nil, err
		}
	}
	if err := h.raw.SetDeadline(time.Now().Add(m.cfg.HandshakeTimeout)); err != nil {
		return nil, err
	}
	in := &io.LimitedReader{R: h.raw, N: maxHandshakeBytes}
	c := &Conn{Conn: tls.Server(limitedConn{h.raw, in}, m.tls), raw: h.raw}
	if err := c.Handshake(); err != nil {
		return nil, err
	}
	in.N = math.MaxInt64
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

// limitedConn is a connection that is read through a limit.
type limitedConn struct {
	net.Conn
	in io.Reader
}

func (b limitedConn) Read(p []byte) (int, error) { return b.in.Read(p) }

// deliver queues a connection for its protocol. m.mu is held.
func (m *Mux) deliver(c *Conn, alpn string) error {
	if err := m.authorize(c); err != nil {
		return err
	}
	l := m.listeners[alpn]
	if m.closed || l == nil {
		return fmt.Errorf("protocol %q is not served here (now)", alpn)
	}
	if alpn == UserProtocol && m.countUserConns() >= maxUserConns {
		return fmt.Errorf("%d connections of users are open already", maxUserConns)
	}
	if c.alpn = alpn; m.countSameIdentity(c) >= maxConnsPerIdentity {
		return fmt.Errorf("%d connections of %s are open already", maxConnsPerIdentity, c.peer.Name+c.user.Name)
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
		return fmt.Errorf("protocol %q: %d connections wait already", alpn, backlog)
	}
	m.conns[c] = struct{}{}
	if alpn == ALPNJoin {
		if len(m.joins) >= MaxJoinConns {
			victim := netutil.IndexOfBusiestSource(m.joins, func(c *Conn) netip.Addr { return addrOf(c.RemoteAddr()) })
			m.joins[victim].abort()
			m.joins = slices.Delete(m.joins, victim, victim+1)
		}
		m.joins = append(m.joins, c)
		expiry = time.AfterFunc(joinLifetime, c.abort)
	}
	return nil
}

// rejectionLog logs only some of the refused connections: anyone can cause them.
type rejectionLog struct {
	log     *slog.Logger
	limiter text.LogLimiter
}

func (r *rejectionLog) record(from string, err error) {
	if unlogged, allowed := r.limiter.Allow("", time.Now()); allowed {
		r.log.Warn("refusing a connection", "from", from, "err", text.Abbreviate(err.Error(), 500), "unlogged", unlogged)
	}
}
