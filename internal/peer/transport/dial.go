package transport

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/peer/pki"
)

const defaultStagger = 100 * time.Millisecond

// dialedAddrPrefix starts an extra ALPN name in which a client states the address that it dialed. The server
// rejects the connection unless the address is one of its own.
//
// TLS authenticates the server but does not reveal a TCP proxy, whose operator could cut the connection later
// without needing a key. Trusted addresses are not stated, because they may legitimately go through NAT.
const dialedAddrPrefix = "at/"

// Dialer connects to nodes by name. Credentials and Resolve are required. A Dialer must not be copied after
// first use.
type Dialer struct {
	Credentials      *pki.Credentials
	Resolve          func(node string) []string // returns host:port addresses in order of preference
	TrustedAddresses func(node string) []string // returns addresses that no peer can have forged; nil trusts all
	Allow            func(pki.Identity) error   // authorizes a node; nil allows all nodes of this cluster
	Stagger          time.Duration              // delay before the next address is tried in parallel; default 100 ms
	Timeout          time.Duration              // per address, including the handshake; default 5 s
	DeadPeerTimeout  TimeoutFunc
	Paths            *Paths     // tracks which addresses are down
	Hosts            *HostCache // provides fallback IPs when DNS fails
	Router           Router     // enables indirect routes
	// SlowHandshakeTimeout is how long a handshake may continue after its dial has timed out (see slowHandshakes). If it
	// is set, the caller must call Close.
	SlowHandshakeTimeout time.Duration

	slow slowHandshakes

	mu            sync.Mutex
	lastGoodAddr  map[string]string   // by node
	fallbacks     map[string]fallback // by node
	relayFailedAt map[relayRoute]time.Time
	relayDials    map[relayRoute]int // lease dials in progress
}

// Dial connects to a node and authenticates it.
//
// It tries the last working address first, and addresses that are down last. The next attempt starts when one
// fails or after Stagger, and the first completed handshake wins (RFC 8305). If Router is set, a reverse
// connection and relays take part in the same way. Only a slow handshake can outlast the call.
//
// In TLS 1.3 the client completes its handshake before the server verifies the client certificate, so a
// rejection appears as an error of the first Read.
func (d *Dialer) Dial(ctx context.Context, node, alpn string) (_ net.Conn, err error) {
	var c *Conn
	if d.Router == nil {
		c, err = d.DialDirect(ctx, node, alpn)
	} else {
		c, err = d.dialWithFallback(ctx, node, alpn)
	}
	if err != nil {
		return nil, err
	}
	return d.trackAndAuthorize(c, alpn)
}

// trackAndAuthorize makes c visible to Mux.Reauthorize and then authorizes the peer again, because it may
// have been removed during the handshake.
func (d *Dialer) trackAndAuthorize(c *Conn, alpn string) (net.Conn, error) {
	c.untrack = d.Paths.track(c, alpn)
	if d.Allow != nil {
		if err := d.Allow(c.peer); err != nil {
			c.abort()
			c.Close()
			return nil, fmt.Errorf("dialing %s: %w", c.peer.Name, err)
		}
	}
	return c, nil
}

// DialDirect connects to a node without any fallback. Paths does not track the connection.
func (d *Dialer) DialDirect(ctx context.Context, node, alpn string) (*Conn, error) {
	addrs := d.candidateAddrs(node)
	if len(addrs) == 0 {
		return nil, fmt.Errorf("dialing %s: the node has no known address", node)
	}
	c, addr, err := d.dialAny(ctx, node, addrs, alpn)
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lastGoodAddr == nil {
		d.lastGoodAddr = map[string]string{}
	}
	d.lastGoodAddr[node] = addr
	return c, nil
}

