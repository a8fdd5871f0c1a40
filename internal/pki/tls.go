package pki

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
)

// Credentials are what this node shows and what it believes: its certificate with key, and the cluster's CA. Safe for
// concurrent use; Replace takes effect with the next handshake.
type Credentials struct {
	Identity Identity
	cert     atomic.Pointer[tls.Certificate] // with the CA behind it
	ca       atomic.Pointer[x509.Certificate]
}

// CA is the authority that this node believes.
func (c *Credentials) CA() *x509.Certificate { return c.ca.Load() }

// NewCredentials reads PEM and checks that all of it belongs together.
func NewCredentials(caPEM, certPEM, keyPEM []byte) (*Credentials, error) {
	ca, err := ParseCert(caPEM)
	if err != nil {
		return nil, fmt.Errorf("reading the CA certificate: %w", err)
	}
	cert, id, err := parseNodeCert(ca, certPEM, keyPEM)
	if err != nil {
		return nil, err
	}
	c := &Credentials{Identity: id}
	c.ca.Store(ca)
	c.cert.Store(cert)
	return c, nil
}

// LoadCredentials reads the files of had.toml's [tls].
func LoadCredentials(caFile, certFile, keyFile string) (*Credentials, error) {
	ca, err1 := os.ReadFile(caFile)
	cert, err2 := os.ReadFile(certFile)
	key, err3 := os.ReadFile(keyFile)
	if err := errors.Join(err1, err2, err3); err != nil {
		return nil, fmt.Errorf("reading this node's credentials (made by `hactl init` or `hactl join`): %w", err)
	}
	c, err := NewCredentials(ca, cert, key)
	if err != nil {
		return nil, fmt.Errorf("reading %s, %s, %s: %w", caFile, certFile, keyFile, err)
	}
	return c, nil
}

// NewCSR is a certificate request (DER) for the key that this node has, for Replace.
func (c *Credentials) NewCSR() ([]byte, error) {
	csr, err := x509.CreateCertificateRequest(rand.Reader,
		&x509.CertificateRequest{Subject: pkix.Name{CommonName: c.Identity.Name}}, c.cert.Load().PrivateKey)
	if err != nil {
		return nil, fmt.Errorf("making the certificate request of %s: %w", c.Identity.Name, err)
	}
	return csr, nil
}

// Replace swaps in another authority, and a certificate of it for the key that this node has.
func (c *Credentials) Replace(caPEM, certPEM []byte) error {
	key, err := x509.MarshalPKCS8PrivateKey(c.cert.Load().PrivateKey)
	if err != nil {
		return fmt.Errorf("encoding a private key: %w", err)
	}
	next, err := NewCredentials(caPEM, certPEM, encodePEM(pemKey, key))
	if err != nil {
		return err
	}
	if !next.Identity.Is(c.Identity) {
		return fmt.Errorf("the new certificate is for %s, this node is %s", next.Identity.uri(), c.Identity.uri())
	}
	c.ca.Store(next.CA())
	c.cert.Store(next.cert.Load())
	return nil
}

func parseNodeCert(ca *x509.Certificate, certPEM, keyPEM []byte) (*tls.Certificate, Identity, error) {
	cert, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return nil, Identity{}, fmt.Errorf("reading the node certificate and key: %w", err)
	}
	id, err := IdentityOf(cert.Leaf)
	if err != nil {
		return nil, Identity{}, err
	}
	if err := cert.Leaf.CheckSignatureFrom(ca); err != nil {
		return nil, Identity{}, fmt.Errorf("the node certificate is not from this CA: %w", err)
	}
	// The CA goes with the chain: a joining node knows only its fingerprint.
	if !slices.ContainsFunc(cert.Certificate, func(der []byte) bool { return bytes.Equal(der, ca.Raw) }) {
		cert.Certificate = append(cert.Certificate, ca.Raw)
	}
	return &cert, id, nil
}

// CheapCurves are the key exchanges that a server offers. Anybody can make it compute one, and a flood with P-521 took
// nearly three times the processor time of one with P-256.
var CheapCurves = []tls.CurveID{tls.X25519MLKEM768, tls.X25519, tls.CurveP256}

