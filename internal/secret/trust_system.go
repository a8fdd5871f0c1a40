package secret

import (
	"crypto/x509"
	"os"
	"sync"
	"time"
)

// System returns the authorities of the operating system, also those added since this process began; nil: those that
// Go finds itself. Go reads them once only, but an agent runs for years and outlives the authority of a company.
func System() *x509.CertPool { return system.pool() }

// system are the files that update-ca-certificates and update-ca-trust write: on Debian, Red Hat and SUSE.
var system = watch(os.Getenv("SSL_CERT_FILE"), "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt",
	"/etc/ssl/ca-bundle.pem")

// bundle is a file of authorities.
type bundle struct {
	file string // empty: there is none

	mu      sync.Mutex
	written time.Time
	newer   *x509.CertPool // nil: the file has not changed
}

// watch watches the first of the files that exists.
func watch(files ...string) *bundle {
	for _, file := range files {
		if info, err := os.Stat(file); err == nil {
			return &bundle{file: file, written: info.ModTime()}
		}
	}
	return &bundle{}
}

func (b *bundle) pool() *x509.CertPool {
	info, err := os.Stat(b.file)
	b.mu.Lock()
	defer b.mu.Unlock()
	if err != nil || info.ModTime().Equal(b.written) {
		return b.newer
	}
	pool, err := x509.SystemCertPool() // it also has those that are in folders
	if err != nil {
		pool = x509.NewCertPool()
	}
	if text, err := os.ReadFile(b.file); err == nil && pool.AppendCertsFromPEM(text) {
		b.written, b.newer = info.ModTime(), pool
	}
	return b.newer
}
