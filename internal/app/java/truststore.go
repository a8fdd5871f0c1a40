package java

import (
	"bytes"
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

// ParseTrustStore returns the trusted certificates of a file such as cacerts. It fails if the file has the format JKS and
// another password than Java gives it, or if it has the format PKCS #12 and is encrypted.
func ParseTrustStore(store []byte) ([]TrustedCertificate, error) {
	const jksMagic = "\xfe\xed\xfe\xed"
	if bytes.HasPrefix(store, []byte(jksMagic)) {
		return parseJKS(store)
	}
	return parsePKCS12(store)
}

func parseJKS(store []byte) (all []TrustedCertificate, err error) {
	entries := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	if err := entries.Load(bytes.NewReader(store), []byte(DefaultStorePassword)); err != nil {
		return nil, err
	}
	for _, alias := range entries.Aliases() {
		if entry, err := entries.GetTrustedCertificateEntry(alias); err == nil { // The other entries are private keys.
			all = append(all, TrustedCertificate{Alias: alias, AddedAt: entry.CreationTime, DER: entry.Certificate.Content})
		}
	}
	return all, nil
}
