package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// reversePrefix marks the ALPN name of a reverse connection.
//
// A firewall may block new connections to a node that can still open its own. A peer then sends that node a
// request over an existing connection. The node dials the peer, and both sides use the new connection as if
// the peer had dialed.
const reversePrefix = "back/"

// fallbackTTL is how long dials start the indirect routes early after the direct route has failed.
const fallbackTTL = 10 * time.Second

// fallback records a dial in which the direct route failed or was too slow.
type fallback struct {
	route string // the route that succeeded; empty if the dial timed out
	at    time.Time
}

var errNoWaiter = errors.New("the request for this connection has expired")

// A Router provides indirect routes to a node that a Dialer cannot reach directly.
type Router interface {
	// RequestReverse makes node connect to this node and returns the connection (see Mux.AwaitReverse).
	RequestReverse(ctx context.Context, node, alpn string) (*Conn, error)
	// Relays returns the nodes that may be able to relay a connection to node.
	Relays(node string) []string
	// NotifyIndirect is called after a dial has succeeded on an indirect route. It must not block.
	NotifyIndirect()
}

// A route is one of these constants or the name of a relay. A node name cannot contain parentheses.
const (
	routeDirect  = "(direct)"
	routeReverse = "(reverse)"
)

// dialWithFallback races a direct connection, a reverse connection and the relays, and returns the first that
// succeeds.
func (d *Dialer) dialWithFallback(ctx context.Context, node, alpn string) (*Conn, error) {
	routes := []string{routeDirect, routeReverse}
	//safeguard:nobody-carries
	routes = append(routes, d.Router.Relays(node)...)
	stagger := d.stagger()
	lastRoute, directFailedRecently := d.recentFallback(node)
	if directFailedRecently {
		stagger /= 10
		routes = moveToFront(lastRoute, routes)
	}

	var directErr error
	c, route, err := raceDials(ctx, routes, stagger, func(ctx context.Context, route string) (*Conn, error) {
		switch route {
		case routeDirect:
			c, err := d.DialDirect(ctx, node, alpn)
			directErr = err
			return c, err
		case routeReverse:
			return d.Router.RequestReverse(ctx, node, alpn)
		default:
			return d.tryRelay(ctx, route, node, alpn)
		}
	})
	if err != nil {
		// A caller with a short timeout would never get as far as the indirect routes, so a timeout counts as a
		// failure of the direct route. A cancellation does not, because a concurrent dial may have succeeded.
		if errors.Is(ctx.Err(), context.DeadlineExceeded) && !directFailedRecently {
			d.recordFallback(node, "")
		}
		return nil, cmp.Or(directErr, err) // The error of the direct route is the most useful.
	}
	if route != routeDirect {
		d.recordFallback(node, route)
		d.Router.NotifyIndirect()
	}
	return c, nil
}

// recentFallback reports whether the direct route to node failed within fallbackTTL, and which route worked instead.
func (d *Dialer) recentFallback(node string) (route string, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	last := d.fallbacks[node]
	return last.route, time.Since(last.at) < fallbackTTL
}

func (d *Dialer) recordFallback(node, route string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fallbacks == nil {
		d.fallbacks = map[string]fallback{}
	}
	d.fallbacks[node] = fallback{route: route, at: time.Now()}
}

// PreferDirect records that a node is directly reachable again. Later dials try the direct route first, and
// relayed connections to the node are aborted so that their users reconnect.
func (d *Dialer) PreferDirect(node string) {
	d.mu.Lock()
	delete(d.fallbacks, node)
	d.mu.Unlock()
	d.Paths.abortRelayed(node)
}

// reverseKey identifies the reverse connection that AwaitReverse is waiting for.
type reverseKey struct{ node, alpn string }

// AwaitReverse calls sendRequest, which must cause the node to call DialReverse, and waits for the resulting
// connection until ctx is done.
func (m *Mux) AwaitReverse(ctx context.Context, node, alpn string, sendRequest func() error) (*Conn, error) {
	if ctx.Err() != nil { // Another route has already won.
		return nil, ctx.Err()
	}
	waiter := make(chan *Conn, 1)
	key := reverseKey{node, alpn}
	m.mu.Lock()
	m.reverseWaiters[key] = append(m.reverseWaiters[key], waiter)
	m.mu.Unlock()
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.reverseWaiters[key] = slices.DeleteFunc(m.reverseWaiters[key], func(c chan *Conn) bool { return c == waiter })
		if len(m.reverseWaiters[key]) == 0 {
			delete(m.reverseWaiters, key)
		}
		select {
		case late := <-waiter:
			late.abort()
		default:
		}
	}()
	if err := sendRequest(); err != nil {
		return nil, err
	}
	select {
	case c := <-waiter:
		return c, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("waiting for %s to connect back: %w", node, ctx.Err())
	}
}

// deliverReverse passes a reverse connection to a waiting AwaitReverse. The caller must hold m.mu.
func (m *Mux) deliverReverse(c *Conn, alpn string) error {
	for _, waiter := range m.reverseWaiters[reverseKey{c.peer.Name, alpn}] {
		select {
		case waiter <- c:
			return nil
		default:
		}
	}
	return errNoWaiter
}

// DialReverse connects to a node that requested a reverse connection, and delivers the connection to the
// local listener as if the node had dialed.
func (m *Mux) DialReverse(ctx context.Context, d *Dialer, node, alpn string) error {
	// The requester chooses both the address and the protocol name, which is sent in clear text. An arbitrary
	// name could inject a command into an unrelated server.
	if alpn != ALPNRaft && alpn != ALPNLease && alpn != ALPNAPI && alpn != ALPNMirror {
		return fmt.Errorf("%s requested a reverse connection with an unknown protocol", node)
	}
	c, err := d.DialDirect(ctx, node, reversePrefix+alpn)
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.deliver(c, alpn); err != nil {
		c.abort()
		return err
	}
	return nil
}
