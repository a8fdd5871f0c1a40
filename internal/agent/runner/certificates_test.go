package runner

import (
	"crypto/x509"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/core/catalog"
)

func TestCertificateThatExpiresFirstIsReported(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	for remaining, want := range map[time.Duration]catalog.Code{
		22 * day: "", 20 * day: catalog.ServiceCertificateExpires, -time.Second: catalog.ServiceCertificateExpired,
	} {
		served := servedCertificates{"admin": {NotAfter: now.Add(90 * day)}, "page": &x509.Certificate{NotAfter: now.Add(remaining)}}
		var got catalog.Code
		for _, c := range served.conditions([]health.Spec{{Name: "plain"}, {Name: "admin"}, {Name: "page"}}, now) {
			got += c.Code
		}
		if got != want {
			t.Errorf("%v before the expiry: got %q, want %q", remaining, got, want)
		}
	}
}
