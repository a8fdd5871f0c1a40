package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/netutil"
	"hacluster/internal/base/text"
)

const (
	// lookupTimeout limits the DNS lookups at startup. The resolver tries a second server after 5 s, and the
	// supervisor considers the agent frozen after 8 s.
	lookupTimeout = 6 * time.Second
	// cachedLookupTimeout applies if the cached IP is still assigned to this machine. It is short because the lease
	// of the previous agent process is running out.
	cachedLookupTimeout = 500 * time.Millisecond
)

// rebindInterval is how often a Mux that listens on a host name checks that the machine still has the IP.
const rebindInterval = 2 * time.Second

// Listen returns a Mux that listens on all addrs (host:port). On Linux it can bind an address that is not
// assigned yet, which starts working as soon as it appears. The error lists every address that failed.
func Listen(addrs []string, cfg Config) (*Mux, error) {
	cfg.setDefaults()
	m := &Mux{
		cfg:            cfg,
		listeners:      map[string]*protocolListener{},
		conns:          map[*Conn]struct{}{},
		reverseWaiters: map[reverseKey][]chan *Conn{},
		rejections:     rejectionLog{log: cfg.Log},
		certFailures:   FailureLimiter{MaxFailures: maxRejectedCerts},
	}
	m.tls = m.serverTLS(addrs)
	opened, err := m.openSockets(addrs)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	m.stopWatchers = cancel
	for i, ln := range slices.Clone(m.sockets) {
		m.wg.Go(func() { m.acceptLoop(ln) })
		if _, err := netip.ParseAddrPort(opened[i]); err == nil {
			continue // Only a host name can move to another IP.
		}
		m.wg.Go(func() {
			for clock.Sleep(ctx, rebindInterval) {
				m.rebindIfMoved(ctx, i, opened[i], isExternalAddr)
			}
		})
	}
	return m, nil
}

// openSockets fills m.sockets and returns the configured address of each socket. If any address fails, it closes all
// sockets.
func (m *Mux) openSockets(addrs []string) (opened []string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	var errs []error
	for i, a := range addrs {
		if slices.Index(addrs, a) < i { // Skip duplicates.
			continue
		}
		ln, err := m.listenWithFallback(ctx, a)
		switch {
		case errors.As(err, new(*net.DNSError)):
			errs = append(errs, fmt.Errorf("listening on %s: %w. Add the name to %s, or use an IP address", a, err,
				text.Local.Choose("/etc/hosts", "the hosts file")))
		case errors.Is(err, errPortTaken):
			errs = append(errs, fmt.Errorf("listening on %s: %w. Another process, possibly another "+
				"had, is using the port", a, err))
		case err != nil:
			errs = append(errs, fmt.Errorf("listening on %s: %w", a, err))
		default:
			m.sockets = append(m.sockets, ln)
			opened = append(opened, a)
		}
	}
	if len(addrs) == 0 {
		errs = append(errs, errors.New("listening: no address was given"))
	}
	if len(errs) > 0 {
		for _, ln := range m.sockets {
			ln.Close()
		}
		return nil, errors.Join(errs...)
	}
	return opened, nil
}