// dialAny connects to a node at the first of addrs that responds, and also returns that address.
func (d *Dialer) dialAny(ctx context.Context, node string, addrs []string, alpn string) (*Conn, string, error) {
	c, addr, err := raceDials(ctx, addrs, d.stagger(), func(ctx context.Context, addr string) (*Conn, error) {
		offer := []string{alpn}
		if d.TrustedAddresses != nil && !slices.Contains(d.Hosts.withCachedIPs(d.TrustedAddresses(node)), addr) {
			offer = append(offer, dialedAddrPrefix+addr)
		}
		return d.dialTLS(ctx, node, addr, d.Credentials.ClientConfig(node, d.Allow, offer...))
	})
	if err != nil {
		return nil, "", fmt.Errorf("dialing %s: %w", node, err)
	}
	d.Hosts.record(addr, c.RemoteAddr().String())
	return c, addr, nil
}

// DialAddress connects to a node at one specific address (host:port).
func (d *Dialer) DialAddress(ctx context.Context, node, addr, alpn string) (net.Conn, error) {
	c, _, err := d.dialAny(ctx, node, d.Hosts.withCachedIPs([]string{addr}), alpn)
	if err != nil {
		return nil, err
	}
	return d.trackAndAuthorize(c, alpn)
}

// ErrLockedOut is wrapped by the error of DialJoin when the member has probably locked this host out for
// presenting too many rejected certificates. A removed node whose agent is still running causes that.
var ErrLockedOut = errors.New("the member closed the connection. After many rejected connections, " +
	"a member blocks a machine for one minute")

// DialJoin connects to the first member that responds at one of addrs, without a client certificate. It
// authenticates the member with the CA fingerprint from a join token.
func DialJoin(ctx context.Context, addrs []string, fingerprint string) (net.Conn, error) {
	var d Dialer
	if len(addrs) == 0 {
		return nil, errors.New("joining: no member address was given")
	}
	cfg := pki.JoinClientConfig(fingerprint, ALPNJoin)
	c, _, err := raceDials(ctx, addrs, d.stagger(), func(ctx context.Context, addr string) (*Conn, error) {
		return d.dialTLS(ctx, "", addr, cfg)
	})
	if errors.Is(err, io.EOF) || errors.Is(err, errReset) {
		err = fmt.Errorf("%w: %w", err, ErrLockedOut)
	}
	if err != nil {
		return nil, fmt.Errorf("joining: %w", err)
	}
	return c, nil
}

// FetchCA returns the CA certificate that the node at addr presents. Nothing is verified, so the caller must decide
// whether to trust the CA, and then authenticate the node with DialJoin.
func FetchCA(ctx context.Context, addr string) (*x509.Certificate, error) {
	chain, err := fetchCertificates(ctx, addr)
	if err != nil {
		return nil, err
	}
	return chain[len(chain)-1], nil
}

// FetchIdentity returns the identity that the node at addr claims. Nothing is verified, so the result must never grant
// access.
func FetchIdentity(ctx context.Context, addr string) (pki.Identity, error) {
	chain, err := fetchCertificates(ctx, addr)
	if err != nil {
		return pki.Identity{}, err
	}
	return pki.IdentityOf(chain[0])
}

// fetchCertificates returns the unverified chain of the node at addr. TLS guarantees at least one certificate.
func fetchCertificates(ctx context.Context, addr string) ([]*x509.Certificate, error) {
	cfg := pki.JoinClientConfig("", ALPNJoin)
	cfg.VerifyConnection = nil
	c, err := new(Dialer).dialTLS(ctx, "", addr, cfg)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.ConnectionState().PeerCertificates, nil
}

func (d *Dialer) stagger() time.Duration { return cmp.Or(d.Stagger, defaultStagger) }

// candidateAddrs returns the addresses of a node in the order in which to dial them.
func (d *Dialer) candidateAddrs(node string) []string { return d.sortAddrs(node, d.Resolve(node)) }

// sortAddrs puts the last working address first, and addresses that are down last. It adds the cached IP of
// each host name, so that a DNS outage cannot make a lease expire.
func (d *Dialer) sortAddrs(node string, addresses []string) []string {
	d.mu.Lock()
	good := d.lastGoodAddr[node]
	d.mu.Unlock()
	return d.Paths.sortDownLast(node, moveToFront(good, d.Hosts.withCachedIPs(addresses)))
}

