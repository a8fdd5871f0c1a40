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

// Two nodes may not reach each other although a third one reaches both: a broken route, a filter between two sites.
// The third one then carries their connections: it copies bytes that it cannot read, for both ends prove to each other
// who they are. So a broken way between two nodes costs no decision.
const alpnRelay = "had-through/1"

const (
	// maxRelayedConns bounds the connections that a node carries at a time.
	maxRelayedConns = 64
	// relayRetryDelay is how long a carrier is not asked again for a node that it could not reach. It is shorter than a dial
	// that gets no answer, so the next one asks again: an agent that restarts must be reached within its lease.
	relayRetryDelay = 300 * time.Millisecond
	// maxRelayDials bounds the dials for leases to one node that another one is asked to carry at a time. They overlap, and
	// those to a frozen node would take all places of the carrier.
	maxRelayDials = 2
)

// tryRelay connects to a node by way of another one.
func (d *Dialer) tryRelay(ctx context.Context, relay, node, alpn string) (*Conn, error) {
	route := [2]string{relay, node}
	d.mu.Lock()
	again := time.Since(d.relayFailedAt[route]) > relayRetryDelay
	d.mu.Unlock()
	if !again {
		return nil, fmt.Errorf("%s did not reach %s a moment ago", relay, node)
	}
	if alpn == ALPNLease {
		defer d.addRelayDials(route, -1)
		if d.addRelayDials(route, 1) > maxRelayDials {
			return nil, fmt.Errorf("%s is asked for %s already", relay, node)
		}
	}
	c, err := d.dialViaRelay(ctx, relay, node, alpn)
	if err != nil && ctx.Err() != nil { // another way was faster, or the caller has no more time: that proves nothing
		return nil, err
	}
	if err != nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.relayFailedAt == nil {
			d.relayFailedAt = map[[2]string]time.Time{}
		}
		d.relayFailedAt[route] = time.Now()
		return nil, fmt.Errorf("by way of %s: %w", relay, err)
	}
	return c, nil
}

// addRelayDials counts the dials by a way, and returns how many are under way.
func (d *Dialer) addRelayDials(route [2]string, n int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.relayDials == nil {
		d.relayDials = map[[2]string]int{}
	}
	d.relayDials[route] += n
	return d.relayDials[route]
}

// dialViaRelay asks via to connect to the node (see Mux.carry), and runs a second handshake inside that connection.
func (d *Dialer) dialViaRelay(ctx context.Context, relay, node, alpn string) (*Conn, error) {
	if len(node) > math.MaxUint8 { // its length is sent as one byte: the carrier would connect to another node
		return nil, errors.New("no node has so long a name")
	}
	outer, err := d.DialDirect(ctx, relay, alpnRelay)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, outer.abort)
	defer stop()
	ready := make([]byte, 1)
	if _, err = outer.Write(append([]byte{byte(len(node))}, node...)); err == nil {
		_, err = io.ReadFull(outer, ready)
	}
	var c *Conn
	if err == nil {
		c, err = clientHandshake(ctx, outer, d.Credentials.Client(node, d.Allow, alpn))
	}
	if err != nil {
		outer.abort()
		return nil, err
	}
	c.relay = relay
	return c, nil
}

// ServeRelay carries connections for nodes that do not reach each other, until the Mux is closed. ends gives the addresses
// of a node to which a caller may be connected; none: it is refused. The caller can send there what it likes, so it
// must have no say in them. d knows which one answers: who asks gives up before a dead one has been tried.
func (m *Mux) ServeRelay(d *Dialer, allowedTargets func(caller, node string) []string) {
	l := m.Listener(alpnRelay)
	slots := make(chan struct{}, maxRelayedConns)
	m.wg.Go(func() {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			select {
			case slots <- struct{}{}:
				m.wg.Go(func() {
					defer func() { <-slots }()
					m.relayConn(ctx, c, func(node string) []string { return d.sortAddrs(node, allowedTargets(c.(*Conn).peer.Name, node)) })
				})
			default:
				c.(*Conn).abort()
				c.Close()
			}
		}
	})
}

// relayConn serves one connection: the length of a node's name, the name, and after one byte as the answer, what the two
// ends have to say. Who asks notices a failure. Here it would fill the log for as long as a node is down.
func (m *Mux) relayConn(ctx context.Context, c net.Conn, resolve func(node string) []string) {
	defer c.Close()
	name := make([]byte, 1, 256)
	if c.SetDeadline(time.Now().Add(m.cfg.HandshakeTimeout)) != nil {
		return
	}
	if _, err := io.ReadFull(c, name); err != nil {
		return
	}
	name = name[:name[0]]
	if _, err := io.ReadFull(c, name); err != nil {
		return
	}
	far := dialFirstTCP(ctx, resolve(string(name)), m.cfg.DeadPeerTimeout.get())
	if far == nil {
		return
	}
	defer far.Close()
	if _, err := c.Write([]byte{1}); err != nil || c.SetDeadline(time.Time{}) != nil {
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = io.Copy(far, c)
		far.Close()
	}()
	_, _ = io.Copy(c, far)
	c.(*Conn).abort()
	<-done
}

// dialFirstTCP opens a plain TCP connection to the first address that answers; nil: none does.
func dialFirstTCP(ctx context.Context, addrs []string, timeout time.Duration) net.Conn {
	for _, addr := range addrs {
		nd := net.Dialer{Timeout: timeout, KeepAliveConfig: keepAliveConfig(timeout), Control: dialControl}
		c, err := nd.DialContext(ctx, "tcp", addr)
		if err == nil {
			if setDeadPeerTimeout(c.(*net.TCPConn), timeout) == nil {
				return c
			}
			c.Close()
		}
	}
	return nil
}
