// Package transport carries every protocol between nodes over one TCP port: mutual TLS, and ALPN tells the protocols apart.
//
// A Mux listens, a Dialer calls. Both survive hostile or broken peers: a handshake has little time, few may be under
// way at once, and only the join protocol is served to who has no certificate. Names are node names; addresses are
// looked up at each call, so that a node may change them.
package transport

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/pki"
)

// The protocols on the port. Version 1.0.0 of had uses "/1", so its TLS handshakes fail.
const (
	ALPNRaft  = "had-raft/2"
	ALPNLease = "had-lease/2"
	ALPNAPI   = "http/1.1" // the name that net/http negotiates
	ALPNJoin  = "had-join/2"

	// UserProtocol is no protocol, but the name by which a Mux delivers the connections of users, who speak ALPNAPI.
	UserProtocol = "users"
)

const (
	defaultHandshakeTimeout = 5 * time.Second
	defaultDeadPeerTimeout  = 5 * time.Second
)

// Conn is a connection whose TLS handshake is done.
type Conn struct {
	*tls.Conn
	raw         net.Conn     // below TLS: a socket, or the connection to the node that carries it
	peer        pki.Identity // zero on the join protocol, where the caller has no certificate
	user        pki.User
	alpn        string // the protocol for which a Mux has delivered it
	relay       string // the node that carries it; empty: none does
	untrack     func() // removes it from the Mux and the Paths that track it; nil: none does
	untrackOnce sync.Once
	aborted     atomic.Bool // it is tracked until its user closes it
}

// Close ends the connection, orderly where the peer still listens.
func (c *Conn) Close() error {
	if c.untrack != nil {
		c.untrackOnce.Do(c.untrack)
	}
	return c.Conn.Close()
}

// abort ends the connection without waiting for anything.
func (c *Conn) abort() {
	c.aborted.Store(true)
	if outer, ok := c.raw.(*Conn); ok {
		outer.abort()
		outer.Close()
		return
	}
	c.raw.Close()
}

// PeerOf is who is at the other end of a connection that came from this package; false for others, on the join
// protocol, and when this node has ended it: what is left in its buffers may be of a node that was removed.
func PeerOf(c net.Conn) (pki.Identity, bool) {
	w, ok := c.(*Conn)
	if !ok || w.peer == (pki.Identity{}) || w.aborted.Load() {
		return pki.Identity{}, false
	}
	return w.peer, true
}

// UserOf is the user at the other end of a connection that came from Users; false for others.
func UserOf(c net.Conn) (pki.User, bool) {
	w, ok := c.(*Conn)
	if !ok || w.user.KeyID == "" {
		return pki.User{}, false
	}
	return w.user, true
}

type peerKey struct{}

// ConnContext is for http.Server.ConnContext: handlers find the peer with PeerFromContext.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	if id, ok := PeerOf(c); ok {
		return context.WithValue(ctx, peerKey{}, id)
	}
	return ctx
}

// PeerFromContext is the node that sent a request; false where the request did not come from one.
func PeerFromContext(ctx context.Context) (pki.Identity, bool) {
	id, ok := ctx.Value(peerKey{}).(pki.Identity)
	return id, ok
}

// keepAliveConfig finds out about a dead peer while nothing is sent; while something is, the user timeout does. The kernel
// counts in whole seconds.
func keepAliveConfig(deadAfter time.Duration) net.KeepAliveConfig {
	return net.KeepAliveConfig{Enable: true, Idle: max(time.Second, deadAfter/2), Interval: time.Second, Count: 3}
}

// TimeoutFunc returns how long a peer may be unresponsive before its connection is closed. It is called for each new
// connection, because the timing of a cluster can change. A nil function means 5 seconds.
type TimeoutFunc func() time.Duration

func (f TimeoutFunc) get() time.Duration {
	if f == nil {
		return defaultDeadPeerTimeout
	}
	return f()
}
