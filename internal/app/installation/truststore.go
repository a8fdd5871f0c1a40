package installation

import (
	"crypto/sha256"
	"encoding/pem"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"hacluster/internal/app/java"
	"hacluster/internal/base/servicefs"
)

// TrustStoreName stands for the trust store in the names of its certificates, because each Java can have its own directory.
const TrustStoreName = "$CACERTS"

// A TrustStore is the file cacerts of a service's Java. Both paths are root's alone.
type TrustStore struct {
	Path    string `json:"path"`
	Keytool string `json:"keytool"` // The program of the same Java.
}

// TrustedCertificates is the content of a TrustStore.
type TrustedCertificates struct {
	// Imported lists the certificates that neither Java nor the distribution has put there.
	Imported []java.TrustedCertificate
	// Fingerprints holds all certificates, also the others.
	Fingerprints map[string]bool
}

// Fingerprint returns the SHA-256 of a certificate in hexadecimal.
func Fingerprint(der []byte) string { return fmt.Sprintf("%x", sha256.Sum256(der)) }

// These are the public certificate authorities of Debian, Red Hat and SUSE, and the files with which an administrator adds to them.
var (
	systemBundles = []string{"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem"}
	localAnchors  = []string{"/usr/local/share/ca-certificates/*.crt", "/usr/local/share/ca-certificates/*/*.crt",
		"/etc/pki/ca-trust/source/anchors/*", "/etc/pki/trust/anchors/*"}
)

const maxTrustStoreBytes = 4 << 20

// Read parses the store, and finds out which certificates an administrator has added.
func (s TrustStore) Read() (TrustedCertificates, error) {
	content, err := servicefs.FS{}.ReadFile(s.Path, maxTrustStoreBytes)
	if err != nil {
		return TrustedCertificates{}, err
	}
	all, err := java.ParseTrustStore(content)
	if err != nil {
		return TrustedCertificates{}, err
	}
	return findImported(all, readFingerprints(systemBundles), readFingerprints(localAnchors)), nil
}

// findImported finds the entries of a store that an administrator has imported. public and local hold the fingerprints from
// systemBundles and localAnchors.
func findImported(all []java.TrustedCertificate, public, local map[string]bool) TrustedCertificates {
	// OpenJDK and Debian mark their aliases.
	isMarked := func(c java.TrustedCertificate) bool {
		return strings.HasSuffix(c.Alias, " [jdk]") || strings.HasPrefix(c.Alias, "debian:")
	}

	// Red Hat and some builds of Java do not. They write all their entries in one run, which shows by its many public authorities.
	const minShipped, maxRunTime = 20, 10 * time.Minute
	var times []time.Time
	for _, c := range all {
		if !isMarked(c) && public[Fingerprint(c.DER)] {
			times = append(times, c.AddedAt)
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	isShipped := func(c java.TrustedCertificate) bool {
		return isMarked(c) || len(times) >= minShipped && c.AddedAt.Before(times[len(times)-minShipped].Add(maxRunTime))
	}

	found := TrustedCertificates{Fingerprints: map[string]bool{}}
	for _, c := range all {
		fingerprint := Fingerprint(c.DER)
		found.Fingerprints[fingerprint] = true
		if local[fingerprint] || !isShipped(c) {
			found.Imported = append(found.Imported, c)
		}
	}
	return found
}

// readFingerprints returns the certificates in the PEM files that match the patterns. It skips a file that it cannot read.
func readFingerprints(patterns []string) map[string]bool {
	fingerprints := map[string]bool{}
	for _, pattern := range patterns {
		files, _ := filepath.Glob(pattern)
		for _, file := range files {
			text, _ := servicefs.FS{}.ReadFile(file, maxTrustStoreBytes)
			for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
				fingerprints[Fingerprint(block.Bytes)] = true
			}
		}
	}
	return fingerprints
}
