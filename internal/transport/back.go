package transport

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// A firewall may drop new connections to a node that can still make its own. Such a node is asked, over a connection
// that it has made before, to call the one that needs it, which then uses the new connection as if it had made it.
// The protocol's name says so.
const reversePrefix = "back/"

// fallbackTTL is how long after a node could not be called in time the other ways are tried without a delay.
const fallbackTTL = 10 * time.Second

// fallback is how a node was reached that could not be called in time.
type fallback struct {
	route string // empty: not at all
	at    time.Time
}

var errNoWaiter = errors.New("nobody waits for this connection any more")

const (
	routeDirect  = "direct"
	routeReverse = "back"
)

// dialWithFallback takes whichever comes first: a connection that this node makes, one that the peer was asked to make, or one
// by way of another node.
func (d *Dialer) dialWithFallback(ctx context.Context, node, alpn string) (*Conn, error) {
	ways, stagger := []string{routeDirect, routeReverse}, d.stagger()
	if d.Relays != nil {
		//safeguard:nobody-carries
		ways = append(ways, d.Relays(node)...)
	}
	d.mu.Lock()
	last := d.fallbacks[node]
	d.mu.Unlock()
	blocked := time.Since(last.at) < fallbackTTL
	if blocked {
		stagger /= 10
		ways = moveToFront(last.route, ways)
	}
	var why error // of this node's own attempt; that a peer could not be asked is no news
	c, route, err := raceDials(ctx, ways, stagger, func(ctx context.Context, route string) (c *Conn, err error) {
		switch route {
		case routeDirect:
			c, err = d.DialDirect(ctx, node, alpn)
			why = err
			return c, err
		case routeReverse:
			return d.RequestReverse(ctx, node, alpn)
		}
		return d.tryRelay(ctx, route, node, alpn)
	})
	// Who has little time never comes to the other ways if it waits for its own attempt first, so one that found no end
	// counts as well. One that was cancelled may have lost to another dial.
	if err == nil && route != routeDirect || err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) && !blocked {
		d.mu.Lock()
		if d.fallbacks == nil {
			d.fallbacks = map[string]fallback{}
		}
		d.fallbacks[node] = fallback{route, time.Now()}
		d.mu.Unlock()
		if err == nil && d.OnIndirect != nil {
			d.OnIndirect()
		}
	}
	if err != nil && why != nil {
		return nil, why
	}
	return c, err
}

// PreferDirect says that a node was reached directly: from now on that is tried first, and connections to it that another
// node carries are made anew.
func (d *Dialer) PreferDirect(node string) {
	d.mu.Lock()
	delete(d.fallbacks, node)
	d.mu.Unlock()
	d.Paths.abortRelayed(node)
}

// reverseKey names a connection that somebody waits for.
type reverseKey struct{ node, alpn string }

// AwaitReverse has a node asked to call this one, by ask, and gives the connection that it then makes (DialReverse).
func (m *Mux) AwaitReverse(ctx context.Context, node, alpn string, sendRequest func() error) (*Conn, error) {
	if ctx.Err() != nil { // another way has won
		return nil, ctx.Err()
	}
	waiter, key := make(chan *Conn, 1), reverseKey{node, alpn}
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
		return nil, fmt.Errorf("waiting for a call of %s: %w", node, ctx.Err())
	}
}

// deliverReverse gives a connection that was asked for to one who waits for it. m.mu is held.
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

// DialReverse calls a node that asked for it, and serves the connection as if the node had made it.
func (m *Mux) DialReverse(ctx context.Context, d *Dialer, node, alpn string) error {
	// The name is sent in clear text, to an address that the node has chosen: it could be a command to another server.
	if alpn != ALPNRaft && alpn != ALPNLease && alpn != ALPNAPI {
		return fmt.Errorf("%s asks for a call by a protocol that does not exist", node)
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
