package java

import (
	"bytes"
	"encoding/asn1"
	"errors"
	"time"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"
)

// DefaultStorePassword is the password of cacerts in the format JKS. In the format PKCS #12, Java ships it without one.
const DefaultStorePassword = "changeit"

// A TrustedCertificate is an entry of a trust store.
type TrustedCertificate struct {
	Alias   string
	AddedAt time.Time // It is zero in the format PKCS #12.
	DER     []byte
}

// ParseTrustStore returns the trusted certificates of a file such as cacerts. It fails if the file has another password than
// Java gives it. The file chooses the number of key derivation rounds, so it must come from root.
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

func parsePKCS12(store []byte) (all []TrustedCertificate, err error) {
	certificates, err := pkcs12.DecodeTrustStore(store, "")
	if err != nil {
		return nil, err
	}

	// The library omits the aliases. In a file that is not encrypted, the attributes of an entry directly follow its
	// certificate (RFC 7292, section 4.2).
	for _, c := range certificates {
		var isFound bool
		if _, store, isFound = bytes.Cut(store, c.Raw); !isFound {
			return nil, errors.New("the aliases are encrypted")
		}
		all = append(all, TrustedCertificate{Alias: findFriendlyName(store), DER: c.Raw})
	}
	return all, nil
}

var oidFriendlyName = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 20}

// findFriendlyName returns the alias of a PKCS #12 entry, or "". der begins with the encoded attributes of that entry.
func findFriendlyName(der []byte) (name string) {
	var attributes []struct {
		ID     asn1.ObjectIdentifier
		Values asn1.RawValue
	}
	_, _ = asn1.UnmarshalWithParams(der, &attributes, "set") // The attributes are optional.
	for _, a := range attributes {
		if a.ID.Equal(oidFriendlyName) {
			_, _ = asn1.Unmarshal(a.Values.Bytes, &name)
		}
	}
	return name
}
