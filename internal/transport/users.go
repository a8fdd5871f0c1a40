package transport

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"hacluster/internal/pki"
)

// certRejectedError is the error of a handshake with somebody whose certificate is refused.
type certRejectedError struct{ error }

func (r certRejectedError) Unwrap() error { return r.error }

// newVerifier decides whose handshake succeeds: nodes decides about nodes.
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

// verifyUser lets users speak to the API, and to nothing else.
func (m *Mux) verifyUser(u pki.User, alpn string) error {
	own := m.cfg.Credentials.Identity
	switch {
	//safeguard:user-as-node
	case alpn != ALPNAPI:
		return fmt.Errorf("user %s may not speak %s", u.Name, alpn)
	case u.ClusterID != own.ClusterID:
		return fmt.Errorf("user %s is of cluster %s, this is %s", u.Name, u.Cluster, own.Cluster)
	case m.cfg.AllowUser == nil:
		return errors.New("this node serves no users")
	case !m.hasListener(UserProtocol): // an agent that starts does not know them yet: greet asks again, and blames no certificate
		return nil
	}
	return m.cfg.AllowUser(u)
}

// countSameIdentity counts the connections of the same node or user by the same protocol. Without a bound, a stolen witness
// could leave no memory for the leases. m.mu is held.
func (m *Mux) countSameIdentity(c *Conn) (n int) {
	for o := range m.conns { // order-free: counts
		if o.alpn == c.alpn && o.peer.NodeID == c.peer.NodeID && o.user.KeyID == c.user.KeyID {
			n++
		}
	}
	return n
}

// countUserConns counts the connections of users. m.mu is held.
func (m *Mux) countUserConns() (n int) {
	for c := range m.conns {
		if c.user.KeyID != "" {
			n++
		}
	}
	return n
}

// closeAfterDraining ends a connection so that the peer can read why: what it has sent meanwhile would make the system throw that
// away.
func closeAfterDraining(raw net.Conn) {
	if c, ok := raw.(*net.TCPConn); ok && c.CloseWrite() == nil && c.SetReadDeadline(time.Now().Add(time.Second)) == nil {
		_, _ = io.CopyN(io.Discard, c, 64<<10)
	}
	raw.Close()
}