// rebindIfMoved moves socket i to the new IP of its host name if the old IP is no longer usable and the new
// one is, for example after a DHCP change. Otherwise two members that both changed their IP could not reach
// each other.
func (m *Mux) rebindIfMoved(ctx context.Context, i int, addr string, isUsable func(ip string) bool) {
	if isUsable(m.Addrs()[i].String()) {
		return
	}
	ln, err := m.listen(ctx, addr)
	if err != nil {
		return // The name still resolves to the old IP, or does not resolve.
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed || !isUsable(ln.Addr().String()) {
		ln.Close()
		return
	}
	m.cfg.Log.Info("a host name of this node resolves to a new IP address; "+
		"listening on the new address", "name", addr, "ip", ln.Addr())
	m.cfg.Hosts.record(addr, ln.Addr().String())
	m.sockets[i].Close()
	m.sockets[i] = ln
	m.wg.Go(func() { m.acceptLoop(ln) })
}

// listen opens one socket, resolving a host name if necessary.
func (m *Mux) listen(ctx context.Context, addr string) (net.Listener, error) {
	lc := net.ListenConfig{Control: listenControl, KeepAliveConfig: keepAliveConfig(m.cfg.DeadPeerTimeout.get())}
	return lc.Listen(ctx, "tcp", addr)
}

// serverTLS returns a configuration that requires a client certificate, except for the join protocol. It also
// rejects a client that states that it dialed an address outside ownAddrs.
func (m *Mux) serverTLS(ownAddrs []string) *tls.Config {
	mutual := m.cfg.Credentials.ServerConfig(m.cfg.Allow, ALPNRaft, ALPNLease, ALPNAPI, ALPNMirror, reversePrefix+ALPNRaft,
		reversePrefix+ALPNLease, reversePrefix+ALPNAPI, reversePrefix+ALPNMirror, alpnRelay)
	mutual.VerifyConnection = m.newVerifier(mutual.VerifyConnection)
	join := m.cfg.Credentials.JoinServerConfig(ALPNJoin)
	both := mutual.Clone()
	both.GetConfigForClient = func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		if slices.Contains(h.SupportedProtos, ALPNJoin) {
			return join, nil // This configuration negotiates only ALPNJoin.
		}
		for _, offered := range h.SupportedProtos {
			dialed, ok := strings.CutPrefix(offered, dialedAddrPrefix)
			if ok && !slices.Contains(m.cfg.Hosts.withCachedIPs(ownAddrs), dialed) {
				return nil, fmt.Errorf("the peer dialed %q, which is not an address of this node, so the "+
					"connection may be intercepted", dialed)
			}
		}
		return mutual, nil
	}
	return both
}

// listenWithFallback listens on addr. If the host name does not resolve, it listens on the cached IP instead.
func (m *Mux) listenWithFallback(ctx context.Context, addr string) (net.Listener, error) {
	cachedIP := m.cfg.Hosts.IP(addr)
	if isLocalAddr(cachedIP) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, cachedLookupTimeout)
		defer cancel()
	}
	ln, err := m.listen(ctx, addr)
	resolvedToLoopback := err == nil && isLoopbackAddr(ln.Addr().String())
	hadExternalIP := cachedIP != "" && !isLoopbackAddr(cachedIP)
	if resolvedToLoopback && hadExternalIP {
		ln.Close() // Installers map the machine's name to 127.0.1.1 in /etc/hosts.
		err = &net.DNSError{Name: addr, Err: "the name resolves to " + ln.Addr().String() + ", which other machines cannot reach"}
	}
	if cachedIP != "" && errors.As(err, new(*net.DNSError)) {
		m.cfg.Log.Warn("failed to resolve a host name of this node; listening on its "+
			"last known IP address", "ip", cachedIP, "err", err)
		ln, err = m.listen(context.Background(), cachedIP)
	}
	if err == nil && isLocalAddr(ln.Addr().String()) { // Do not cache a wrong DNS answer.
		m.cfg.Hosts.record(addr, ln.Addr().String())
	}
	return ln, err
}

// isLocalAddr reports whether the IP of addr (IP:port) is assigned to this machine.
func isLocalAddr(addr string) bool {
	at, err := netip.ParseAddrPort(addr)
	return err == nil && len(netutil.MissingAddresses([]netip.Addr{at.Addr().WithZone("")})) == 0
}

// isExternalAddr reports whether addr (IP:port) is a local address that other machines can use.
func isExternalAddr(addr string) bool { return isLocalAddr(addr) && !isLoopbackAddr(addr) }

func isLoopbackAddr(addr string) bool {
	at, err := netip.ParseAddrPort(addr)
	return err == nil && at.Addr().IsLoopback()
}
