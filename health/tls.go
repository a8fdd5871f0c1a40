package health

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"time"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/secret"
	"hacluster/internal/base/servicefs"
)

// CertificateWarningPeriod is how long before its expiry a served certificate is reported.
const CertificateWarningPeriod = 21 * 24 * time.Hour

// ErrClientCertificateRequired means that a server has rejected a probe that has no client certificate.
var ErrClientCertificateRequired = errors.New("client certificate required, but the probe has no cert_file")

// errClientCertificateUnusable marks a problem of the probe's own certificate, which no restart of the service repairs.
var errClientCertificateUnusable = errors.New("cannot use the client certificate")

// tlsConfig returns the TLS settings of one request. It reads the files each time, so that they can be renewed.
// The handshake stores the server's certificate in page, even if it then fails.
func (s Spec) tlsConfig(ctx context.Context, page *Page) (*tls.Config, error) {
	conf, err := secret.ProbeTLSConfig(ctx, s.CAFile, cmp.Or(s.ServerName, s.VirtualHost(), s.TargetHost()))
	if err != nil {
		return nil, err
	}
	verify := conf.VerifyConnection
	conf.VerifyConnection = func(c tls.ConnectionState) error {
		page.Certificate = c.PeerCertificates[0]
		if s.SkipVerify {
			return nil
		}
		return verify(c)
	}

	if s.CertFile != "" {
		own, err := s.loadClientCertificate(ctx)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errClientCertificateUnusable, err)
		}
		conf.Certificates = []tls.Certificate{own}
	}
	return conf, nil
}

// loadClientCertificate follows no link of the service's user, who could otherwise make the probe use any key on the
// machine.
func (s Spec) loadClientCertificate(ctx context.Context) (tls.Certificate, error) {
	read := func(name string) ([]byte, error) { return servicefs.FS{}.ReadFile(name, 1<<20) }
	certPEM, err := fsutil.ReadGuarded(ctx, s.CertFile, read)
	if err != nil {
		return tls.Certificate{}, err
	}
	keyPEM, err := fsutil.ReadGuarded(ctx, cmp.Or(s.KeyFile, s.CertFile), read)
	if err != nil {
		return tls.Certificate{}, err
	}
	own, err := tls.X509KeyPair(certPEM, keyPEM)
	if err == nil && time.Now().After(own.Leaf.NotAfter) {
		return own, fmt.Errorf("%s expired on %s", s.CertFile, own.Leaf.NotAfter.Format(time.DateOnly))
	}
	return own, err
}
