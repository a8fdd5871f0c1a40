package transport

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"hacluster/internal/pki"
)

const defaultStagger = 100 * time.Millisecond

// dialedAddrPrefix begins a name among the protocols that a caller offers. The rest of it is the address that was dialed, and a
// node refuses the call unless that is one of its own. TLS proves who answers, but not that nobody passes the bytes on:
// whoever did could stop them later, without any key. A recorded address is not named: it may lead through NAT.
const dialedAddrPrefix = "at/"

// Dialer calls nodes by name. The zero value of an optional field means its default. A Dialer must not be copied.
type Dialer struct {
	Credentials      *pki.Credentials           // required
	Resolve          func(node string) []string // required: host:port in order of preference, asked at every call
	TrustedAddresses func(node string) []string // those that no other node can have made up; nil: all
	Allow            func(pki.Identity) error   // nil: all nodes of this cluster
	Stagger          time.Duration              // head start of one address before the next is tried beside it; 0: 100ms
	Timeout          time.Duration              // bound on one address, handshake included; 0: 5s
	DeadPeerTimeout  TimeoutFunc
	Paths            *Paths     // which addresses are out; nil: not known
	Hosts            *HostCache // nil: host names need a name server

	// RequestReverse has a node call this one, as Mux.Await does; nil: none is asked to.
	RequestReverse func(ctx context.Context, node, alpn string) (*Conn, error)
	// Relays are the nodes that may carry a connection to a node; nil: none.
	Relays func(node string) []string
	// OnIndirect is called when a node was not reached directly, but in another way; it must not wait. nil: nobody asks
	OnIndirect func()

	learned
}

// learned is what a Dialer has learned by its dials.
type learned struct {
	mu            sync.Mutex
	lastGoodAddr  map[string]string       // node -> address that answered last
	fallbacks     map[string]fallback     // node -> how it was reached
	relayFailedAt map[[2]string]time.Time // carrier and node -> when that failed
	relayDials    map[[2]string]int       // carrier and node -> dials for leases under way
}

// Dial connects to a node. Its addresses are tried in order, beginning with the one that answered last, those that
// are out (Paths) at the end; the next starts when one fails or after Stagger, the first finished handshake wins (RFC
// 8305). All attempts have ended when Dial returns. The peer is proven to be the node.
//
// With TLS 1.3 a client is done before the server has judged its certificate: a refusal shows in the first Read.
//
// A node that does not answer soon is asked to call, if it can be, and tried by way of other nodes.
func (d *Dialer) Dial(ctx context.Context, node, alpn string) (_ net.Conn, err error) {
	var c *Conn
	if d.RequestReverse == nil {
		c, err = d.DialDirect(ctx, node, alpn)
	} else {
		c, err = d.dialWithFallback(ctx, node, alpn)
	}
	if err != nil {
		return nil, err
	}
	return d.trackAndAuthorize(c, alpn)
}

// trackAndAuthorize tracks a connection for Mux.Recheck. Its peer may have been removed during the handshake.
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

