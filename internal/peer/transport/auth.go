package transport

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"hacluster/internal/peer/pki"
)

// certRejectedError marks a handshake that failed because the client's certificate is not authorized.
type certRejectedError struct{ error }

func (r certRejectedError) Unwrap() error { return r.error }

// newVerifier returns a tls.Config.VerifyConnection function that checks user certificates itself and passes
// all others to verifyNode.
func (m *Mux) newVerifier(verifyNode func(tls.ConnectionState) error) func(tls.ConnectionState) error {
	return func(cs tls.ConnectionState) error {
		user, ok := pki.PeerUser(cs)
		var err error
		if ok {
			err = m.verifyUser(user, cs.NegotiatedProtocol)
		} else {
			err = verifyNode(cs)
		}
		if err != nil {
			return certRejectedError{err}
		}
		return nil
	}
}

// verifyUser accepts authorized users of this cluster, and only for the API protocol.
func (m *Mux) verifyUser(u pki.User, alpn string) error {
	own := m.cfg.Credentials.Identity
	switch {
	//safeguard:user-as-node
	case alpn != ALPNAPI:
		return fmt.Errorf("user %s is not allowed to use the protocol %s", u.Name, alpn)
	case u.ClusterID != own.ClusterID:
		return fmt.Errorf("user %s belongs to cluster %s, but this node belongs to %s", u.Name, u.Cluster, own.Cluster)
	case m.cfg.AllowUser == nil:
		return errors.New("this node does not accept connections from users")
	case !m.hasListener(UserProtocol):
		// A starting agent does not know its users yet. Mux.deliver rejects the connection after the handshake, so
		// the client does not see a certificate error.
		return nil
	}
	return m.cfg.AllowUser(u)
}

// countSameIdentity counts the open connections with the same node or user and the same protocol as c.
// Without a limit on them, a compromised witness could exhaust a member's memory. The caller must hold m.mu.
func (m *Mux) countSameIdentity(c *Conn) (n int) {
	for o := range m.conns {
		if o.alpn == c.alpn && o.peer.NodeID == c.peer.NodeID && o.user.KeyID == c.user.KeyID {
			n++
		}
	}
	return n
}

// countUserConns counts the open connections of users. The caller must hold m.mu.
func (m *Mux) countUserConns() (n int) {
	for c := range m.conns {
		if c.user.KeyID != "" {
			n++
		}
	}
	return n
}

// closeAfterDraining closes a connection so that the peer can still read the TLS alert. Closing a socket with
// unread data would send a TCP reset, which discards the alert.
func closeAfterDraining(raw net.Conn) {
	defer raw.Close()
	c, ok := raw.(*net.TCPConn)
	if !ok {
		return
	}
	if err := c.CloseWrite(); err != nil {
		return
	}
	if err := c.SetReadDeadline(time.Now().Add(time.Second)); err != nil {
		return
	}
	_, _ = io.CopyN(io.Discard, c, 64<<10)
}
