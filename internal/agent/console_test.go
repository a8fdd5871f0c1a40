package agent

import (
	"crypto/tls"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/pki"
)

func TestConsoleCertificateRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		made := func(ca *pki.CA) *tls.Certificate {
			c, err := ca.Serving([]string{"10.0.0.11"}, consoleCertLifetime)
			if err != nil {
				t.Fatal(err)
			}
			return c
		}
		ca, _ := pki.NewCA("idm", "id")
		next, _ := pki.NewCA("idm", "id")
		first := made(ca)
		time.Sleep(time.Hour)
		later, rotated := made(ca), made(next)
		time.Sleep(consoleCertRenewalAge)
		for name, c := range map[string][2]*tls.Certificate{"new keys": {first, rotated}, "a month": {first, made(ca)},
			"the clock was set back": {later, first}} {
			if canKeepCertificate(c[0], c[1]) {
				t.Errorf("it stays after %s", name)
			}
		}
		if !canKeepCertificate(first, later) {
			t.Error("it is replaced without a reason")
		}
	})
}
