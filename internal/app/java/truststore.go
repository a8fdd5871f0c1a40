package java

import (
	"bytes"
	"crypto/sha1"
	"fmt"
	"slices"
	"time"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
)

// DefaultStorePassword is the password of cacerts in the format JKS. In the format PKCS #12, Java ships it without one.
const DefaultStorePassword = "changeit"

// A TrustedCertificate is an entry of a trust store.
type TrustedCertificate struct {
	Alias   string
	AddedAt time.Time // It is zero in the format PKCS #12.
	DER     []byte
}

// ParseTrustStore returns the certificates that Java trusts if it reads a file such as cacerts without a password. It fails if
// the file is encrypted, or if any of its certificates is damaged.
func ParseTrustStore(store []byte) ([]TrustedCertificate, error) {
	const jksMagic = "\xfe\xed\xfe\xed"
	parse := parsePKCS12
	if bytes.HasPrefix(store, []byte(jksMagic)) {
		parse = parseJKS
	}
	all, err := parse(store)
	if err != nil {
		return nil, err
	}
	for _, c := range all {
		if _, err := ParseCertificate(c.DER); err != nil {
			return nil, fmt.Errorf("reading certificate %q: %w", c.Alias, err)
		}
	}
	return all, nil
}

func parseJKS(store []byte) (all []TrustedCertificate, err error) {
	// Java ignores the checksum at the end, which depends on the password. The library does not, so it gets the checksum for
	// an empty password.
	const salt = "Mighty Aphrodite"
	content := store[:max(0, len(store)-sha1.Size)]
	checksum := sha1.Sum(slices.Concat([]byte(salt), content))

	entries := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	if err := entries.Load(bytes.NewReader(slices.Concat(content, checksum[:])), nil); err != nil {
		return nil, err
	}
	for _, alias := range entries.Aliases() {
		if entry, err := entries.GetTrustedCertificateEntry(alias); err == nil { // The other entries are private keys.
			all = append(all, TrustedCertificate{Alias: alias, AddedAt: entry.CreationTime, DER: entry.Certificate.Content})
		}
	}
	return all, nil
}
