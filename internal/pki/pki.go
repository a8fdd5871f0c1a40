// Package pki is the cluster's own certificate authority and what hangs on it: node certificates, the identity in them,
// join tokens that pin the authority, and the TLS configurations for peers and for joining.
//
// A node is known by its key. Its certificate says who it is (Identity); who may speak is decided by the caller's
// Allow, which asks the replicated state. The authority speaks for the cluster only to those who do not know its
// members yet: machines that join.
//
// So certificates need no end, and have none: a key that is no longer good is taken out of the state, and a cluster
// cannot expire.
package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/url"
	"time"
)

// Dates of every certificate; nobody here looks at them. RFC 5280, 4.1.2.5, has this last one for certificates
// without an end.
var (
	notBefore = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	notAfter  = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
)

const (
	pemCert = "CERTIFICATE"
	pemKey  = "PRIVATE KEY" // PKCS #8
)

// CA is a certificate authority that can issue.
type CA struct {
	Cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// NewCA makes the authority of a cluster: ECDSA P-256, not allowed to sign other authorities.
func NewCA(cluster, clusterID string) (*CA, error) {
	if err := errors.Join(checkClusterName(cluster), checkLabel("cluster id", clusterID)); err != nil {
		return nil, fmt.Errorf("creating the cluster CA: %w", err)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generating the CA key: %w", err)
	}
	tmpl := &x509.Certificate{
		Subject:               pkix.Name{CommonName: "had cluster CA " + clusterID, Organization: []string{cluster}},
		NotBefore:             notBefore,
		NotAfter:              notAfter,
		IsCA:                  true,
		BasicConstraintsValid: true,
		MaxPathLenZero:        true,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, &key.PublicKey, key)
	if err != nil {
		return nil, fmt.Errorf("signing the CA certificate: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("reading back the CA certificate: %w", err)
	}
	return &CA{Cert: cert, key: key}, nil
}

// ParseCA reads an authority from its PEM certificate and PEM key and checks that they belong together.
func ParseCA(certPEM, keyPEM []byte) (*CA, error) {
	cert, err := ParseCert(certPEM)
	if err != nil {
		return nil, fmt.Errorf("reading the CA certificate: %w", err)
	}
	if !cert.IsCA {
		return nil, errors.New("reading the CA certificate: it is not a certificate authority; use the ca file that `hactl " +
			"init` or `hactl join` wrote")
	}
	key, err := parseKey(keyPEM)
	if err != nil {
		return nil, fmt.Errorf("reading the CA key: %w", err)
	}
	if !key.PublicKey.Equal(cert.PublicKey) {
		return nil, errors.New("the CA key does not belong to the CA certificate: restore both files from the same node")
	}
	return &CA{Cert: cert, key: key}, nil
}

// CertPEM is the certificate, to be given to every node.
func (ca *CA) CertPEM() []byte { return encodePEM(pemCert, ca.Cert.Raw) }

// KeyPEM is the private key (PKCS #8).
func (ca *CA) KeyPEM() ([]byte, error) { return encodeKey(ca.key) }

// DeriveSecret is a secret for one use that everybody knows who has the authority's key (PEM), and nobody else.
func DeriveSecret(keyPEM []byte, purpose string) ([]byte, error) {
	key, err := parseKey(keyPEM)
	if err != nil {
		return nil, err
	}
	raw, err := key.Bytes()
	if err != nil {
		return nil, err
	}
	h := hmac.New(sha256.New, raw)
	h.Write([]byte(purpose))
	return h.Sum(nil), nil
}

// Fingerprint identifies the authority in join tokens.
func (ca *CA) Fingerprint() string { return Fingerprint(ca.Cert) }

// Issue makes the certificate of a node from its certificate request (DER). Only the public key is taken from the
// request, and with it the NodeID; the name in it must be the node's. Usable as TLS server and client.
func (ca *CA) Issue(csrDER []byte, id Identity) ([]byte, error) {
	if err := id.validate(); err != nil {
		return nil, fmt.Errorf("issuing a certificate: %w", err)
	}
	csr, err := parseCSR(csrDER, id.Name)
	if err != nil {
		return nil, err
	}
	return ca.sign(csr.PublicKey, id.Cluster, id.Name, id.uri(), x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth)
}

func (ca *CA) sign(key any, cluster, name string, uri *url.URL, usage ...x509.ExtKeyUsage) ([]byte, error) {
	tmpl := &x509.Certificate{
		Subject:               pkix.Name{CommonName: name, Organization: []string{cluster}},
		NotBefore:             notBefore,
		NotAfter:              notAfter,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           usage,
		DNSNames:              []string{name},
		URIs:                  []*url.URL{uri},
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, ca.Cert, key, ca.key)
	if err != nil {
		return nil, fmt.Errorf("signing the certificate of %s: %w", name, err)
	}
	return encodePEM(pemCert, der), nil
}

// IssueServerCert makes a key and a certificate by which browsers know a machine, for its names and addresses. Browsers want an
// end: it comes after lasts.
func (ca *CA) IssueServerCert(hosts []string, validity time.Duration) (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generating a key: %w", err)
	}
	now := time.Now()
	tmpl := &x509.Certificate{Subject: pkix.Name{CommonName: hosts[0]}, BasicConstraintsValid: true,
		NotBefore: now.Add(-time.Hour), NotAfter: now.Add(validity), // the clock of the browser may be behind
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			tmpl.IPAddresses = append(tmpl.IPAddresses, ip)
		} else {
			tmpl.DNSNames = append(tmpl.DNSNames, h)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, ca.Cert, &key.PublicKey, ca.key)
	if err != nil {
		return nil, fmt.Errorf("signing the certificate of %s: %w", hosts[0], err)
	}
	leaf, err := x509.ParseCertificate(der)
	return &tls.Certificate{Certificate: [][]byte{der, ca.Cert.Raw}, PrivateKey: key, Leaf: leaf}, err
}

// CSRKeyID is the NodeID of the node that made a certificate request (DER) under the given name.
func CSRKeyID(csrDER []byte, name string) (string, error) {
	csr, err := parseCSR(csrDER, name)
	if err != nil {
		return "", err
	}
	return keyID(csr.RawSubjectPublicKeyInfo), nil
}

// maxCSRSize bounds the bytes of a certificate request, which anybody may send. Those of NewCSR are far shorter.
const maxCSRSize = 1024

func parseCSR(csrDER []byte, name string) (*x509.CertificateRequest, error) {
	if len(csrDER) > maxCSRSize {
		return nil, fmt.Errorf("the certificate request of %s has %d bytes, at most %d", name, len(csrDER), maxCSRSize)
	}
	csr, err := x509.ParseCertificateRequest(csrDER)
	if err != nil {
		return nil, fmt.Errorf("reading the certificate request of %s: %w", name, err)
	}
	if csr.Subject.CommonName != name {
		return nil, fmt.Errorf("the certificate request is for %q, not for node %q: join again with one name",
			csr.Subject.CommonName, name)
	}
	if pub, ok := csr.PublicKey.(*ecdsa.PublicKey); !ok || pub.Curve != elliptic.P256() {
		return nil, fmt.Errorf("the key in the certificate request of %s is not ECDSA P-256: make it with `hactl join`", name)
	}
	// The signature comes last: anybody may send a request, and another kind of key can be costly to check.
	if err := csr.CheckSignature(); err != nil {
		return nil, fmt.Errorf("checking the certificate request of %s: %w", name, err)
	}
	return csr, nil
}

// NewCSR makes a key and a certificate request (DER) for the named node. The key never leaves the node.
func NewCSR(name string) (keyPEMBytes, csrDER []byte, err error) {
	if err := CheckName(name); err != nil {
		return nil, nil, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("generating the key of %s: %w", name, err)
	}
	tmpl := &x509.CertificateRequest{Subject: pkix.Name{CommonName: name}}
	csr, err := x509.CreateCertificateRequest(rand.Reader, tmpl, key)
	if err != nil {
		return nil, nil, fmt.Errorf("making the certificate request of %s: %w", name, err)
	}
	p, err := encodeKey(key)
	return p, csr, err
}

// Fingerprint is the hex SHA-256 of a certificate's DER SubjectPublicKeyInfo (RFC 7469, section 2.4): it stays the same
// when the certificate is renewed with its key.
func Fingerprint(cert *x509.Certificate) string {
	sum := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	return hex.EncodeToString(sum[:])
}

// ParseCert reads exactly one PEM certificate.
func ParseCert(certPEM []byte) (*x509.Certificate, error) {
	der, err := decodePEM(pemCert, certPEM)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// NewID is a random identity (128 bit, hex) for a cluster, or for its incarnation after a forced quorum.
func NewID() string {
	var b [16]byte
	rand.Read(b[:]) // never fails (crypto/rand, Go 1.24)
	return hex.EncodeToString(b[:])
}

// NewGossipKey is a random AES-256 key for package membership.
func NewGossipKey() []byte {
	b := make([]byte, 32)
	rand.Read(b)
	return b
}

func encodeKey(key *ecdsa.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encoding a private key: %w", err)
	}
	return encodePEM(pemKey, der), nil
}

func parseKey(b []byte) (*ecdsa.PrivateKey, error) {
	der, err := decodePEM(pemKey, b)
	if err != nil {
		return nil, err
	}
	k, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, err
	}
	key, ok := k.(*ecdsa.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("the key is %T, wanted ECDSA", k)
	}
	return key, nil
}

func encodePEM(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

func decodePEM(kind string, b []byte) ([]byte, error) {
	block, rest := pem.Decode(b)
	switch {
	case block == nil:
		return nil, fmt.Errorf("no PEM block %q found: the file is damaged or of another kind", kind)
	case block.Type != kind:
		return nil, fmt.Errorf("the PEM block is %q, wanted %q", block.Type, kind)
	}
	if next, _ := pem.Decode(rest); next != nil {
		return nil, fmt.Errorf("more than one PEM block, wanted one %q", kind)
	}
	return block.Bytes, nil
}
