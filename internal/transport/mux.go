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
	maxHandshakes = 64               // under way at once
	maxGreeting   = 8 << 10          // bytes that a caller may send in a handshake: certificates are slow to parse
	backlog       = 64               // finished connections that wait for Accept, for each protocol
	MaxJoins      = 32               // open connections of callers without a certificate
	joinLifetime  = 60 * time.Second // of one such connection
	maxUsers      = 128              // open connections of users
	maxOfOne      = 100              // open connections of one node or user, for each protocol
	maxRefused    = 100              // certificates from one source in a minute; others may share its address
)

// Config is what a Mux needs.
type Config struct {
	Credentials *pki.Credentials         // required
	Allow       func(pki.Identity) error // refuses removed nodes and foreign installations; nil: all of this cluster
	AllowUser   func(pki.User) error     // refuses those who are no users, or not any more; nil: there are none
	Ours        func(netip.Addr) bool    // an address of a node, which is never kept waiting; nil: none is
	Log         *slog.Logger             // nil: none
	DeadAfter   DeadAfter
	Handshake   time.Duration // bound on one handshake; 0: 5s
	Paths       *Paths        // notes connections; nil: nobody does
	Hosts       *Hosts        // nil: host names need a name server
}

func (c *Config) setDefaults() {
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	c.Handshake = cmp.Or(c.Handshake, defaultHandshake)
}

// Mux serves all protocols of a node on all its addresses.
type Mux struct {
	cfg    Config
	tls    *tls.Config
	wg     sync.WaitGroup // accept loops and handshakes
	end    func()         // of what follows host names
	refuse refusals
	tries  Tries     // with certificates that are refused
	slow   sync.Once // logs that setUserTimeout has no effect here

	mu        sync.Mutex
	closed    bool
	socks     []net.Listener
	listeners map[string]*listener
	pending   []*handshake       // oldest first
	conns     map[*Conn]struct{} // handed out or waiting for Accept
	joins     []*Conn            // those of them without a certificate, oldest first
	awaited   map[backKey][]chan *Conn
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
	for _, ln := range m.socks {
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
	l := &listener{mux: m, alpn: alpn, queue: make(chan *Conn, backlog), done: make(chan struct{})}
	if m.closed {
		close(l.done)
		return l
	}
	m.listeners[alpn] = l
	return l
}

// serves reports whether somebody listens to a protocol.
func (m *Mux) serves(alpn string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.listeners[alpn] != nil
}

// Recheck asks Allow again about every open connection and ends those it now refuses, also those of Paths that this
// node has made. To be called when a node was removed or replaced: connections live long. It does not see a handshake,
// and a peer can delay the end of that. So each connection is asked about once more when its tracking begins.
func (m *Mux) Recheck() {
	m.mu.Lock()
	conns := maps.Clone(m.conns)
	m.mu.Unlock()
	for c := range m.cfg.Paths.with(conns) {
		if err := m.allow(c); err != nil && !c.aborted.Load() {
			m.cfg.Log.Info("ending a connection that is no longer allowed", "from", c.peer.Name+c.user.Name, "err", err)
			c.abort()
		}
	}
}

// allow returns why the other end of a connection is refused now.
func (m *Mux) allow(c *Conn) error {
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
	m.end()
	m.mu.Lock()
	m.closed = true
	var errs []error
	for _, ln := range m.socks {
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
	m.listeners = map[string]*listener{}
	for _, l := range listeners {
		close(l.done)
	}
	m.mu.Unlock()
	m.wg.Wait()
	return errors.Join(errs...)
}

func (m *Mux) accept(ln net.Listener) {
	wait := 5 * time.Millisecond
	for {
		raw, err := ln.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // out of files or memory: others may give some back
			m.refuse.note(ln.Addr().String(), fmt.Errorf("accepting connections: %w", err))
			time.Sleep(wait)
			wait = min(2*wait, time.Second)
			continue
		}
		wait = 5 * time.Millisecond
		h := &handshake{raw: raw, from: addrOf(raw.RemoteAddr())}
		//safeguard:refused-again
		if m.tries.Left(h.from, time.Now()) > 0 && (m.cfg.Ours == nil || !m.cfg.Ours(h.from)) {
			raw.Close()
			continue
		}
		if !m.admit(h) {
			raw.Close()
			return
		}
		m.wg.Go(func() { m.greet(h) })
	}
}

var errFlood = errors.New("too many connections at once do not say who they are, and this machine has most of them")

// admit adds a pending handshake; false: the Mux is closed. When there are too many, the oldest one of the machine that
// has the most is closed. So a machine that floods the port only displaces its own.
func (m *Mux) admit(h *handshake) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return false
	}
	if len(m.pending) >= maxHandshakes {
		victim := netutil.IndexOfBusiestSource(m.pending, func(h *handshake) netip.Addr { return h.from })
		m.refuse.note(m.pending[victim].raw.RemoteAddr().String(), errFlood)
		m.pending[victim].raw.Close()
		m.pending = slices.Delete(m.pending, victim, victim+1)
	}
	m.pending = append(m.pending, h)
	return true
}

