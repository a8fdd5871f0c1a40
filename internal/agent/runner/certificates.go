package runner

import (
	"crypto/x509"
	"time"

	"hacluster/health"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

// servedCertificates holds, by probe name, the server certificate that the probe has last received.
type servedCertificates map[string]*x509.Certificate

// findFirst returns the certificate that expires first, or nil, and the probe that has received it.
func (served servedCertificates) findFirst(probes []health.Spec) (first *x509.Certificate, probe string) {
	for _, p := range probes {
		if c := served[p.Name]; c != nil && (first == nil || c.NotAfter.Before(first.NotAfter)) {
			first, probe = c, p.Name
		}
	}
	return first, probe
}

// findExpiry returns when the first certificate expires, or the zero time.
func (served servedCertificates) findExpiry(probes []health.Spec) time.Time {
	if first, _ := served.findFirst(probes); first != nil {
		return first.NotAfter
	}
	return time.Time{}
}

// conditions returns a condition for the certificate that expires first, if it has expired or soon will.
func (served servedCertificates) conditions(probes []health.Spec, now time.Time) []incident.Condition {
	first, probe := served.findFirst(probes)
	if first == nil || first.NotAfter.Sub(now) > health.CertificateWarningPeriod {
		return nil
	}

	code := catalog.ServiceCertificateExpires
	if now.After(first.NotAfter) {
		code = catalog.ServiceCertificateExpired
	}
	host := first.Subject.CommonName
	if len(first.DNSNames) > 0 {
		host = first.DNSNames[0]
	}
	return []incident.Condition{incident.New(code, incident.Subject{}, "probe", probe,
		"host", text.Abbreviate(host, 100), "date", first.NotAfter.UTC().Format("2006-01-02 at 15:04 MST"))}
}
