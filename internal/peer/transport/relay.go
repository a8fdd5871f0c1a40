package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"time"
)

// alpnRelay is the protocol by which a third node relays connections between two nodes that cannot reach each
// other, for example because of a broken route or a firewall between sites.
//
// The client sends one length byte and the name of the target. The relay connects to the target, replies with
// one byte, and then copies data in both directions. It cannot read that data, because the client and the
// target run their own TLS handshake.
const alpnRelay = "had-through/1"

const (
	// maxRelayedConns limits the connections that a node relays concurrently.
	maxRelayedConns = 64
	// relayRetryDelay is how long a relay is skipped for a target that it failed to reach. It is shorter than
	// a dial timeout, so the next dial tries again: a restarting agent must be reached before its lease
	// expires.
	relayRetryDelay = 300 * time.Millisecond
	// maxRelayDials limits concurrent lease dials per relay and target. These dials overlap, so a frozen
	// target would otherwise use up all of the relay's slots.
	maxRelayDials = 2
)

type relayRoute struct{ relay, target string }

// tryRelay connects to node through relay, unless that route has just failed or has too many dials in
// progress.
func (d *Dialer) tryRelay(ctx context.Context, relay, node, alpn string) (*Conn, error) {
	route := relayRoute{relay, node}
	d.mu.Lock()
	failedRecently := time.Since(d.relayFailedAt[route]) <= relayRetryDelay
	d.mu.Unlock()
	if failedRecently {
		return nil, fmt.Errorf("%s recently failed to reach %s", relay, node)
	}
	if alpn == ALPNLease {
		inProgress := d.addRelayDials(route, 1)
		defer d.addRelayDials(route, -1)
		if inProgress > maxRelayDials {
			return nil, fmt.Errorf("too many connections through %s to %s are being set up", relay, node)
		}
	}
	c, err := d.dialViaRelay(ctx, relay, node, alpn)
	if err != nil && ctx.Err() != nil { // A canceled or timed-out dial is not the relay's failure.
		return nil, err
	}
	if err != nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.relayFailedAt == nil {
			d.relayFailedAt = map[relayRoute]time.Time{}
		}
		d.relayFailedAt[route] = time.Now()
		return nil, fmt.Errorf("relaying through %s: %w", relay, err)
	}
	return c, nil
}

// addRelayDials adds n to the number of dials in progress on a route and returns the new number.
func (d *Dialer) addRelayDials(route relayRoute, n int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.relayDials == nil {
		d.relayDials = map[relayRoute]int{}
	}
	d.relayDials[route] += n
	return d.relayDials[route]
}

// dialViaRelay runs the client side of alpnRelay, followed by the TLS handshake with node.
func (d *Dialer) dialViaRelay(ctx context.Context, relay, node, alpn string) (*Conn, error) {
	if len(node) > math.MaxUint8 { // The length byte would overflow, and the relay would read a different name.
		return nil, errors.New("the node name is too long")
	}
	key := handshakeKey{node: node, route: relay, alpn: alpn}
	c, err := d.connectTLS(ctx, key, d.Credentials.ClientConfig(node, d.Allow, alpn), func() (net.Conn, error) {
		return d.openTunnel(ctx, relay, node)
	})
	if err != nil {
		return nil, err
	}
	c.relay = relay
	return c, nil
}

// openTunnel returns a connection to relay whose data the relay passes on to node.
func (d *Dialer) openTunnel(ctx context.Context, relay, node string) (net.Conn, error) {
	outer, err := d.DialDirect(ctx, relay, alpnRelay)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, outer.abort)
	defer stop()
	if err := requestRelay(outer, node); err != nil {
		outer.abort()
		return nil, err
	}
	return outer, nil
}

// ServeRelay relays connections in the background until the Mux is closed.
//
// allowedTargets returns the addresses of node that caller may connect to, or none to reject the request. The
// caller can send arbitrary data to them, so it must not be able to influence them. d sorts the addresses,
// because the caller would give up before a dead address times out.
func (m *Mux) ServeRelay(d *Dialer, allowedTargets func(caller, node string) []string) {
	l := m.Listener(alpnRelay)
	slots := make(chan struct{}, maxRelayedConns)
	m.wg.Go(func() {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		for {
			accepted, err := l.Accept()
			if err != nil {
				return
			}
			c := accepted.(*Conn)
			select {
			case slots <- struct{}{}:
				m.wg.Go(func() {
					defer func() { <-slots }()
					m.relayConn(ctx, c, func(node string) []string {
						return d.sortAddrs(node, allowedTargets(c.peer.Name, node))
					})
				})
			default:
				c.abort()
				c.Close()
			}
		}
	})
}

// relayConn runs the server side of alpnRelay. It does not log failures: the client reports them, and here
// they would fill the log for as long as a node is down.
func (m *Mux) relayConn(ctx context.Context, c *Conn, resolve func(node string) []string) {
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(m.cfg.HandshakeTimeout)); err != nil {
		return
	}
	node, err := readRelayRequest(c)
	if err != nil {
		return
	}
	target := dialFirstTCP(ctx, resolve(node), m.cfg.DeadPeerTimeout.get())
	if target == nil {
		return
	}
	defer target.Close()
	if _, err := c.Write([]byte{1}); err != nil {
		return
	}
	if err := c.SetDeadline(time.Time{}); err != nil {
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = io.Copy(target, c)
		target.Close()
	}()
	_, _ = io.Copy(c, target)
	c.abort()
	<-done
}

// requestRelay sends the name of the target and waits until the relay has connected to it.
func requestRelay(relay io.ReadWriter, node string) error {
	request := append([]byte{byte(len(node))}, node...)
	if _, err := relay.Write(request); err != nil {
		return err
	}
	var ack [1]byte
	_, err := io.ReadFull(relay, ack[:])
	return err
}

func readRelayRequest(client io.Reader) (node string, err error) {
	var length [1]byte
	if _, err := io.ReadFull(client, length[:]); err != nil {
		return "", err
	}
	name := make([]byte, length[0])
	_, err = io.ReadFull(client, name)
	return string(name), err
}

// dialFirstTCP tries addrs one at a time and returns the first plain TCP connection, or nil if all fail.
func dialFirstTCP(ctx context.Context, addrs []string, timeout time.Duration) net.Conn {
	for _, addr := range addrs {
		nd := net.Dialer{Timeout: timeout, KeepAliveConfig: keepAliveConfig(timeout), Control: dialControl}
		c, err := nd.DialContext(ctx, "tcp", addr)
		if err != nil {
			continue
		}
		if err := setDeadPeerTimeout(c.(*net.TCPConn), timeout); err != nil {
			c.Close()
			continue
		}
		return c
	}
	return nil
}
