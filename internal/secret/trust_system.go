package secret

import (
	"crypto/x509"
	"os"
	"sync"
	"time"
)

// SystemRoots returns the authorities of the operating system, also those added since this process began; nil: those that
// Go finds itself. Go reads them once only, but an agent runs for years and outlives the authority of a company.
func SystemRoots() *x509.CertPool { return systemBundle.pool() }

// systemBundle are the files that update-ca-certificates and update-ca-trust write: on Debian, Red Hat and SUSE.
var systemBundle = findCABundle(os.Getenv("SSL_CERT_FILE"), "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt",
	"/etc/ssl/ca-bundle.pem")

// caBundle is a file of authorities.
type caBundle struct {
	file string // empty: there is none

	mu       sync.Mutex
	modTime  time.Time
	reloaded *x509.CertPool // nil: the file has not changed
}

// findCABundle watches the first of the files that exists.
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
	pool, err := x509.SystemCertPool() // it also has those that are in folders
	if err != nil {
		pool = x509.NewCertPool()
	}
	if text, err := os.ReadFile(b.file); err == nil && pool.AppendCertsFromPEM(text) {
		b.modTime, b.reloaded = info.ModTime(), pool
	}
	return b.reloaded
}
