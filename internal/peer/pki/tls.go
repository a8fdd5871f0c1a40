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

// Credentials holds this node's certificate and key, and the CA that it trusts. It is safe for concurrent
// use.
type Credentials struct {
	Identity Identity
	cert     atomic.Pointer[tls.Certificate] // the chain includes the CA certificate
	ca       atomic.Pointer[x509.Certificate]
}

// CA returns the CA certificate that this node trusts.
func (c *Credentials) CA() *x509.Certificate { return c.ca.Load() }

// NewCredentials parses PEM data, and checks that the certificate matches the key and is signed by the CA.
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

// LoadCredentials is like NewCredentials, but reads the files named in the tls table of had.toml.
func LoadCredentials(caFile, certFile, keyFile string) (*Credentials, error) {
	ca, err1 := os.ReadFile(caFile)
	cert, err2 := os.ReadFile(certFile)
	key, err3 := os.ReadFile(keyFile)
	if err := errors.Join(err1, err2, err3); err != nil {
		return nil, fmt.Errorf("reading this node's credentials, which `hactl init` or `hactl join` creates: %w", err)
	}
	c, err := NewCredentials(ca, cert, key)
	if err != nil {
		return nil, fmt.Errorf("reading %s, %s, %s: %w", caFile, certFile, keyFile, err)
	}
	return c, nil
}

// NewCSR returns a DER certificate request for this node's existing key. Pass the resulting certificate to
// Replace.
func (c *Credentials) NewCSR() ([]byte, error) {
	csr, err := x509.CreateCertificateRequest(rand.Reader,
		&x509.CertificateRequest{Subject: pkix.Name{CommonName: c.Identity.Name}}, c.cert.Load().PrivateKey)
	if err != nil {
		return nil, fmt.Errorf("creating the certificate request of %s: %w", c.Identity.Name, err)
	}
	return csr, nil
}

// Replace switches to a new CA and a certificate that it issued for this node's existing key. The change
// applies from the next handshake.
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
		return fmt.Errorf("the new certificate is for %s, but this node is %s", next.Identity.uri(), c.Identity.uri())
	}
	c.ca.Store(next.CA())
	c.cert.Store(next.cert.Load())
	return nil
}

// parseNodeCert parses a node certificate with its key, and checks that ca has signed it.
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
		return nil, Identity{}, fmt.Errorf("the node certificate was not issued by this CA: %w", err)
	}
	// Send the CA in the chain, because a joining node knows only its fingerprint.
	if !slices.ContainsFunc(cert.Certificate, func(der []byte) bool { return bytes.Equal(der, ca.Raw) }) {
		cert.Certificate = append(cert.Certificate, ca.Raw)
	}
	return &cert, id, nil
}

// CheapCurves lists the key exchanges that servers offer. Any client can make a server compute one, and a
// flood of P-521 handshakes took nearly three times the CPU time of P-256.
var CheapCurves = []tls.CurveID{tls.X25519MLKEM768, tls.X25519, tls.CurveP256}

// baseConfig returns the settings that all of a node's TLS configurations share. Session tickets are disabled
// so that every connection authenticates the peer again. The standard verification of chain and dates is
// disabled, because checkPeer identifies the peer by its key.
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

// ServerConfig returns a TLS configuration that accepts the nodes of this cluster for which allow returns
// nil. If allow is nil, it accepts every node certificate that the CA has signed.
func (c *Credentials) ServerConfig(allow func(Identity) error, alpn ...string) *tls.Config {
	cfg := c.baseConfig(alpn)
	cfg.ClientAuth = tls.RequireAnyClientCert
	cfg.VerifyConnection = func(cs tls.ConnectionState) error { return c.checkPeer(cs, "", allow) }
	return cfg
}

// ClientConfig returns a TLS configuration for connecting to the named node. allow is as in ServerConfig.
func (c *Credentials) ClientConfig(node string, allow func(Identity) error, alpn ...string) *tls.Config {
	cfg := c.baseConfig(alpn)
	cfg.GetCertificate = nil
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c.cert.Load(), nil }
	cfg.ServerName = node
	cfg.VerifyConnection = func(cs tls.ConnectionState) error { return c.checkPeer(cs, node, allow) }
	return cfg
}

// JoinServerConfig returns a TLS configuration for clients that have no certificate yet. The caller must
// authenticate them by their join token.
func (c *Credentials) JoinServerConfig(alpn ...string) *tls.Config { return c.baseConfig(alpn) }

// checkPeer returns an error unless the peer belongs to this cluster, is allowed, and has the name node (if
// that is not empty). TLS itself verifies that the peer has the key of its certificate.
func (c *Credentials) checkPeer(cs tls.ConnectionState, node string, allow func(Identity) error) error {
	id, err := PeerIdentity(cs)
	if err != nil {
		return err
	}
	if id.ClusterID != c.Identity.ClusterID {
		return fmt.Errorf("peer %s belongs to cluster %s (%s), but this "+
			"node belongs to %s (%s)", id.Name, id.Cluster, id.ClusterID,
			c.Identity.Cluster, c.Identity.ClusterID)
	}
	if node != "" && id.Name != node {
		return fmt.Errorf("the peer is node %s instead of %s. Either two nodes have the same address, or "+
			"the address has changed", id.Name, node)
	}
	if allow == nil {
		allow = func(Identity) error { return cs.PeerCertificates[0].CheckSignatureFrom(c.CA()) }
	}
	if err := allow(id); err != nil {
		return fmt.Errorf("refusing peer %s (%s): %w", id.Name, id.NodeID, err)
	}
	return nil
}

// PeerIdentity returns the identity in the peer's certificate. It can be trusted only if the connection was
// verified.
func PeerIdentity(cs tls.ConnectionState) (Identity, error) {
	if len(cs.PeerCertificates) == 0 {
		return Identity{}, errors.New("the peer presented no certificate")
	}
	return IdentityOf(cs.PeerCertificates[0])
}

// JoinClientConfig returns a TLS configuration for a joining node, which knows only the CA's fingerprint. The
// server must present that CA and a node certificate signed by it.
func JoinClientConfig(fingerprint string, alpn ...string) *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             alpn,
		SessionTicketsDisabled: true,
		InsecureSkipVerify:     true, // The standard check needs the CA in advance. VerifyConnection replaces it.
		VerifyConnection:       func(cs tls.ConnectionState) error { return checkPinned(cs, fingerprint) },
	}
}

// ErrOtherCA means that a joining node has reached a peer that its join token does not describe.
var ErrOtherCA = errors.New("the peer's CA does not match the fingerprint in the join token. " +
	"The token was created before `hactl cluster rotate-keys` or for another cluster, or the connection is " +
	"being intercepted. To create a new token, run `hactl token` on a member")

// checkPinned verifies that the peer has a node certificate from the CA with the given fingerprint.
func checkPinned(cs tls.ConnectionState, fingerprint string) error {
	certs := cs.PeerCertificates
	if len(certs) == 0 {
		return errors.New("the peer presented no certificate")
	}
	i := slices.IndexFunc(certs, func(c *x509.Certificate) bool { return c.IsCA && Fingerprint(c) == fingerprint })
	if i < 1 { // The first certificate is the peer's own, so it cannot be the CA.
		return ErrOtherCA
	}
	if err := certs[0].CheckSignatureFrom(certs[i]); err != nil {
		return fmt.Errorf("verifying the peer against the CA of the join token: %w", err)
	}
	_, err := IdentityOf(certs[0])
	return err
}