// moveToFront returns list with item in the first position, if list contains it. It does not modify list.
func moveToFront(item string, list []string) []string {
	if i := slices.Index(list, item); i > 0 {
		return slices.Concat(list[i:i+1], list[:i], list[i+1:])
	}
	return list
}

// dialTLS connects to one address and runs the TLS handshake. node is the peer that cfg accepts, or "" for any peer.
func (d *Dialer) dialTLS(ctx context.Context, node, addr string, cfg *tls.Config) (*Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(d.Timeout, defaultHandshakeTimeout))
	defer cancel()

	var tcpErr error
	key := handshakeKey{node: node, route: addr, alpn: strings.Join(cfg.NextProtos, " ")}
	c, err := d.connectTLS(ctx, key, cfg, func() (raw net.Conn, _ error) {
		raw, tcpErr = d.dialTCP(ctx, addr)
		return raw, tcpErr
	})
	if err != nil && tcpErr == nil { // An error of dialTCP already names the address.
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	return c, err
}

// dialTCP opens a connection that detects a dead peer.
func (d *Dialer) dialTCP(ctx context.Context, addr string) (net.Conn, error) {
	deadPeerTimeout := d.DeadPeerTimeout.get()
	nd := net.Dialer{KeepAliveConfig: keepAliveConfig(deadPeerTimeout), Control: dialControl}
	raw, err := nd.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	if err := setDeadPeerTimeout(raw.(*net.TCPConn), deadPeerTimeout); err != nil {
		raw.Close()
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	return raw, nil
}

// setDeadPeerTimeout limits how long sent data may stay unacknowledged, if the operating system supports
// that.
func setDeadPeerTimeout(raw *net.TCPConn, timeout time.Duration) error {
	rc, err := raw.SyscallConn()
	if err != nil {
		return err
	}
	if err := setUserTimeout(rc, timeout); !errors.Is(err, errors.ErrUnsupported) { // The Mux warns of missing support.
		return err
	}
	return nil
}

// clientHandshake runs the client side of the TLS handshake and records the peer's identity.
func clientHandshake(ctx context.Context, raw net.Conn, cfg *tls.Config) (*Conn, error) {
	c := &Conn{Conn: tls.Client(raw, cfg), raw: raw}
	if err := c.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	var err error
	cs := c.ConnectionState()
	if want := cfg.NextProtos[0]; cs.NegotiatedProtocol != want {
		return nil, fmt.Errorf("the peer does not support the protocol %s", want)
	}
	c.peer, err = pki.PeerIdentity(cs)
	return c, err
}

// raceDials dials the targets in order and returns the first connection, together with its target. Each dial
// starts when another fails or stagger has elapsed. raceDials cancels the remaining dials and waits for them.
func raceDials(ctx context.Context, targets []string, stagger time.Duration,
	dial func(context.Context, string) (*Conn, error)) (*Conn, string, error) {
	type result struct {
		conn   *Conn
		target string
		err    error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan result, len(targets))
	started, finished := 0, 0
	timer := time.NewTimer(stagger)
	defer timer.Stop()
	startNext := func() {
		if started == len(targets) {
			return
		}
		target := targets[started]
		started++
		timer.Reset(stagger)
		go func() {
			c, err := dial(ctx, target)
			results <- result{conn: c, target: target, err: err}
		}()
	}
	var winner result
	var errs []error
	startNext()
	for finished < started {
		select {
		case <-timer.C:
			if winner.conn == nil {
				startNext()
			}
		case r := <-results:
			finished++
			switch {
			case r.err != nil && winner.conn == nil:
				errs = append(errs, r.err)
				startNext()
			case r.err == nil && winner.conn == nil:
				winner = r
				cancel()
			case r.err == nil:
				r.conn.abort()
			}
		}
	}
	if winner.conn == nil {
		return nil, "", errors.Join(errs...)
	}
	return winner.conn, winner.target, nil
}
