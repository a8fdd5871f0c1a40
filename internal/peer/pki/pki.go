// Package pki implements the cluster's certificate authority (CA), node and user certificates, join tokens,
// and the TLS configurations that use them.
//
// A node is identified by its key. Its certificate states its Identity, and the caller's allow function
// checks that against the replicated state. The CA authenticates the cluster only to clients that do not know
// its members, such as a joining node.
//
// Node and user certificates therefore never expire. A key is revoked by removing it from the replicated
// state.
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

// The validity period of CA, node and user certificates, which this package never checks. RFC 5280, section
// 4.1.2.5, reserves this notAfter for certificates that do not expire.
var (
	notBefore = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	notAfter  = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
)

const (
	pemCert = "CERTIFICATE"
	pemKey  = "PRIVATE KEY" // PKCS #8
)

// CA is a certificate authority with its private key.
type CA struct {
	Cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// NewCA creates the CA of a cluster. It has an ECDSA P-256 key and cannot sign intermediate CAs.
func NewCA(cluster, clusterID string) (*CA, error) { return generateCA(cluster, clusterID) }

// generateCA creates a CA whose certificate contains an endorsement of each token.
func generateCA(cluster, clusterID string, endorsers ...SetupToken) (*CA, error) {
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
	if tmpl.RawSubjectPublicKeyInfo, err = x509.MarshalPKIXPublicKey(&key.PublicKey); err != nil {
		return nil, fmt.Errorf("encoding the public key of the CA: %w", err)
	}
	for _, token := range endorsers {
		tmpl.URIs = append(tmpl.URIs, token.endorsement(Fingerprint(tmpl)))
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, &key.PublicKey, key)
	if err != nil {
		return nil, fmt.Errorf("signing the CA certificate: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("parsing the new CA certificate: %w", err)
	}
	return &CA{Cert: cert, key: key}, nil
}

// ParseCA parses a PEM certificate and key, and checks that they match and belong to a CA.
func ParseCA(certPEM, keyPEM []byte) (*CA, error) {
	cert, err := ParseCert(certPEM)
	if err != nil {
		return nil, fmt.Errorf("reading the CA certificate: %w", err)
	}
	if !cert.IsCA {
		return nil, errors.New("reading the CA certificate: it is not a CA certificate. " +
			"Use the ca.crt that `hactl init` or `hactl join` created")
	}
	key, err := parseKey(keyPEM)
	if err != nil {
		return nil, fmt.Errorf("reading the CA key: %w", err)
	}
	if !key.PublicKey.Equal(cert.PublicKey) {
		return nil, errors.New("the CA key does not match the CA certificate. Restore both files from the same node")
	}
	return &CA{Cert: cert, key: key}, nil
}

// CertPEM returns the CA certificate in PEM format.
func (ca *CA) CertPEM() []byte { return encodePEM(pemCert, ca.Cert.Raw) }

// KeyPEM returns the private key as PEM-encoded PKCS #8.
func (ca *CA) KeyPEM() ([]byte, error) { return encodeKey(ca.key) }

// DeriveSecret derives a 32-byte secret for one purpose from the CA key, using HMAC-SHA256. All holders of
// the key derive the same secret.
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

// Fingerprint returns the hash that identifies the CA in join tokens.
func (ca *CA) Fingerprint() string { return Fingerprint(ca.Cert) }

// Issue returns a PEM node certificate for use as TLS server and client. It takes only the public key, which
// determines the NodeID, from the certificate request. The name in the request must be id.Name.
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

// sign returns a PEM certificate for a public key. uri carries the identity of the node or user.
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

// IssueServerCert creates a key and an HTTPS certificate for hosts, a non-empty list of DNS names and IP
// addresses. Unlike a node certificate it expires, because browsers require that.
func (ca *CA) IssueServerCert(hosts []string, validity time.Duration) (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generating a key: %w", err)
	}
	now := time.Now()
	tmpl := &x509.Certificate{Subject: pkix.Name{CommonName: hosts[0]}, BasicConstraintsValid: true,
		NotBefore: now.Add(-time.Hour), NotAfter: now.Add(validity), // The browser's clock may be behind.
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

// CSRKeyID verifies a certificate request for name, and returns the ID of its key. For a node that is the
// NodeID.
func CSRKeyID(csrDER []byte, name string) (string, error) {
	csr, err := parseCSR(csrDER, name)
	if err != nil {
		return "", err
	}
	return keyID(csr.RawSubjectPublicKeyInfo), nil
}

// maxCSRSize limits a certificate request, in bytes, because unauthenticated clients can send one. NewCSR
// creates much smaller requests.
const maxCSRSize = 1024

// parseCSR parses a certificate request and checks its size, name, key type and signature.
func parseCSR(csrDER []byte, name string) (*x509.CertificateRequest, error) {
	if len(csrDER) > maxCSRSize {
		return nil, fmt.Errorf("the certificate request of %s has %d bytes, which "+
			"exceeds the limit of %d", name, len(csrDER), maxCSRSize)
	}
	csr, err := x509.ParseCertificateRequest(csrDER)
	if err != nil {
		return nil, fmt.Errorf("reading the certificate request of %s: %w", name, err)
	}
	if csr.Subject.CommonName != name {
		return nil, fmt.Errorf("the certificate request is for %q instead of node %q. Run `hactl join` again",
			csr.Subject.CommonName, name)
	}
	if pub, ok := csr.PublicKey.(*ecdsa.PublicKey); !ok || pub.Curve != elliptic.P256() {
		return nil, fmt.Errorf("the key in the certificate request of %s is not ECDSA P-256. "+
			"Use `hactl join` to create the request", name)
	}
	// Check the signature last, because an unauthenticated client could send a key that is expensive to
	// verify.
	if err := csr.CheckSignature(); err != nil {
		return nil, fmt.Errorf("checking the certificate request of %s: %w", name, err)
	}
	return csr, nil
}

// NewCSR generates a private key and a certificate request for the named node or user.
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
		return nil, nil, fmt.Errorf("creating the certificate request of %s: %w", name, err)
	}
	p, err := encodeKey(key)
	return p, csr, err
}

// Fingerprint returns the SHA-256 of a certificate's DER SubjectPublicKeyInfo in hex (RFC 7469, section 2.4).
// It does not change when the certificate is renewed with the same key.
func Fingerprint(cert *x509.Certificate) string {
	sum := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	return hex.EncodeToString(sum[:])
}

// ParseCert parses PEM data that contains exactly one certificate.
func ParseCert(certPEM []byte) (*x509.Certificate, error) {
	der, err := decodePEM(pemCert, certPEM)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// NewID returns 128 random bits in hex, to identify a cluster or its incarnation after a forced quorum.
func NewID() string {
	var b [16]byte
	rand.Read(b[:]) // It cannot fail since Go 1.24.
	return hex.EncodeToString(b[:])
}

// NewGossipKey returns a random AES-256 key for gossip encryption.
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
		return nil, fmt.Errorf("the key has the type %T instead of ECDSA", k)
	}
	return key, nil
}

func encodePEM(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

// decodePEM returns the content of the only PEM block in b, which must be of the given kind.
func decodePEM(kind string, b []byte) ([]byte, error) {
	block, rest := pem.Decode(b)
	switch {
	case block == nil:
		return nil, fmt.Errorf("no PEM block %q found: the file is damaged or has the wrong type", kind)
	case block.Type != kind:
		return nil, fmt.Errorf("the PEM block is %q instead of %q", block.Type, kind)
	}
	if next, _ := pem.Decode(rest); next != nil {
		return nil, fmt.Errorf("expected one PEM block %q, but found several blocks", kind)
	}
	return block.Bytes, nil
}