// baseConfig has what all configurations share. Tickets are off because a resumed session would skip the question who the
// peer is, to which the answer may have changed. Chain and dates are not asked for: checkPeer asks for the peer's
// key.
func (c *Credentials) baseConfig(alpn []string) *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		CurvePreferences:       CheapCurves,
		NextProtos:             alpn,
		SessionTicketsDisabled: true,
		InsecureSkipVerify:     true,
		GetCertificate:         func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.cert.Load(), nil },
	}
}

// ServerConfig is the TLS configuration that admits only nodes which allow does not refuse. nil allows all that have a
// certificate of this CA.
func (c *Credentials) ServerConfig(allow func(Identity) error, alpn ...string) *tls.Config {
	cfg := c.baseConfig(alpn)
	cfg.ClientAuth = tls.RequireAnyClientCert
	cfg.VerifyConnection = func(cs tls.ConnectionState) error { return c.checkPeer(cs, "", allow) }
	return cfg
}

// ClientConfig is the TLS configuration to call the named node. The peer must prove to be it.
func (c *Credentials) ClientConfig(node string, allow func(Identity) error, alpn ...string) *tls.Config {
	cfg := c.baseConfig(alpn)
	cfg.GetCertificate = nil
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c.cert.Load(), nil }
	cfg.ServerName = node
	cfg.VerifyConnection = func(cs tls.ConnectionState) error { return c.checkPeer(cs, node, allow) }
	return cfg
}

// JoinServerConfig is the TLS configuration for nodes that have no certificate yet. What they may do is decided by their
// token.
func (c *Credentials) JoinServerConfig(alpn ...string) *tls.Config { return c.baseConfig(alpn) }

// checkPeer decides whether the handshake succeeds. TLS has proven that the peer has the key of its certificate.
func (c *Credentials) checkPeer(cs tls.ConnectionState, node string, allow func(Identity) error) error {
	id, err := PeerIdentity(cs)
	if err != nil {
		return err
	}
	if id.ClusterID != c.Identity.ClusterID {
		return fmt.Errorf("peer %s is of cluster %s (%s), this is %s (%s)", id.Name, id.Cluster, id.ClusterID,
			c.Identity.Cluster, c.Identity.ClusterID)
	}
	if node != "" && id.Name != node {
		return fmt.Errorf("peer is node %s, wanted %s: two nodes have been given one address, or it has moved", id.Name, node)
	}
	if allow == nil {
		allow = func(Identity) error { return cs.PeerCertificates[0].CheckSignatureFrom(c.CA()) }
	}
	if err := allow(id); err != nil {
		return fmt.Errorf("refusing peer %s (%s): %w", id.Name, id.NodeID, err)
	}
	return nil
}

// PeerIdentity is who is at the other end of a verified connection.
func PeerIdentity(cs tls.ConnectionState) (Identity, error) {
	if len(cs.PeerCertificates) == 0 {
		return Identity{}, errors.New("peer showed no certificate")
	}
	return IdentityOf(cs.PeerCertificates[0])
}

// JoinClientConfig is the TLS configuration of a node that knows of the cluster only the CA's fingerprint: the server must
// send a CA with that fingerprint, and its own certificate must be a node certificate issued by that CA.
func JoinClientConfig(fingerprint string, alpn ...string) *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             alpn,
		SessionTicketsDisabled: true,
		InsecureSkipVerify:     true, // the default check needs the CA beforehand; VerifyConnection replaces it
		VerifyConnection:       func(cs tls.ConnectionState) error { return checkPinned(cs, fingerprint) },
	}
}

func checkPinned(cs tls.ConnectionState, fingerprint string) error {
	certs := cs.PeerCertificates
	if len(certs) == 0 {
		return errors.New("peer showed no certificate")
	}
	i := slices.IndexFunc(certs, func(c *x509.Certificate) bool { return c.IsCA && Fingerprint(c) == fingerprint })
	if i < 1 {
		return errors.New("the peer's CA does not have the fingerprint in the join token: the token is older than " +
			"`hactl keys rotate`, or from another cluster, or someone is between; " +
			"make a new token with `hactl token` on a member")
	}
	if err := certs[0].CheckSignatureFrom(certs[i]); err != nil {
		return fmt.Errorf("verifying the peer against the CA of the join token: %w", err)
	}
	_, err := IdentityOf(certs[0])
	return err
}