// DialDirect is Dial where only a connection that this node makes will do.
func (d *Dialer) DialDirect(ctx context.Context, node, alpn string) (*Conn, error) {
	addrs := d.candidateAddrs(node)
	if len(addrs) == 0 {
		return nil, fmt.Errorf("dialing %s: no address of it is known", node)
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

// dialAny connects to a node at the first of these addresses that answers, and returns that.
func (d *Dialer) dialAny(ctx context.Context, node string, addrs []string, alpn string) (*Conn, string, error) {
	c, addr, err := raceDials(ctx, addrs, d.stagger(), func(ctx context.Context, addr string) (*Conn, error) {
		offer := []string{alpn}
		if d.TrustedAddresses != nil && !slices.Contains(d.Hosts.withCachedIPs(d.TrustedAddresses(node)), addr) {
			offer = append(offer, dialedAddrPrefix+addr)
		}
		return d.dialTLS(ctx, addr, d.Credentials.Client(node, d.Allow, offer...))
	})
	if err != nil {
		return nil, "", fmt.Errorf("dialing %s: %w", node, err)
	}
	d.Hosts.record(addr, c.RemoteAddr().String())
	return c, addr, nil
}

// DialAddress connects to a node at one of its addresses (host:port), and no other.
func (d *Dialer) DialAddress(ctx context.Context, node, addr, alpn string) (net.Conn, error) {
	c, _, err := d.dialAny(ctx, node, d.Hosts.withCachedIPs([]string{addr}), alpn)
	if err != nil {
		return nil, err
	}
	return d.trackAndAuthorize(c, alpn)
}

// LockedOutText is in the error of DialJoin when a member does not listen to this machine for a minute: it has refused too
// many certificates of it, as those of a removed node whose agent still runs.
const LockedOutText = "hangs up for a minute"

// DialJoin connects to whichever member answers at one of the addresses, without a certificate, and proves by the
// fingerprint of a join token that it belongs to the token's cluster.
func DialJoin(ctx context.Context, addrs []string, fingerprint string) (net.Conn, error) {
	var d Dialer
	if len(addrs) == 0 {
		return nil, errors.New("joining: no address of a member given")
	}
	cfg := pki.JoinClient(fingerprint, ALPNJoin)
	c, _, err := raceDials(ctx, addrs, d.stagger(), func(ctx context.Context, addr string) (*Conn, error) {
		return d.dialTLS(ctx, addr, cfg)
	})
	if errors.Is(err, io.EOF) || errors.Is(err, errReset) {
		err = fmt.Errorf("%w: a member "+LockedOutText+" on a machine that it often refused; wait, and try again", err)
	}
	if err != nil {
		return nil, fmt.Errorf("joining: %w", err)
	}
	return c, nil
}

func (d *Dialer) stagger() time.Duration { return cmp.Or(d.Stagger, defaultStagger) }

// candidateAddrs puts the address that answered last first, and those that are out last. The last known IP of each name is one
// of them: a lease must not end because a name server does not answer.
func (d *Dialer) candidateAddrs(node string) []string { return d.sortAddrs(node, d.Resolve(node)) }

// sortAddrs is order for these addresses of a node.
func (d *Dialer) sortAddrs(node string, addresses []string) []string {
	d.mu.Lock()
	good := d.lastGoodAddr[node]
	d.mu.Unlock()
	return d.Paths.sortDownLast(node, moveToFront(good, d.Hosts.withCachedIPs(addresses)))
}

// moveToFront returns the list with one of it at its beginning, if it is there.
func moveToFront(item string, list []string) []string {
	if i := slices.Index(list, item); i > 0 {
		return slices.Concat(list[i:i+1], list[:i], list[i+1:])
	}
	return list
}

// dialTLS connects to one address and shakes hands.
func (d *Dialer) dialTLS(ctx context.Context, addr string, cfg *tls.Config) (*Conn, error) {
	deadPeerTimeout := d.DeadPeerTimeout.get()
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(d.Timeout, defaultHandshakeTimeout))
	defer cancel()
	nd := net.Dialer{KeepAliveConfig: keepAliveConfig(deadPeerTimeout), Control: dialControl}
	raw, err := nd.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	var c *Conn
	if err = setDeadPeerTimeout(raw.(*net.TCPConn), deadPeerTimeout); err == nil {
		c, err = clientHandshake(ctx, raw, cfg)
	}
	if err != nil {
		raw.Close()
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	return c, nil
}

// setDeadPeerTimeout sets how long a connection may go without an answer.
func setDeadPeerTimeout(raw *net.TCPConn, timeout time.Duration) error {
	rc, err := raw.SyscallConn()
	if err != nil {
		return err
	}
	if err := setUserTimeout(rc, timeout); !errors.Is(err, errors.ErrUnsupported) { // Mux logs that
		return err
	}
	return nil
}

// clientHandshake runs the TLS handshake of the calling side, and reads the identity of the peer.
func clientHandshake(ctx context.Context, raw net.Conn, cfg *tls.Config) (*Conn, error) {
	c := &Conn{Conn: tls.Client(raw, cfg), raw: raw}
	if err := c.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	var err error
	cs := c.ConnectionState()
	if want := cfg.NextProtos[0]; cs.NegotiatedProtocol != want {
		return nil, fmt.Errorf("peer does not speak %s", want)
	}
	c.peer, err = pki.PeerIdentity(cs)
	return c, err
}

// raceDials runs try on the addresses as Dial describes and joins all of its goroutines.
func raceDials(ctx context.Context, targets []string, stagger time.Duration,
	dial func(context.Context, string) (*Conn, error)) (*Conn, string, error) {
	type result struct {
		conn *Conn
		addr string
		err  error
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
		addr := targets[started]
		started++
		timer.Reset(stagger)
		go func() {
			c, err := dial(ctx, addr)
			results <- result{c, addr, err}
		}()
	}
	var winner result
	var errs []error
	for startNext(); finished < started; {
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
	return winner.conn, winner.addr, nil
}
