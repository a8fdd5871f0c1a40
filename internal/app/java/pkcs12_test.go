package java

import (
	"bytes"
	"crypto/x509"
	"reflect"
	"testing"

	"software.sslmate.com/src/go-pkcs12"
)

func FuzzParseTrustStore(f *testing.F) {
	want := []TrustedCertificate{{Alias: "zürich [jdk]", DER: []byte("first")}, {Alias: "ldap", DER: []byte("second")}}
	var entries []pkcs12.TrustStoreEntry
	for _, c := range want {
		entries = append(entries, pkcs12.TrustStoreEntry{Cert: &x509.Certificate{Raw: c.DER}, FriendlyName: c.Alias})
	}
	valid, err := pkcs12.Passwordless.EncodeTrustStoreEntries(entries, "")
	if got, parseErr := parsePKCS12(valid); err != nil || !reflect.DeepEqual(got, want) {
		f.Fatalf("got %q, want %q. Errors: %v, %v", got, want, err, parseErr)
	}
	for length := range valid {
		if got, err := parsePKCS12(valid[:length]); err == nil {
			f.Errorf("the first %d bytes count as a store with %q", length, got)
		}
	}

	f.Add(valid)
	f.Add([]byte("\xfe\xed\xfe\xed\x00\x00\x00\x02\x00\x00\x00\x00the checksum of JKS."))
	f.Fuzz(func(t *testing.T, store []byte) {
		all, _ := ParseTrustStore(store)
		for _, c := range all {
			if !bytes.Contains(store, c.DER) {
				t.Errorf("%x is not in the store", c.DER)
			}
		}
	})
}
