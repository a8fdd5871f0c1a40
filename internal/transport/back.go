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
const backPrefix = "back/"

// blockedFor is how long after a node could not be called in time the other ways are tried without a delay.
const blockedFor = 10 * time.Second

// detour is how a node was reached that could not be called in time.
type detour struct {
	way string // empty: not at all
	at  time.Time
}

var errNotWaited = errors.New("nobody waits for this connection any more")

const (
	wayDirect = "direct"
	wayBack   = "back"
)

// connect takes whichever comes first: a connection that this node makes, one that the peer was asked to make, or one
// by way of another node.
func (d *Dialer) connect(ctx context.Context, node, alpn string) (*Conn, error) {
	ways, stagger := []string{wayDirect, wayBack}, d.stagger()
	if d.Carriers != nil {
		//safeguard:nobody-carries
		ways = append(ways, d.Carriers(node)...)
	}
	d.mu.Lock()
	last := d.blocked[node]
	d.mu.Unlock()
	blocked := time.Since(last.at) < blockedFor
	if blocked {
		stagger /= 10
		ways = first(last.way, ways)
	}
	var why error // of this node's own attempt; that a peer could not be asked is no news
	c, way, err := race(ctx, ways, stagger, func(ctx context.Context, way string) (c *Conn, err error) {
		switch way {
		case wayDirect:
			c, err = d.Direct(ctx, node, alpn)
			why = err
			return c, err
		case wayBack:
			return d.Back(ctx, node, alpn)
		}
		return d.through(ctx, way, node, alpn)
	})
	// Who has little time never comes to the other ways if it waits for its own attempt first, so one that found no end
	// counts as well. One that was cancelled may have lost to another dial.
	if err == nil && way != wayDirect || err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) && !blocked {
		d.mu.Lock()
		if d.blocked == nil {
			d.blocked = map[string]detour{}
		}
		d.blocked[node] = detour{way, time.Now()}
		d.mu.Unlock()
		if err == nil && d.Detour != nil {
			d.Detour()
		}
	}
	if err != nil && why != nil {
		return nil, why
	}
	return c, err
}

// Straight says that a node was reached directly: from now on that is tried first, and connections to it that another
// node carries are made anew.
func (d *Dialer) Straight(node string) {
	d.mu.Lock()
	delete(d.blocked, node)
	d.mu.Unlock()
	d.Paths.straight(node)
}

// backKey names a connection that somebody waits for.
type backKey struct{ node, alpn string }

// Await has a node asked to call this one, by ask, and gives the connection that it then makes (CallBack).
func (m *Mux) Await(ctx context.Context, node, alpn string, ask func() error) (*Conn, error) {
	if ctx.Err() != nil { // another way has won
		return nil, ctx.Err()
	}
	came, key := make(chan *Conn, 1), backKey{node, alpn}
	m.mu.Lock()
	m.awaited[key] = append(m.awaited[key], came)
	m.mu.Unlock()
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.awaited[key] = slices.DeleteFunc(m.awaited[key], func(c chan *Conn) bool { return c == came })
		if len(m.awaited[key]) == 0 {
			delete(m.awaited, key)
		}
		select {
		case late := <-came:
			late.abort()
		default:
		}
	}()
	if err := ask(); err != nil {
		return nil, err
	}
	select {
	case c := <-came:
		return c, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("waiting for a call of %s: %w", node, ctx.Err())
	}
}

// handBack gives a connection that was asked for to one who waits for it. m.mu is held.
func (m *Mux) handBack(c *Conn, alpn string) error {
	for _, came := range m.awaited[backKey{c.peer.Name, alpn}] {
		select {
		case came <- c:
			return nil
		default:
		}
	}
	return errNotWaited
}

// CallBack calls a node that asked for it, and serves the connection as if the node had made it.
func (m *Mux) CallBack(ctx context.Context, d *Dialer, node, alpn string) error {
	// The name is sent in clear text, to an address that the node has chosen: it could be a command to another server.
	if alpn != ALPNRaft && alpn != ALPNLease && alpn != ALPNAPI {
		return fmt.Errorf("%s asks for a call by a protocol that does not exist", node)
	}
	c, err := d.Direct(ctx, node, backPrefix+alpn)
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
