// Package remote connects an API client to the agent of another machine, with mutual TLS.
package remote

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/pki"
	"hacluster/internal/peer/transport"
)

// MaxUntrustedText limits the length of text from a witness that is shown, in bytes.
const MaxUntrustedText = 500

// NewMemberClient returns a client that accepts any member at addr, but no witness.
func NewMemberClient(cred *pki.Credentials, addr string) *api.Client {
	return NewClient(RejectWitness(NodeTLSConfig(cred)), addr)
}

// NewNodeClient is like NewMemberClient but also accepts a witness. Use it only to query a node about itself.
func NewNodeClient(cred *pki.Credentials, addr string) *api.Client {
	return NewClient(NodeTLSConfig(cred), addr)
}

// RejectWitness makes cfg reject the certificate of a witness. An attacker with a witness's key could respond
// at any address, and administrators act on responses: they apply the configuration that was shown, or run
// the command of a rolling run.
func RejectWitness(cfg *tls.Config) *tls.Config {
	verifyCluster := cfg.VerifyConnection
	cfg.VerifyConnection = func(cs tls.ConnectionState) error {
		node, err := pki.PeerIdentity(cs)
		//safeguard:answered-by-a-witness
		if err == nil && node.Admission.Role == string(cluster.RoleWitness) {
			return api.Errorf(api.CodeRefused, "use the address of a member, or run hactl on the witness itself",
				"node %s is a witness, and hactl does not trust responses from a remote witness", node.Name)
		}
		return verifyCluster(cs)
	}
	return cfg
}

// NodeTLSConfig returns a client configuration that presents this node's certificate.
func NodeTLSConfig(cred *pki.Credentials) *tls.Config {
	cfg := pki.JoinClientConfig(pki.Fingerprint(cred.CA()), transport.ALPNAPI)
	cfg.GetClientCertificate = cred.ClientConfig("", nil, transport.ALPNAPI).GetClientCertificate
	return cfg
}

// NewClient returns a client for the agent at addr, which is a host and a port.
func NewClient(cfg *tls.Config, addr string) *api.Client {
	return api.NewClient("the agent at "+addr, func(ctx context.Context) (net.Conn, error) {
		c, err := (&tls.Dialer{Config: cfg}).DialContext(ctx, "tcp", addr)
		switch {
		case errors.Is(err, pki.ErrOtherCluster):
			return nil, api.Errorf(api.CodeUnauthorized, "if the cluster was restored or created again, an administrator "+
				"must create a new certificate with `hactl user renew` or `hactl user add`. Otherwise, check --server and --cert",
				"%v", err)
		case errors.Is(err, pki.ErrUntrustedNode):
			return nil, api.Errorf(api.CodeUnauthorized, "if the cluster keys were rotated after this "+
				"certificate was created, an administrator must replace it with `hactl user renew`. Otherwise, "+
				"the server at that address does not belong to your cluster", "%v", err)
		case err != nil:
			return nil, fmt.Errorf("connecting to %s: %w", addr, err)
		}
		return newAlertConn(c), nil
	})
}

// alertTimeout is how long a failed write waits for the peer's TLS alert.
const alertTimeout = time.Second

// alertConn makes a failed write return the peer's TLS alert, if there is one.
//
// In TLS 1.3, a client finishes its handshake before the server has verified the client certificate (RFC 8446,
// section 2). A rejection therefore races with the first request: net/http reports either the alert from its reading
// goroutine or a closed connection from its writing goroutine. Only the alert identifies the cause.
type alertConn struct {
	net.Conn
	readErr chan error // Holds the first error from Read.
}

func newAlertConn(c net.Conn) alertConn { return alertConn{Conn: c, readErr: make(chan error, 1)} }

func (c alertConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil {
		select {
		case c.readErr <- err:
		default:
		}
	}
	return n, err
}

func (c alertConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if err == nil {
		return n, nil
	}
	select {
	case readErr := <-c.readErr:
		if op, ok := errors.AsType[*net.OpError](readErr); ok && op.Op == "remote error" {
			return n, readErr
		}
	case <-time.After(alertTimeout):
	}
	return n, err
}
