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

	"hacluster/internal/clock"
	"hacluster/internal/netutil"
)

// How long name servers are waited for.
const (
	lookupTimeout       = 6 * time.Second        // a second server is asked after 5 s; at 8 s the agent counts as frozen
	cachedLookupTimeout = 500 * time.Millisecond // if the last known IP is still here: the former agent's lease is ending
)

// rebindInterval is how often a node with a host name looks whether it still has the IP on which it listens.
const rebindInterval = 2 * time.Second

// Listen opens the port on every address (host:port), in their order. On Linux an address that is not there yet is
// bound all the same and serves as soon as it appears. The error joins the faults of all addresses.
func Listen(addrs []string, cfg Config) (*Mux, error) {
	cfg.setDefaults()
	m := &Mux{cfg: cfg, listeners: map[string]*protocolListener{}, conns: map[*Conn]struct{}{},
		reverseWaiters: map[reverseKey][]chan *Conn{}, rejections: rejectionLog{log: cfg.Log}, certFailures: FailureLimiter{MaxFailures: maxRejectedCerts}}
	m.tls = m.serverTLS(addrs)
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	var errs []error
	var opened []string
	for i, a := range addrs {
		if slices.Index(addrs, a) < i {
			continue
		}
		ln, err := m.listenWithFallback(ctx, a)
		switch {
		case errors.As(err, new(*net.DNSError)):
			errs = append(errs, fmt.Errorf("listening on %s: write this name into /etc/hosts, or use its IP: %w", a, err))
		case errors.Is(err, errPortTaken):
			errs = append(errs, fmt.Errorf("listening on %s: another process has the port, perhaps another had: %w", a, err))
		case err != nil:
			errs = append(errs, fmt.Errorf("listening on %s: %w", a, err))
		default:
			m.sockets, opened = append(m.sockets, ln), append(opened, a)
		}
	}
	if len(addrs) == 0 {
		errs = append(errs, errors.New("listening: no address given"))
	}
	if len(errs) > 0 {
		for _, ln := range m.sockets {
			ln.Close()
		}
		return nil, errors.Join(errs...)
	}
	following, end := context.WithCancel(context.Background())
	m.stopWatchers = end
	for i, ln := range slices.Clone(m.sockets) {
		m.wg.Go(func() { m.acceptLoop(ln) })
		if _, err := netip.ParseAddrPort(opened[i]); err != nil {
			m.wg.Go(func() {
				for clock.Sleep(following, rebindInterval) {
					m.rebindIfMoved(following, i, opened[i], isExternalAddr)
				}
			})
		}
	}
	return m, nil
}

// rebindIfMoved moves socket i to the new IP of its host name, if this machine has that and has lost the former one, as by
// DHCP. Two members that nobody can call would not reach each other.
func (m *Mux) rebindIfMoved(ctx context.Context, i int, addr string, isUsable func(ip string) bool) {
	if isUsable(m.Addrs()[i].String()) {
		return
	}
	ln, err := m.listen(ctx, addr)
	if err != nil {
		return // the name still has the former IP, or none
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed || !isUsable(ln.Addr().String()) {
		ln.Close()
		return
	}
	m.cfg.Log.Info("a name of this node has another IP; listening there", "name", addr, "ip", ln.Addr())
	m.cfg.Hosts.record(addr, ln.Addr().String())
	m.sockets[i].Close()
	m.sockets[i] = ln
	m.wg.Go(func() { m.acceptLoop(ln) })
}

// listen opens one socket. A host name is looked up.
func (m *Mux) listen(ctx context.Context, addr string) (net.Listener, error) {
	lc := net.ListenConfig{Control: listenControl, KeepAliveConfig: keepAliveConfig(m.cfg.DeadPeerTimeout.get())}
	return lc.Listen(ctx, "tcp", addr)
}

// serverTLS asks every caller for a certificate, except those that offer the join protocol. own are the
// addresses of this node.
func (m *Mux) serverTLS(ownAddrs []string) *tls.Config {
	mutual := m.cfg.Credentials.Server(m.cfg.Allow, ALPNRaft, ALPNLease, ALPNAPI, reversePrefix+ALPNRaft,
		reversePrefix+ALPNLease, reversePrefix+ALPNAPI, alpnRelay)
	mutual.VerifyConnection = m.newVerifier(mutual.VerifyConnection)
	join := m.cfg.Credentials.JoinServer(ALPNJoin)
	both := mutual.Clone()
	both.GetConfigForClient = func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		if slices.Contains(h.SupportedProtos, ALPNJoin) {
			return join, nil // speaks nothing but ALPNJoin
		}
		for _, offered := range h.SupportedProtos {
			if at, said := strings.CutPrefix(offered, dialedAddrPrefix); said && !slices.Contains(m.cfg.Hosts.withCachedIPs(ownAddrs), at) {
				return nil, fmt.Errorf("the caller dialed %q, which is no address of this node: somebody is in between", at)
			}
		}
		return mutual, nil
	}
	return both
}

// listenWithFallback listens on one address. A host name that does not resolve stands for its last known IP.
func (m *Mux) listenWithFallback(ctx context.Context, addr string) (net.Listener, error) {
	cachedIP := m.cfg.Hosts.IP(addr)
	if isLocalAddr(cachedIP) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, cachedLookupTimeout)
		defer cancel()
	}
	ln, err := m.listen(ctx, addr)
	if err == nil && isLoopbackAddr(ln.Addr().String()) && cachedIP != "" && !isLoopbackAddr(cachedIP) {
		ln.Close() // installers write the name of a machine beside 127.0.1.1 into its /etc/hosts
		err = &net.DNSError{Name: addr, Err: "it stands for " + ln.Addr().String() + ", which no other machine reaches"}
	}
	if cachedIP != "" && errors.As(err, new(*net.DNSError)) {
		m.cfg.Log.Warn("a name of this node does not resolve; listening on its last known IP", "ip", cachedIP, "err", err)
		ln, err = m.listen(context.Background(), cachedIP)
	}
	if err == nil && isLocalAddr(ln.Addr().String()) { // a name server may be wrong
		m.cfg.Hosts.record(addr, ln.Addr().String())
	}
	return ln, err
}

// isLocalAddr reports whether this machine has the IP of an address (IP:port).
func isLocalAddr(addr string) bool {
	at, err := netip.ParseAddrPort(addr)
	return err == nil && len(netutil.MissingAddresses([]netip.Addr{at.Addr().WithZone("")})) == 0
}

// isExternalAddr reports whether other machines may reach this one at an address (IP:port).
func isExternalAddr(addr string) bool { return isLocalAddr(addr) && !isLoopbackAddr(addr) }

func isLoopbackAddr(addr string) bool {
	at, err := netip.ParseAddrPort(addr)
	return err == nil && at.Addr().IsLoopback()
}
