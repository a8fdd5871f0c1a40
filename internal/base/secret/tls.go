package secret

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"sync"
	"time"

	"hacluster/internal/base/fsutil"
)

// ClientTLSConfig returns the TLS configuration for connecting to the server with the given name. If caFile
// is empty, the system's CAs are trusted.
//
// caFile contains either CA certificates or the server's own certificate. The latter is accepted regardless
// of its names and validity period, because keytool can create certificates without a subject alternative
// name.
func ClientTLSConfig(ctx context.Context, caFile, name string) (*tls.Config, error) {
	return clientTLSConfig(ctx, caFile, name, false)
}

// ProbeTLSConfig is like ClientTLSConfig, but also accepts a certificate that has expired or is not yet valid. A health
// probe must not fail for a reason that no restart repairs.
func ProbeTLSConfig(ctx context.Context, caFile, name string) (*tls.Config, error) {
	return clientTLSConfig(ctx, caFile, name, true)
}

func clientTLSConfig(ctx context.Context, caFile, name string, ignoreDates bool) (*tls.Config, error) {
	// Apache renegotiates TLS 1.2 for a location with its own settings, such as "SSLVerifyClient optional".
	conf := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: name, Renegotiation: tls.RenegotiateOnceAsClient}
	var caPEM []byte
	if caFile == "" {
		conf.RootCAs = SystemRoots()
	} else {
		var err error
		if caPEM, err = fsutil.ReadGuarded(ctx, caFile, os.ReadFile); err != nil {
			return nil, fmt.Errorf("reading ca_file: %w", err)
		}
		conf.RootCAs = x509.NewCertPool()
		if !conf.RootCAs.AppendCertsFromPEM(caPEM) {
			return nil, fmt.Errorf("ca_file %s contains no certificate", caFile)
		}
	}
	if caFile == "" && !ignoreDates {
		return conf, nil
	}

	conf.InsecureSkipVerify = true // VerifyConnection replaces the standard verification.
	conf.VerifyConnection = func(c tls.ConnectionState) error {
		verifyAt := func(t time.Time) error { return verifyServer(c.PeerCertificates, conf.RootCAs, caPEM, name, t) }
		err := verifyAt(time.Now())
		// The validity of the CA can begin after that of the certificate, or end before it.
		if leaf := c.PeerCertificates[0]; err != nil && ignoreDates && (verifyAt(leaf.NotAfter) == nil || verifyAt(leaf.NotBefore) == nil) {
			return nil
		}
		return err
	}
	return conf, nil
}

// verifyServer accepts a server certificate that is itself in caPEM, or that chains to roots and is valid for name.
func verifyServer(peer []*x509.Certificate, roots *x509.CertPool, caPEM []byte, name string, at time.Time) error {
	for block, rest := pem.Decode(caPEM); block != nil; block, rest = pem.Decode(rest) {
		if bytes.Equal(block.Bytes, peer[0].Raw) {
			return nil
		}
	}
	opts := x509.VerifyOptions{Roots: roots, DNSName: name, CurrentTime: at, Intermediates: x509.NewCertPool()}
	for _, c := range peer[1:] {
		opts.Intermediates.AddCert(c)
	}
	if _, err := peer[0].Verify(opts); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: peer, Err: err}
	}
	return nil
}

// SystemRoots returns the operating system's CAs if they have changed since this process started. Otherwise
// it returns nil, which selects Go's default. Go loads the CAs only once, but an agent can run longer than a
// company's CA is valid.
func SystemRoots() *x509.CertPool { return systemBundle.pool() }

// systemBundle is the file that update-ca-certificates or update-ca-trust writes on Debian, Red Hat and SUSE.
var systemBundle = findCABundle(os.Getenv("SSL_CERT_FILE"), "/etc/ssl/certs/ca-certificates.crt",
	"/etc/pki/tls/certs/ca-bundle.crt",
	"/etc/ssl/ca-bundle.pem")

// caBundle is a file of CA certificates that is reloaded when it changes.
type caBundle struct {
	file string // empty if the system has no bundle

	mu       sync.Mutex
	modTime  time.Time
	reloaded *x509.CertPool // nil until the file changes
}

// findCABundle returns a caBundle for the first of the files that exists.
func findCABundle(files ...string) *caBundle {
	for _, file := range files {
		if info, err := os.Stat(file); err == nil {
			return &caBundle{file: file, modTime: info.ModTime()}
		}
	}
	return &caBundle{}
}

func (b *caBundle) pool() *x509.CertPool {
	info, err := os.Stat(b.file)
	b.mu.Lock()
	defer b.mu.Unlock()
	if err != nil || info.ModTime().Equal(b.modTime) {
		return b.reloaded
	}
	pool, err := x509.SystemCertPool() // This includes CAs from certificate directories.
	if err != nil {
		pool = x509.NewCertPool()
	}
	certs, err := os.ReadFile(b.file)
	if err != nil {
		return b.reloaded
	}
	if ok := pool.AppendCertsFromPEM(certs); ok {
		b.modTime = info.ModTime()
		b.reloaded = pool
	}
	return b.reloaded
}
