// Package transport multiplexes all protocols between nodes over one TCP port. Connections use mutual TLS,
// and ALPN selects the protocol.
//
// A Mux accepts connections and a Dialer opens them. If a node is not directly reachable, the Dialer falls
// back to a reverse connection or to a relay. Client and Server implement typed RPC on top of such
// connections.
//
// Peers may be broken or hostile. Handshakes are limited in time, size and number, and a client without a
// certificate can use only the join protocol. Nodes are identified by name and resolved on every dial, so
// their addresses can change.
package transport

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/peer/pki"
)

// These are the ALPN protocol names. Incompatible versions of had use other suffixes, so their handshakes fail.
const (
	ALPNRaft   = "had-raft/3"
	ALPNLease  = "had-lease/3"
	ALPNAPI    = "http/1.1" // the name that net/http negotiates
	ALPNJoin   = "had-join/3"
	ALPNMirror = "had-mirror/1"

	// UserProtocol selects the Mux listener for clients with a user certificate. It is not sent over the
	// network: users negotiate ALPNAPI.
	UserProtocol = "users"
)

const (
	defaultHandshakeTimeout = 5 * time.Second
	defaultDeadPeerTimeout  = 5 * time.Second
)

// Conn is a connection that has completed its TLS handshake.
type Conn struct {
	*tls.Conn
	raw         net.Conn     // the socket, or the *Conn to the relay
	peer        pki.Identity // zero for users and for clients of the join protocol
	user        pki.User
	alpn        string // the protocol of the listener that received the connection
	relay       string // the name of the relaying node, if any
	untrack     func() // removes the connection from Mux and Paths; may be nil
	untrackOnce sync.Once
	aborted     atomic.Bool // An aborted connection stays tracked until Close.
}

// Close closes the connection gracefully and stops tracking it.
func (c *Conn) Close() error {
	if c.untrack != nil {
		c.untrackOnce.Do(c.untrack)
	}
	return c.Conn.Close()
}

// abort closes the underlying socket without a TLS close notification, so it never blocks.
func (c *Conn) abort() {
	c.aborted.Store(true)
	if outer, ok := c.raw.(*Conn); ok {
		outer.abort()
		outer.Close()
		return
	}
	c.raw.Close()
}

// TolerateStalls lets the peer of a connection from a Dialer or a Mux leave data unread for a time. The kernel would otherwise take
// a peer that has stopped reading for dead. It has no effect on a relayed connection.
func TolerateStalls(c net.Conn, limit time.Duration) {
	if conn, ok := c.(*Conn); ok {
		if raw, isDirect := conn.raw.(*net.TCPConn); isDirect {
			_ = setDeadPeerTimeout(raw, limit) // After an error, a stall only causes a new connection.
		}
	}
}

// PeerOf returns the authenticated node at the other end of c. It returns false if c is not a *Conn, if the
// peer has no node certificate, or if this node has aborted the connection. In the last case, buffered data
// may come from a node that has been removed.
func PeerOf(c net.Conn) (pki.Identity, bool) {
	w, ok := c.(*Conn)
	if !ok || w.peer == (pki.Identity{}) || w.aborted.Load() {
		return pki.Identity{}, false
	}
	return w.peer, true
}

// UserOf returns the authenticated user at the other end of c. It returns false unless c came from the
// UserProtocol listener.
func UserOf(c net.Conn) (pki.User, bool) {
	w, ok := c.(*Conn)
	if !ok || w.user.KeyID == "" {
		return pki.User{}, false
	}
	return w.user, true
}

type peerKey struct{}

// ConnContext stores the peer's identity for PeerFromContext. Use it as http.Server.ConnContext.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	if id, ok := PeerOf(c); ok {
		return context.WithValue(ctx, peerKey{}, id)
	}
	return ctx
}

// PeerFromContext returns the node that sent an HTTP request. It returns false if the sender is not a node.
func PeerFromContext(ctx context.Context) (pki.Identity, bool) {
	id, ok := ctx.Value(peerKey{}).(pki.Identity)
	return id, ok
}

// keepAliveConfig configures TCP keepalives, which detect a dead peer on an idle connection. The TCP user
// timeout covers connections with unacknowledged data. The kernel accepts only whole seconds.
func keepAliveConfig(deadPeerTimeout time.Duration) net.KeepAliveConfig {
	return net.KeepAliveConfig{Enable: true, Idle: max(time.Second, deadPeerTimeout/2), Interval: time.Second, Count: 3}
}

// TimeoutFunc returns how long a peer may be unresponsive before its connection is closed. It is called for
// each new connection, because the timing of a cluster can change. A nil function means 5 seconds.
type TimeoutFunc func() time.Duration

func (f TimeoutFunc) get() time.Duration {
	if f == nil {
		return defaultDeadPeerTimeout
	}
	return f()
}
