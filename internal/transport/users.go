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

// refusal is the error of a handshake with somebody whose certificate is refused.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// verify decides whose handshake succeeds: nodes decides about nodes.
func (m *Mux) verify(nodes func(tls.ConnectionState) error) func(tls.ConnectionState) error {
	return func(cs tls.ConnectionState) error {
		user, ok := pki.PeerUser(cs)
		var err error
		if ok {
			err = m.verifyUser(user, cs.NegotiatedProtocol)
		} else {
			err = nodes(cs)
		}
		if err != nil {
			return refusal{err}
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
	case !m.serves(Users): // an agent that starts does not know them yet: greet asks again, and blames no certificate
		return nil
	}
	return m.cfg.AllowUser(u)
}

// countAlike counts the connections of the same node or user by the same protocol. Without a bound, a stolen witness
// could leave no memory for the leases. m.mu is held.
func (m *Mux) countAlike(c *Conn) (n int) {
	for o := range m.conns { // order-free: counts
		if o.alpn == c.alpn && o.peer.NodeID == c.peer.NodeID && o.user.KeyID == c.user.KeyID {
			n++
		}
	}
	return n
}

// users counts the connections of users. m.mu is held.
func (m *Mux) users() (n int) {
	for c := range m.conns {
		if c.user.KeyID != "" {
			n++
		}
	}
	return n
}

// hangUp ends a connection so that the peer can read why: what it has sent meanwhile would make the system throw that
// away.
func hangUp(raw net.Conn) {
	if c, ok := raw.(*net.TCPConn); ok && c.CloseWrite() == nil && c.SetReadDeadline(time.Now().Add(time.Second)) == nil {
		_, _ = io.CopyN(io.Discard, c, 64<<10)
	}
	raw.Close()
}