// greet runs the handshake of an accepted connection, and delivers or refuses it.
func (m *Mux) greet(h *handshake) {
	c, err := m.shake(h)
	m.mu.Lock()
	if i := slices.Index(m.pending, h); i >= 0 {
		m.pending = slices.Delete(m.pending, i, i+1)
	}
	if err == nil {
		alpn := c.ConnectionState().NegotiatedProtocol
		if c.user.KeyID != "" {
			alpn = Users
		}
		if strings.HasPrefix(alpn, backPrefix) {
			err = m.handBack(c, strings.TrimPrefix(alpn, backPrefix))
		} else {
			err = m.deliver(c, alpn)
		}
	}
	m.mu.Unlock()
	if err == nil {
		return
	}
	if !errors.Is(err, errNotWaited) && !errors.Is(err, net.ErrClosed) { // the latter is by admit, or at the end
		m.refuse.note(h.raw.RemoteAddr().String(), err)
	}
	if refused := (refusal{}); errors.As(err, &refused) {
		m.tries.Failed(h.from, time.Now())
		hangUp(h.raw)
	}
	h.raw.Close()
}

// shake runs the TLS handshake, and finds out which node or user has called.
func (m *Mux) shake(h *handshake) (*Conn, error) {
	if tc, ok := h.raw.(*net.TCPConn); ok {
		rc, err := tc.SyscallConn()
		if err != nil {
			return nil, err
		}
		err = setUserTimeout(rc, m.cfg.DeadAfter.get())
		if errors.Is(err, errors.ErrUnsupported) {
			m.slow.Do(func() {
				m.cfg.Log.Warn("this system does not bound how long it sends again: a dead connection is noticed later", "err", err)
			})
		} else if err != nil {
			return nil, err
		}
	}
	if err := h.raw.SetDeadline(time.Now().Add(m.cfg.Handshake)); err != nil {
		return nil, err
	}
	in := &io.LimitedReader{R: h.raw, N: maxGreeting}
	c := &Conn{Conn: tls.Server(bounded{h.raw, in}, m.tls), raw: h.raw}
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

// bounded is a connection that is read through a limit.
type bounded struct {
	net.Conn
	in io.Reader
}

func (b bounded) Read(p []byte) (int, error) { return b.in.Read(p) }

// deliver queues a connection for its protocol. m.mu is held.
func (m *Mux) deliver(c *Conn, alpn string) error {
	if err := m.allow(c); err != nil {
		return err
	}
	l := m.listeners[alpn]
	if m.closed || l == nil {
		return fmt.Errorf("protocol %q is not served here (now)", alpn)
	}
	if alpn == Users && m.users() >= maxUsers {
		return fmt.Errorf("%d connections of users are open already", maxUsers)
	}
	if c.alpn = alpn; m.countAlike(c) >= maxOfOne {
		return fmt.Errorf("%d connections of %s are open already", maxOfOne, c.peer.Name+c.user.Name)
	}
	var end *time.Timer
	forget := m.cfg.Paths.note(c, alpn)
	c.release = func() {
		forget()
		m.mu.Lock()
		defer m.mu.Unlock()
		if end != nil {
			end.Stop()
		}
		delete(m.conns, c)
		if i := slices.Index(m.joins, c); i >= 0 {
			m.joins = slices.Delete(m.joins, i, i+1)
		}
	}
	select {
	case l.queue <- c:
	default:
		forget()
		return fmt.Errorf("protocol %q: %d connections wait already", alpn, backlog)
	}
	m.conns[c] = struct{}{}
	if alpn == ALPNJoin {
		if len(m.joins) >= MaxJoins {
			victim := netutil.IndexOfBusiestSource(m.joins, func(c *Conn) netip.Addr { return addrOf(c.RemoteAddr()) })
			m.joins[victim].abort()
			m.joins = slices.Delete(m.joins, victim, victim+1)
		}
		m.joins = append(m.joins, c)
		end = time.AfterFunc(joinLifetime, c.abort)
	}
	return nil
}

// refusals logs only some of the refused connections: anyone can cause them.
type refusals struct {
	log    *slog.Logger
	seldom text.LogLimiter
}

func (r *refusals) note(from string, err error) {
	if unlogged, yes := r.seldom.Allow("", time.Now()); yes {
		r.log.Warn("refusing a connection", "from", from, "err", text.Abbreviate(err.Error(), 500), "unlogged", unlogged)
	}
}
