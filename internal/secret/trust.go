// This file decides which certificate of a server is accepted.

package secret

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"

	"hacluster/internal/fsutil"
)

// ClientTLSConfig returns the settings of a client for the server called name. caFile has the authorities that count, or exactly
// the certificate of the server, which is then accepted whatever names and dates it has: keytool makes some without a
// SAN. Empty: the authorities of the system count.
func ClientTLSConfig(ctx context.Context, caFile, name string) (*tls.Config, error) {
	// httpd renegotiates TLS 1.2 for a page that has settings of its own, such as SSLVerifyClient optional.
	conf := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: name, Renegotiation: tls.RenegotiateOnceAsClient}
	if caFile == "" {
		conf.RootCAs = SystemRoots()
		return conf, nil
	}
	caPEM, err := fsutil.ReadGuarded(ctx, caFile, os.ReadFile)
	if err != nil {
		return nil, fmt.Errorf("reading ca_file: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(caPEM) {
		return nil, fmt.Errorf("ca_file %s has no certificate", caFile)
	}
	conf.InsecureSkipVerify = true // verified below
	conf.VerifyConnection = func(c tls.ConnectionState) error { return verifyServer(c.PeerCertificates, roots, caPEM, name) }
	return conf, nil
}

func verifyServer(peer []*x509.Certificate, roots *x509.CertPool, caPEM []byte, name string) error {
	for block, rest := pem.Decode(caPEM); block != nil; block, rest = pem.Decode(rest) {
		if bytes.Equal(block.Bytes, peer[0].Raw) {
			return nil
		}
	}
	opts := x509.VerifyOptions{Roots: roots, DNSName: name, Intermediates: x509.NewCertPool()}
	for _, c := range peer[1:] {
		opts.Intermediates.AddCert(c)
	}
	if _, err := peer[0].Verify(opts); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: peer, Err: err}
	}
	return nil
}
