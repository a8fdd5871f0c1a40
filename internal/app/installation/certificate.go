package installation

import (
	"crypto/x509"
	"encoding/pem"
	"time"

	"hacluster/internal/base/fsutil"
)

// CertificateExpiry returns when the certificate that the service presents from a PEM file expires. It returns the zero
// Time for any other file, including a keystore and a file with certificate authorities.
func (in Installation) CertificateExpiry(path string) time.Time {
	if !fsutil.ContainsPath(in.certificates, path) {
		return time.Time{}
	}
	text, _ := in.Files.ReadFile(path, maxFileBytes)
	return parseExpiry(text)
}

// parseExpiry reads the first certificate, which is the server's own. A key may precede it.
func parseExpiry(text []byte) time.Time {
	block, rest := pem.Decode(text)
	for block != nil && block.Type != "CERTIFICATE" {
		block, rest = pem.Decode(rest)
	}
	if block == nil {
		return time.Time{}
	}
	certificate, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return time.Time{}
	}
	return certificate.NotAfter
}
